//! One look at all volumes: it writes their names, reserves what lacks its space, and says what
//! is wrong. A volume that is locked is busy, and waits for the next look.

use super::fault::{Fault, Faults};
use super::image::Image;
use super::layout::image_file;
use super::release::is_released;
use super::room::{self, allocated};
use super::subvolume::Subvolume;
use super::{Home, LocalVolumes};
use crate::claims::links;
use crate::files::entries;
use crate::limits::VOLUME_RESERVE_STEP_BYTES;
use pontoon_csi::local::{DAMAGED, Entry, MISSING, UNRESERVED, UNSIZED};
use rustix::fs::FlockOperation::NonBlockingLockExclusive;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;

/// The volumes that the cluster knows on this node.
pub(crate) type Listed = BTreeMap<String, Entry>;

/// What a look has seen.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    /// For each volume that was looked at, also one without faults.
    pub(crate) faults: Faults,
    /// Volumes that are mounted with errors.
    pub(crate) damaged: Vec<String>,
    /// Volumes that were repaired since the last look, with the words of e2fsck.
    pub(crate) repaired: Vec<(String, String)>,
    /// Volumes that are not listed.
    pub(crate) unlisted: Vec<String>,
    /// Volumes that are not listed, and have a draft.
    pub(crate) drafts: Vec<String>,
    /// What the images of listed volumes and assigned replicas have of the disk.
    pub(crate) held: u64,
    /// What further images may reserve. It is negative while the disk is low.
    pub(crate) free: i64,
}

impl LocalVolumes {
    pub(crate) fn look(&self, listed: &Listed) -> io::Result<Seen> {
        let (mut seen, mut short) = (Seen::default(), Vec::new());
        let paths = entries(&self.volumes)?;
        let used = if paths.is_empty() {
            Vec::new()
        } else {
            links(&self.pods)?
        };
        for path in &paths {
            let Some(name) = name_of(path).filter(|_| path.is_dir()) else {
                continue;
            };
            if let Some(name) = name.strip_prefix('.') {
                let stray = (!listed.contains_key(name)).then(|| name.to_owned());
                seen.drafts.extend(stray);
                continue;
            }
            let Ok(home) = Home::lock(path, NonBlockingLockExclusive) else {
                continue;
            };
            let is_used = used.iter().any(|target| target.starts_with(path));
            let entry = listed.get(name);
            match entry.map(|entry| home.set_names(&entry.names)) {
                Some(Ok(())) => {}
                Some(Err(error)) => tracing::warn!(name, %error, "a volume lacks its PVC's name"),
                None => seen.unlisted.push(name.to_owned()),
            }
            seen.faults.entry(name.to_owned()).or_default();
            if Image(&home).exists() {
                seen.inspect(name, &Image(&home), is_used);
                let is_wanted =
                    is_used || home.is_replica() || entry.is_some_and(|it| it.kept_since.is_none());
                short.extend(is_wanted.then(|| name.to_owned()));
            } else if let Some(why) = home.size_error().filter(|_| !Subvolume(&home).exists()) {
                seen.fault(name, UNSIZED, Fault::Unsized(why));
            }
        }
        for (name, _) in listed.iter().filter(|(_, entry)| entry.is_made) {
            if !self.has(name) && !self.is_assigned(name) {
                seen.fault(name, MISSING, Fault::Missing);
            }
        }
        self.reserve_all(&short, &mut seen);
        let is_listed = |path: &&std::path::PathBuf| {
            let name = name_of(path).map(|name| name.trim_start_matches('.'));
            name.is_some_and(|name| listed.contains_key(name) || self.is_assigned(name))
        };
        let images = paths.iter().filter(is_listed);
        let images = images.filter_map(|path| fs::metadata(image_file(path)).ok());
        seen.held = images.map(|image| allocated(&image)).sum();
        let (free, left) = self.room.levels();
        seen.free = free.cast_signed().saturating_sub_unsigned(left);
        Ok(seen)
    }

