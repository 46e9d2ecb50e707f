//! Who a program runs as: its groups, its home, and what it may open.

use super::case::{Case, Subject};
use super::exec;
use super::program::Program;
use crate::contract::capabilities::Capability;
use crate::contract::spec::{ContainerSpec, Mount, RunAs};

const USERS: &str = "root:x:0:0:root:/root:/bin/sh\nweb:x:1234:2345:web:/srv/web:/bin/sh\n";
const GROUPS: &str = "root:x:0:\nweb:x:2345:\nlogs:x:3456:db,web\nothers:x:4567:db\n";

/// A container with these users; `None` where a runtime cannot change to one, or show their files.
fn container<S: Subject>(case: &Case<S>, script: &str, run_as: RunAs) -> Option<ContainerSpec> {
    if !case.can(Capability::RunAsUser) || !case.can(Capability::MountNamespace) {
        return None;
    }
    let mut spec = case.script(script);
    for (name, contents) in [("passwd", USERS), ("group", GROUPS)] {
        let host_path = case.subject.directory().join(name);
        std::fs::write(&host_path, contents).expect("a file");
        spec.mounts.push(Mount {
            host_path,
            container_path: std::path::Path::new("/etc").join(name),
            read_only: true,
        });
    }
    spec.run_as = Some(run_as);
    Some(spec)
}

fn user(uid: u32, gid: Option<u32>) -> RunAs {
    RunAs {
        uid,
        gid,
        groups: vec![7],
        strict: false,
    }
}

/// The groups of a user are those of the container's files, unless the pod names others.
pub async fn a_user_has_the_groups_of_its_account<S: Subject>(case: Case<S>) {
    let strict = RunAs {
        strict: true,
        ..user(1234, None)
    };
    for (attempt, (run_as, groups)) in [
        (user(1234, None), "2345: 2345 3456 7"),
        (user(1234, Some(99)), "99: 99 3456 7"),
        (user(4321, None), "0: 0 7"),
        (strict, "2345: 2345 7"),
    ]
    .into_iter()
    .enumerate()
    {
        let Some(mut spec) = container(&case, "echo \"$(id -g): $(id -G)\"", run_as.clone()) else {
            break;
        };
        spec.attempt = attempt as u32;
        spec.log_path.set_file_name(format!("{attempt}.log"));
        let told = case.output_of(&spec).await.0;
        // The kernel keeps supplementary groups in order of their numbers.
        let sorted = |text: &str| {
            let mut words: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
            words.sort();
            words
        };
        assert_eq!(sorted(&told), sorted(groups), "{run_as:?}");
    }
    case.finish().await;
}

/// HOME is the user's, or `/`, unless the pod sets it; for a command beside the program too.
pub async fn a_user_has_a_home<S: Subject>(case: Case<S>) {
    for (attempt, (uid, own, home)) in [
        (1234, None, "/srv/web"),
        (4321, None, "/"),
        (1234, Some("/tmp"), "/tmp"),
    ]
    .into_iter()
    .enumerate()
    {
        let Some(mut spec) = container(&case, "exec sleep 1000", user(uid, None)) else {
            break;
        };
        spec.attempt = attempt as u32;
        spec.env
            .extend(own.map(|own| ("HOME".to_owned(), own.to_owned())));
        let status = case.start(&spec).await.expect("it starts");
        let (_, told, _) = exec::run_script(&case, &status.id, "echo $HOME; id -u").await;
        assert_eq!(told, format!("{home}\n{uid}\n"));
        spec.attempt += 10;
        spec.log_path.set_file_name(format!("{attempt}.log"));
        spec.command = case.subject.command(&Program::PrintVariable {
            name: "HOME".to_owned(),
        });
        assert_eq!(case.output_of(&spec).await.0, format!("{home}\n"));
    }
    case.finish().await;
}

/// Programs that log to /dev/stdout can do so as any user.
pub async fn any_user_can_open_its_output<S: Subject>(case: Case<S>) {
    let script = "echo one > /dev/stdout && echo two > /proc/self/fd/1 && echo three > /dev/stderr";
    if let Some(spec) = container(&case, script, user(1234, None)) {
        let (told, exit) = case.output_of(&spec).await;
        let mut lines: Vec<_> = told.lines().collect();
        lines.sort();
        assert_eq!((exit.exit_code, lines), (0, vec!["one", "three", "two"]));
        let mut spec = spec;
        spec.attempt = 1;
        spec.command = case.subject.command(&Program::Forever);
        let status = case.start(&spec).await.expect("it starts");
        let told = exec::run_script(&case, &status.id, script).await;
        assert_eq!(told, (0, "one\ntwo\n".to_owned(), "three\n".to_owned()));
    }
    case.finish().await;
}
