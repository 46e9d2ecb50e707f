//! The pods that are compared.

use pontoon_runtime::conformance::attempts::{Attempts, open_directory, user, volume};
use pontoon_runtime::conformance::sample::{TALKATIVE, Variant};
use pontoon_runtime::{Mount, Privileges, ProcessScope, Propagation, RunAs, Seccomp};
use serde_json::json;
use std::fs;

/// How a pod differs from one of the plain image that asks for nothing.
pub struct Pod {
    pub name: &'static str,
    pub image: Option<fn() -> Variant>,
    pub change: fn(&mut Attempts),
    pub processes: ProcessScope,
    pub host_network: bool,
}

fn pod(name: &'static str, change: fn(&mut Attempts)) -> Pod {
    Pod {
        name,
        image: None,
        change,
        processes: ProcessScope::Container,
        host_network: false,
    }
}

fn of_image(name: &'static str, image: fn() -> Variant, change: fn(&mut Attempts)) -> Pod {
    Pod {
        image: Some(image),
        ..pod(name, change)
    }
}

pub fn all() -> Vec<Pod> {
    [images(), rights(), surroundings(), volumes()]
        .into_iter()
        .flatten()
        .collect()
}

fn images() -> Vec<Pod> {
    let volumes = || {
        let declared = json!({"Volumes": {"/srv/data": {}, "/srv/missing": {}}});
        let image = Variant::new("volumes", declared).directory("srv/data", 0o750, 1234);
        image.file("srv/data/file", 0o640, 1234, b"")
    };
    let closed = || {
        let config = json!({"User": "65532", "WorkingDir": "/srv/home"});
        Variant::new("closed", config).directory("srv/home", 0o700, 65532)
    };
    let bare = || {
        let image = Variant::new("bare", json!({"User": "7:8", "WorkingDir": "/srv/new"}));
        image
            .file(".wh.etc", 0o644, 0, b"")
            .file(".wh.tmp", 0o644, 0, b"")
    };
    let linked = || {
        let image = Variant::new("linked", json!({"User": "web:logs"}));
        let image = image.link("etc/resolv.conf", "../run/resolve/resolv.conf");
        image
            .directory("dev", 0o755, 0)
            .file("dev/stray", 0o644, 0, b"")
    };
    vec![
        pod("plain", |_| {}),
        pod("user of the image", |it| {
            it.spec.image = TALKATIVE.to_owned()
        }),
        of_image("VOLUME", volumes, |_| {}),
        of_image("VOLUME in a read-only root", volumes, |it| {
            it.spec.privileges.read_only_root = true
        }),
        of_image("closed directory", closed, |it| it.spec.run_as = user(1000)),
        of_image("no /etc", bare, |it| it.spec.env.clear()),
        of_image("links and files in the way", linked, |_| {}),
    ]
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn rights() -> Vec<Pod> {
    vec![
        pod("default seccomp", |it| {
            it.spec.privileges.seccomp = Seccomp::RuntimeDefault
        }),
        pod("restricted", |it| {
            it.spec.run_as = user(1000);
            it.spec.privileges = Privileges {
                dropped: names(&["ALL"]),
                added: names(&["NET_BIND_SERVICE"]),
                no_new_privileges: true,
                read_only_root: true,
                seccomp: Seccomp::RuntimeDefault,
                privileged: false,
            };
        }),
        pod("default seccomp with more capabilities", |it| {
            it.spec.privileges.added = names(&["SYS_ADMIN", "SYS_PTRACE", "SYS_NICE"]);
            it.spec.privileges.seccomp = Seccomp::RuntimeDefault;
        }),
        pod("seccomp profile", |it| {
            let rule =
                json!({"names": ["mkdirat", "setuid"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28});
            let profile = json!({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]});
            let path = it.shared.join("profile.json");
            fs::write(&path, profile.to_string()).unwrap();
            it.spec.privileges.seccomp = Seccomp::Profile(path);
            it.spec.privileges.no_new_privileges = true;
            it.spec.run_as = user(1000);
        }),
        pod("no capabilities", |it| {
            it.spec.privileges.dropped = names(&["ALL"])
        }),
        pod("all capabilities", |it| {
            it.spec.privileges.added = names(&["ALL"])
        }),
        pod("privileged", |it| it.spec.privileges.privileged = true),
        pod("groups", |it| {
            it.spec.run_as = Some(RunAs {
                uid: 1234,
                gid: None,
                groups: vec![7777, 5],
                strict: false,
            });
        }),
        pod("unmasked /proc", |it| it.options.unmasked_proc = true),
    ]
}

fn surroundings() -> Vec<Pod> {
    vec![
        pod("limits", |it| {
            it.spec.limits.memory_limit_bytes = Some(128 << 20);
            it.spec.limits.cpu_limit_millis = Some(1500);
            it.spec.limits.cpu_request_millis = Some(250);
            it.spec.limits.pids_limit = Some(50);
            it.spec.oom_score_adj = 900;
        }),
        pod("environment", |it| {
            let variables = [
                ("HOME", "/srv"),
                ("EMPTY", ""),
                ("TWICE", "1"),
                ("TWICE", "a=b"),
            ];
            it.spec
                .env
                .extend(variables.map(|(name, value)| (name.into(), value.into())));
            it.spec.working_dir = Some("/srv/made/here".into());
        }),
        pod("input", |it| it.spec.stdin = true),
        pod("terminal", |it| (it.spec.tty, it.spec.stdin) = (true, true)),
        pod("terminal of a user", |it| {
            (it.spec.tty, it.spec.run_as) = (true, user(1000))
        }),
        pod("sysctls", |it| {
            let wanted = [
                ("kernel.shm_rmid_forced", "1"),
                ("net.ipv4.ip_unprivileged_port_start", "80"),
            ];
            it.options.sysctls = wanted
                .map(|(name, value)| (name.into(), value.into()))
                .into();
        }),
        pod("hostIPC", |it| it.options.host_ipc = true),
        Pod {
            host_network: true,
            ..pod("hostNetwork", |_| {})
        },
        Pod {
            processes: ProcessScope::Pod,
            ..pod("shared processes", |_| {})
        },
        Pod {
            processes: ProcessScope::Node,
            ..pod("hostPID", |_| {})
        },
    ]
}

fn read_only(mount: Mount) -> Mount {
    Mount {
        read_only: true,
        ..mount
    }
}

fn volumes() -> Vec<Pod> {
    vec![
        pod("nested volumes", |it| {
            let outer = open_directory(&it.shared.join("outer"));
            it.spec.mounts.push(read_only(volume(outer, "/srv/data")));
            it.spec.mounts.push(volume(&it.shared, "/srv/data/inner"));
        }),
        pod("files as volumes", |it| {
            let file = it.shared.join("file");
            fs::write(&file, "given\n").unwrap();
            it.spec.mounts.push(read_only(volume(&file, "/etc/hosts")));
            it.spec.mounts.push(volume(file, "/srv/data/file"));
        }),
        pod("devices and /dev/shm", |it| {
            it.spec.mounts.push(volume("/dev/fuse", "/dev/fuse"));
            it.spec.mounts.push(volume(&it.shared, "/dev/shm"));
        }),
        pod("propagation", |it| {
            let source = open_directory(&it.shared.join("propagated"));
            it.spec.mounts.push(volume(source, "/srv/data"));
            it.options
                .propagation
                .insert("/srv/data".into(), Propagation::HostToContainer);
        }),
    ]
}
