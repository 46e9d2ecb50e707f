//! Asks the cluster for the images of a project. A service keeps what is known of its image until an
//! answer replaces that, so an outage changes no pod.

use super::docker::{self, LocalImage};
use super::{Here, Project, refused};
use crate::{error::ComposeError, frontend::Frontend, limits};
use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use pontoon_client::ClientError;
use pontoon_client::internal::inspect_image;
use pontoon_client::internal::messages::{ImageQuery, InspectedImage, RegistryUse};
use pontoon_compose::internal::{
    ImageConfig, ImageUse, image_uses, recall_images, recorded_images, service_of, stop_patch,
    unchecked_services,
};
use pontoon_compose::{PROJECT_LABEL, Remark};
use pontoon_operations::internal::Session;
use pontoon_types::internal::suggest;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;

const SERVICE_LABEL: &str = "compose.pontoon/service";

/// Where a command learns of images.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ImageLookup {
    /// From the running workloads alone.
    #[default]
    Recorded,
    /// As each service's `pull_policy` says.
    AsWritten,
    /// From the registry.
    Always,
    /// From the registry only if the node lacks the image.
    Missing,
    /// From the nodes alone.
    Never,
}

/// A service, its image and its pod template.
type Use = (String, ImageUse, Value);

/// One query, and the services that share it.
struct Lookup {
    query: ImageQuery,
    services: Vec<(String, ImageUse)>,
}

/// An error may come with the image that the node has.
struct Outcome {
    image: Option<InspectedImage>,
    error: Option<Arc<ClientError>>,
}

/// The first slow failure of a registry.
type Silence = OnceLock<Arc<ClientError>>;

impl ImageLookup {
    fn registry(self, image: &ImageUse) -> RegistryUse {
        match (self, image.policy) {
            (Self::Never, _) | (_, "Never") => RegistryUse::Never,
            (Self::Missing, _) => RegistryUse::Missing,
            (_, "Always") => RegistryUse::Always,
            (Self::Always, _) => RegistryUse::Refresh,
            _ => RegistryUse::Missing,
        }
    }
}

impl Project {
    /// Fills the target with the images that need no build first. It changes nothing in the cluster.
    pub(crate) async fn inspect_images(
        &mut self,
        session: &Session,
        warnings: &mut BTreeSet<Remark>,
    ) -> Result<(), ComposeError> {
        let recorded = recorded_images(&self.running);
        if self.image_lookup == ImageLookup::Recorded {
            self.target.image_configs = recorded;
            return Ok(());
        }
        // A file may be refused with its former images, and be right with its next ones.
        let without_images = self.uses(session);
        self.target.image_configs = recorded;
        recall_images(&Here(session), &self.model, &mut self.target);
        let mut uses = without_images.or_else(|_| self.uses(session))?;
        uses.retain(|(service, image, _)| {
            let is_settled = image.is_exact() && self.known(service, image).is_some();
            !image.awaits_build && !is_settled
        });
        let lookups = self.lookups(uses, |image| self.image_lookup.registry(image));
        self.look_up(session, lookups, warnings).await
    }

    /// Comes last before an apply. Looks up the images that were built or loaded since the files were
    /// read, has the nodes keep new loaded images, and renders again.
    pub async fn settle_images(
        &mut self,
        session: &Session,
        frontend: &mut dyn Frontend,
    ) -> Result<(), ComposeError> {
        let recorded = recorded_images(&self.running);
        let mut uses = self.uses(session)?;
        uses.retain(|(service, image, _)| {
            self.known(service, image)
                .is_none_or(|it| !image.is_exact() && recorded.get(service) != Some(it))
        });
        let (unread, mut read): (Vec<Use>, Vec<Use>) =
            uses.into_iter().partition(|it| it.1.awaits_build);
        // The registry has had its turn, but a load may have come since.
        read.retain(|(service, image, _)| {
            image.policy != "Always"
                || self
                    .known(service, image)
                    .is_none_or(|it| !it.reference.contains('@'))
        });
        let mut lookups = self.lookups(read, |_| RegistryUse::Never);
        lookups.extend(self.lookups(unread, |image| self.image_lookup.registry(image)));
        for Lookup { query, services } in &mut lookups {
            query.keeps = services.iter().all(|it| !it.1.is_exact());
            // A node may have the pinned name already, without the servers' knowledge.
            if !query.current.contains('@') {
                query.current.clear();
            }
        }
        let mut warnings = BTreeSet::new();
        self.look_up(session, lookups, &mut warnings).await?;
        for warning in warnings {
            frontend.note(&format!("Warning: {warning}"));
        }
        self.render(session, &mut BTreeSet::new())
    }

