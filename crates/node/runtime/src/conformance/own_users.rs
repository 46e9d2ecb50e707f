//! `hostUsers: false`: no user of the pod is one of the node.

use serde_json::json;
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};

use super::attempts::{Attempts, beside, make_sandbox, renew, user};
use super::case::{Case, Subject, pid_of};
use super::devices::changeable_devices;
use super::images::has_images;
use super::profiles::assert_waits;
use super::rights::RIGHTS;
use super::sample::Variant;
use crate::{ProcessScope, Protection, SandboxSpec, Seccomp};

/// How many ids Kubernetes gives a pod.
const IDS: u32 = 65536;

/// Whether pods can have their own users. A runtime that cannot give them says why.
async fn has_own_users<S: Subject>(case: &Case<S>) -> bool {
    let runtime = case.runtime();
    let enforced = runtime.capabilities().enforces(Protection::UserNamespace);
    assert_ne!(enforced, Err(""));
    has_images(case).await && enforced.is_ok()
}

/// The node's id of root in a new container. Users and groups have one range, which the node's view
/// of the program confirms.
async fn first_id<S: Subject>(case: &Case<S>, name: &str) -> u32 {
    let script = "echo $(id -u) $(cat /proc/self/uid_map /proc/self/gid_map)";
    let (id, output) = Attempts::of(case, name).stay(case, script).await;
    let status = case.runtime().container_status(&id).await;
    let pid = pid_of(&status.expect("it is listed"));
    let process = fs::metadata(format!("/proc/{pid}"));
    let first = process.expect("the program runs").uid();
    assert_eq!(output, format!("0 0 {first} {IDS} 0 {first} {IDS}\n"));
    assert!(first >= IDS, "{first} is a user of the node");
    first
}

/// The containers of a pod have one range of ids, also after a restart of the agent. Another pod has
/// another.
pub async fn each_pod_has_ids_of_its_own<S: Subject>(mut case: Case<S>) {
    if has_own_users(&case).await {
        let _network = renew(&mut case, SandboxSpec::set_own_users).await;
        let first = first_id(&case, "first").await;
        case.subject.restart().await;
        assert!(has_own_users(&case).await, "not beside a running pod");
        assert_eq!(first_id(&case, "second").await, first);
        let former = case.sandbox.clone();
        case.sandbox_spec.pod.uid.replace_range(9..10, "f");
        let _network = make_sandbox(&mut case).await;
        let other = first_id(&case, "other").await;
        assert!(first.abs_diff(other) >= IDS, "{first} and {other}");
        let removed = case.runtime().remove_sandbox(&former).await;
        removed.expect("the first pod is removed");
    }
    case.finish().await;
}

/// Files of the image and of volumes have the owners that they have without a user namespace. What
/// the pod writes to a volume has the same numbers on the node, so that any later pod can use it.
pub async fn files_keep_their_owners<S: Subject>(mut case: Case<S>) {
    if has_own_users(&case).await {
        let _network = renew(&mut case, SandboxSpec::set_own_users).await;
        let mut main = Attempts::of(&case, "main");
        let image = Variant::new("owners", json!({"Volumes": {"/made/data": {}}}));
        let image = image.file("srv/owned", 0o600, 1234, b"");
        main.spec.image = image.load(&*case.runtime()).await;
        let given = main.shared.join("given");
        let made = fs::write(&given, "").and_then(|()| chown(&given, Some(1234), Some(2345)));
        made.expect("the subject's directory is writable");
        let script = "set -e; touch /new /dev/new /dev/shm/new /made/data/new /shared/of-root; \
                      echo >> /srv/owned; echo >> /etc/hosts; \
                      echo $(stat -c %u:%g / /bin/busybox /made /etc/hosts /srv/owned /shared/given)";
        let expected = "0:0 0:0 0:0 0:0 1234:1234 1234:2345\n";
        assert_eq!(main.output(&case, script).await, expected);
        main.spec.run_as = user(1234);
        let script = "set -e; echo >> /srv/owned; touch /shared/of-user; echo done > /dev/stdout";
        assert_eq!(main.output(&case, script).await, "done\n");
        for (name, id) in [("of-root", 0), ("of-user", 1234)] {
            let written = fs::metadata(main.shared.join(name)).expect("it was written");
            assert_eq!((written.uid(), written.gid()), (id, id), "{name}");
        }
        main.spec.run_as = user(IDS);
        let refused = main.run(&case, "id").await;
        assert!(refused.is_err(), "an id outside of the range: {refused:?}");
    }
    case.finish().await;
}

/// An exec is in the pod's user namespace, and so is every process of a shared pid namespace. Root of
/// the pod has rights over the pod's network, and none over the node's device files.
pub async fn the_pods_processes_share_its_users<S: Subject>(mut case: Case<S>) {
    if has_own_users(&case).await {
        for scope in [ProcessScope::Container, ProcessScope::Pod] {
            let change = |pod: &mut SandboxSpec| {
                pod.set_own_users();
                pod.processes = scope;
            };
            let _network = renew(&mut case, change).await;
            let mut main = Attempts::of(&case, &format!("{scope:?}").to_lowercase());
            main.spec.privileges.seccomp = Seccomp::RuntimeDefault;
            main.spec.privileges.added = vec!["NET_ADMIN".to_owned()];
            let sysctls = [
                ("net.ipv4.ping_group_range", "0 20"),
                ("kernel.shm_rmid_forced", "1"),
            ];
            main.options.sysctls = sysctls.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
            let (id, program) = main.stay(&case, RIGHTS).await;
            let script =
                "cd /proc/sys; echo $(cat net/ipv4/ping_group_range kernel/shm_rmid_forced)";
            assert_eq!(beside(&case, &id, script).await, "0 20 1\n");
            let of_node = fs::read_link("/proc/self/ns/user").expect("/proc is there");
            assert!(!program.contains(&*of_node.to_string_lossy()), "{program}");
            assert_eq!(beside(&case, &id, RIGHTS).await, program);
            let script = format!("busybox ip link set lo up; {}", changeable_devices());
            assert_eq!(beside(&case, &id, &script).await, "");
            let script = "cat /proc/[0-9]*/uid_map 2>/dev/null | sort -u | wc -l; \
                          cat /proc/[0-9]*/comm 2>/dev/null | grep -c sleep; true";
            let sleepers = u8::from(scope == ProcessScope::Pod);
            assert_eq!(main.output(&case, script).await, format!("1\n{sleepers}\n"));
        }
    }
    case.finish().await;
}

/// A container that must have the pod's own users does not start with those of the node.
pub async fn a_sandbox_without_own_users_is_refused<S: Subject>(case: Case<S>) {
    if has_own_users(&case).await {
        let mut main = Attempts::of(&case, "main");
        main.options.own_users = true;
        assert_waits(&case, &main, "hostUsers").await;
    }
    case.finish().await;
}