    /// Images with large holes come from older agents. They get their space all together or not at
    /// all: reserving a part would bring the others nearer to a full disk.
    fn reserve_all(&self, names: &[String], seen: &mut Seen) {
        let mut holes = Vec::new();
        for name in names {
            let image = File::open(image_file(&self.volumes.join(name)));
            match image.and_then(|image| room::can_reserve(&image).and(image.metadata())) {
                Ok(_) if is_released(&self.volumes.join(name)) => {}
                Ok(image) if allocated(&image) >= image.len() => {}
                Ok(image) => holes.push((name, image.len() - allocated(&image))),
                Err(error) => seen.unreserved(name, &error),
            }
        }
        let is_large = |bytes: &u64| *bytes > VOLUME_RESERVE_STEP_BYTES;
        let all: u64 = holes.iter().map(|it| it.1).filter(is_large).sum();
        let refusal = (all > 0).then(|| self.room.make(all).err()).flatten();
        for (name, bytes) in holes {
            if let Some(error) = refusal.as_ref().filter(|_| is_large(&bytes)) {
                seen.unreserved(name, error);
            } else if let Ok(home) = Home::lock(&self.volumes.join(name), NonBlockingLockExclusive)
                && !is_released(&home.path)
                && let Err(error) = self.reserve(&home)
            {
                seen.unreserved(name, &error);
            }
        }
    }

    fn reserve(&self, home: &Home) -> io::Result<()> {
        let image = File::options().write(true).open(Image(home).file())?;
        self.room.reserve(&image, image.metadata()?.len())
    }

    /// Removes what an interrupted making or deletion has left, unless somebody works on it.
    pub(crate) fn remove_draft(&self, name: &str) -> io::Result<()> {
        self.path(name)?;
        Home::lock(&self.draft(name), NonBlockingLockExclusive)?.remove()
    }

    /// Mounts a volume, after a check if it needs one.
    pub(crate) fn mount(&self, name: &str) -> io::Result<()> {
        self.open(name)?.attach().map(drop)
    }

    /// The file system with the volumes.
    pub(crate) fn device(&self) -> u64 {
        pontoon_runtime::internal::machine::file_system(self.room.place()).device
    }

    /// What the deletion of a volume would free.
    pub(crate) fn taken_by(&self, name: &str) -> u64 {
        crate::files::measure(&self.volumes.join(name)).bytes
    }

    /// Whether a new volume here would be an image, as far as that shows without making one.
    pub(crate) fn makes_images(&self) -> bool {
        let loops = File::options().write(true).open("/dev/loop-control");
        let path = self.room.place().to_owned();
        let (Ok(_), Ok(lock)) = (loops, File::open(&path)) else {
            return false;
        };
        let place = Home {
            path,
            lock,
            process: None,
        };
        room::always_copies(&place.lock).is_ok_and(|copies| !copies)
            && place.run("mkfs.ext4", &["-V"]).is_ok()
            && !Subvolume(&place).is_possible()
    }
}

fn name_of(path: &Path) -> Option<&str> {
    path.file_name()?.to_str()
}

impl Seen {
    fn inspect(&mut self, name: &str, image: &Image<'_>, is_used: bool) {
        if let Some(said) = image.take_repaired() {
            self.repaired.push((name.to_owned(), said));
        }
        // Containers keep a file system that the node has unmounted.
        let device = (is_used || image.is_mounted()).then(|| image.device().ok().flatten());
        match device.flatten() {
            Some(device) if device.is_damaged() => {
                self.fault(name, DAMAGED, Fault::ReadOnly);
                let is_free = !image.0.is_lent();
                self.damaged.extend(is_free.then(|| name.to_owned()));
            }
            Some(device) => device.upgrade(&image.mount_point()),
            None => {
                if let Some(message) = image.failed_check() {
                    self.fault(name, DAMAGED, Fault::CheckFailed(message));
                }
            }
        }
    }

    fn unreserved(&mut self, name: &str, error: &io::Error) {
        let fault = Fault::Unreserved(error.kind(), error.to_string());
        self.fault(name, UNRESERVED, fault);
    }

    fn fault(&mut self, name: &str, condition: &'static str, fault: Fault) {
        let faults = self.faults.entry(name.to_owned()).or_default();
        faults.insert(condition, fault);
    }
}
