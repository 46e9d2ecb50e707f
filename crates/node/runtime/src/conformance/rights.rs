//! Nothing in a container has more rights than its program.

use nix::sys::statvfs::{FsFlags, statvfs};
use serde_json::json;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::attempts::{Attempts, beside, renew, user};
use super::case::{Case, Subject, in_time};
use super::images::has_images;
use super::sample::Variant;
use super::specs;
use crate::{Capability, ProcessScope, Seccomp};

/// Prints everything that confines a process.
pub(super) const RIGHTS: &str = "grep -E '^(Umask|[UG]id|Groups|Cap|NoNewPrivs|Seccomp)' /proc/self/status; \
    for kind in /proc/self/ns/*; do readlink $kind; done; \
    cat /proc/self/cgroup /proc/self/oom_score_adj; cat /proc/self/attr/current 2>/dev/null; true";

/// An exec has the program's user, capabilities, filter, namespaces, control groups and label.
/// Neither has capabilities that a file could inherit (CVE-2022-29162, CVE-2022-27650).
pub async fn an_exec_has_the_rights_of_the_program<S: Subject>(mut case: Case<S>) {
    if has_images(&case).await {
        let _network = renew(&mut case, |_| {}).await;
        let mut main = Attempts::of(&case, "main");
        main.spec.oom_score_adj = 500;
        main.spec.privileges.seccomp = Seccomp::RuntimeDefault;
        let usual = same_rights(&case, &mut main).await;
        assert!(usual.contains("CapPrm:\t00000000a80425fb\n"), "{usual}");
        assert!(usual.contains("NoNewPrivs:\t0\nSeccomp:\t2\n"), "{usual}");
        if case.can(Capability::RunAsUser) {
            main.spec.run_as = user(1);
            let unprivileged = same_rights(&case, &mut main).await;
            let expected = ["Uid:\t1\t1\t1\t1\n", "CapPrm:\t0000000000000000\n"];
            let has = |line| unprivileged.contains(line);
            assert!(expected.into_iter().all(has), "{unprivileged}");
        }
        main.spec.privileges.dropped = vec!["ALL".to_owned()];
        main.spec.privileges.added = vec!["NET_BIND_SERVICE".to_owned()];
        main.spec.privileges.no_new_privileges = true;
        let least = same_rights(&case, &mut main).await;
        assert!(least.contains("CapBnd:\t0000000000000400\n"), "{least}");
        assert!(least.contains("NoNewPrivs:\t1\nSeccomp:\t2\n"), "{least}");
    }
    case.finish().await;
}

async fn same_rights<S: Subject>(case: &Case<S>, main: &mut Attempts) -> String {
    let (id, program) = main.stay(case, RIGHTS).await;
    assert_eq!(beside(case, &id, RIGHTS).await, program);
    for set in ["CapInh", "CapAmb"] {
        let empty = format!("{set}:\t0000000000000000\n");
        assert!(program.contains(&empty), "{program}");
    }
    program
}

/// A container with `SYS_PTRACE` can take over every process that it sees. So none of them has a
/// right, a namespace or a file of the node that the program lacks, also while an exec runs
/// (CVE-2016-9962, CVE-2019-5736).
pub async fn no_visible_process_has_more_rights<S: Subject>(mut case: Case<S>) {
    if has_images(&case).await {
        for scope in [ProcessScope::Container, ProcessScope::Pod] {
            let _network = renew(&mut case, |pod| pod.processes = scope).await;
            let mut main = Attempts::of(&case, &format!("{scope:?}").to_lowercase());
            main.spec.privileges.added = vec!["SYS_PTRACE".to_owned()];
            main.spec.privileges.seccomp = Seccomp::RuntimeDefault;
            main.spec.privileges.no_new_privileges = true;
            let (id, program) = main.stay(&case, RIGHTS).await;
            let mut command = specs::shell("echo; read end");
            command.stdin = true;
            let mut exec = case.runtime().exec(&id, &command).await.expect("it runs");
            in_time("a line of the exec", exec.output.recv()).await;
            let visible = visible_to(&program);
            assert!(visible.len() >= 2, "the program and the exec: {visible:?}");
            let more: Vec<_> = visible.iter().flat_map(|it| excess(it, &program)).collect();
            assert_eq!(more, [""; 0], "{scope:?}");
        }
    }
    case.finish().await;
}

