#![allow(clippy::unwrap_used)]
use super::*;
use crate::server_record;
use pontoon_fixtures::{Store as _, object};
use pontoon_identity::{KeySource, Keyring, Secret};
use pontoon_state::{Replica as _, Solo};
use pontoon_world::manual::{self, ManualClock};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

struct Server {
    root: tempfile::TempDir,
    world: World,
    clock: Arc<ManualClock>,
    place: ServerRecord,
    vault: Arc<Vault>,
    wrapping: Wrapping,
    store: Arc<Solo>,
}

impl Server {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let (world, clock) = manual::world("2026-12-01T00:30:00Z".parse().unwrap(), 1);
        Self {
            place: server_record::found(&root.path().join("server"), &world).unwrap(),
            vault: Arc::new(Vault::in_memory(Keyring::generate().unwrap()).unwrap()),
            wrapping: Wrapping::default(),
            store: Solo::new(),
            root,
            world,
            clock,
        }
    }

    fn start(&self) -> LocalBackups {
        let authorities = Generations::open(&self.root.path().join("server/pki"), &self.world);
        let backups = LocalBackups::new(Source {
            place: self.place.clone(),
            settings: Settings {
                service_cidr: "10.96.0.0/16".into(),
                pod_cidr: "10.244.0.0/16".into(),
                cluster_domain: "cluster.local".into(),
            },
            authorities: Arc::new(authorities.unwrap()),
            vault: self.vault.clone(),
            wrapping: self.wrapping.clone(),
            world: self.world.clone(),
        });
        backups.start();
        backups
    }

    fn write(&self, name: &str) {
        let secret = object("v1", "Secret", &format!("default/{name}"));
        self.store.put(secret);
    }

    /// Lets time pass and has the server look; gives how many backups it has then.
    fn after(&self, minutes: u64, backups: &LocalBackups) -> usize {
        self.clock.advance(Duration::from_mins(minutes));
        backups.look(|| Ok(Some(self.store.view())));
        backups.files().len()
    }

    fn key_file(&self, name: &str) -> Option<KeySource> {
        let path = self.root.path().join(name);
        fs::write(&path, Secret::generate().unwrap().reveal()).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        Some(KeySource::File(path))
    }
}

/// The number of objects, as a restore reads them.
fn objects(path: &Path, wrapping: &Wrapping) -> anyhow::Result<u64> {
    let passphrase = passphrase_of(path, wrapping)?;
    Ok(Reader::open(File::open(path)?, passphrase.as_deref())?
        .check()?
        .objects)
}

#[test]
fn a_backup_is_made_each_hour_in_which_something_changed_also_over_a_restart() {
    let server = Server::new();
    let backups = server.start();
    server.write("a");
    assert_eq!(server.after(1, &backups), 1);
    server.write("b");
    assert_eq!(server.after(30, &backups), 1);
    let backups = server.start();
    assert_eq!(server.after(29, &backups), 1);
    assert_eq!(server.after(1, &backups), 2);
    assert_eq!(server.after(600, &backups), 2);
    assert_eq!(backups.fault(), None);
    assert_eq!(
        objects(&backups.files()[0].path, &server.wrapping).unwrap(),
        2
    );
    server.clock.advance(Duration::from_mins(150));
    assert_eq!(
        backups.fault().unwrap(),
        "its hourly backup is 90 minutes late"
    );
}

#[test]
fn backups_are_sealed_as_the_store_is_and_follow_both_of_its_keys() {
    let mut server = Server::new();
    server.wrapping.key = server.key_file("first");
    let backups = server.start();
    server.write("hunter2");
    server.after(1, &backups);
    let path = backups.files().remove(0).path;
    let text = String::from_utf8_lossy(&fs::read(&path).unwrap()).into_owned();
    assert!(!text.contains("hunter2") && !text.contains("PRIVATE KEY"));
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let refusal = objects(&path, &Wrapping::default())
        .unwrap_err()
        .to_string();
    assert!(refusal.contains("is wrapped by key"), "{refusal}");

    let leaked = passphrase_of(&path, &server.wrapping).unwrap().unwrap();
    server.vault.rotate(server.vault.newest()).unwrap();
    server.after(1, &backups);
    assert!(Reader::open(File::open(&path).unwrap(), Some(&leaked)).is_err());
    let keyring = Vault::read(&path.with_file_name("keyring"), "backups", &server.wrapping);
    assert_eq!(keyring.unwrap().keys().count(), 1);

    server.wrapping.old_key = server.wrapping.key.take();
    server.wrapping.key = server.key_file("second");
    server.start();
    server.wrapping.old_key = None;
    assert_eq!(objects(&path, &server.wrapping).unwrap(), 1);
}

#[test]
fn backups_give_way_on_a_short_disk_and_say_when_there_is_no_room() {
    let server = Server::new();
    let backups = server.start();
    for name in ["a", "b", "c"] {
        server.write(name);
        server.after(60, &backups);
    }
    let leave = |room| backups.directory.lock().as_mut().unwrap().room = room;
    leave(|_| 0);
    server.write("d");
    assert_eq!(
        server.after(60, &backups),
        3,
        "removing them would not help"
    );
    assert!(backups.fault().unwrap().contains("has 0 MiB left"));
    leave(|_| ROOMY_BYTES - 1);
    assert_eq!(server.after(1, &backups), 2);
    leave(|_| u64::MAX);
    assert_eq!(server.after(1, &backups), 3);
    assert_eq!(backups.fault(), None);
}

#[test]
fn a_damaged_backup_is_told_and_made_again_though_nothing_changed() {
    let server = Server::new();
    let backups = server.start();
    server.write("a");
    server.after(1, &backups);
    let damaged = backups.files().remove(0).path;
    File::options()
        .write(true)
        .open(&damaged)
        .unwrap()
        .set_len(300)
        .unwrap();
    assert_eq!(server.after(60, &backups), 1);
    assert_eq!(
        objects(&backups.files()[0].path, &server.wrapping).unwrap(),
        1
    );
    assert!(backups.fault().unwrap().contains(damaged.to_str().unwrap()));
    fs::remove_file(damaged).unwrap();
    server.after(1, &backups);
    assert_eq!(backups.fault(), None);
}
