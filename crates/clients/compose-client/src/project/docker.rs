//! Builds and finds the images of a project with Docker's command, and loads them on the nodes.

use super::refused;
use crate::{
    error::ComposeError,
    frontend::{Frontend, ImageSource},
    limits::TAG_ANSWER,
};
use pontoon_compose::Build;
use pontoon_operations::internal::Session;
use serde::Deserialize;
use std::{collections::BTreeMap, io, path::Path, process::Stdio};
use tokio::process::Command;

/// The names of the images, by service. `running` has those of earlier builds.
pub(super) async fn build_all(
    session: &Session,
    frontend: &mut dyn Frontend,
    builds: &[Build],
    running: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, ComposeError> {
    let has_docker = !session.is_confined() && run(&mut docker(&["version"])).await.is_ok();
    let mut images = running.clone();
    for build in builds {
        if !has_docker {
            let Some(image) = &build.image else {
                return Err(refused(build.at.says("build needs Docker, which does not answer here; build the image elsewhere, and name it with image:")));
            };
            if running.contains_key(&build.service) {
                return Err(refused(build.at.says(format!("{} runs a built image, and Docker does not answer here; start Docker, or remove build: to pull {image} from its registry", build.service))));
            }
            let warning = build.at.says(format!(
                "build is ignored, because Docker does not answer here; nodes pull {image}"
            ));
            frontend.note(&format!("Warning: {warning}"));
            continue;
        }
        if !build.arguments.is_empty() {
            frontend.note(&format!("Building {}.", build.service));
        }
        let failed = |error: io::Error| {
            refused(
                build
                    .at
                    .says(format!("the build of {} failed: {error}", build.service)),
            )
        };
        let scratch = scratch().map_err(failed)?;
        let file = scratch.path().join("image.tar");
        let name = archive(build, &file).await.map_err(failed)?;
        if !frontend
            .distribute_image(session, ImageSource::Archive(file))
            .await?
        {
            return Err(refused(build.at.says(format!(
                "{name} did not reach every node, so nothing was applied"
            ))));
        }
        images.insert(build.service.clone(), name);
    }
    Ok(images)
}

/// Writes the image to `file`. Its tag comes from its id, so only a change replaces pods. Only this
/// machine's Docker gets the service's `image` as a tag: other projects may pull that name.
async fn archive(build: &Build, file: &Path) -> io::Result<String> {
    let mut command = docker(&["build", "--tag", &build.repository]);
    // An attestation has the time of the build, and would change the id.
    command
        .env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1")
        .stdout(io::stderr());
    if let Some(text) = &build.dockerfile {
        let path = file.with_file_name("Dockerfile");
        tokio::fs::write(&path, text).await?;
        command.arg("--file").arg(path);
    }
    // Without even a context, the image that the tag names is used.
    if !build.arguments.is_empty() {
        run(command.args(&build.arguments)).await?;
    }
    let source = if build.arguments.is_empty() {
        tag_of(build)
    } else {
        &build.repository
    };
    let image = find(source).await;
    let image = image.ok_or_else(|| io::Error::other(format!("Docker does not have {source}")))?;
    if source != tag_of(build) {
        tag(&image.id, tag_of(build)).await?;
    }
    save_as(&image, &build.repository, file).await
}

/// An image of this machine's Docker.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct LocalImage {
    pub id: String,
    created: Option<jiff::Timestamp>,
    metadata: ImageMetadata,
    repo_tags: Option<Vec<String>>,
    repo_digests: Option<Vec<String>>,
    config: Option<ImageSettings>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ImageSettings {
    env: Option<Vec<String>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ImageMetadata {
    last_tag_time: Option<jiff::Timestamp>,
}

impl LocalImage {
    /// When it was built, or last got a tag.
    pub fn changed_at(&self) -> Option<jiff::Timestamp> {
        self.created.max(self.metadata.last_tag_time)
    }

    /// The tag of its copy on the nodes.
    fn version(&self) -> String {
        format!(":{:.16}", self.id.trim_start_matches("sha256:"))
    }

    /// Whether the nodes have it under this built name.
    pub fn is_named(&self, built: &str) -> bool {
        built.ends_with(&self.version())
    }

    pub fn tags(&self) -> &[String] {
        self.repo_tags.as_deref().unwrap_or_default()
    }

    /// Each as `NAME=VALUE`.
    pub fn variables(&self) -> &[String] {
        let variables = self.config.as_ref().and_then(|it| it.env.as_deref());
        variables.unwrap_or_default()
    }

    /// Its digests in the repository of `name`. With containerd's image store, each image has its id
    /// as one, also if no registry has seen it.
    pub fn digests(&self, name: &str) -> impl Iterator<Item = &str> {
        let all = self.repo_digests.iter().flatten();
        let all = all.filter_map(|it| it.split_once('@'));
        all.filter(move |it| short(it.0) == short(repository(name)))
            .map(|it| it.1)
    }
}

/// A name without its tag.
pub(super) fn repository(name: &str) -> &str {
    let tagged = name.rsplit_once(':').filter(|it| !it.1.contains('/'));
    tagged.map_or(name, |it| it.0)
}

fn short(repository: &str) -> &str {
    let name = repository.trim_start_matches("docker.io/");
    name.trim_start_matches("library/")
}

/// The tag that names a service's image in Docker. Docker refuses a digest as a tag.
pub(super) fn tag_of(build: &Build) -> &str {
    let image = build.image.as_deref().filter(|it| !it.contains('@'));
    image.unwrap_or(&build.repository)
}

/// `None` also if there is no Docker.
pub(super) async fn find(name: &str) -> Option<LocalImage> {
    let mut command = docker(&["image", "inspect", "--", name]);
    let answer = tokio::time::timeout(TAG_ANSWER, run(command.stderr(Stdio::null())));
    serde_json::from_str::<Vec<LocalImage>>(&answer.await.ok()?.ok()?)
        .ok()?
        .pop()
}

pub(super) async fn tag(id: &str, name: &str) -> io::Result<()> {
    run(&mut docker(&["tag", "--", id, name])).await.map(drop)
}

/// Writes an image to `file` under a name in `repository`, and gives that name.
pub(super) async fn save_as(
    image: &LocalImage,
    repository: &str,
    file: &Path,
) -> io::Result<String> {
    let name = format!("{repository}{}", image.version());
    tag(&image.id, &name).await?;
    save(&name, file).await?;
    // With this tag, `docker image prune` would keep every version.
    run(&mut docker(&["image", "rm", &name])).await?;
    Ok(name)
}

/// A Docker from a snap has its own /tmp, so it is not told the file's path.
pub(super) async fn save(name: &str, file: &Path) -> io::Result<()> {
    let mut command = docker(&["save", "--", name]);
    run(command.stdout(std::fs::File::create(file)?))
        .await
        .map(drop)
}

/// A directory for an archive. /tmp may be memory.
pub(super) fn scratch() -> io::Result<tempfile::TempDir> {
    match std::env::var_os("TMPDIR") {
        Some(_) => tempfile::tempdir(),
        None => tempfile::tempdir_in("/var/tmp").or_else(|_| tempfile::tempdir()),
    }
}

fn docker(words: &[&str]) -> Command {
    let mut command = Command::new("docker");
    command
        .args(words)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    command
}

async fn run(command: &mut Command) -> io::Result<String> {
    let output = command.spawn()?.wait_with_output().await?;
    if !output.status.success() {
        return Err(io::Error::other(format!(
            "docker ended with {}",
            output.status
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
