//! Rules about pods on which the API, the scheduler, quotas, nodes and the CLI must agree.
//!
//! Source: `k8s.io/component-helpers/resource` (`PodRequests`, `PodLimits`), and `ComputePodQOS` of
//! Kubernetes' `pkg/apis/core/v1/helper/qos`.

use crate::quantity::Quantity;
use k8s_openapi::api::core::v1::{Container, Pod, PodCondition, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource;
use std::collections::BTreeMap;

/// Exact amounts, by the name of the resource.
pub type Amounts = BTreeMap<String, Quantity>;

/// Whether an init container keeps running beside the others (KEP-753).
#[must_use]
pub fn is_sidecar(container: &Container) -> bool {
    container.restart_policy.as_deref() == Some("Always")
}

/// Its init containers, and then the others.
#[doc(hidden)]
pub fn all_containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    let init = spec.init_containers.iter().flatten();
    init.chain(&spec.containers)
}

/// As [`all_containers`], to change them.
#[doc(hidden)]
pub fn all_containers_mut(spec: &mut PodSpec) -> impl Iterator<Item = &mut Container> {
    let init = spec.init_containers.iter_mut().flatten();
    init.chain(&mut spec.containers)
}

/// Its containers, and then its sidecars.
#[doc(hidden)]
pub fn lasting_containers(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    let init = spec.init_containers.iter().flatten();
    (spec.containers.iter()).chain(init.filter(|it| is_sidecar(it)))
}

/// Whether the pod has ended for good.
#[doc(hidden)]
pub fn is_terminal(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}

/// The node's name, if the pod is bound.
#[doc(hidden)]
pub fn node(pod: &Pod) -> Option<&str> {
    let name = pod.spec.as_ref()?.node_name.as_deref();
    name.filter(|it| !it.is_empty())
}

/// Whether a condition of this type and status makes its pod ready.
#[must_use]
pub fn says_ready(kind: &str, status: &str) -> bool {
    kind == "Ready" && status == "True"
}

/// Whether a pod with these conditions is ready.
pub fn is_ready<'a>(conditions: impl IntoIterator<Item = &'a PodCondition>) -> bool {
    (conditions.into_iter()).any(|it| says_ready(&it.type_, &it.status))
}

/// Reads a `ResourceList` that has passed validation.
#[must_use]
pub fn amounts(list: Option<&BTreeMap<String, resource::Quantity>>) -> Amounts {
    let entries = list.into_iter().flatten();
    entries
        .filter_map(|(name, amount)| Some((name.clone(), amount.0.parse().ok()?)))
        .collect()
}

/// Adds `more` to `sum`.
pub fn add(sum: &mut Amounts, more: &Amounts) {
    for (name, amount) in more {
        sum.entry(name.clone())
            .and_modify(|sum| *sum = sum.plus(amount))
            .or_insert(*amount);
    }
}

/// Keeps the larger amount of each resource.
pub fn raise(most: &mut Amounts, other: Amounts) {
    for (name, amount) in other {
        most.entry(name)
            .and_modify(|most| *most = amount.max(*most))
            .or_insert(amount);
    }
}

/// The most that runs at one time: all containers and sidecars, or one init container beside the
/// sidecars before it. `init` says of each whether it is a sidecar. What the pod asks for as a `whole`
/// stands in place of its containers' amounts (KEP-2837).
pub fn at_one_time(
    init: impl IntoIterator<Item = (Amounts, bool)>,
    containers: impl IntoIterator<Item = Amounts>,
    whole: Amounts,
) -> Amounts {
    let (mut running, mut starting) = (Amounts::new(), Amounts::new());
    for (mut own, is_sidecar) in init {
        if is_sidecar {
            add(&mut running, &own);
            continue;
        }
        // What only sidecars ask for is in `running` at the end too.
        for (name, amount) in &mut own {
            if let Some(more) = running.get(name) {
                *amount = amount.plus(more);
            }
        }
        raise(&mut starting, own);
    }
    for own in containers {
        add(&mut running, &own);
    }
    raise(&mut running, starting);
    running.extend(whole);
    running
}

/// [`at_one_time`] for a spec whose containers each take what `own` says.
pub fn demand(spec: &PodSpec, own: impl Fn(&Container) -> Amounts, whole: Amounts) -> Amounts {
    let init = spec.init_containers.iter().flatten();
    let init = init.map(|container| (own(container), is_sidecar(container)));
    at_one_time(init, spec.containers.iter().map(&own), whole)
}

