//! From an untrusted file in the inbox to a verified and checked program.

use super::commands::{self, CommandError};
use super::record::{Upgrade, reported_version};
use super::{ARCHIVE, Updater};
use crate::failure::Failure;
use crate::format::{Header, Manifest, architecture};
use crate::keys;
use crate::limits::{ABANDONED_AFTER, UNPACKED_BYTES};
use crate::mailbox::{INBOX, ORDER, RELEASE, open_untrusted, sync_parent};
use crate::protocol::Phase;
use flate2::read::GzDecoder;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;

impl Updater {
    pub(super) fn prepare_upgrade(&self, digest: &str) -> Result<Upgrade, Failure> {
        let manifest = self.verify(digest)?;
        let hash = self.extract_program()?;
        compare_versions(&manifest.version, &self.check()?)?;
        Ok(Upgrade {
            phase: Phase::Staged,
            manifest,
            hash,
            confirm_seconds: 0,
            resumptions: 0,
        })
    }

    /// Has the staged program show that it starts here, and accepts this machine's settings.
    /// Returns its output for `--version`.
    pub(super) fn check(&self) -> Result<String, Failure> {
        let variable = Some(("NEW_PROGRAM", self.programs.staged.as_path()));
        let run = |script: &str| {
            commands::run(script, variable, self.settings.check_timeout).map_err(
                |error| match error {
                    CommandError::TimedOut(seconds) => Failure::CheckTimedOut { seconds },
                    other => Failure::CheckFailed {
                        detail: other.to_string(),
                    },
                },
            )
        };
        let output = run(r#"exec "$NEW_PROGRAM" --version"#)?;
        if let Some(script) = self.settings.check_command.as_deref() {
            run(script)?;
        }
        Ok(output)
    }

    /// Removes the delivered release and abandoned uploads. What cannot be removed stops nothing.
    pub(super) fn sweep_inbox(&self) {
        let _ = fs::remove_file(self.mailbox.path(RELEASE));
        for entry in fs::read_dir(self.mailbox.path(INBOX))
            .into_iter()
            .flatten()
            .flatten()
        {
            let modified = entry.metadata().and_then(|it| it.modified());
            let age = modified.ok().and_then(|it| it.elapsed().ok());
            if age.is_some_and(|it| it > ABANDONED_AFTER) && !entry.path().ends_with(ORDER) {
                let _ = fs::remove_file(entry.path());
            }
        }
    }

    /// Reads the inbox's file once. All later steps use root's own copy.
    fn verify(&self, digest: &str) -> Result<Manifest, Failure> {
        let keys = keys::read(&self.settings.keys)?;
        let file = open_untrusted(&self.mailbox.path(RELEASE)).ok_or(Failure::NotDelivered)?;
        let mut file = BufReader::new(file);
        let header = Header::read(&mut file)?;
        if !keys.iter().any(|key| header.is_signed_by(key)) {
            return Err(Failure::WrongSignature {
                directory: self.settings.keys.display().to_string(),
            });
        }
        let manifest = header.manifest;
        if manifest.digest != digest {
            return Err(Failure::NotDelivered);
        }
        manifest.fits(architecture(), &self.record.base.version)?;
        let path = self.mailbox.path(ARCHIVE);
        let copy = File::create(&path).map_err(Failure::io(&path))?;
        manifest.copy_archive(file, &copy, &path)?;
        copy.sync_all()
            .and_then(|()| sync_parent(&path))
            .map_err(Failure::io(&path))?;
        Ok(manifest)
    }

    fn extract_program(&self) -> Result<String, Failure> {
        let path = self.mailbox.path(ARCHIVE);
        let file = File::open(&path).map_err(Failure::io(&path))?;
        let mut archive = tar::Archive::new(GzDecoder::new(file));
        for entry in archive.entries().map_err(Failure::io(&path))? {
            let entry = entry.map_err(Failure::io(&path))?;
            if entry.size() > UNPACKED_BYTES {
                return Err(Failure::TooLarge {
                    limit: UNPACKED_BYTES,
                });
            }
            let is_program = entry.path().is_ok_and(|it| it == Path::new("bin/pontoon"));
            if is_program && entry.header().entry_type().is_file() {
                return self
                    .programs
                    .stage(entry)
                    .map_err(Failure::io(&self.programs.staged));
            }
        }
        Err(Failure::NotARelease)
    }
}

/// An older program must not pass under a newer number. Build metadata orders nothing, and may differ.
fn compare_versions(stated: &str, output: &str) -> Result<(), Failure> {
    let reported = reported_version(output).ok_or_else(|| Failure::CheckFailed {
        detail: "--version prints no version".to_owned(),
    })?;
    if semver::Version::parse(stated).is_ok_and(|it| it.cmp_precedence(&reported).is_eq()) {
        return Ok(());
    }
    Err(Failure::WrongVersion {
        release: stated.to_owned(),
        program: reported.to_string(),
    })
}
