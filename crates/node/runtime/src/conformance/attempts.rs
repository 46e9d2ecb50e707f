//! The short way to run one container again and again, with other settings and lines of shell.

use std::fs;
use std::io::Read;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::case::{Case, FifoReader, Subject, in_time};
use super::exec;
use super::program::Program;
use crate::{
    ContainerId, ContainerSpec, ContainerStatus, Mount, RunAs, RuntimeError, SandboxSpec,
    StartOptions,
};

/// The attempts of one container. Each has the settings that the fields have when it starts.
#[derive(Debug)]
#[non_exhaustive]
pub struct Attempts {
    /// The container.
    pub spec: ContainerSpec,
    /// What goes with it.
    pub options: StartOptions,
    /// A directory that every user can write. Scripts find it as `$SHARED`, which is `/shared` in an
    /// image.
    pub shared: PathBuf,
}

impl Attempts {
    /// Those of a container with this name and nothing special.
    pub fn of<S: Subject>(case: &Case<S>, name: &str) -> Self {
        let shared = open_directory(&case.subject.directory().join("shared"));
        let mut spec = case.container(&Program::Exit { code: 0 });
        name.clone_into(&mut spec.name);
        let mut inside = shared.display().to_string();
        if case.subject.has_images() {
            inside = "/shared".to_owned();
            spec.mounts = vec![volume(&shared, &inside)];
        }
        spec.env.push(("SHARED".to_owned(), inside));
        let options = StartOptions {
            own_users: case.sandbox_spec.has_own_users(),
            ..StartOptions::default()
        };
        Self {
            spec,
            options,
            shared,
        }
    }

    /// Makes the next attempt one of this command, without starting it.
    pub fn advance(&mut self, command: &[&str]) {
        self.spec.attempt += 1;
        let log = format!("{}-{}.log", self.spec.name, self.spec.attempt);
        self.spec.log_path.set_file_name(log);
        self.spec.command = command.iter().map(|word| (*word).to_owned()).collect();
    }

    /// Starts the present attempt.
    pub async fn launch<S: Subject>(
        &self,
        case: &Case<S>,
    ) -> Result<ContainerStatus, RuntimeError> {
        let runtime = case.runtime();
        let start = runtime.start_container_with(&case.sandbox, &self.spec, &self.options);
        in_time("start", start).await
    }

    /// Runs the present attempt to its end: the exit code, and both streams.
    pub async fn complete<S: Subject>(
        &self,
        case: &Case<S>,
    ) -> Result<(i32, String), RuntimeError> {
        let exit = case.exit_of(&self.launch(case).await?.id).await;
        Ok((exit.exit_code, case.text(&self.spec)))
    }

    /// Runs a script as the next attempt: the exit code, and both streams.
    pub async fn run<S: Subject>(
        &mut self,
        case: &Case<S>,
        script: &str,
    ) -> Result<(i32, String), RuntimeError> {
        self.advance(&["/bin/sh", "-c", script]);
        self.complete(case).await
    }

    /// The output of a script that must start and succeed.
    pub async fn output<S: Subject>(&mut self, case: &Case<S>, script: &str) -> String {
        let (code, output) = self.run(case, script).await.expect("it starts");
        assert_eq!(code, 0, "{script}: {output}");
        output
    }

    /// Starts an attempt that runs a script and then stays. Returns it with the script's output.
    pub async fn stay<S: Subject>(
        &mut self,
        case: &Case<S>,
        script: &str,
    ) -> (ContainerId, String) {
        let name = format!("{}-{}", self.spec.name, self.spec.attempt);
        let mut ready = FifoReader::open(&case.fifo(&format!("shared/{name}.ready")));
        let script = format!(
            "({script}) > $SHARED/{name} 2>&1; echo > $SHARED/{name}.ready; exec sleep 1000"
        );
        self.advance(&["/bin/sh", "-c", &script]);
        let id = self.launch(case).await.expect("it starts").id;
        ready.await_writer().await;
        let output = fs::read_to_string(self.shared.join(name));
        (id, output.expect("the script has left its output"))
    }
}

/// Both streams of a script that runs beside a program and must succeed.
pub async fn beside<S: Subject>(case: &Case<S>, id: &ContainerId, script: &str) -> String {
    let (code, output, _) = exec::run_script(case, id, &format!("({script}) 2>&1")).await;
    assert_eq!(code, 0, "{script}: {output}");
    output
}

/// A volume that can be written.
pub fn volume(host_path: impl Into<PathBuf>, container_path: impl Into<PathBuf>) -> Mount {
    Mount {
        host_path: host_path.into(),
        container_path: container_path.into(),
        read_only: false,
    }
}

/// A user, with the group of the same number.
pub fn user(id: u32) -> Option<RunAs> {
    Some(RunAs {
        uid: id,
        gid: Some(id),
        groups: Vec::new(),
        strict: false,
    })
}

/// Makes a directory that every user can write.
pub fn open_directory(path: &Path) -> PathBuf {
    fs::create_dir_all(path)
        .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(0o777)))
        .expect("the subject's directory is writable");
    path.to_owned()
}

/// An empty network namespace. It lasts until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Network(Child);

impl Network {
    fn new() -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo; read end"]);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut network = Self(child.expect("unshare (package util-linux) is needed"));
        let output = network.0.stdout.as_mut().expect("it is a pipe");
        output.read_exact(&mut [0]).expect("the namespace is made");
        network
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.0.wait();
    }
}

/// Replaces the sandbox of a case with one that has a network namespace, and `change`.
pub async fn renew<S: Subject>(
    case: &mut Case<S>,
    change: impl FnOnce(&mut SandboxSpec),
) -> Network {
    let removed = case.runtime().remove_sandbox(&case.sandbox).await;
    removed.expect("the former sandbox is removed");
    case.sandbox_spec.attempt += 1;
    change(&mut case.sandbox_spec);
    make_sandbox(case).await
}

/// Makes the sandbox that the case describes, with a network namespace.
pub(super) async fn make_sandbox<S: Subject>(case: &mut Case<S>) -> Network {
    let (runtime, network, spec) = (case.runtime(), Network::new(), &mut case.sandbox_spec);
    let name = format!("netns-{}-{}", spec.pod.uid, spec.attempt);
    let path = case.subject.directory().join(name);
    symlink(format!("/proc/{}/ns/net", network.0.id()), &path).expect("a link is made");
    spec.netns = Some(path.clone());
    let made = runtime.create_sandbox(spec).await;
    case.sandbox = made.expect("a sandbox is made");
    // The agent would move the pod there.
    if let Some(own) = runtime.own_network(&case.sandbox) {
        let moved = fs::remove_file(&path).and_then(|()| symlink(own, &path));
        moved.expect("the link is replaced");
    }
    network
}
