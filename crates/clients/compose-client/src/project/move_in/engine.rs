//! The containers and volumes of this machine's Docker, through its command.

use super::limits::DOCKER_ANSWER;
use crate::project::docker::{self, LocalImage};
use serde::{Deserialize, de::DeserializeOwned, de::IgnoredAny};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{io, process::Stdio};
use tokio::process::Command;

#[derive(Debug, Default)]
pub(super) struct Engine {
    pub containers: Vec<Container>,
    pub volumes: BTreeMap<String, Volume>,
    /// By their ids, once they are [read](Self::read_images).
    pub images: BTreeMap<String, LocalImage>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Container {
    pub id: String,
    name: String,
    /// The id of its image.
    pub image: String,
    pub state: State,
    pub config: Config,
    pub host_config: HostConfig,
    mounts: Option<Vec<Mount>>,
    network_settings: NetworkSettings,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct State {
    /// Also while it is paused, or waits for a restart.
    pub running: bool,
    pub started_at: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Config {
    pub image: String,
    env: Option<Vec<String>>,
    labels: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct HostConfig {
    restart_policy: RestartPolicy,
    pub auto_remove: bool,
    mounts: Option<Vec<MountRequest>>,
}

/// A mount as the container's creator asked for it. Only this form tells a part of a volume.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct MountRequest {
    target: PathBuf,
    volume_options: Option<VolumeOptions>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct VolumeOptions {
    subpath: PathBuf,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct RestartPolicy {
    name: String,
    maximum_retry_count: u64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Mount {
    /// Of its volume; empty for other mounts.
    pub name: String,
    source: PathBuf,
    pub destination: String,
    #[serde(rename = "RW")]
    pub is_writable: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct NetworkSettings {
    ports: Option<BTreeMap<String, Option<Vec<Binding>>>>,
    networks: Option<BTreeMap<String, IgnoredAny>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Binding {
    pub host_ip: String,
    pub host_port: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Volume {
    pub name: String,
    driver: String,
    pub mountpoint: PathBuf,
    options: Option<BTreeMap<String, String>>,
}

impl Engine {
    pub(super) async fn read() -> io::Result<Self> {
        let host = ask(&["context", "inspect", "--format={{.Endpoints.docker.Host}}"]).await?;
        if !host.starts_with("unix://") {
            return Err(io::Error::other(format!("the command docker uses {host}")));
        }
        let containers = inspect("container", "-aq").await?;
        let volumes: Vec<Volume> = inspect("volume", "-q").await?;
        Ok(Self {
            containers,
            volumes: volumes
                .into_iter()
                .map(|it| (it.name.clone(), it))
                .collect(),
            images: BTreeMap::new(),
        })
    }

    /// Reads the images of a project's containers.
    pub(super) async fn read_images(&mut self, project: &str) {
        for container in self
            .containers
            .iter()
            .filter(|it| it.project() == Some(project))
        {
            if !self.images.contains_key(&container.image)
                && let Some(image) = docker::find(&container.image).await
            {
                self.images.insert(container.image.clone(), image);
            }
        }
    }

    /// Whether a Docker that does not answer has been used here.
    pub(super) fn has_data() -> bool {
        Path::new("/var/lib/docker").exists()
    }

    /// The running containers, without the pods of Pontoon's Docker runtime.
    pub(super) fn running(&self) -> impl Iterator<Item = &Container> {
        self.containers
            .iter()
            .filter(|it| it.state.running && !it.is_pod())
    }

    /// The path of this machine that a mount shows.
    pub(super) fn source<'a>(&'a self, mount: &'a Mount) -> &'a Path {
        let device = self.volumes.get(&mount.name).and_then(Volume::device);
        device.map_or(mount.source.as_path(), Path::new)
    }
}

impl Container {
    pub(super) fn name(&self) -> &str {
        self.name.trim_start_matches('/')
    }

    pub(super) fn mounts(&self) -> &[Mount] {
        self.mounts.as_deref().unwrap_or_default()
    }

    /// The part of its volume that a mount shows; empty for all of it.
    pub(super) fn sub_path(&self, mount: &Mount) -> &Path {
        let mut requests = self.host_config.mounts.iter().flatten();
        let request = requests.find(|it| it.target == Path::new(&mount.destination));
        let options = request.and_then(|it| it.volume_options.as_ref());
        options.map_or_else(|| Path::new(""), |it| &it.subpath)
    }

    /// Each as `NAME=VALUE`, with those of its image.
    pub(super) fn variables(&self) -> &[String] {
        self.config.env.as_deref().unwrap_or_default()
    }

    /// Those in which containers find each other by name.
    pub(super) fn networks(&self) -> impl Iterator<Item = &str> {
        let all = self.network_settings.networks.iter().flatten();
        all.map(|it| it.0.as_str())
            .filter(|it| !matches!(*it, "bridge" | "host" | "none"))
    }

    pub(super) fn is_pod(&self) -> bool {
        !self.label("pontoon.instance").is_empty()
    }

    /// Its project, unless `compose run` made it. An image that Compose built has the labels for
    /// project and service too, and passes them on to any container.
    pub(super) fn project(&self) -> Option<&str> {
        let is_service = self.label("com.docker.compose.oneoff") == "False" && !self.is_pod();
        is_service.then(|| self.label("com.docker.compose.project"))
    }

    pub(super) fn service(&self) -> &str {
        self.label("com.docker.compose.service")
    }

    pub(super) fn number(&self) -> Option<u32> {
        self.label("com.docker.compose.container-number")
            .parse()
            .ok()
    }

    /// As `--restart` takes it. `None` if Docker never starts it again.
    pub(super) fn restart(&self) -> Option<String> {
        let policy = &self.host_config.restart_policy;
        match (policy.name.as_str(), policy.maximum_retry_count) {
            ("" | "no", _) => None,
            (name, 0) => Some(name.to_owned()),
            (name, count) => Some(format!("{name}:{count}")),
        }
    }

    pub(super) fn bindings(&self, protocol: &str) -> Vec<&Binding> {
        let ports = self.network_settings.ports.iter().flatten();
        let ports = ports.filter(|it| it.0.ends_with(protocol));
        ports.flat_map(|it| it.1.iter().flatten()).collect()
    }

    fn label(&self, key: &str) -> &str {
        let value = self.config.labels.as_ref().and_then(|it| it.get(key));
        value.map_or("", String::as_str)
    }
}

impl Volume {
    /// Whether its files are at the mount point also while no container runs.
    pub(super) fn is_directory(&self) -> bool {
        self.driver == "local" && self.device().is_none()
    }

    pub(super) fn is_anonymous(&self) -> bool {
        self.name.len() == 64 && self.name.bytes().all(|it| it.is_ascii_hexdigit())
    }

    fn device(&self) -> Option<&str> {
        self.options.as_ref()?.get("device").map(String::as_str)
    }
}

/// All containers or volumes. One that is removed meanwhile is left out.
async fn inspect<T: DeserializeOwned>(kind: &str, flags: &str) -> io::Result<Vec<T>> {
    let listed = ask(&[kind, "ls", flags]).await?;
    let mut names = Vec::from_iter(listed.lines());
    while !names.is_empty() {
        let mut words = vec![kind, "inspect"];
        words.extend_from_slice(&names);
        let error = match ask(&words).await {
            Ok(text) => return Ok(serde_json::from_str(&text)?),
            Err(error) => error,
        };
        let (count, left) = (names.len(), ask(&[kind, "ls", flags]).await?);
        names.retain(|name| left.lines().any(|it| it == *name));
        if names.len() == count {
            return Err(error);
        }
    }
    Ok(Vec::new())
}

/// As [`run`], for what Docker answers at once.
pub(super) async fn ask(words: &[&str]) -> io::Result<String> {
    let answer = tokio::time::timeout(DOCKER_ANSWER, Box::pin(run(words))).await;
    answer.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "Docker does not answer"))?
}

/// Gives the command's output. Its complaints go into the error, and not to the terminal.
pub(super) async fn run(words: &[&str]) -> io::Result<String> {
    let mut command = Command::new("docker");
    command.args(words).stdin(Stdio::null()).kill_on_drop(true);
    let output = command.output().await?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(io::Error::other(text(&output.stderr)))
    }
}
