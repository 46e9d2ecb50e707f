//! The options that compose files need.

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use std::path::Path;

use super::attempts::{Attempts, volume};
use super::case::{Case, Subject, pid_of};
use super::exec::collect;
use super::specs;
use crate::Capability;
use crate::exec_user::{AccountFiles, ExecOverrides};
use crate::ulimits;

/// Ulimits, a tmpfs, and a command with another user and directory.
pub async fn a_container_and_its_commands_get_dockers_options<S: Subject>(case: Case<S>) {
    if case.subject.has_images() && case.can(Capability::RunAsUser) {
        let mut main = Attempts::of(&case, "main");
        main.options.ulimits = vec![ulimits::within_node("nofile", 200, 200).expect("it exists")];
        main.spec.mounts.push(volume(&main.shared, "/memory"));
        main.options
            .tmpfs
            .insert("/memory".into(), "nodev,noexec,mode=750,uid=7".to_owned());
        let script =
            "ulimit -n; stat -c %u:%a /memory; grep -c ' /memory tmpfs .*noexec' /proc/mounts";
        let (id, output) = main.stay(&case, script).await;
        assert_eq!(output, "200\n7:750\n1\n");
        let status = case.runtime().container_status(&id).await;
        let pid = pid_of(&status.expect("it is listed"));
        let files = AccountFiles::read(Path::new(&format!("/proc/{pid}/root")));
        let overrides = ExecOverrides {
            user: files.expect("its root is open").user("7:8").ok(),
            working_dir: Some("/memory".into()),
        };
        let spec = specs::shell("ulimit -n; pwd; : > file; stat -c %u:%g file");
        let session = case.runtime().exec_with(&id, &spec, &overrides).await;
        let (_, output, errors) = collect(session.expect("it starts")).await.expect("it ends");
        assert_eq!(output, "200\n/memory\n7:8\n", "{errors}");
    }
    case.finish().await;
}

/// The limit changes after the runtime's daemon has started, so the daemon's does not count.
#[doc(hidden)]
pub async fn a_container_may_open_as_many_files_as_the_agent<S: Subject>(case: Case<S>) {
    if case.subject.has_images() {
        let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).expect("it exists");
        setrlimit(Resource::RLIMIT_NOFILE, soft - 1, hard).expect("it is lower");
        let mut main = Attempts::of(&case, "main");
        let output = main.output(&case, "ulimit -n").await;
        assert_eq!(output, format!("{}\n", soft - 1));
    }
    case.finish().await;
}

/// Or else the runtime says that the files are lost.
pub async fn a_kept_layer_outlives_its_attempt<S: Subject>(case: Case<S>) {
    if case.subject.has_images() {
        let mut main = Attempts::of(&case, "main");
        main.options.kept_layer = Some(case.subject.directory().join("layer"));
        main.output(&case, "echo kept > /file").await;
        let (id, output) = main.stay(&case, "cat /file").await;
        let status = case.runtime().container_status(&id).await.expect("it runs");
        let is_lost = status.warnings.iter().any(|it| it.contains("are lost"));
        assert_eq!(output != "kept\n", is_lost, "{output}");
    }
    case.finish().await;
}
