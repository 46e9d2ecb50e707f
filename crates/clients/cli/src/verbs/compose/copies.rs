//! Brings edited files along at `compose restart`. Docker mounts secrets, configs and bind mounts, so
//! its containers read an edit at their next start.

use super::scope::{Scope, Services, template};
use super::up;
use crate::{console::Console, error::CliError, manifests::place_composed};
use k8s_openapi::api::core::v1::{PodTemplateSpec, Secret};
use pontoon_compose::internal::{Rerun, service_of};
use pontoon_compose_client::internal::{ImageLookup, Sources};
use serde::Deserialize as _;
use std::collections::{BTreeMap, BTreeSet};

/// Updates the copies that these services mount. Gives the services that need new pods to see that.
pub(super) async fn refresh(
    scope: &Scope<'_>,
    console: &mut Console,
    sources: &Sources,
    services: &Services,
) -> Result<Services, CliError> {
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
        return Ok(Services::new());
    }
    if sources.is_empty() || sources.may_be_unrelated() {
        console.note("note: copied files stay as they are. To bring edits along, name the compose file with -f");
        return Ok(Services::new());
    }
    let (session, mut renewed, mut changed) = (scope.session, Services::new(), Vec::new());
    let project = sources
        .project(session, console, ImageLookup::Recorded, Rerun::Nothing)
        .await?;
    let secrets = session.builtin("secrets");
    for object in project.objects() {
        let Ok(next) = Secret::deserialize(&object.0) else {
            continue;
        };
        let Some((name, services)) = next.metadata.name.and_then(|it| users.get_key_value(&it))
        else {
            continue;
        };
        let stored = Box::pin(session.get_in(&secrets, &scope.namespace, name));
        let (old, new) = (
            stored.await?.typed::<Secret>()?.data.unwrap_or_default(),
            next.data.unwrap_or_default(),
        );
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
    Ok(renewed)
}
