//! Builds the images of a project with Docker's command, and loads them on the nodes.

use super::refused;
use crate::{
    error::ComposeError,
    frontend::{Frontend, ImageSource},
};
use pontoon_compose::Build;
use pontoon_operations::internal::Session;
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
        let scratch = tempfile::tempdir().map_err(failed)?;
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
    // Without even a context, the last build is used again.
    if !build.arguments.is_empty() {
        run(command.args(&build.arguments)).await?;
    }
    let (id, name) = identify(build).await?;
    // Docker refuses a digest as a tag.
    if let Some(image) = build.image.as_deref().filter(|it| !it.contains('@'))
        && !build.arguments.is_empty()
    {
        run(&mut docker(&["tag", "--", &id, image])).await?;
    }
    save(id, name, file).await
}

/// The name that nodes would have for the image of this machine's last build.
pub(super) async fn last_built(build: &Build) -> Option<String> {
    // Docker would print an error for a missing image.
    if !has_image(&build.repository).await {
        return None;
    }
    identify(build).await.ok().map(|it| it.1)
}

pub(super) async fn has_image(name: &str) -> bool {
    let mut listing = docker(&["images", "--quiet", "--", name]);
    let ids = run(listing.stderr(Stdio::null())).await;
    ids.is_ok_and(|it| !it.is_empty())
}

/// The id of the last build, and its name.
async fn identify(build: &Build) -> io::Result<(String, String)> {
    let id = run(&mut docker(&[
        "image",
        "inspect",
        "--format={{.Id}}",
        &build.repository,
    ]))
    .await?;
    let name = format!(
        "{}:{:.16}",
        build.repository,
        id.trim_start_matches("sha256:")
    );
    Ok((id, name))
}

async fn save(id: String, name: String, file: &Path) -> io::Result<String> {
    run(&mut docker(&["tag", &id, &name])).await?;
    run(docker(&["save", &name, "--output"]).arg(file)).await?;
    // With this tag, `docker image prune` would keep every version.
    run(&mut docker(&["image", "rm", &name])).await?;
    Ok(name)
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
