//! The real updater on a machine in a temporary directory, whose programs are scripts.
#![allow(clippy::unwrap_used)]

mod refusals;
mod upgrades;

use super::{Settings, Updater, prepare};
use crate::failure::Failure;
use crate::format::Manifest;
use crate::mailbox::Mailbox;
use crate::protocol::{Action, Order, Status};
use crate::testing::Publisher;
use pontoon_files::Durability;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

struct Machine {
    root: tempfile::TempDir,
    publisher: Publisher,
    mailbox: Mailbox,
    updater: Updater,
    now: Instant,
}

fn program(version: &str) -> Vec<u8> {
    format!("#!/bin/sh\necho pontoon {version}\n").into_bytes()
}

fn install_by_hand(path: &Path, version: &str) {
    pontoon_files::replace(path, &program(version), 0o755, Durability::UntilReboot).unwrap();
}

fn digest_of(release: &[u8]) -> String {
    Manifest::inspect(release).unwrap().digest
}

fn stage(digest: &str) -> Action {
    Action::Stage {
        digest: digest.into(),
    }
}

fn install(digest: &str) -> Action {
    Action::Install {
        digest: digest.into(),
        confirm_seconds: 60,
    }
}

fn confirm(digest: &str) -> Action {
    Action::Confirm {
        digest: digest.into(),
    }
}

fn undo(digest: &str) -> Action {
    Action::Undo {
        digest: digest.into(),
    }
}

fn finish(digest: &str) -> Action {
    Action::Finish {
        digest: digest.into(),
    }
}

impl Machine {
    /// Has 1.0.0. Each command logs its name and the installed version, or fails while `NAME-fails` exists.
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let at = root.path();
        let command = |name: &str| {
            format!(
                "cd '{}' && [ ! -e {name}-fails ] && bin/pontoon | sed s/pontoon/{name}/ >>log",
                at.display()
            )
        };
        let settings = Settings {
            directory: at.join("updater"),
            program: at.join("bin/pontoon"),
            keys: at.join("keys"),
            check_command: Some(r#""$NEW_PROGRAM" config"#.into()),
            check_timeout: Duration::from_secs(60),
            restart_commands: vec![command("server"), command("agent")],
            finish_command: Some(format!(r#"tar -tf "$ARCHIVE" && {}"#, command("finish"))),
            reboot_command: command("reboot"),
            boot_id_file: at.join("boot"),
        };
        fs::create_dir(at.join("bin")).unwrap();
        install_by_hand(&settings.program, "1.0.0");
        fs::write(&settings.boot_id_file, "first\n").unwrap();
        let publisher = Publisher::generate();
        publisher.trust(&settings.keys).unwrap();
        prepare(&settings).unwrap();
        Self {
            mailbox: Mailbox::new(&settings.directory),
            updater: Updater::open(settings).unwrap(),
            root,
            publisher,
            now: Instant::now(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn restart_updater(&mut self) {
        self.updater = Updater::open(self.updater.settings.clone()).unwrap();
    }

    fn status(&self) -> Status {
        self.mailbox.status().unwrap().unwrap()
    }

    fn log(&self) -> String {
        let log = fs::read_to_string(self.path("log")).unwrap_or_default();
        log.trim().replace('\n', ", ")
    }

    fn has(&self, version: &str) -> bool {
        fs::read(self.path("bin/pontoon")).unwrap() == program(version)
    }

    fn is_clean(&self) -> bool {
        let directories = ["bin", "updater/private", "updater/inbox"];
        directories
            .iter()
            .all(|it| fs::read_dir(self.path(it)).unwrap().count() == 1)
    }

    /// Lets time pass, with enough steps for any order. Their failures show in the status.
    fn wait(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        for _ in 0..4 {
            let _ = self.updater.tick(self.now);
        }
    }

    fn upload(&self, release: &[u8]) {
        let mut upload = self.mailbox.upload().unwrap();
        upload.write_all(release).unwrap();
        upload.commit().unwrap();
    }

    fn deliver(&self, version: &str) -> String {
        let release = self.publisher.release(version, &program(version));
        self.upload(&release);
        digest_of(&release)
    }

    fn give(&self, action: Action) -> Order {
        let order = Order {
            id: uuid::Uuid::new_v4().to_string(),
            action,
        };
        self.mailbox.order(&order).unwrap();
        order
    }

    fn answer(&mut self, order: &Order) -> Result<(), Failure> {
        self.wait(0);
        let outcome = self.status().outcome.unwrap();
        assert_eq!(outcome.id, order.id);
        outcome.failure.map_or(Ok(()), Err)
    }

    fn order(&mut self, action: Action) -> Result<(), Failure> {
        let order = self.give(action);
        self.answer(&order)
    }

    fn begin_trial(&mut self, version: &str) -> String {
        let digest = self.deliver(version);
        self.order(stage(&digest)).unwrap();
        self.order(install(&digest)).unwrap();
        digest
    }
}
