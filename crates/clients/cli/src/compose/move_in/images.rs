//! Gives the nodes the images that a project runs in Docker.

use super::take_over::{REPEAT, docker_failed};
use super::{engine, transfers::Plan};
use crate::compose::Project;
use crate::verbs::image::{Images, LoadArgs, NameArgs, PlaceArgs};
use crate::{console::Console, error::CliError, exit};
use pontoon_operations::internal::Session;
use std::io;

pub(super) async fn bring(
    project: &Project,
    session: &Session,
    console: &mut Console,
    plan: &Plan<'_>,
    image: &str,
) -> Result<(), CliError> {
    // Without a tag, Docker would save all of them.
    let has_tag = image.rsplit('/').next().is_some_and(|it| it.contains(':'));
    let name = format!("{image}{}", if has_tag { "" } else { ":latest" });
    let id = engine::ask(&["image", "inspect", "--format={{.Id}}", "--", &name])
        .await
        .ok();
    for (service, container) in &plan.containers {
        if container.config.image == image && id.as_ref() != Some(&container.image) {
            let remark = service.at.says(format!(
                "{} runs another image than the one that Docker calls {name}",
                container.name()
            ));
            return Err(CliError::hinted(
                remark.to_string(),
                format!(
                    "update it with `docker compose up -d` first, or keep its version: docker tag {} {name}",
                    container.image
                ),
            ));
        }
    }
    if id.is_none() {
        console.note(&format!("Docker does not have {name}, so nodes pull it."));
        return Ok(());
    }
    // A loaded image takes room in backups, so the same one is rather pulled.
    let digests =
        engine::ask(&["image", "inspect", "--format={{.RepoDigests}}", "--", &name]).await;
    let same = same_in_registry(project, image, &digests.map_err(docker_failed)?);
    if let Some(image) = same
        && succeeds(
            session,
            console,
            Images::Pull(NameArgs {
                image,
                place: all_nodes(),
            }),
        )
        .await?
    {
        return Ok(());
    }
    console.note(&format!("Copying the image {name}."));
    let scratch = tempfile::tempdir().map_err(CliError::file("$TMPDIR"))?;
    let file = scratch.path().join("image.tar");
    let output = format!("--output={}", file.display());
    engine::run(&["save", &output, "--", &name])
        .await
        .map_err(docker_failed)?;
    if !succeeds(
        session,
        console,
        Images::Load(LoadArgs {
            file,
            place: all_nodes(),
        }),
    )
    .await?
    {
        return Err(CliError::hinted(
            format!("{name} did not reach every node"),
            REPEAT,
        ));
    }
    Ok(())
}

/// The registry's image that the cluster has chosen, if it is among Docker's `digests`.
fn same_in_registry(project: &Project, image: &str, digests: &str) -> Option<String> {
    let mut configs = project.target.image_configs.values();
    let reference = &configs.find(|it| it.name == image)?.reference;
    digests
        .contains(reference.split_once('@')?.1)
        .then(|| reference.clone())
}

/// Whether Docker has the image from a registry.
pub(super) async fn was_pulled(image: &str) -> bool {
    let digests =
        engine::ask(&["image", "inspect", "--format={{.RepoDigests}}", "--", image]).await;
    digests.is_ok_and(|it| it.contains('@'))
}

const fn all_nodes() -> PlaceArgs {
    PlaceArgs {
        nodes: Vec::new(),
        runtime: None,
    }
}

async fn succeeds(
    session: &Session,
    console: &mut Console,
    verb: Images,
) -> Result<bool, CliError> {
    // Standard output may carry the manifests.
    let mut aside = Console::new(
        Box::new(io::stderr()),
        Box::new(io::stderr()),
        Box::new(tokio::io::empty()),
        console.terminal(),
    );
    Ok(Box::pin(verb.run(session, &mut aside)).await? == exit::OK)
}
