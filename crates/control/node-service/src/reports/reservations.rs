//! The ResourceClaims of a node's pods, and the ResourceSlices of its drivers.

use super::Reporter;
use crate::limits::SLICES_PER_TRANSACTION;
use bytes::Bytes;
use k8s_openapi::api::core::v1::{
    EnvVar, EnvVarSource, Pod, PodResourceClaim, ResourceFieldSelector,
};
use k8s_openapi::api::resource::v1::{ResourceClaim, ResourceSlice};
use pontoon_api::pod::{all_containers, all_containers_mut};
use pontoon_api::reservations::{Note, Reservation, has_claims};
use pontoon_api::{decode, deletion};
use pontoon_objects::{Catalogue, Target, VerbError};
use pontoon_state::{RawJson, View};
use serde::Deserialize;
use serde_json::json;

impl Reporter {
    pub(crate) async fn take_claim_note(
        &self,
        node: &str,
        body: &[u8],
    ) -> Result<Bytes, VerbError> {
        let answer = match serde_json::from_slice(body) {
            Ok(Note::Use {
                namespace,
                name,
                uid,
            }) => {
                let view = self.replica.read().await?;
                json!(of_pod(&view, node, [&namespace, &name, &uid])?)
            }
            Ok(Note::Gone(driver)) => {
                while self.delete_slices(node, &driver).await? == SLICES_PER_TRANSACTION {}
                json!(null)
            }
            _ => {
                return Err(VerbError::BadRequest(
                    "this server does not know such a note about claims".to_owned(),
                ));
            }
        };
        Ok(answer.to_string().into())
    }

    /// Deletes some, and says how many.
    async fn delete_slices(&self, node: &str, driver: &str) -> Result<usize, VerbError> {
        let written = self.write(|draft| {
            let Some(kind) =
                Catalogue::of(draft.view).by_kind("resource.k8s.io/v1", "ResourceSlice")
            else {
                return Ok(0);
            };
            let names = slices(draft.view, node, driver)?;
            for name in &names {
                let target = Target::new(kind.clone(), "", name);
                let current = draft.current(&target)?;
                draft.delete(&target, &current, deletion::Options::default(), None)?;
            }
            Ok(names.len())
        });
        Ok(written.await?.result)
    }
}

