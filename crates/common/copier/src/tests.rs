#![allow(clippy::unwrap_used)]

use super::handle::Handle;
use super::*;
use bytes::Bytes;
use pontoon_wire::internal::node::v1::{FileAttributes, LinkFile, MakeFile, WriteBlock};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, symlink};
use std::path::PathBuf;
use std::process::Command;

fn sh(directory: &Path, script: &str) -> String {
    let mut command = Command::new("bash");
    let output = command.args(["-ec", script]).current_dir(directory);
    let output = output.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// A tree as GNU tar sees it, which shares no code with the copier.
fn listing(root: &Path) -> String {
    let tar = "tar --sort=name --numeric-owner --xattrs --xattrs-include='*' --format=posix \
               --pax-option=exthdr.name=x,delete=atime,delete=ctime -cf - .";
    sh(root, &format!("{tar} | sha256sum; {tar} | tar -tvf -"))
}

/// A source, a copy, and passes between them.
struct Pair {
    directory: tempfile::TempDir,
    index: Index,
    copy: Receiver,
}

impl Pair {
    fn of(script: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        sh(
            directory.path(),
            &format!("mkdir from to; cd from; {script}"),
        );
        Self {
            copy: Receiver::new(&directory.path().join("to")).unwrap(),
            index: Index::default(),
            directory,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Gives the bytes that were read and sent. The files count as settled, however young they are.
    fn pass(&mut self) -> (u64, usize) {
        let (progress, mut sent) = (Progress::default(), 0);
        let from = self.path("from");
        let settled = settle(&from, jiff::Timestamp::MAX).unwrap();
        assert!(settled.is_some(), "TMPDIR must be on ext4, XFS or btrfs");
        let mut send = |change| {
            if let Change::Write(block) = &change {
                sent += block.data.len();
            }
            self.copy.apply(change)
        };
        self.index
            .update(&from, settled, &progress, &mut send)
            .unwrap();
        self.copy.read_back(&Progress::default()).unwrap();
        (progress.read_bytes.into_inner(), sent)
    }

    fn assert_equal(self) {
        assert_eq!(listing(&self.path("to")), listing(&self.path("from")));
        let digest = self.index.digest();
        self.copy.verify(&digest, &Progress::default()).unwrap();
    }
}

#[test]
fn a_copy_keeps_all_that_files_have_through_any_change() {
    let mut pair = Pair::of(
        r#"mkdir -p a/b empty gone/deep; seq 200000 >a/b/rows; echo x >gone/deep/x
        ln a/b/rows z-rows; ln -s /etc/passwd out; ln out out-too; mkfifo pipe; mknod white c 0 0
        echo odd >$'\xff\n -"'; echo s >suid; chown 12:34 suid a; chmod 6750 suid; chmod 1500 a
        chown -h 56:78 out; touch -h -d '1960-01-01 00:00:00.123456789' out a/b
        echo first >f1; ln f1 f2; ln f1 f3; echo kind >kind; seq 200000 >zeroed; seq 200000 >cut"#,
    );
    let flags = rustix::fs::XattrFlags::empty();
    let set = |path: PathBuf, name| rustix::fs::lsetxattr(path, name, b"\0\xff", flags).unwrap();
    set(pair.path("from/a"), "user.kept");
    set(pair.path("from/suid"), "user.dropped");
    set(pair.path("from/out"), "trusted.link");
    pair.pass();
    assert_eq!(listing(&pair.path("to")), listing(&pair.path("from")));
    rustix::fs::removexattr(pair.path("from/suid"), "user.dropped").unwrap();
    sh(
        &pair.path("from"),
        "rm -r gone kind f1; mkdir kind; echo other >f1; ln -sfn elsewhere out; echo more >>z-rows
        echo t >>suid; chmod 6750 suid; truncate -s 0 zeroed; truncate -s 1M zeroed; truncate -s 300000 cut
        rmdir empty; ln a/b/rows empty; ln cut 0-cut; chmod 700 .",
    );
    pair.pass();
    pair.assert_equal();
}

#[test]
fn a_later_pass_reads_changed_files_and_sends_changed_blocks_whatever_their_mtime() {
    let mut pair = Pair::of("head -c 2M /dev/urandom >cold; head -c 1M /dev/urandom >hot");
    assert_eq!(pair.pass(), (3 << 20, 3 << 20));
    assert_eq!(pair.pass(), (0, 0));
    let hot = File::options().write(true).open(pair.path("from/hot"));
    let hot = hot.unwrap();
    let modified = hot.metadata().unwrap().modified().unwrap();
    hot.write_all_at(b"same size, same mtime", 600_000).unwrap();
    hot.set_modified(modified).unwrap();
    assert_eq!(pair.pass(), (1 << 20, BLOCK_BYTES));
    pair.assert_equal();
}

#[test]
fn a_file_that_was_young_in_one_pass_is_read_again_in_the_next() {
    let pair = Pair::of("echo row >young");
    let (mut index, from) = (Index::default(), pair.path("from"));
    for _ in 0..2 {
        let progress = Progress::default();
        let settled = settle(&from, jiff::Timestamp::now()).unwrap();
        index
            .update(&from, settled, &progress, &mut |_| Ok(()))
            .unwrap();
        assert_eq!(progress.read_bytes.into_inner(), 4);
    }
}

#[test]
fn a_write_to_a_page_that_was_dirty_in_a_mapping_is_seen() {
    use std::io::{Read as _, Write as _};
    let mut pair = Pair::of("head -c 4096 /dev/urandom >mapped");
    let script = "import mmap, os\n\
                  page = mmap.mmap(os.open('mapped', os.O_RDWR), 0)\n\
                  while word := os.read(0, 3): page[:3] = word; os.write(1, b'.')";
    let mut program = Command::new("python3");
    let program = program.args(["-c", script]).current_dir(pair.path("from"));
    let piped = std::process::Stdio::piped;
    let mut program = program.stdin(piped()).stdout(piped()).spawn().unwrap();
    for word in [b"one", b"two"] {
        program.stdin.as_ref().unwrap().write_all(word).unwrap();
        let answer = program.stdout.as_mut().unwrap();
        answer.read_exact(&mut [0]).unwrap();
        pair.pass();
    }
    program.wait().unwrap();
    pair.assert_equal();
}

#[test]
fn holes_stay_holes_and_are_not_read() {
    let mut pair =
        Pair::of("truncate -s 1T huge; echo middle | dd of=huge bs=1G seek=7 conv=notrunc");
    assert_eq!(pair.pass().0, scan::BLOCK);
    let copy = pair.path("to/huge").metadata().unwrap();
    assert_eq!(copy.len(), 1 << 40);
    assert!(copy.blocks() * 512 <= 16 << 10, "{}", copy.blocks());
}

#[test]
fn a_copy_that_differs_is_not_verified() {
    let mut pair = Pair::of("echo row >file");
    pair.pass();
    let data = Bytes::from_static(b"R");
    let spoiled = Handle::root(&pair.path("to")).unwrap().child(b"file");
    for change in [
        Change::Enter("file".into()),
        Change::Write(WriteBlock { offset: 0, data }),
        Change::Leave(spoiled.unwrap().attributes().unwrap()),
    ] {
        pair.copy.apply(change).unwrap();
    }
    let verified = pair.copy.verify(&pair.index.digest(), &Progress::default());
    assert!(verified.unwrap_err().to_string().contains("differs"));
}

#[test]
fn a_name_that_becomes_a_link_during_a_pass_does_not_lead_outside() {
    let mut pair = Pair::of(
        "mkdir ../outside b; echo secret >../outside/file; echo 1 >a; echo 2 >b/file; echo 3 >c",
    );
    let from = pair.path("from");
    let mut send = |change| {
        if change == Change::Enter("a".into()) {
            sh(
                &from,
                "rm -r b c; ln -s ../outside b; ln -s ../outside/file c",
            );
        }
        assert!(!format!("{change:?}").contains("secret"));
        pair.copy.apply(change)
    };
    pair.index
        .update(&from, None, &Progress::default(), &mut send)
        .unwrap();
    pair.pass();
    pair.assert_equal();
}

#[test]
fn a_bad_stream_changes_nothing_outside_the_copy() {
    let make = |name: &'static str| {
        Change::Make(MakeFile {
            name: name.into(),
            mode: 0o100_644,
            target: Bytes::new(),
        })
    };
    let link = |path: &[&'static str]| {
        Change::Link(LinkFile {
            name: "link".into(),
            path: path.iter().map(|name| (*name).into()).collect(),
        })
    };
    let enter = |name: &'static str| Change::Enter(name.into());
    let write = Change::Write(WriteBlock {
        offset: 0,
        data: "bad".into(),
    });
    let streams = [
        vec![enter("..")],
        vec![make("../from/new")],
        vec![Change::Remove("../from".into())],
        vec![Change::Remove("..".into())],
        vec![enter("directory"), make("new")],
        vec![enter("directory"), Change::Remove("file".into())],
        vec![enter("file"), write],
        vec![enter("file"), Change::Clear(0)],
        vec![link(&["directory", "file"])],
        vec![link(&["..", "from", "file"])],
        vec![link(&[])],
    ];
    let mut pair = Pair::of("echo kept >file");
    symlink("../from", pair.path("to/directory")).unwrap();
    symlink("../from/file", pair.path("to/file")).unwrap();
    let before = listing(&pair.path("from"));
    for stream in streams {
        let mut copy = Receiver::new(&pair.path("to")).unwrap();
        let applied = stream.iter().try_for_each(|it| copy.apply(it.clone()));
        assert!(applied.is_err(), "{stream:?}");
    }
    let attributes = FileAttributes {
        mode: 0o100_777,
        owner: 7,
        ..FileAttributes::default()
    };
    pair.copy.apply(enter("file")).unwrap();
    pair.copy.apply(Change::Leave(attributes)).unwrap();
    assert_eq!(listing(&pair.path("from")), before);
}

#[test]
fn a_copy_on_one_machine_keeps_devices_and_each_difference_is_found() {
    let pair = Pair::of(
        "mkdir base; echo row | dd of=base/rows bs=1M seek=8; chmod 4750 base/rows
        ln base/rows twin; ln -s nowhere link; mkfifo pipe; mknod base/null c 1 3",
    );
    let (from, to, progress) = (pair.path("from"), pair.path("to"), Progress::default());
    let flags = rustix::fs::XattrFlags::empty();
    rustix::fs::setxattr(from.join("twin"), "user.tag", b"red", flags).unwrap();
    let refused = copy(Source::Volume, &from, &to, &progress).unwrap_err();
    assert!(refused.to_string().contains("/base/null"), "{refused}");
    for damage in [
        "rm twin",
        "chmod 750 twin",
        "chmod 700 .",
        "python3 -c 'import os; os.removexattr(\"twin\", \"user.tag\")'",
        "echo x | dd of=twin conv=notrunc; touch -r ../from/twin twin",
        "cp -a --remove-destination base/rows twin; touch -r ../from .",
        "cd base; rm null; mknod null c 1 5; touch -r ../../from/base/null null; touch -r ../../from/base .",
    ] {
        sh(&to, "rm -rf ./*");
        let mut index = copy(Source::Host, &from, &to, &progress).unwrap();
        verify(&mut index, &to, &progress).unwrap();
        assert_eq!(listing(&to), listing(&from));
        assert!(to.join("twin").metadata().unwrap().blocks() * 512 < 1 << 20);
        sh(&to, damage);
        assert!(verify(&mut index, &to, &progress).is_err(), "{damage}");
    }
}

#[test]
fn the_deepest_tree_is_copied_from_a_usual_thread_and_a_deeper_one_is_refused() {
    let copied = |levels: usize| {
        let deepest = "d/".repeat(levels);
        let pair = Pair::of(&format!("mkdir -p {deepest}; echo x >{deepest}f"));
        let (to, progress) = (pair.path("to"), Progress::default());
        let mut index = copy(Source::Host, &pair.path("from"), &to, &progress)?;
        verify(&mut index, &to, &progress)
    };
    copied(255).unwrap();
    let refusal = copied(256).unwrap_err().to_string();
    assert!(refusal.contains("at most 256 levels"), "{refusal}");
}

#[test]
fn an_error_of_the_target_names_its_file_once() {
    let pair = Pair::of("mkdir -p a/b ../to/a/b");
    let (from, to) = (pair.path("from"), pair.path("to"));
    let error = copy(Source::Host, &from, &to, &Progress::default()).unwrap_err();
    assert_eq!(error.to_string().matches("file \"").count(), 1, "{error}");
}
