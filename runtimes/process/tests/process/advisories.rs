//! Faults that runc, crun and youki have had, and that `process` must not have (docs/contributing/advisories.md).
//! They are not in the suite of all runtimes, because the runc of a machine may still have them.
//!
//! Each case aims at marker files of its own, and checks that they are untouched. Needs root.

use crate::subject_under_test::ProcessSubject;
use nix::sys::stat::{Mode, SFlag, makedev, mknod};
use nix::sys::statvfs::{FsFlags, statvfs};
use pontoon_runtime::conformance::attempts::{Attempts, beside, open_directory, user, volume};
use pontoon_runtime::conformance::case::in_time;
use pontoon_runtime::conformance::program::Program;
use pontoon_runtime::conformance::sample::Variant;
use pontoon_runtime::conformance::{Case, Subject, exec, specs};
use pontoon_runtime::{ExecSpec, RuntimeError, TerminalSize};
use serde_json::json;
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// More descriptors than the shim has open when it starts a program.
const DESCRIPTORS: std::ops::Range<u32> = 3..32;

/// A directory of the node that no container is given, with one file.
struct Marker {
    directory: PathBuf,
    before: Vec<String>,
}

impl Marker {
    fn new(case: &Case<ProcessSubject>) -> Self {
        let directory = open_directory(&case.subject.directory().join("marker"));
        fs::write(directory.join("ptmx"), "marker\n").unwrap();
        let before = describe(&directory);
        Self { directory, before }
    }

    /// It has the name of a file that runtimes replace in /dev.
    fn file(&self) -> PathBuf {
        self.directory.join("ptmx")
    }

    fn assert_untouched(&self) {
        assert_eq!(describe(&self.directory), self.before);
    }
}

fn describe(directory: &Path) -> Vec<String> {
    let line = |entry: fs::DirEntry| {
        let it = entry.metadata().unwrap();
        let facts = (it.ino(), it.mode(), it.uid(), it.size(), it.ctime_nsec());
        format!("{:?} {facts:?}", entry.file_name())
    };
    let entries = fs::read_dir(directory).unwrap().flatten();
    entries.map(line).collect()
}

async fn begin() -> (Case<ProcessSubject>, Attempts, Marker) {
    let case = Case::new(ProcessSubject::with_images().await).await;
    let (main, marker) = (Attempts::of(&case, "main"), Marker::new(&case));
    (case, main, marker)
}