    /// Downloads the newest images of these services, or of all. The next `up` moves to them.
    pub async fn pull(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
        services: &[String],
        ignores_buildable: bool,
    ) -> Result<(), ComposeError> {
        let mut uses = image_uses(&self.manifests);
        uses.retain(|it| services.is_empty() || services.contains(&it.0));
        let built = self.built_only(ignores_buildable).await;
        let (skipped, uses): (Vec<Use>, Vec<Use>) = uses
            .into_iter()
            .partition(|(service, image, _)| image.policy == "Never" || built.contains(service));
        for (service, ..) in skipped {
            frontend.note(&format!(
                "{service} is skipped: its image is built, or is never pulled."
            ));
        }
        let (lookups, mut failures) = (self.lookups(uses, |_| RegistryUse::Download), Vec::new());
        for Lookup { query, services } in lookups {
            let image = &services[0].1;
            let name = &image.name;
            frontend.note(&format!("Pulling {name}."));
            match Box::pin(inspect_image(&session.client, query)).await {
                Ok(found) if found.is_loaded => {
                    frontend.note(&format!("Warning: {}", stays_loaded(image)))
                }
                Ok(found) if found.is_current => frontend.note(&format!("{name} is up to date.")),
                Ok(found) if image.awaits_build => frontend.note(&format!(
                    "{name} is {}. The next `compose up` runs it.",
                    found.digest
                )),
                Ok(found) => frontend.note(&format!(
                    "{name} is {}. The next apply runs it.",
                    found.digest
                )),
                Err(error) if image.awaits_build => frontend.note(&format!(
                    "Warning: {name} was not pulled, so it must be built: {}",
                    reason(&error)
                )),
                Err(error) => failures.push(
                    image
                        .at
                        .says(format!("{name} was not pulled: {}", reason(&error))),
                ),
            }
        }
        if failures.is_empty() {
            return Ok(());
        }
        Err(ComposeError::NotPulled { failures })
    }

    /// The services with `build` whose `image` is not to be pulled. `up` prefers Docker's last build.
    async fn built_only(&self, ignores_buildable: bool) -> BTreeSet<String> {
        let (graph, mut services) = (self.graph(), BTreeSet::new());
        for build in &self.manifests.builds {
            let policy = self.model.setting(graph.key(&build.service), "pull_policy");
            let is_built = async || docker::find(&build.repository).await.is_some();
            if ignores_buildable || policy == Some("build") || is_built().await {
                services.insert(build.service.clone());
            }
        }
        services
    }

    /// Lets a later pull replace this image, if it is a loaded one and its registry has Docker's. It
    /// comes after [`Project::build`].
    pub(super) async fn mark_stand_in(
        &self,
        session: &Session,
        name: &str,
    ) -> Result<(), ComposeError> {
        let mut uses = image_uses(&self.manifests);
        uses.retain(|(service, image, _)| {
            image.name == name
                && self
                    .known(service, image)
                    .is_some_and(|it| !it.reference.contains('@'))
        });
        if let Some(Lookup {
            mut query,
            services,
        }) = self.lookups(uses, |_| RegistryUse::Never).pop()
            && let Some(local) = docker::find(name).await
            && (local.digests(name).any(|it| it != local.id)
                || Box::pin(self.is_in_registry(session, &services[0].0, name, &local)).await)
        {
            query.marks_stand_in = true;
            Box::pin(inspect_image(&session.client, query)).await?;
        }
        Ok(())
    }

