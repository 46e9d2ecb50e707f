//! The container runtimes of a node, opened.

use crate::{CONTAINER_LOG, SHIM, myself};
use anyhow::Context as _;
use pontoon_containerd::{ContainerdConfig, ContainerdRuntime, Handler};
use pontoon_docker::{DockerConfig, DockerRuntime};
use pontoon_images::ImageSettings;
use pontoon_process::{ImageStore, ProcessConfig, ProcessRuntime};
use pontoon_runtime::Runtime;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

/// The images of the process runtime, in the data directory.
pub(crate) const PROCESS_IMAGES: &str = "images";

/// Something that runs pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Engine {
    /// Processes of this machine.
    Process,
    /// The containerd at this socket, with more handlers.
    Containerd(PathBuf, Vec<Handler>),
    /// The Docker Engine at this socket.
    Docker(PathBuf),
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Process => "process",
            Self::Containerd(..) => "containerd",
            Self::Docker(_) => "docker",
        })
    }
}

/// Where the runtimes of a node keep what they need.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Home<'a> {
    pub(crate) data_dir: &'a Path,
    /// What tells the node from others on the same machine.
    pub(crate) instance: &'a str,
    /// Whether the node may make control groups.
    pub(crate) limits: bool,
}

/// Each runtime, and its directory in the data directory.
const STATE_DIRECTORIES: [(&str, &str); 3] = [
    ("process", "runtime"),
    ("containerd", "containerd"),
    ("docker", "docker"),
];

/// A runtime that the agent does not open has pods. They outlive an agent, so each would run twice.
#[derive(Debug, thiserror::Error)]
#[error(
    "the runtime {runtime} still has pods on this node, and they would run twice. Set --runtime to \
     {named},{runtime} until they are replaced. If none of them can run any more, delete {}",
    sandboxes.display()
)]
struct PodsLeft {
    runtime: &'static str,
    named: String,
    sandboxes: PathBuf,
}

/// Refuses unless `engines` has each runtime with pods in the data directory.
pub(crate) fn check_complete(engines: &[Engine], data_dir: &Path) -> anyhow::Result<()> {
    let named = Vec::from_iter(engines.iter().map(ToString::to_string));
    for (runtime, directory) in STATE_DIRECTORIES {
        let sandboxes = data_dir.join(directory).join("sandboxes");
        if !named.iter().any(|it| it == runtime)
            && has_record(&sandboxes).with_context(|| sandboxes.display().to_string())?
        {
            let named = named.join(",");
            anyhow::bail!(PodsLeft {
                runtime,
                named,
                sandboxes
            });
        }
    }
    Ok(())
}

/// Each runtime writes the record of a sandbox before it starts a program, and deletes it last.
fn has_record(sandboxes: &Path) -> io::Result<bool> {
    if !sandboxes.try_exists()? {
        return Ok(false);
    }
    for sandbox in sandboxes.read_dir()? {
        let sandbox = sandbox?.path();
        if ["sandbox.json", "record.json"]
            .iter()
            .any(|it| sandbox.join(it).exists())
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Opens the runtimes in the order in which they were named.
pub(crate) async fn open(
    engines: &[Engine],
    home: Home<'_>,
) -> anyhow::Result<Vec<Arc<dyn Runtime>>> {
    let mut runtimes: Vec<Arc<dyn Runtime>> = Vec::new();
    for engine in engines {
        runtimes.push(match engine {
            Engine::Process => Arc::new(process(home).await?),
            Engine::Containerd(socket, handlers) => {
                Arc::new(containerd(socket, home).await?.with_handlers(handlers))
            }
            Engine::Docker(socket) => Arc::new(docker(socket, home).await?),
        });
    }
    Ok(runtimes)
}

async fn process(home: Home<'_>) -> anyhow::Result<ProcessRuntime> {
    let registries = home.data_dir.join("registries");
    let config = ProcessConfig {
        state_dir: home.data_dir.join("runtime"),
        shim_command: myself(SHIM),
        cgroup_parent: home
            .limits
            .then(|| PathBuf::from("pontoon").join(home.instance)),
        images: Some(ImageStore {
            directory: home.data_dir.join(PROCESS_IMAGES),
            logins: Some(registries.join("config.json")),
            registries,
        }),
    };
    let opened = ProcessRuntime::open(config).await;
    opened.context("the process runtime cannot be opened")
}

async fn containerd(socket: &Path, home: Home<'_>) -> anyhow::Result<ContainerdRuntime> {
    let registries = home.data_dir.join("registries");
    let [program, subcommand] = myself(CONTAINER_LOG)
        .try_into()
        .expect("a program and its subcommand are two words");
    let config = ContainerdConfig {
        socket: socket.to_owned(),
        namespace: format!("pontoon-{}", home.instance),
        state_dir: home.data_dir.join("containerd"),
        snapshotter: "overlayfs".to_owned(),
        // The process runtime removes groups that it does not know below its own.
        cgroup_parent: PathBuf::from(format!("pontoon/{}-containerd", home.instance)),
        log_command: [program, subcommand],
        images: ImageSettings {
            logins: Some(registries.join("config.json")),
            registries,
            state: home.data_dir.join("containerd-images"),
        },
    };
    let opened = ContainerdRuntime::open(config).await;
    opened.context("the runtime containerd cannot be opened")
}

async fn docker(socket: &Path, home: Home<'_>) -> anyhow::Result<DockerRuntime> {
    let config = DockerConfig {
        socket: socket.to_owned(),
        instance: home.instance.to_owned(),
        state_dir: home.data_dir.join("docker"),
        logins: Some(home.data_dir.join("registries/config.json")),
    };
    let opened = DockerRuntime::open(config).await;
    opened.context("the runtime docker cannot be opened")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_runtime_with_pods_cannot_be_left_out() {
        let data = tempfile::tempdir().unwrap();
        let docker = Engine::Docker(PathBuf::new());
        let sandbox = data.path().join("runtime/sandboxes/a");
        std::fs::create_dir_all(&sandbox).unwrap();
        check_complete(std::slice::from_ref(&docker), data.path()).unwrap();
        std::fs::write(sandbox.join("sandbox.json"), "{}").unwrap();
        let refusal = check_complete(std::slice::from_ref(&docker), data.path()).unwrap_err();
        assert!(refusal.to_string().contains("--runtime to docker,process"));
        check_complete(&[docker, Engine::Process], data.path()).unwrap();
    }
}
