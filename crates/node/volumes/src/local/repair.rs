//! Checks the file system of an image before it is mounted.
//!
//! Only repairs that e2fsck calls safe are made. Others can drop files, so a person decides.

use super::image::{FILE, Image};
use super::layout::mirror_directory;
use super::{LocalVolumes, one_line};
use crate::limits::{VOLUME_DETACH_WAIT, VOLUME_GONE_POLL};
use crate::published;
use pontoon_mirror::internal::Mirror;
use pontoon_replication::internal::{Condition, Config};
use pontoon_types::internal::suggest;
use std::fs;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// Beside the image until a whole check has passed. It has the words of a check that has not.
const DAMAGED: &str = "damaged";
/// Beside the image after a repair, until an event has told of it. It has the words of e2fsck.
const REPAIRED: &str = "repaired";

impl LocalVolumes {
    /// A replica that is forced in the middle of a resync gets a full check. Call it before its process
    /// gets the config. It does not wait for the volume's lock.
    pub(crate) fn heed_force(&self, name: &str, config: &Config) -> io::Result<()> {
        let path = self.path(name)?;
        let is_forced = Mirror::stored(&mirror_directory(&path)).is_ok_and(|it| {
            let is_next = it.config.is_some_and(|it| it.term < config.term);
            is_next && it.condition == Condition::Inconsistent
        });
        if is_forced {
            fs::write(path.join(DAMAGED), "")?;
            fs::File::open(path)?.sync_all()?;
        }
        Ok(())
    }
}

impl Image<'_> {
    /// Mounts the image. A mount with errors is taken down first, which needs that no container
    /// has it.
    pub(super) fn mount_checked(&self) -> io::Result<()> {
        // A replica that is not served is refused before anything is marked as damaged.
        let _array = self.0.array()?;
        let mut is_damaged = self.0.path.join(DAMAGED).exists();
        match self.device()? {
            // Containers may have it, so it must not be checked.
            Some(device) if !device.is_damaged() => return self.mount(),
            Some(_) => {
                is_damaged = true;
                self.take_down()?;
            }
            None => {}
        }
        self.check(is_damaged)?;
        self.mount()
    }

    fn take_down(&self) -> io::Result<()> {
        let busy = |who: &str| {
            io::Error::other(format!(
                "its file system has errors, and is checked when {who} has let it go"
            ))
        };
        if self.0.is_lent() {
            return Err(busy("a backup or a move"));
        }
        // The disk that failed may not have taken the file system's own mark, or may not take this.
        let _ = fs::write(self.0.path.join(DAMAGED), "");
        if let Some(volumes) = self.0.path.parent() {
            published::release(&volumes.with_file_name("pods"), &self.0.path)?;
        }
        self.unmount().map_err(|_| busy("a program of the node"))?;
        if !self.wait_for_detach()? {
            return Err(busy("the last container"));
        }
        Ok(())
    }

    /// Whether the loop device goes soon after an unmount.
    pub(super) fn wait_for_detach(&self) -> io::Result<bool> {
        for _ in 0..VOLUME_DETACH_WAIT.as_millis() / VOLUME_GONE_POLL.as_millis() {
            if self.device()?.is_none() {
                return Ok(true);
            }
            std::thread::sleep(VOLUME_GONE_POLL);
        }
        Ok(false)
    }

    /// Runs e2fsck on an image that no device has. Unless `is_forced`, it reads more than the
    /// journal only if the file system is marked as having errors.
    pub(super) fn check(&self, is_forced: bool) -> io::Result<()> {
        let flags = if is_forced { "-fp" } else { "-p" };
        let array = self.0.array()?;
        let source = array.as_ref().map_or(FILE, |it| it.path.as_str());
        let output = self.0.output("e2fsck", &[flags, source])?;
        // A term that ends fails the check, and says nothing about the file system.
        self.0.array()?;
        let said = one_line(&[output.stdout, output.stderr].concat());
        let brief: String = said.chars().take(400).collect();
        let damaged = self.0.path.join(DAMAGED);
        // An image of 0.3.0 has the defaults of the machine that made it.
        if said.contains("has unsupported feature") {
            if is_forced || has_errors(&self.0.path.join(source))? {
                let message = format!(
                    "its file system needs a check, and this node's e2fsck is too old for it ({brief}). Next: upgrade e2fsprogs on the node"
                );
                let _ = fs::write(damaged, &message);
                return Err(io::Error::other(message));
            }
            // e2fsck would only have replayed the journal, which the kernel does too.
            tracing::warn!(image = %self.file().display(), said, "e2fsck is too old to check a volume");
            return Ok(());
        }
        // 1 and 2 say that errors were corrected (e2fsck(8)).
        let Some(code @ 0..=3) = output.status.code() else {
            let message = format!(
                "its file system has errors that no safe repair fixes ({brief}). Next: copy {image} on the node, then run `{command}`",
                image = self.file().display(),
                command = suggest!("e2fsck -f {}", self.0.path.join(source).display()),
            );
            let _ = fs::write(damaged, &message);
            return Err(io::Error::other(message));
        };
        let was_damaged = fs::remove_file(damaged).is_ok() || said.contains("with errors");
        if was_damaged || code > 0 {
            tracing::warn!(image = %self.file().display(), said, "a file system with errors was checked");
            let _ = fs::write(self.0.path.join(REPAIRED), brief);
        }
        Ok(())
    }

    /// Why the last check has failed.
    pub(super) fn failed_check(&self) -> Option<String> {
        let words = fs::read_to_string(self.0.path.join(DAMAGED)).ok();
        words.filter(|words| !words.is_empty())
    }

    /// What e2fsck said, if it has repaired the image since the last call.
    pub(super) fn take_repaired(&self) -> Option<String> {
        let mark = self.0.path.join(REPAIRED);
        let said = fs::read_to_string(&mark).ok()?;
        fs::remove_file(mark).ok().map(|()| said)
    }
}

/// Whether the superblock says that the kernel has found errors (`s_state`, in ext4's disk layout).
fn has_errors(device: &Path) -> io::Result<bool> {
    const STATE_OFFSET: u64 = 1024 + 0x3a;
    const ERROR_FS: u16 = 2;
    let mut state = [0; 2];
    fs::File::open(device)?.read_exact_at(&mut state, STATE_OFFSET)?;
    Ok(u16::from_le_bytes(state) & ERROR_FS != 0)
}
