//! Brings edited files along at `compose restart`. Docker mounts secrets, configs and bind mounts, so
//! its containers read an edit at their next start.

use super::scope::{Scope, Services, template};
use super::up;
use crate::{console::Console, error::CliError, manifests::place_composed};
use k8s_openapi::api::core::v1::{PodTemplateSpec, Secret};
use pontoon_compose::internal::{Rerun, have_one_source, service_of};
use pontoon_compose_client::internal::{ImageLookup, Sources};
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// What a restart has to do about edited files.
#[derive(Debug, Default)]
pub(super) struct Renewal {
    /// Those that need new pods to see a change.
    pub services: Services,
    /// Their workloads as the files have them, unless another Secret waits for an `up`.
    pub rendered: BTreeMap<String, Value>,
}

/// Updates the copies that these services mount.
pub(super) async fn refresh(
    scope: &Scope<'_>,
    console: &mut Console,
    sources: &Sources,
    services: &Services,
) -> Result<Renewal, CliError> {
    let mut users = BTreeMap::<String, Services>::new();
    for workload in scope.workloads(services).await? {
        let pod = PodTemplateSpec::deserialize(template(&workload.value)).ok();
        let volumes = pod.and_then(|it| it.spec?.volumes).unwrap_or_default();
        for name in volumes.into_iter().filter_map(|it| it.secret?.secret_name) {
            users
                .entry(name)
                .or_default()
                .extend(service_of(&workload.value).map(str::to_owned));
        }
    }
    if users.is_empty() {
        return Ok(Renewal::default());
    }
    if sources.is_empty() || sources.may_be_unrelated() {
        console.note("note: copied files stay as they are. To bring edits along, name the compose file with -f");
        return Ok(Renewal::default());
    }
    let (session, mut renewed, mut changed) = (scope.session, Services::new(), Vec::new());
    let project = sources.project(session, console, ImageLookup::Recorded, Rerun::Nothing);
    let project = match project.await {
        Ok(project) => project,
        Err(error) => {
            console.note(&format!("Warning: copied files stay as they are: {error}"));
            return Ok(Renewal::default());
        }
    };
    let secrets = session.builtin("secrets");
    let (mut rendered, mut is_complete) = (BTreeMap::new(), true);
    for object in project.objects() {
        let Ok(next) = Secret::deserialize(&object.0) else {
            if let Some(service) = service_of(&object.0).filter(|_| template(&object.0).is_object())
            {
                rendered.insert(service.to_owned(), object.0.clone());
            }
            continue;
        };
        let name = next.metadata.name.clone().unwrap_or_default();
        let stored = Box::pin(session.get_in(&secrets, &scope.namespace, &name)).await;
        let Some(services) = users.get(&name) else {
            let stored = stored.ok().and_then(|it| it.typed::<Secret>().ok());
            is_complete &= stored.is_some_and(|it| it.data == next.data);
            continue;
        };
        let stored = stored?.typed::<Secret>()?;
        let (old, new) = (
            stored.data.unwrap_or_default(),
            next.data.unwrap_or_default(),
        );
        if old != new && !have_one_source(&stored.metadata, &next.metadata) {
            console.note(&format!(
                "Warning: the Secret {name} stays as it is, because it may be of other files or variables than these. Only `pontoon compose up` changes it"
            ));
            is_complete = false;
            continue;
        }
        if BTreeSet::from_iter(old.keys()) != BTreeSet::from_iter(new.keys()) {
            return Err(CliError::hinted(
                format!(
                    "{}:{}: this directory is a copy, and has gained or lost files",
                    object.1.file, object.1.line
                ),
                "`pontoon compose up -d` brings that along",
            ));
        }
        if old != new {
            renewed.extend(services.iter().cloned());
            changed.push(object);
        }
    }
    up::apply(scope, console, &place_composed(session, changed).await?).await?;
    for service in &renewed {
        let key = scope.graph.key(service);
        console.note(&format!(
            "note: {key} gets new pods, because a copied file has changed."
        ));
    }
    rendered.retain(|service, _| is_complete && renewed.contains(service));
    Ok(Renewal {
        services: renewed,
        rendered,
    })
}
