//! What the updater keeps on disk. The next version's updater reads it, so a new field needs a default.

use super::{Settings, commands};
use crate::failure::Failure;
use crate::format::Manifest;
use crate::limits::REMEMBERED_ORDERS;
use crate::protocol::{Outcome, Phase};
use pontoon_files::{Durability, PRIVATE};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::path::Path;
use std::{fs, io};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) machine: String,
    /// The program that a rollback returns to.
    pub(super) base: Build,
    /// The finish command has yet to succeed for `base`.
    pub(super) lacks_files: bool,
    pub(super) upgrade: Option<Upgrade>,
    pub(super) rolled_back: Option<Failure>,
    pub(super) outcome: Option<Outcome>,
    /// Ids of orders, the newest first.
    pub(super) answered: VecDeque<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Build {
    pub(super) version: String,
    /// The program's SHA-256.
    pub(super) hash: String,
    /// The digest of the release that it came from.
    pub(super) release: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Upgrade {
    pub(super) phase: Phase,
    pub(super) manifest: Manifest,
    /// The new program's SHA-256.
    pub(super) hash: String,
    pub(super) confirm_seconds: u64,
    /// Starts of the updater between the order to install and the confirmation.
    pub(super) resumptions: u32,
}

impl Record {
    pub(super) fn new(base: Build) -> Self {
        Self {
            machine: uuid::Uuid::new_v4().to_string(),
            base,
            lacks_files: false,
            upgrade: None,
            rolled_back: None,
            outcome: None,
            answered: VecDeque::new(),
        }
    }

    pub(super) fn read(path: &Path) -> Result<Option<Self>, Failure> {
        let bytes = match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(Failure::io(path))?,
        };
        serde_json::from_slice(&bytes)
            .map(Some)
            .map_err(|error| Failure::Io {
                path: path.display().to_string(),
                detail: format!(
                    "it is damaged ({error}): remove it to keep the installed program for good"
                ),
            })
    }

    pub(super) fn write(&self, path: &Path) -> Result<(), Failure> {
        let content = serde_json::to_vec(self).expect("it has no map");
        pontoon_files::replace(path, &content, PRIVATE, Durability::Synced)
            .map_err(Failure::io(path))
    }

    pub(super) fn phase(&self) -> Phase {
        self.upgrade.as_ref().map_or(Phase::Idle, |it| it.phase)
    }

    pub(super) fn enter(&mut self, phase: Phase) {
        if let Some(upgrade) = &mut self.upgrade {
            upgrade.phase = phase;
        }
    }

    /// The build with which the services were last restarted.
    pub(super) fn installed(&self) -> Build {
        match &self.upgrade {
            Some(upgrade) if !matches!(upgrade.phase, Phase::Staged | Phase::Installing) => Build {
                version: upgrade.manifest.version.clone(),
                hash: upgrade.hash.clone(),
                release: Some(upgrade.manifest.digest.clone()),
            },
            _ => self.base.clone(),
        }
    }

    pub(super) fn upgrade_to(&self, digest: &str) -> Option<Upgrade> {
        self.upgrade
            .clone()
            .filter(|it| it.manifest.digest == digest)
    }

    pub(super) fn has_finished(&self, digest: &str) -> bool {
        self.upgrade.is_none() && self.base.release.as_deref() == Some(digest)
    }

    pub(super) fn answer(&mut self, id: String, failure: Option<Failure>) {
        self.answered.push_front(id.clone());
        self.answered.truncate(REMEMBERED_ORDERS);
        self.outcome = Some(Outcome { id, failure });
    }
}

impl Build {
    /// Asks a program that was installed by hand for its version.
    pub(super) fn identify(settings: &Settings, hash: String) -> Result<Self, Failure> {
        let failure = |detail: String| Failure::Io {
            path: settings.program.display().to_string(),
            detail,
        };
        let variable = Some(("PROGRAM", settings.program.as_path()));
        let output = commands::run(
            r#"exec "$PROGRAM" --version"#,
            variable,
            settings.check_timeout,
        )
        .map_err(|error| failure(error.to_string()))?;
        let version = reported_version(&output);
        let version = version.ok_or_else(|| failure("--version prints no version".to_owned()))?;
        Ok(Self {
            version: version.to_string(),
            hash,
            release: None,
        })
    }
}

/// The version in the output of `--version`.
pub(super) fn reported_version(output: &str) -> Option<semver::Version> {
    output
        .split_whitespace()
        .rev()
        .find_map(|it| it.parse().ok())
}
