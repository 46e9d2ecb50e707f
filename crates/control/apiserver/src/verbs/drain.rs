//! drain and the return of volumes: operations on several objects, each with the caller's rights.

use super::Verbs;
use crate::error::VerbError;
use crate::request::{Caller, DeleteOptions, Target, Verb};
use crate::respond;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_api::Resource as _;
use pontoon_objects::internal::operation::volume_name;
use pontoon_objects::internal::{OwnStore, core_target};
use pontoon_objects::{Origin, Request, Start, rbac};
use pontoon_volume_control::internal::operations::{
    begin_returns, claim_of_former, with_companions,
};
use pontoon_wire::internal::pontoon::v1::drained_pod::State;
use pontoon_wire::internal::pontoon::v1::{
    DrainProgress, DrainRequest, DrainedPod, ReturnVolumesRequest, ReturnVolumesResponse,
    VolumeReturn,
};
use serde_json::json;
use std::sync::Arc;

impl Verbs {
    /// Checks a drain or takes its next step, and evicts the pods that are due.
    #[doc(hidden)]
    pub async fn drain(
        &self,
        caller: &Caller,
        asked: &DrainRequest,
    ) -> Result<DrainProgress, VerbError> {
        self.permit_verb(
            caller,
            Verb::Patch,
            &core_target(Node::RESOURCE, "", &asked.node),
        )
        .await?;
        self.permit_verb(caller, Verb::List, &core_target(Pod::RESOURCE, "", ""))
            .await?;
        if asked.move_volumes {
            self.permit_moves(caller).await?;
        }
        // A step gives spares to the pods that the caller names.
        if let Some(previous) = &asked.previous {
            self.permit_evictions(caller, previous).await?;
        }
        let world = self.world.clone();
        let store = OwnStore {
            replica: self.replica.clone(),
            writer: self.writer(),
            world: world.clone(),
            request: Arc::new(move || Request::of_controller("drain", Origin::Server, &world)),
        };
        let mut progress = Box::pin(pontoon_drain::internal::step(&store, asked)).await?;
        if asked.previous.is_none() {
            self.permit_evictions(caller, &progress).await?;
        }
        for pod in progress
            .pods
            .iter_mut()
            .filter(|it| it.state() == State::Due)
        {
            match Box::pin(self.evict_drained(caller, pod, asked.grace_seconds)).await? {
                None => pod.set_state(State::Ending),
                Some(why) => progress.waiting.push(format!(
                    "pod {}/{} must wait: {why}",
                    pod.namespace, pod.name
                )),
            }
        }
        Ok(progress)
    }

    /// Gives PVCs former volumes back, as a change of the caller.
    #[doc(hidden)]
    pub async fn return_volumes(
        &self,
        caller: &Caller,
        asked: &ReturnVolumesRequest,
    ) -> Result<ReturnVolumesResponse, VerbError> {
        self.permit_moves(caller).await?;
        let (writer, request) = (
            self.writer(),
            self.request(caller, Verb::Update, None, asked.dry_run),
        );
        let written = writer.write(request, Start::Newest, |draft| {
            let (mut due, mut all) = (Vec::new(), Vec::new());
            for volume in &with_companions(draft.view, &asked.volumes)? {
                let claim = claim_of_former(draft.view, volume)?;
                let present = draft.view.get(&claim).and_then(|it| volume_name(it));
                all.push(VolumeReturn {
                    namespace: claim.namespace.to_string(),
                    claim: claim.name.to_string(),
                    volume: volume.clone(),
                    former_volume: present.clone().unwrap_or_default(),
                });
                due.extend((present.as_ref() != Some(volume)).then(|| (claim, volume.clone())));
            }
            let warnings = begin_returns(draft, &due)?;
            Ok(ReturnVolumesResponse {
                returns: all,
                warnings,
            })
        });
        Ok(Box::pin(written).await?.result)
    }

    async fn permit_moves(&self, caller: &Caller) -> Result<(), VerbError> {
        self.permit(&caller.identity, &administration("moves"))
            .await
    }

    async fn permit_evictions(
        &self,
        caller: &Caller,
        progress: &DrainProgress,
    ) -> Result<(), VerbError> {
        for pod in &progress.pods {
            self.permit_verb(caller, Verb::Create, &eviction_of(pod))
                .await?;
        }
        Ok(())
    }

    /// Gives the reason if it must be tried again, as when a disruption budget holds the pod.
    async fn evict_drained(
        &self,
        caller: &Caller,
        pod: &DrainedPod,
        grace: Option<i64>,
    ) -> Result<Option<String>, VerbError> {
        let eviction = json!({
            "apiVersion": "policy/v1", "kind": "Eviction",
            "metadata": {"namespace": pod.namespace, "name": pod.name},
        });
        let options = DeleteOptions {
            grace,
            uid: Some(pod.uid.clone()),
            ..DeleteOptions::default()
        };
        let Err(error) = self
            .evict(caller, &eviction_of(pod), &eviction, options)
            .await
        else {
            return Ok(None);
        };
        match (respond::http_code(&error), &error) {
            (404, _) => Ok(None),
            (429, VerbError::Status { causes, .. }) if !causes.is_empty() => {
                Ok(Some(causes[0].message.clone()))
            }
            (409 | 429, _) => Ok(Some(error.to_string())),
            _ => Err(error),
        }
    }
}

fn eviction_of(pod: &DrainedPod) -> Target {
    core_target(Pod::RESOURCE, &pod.namespace, &pod.name).part("eviction")
}

/// The right to administer a part of the cluster.
pub(crate) fn administration(part: &str) -> rbac::Request<'_> {
    rbac::Request {
        verb: "administer",
        group: "cluster.pontoon",
        resource: part,
        ..rbac::Request::default()
    }
}
