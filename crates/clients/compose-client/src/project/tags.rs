//! Docker's rule for `up` and `run`: a service runs what its tag names in this machine's Docker, and
//! is built only if neither that nor a registry has the tag.
//!
//! An image that Docker has pulled is left to the registry. This machine's copy may be older than what
//! runs, or for another architecture.

use super::docker::{self, LocalImage};
use super::{ImageLookup, Project, refused};
use crate::error::ComposeError;
use crate::frontend::{Frontend, ImageSource};
use pontoon_client::internal::messages::RegistryUse;
use pontoon_compose::Build;
use pontoon_compose::internal::{
    ImageUse, built_repository, image_uses, recorded_images, service_of, tagged_services,
};
use pontoon_operations::internal::{Session, metadata};
use std::collections::{BTreeMap, BTreeSet};

/// In Docker, the repository of the copies that a node with the Docker runtime has made.
const NODE_COPIES: &str = "pontoon.invalid/";

/// Which images a command builds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BuildPolicy {
    /// Those that cannot be had otherwise.
    #[default]
    Missing,
    /// All that have `build`.
    Always,
    /// None.
    Never,
}

impl Project {
    /// Lets the next build make only what the policy says. It takes the other images from Docker.
    pub async fn reuse_builds(
        &mut self,
        session: &Session,
        policy: BuildPolicy,
    ) -> Result<(), ComposeError> {
        if policy == BuildPolicy::Always {
            return Ok(());
        }
        let (graph, may_build) = (self.graph(), policy == BuildPolicy::Missing);
        for mut build in std::mem::take(&mut self.manifests.builds) {
            let key = graph.key(&build.service);
            if may_build && self.model.setting(key, "pull_policy") == Some("build") {
                self.manifests.builds.push(build);
                continue;
            }
            Box::pin(self.infer_tag(&build)).await;
            let local = docker::find(docker::tag_of(&build)).await;
            let running = self.target.images.get(&build.service);
            if running.is_some_and(|name| local.as_ref().is_none_or(|it| it.is_named(name))) {
                continue;
            }
            if running.is_none()
                && build.image.is_some()
                && Box::pin(self.find_image(session, &build.service, local.as_ref())).await?
            {
                continue;
            }
            match local {
                Some(_) => build.arguments.clear(),
                None if may_build => {}
                None if build.image.is_some() => continue,
                None => {
                    let message =
                        format!("{} is not built yet; leave out --no-build", build.service);
                    return Err(refused(build.at.says(message)));
                }
            }
            self.manifests.builds.push(build);
        }
        Ok(())
    }

    /// A workload of release 0.3.0 does not tell its tag. If it runs Docker's last build, Docker does.
    async fn infer_tag(&mut self, build: &Build) {
        let tag = docker::tag_of(build);
        let Some(running) = self.target.images.get(&build.service) else {
            return;
        };
        if tag == build.repository
            || tagged_services(&self.running).contains(build.service.as_str())
        {
            return;
        }
        let Some(last) = docker::find(&build.repository)
            .await
            .filter(|it| it.is_named(running))
        else {
            return;
        };
        let tagged = docker::find(tag).await;
        let mut tags = last.tags().iter();
        if tags.any(|it| !it.starts_with(&build.repository) && !it.starts_with(NODE_COPIES)) {
            if tagged.is_none() {
                self.target.images.remove(&build.service);
            }
        } else if tagged.is_some_and(|it| self.predates_workload(&it, &build.service)) {
            // Its take-over built the image, and left the tag on Docker's older one. If this fails, so
            // does the copy of that one.
            let _ = docker::tag(&last.id, tag).await;
        }
    }

    /// Whether an image has been neither built nor tagged since a service got its workload.
    fn predates_workload(&self, image: &LocalImage, service: &str) -> bool {
        let workloads = self.running.iter();
        let own = workloads.filter(|it| service_of(it) == Some(service));
        let created = own.filter_map(|it| metadata(it).creation_timestamp).min();
        // The server drops fractions of a second.
        (image.changed_at().zip(created))
            .is_some_and(|(changed, created)| changed.as_second() <= created.0.as_second())
    }

