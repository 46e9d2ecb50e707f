//! What a pod asks of a node, by Kubernetes' rule.
//!
//! Source: `k8s.io/component-helpers/resource` (`PodRequests`) and kube-scheduler's
//! `NonMissingContainerRequests` for what scoring assumes of containers that ask for nothing.

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, PodStatus};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use pontoon_types::pod;
use pontoon_types::pod::{all_containers, all_containers_mut};
use pontoon_types::quantity::Quantity as Exact;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// What scoring assumes of a container without a cpu request, in thousandths of a cpu.
const ASSUMED_CPU_MILLIS: i64 = 100;
/// What scoring assumes of a container without a memory request, in bytes.
const ASSUMED_MEMORY_BYTES: i64 = 200 * 1024 * 1024;

/// The name of the resource that counts pods.
pub const PODS: &str = "pods";

/// Amounts by resource: cpu in thousandths, everything else in its own unit. No zeros.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Amounts(pub BTreeMap<String, i64>);

impl Amounts {
    /// Reads a resource list as it stands in an object.
    #[must_use]
    pub fn read(list: Option<&BTreeMap<String, Quantity>>) -> Self {
        let mut amounts = Self::default();
        for (name, quantity) in list.into_iter().flatten() {
            amounts.add(name, amount(name, quantity));
        }
        amounts
    }

    /// The amount of `name`, zero if there is none.
    #[must_use]
    pub fn get(&self, name: &str) -> i64 {
        self.0.get(name).copied().unwrap_or(0)
    }

    fn add(&mut self, name: &str, amount: i64) {
        if amount > 0 {
            let sum = self.get(name).saturating_add(amount);
            self.set(name, sum);
        }
    }

    fn set(&mut self, name: &str, amount: i64) {
        if let Some(held) = self.0.get_mut(name) {
            *held = amount;
        } else {
            self.0.insert(name.to_owned(), amount);
        }
    }

    fn add_all(&mut self, other: &Self) {
        for (name, amount) in &other.0 {
            self.add(name, *amount);
        }
    }
}

/// What a pod takes from a node, and what scoring takes it for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Requests {
    /// What the node must have free, `pods` included.
    pub amounts: Amounts,
    /// Cpu in thousandths, with an assumed amount for containers that ask for none.
    pub scored_cpu: i64,
    /// Memory in bytes, likewise.
    pub scored_memory: i64,
}

impl Requests {
    /// Of a pod, with `overhead` for a pod whose runtime class's overhead admission did not write down.
    #[must_use]
    pub fn of(pod: &Pod, overhead: Option<&Amounts>) -> Self {
        let Some(spec) = &pod.spec else {
            return Self::default();
        };
        let spec = &*held(spec, pod.status.as_ref());
        let own = spec.overhead.as_ref().map(|list| Amounts::read(Some(list)));
        let overhead = own.as_ref().or(overhead);
        let mut amounts = effective(spec, overhead, |it| pod::requested(it.resources.as_ref()));
        let scored = effective(spec, overhead, assumed);
        amounts.set(PODS, 1);
        Self {
            amounts,
            scored_cpu: scored.get("cpu"),
            scored_memory: scored.get("memory"),
        }
    }
}

impl Requests {
    /// Adds what a runtime class takes on top.
    pub(crate) fn add_overhead(&mut self, overhead: &Amounts) {
        self.amounts.add_all(overhead);
        self.scored_cpu = self.scored_cpu.saturating_add(overhead.get("cpu"));
        self.scored_memory = self.scored_memory.saturating_add(overhead.get("memory"));
    }
}

/// During a resize a container takes the most of what it asks for, was granted, and runs with.
/// What the node can never grant does not count. The same holds for the pod as a whole.
fn held<'a>(spec: &'a PodSpec, status: Option<&PodStatus>) -> Cow<'a, PodSpec> {
    let mut held = Cow::Borrowed(spec);
    let Some(status) = status else { return held };
    let is_infeasible =
        status.conditions.iter().flatten().any(|one| {
            one.type_ == "PodResizePending" && one.reason.as_deref() == Some("Infeasible")
        });
    let lists = [&status.init_container_statuses, &status.container_statuses];
    for said in lists.into_iter().flatten().flatten() {
        let Some(actual) = &said.resources else {
            continue;
        };
        let asked = all_containers(spec)
            .find(|one| one.name == said.name)
            .and_then(|one| one.resources.as_ref()?.requests.as_ref());
        let known = [actual.requests.as_ref(), said.allocated_resources.as_ref()];
        if known == [asked; 2] {
            continue;
        }
        let mut amounts: Vec<_> = known
            .into_iter()
            .chain([asked.filter(|_| !is_infeasible)])
            .flatten()
            .flat_map(BTreeMap::clone)
            .collect();
        // Of several with one name, the last stays.
        amounts.sort_by_key(|(name, quantity)| amount(name, quantity));
        let mut all = all_containers_mut(held.to_mut());
        if let Some(container) = all.find(|one| one.name == said.name) {
            let requests = &mut container.resources.get_or_insert_default().requests;
            requests.insert(BTreeMap::new()).extend(amounts);
        }
    }
    if let (Some(asked), Some(actual)) = (pod::whole(spec), &status.resources)
        && asked.requests != actual.requests
    {
        let mut most = pod::requested(Some(actual));
        if !is_infeasible {
            pod::raise(&mut most, pod::requested(Some(asked)));
        }
        let most = most
            .into_iter()
            .map(|(name, it)| (name, Quantity(it.to_string())));
        held.to_mut().resources.get_or_insert_default().requests = Some(most.collect());
    }
    held
}

/// The most that runs at one time, and the overhead.
fn effective(
    spec: &PodSpec,
    overhead: Option<&Amounts>,
    own: impl Fn(&Container) -> pod::Amounts,
) -> Amounts {
    let mut amounts = overhead.cloned().unwrap_or_default();
    let own = |container: &Container| {
        let mut amounts = own(container);
        amounts.retain(|_, amount| !amount.is_negative());
        amounts
    };
    for (name, exact) in pod::demand(spec, own, pod::requested(spec.resources.as_ref())) {
        amounts.add(&name, rounded(&name, exact));
    }
    amounts
}

fn assumed(container: &Container) -> pod::Amounts {
    let mut amounts = pod::Amounts::from([
        ("cpu".into(), Exact::from_millis(ASSUMED_CPU_MILLIS)),
        ("memory".into(), Exact::from_bytes(ASSUMED_MEMORY_BYTES)),
    ]);
    amounts.extend(pod::requested(container.resources.as_ref()));
    amounts
}

/// Rounded up. What cannot be read, or is below zero, counts as nothing: validation refuses it
/// before it is stored.
fn amount(name: &str, quantity: &Quantity) -> i64 {
    rounded(name, quantity.0.parse().unwrap_or(Exact::ZERO))
}

fn rounded(name: &str, exact: Exact) -> i64 {
    let amount = if name == "cpu" {
        exact.millis()
    } else {
        exact.units()
    };
    amount.max(0)
}
