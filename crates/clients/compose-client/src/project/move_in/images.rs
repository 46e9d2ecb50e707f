//! Gives the nodes the images that a project runs in Docker.

use super::take_over::docker_failed;
use super::{engine, transfers::Plan};
use crate::{error::ComposeError, frontend::Frontend};
use crate::{frontend::ImageSource, project::Project};
use pontoon_operations::internal::Session;

pub(super) async fn bring(
    project: &Project,
    session: &Session,
    frontend: &mut dyn Frontend,
    plan: &Plan<'_>,
    image: &str,
) -> Result<(), ComposeError> {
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
            return Err(ComposeError::OtherImage {
                remark,
                id: container.image.clone(),
                name,
            });
        }
    }
    if id.is_none() {
        frontend.note(&format!("Docker does not have {name}, so nodes pull it."));
        return Ok(());
    }
    // A loaded image takes room in backups, so the same one is rather pulled.
    let digests =
        engine::ask(&["image", "inspect", "--format={{.RepoDigests}}", "--", &name]).await;
    let same = same_in_registry(project, image, &digests.map_err(docker_failed)?);
    if let Some(image) = same
        && frontend
            .distribute_image(session, ImageSource::Registry(image))
            .await?
    {
        return Ok(());
    }
    frontend.note(&format!("Copying the image {name}."));
    let scratch = tempfile::tempdir().map_err(ComposeError::file("$TMPDIR"))?;
    let file = scratch.path().join("image.tar");
    let output = format!("--output={}", file.display());
    engine::run(&["save", &output, "--", &name])
        .await
        .map_err(docker_failed)?;
    if !frontend
        .distribute_image(session, ImageSource::Archive(file))
        .await?
    {
        return Err(ComposeError::ImageNotDistributed { name });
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