    /// Whether a node or a registry has the `image` of a service that could also be built. `local` is
    /// what Docker has under that tag.
    pub(super) async fn find_image(
        &mut self,
        session: &Session,
        service: &str,
        local: Option<&LocalImage>,
    ) -> Result<bool, ComposeError> {
        let mut uses = self.uses(session)?;
        uses.retain(|it| it.0 == service);
        let Some(image) = uses.first().map(|it| it.1.clone()) else {
            return Ok(false);
        };
        if let Some(local) = local
            && Box::pin(self.is_own(session, service, &image, local)).await
        {
            return Ok(false);
        }
        let lookups = self.lookups(uses, |it| self.image_lookup.registry(it));
        self.look_up(session, lookups, &mut BTreeSet::new()).await?;
        self.unread_images.remove(service);
        Ok(self.known(service, &image).is_some())
    }

    /// What a node says of any name, with the logins and nodes of a service.
    pub(super) async fn ask_for(
        &self,
        session: &Session,
        service: &str,
        name: &str,
        registry: RegistryUse,
    ) -> Option<InspectedImage> {
        let mut uses = image_uses(&self.manifests);
        uses.retain(|it| it.0 == service);
        let mut template = PodTemplateSpec::deserialize(&uses.first()?.2).ok()?;
        template.spec.as_mut()?.containers.first_mut()?.image = Some(name.to_owned());
        let mut query = self.lookups(uses, |_| registry).pop()?.query;
        query.template = serde_json::to_vec(&template).ok()?.into();
        query.current.clear();
        Box::pin(inspect_image(&session.client, query)).await.ok()
    }

    /// Refuses if one of these services would get pods whose image cannot be had. It comes after
    /// [`Project::build`].
    pub fn need_images(
        &self,
        frontend: &mut dyn Frontend,
        services: &BTreeSet<String>,
    ) -> Result<(), ComposeError> {
        let deployed = BTreeSet::from_iter(self.running.iter().filter_map(service_and_image));
        let wanted = self.objects().iter().map(|it| &it.0);
        let wanted = wanted.filter(|it| stop_patch(it).is_some());
        let wanted = BTreeSet::from_iter(wanted.filter_map(service_and_image).map(|it| it.0));
        let mut failures = Vec::new();
        for (service, image, _) in image_uses(&self.manifests) {
            let error = self.missing_images.get(&service);
            let Some(error) = error
                .filter(|_| services.contains(&service) && self.known(&service, &image).is_none())
            else {
                continue;
            };
            let (name, why) = (&image.name, &reason(error));
            if wanted.contains(&service) && !deployed.contains(&(service.clone(), name.clone())) {
                if error.reason() == Some("Forbidden") {
                    let message = format!("{service} is refused, so nothing was changed: {why}");
                    return Err(refused(image.at.says(message)));
                }
                failures.push(
                    image
                        .at
                        .says(format!("{service} cannot get the image {name}: {why}")),
                );
            } else {
                frontend.note(&format!("Warning: {}", image.at.says(unknown(name, why))));
            }
        }
        if failures.is_empty() {
            return Ok(());
        }
        Err(ComposeError::NoImages { failures })
    }

    fn uses(&self, session: &Session) -> Result<Vec<Use>, ComposeError> {
        let rendered = pontoon_compose::render(
            &Here(session),
            &self.model,
            &self.target,
            &mut BTreeSet::new(),
        );
        Ok(image_uses(&rendered.map_err(refused)?))
    }

    pub(super) fn known(&self, service: &str, image: &ImageUse) -> Option<&ImageConfig> {
        self.target
            .image_configs
            .get(service)
            .filter(|it| it.is_of(&image.name))
    }

