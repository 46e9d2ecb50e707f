//! A repository in a real S3 server, `rclone serve s3`. `make test-s3` runs it.
#![allow(deprecated)]
#![allow(clippy::unwrap_used)]

use pontoon_fixtures::KillOnDrop;
use pontoon_repository::{
    FileKind, NewSnapshot, Progress, Repository, S3Access, StoreError, Target,
};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

struct Server {
    _process: KillOnDrop,
    access: S3Access,
}

impl Server {
    /// Serves the directories in `home/served` as buckets, over TLS with its own certificate.
    fn start(home: &Path) -> Self {
        let certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=s3 \
            -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem";
        run(Command::new("openssl")
            .args(certificate.split(' '))
            .current_dir(home));
        let serve = "serve s3 served --addr 127.0.0.1:0 --auth-key user,secret --config= \
            --cert cert.pem --key key.pem";
        let mut process =
            Command::new(std::env::var("PONTOON_RCLONE").expect("run `make test-s3`"))
                .args(serve.split(' '))
                .current_dir(home)
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
        let mut lines = BufReader::new(process.stderr.take().unwrap()).lines();
        let address = lines.find_map(|line| {
            Some(
                line.unwrap()
                    .split_once("https://")?
                    .1
                    .split('/')
                    .next()?
                    .to_owned(),
            )
        });
        std::thread::spawn(|| lines.count());
        let mut access = S3Access::default();
        access.endpoint = Some(address.expect("rclone 1.65 or later names its address"));
        access.access_key_id = "user".to_owned();
        access.secret_access_key = "secret".to_owned();
        access.ca_pem = Some(fs::read_to_string(home.join("cert.pem")).unwrap());
        let _process = KillOnDrop(process);
        Self { _process, access }
    }
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

#[test]
fn a_backup_in_s3_is_restored_by_pontoon_and_checked_by_restic() {
    let home = tempfile::tempdir().unwrap();
    let at = |name: &str| home.path().join(name);
    for directory in ["served/bucket/shop/many/index", "data", "copy"] {
        fs::create_dir_all(at(directory)).unwrap();
    }
    for number in 0..2100 {
        fs::write(
            at(&format!("served/bucket/shop/many/index/{number:064}")),
            "",
        )
        .unwrap();
    }
    fs::copy("/usr/bin/bash", at("data/program")).unwrap();
    let server = Server::start(home.path());
    let target = Target::parse("s3://bucket/shop", server.access.clone()).unwrap();
    assert_eq!(
        pontoon_repository::internal::locate(&target).unwrap(),
        target
    );
    target.probe().unwrap();
    let many = target.store("many").unwrap().list(FileKind::Index).unwrap();
    assert_eq!(many.len(), 2100, "three pages");

    let name = "volumes/shop/db";
    let repository = Repository::open_or_create(target.store(name).unwrap(), "words").unwrap();
    let progress = Progress::default();
    let back_up = || {
        let new = NewSnapshot::new(jiff::Timestamp::now(), "node", Vec::new());
        (repository.back_up_directory(&at("data"), &new, &progress)).unwrap()
    };
    let old = back_up();
    fs::write(at("data/row"), "1").unwrap();
    let snapshot = back_up();
    repository
        .remove_snapshots(&[old.id.clone(), old.id])
        .unwrap();
    repository.prune(&progress).unwrap();
    repository.check(100, &progress).unwrap();
    (repository.restore_directory(&snapshot.id, &at("copy"), &progress)).unwrap();
    run(Command::new("diff")
        .arg("-r")
        .args([at("data"), at("copy")]));
    run(Command::new("restic")
        .args(["--no-cache", "--cacert", "cert.pem", "check", "--read-data"])
        .current_dir(home.path())
        .env("RESTIC_REPOSITORY", target.restic_location(name))
        .env("RESTIC_PASSWORD", "words")
        .env("AWS_ACCESS_KEY_ID", "user")
        .env("AWS_SECRET_ACCESS_KEY", "secret"));
    assert_eq!(target.repositories().unwrap(), [name]);
    target.remove_repository(name).unwrap();
    assert_eq!(target.repositories().unwrap(), [""; 0]);

    let probe = |location, access| {
        Target::parse(location, access)
            .unwrap()
            .probe()
            .unwrap_err()
    };
    let (mut wrong_key, mut untrusted) = (server.access.clone(), server.access.clone());
    (wrong_key.secret_access_key, untrusted.ca_pem) = ("wrong".to_owned(), None);
    assert!(matches!(
        probe("s3://bucket", wrong_key),
        StoreError::Denied(_)
    ));
    assert!(
        probe("s3://bucket", untrusted)
            .to_string()
            .contains("certificate")
    );
    let no_bucket = probe("s3://other", server.access.clone());
    assert!(
        no_bucket.to_string().contains("bucket does not exist"),
        "{no_bucket}"
    );
    drop(server);
    assert!(matches!(target.probe(), Err(StoreError::Unavailable(_))));
}
