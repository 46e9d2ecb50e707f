//! Gives the nodes the images that a project runs in Docker.

use super::take_over::docker_failed;
use super::{engine::Container, transfers::Plan};
use crate::project::docker::{self, LocalImage};
use crate::project::tags::BuildPolicy;
use crate::{error::ComposeError, frontend::Frontend};
use crate::{frontend::ImageSource, project::Project};
use pontoon_compose::internal::ServiceFootprint;
use pontoon_operations::internal::Session;

/// An image of the files, and what Docker has under its name.
struct DockerImage<'a> {
    image: &'a str,
    /// With a tag.
    name: String,
    local: Option<LocalImage>,
}

/// A copy replaces the loaded image of its name, so all are checked before the first is copied.
pub(super) async fn bring_all(
    project: &Project,
    session: &Session,
    frontend: &mut dyn Frontend,
    plan: &Plan<'_>,
) -> Result<(), ComposeError> {
    let mut checked = Vec::new();
    for image in plan.images() {
        checked.push(Box::pin(check(plan, image)).await?);
    }
    for image in checked {
        Box::pin(bring(project, session, frontend, image)).await?;
    }
    Ok(())
}

/// Refuses if a container runs another image than the one that has this name now.
async fn check<'a>(plan: &Plan<'_>, image: &'a str) -> Result<DockerImage<'a>, ComposeError> {
    // Without a tag, Docker would save all of them.
    let has_tag = image.rsplit('/').next().is_some_and(|it| it.contains(':'));
    let name = format!("{image}{}", if has_tag { "" } else { ":latest" });
    let local = docker::find(&name).await;
    let id = local.as_ref().map(|it| &it.id);
    for (service, container) in &plan.containers {
        if container.config.image == image && id != Some(&container.image) {
            return Err(other_image(service, container, name));
        }
    }
    Ok(DockerImage { image, name, local })
}

async fn bring(
    project: &Project,
    session: &Session,
    frontend: &mut dyn Frontend,
    DockerImage { image, name, local }: DockerImage<'_>,
) -> Result<(), ComposeError> {
    let Some(local) = local else {
        frontend.note(&format!("Docker does not have {name}, so nodes pull it."));
        return Ok(());
    };
    // A loaded image takes room in backups, so the same one is rather pulled.
    if let Some(image) = same_in_registry(project, image, &local)
        && frontend
            .distribute_image(session, ImageSource::Registry(image))
            .await?
    {
        return Ok(());
    }
    frontend.note(&format!("Copying the image {name}."));
    let scratch = docker::scratch().map_err(ComposeError::file("$TMPDIR"))?;
    let file = scratch.path().join("image.tar");
    docker::save(&name, &file).await.map_err(docker_failed)?;
    if !frontend
        .distribute_image(session, ImageSource::Archive(file))
        .await?
    {
        return Err(ComposeError::ImageNotDistributed { name });
    }
    Ok(())
}

/// The registry's image that the cluster has chosen, if it is Docker's.
fn same_in_registry(project: &Project, image: &str, local: &LocalImage) -> Option<String> {
    let mut configs = project.target.image_configs.values();
    let reference = &configs.find(|it| it.name == image)?.reference;
    let digest = reference.split_once('@')?.1;
    local
        .digests(image)
        .any(|it| it == digest)
        .then(|| reference.clone())
}

/// Lets the next build take the image of each container of a built service as it is. The directory may
/// have edits that were never deployed. The policy holds for services without a container.
pub(super) async fn keep_built(
    project: &mut Project,
    session: &Session,
    plan: &Plan<'_>,
    policy: BuildPolicy,
) -> Result<(), ComposeError> {
    let (graph, mut kept) = (project.graph(), Vec::new());
    for mut build in std::mem::take(&mut project.manifests.builds) {
        let mut containers = plan.containers.iter().filter(|it| !it.0.is_deployed);
        let found = containers.find(|it| it.0.key == graph.key(&build.service));
        let Some((service, container)) = found.filter(|_| policy != BuildPolicy::Always) else {
            project.manifests.builds.push(build);
            continue;
        };
        let name = docker::tag_of(&build).to_owned();
        // The next `up` would move to what the file's tag names.
        if name != build.repository
            && docker::find(&name)
                .await
                .is_some_and(|it| it.id != container.image)
        {
            return Err(other_image(service, container, name));
        }
        docker::tag(&container.image, &name)
            .await
            .map_err(docker_failed)?;
        build.arguments.clear();
        kept.push(build);
    }
    Box::pin(project.reuse_builds(session, policy)).await?;
    project.manifests.builds.extend(kept);
    Ok(())
}

fn other_image(service: &ServiceFootprint, container: &Container, name: String) -> ComposeError {
    let remark = service.at.says(format!(
        "{} runs another image than the one that Docker calls {name}",
        container.name()
    ));
    let id = container.image.clone();
    ComposeError::OtherImage { remark, id, name }
}