    /// Services of one image share a query, so that they get the same digest.
    fn lookups(&self, uses: Vec<Use>, registry: impl Fn(&ImageUse) -> RegistryUse) -> Vec<Lookup> {
        let unchecked = unchecked_services(&self.running, &self.pods);
        let siblings: BTreeMap<&str, &str> = (self.target.image_configs.values())
            .map(|it| (it.name.as_str(), it.reference.as_str()))
            .collect();
        let mut lookups = BTreeMap::new();
        for (service, image, template) in uses {
            let is_unchecked = unchecked.contains(service.as_str());
            let current = match self.known(&service, &image) {
                Some(known) => known.reference.as_str(),
                None if is_unchecked => "",
                None => siblings
                    .get(image.name.as_str())
                    .copied()
                    .unwrap_or_default(),
            };
            let spec = PodTemplateSpec::deserialize(&template)
                .ok()
                .and_then(|it| it.spec);
            let key = (
                image.name.clone(),
                image.policy,
                current.to_owned(),
                spec.and_then(|it| it.runtime_class_name),
                is_unchecked.then(|| service.clone()),
            );
            let lookup = lookups.entry(key).or_insert_with(|| Lookup {
                query: ImageQuery {
                    namespace: self.namespace.clone(),
                    template: template.to_string().into(),
                    selector: BTreeMap::from([
                        (PROJECT_LABEL.to_owned(), self.name.clone()),
                        (SERVICE_LABEL.to_owned(), service.clone()),
                    ]),
                    registry: registry(&image).into(),
                    current: current.to_owned(),
                    ..ImageQuery::default()
                },
                services: Vec::new(),
            });
            lookup.services.push((service, image));
        }
        lookups.into_values().collect()
    }

    async fn look_up(
        &mut self,
        session: &Session,
        lookups: Vec<Lookup>,
        warnings: &mut BTreeSet<Remark>,
    ) -> Result<(), ComposeError> {
        let (mut registries, mut calls) = (BTreeMap::<String, Arc<Silence>>::new(), Vec::new());
        for Lookup { query, services } in &lookups {
            let host = registry_of(&services[0].1.name).to_owned();
            let silence = registries.entry(host).or_default().clone();
            calls.push(Box::pin(ask(session, query.clone(), silence)));
        }
        let outcomes: Vec<Outcome> = stream::iter(calls)
            .buffered(limits::IMAGE_LOOKUPS)
            .collect()
            .await;
        let unchecked = unchecked_services(&self.running, &self.pods);
        let earlier: BTreeMap<String, ImageConfig> = (self.target.image_configs.values())
            .filter(|it| !it.reference.is_empty())
            .map(|it| (it.reference.clone(), it.clone()))
            .collect();
        for (Lookup { query, services }, outcome) in lookups.into_iter().zip(outcomes) {
            for (service, image) in services {
                let config = match outcome.image.as_ref().filter(|it| !it.is_current) {
                    Some(found) => Some(config_of(&image, found)?),
                    None => earlier.get(&query.current).cloned(),
                };
                if let Some(config) = config {
                    let name = image.name.clone();
                    self.target
                        .image_configs
                        .insert(service.clone(), ImageConfig { name, ..config });
                }
                if query.registry() == RegistryUse::Refresh
                    && outcome.image.as_ref().is_some_and(|it| it.is_loaded)
                {
                    warnings.insert(stays_loaded(&image));
                }
                let Some(error) = &outcome.error else {
                    continue;
                };
                let (name, why) = (&image.name, reason(error));
                let message = if self.known(&service, &image).is_some() {
                    format!(
                        "{service} uses the image that the cluster has, because {name} was not checked: {why}"
                    )
                } else if unchecked.contains(service.as_str()) && !is_older_server(error) {
                    return Err(refused(image.at.says(format!(
                        "the image {name} is unknown, so a restart of {service} could lose the data of its VOLUME; apply again when this is fixed: {why}"
                    ))));
                } else if self.demands_images && !is_older_server(error) {
                    self.missing_images
                        .entry(service)
                        .or_insert_with(|| Arc::clone(error));
                    continue;
                } else {
                    unknown(name, &why)
                };
                if self.unread_images.insert(service) {
                    warnings.insert(image.at.says(message));
                }
            }
        }
        Ok(())
    }
}

