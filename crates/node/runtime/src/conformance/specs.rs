//! Sandboxes, containers and commands that ask for nothing special.

use std::collections::BTreeMap;
use std::path::Path;

use crate::{
    ContainerSpec, ExecSpec, PodIdentity, Privileges, ProcessScope, ResourceLimits, SandboxSpec,
};

/// The first sandbox of a pod in `default`, whose name is its host name.
pub fn sandbox(name: &str, uid: &str, log_dir: &Path) -> SandboxSpec {
    SandboxSpec {
        pod: PodIdentity {
            namespace: "default".to_owned(),
            name: name.to_owned(),
            uid: uid.to_owned(),
        },
        attempt: 0,
        labels: BTreeMap::new(),
        hostname: name.to_owned(),
        netns: None,
        resolv_conf: None,
        hosts: None,
        limits: ResourceLimits::UNLIMITED,
        log_dir: log_dir.to_owned(),
        processes: ProcessScope::Container,
    }
}

/// The first attempt of the container `main`.
pub fn container(image: &str, command: &[&str], log_dir: &Path) -> ContainerSpec {
    ContainerSpec {
        name: "main".to_owned(),
        attempt: 0,
        image: image.to_owned(),
        command: command.iter().map(|word| (*word).to_owned()).collect(),
        args: Vec::new(),
        env: Vec::new(),
        working_dir: None,
        mounts: Vec::new(),
        limits: ResourceLimits::UNLIMITED,
        oom_score_adj: 0,
        tty: false,
        stdin: false,
        stdin_once: false,
        log_path: log_dir.join("main-0.log"),
        run_as: None,
        privileges: Privileges::default(),
    }
}

/// A command without input or a terminal.
pub fn exec(command: Vec<String>) -> ExecSpec {
    ExecSpec {
        command,
        terminal: None,
        stdin: false,
        env: Vec::new(),
    }
}

/// The same for a line of shell.
pub fn shell(script: &str) -> ExecSpec {
    exec(["/bin/sh", "-c", script].map(str::to_owned).into())
}
