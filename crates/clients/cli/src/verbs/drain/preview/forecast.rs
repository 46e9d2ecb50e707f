//! Which disruption budgets would hold a drain up, and which replacements no node would take.

use crate::{error::CliError, limits::DRAIN_FORECAST_OBJECTS};
use k8s_openapi::Resource;
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::{Namespace, Node, Pod};
use k8s_openapi::api::{node::v1::RuntimeClass, policy::v1::PodDisruptionBudget};
use pontoon_api::selector::LabelSelector;
use pontoon_client::{Selection, target, typed::decode};
use pontoon_operations::internal::{Session, controller_reference};
use pontoon_scheduler::{Cluster, Decision, is_pending, schedule};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

/// A warning for each budget that does not let all its leaving pods go at once.
pub(super) async fn budgets(session: &Session, leaving: &[Pod]) -> Result<Vec<String>, CliError> {
    let mut warnings = Vec::new();
    visit(session, |it: PodDisruptionBudget| {
        warnings.extend(delay(it, leaving))
    })
    .await?;
    Ok(warnings)
}

fn delay(budget: PodDisruptionBudget, leaving: &[Pod]) -> Option<String> {
    let selector = LabelSelector::from_typed(&budget.spec?.selector?).ok()?;
    let (namespace, name) = (budget.metadata.namespace?, budget.metadata.name?);
    let covered = leaving.iter().filter(|pod| {
        pod.metadata.namespace.as_ref() == Some(&namespace)
            && super::phase(pod) == Some("Running")
            && selector.matches_map(&pod.metadata.labels.clone().unwrap_or_default())
    });
    let count = covered.count();
    let allowed = budget.status.and_then(|it| it.disruptions_allowed);
    let allowed = usize::try_from(allowed.unwrap_or(0)).unwrap_or(0);
    (allowed < count).then(|| {
        format!(
            "disruption budget {namespace}/{name} allows {allowed} of {count} evictions now, \
             so the drain may wait or time out"
        )
    })
}

/// A warning for each pod whose replacement the scheduler would refuse. Volumes, devices and
/// preemption do not count.
pub(super) async fn unplaced(
    session: &Session,
    drained: &[String],
    leaving: &[Pod],
) -> Result<Vec<String>, CliError> {
    let mut cluster = Cluster::new(0);
    visit(session, |it: Namespace| {
        cluster.set_namespace(&it);
    })
    .await?;
    visit(session, |it: RuntimeClass| {
        cluster.set_runtime_class(&it);
    })
    .await?;
    visit(session, |mut node: Node| {
        if node
            .metadata
            .name
            .as_ref()
            .is_some_and(|it| drained.contains(it))
        {
            node.spec.get_or_insert_default().unschedulable = Some(true);
        }
        cluster.set_node(&node);
    })
    .await?;
    let gone = BTreeSet::from_iter(leaving.iter().map(|it| it.metadata.uid.clone()));
    visit(session, |pod: Pod| {
        if !gone.contains(&pod.metadata.uid) && pod.metadata.deletion_timestamp.is_none() {
            cluster.set_pod(&pod);
        }
    })
    .await?;
    let mut pending = Vec::new();
    for pod in leaving {
        let next = Box::pin(replacement(session, pod)).await?;
        pending.extend(next.filter(is_pending).and_then(|it| cluster.pending(&it)));
    }
    let decisions = schedule(&mut cluster, &pending).into_iter();
    let warnings = decisions.filter_map(|it| match it {
        Decision::Unschedulable { pod, why, .. } => {
            Some(format!("pod {pod} would fit on no other node: {why}"))
        }
        Decision::Bind { .. } | Decision::AlreadyPlaced { .. } => None,
    });
    Ok(warnings.collect())
}

/// None if no controller makes one.
async fn replacement(session: &Session, pod: &Pod) -> Result<Option<Pod>, CliError> {
    let Some(owner) = controller_reference(&pod.metadata) else {
        return Ok(None);
    };
    let mut spec = pod.spec.clone().unwrap_or_default();
    spec.node_name = None;
    // A rebalance ties a pod to its node, and leaves the template alone.
    if owner.kind == "ReplicaSet"
        && let Some(affinity) = &mut spec.affinity
        && affinity.node_affinity.is_some()
    {
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        let sets = session.client.namespaced::<ReplicaSet>(namespace);
        let set = Box::pin(sets.find(&owner.name)).await?;
        affinity.node_affinity =
            set.and_then(|it| it.spec?.template?.spec?.affinity?.node_affinity);
    }
    Ok(Some(Pod {
        metadata: pod.metadata.clone(),
        spec: Some(spec),
        status: None,
    }))
}

/// Passes each object of a kind to `take`, and holds one page at a time.
async fn visit<K: Resource + DeserializeOwned>(
    session: &Session,
    mut take: impl FnMut(K),
) -> Result<(), CliError> {
    let (target, all) = (target::collection::<K>(""), Selection::default());
    let (mut token, mut count) = (String::new(), 0);
    while count < DRAIN_FORECAST_OBJECTS {
        let page = Box::pin(session.client.list_page(&target, &all, &token)).await?;
        for item in &page.items {
            take(decode(item)?);
        }
        if page.continue_token.is_empty() {
            return Ok(());
        }
        count += page.items.len();
        token = page.continue_token;
    }
    Err(CliError::usage(format!(
        "there are more than {DRAIN_FORECAST_OBJECTS} {}",
        target.resource
    )))
}