/// Without its registry, a service that has no image from there takes the node's.
async fn ask(session: &Session, mut query: ImageQuery, silence: Arc<Silence>) -> Outcome {
    let (registry, began) = (query.registry(), Instant::now());
    let wants_newest = matches!(registry, RegistryUse::Always | RegistryUse::Refresh);
    let mut error = silence
        .get()
        .filter(|_| registry != RegistryUse::Never)
        .cloned();
    if error.is_none() {
        let failure = match Box::pin(inspect_image(&session.client, query.clone())).await {
            Ok(image) => {
                return Outcome {
                    image: Some(image),
                    error,
                };
            }
            Err(failure) => Arc::new(failure),
        };
        if registry != RegistryUse::Never && began.elapsed() >= limits::REGISTRY_SILENCE {
            silence.get_or_init(|| failure.clone());
        }
        error = Some(failure);
        if !wants_newest {
            return Outcome { image: None, error };
        }
    }
    if wants_newest && query.current.contains('@') {
        return Outcome { image: None, error };
    }
    query.set_registry(RegistryUse::Never);
    let image = Box::pin(inspect_image(&session.client, query)).await.ok();
    let error = error.filter(|_| wants_newest || image.is_none());
    Outcome { image, error }
}

fn unknown(name: &str, why: &str) -> String {
    format!(
        "the image {name} is unknown, so its VOLUME, HEALTHCHECK and EXPOSE do not count; apply again when this is fixed: {why}"
    )
}

/// `None` for an object that is no workload.
fn service_and_image(object: &Value) -> Option<(String, String)> {
    #[derive(Deserialize)]
    struct Workload {
        spec: Spec,
    }
    #[derive(Deserialize)]
    struct Spec {
        template: PodTemplateSpec,
    }
    let pod = Workload::deserialize(object).ok()?.spec.template.spec?;
    Some((
        service_of(object)?.to_owned(),
        pod.containers.into_iter().next()?.image?,
    ))
}

/// Empty for the default registry.
pub(super) fn registry_of(name: &str) -> &str {
    let first = name.split_once('/').map(|it| it.0);
    first
        .filter(|it| it.contains(['.', ':']) || *it == "localhost")
        .unwrap_or_default()
}

fn config_of(image: &ImageUse, found: &InspectedImage) -> Result<ImageConfig, ComposeError> {
    let config: Value = serde_json::from_slice(&found.config).map_err(|error| {
        refused(image.at.says(format!(
            "the configuration of {} is malformed: {error}",
            image.name
        )))
    })?;
    let reference = if image.is_exact() {
        &image.name
    } else {
        &found.reference
    };
    Ok(ImageConfig {
        reference: reference.clone(),
        digest: found.digest.clone(),
        ..ImageConfig::declared(&config)
    })
}

fn stays_loaded(image: &ImageUse) -> Remark {
    let name = &image.name;
    image.at.says(format!(
        "{name} is a loaded image, so no registry is asked; to follow its registry, run: {command}",
        command = suggest!("pontoon image rm {}", name)
    ))
}

fn is_older_server(error: &ClientError) -> bool {
    error.reason() == Some("MethodNotAllowed")
}

fn reason(error: &ClientError) -> String {
    match error {
        _ if is_older_server(error) => "the server needs an upgrade".to_owned(),
        ClientError::Status(status) => status.message.clone().unwrap_or_default(),
        _ => error.to_string(),
    }
}