#[track_caller]
fn assert_refused(outcome: Result<(i32, String), RuntimeError>, reason: &str) {
    match outcome {
        Err(RuntimeError::StartError { message }) if message.contains(reason) => {}
        other => panic!("not refused for {reason}: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_image_whose_proc_sys_or_dev_is_a_link_is_refused() {
    let (case, mut main, marker) = begin().await;
    for name in ["proc", "sys", "dev"] {
        for target in [&marker.directory, Path::new("srv")] {
            let image = Variant::new(name, json!({})).link(name, target);
            main.spec.image = image.load(&*case.runtime()).await;
            assert_refused(main.run(&case, "true").await, &format!("/{name}"));
        }
    }
    marker.assert_untouched();
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_volume_stands_in_for_proc() {
    let (case, mut main, _) = begin().await;
    let declared = json!({"Volumes": {"/proc": {}, "/proc/self/attr": {}, "/to-proc": {}}});
    let image = Variant::new("over-proc", declared).link("to-proc", "/proc");
    main.spec.image = image.load(&*case.runtime()).await;
    let script = "stat -fc %T /proc /proc/self/attr /proc/sys";
    assert_eq!(main.output(&case, script).await, "proc\n".repeat(3));
    for place in [
        "/proc",
        "/proc/1/attr",
        "/proc/sys",
        "/to-proc",
        "/to-proc/sys/kernel",
    ] {
        main.spec.mounts = vec![volume(&main.shared, place)];
        assert_refused(main.run(&case, "true").await, place);
    }
    // The node's own /proc would show its processes, and a place for a label that is not the program's.
    main.spec.mounts = vec![volume("/proc/sys", "/proc/1/attr")];
    assert_refused(main.run(&case, "true").await, "/proc/1/attr");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_descriptor_leads_out_of_a_container() {
    let (case, mut main, marker) = begin().await;
    // From any directory of the node, this path leads to the marker.
    let climb = format!("{}{}", "../".repeat(16), marker.directory.display());
    fs::copy("/bin/busybox", marker.directory.join("true")).unwrap();
    let look = format!("test ! -e {climb}");
    for number in DESCRIPTORS {
        let descriptor = format!("/proc/self/fd/{number}");
        main.spec.working_dir = Some(descriptor.clone().into());
        let outcome = main.run(&case, &look).await;
        assert!(
            matches!(outcome, Err(_) | Ok((0, _))),
            "{descriptor}: {outcome:?}"
        );
        main.spec.working_dir = None;
        main.advance(&[&format!("{descriptor}/{climb}/true")]);
        let outcome = main.complete(&case).await;
        assert!(outcome.is_err(), "{descriptor}: {outcome:?}");
    }
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_descriptor_leads_an_exec_out_of_a_container() {
    let (case, mut main, marker) = begin().await;
    main.spec.working_dir = Some("/shared/work".into());
    let list = "ls /proc/self/fd";
    // The last is the directory that `ls` reads.
    let (id, open) = main.stay(&case, list).await;
    assert_eq!(open, "0\n1\n2\n3\n");
    assert_eq!(beside(&case, &id, list).await, open);
    let script = format!("test ! -e {}{}", "../".repeat(16), marker.file().display());
    let (look, work) = (Program::Script { script }, main.shared.join("work"));
    fs::remove_dir(&work).unwrap();
    for number in DESCRIPTORS {
        symlink(format!("/proc/self/fd/{number}"), &work).unwrap();
        let outcome = exec::run(&case, &id, &look).await;
        assert!(
            matches!(outcome, Err(_) | Ok((0, ..))),
            "{number}: {outcome:?}"
        );
        fs::remove_file(&work).unwrap();
    }
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_parent_of_an_exec_is_outside_and_runs_from_a_read_only_mount() {
    let (case, mut main, _) = begin().await;
    let (id, namespace) = main.stay(&case, "readlink /proc/self/ns/pid").await;
    let command = shell("echo; read end", None);
    let mut session = case.runtime().exec(&id, &command).await.unwrap();
    in_time("a line", session.output.recv()).await.unwrap();
    let is_inside = |process: &Path| {
        fs::read_link(process.join("ns/pid")).is_ok_and(|it| it == Path::new(namespace.trim()))
    };
    let all = fs::read_dir("/proc").unwrap().flatten();
    let inside: Vec<_> = all.filter(|it| is_inside(&it.path())).collect();
    assert_eq!(inside.len(), 2, "the program and the exec");
    for process in inside {
        let status = fs::read_to_string(process.path().join("status")).unwrap();
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:\t"));
        let parent = Path::new("/proc").join(parent.unwrap());
        let flags = statvfs(&parent.join("exe")).unwrap().flags();
        assert!(!is_inside(&parent) && flags.contains(FsFlags::ST_RDONLY));
    }
    case.finish().await;
}

fn shell(script: &str, terminal: Option<TerminalSize>) -> ExecSpec {
    ExecSpec {
        terminal,
        stdin: true,
        ..specs::shell(script)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_in_the_place_of_dev_null_is_refused() {
    let (case, mut main, marker) = begin().await;
    let dev = open_directory(&main.shared.join("dev"));
    main.spec.mounts = vec![volume(&dev, "/dev"), volume(marker.file(), "/given")];
    main.spec.run_as = user(1000);
    for target in ["/given", "/proc/sys/kernel/hostname"] {
        symlink(target, dev.join("null")).unwrap();
        assert_refused(main.run(&case, "true").await, "not a character device");
        fs::remove_file(dev.join("null")).unwrap();
    }
    marker.assert_untouched();
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_in_the_place_of_terminals_lead_nowhere() {
    let (case, mut main, marker) = begin().await;
    main.spec.mounts.push(volume(marker.file(), "/given"));
    let (id, _) = main.stay(&case, "ln -sf /given /dev/ptmx").await;
    let size = TerminalSize {
        columns: 80,
        rows: 24,
    };
    let command = shell("echo", Some(size));
    let session = case.runtime().exec(&id, &command).await.unwrap();
    let ended = in_time("the exec", session.exit).await.unwrap();
    assert_refused(ended.map(|it| (it.exit_code, String::new())), "terminal");
    let dev = open_directory(&main.shared.join("dev"));
    let mode = Mode::from_bits_truncate(0o666);
    mknod(&dev.join("null"), SFlag::S_IFCHR, mode, makedev(1, 3)).unwrap();
    open_directory(&dev.join("pts"));
    symlink(marker.directory.join("made"), dev.join("console")).unwrap();
    for name in ["ptmx", "pts/0", "pts/ptmx"] {
        symlink("/given", dev.join(name)).unwrap();
    }
    main.spec.mounts.push(volume(&dev, "/dev"));
    main.spec.tty = true;
    // Without it the volume's `null` would not open, and the start would end before the terminal.
    main.spec.privileges.privileged = true;
    assert_refused(main.run(&case, "echo").await, "terminal");
    marker.assert_untouched();
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_that_becomes_a_link_during_the_start_leads_nowhere() {
    let (case, mut main, marker) = begin().await;
    let (place, other) = (main.shared.join("place"), main.shared.join("other"));
    fs::create_dir(&place).unwrap();
    symlink(&marker.directory, &other).unwrap();
    let given = open_directory(&case.subject.directory().join("given"));
    fs::write(given.join("file"), "").unwrap();
    main.spec.mounts.extend([
        volume(&given, "/shared/place/new/directory"),
        volume(given.join("file"), "/shared/place/file"),
    ]);
    main.spec.working_dir = Some("/shared/place/work".into());
    // As another container of the pod could. It ends when the case drops `running`.
    let running = Arc::new(());
    let watched = Arc::downgrade(&running);
    let swapper = std::thread::spawn(move || {
        use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
        while watched.strong_count() > 0 {
            std::thread::yield_now();
            renameat2(
                AT_FDCWD,
                &place,
                AT_FDCWD,
                &other,
                RenameFlags::RENAME_EXCHANGE,
            )
            .unwrap();
        }
    });
    let look = format!("test ! -e {}", marker.file().display());
    for _ in 0..20 {
        let outcome = main.run(&case, &look).await;
        assert!(matches!(outcome, Err(_) | Ok((0, _))), "{outcome:?}");
    }
    drop(running);
    swapper.join().unwrap();
    marker.assert_untouched();
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_path_with_a_nul_byte_is_refused() {
    let (case, mut main, _) = begin().await;
    let cut = format!("{}\0more", main.shared.display());
    for mount in [volume(cut, "/given"), volume(&main.shared, "/given\0more")] {
        main.spec.mounts = vec![mount];
        assert_refused(main.run(&case, "true").await, "/given");
    }
    case.finish().await;
}