/// The requests of a container, or of a pod as a whole.
#[must_use]
pub fn requested(resources: Option<&ResourceRequirements>) -> Amounts {
    amounts(resources.and_then(|resources| resources.requests.as_ref()))
}

/// What a pod asks for as a whole, if it names any amount there (KEP-2837).
#[must_use]
pub fn whole(spec: &PodSpec) -> Option<&ResourceRequirements> {
    let whole = spec.resources.as_ref()?;
    let mut lists = whole.requests.iter().chain(&whole.limits);
    lists.any(|list| !list.is_empty()).then_some(whole)
}

/// The limits of a container, or of a pod as a whole.
#[must_use]
pub fn limited(resources: Option<&ResourceRequirements>) -> Amounts {
    amounts(resources.and_then(|resources| resources.limits.as_ref()))
}

/// What a pod requests, with its overhead.
#[must_use]
pub fn requests(spec: &PodSpec) -> Amounts {
    let whole = requested(spec.resources.as_ref());
    let mut all = demand(spec, |it| requested(it.resources.as_ref()), whole);
    add(&mut all, &amounts(spec.overhead.as_ref()));
    all
}

/// A pod's limits. The overhead counts only for resources that have one.
#[must_use]
pub fn limits(spec: &PodSpec) -> Amounts {
    let whole = limited(spec.resources.as_ref());
    let mut all = demand(spec, |it| limited(it.resources.as_ref()), whole);
    let mut overhead = amounts(spec.overhead.as_ref());
    overhead.retain(|name, _| all.get(name).is_some_and(|limit| !limit.is_zero()));
    add(&mut all, &overhead);
    all
}

/// `Guaranteed`, `Burstable` or `BestEffort`, from cpu and memory of the pod as a whole, or else of
/// every container.
#[must_use]
pub fn qos_class(spec: &PodSpec) -> &'static str {
    let (mut any, mut guaranteed) = (false, true);
    let whole = whole(spec);
    for container in all_containers(spec) {
        let sides = [requested, limited].map(|side| side(whole.or(container.resources.as_ref())));
        for name in ["cpu", "memory"] {
            let [request, limit] = (sides.each_ref())
                .map(|amounts| amounts.get(name).filter(|amount| !amount.is_zero()));
            any |= request.is_some() || limit.is_some();
            // A request that is left out is the limit. One of zero is not.
            guaranteed &= limit.is_some() && (request == limit || !sides[0].contains_key(name));
        }
    }
    match (any, guaranteed) {
        (false, _) => "BestEffort",
        (true, true) => "Guaranteed",
        (true, false) => "Burstable",
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::{Value, json};

    fn container(cpu: &str, is_sidecar: bool) -> Value {
        let resources = json!({"requests": {"cpu": cpu}, "limits": {"cpu": cpu}});
        json!({"resources": resources, "restartPolicy": is_sidecar.then_some("Always")})
    }

    #[test]
    fn a_request_of_zero_guarantees_nothing() {
        let resources = json!({"requests": {"cpu": "0"}, "limits": {"cpu": "1", "memory": "1Gi"}});
        let spec = json!({"containers": [{"resources": resources}]});
        assert_eq!(
            qos_class(&crate::decode::typed(&spec).unwrap()),
            "Burstable"
        );
    }

    #[test]
    fn a_pod_takes_the_most_that_runs_at_one_time_and_its_overhead() {
        let (sidecar, init) = (container("700m", true), container("500m", false));
        for (mut spec, millis) in [
            (json!({"initContainers": [sidecar]}), 800),
            (json!({"initContainers": [init]}), 500),
            (json!({"initContainers": [init, sidecar]}), 800),
            (json!({"initContainers": [sidecar, init]}), 1_200),
            (json!({"overhead": {"cpu": "50m", "memory": "1Mi"}}), 150),
            (
                json!({"resources": container("2", false)["resources"]}),
                2_000,
            ),
        ] {
            spec["containers"] = json!([container("100m", false)]);
            let spec = crate::decode::typed(&spec).unwrap();
            assert_eq!(requests(&spec)["cpu"].millis(), millis, "{spec:?}");
            assert_eq!(
                limits(&spec),
                Amounts::from([("cpu".into(), requests(&spec)["cpu"])])
            );
        }
    }
}