fn slices(view: &View, node: &str, driver: &str) -> Result<Vec<String>, VerbError> {
    #[derive(Deserialize)]
    struct Slice {
        spec: Origin,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Origin {
        driver: String,
        node_name: Option<String>,
    }
    let mut names = Vec::new();
    for slice in view.of::<ResourceSlice>().list(None) {
        let origin = slice.object().select::<Slice>()?.spec;
        if origin.driver == driver
            && origin.node_name.as_deref() == Some(node)
            && !slice.meta().deleting
        {
            names.push(slice.key().name.to_string());
        }
    }
    names.truncate(SLICES_PER_TRANSACTION);
    Ok(names)
}

fn of_pod(
    view: &View,
    node: &str,
    [namespace, name, uid]: [&str; 3],
) -> Result<Vec<Reservation>, VerbError> {
    let pod = view.of::<Pod>().find(namespace, name);
    let pod = pod.filter(|it| *it.meta().uid == *uid && it.meta().node.as_deref() == Some(node));
    let foreign = || VerbError::BadRequest(format!("node {node:?} has no such pod"));
    let pod = pod.ok_or_else(foreign)?.decode()?;
    let (spec, mut all) = (pod.spec.as_ref().ok_or_else(foreign)?, Vec::new());
    for entry in spec.resource_claims.iter().flatten() {
        let Some(name) = claim_name(&pod, entry)? else {
            continue;
        };
        let is_generated = entry.resource_claim_name.is_none();
        let own = all.push_mut(reservation(view, [namespace, name], uid, is_generated)?);
        for container in all_containers(spec) {
            let uses = container
                .resources
                .iter()
                .flat_map(|it| &it.claims)
                .flatten();
            let uses = uses.filter(|it| it.name == entry.name);
            own.uses.extend(uses.map(|it| {
                (
                    container.name.clone(),
                    it.request.clone().unwrap_or_default(),
                )
            }));
        }
    }
    if let Some(extended) = pod.status.and_then(|it| it.extended_resource_claim_status) {
        let own = all.push_mut(reservation(
            view,
            [namespace, &extended.resource_claim_name],
            uid,
            false,
        )?);
        let uses = extended.request_mappings.into_iter();
        own.uses
            .extend(uses.map(|it| (it.container_name, it.request_name)));
    }
    Ok(all)
}

/// `None` when the status says that the pod needs no claim for this entry.
fn claim_name<'a>(pod: &'a Pod, entry: &'a PodResourceClaim) -> Result<Option<&'a str>, VerbError> {
    let mut made = pod
        .status
        .iter()
        .flat_map(|it| &it.resource_claim_statuses)
        .flatten();
    match (
        &entry.resource_claim_name,
        made.find(|it| it.name == entry.name),
    ) {
        (Some(name), _) => Ok(Some(name)),
        (None, Some(made)) => Ok(made.resource_claim_name.as_deref()),
        (None, None) => Err(VerbError::BadRequest(format!(
            "the resourceclaim for {} is not made from its template yet",
            entry.name
        ))),
    }
}

fn reservation(
    view: &View,
    [namespace, name]: [&str; 2],
    pod: &str,
    is_generated: bool,
) -> Result<Reservation, VerbError> {
    let refused = |why: &str| VerbError::BadRequest(format!("resourceclaim {name} {why}"));
    let claim = view.of::<ResourceClaim>().find(namespace, name);
    let claim = claim.ok_or_else(|| refused("does not exist"))?;
    if is_generated && claim.controller().is_none_or(|it| *it.uid != *pod) {
        return Err(refused("was not made for this pod"));
    }
    let status = claim.decode()?.status.unwrap_or_default();
    let allocation = status.allocation.ok_or_else(|| {
        refused("is not allocated; a pod with nodeName does not pass the scheduler")
    })?;
    if !status.reserved_for.iter().flatten().any(|it| it.uid == pod) {
        return Err(refused("is not reserved for this pod"));
    }
    let mut own = Reservation::default();
    (own.name, own.uid) = (name.to_owned(), claim.meta().uid.to_string());
    for it in allocation
        .devices
        .and_then(|it| it.results)
        .into_iter()
        .flatten()
    {
        let share = it
            .share_id
            .or_else(|| it.admin_access?.then(|| own.uid.clone()));
        let parts: Vec<_> = [it.pool, it.device].into_iter().chain(share).collect();
        own.devices
            .entry(it.driver)
            .or_default()
            .insert(parts.join("/"));
    }
    Ok(own)
}

/// A pod for an agent that ignores claims. If it has any, each container gets a variable that no
/// agent can fill. Such an agent starts none, reports these words, and still ends and removes the pod.
pub(crate) fn for_old_agent(json: Bytes) -> serde_json::Result<Bytes> {
    let fields = ["resourceClaims", "extendedResourceClaimStatus"];
    let parts = RawJson::new(&json)
        .members()
        .flat_map(|(_, part)| part.members());
    if !parts
        .flat_map(|(name, _)| name.decode::<&str>())
        .any(|name| fields.contains(&name))
    {
        return Ok(json);
    }
    let mut pod: Pod = decode::stored(&json)?;
    if has_claims(&pod)
        && let Some(spec) = &mut pod.spec
    {
        let selector = ResourceFieldSelector {
            resource: "resourceClaims; upgrade the agent of this node".to_owned(),
            ..Default::default()
        };
        let variable = EnvVar {
            name: "RESOURCE_CLAIMS".to_owned(),
            value: None,
            value_from: Some(EnvVarSource {
                resource_field_ref: Some(selector),
                ..Default::default()
            }),
        };
        for container in all_containers_mut(spec) {
            container.env.get_or_insert_default().push(variable.clone());
        }
    }
    Ok(serde_json::to_vec(&pod)?.into())
}

#[cfg(test)]
mod tests;
