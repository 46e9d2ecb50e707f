//! A server whose disk fills up: leadership moves, writes go on, and it takes part again when there is room.

use crate::cli::{Cli, Kubectl, Via};
use crate::expect::until_has;
use crate::membership::{create, three_agree};
use nix::mount::{MsFlags, mount};
use pontoon_fixtures::eventually;
use pontoon_tests::Servers;
use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::Path;

/// Large enough for a server's start, small enough to be filled in a moment.
const SIZE: &str = "size=400m";

/// Fills the file system of a directory but for `left` bytes.
fn fill(directory: &Path, left: u64) {
    let mut filler = File::create(directory.join("filler")).unwrap();
    let mut written = 0;
    let block = vec![1; 64 << 10];
    loop {
        match filler.write(&block) {
            Ok(count) => written += count as u64,
            Err(error) if error.kind() == ErrorKind::StorageFull => break,
            Err(error) => panic!("{error}"),
        }
    }
    filler.set_len(written.saturating_sub(left)).unwrap();
}

fn room(directory: &Path) {
    fs::remove_file(directory.join("filler")).unwrap();
}

#[test]
fn a_leader_whose_disk_fills_up_hands_over_and_takes_part_again_when_there_is_room() {
    let mut servers = Servers::new();
    let data_dir = servers.data_dir(1);
    fs::create_dir(&data_dir).unwrap();
    mount(
        Some("tmpfs"),
        &data_dir,
        Some("tmpfs"),
        MsFlags::empty(),
        Some(SIZE),
    )
    .expect("root may mount");
    servers.start(1, &[]);
    servers.join(2);
    servers.join(3);
    three_agree(&servers, 1);
    let id = servers.status(1)["answeredBy"].to_string();
    Via(&servers, 2).must(&format!("cluster transfer {id}"));
    create(&servers, 1, "kept-0");

    fill(&data_dir, 8 << 20);
    eventually("another leads", || {
        let leader = servers.leader(2);
        let other = leader.is_some_and(|leader| leader != 1);
        other.then_some(()).ok_or_else(|| format!("{leader:?}"))
    });
    for n in 1..4 {
        create(&servers, n, &format!("kept-{n}"));
    }
    let ready = servers.kubectl(1, ["get", "--raw", "/readyz/disk"]);
    assert_ne!(ready.code, 0, "{}", ready.stdout);
    room(&data_dir);
    three_agree(&servers, 1);
    // It looks at its disk now and then, and remembers slow syncs for a while.
    Kubectl(&servers).until_ok("get --raw /readyz/disk");
    assert_eq!(servers.end_of(1), None, "it never stopped");

    // With nothing left at all it may stop at a write. Whoever starts it again need not do so over and over.
    servers.kill(1);
    fill(&data_dir, 0);
    create(&servers, 2, "kept-4");
    servers.launch(1, &[]);
    until_has("Waiting for disk space", || servers.log(1));
    assert_eq!(servers.end_of(1), None);
    room(&data_dir);
    until_has(" serves https://", || servers.log(1));
    three_agree(&servers, 1);
}