    /// Gives the nodes the images of these services that have no `build`, and were made on this machine.
    pub async fn bring_local_images(
        &mut self,
        session: &Session,
        frontend: &mut dyn Frontend,
        services: &BTreeSet<String>,
    ) -> Result<(), ComposeError> {
        if self.image_lookup == ImageLookup::Always {
            return Ok(());
        }
        let (graph, mut users) = (self.graph(), BTreeMap::new());
        let built = BTreeSet::from_iter(
            graph
                .keys()
                .filter(|it| self.model.is_built(it))
                .filter_map(|it| self.model.setting(it, "image")),
        );
        for (service, image, _) in image_uses(&self.manifests) {
            let key = graph.key(&service);
            if let Some(tag) = self.model.setting(key, "image")
                && services.contains(&service)
                && !(built.contains(tag) || tag.contains('@') || image.policy == "Always")
            {
                users.entry(tag.to_owned()).or_insert((service, image));
            }
        }
        for (tag, (service, image)) in users {
            let Some(local) = docker::find(&tag).await else {
                continue;
            };
            let is_loaded = self
                .known(&service, &image)
                .is_some_and(|it| !it.reference.contains('@'));
            match self.target.local_images.get(&tag) {
                Some(name) if local.is_named(name) => continue,
                Some(_) => {}
                None if is_loaded => {
                    let wins = self.replaces_loaded(session, frontend, &service, &image, &local);
                    if !Box::pin(wins).await {
                        continue;
                    }
                }
                None if Box::pin(self.is_own(session, &service, &image, &local)).await => {}
                None => continue,
            }
            frontend.note(&format!("Copying the image {tag} from Docker."));
            let failed =
                |why: String| refused(image.at.says(format!("{tag} was not copied: {why}")));
            let scratch = docker::scratch().map_err(|it| failed(it.to_string()))?;
            let (file, repository) = (
                scratch.path().join("image.tar"),
                built_repository(&self.model, &service),
            );
            let name = docker::save_as(&local, &repository, &file)
                .await
                .map_err(|it| failed(it.to_string()))?;
            if !frontend
                .distribute_image(session, ImageSource::Archive(file))
                .await?
            {
                return Err(failed(
                    "it did not reach every node, so nothing was applied".to_owned(),
                ));
            }
            self.target.local_images.insert(tag, name);
        }
        Ok(())
    }

    /// Whether no registry has given Docker this image. A registry may have a stranger's under its name.
    pub(super) async fn is_own(
        &self,
        session: &Session,
        service: &str,
        image: &ImageUse,
        local: &LocalImage,
    ) -> bool {
        let digests = Vec::from_iter(local.digests(&image.name));
        if digests.is_empty() {
            return true;
        }
        let known = self.known(service, image);
        if digests.iter().any(|it| *it != local.id)
            || known.is_some_and(|it| it.digest == local.id)
            || Box::pin(self.is_in_registry(session, service, &image.name, local)).await
        {
            return false;
        }
        // While its registry is down, a service keeps the image from there.
        let newest = self.ask_for(session, service, &image.name, RegistryUse::Always);
        known.is_none() || Box::pin(newest).await.is_some()
    }

    /// Whether the registry of `name` has one of the image's digests.
    pub(super) async fn is_in_registry(
        &self,
        session: &Session,
        service: &str,
        name: &str,
        local: &LocalImage,
    ) -> bool {
        for digest in local.digests(name) {
            let exact = format!("{}@{digest}", docker::repository(name));
            if Box::pin(self.ask_for(session, service, &exact, RegistryUse::Always))
                .await
                .is_some()
            {
                return true;
            }
        }
        false
    }

    /// Whether Docker's image takes the place of a service's loaded one. A loaded image is the cluster's
    /// meaning of its name, unless Docker's is known to be the later one.
    async fn replaces_loaded(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
        service: &str,
        image: &ImageUse,
        local: &LocalImage,
    ) -> bool {
        let Some(known) = self.known(service, image) else {
            return false;
        };
        if local.tags().iter().any(|it| it.starts_with(NODE_COPIES)) {
            return false;
        }
        let ask = |name| Box::pin(self.ask_for(session, service, name, RegistryUse::Never));
        let (loaded, is_removed) = match ask(&image.name).await {
            Some(loaded) => (Some(loaded), false),
            // The service runs it under its pinned name.
            None => (ask(&known.reference).await, true),
        };
        let Some(loaded) = loaded.filter(|it| !it.id.is_empty()) else {
            return false;
        };
        if [&loaded.id, &loaded.digest].contains(&&local.id) {
            // This machine's node has found it in Docker, from where no other node gets it.
            let is_only_here = loaded.id == loaded.digest
                && self.target.local_node.is_some()
                && self.target.only_node.is_none();
            return is_only_here && recorded_images(&self.running).get(service) != Some(known);
        }
        // If Docker has the loaded image too, as after a take-over, the tag has moved on from that.
        let is_later = is_removed
            || docker::find(&loaded.id).await.is_some()
            || docker::find(&loaded.digest).await.is_some();
        if is_later && Box::pin(self.is_own(session, service, image, local)).await {
            return true;
        }
        if !is_removed {
            let name = &image.name;
            let warning = image.at.says(format!(
                "{name} is a loaded image, and this machine's Docker has another of that name. To run Docker's, first run: {command}",
                command = pontoon_types::internal::suggest!("pontoon image rm {}", name)
            ));
            frontend.note(&format!("Warning: {warning}"));
        }
        false
    }
}