/// The directories in the node's /proc of the processes in the pid namespace that `rights` names.
fn visible_to(rights: &str) -> Vec<PathBuf> {
    let all = fs::read_dir("/proc").expect("/proc is there").flatten();
    let is_inside =
        |process: &PathBuf| namespace(process, "pid").is_some_and(|it| rights.contains(&it));
    all.map(|entry| entry.path()).filter(is_inside).collect()
}

fn namespace(process: &Path, kind: &str) -> Option<String> {
    let link = fs::read_link(process.join("ns").join(kind)).ok()?;
    Some(link.display().to_string())
}

/// A hexadecimal field of /proc/PID/status.
fn field(status: &str, name: &str) -> u64 {
    let value = |line| str::strip_prefix(line, name)?.strip_prefix(":\t");
    let value = status.lines().find_map(value).expect("the kernel shows it");
    u64::from_str_radix(value, 16).expect("it is a number")
}

/// What a process has beyond a program with these `rights`, a filter and `no_new_privs`.
fn excess(process: &Path, rights: &str) -> Vec<String> {
    let read = |name| fs::read_to_string(process.join(name)).expect("the process stays");
    let (status, mut found) = (read("status"), Vec::new());
    let mut note = |has: bool, what: &str| found.extend(has.then(|| what.to_owned()));
    // With `no_new_privs`, the bounding set gives nothing.
    let capabilities = field(&status, "CapPrm") & !field(rights, "CapPrm");
    note(capabilities != 0, "more capabilities");
    note(field(&status, "NoNewPrivs") != 1, "new privileges");
    note(field(&status, "Seccomp") != 2, "no filter");
    for kind in ["net", "ipc", "uts", "mnt"] {
        let of_node = namespace(Path::new("/proc/self"), kind);
        let what = format!("the node's {kind} namespace");
        note(namespace(process, kind) == of_node, &what);
    }
    // This very program lies on the node, and in no image.
    let own = std::env::current_exe().expect("this program has a path");
    let relative = own.strip_prefix("/").expect("the path is absolute");
    for start in ["root", "cwd"] {
        let reaches = process.join(start).join(relative).exists();
        note(reaches, &format!("the node's files as its {start}"));
    }
    let identity = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
    let is_writable =
        |path: &Path| !statvfs(path).is_ok_and(|it| it.flags().contains(FsFlags::ST_RDONLY));
    let exe = process.join("exe");
    let has_own = identity(&exe) == identity(&own) && is_writable(&exe);
    note(has_own, "the node's program on a writable mount");
    let open = fs::read_dir(process.join("fd")).expect("the process stays");
    for file in open.flatten().map(|entry| entry.path()) {
        // What has no path, such as a pipe, has a name without a slash.
        let name = fs::read_link(&file).unwrap_or_default();
        let is_file = name.is_absolute() && (file.is_file() || file.is_dir());
        note(is_file, &format!("{} open", name.display()));
    }
    let name = read("comm");
    let sentence = |what| format!("{} has {what}", name.trim());
    found.into_iter().map(sentence).collect()
}

/// An image cannot turn a numeric user into root: not by an account with that number as its name
/// (CVE-2016-3697), and not by a number that the kernel reads as another.
pub async fn a_numeric_user_is_never_a_name<S: Subject>(case: Case<S>) {
    let runtime = case.runtime();
    if has_images(&case).await && runtime.capabilities().has(Capability::RunAsUser) {
        let mut main = Attempts::of(&case, "main");
        for number in ["1000", "4294967295", "4294967296"] {
            let image = Variant::new(&format!("user-{number}"), json!({"User": number}));
            let image = image.file("etc/passwd", 0o644, 0, b"1000:x:0:0::/:/bin/sh\n");
            main.spec.image = image.load(&*runtime).await;
            let outcome = main.run(&case, "id -u").await.ok();
            let expected = (number == "1000").then(|| (0, "1000\n".to_owned()));
            assert_eq!(outcome, expected, "user {number}");
        }
    }
    case.finish().await;
}
