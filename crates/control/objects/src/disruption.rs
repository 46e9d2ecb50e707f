//! Disruption budgets. An eviction counts the pods itself and does not rely on the budget's status.
//! Its transaction requires that the pods which must stay have not changed. So evictions at the same
//! moment, through any servers, never take more than the budget allows.

mod compat;

pub use compat::Balance;

use crate::labels::{has_label, label};
use crate::summaries::PodSummary;
use crate::write::Current;
use crate::{Catalogue, Cause, Draft, VerbError};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_api::Resource as _;
use pontoon_api::pod_metadata::SUCCESSOR;
use pontoon_api::selector::LabelSelector;
use pontoon_state::{DecodeError, Key, Meta, Object, Precondition, Stored, Summary, View};
use std::collections::BTreeMap;

/// The resource that budgets are stored under.
pub const BUDGETS: &str = PodDisruptionBudget::RESOURCE;

/// A budget, read.
#[derive(Debug, Clone)]
pub struct Budget {
    /// Where it is stored.
    pub key: Key,
    spec: PodDisruptionBudgetSpec,
    selector: Option<LabelSelector>,
}

/// How a budget's pods stand. Packed pods stay packed.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct PodCount<'a> {
    /// How many there should be.
    pub expected: usize,
    /// How many must be healthy.
    pub desired: usize,
    /// Those that are ready, and not being deleted.
    pub healthy: Vec<Stored<'a, Pod>>,
}

impl PodCount<'_> {
    /// How many healthy pods may be evicted.
    #[must_use]
    pub fn allowed(&self) -> usize {
        allowed(self.expected, self.desired, self.healthy.len())
    }
}

impl Summary for Budget {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let spec = object
            .content::<PodDisruptionBudget>()?
            .spec
            .unwrap_or_default();
        let selector = spec
            .selector
            .as_ref()
            .and_then(|typed| LabelSelector::from_typed(typed).ok());
        Ok(Self {
            key: object.key.clone(),
            spec,
            selector,
        })
    }
}

impl Budget {
    /// Reads a stored budget. One that cannot be read allows no eviction in its namespace.
    #[must_use]
    pub fn read(object: &Object) -> Self {
        Summary::of(object).unwrap_or_else(|_| Self::closed(&object.key))
    }

    /// The budgets that select a pod.
    pub fn of<'a>(view: &'a View, pod: &'a Object) -> impl Iterator<Item = Self> + 'a {
        let budgets = view
            .of::<PodDisruptionBudget>()
            .list(Some(&pod.key.namespace));
        budgets.filter_map(|stored| match stored.summary::<Self>() {
            Ok(budget) => budget.selects(&pod.meta).then(|| Self::clone(&budget)),
            Err(_) => Some(Self::closed(stored.key())),
        })
    }

    fn closed(key: &Key) -> Self {
        Self {
            key: key.clone(),
            spec: PodDisruptionBudgetSpec::default(),
            selector: Some(LabelSelector::default()),
        }
    }

    fn selects(&self, pod: &Meta) -> bool {
        let selector = self.selector.as_ref();
        selector.is_some_and(|it| it.matches(|name| label(pod, name)))
    }

    /// Counts the budget's pods.
    ///
    /// # Errors
    /// Why the number of expected pods is not known.
    pub fn count<'a>(&self, view: &'a View) -> Result<PodCount<'a>, String> {
        let namespace = Some(&*self.key.namespace);
        let mut pods: Vec<_> = match self.selector.as_ref().and_then(LabelSelector::equality) {
            Some((label, value)) => view.of::<Pod>().labelled(namespace, label, value).collect(),
            None => view.of::<Pod>().list(namespace).collect(),
        };
        pods.retain(|pod| self.selects(pod.meta()) && !has_label(pod.meta(), SUCCESSOR, "true"));
        let expected = match (&self.spec.min_available, &self.spec.max_unavailable) {
            (None, None) => 0,
            (Some(IntOrString::Int(_)), _) => pods.len(),
            _ => replicas(view, &pods)?,
        };
        let desired = match (&self.spec.min_available, &self.spec.max_unavailable) {
            (Some(least), _) => share(least, expected),
            (_, Some(most)) => expected.saturating_sub(share(most, expected)),
            _ => 0,
        };
        pods.retain(|pod| {
            !pod.meta().deleting && pod.summary::<PodSummary>().is_ok_and(|it| it.is_ready)
        });
        Ok(PodCount {
            expected,
            desired,
            healthy: pods,
        })
    }

    /// Whether a pod may go in the transaction in which a ready successor takes its place. That
    /// keeps a fixed number of pods available, so such a budget needs no room.
    #[must_use]
    pub fn allows_succession(&self, view: &View) -> bool {
        let is_fixed = matches!(self.spec.min_available, Some(IntOrString::Int(_)));
        self.count(view).is_ok_and(|balance| {
            balance.allowed() > 0 || (is_fixed && balance.healthy.len() >= balance.desired)
        })
    }
}

/// Whether a pod has the label [`SUCCESSOR`].
#[must_use]
pub fn is_successor(pod: &Object) -> bool {
    has_label(&pod.meta, SUCCESSOR, "true")
}

/// Whether a pod is ready, and not being deleted.
#[must_use]
pub fn is_healthy(pod: &Object) -> bool {
    !pod.meta.deleting && PodSummary::of(pod).is_ok_and(|it| it.is_ready)
}

/// Lets a draft evict a pod only within its budget.
///
/// # Errors
/// 429 when the budget has no room; 500 for a pod with several budgets, as in Kubernetes.
pub fn guard(draft: &mut Draft<'_>, pod: &Current<'_>) -> Result<(), VerbError> {
    let phase = pod.value["status"]["phase"].as_str();
    if pod.object.meta.deleting || matches!(phase, Some("Pending" | "Succeeded" | "Failed")) {
        return Ok(());
    }
    let mut budgets = Budget::of(draft.view, pod.object);
    let Some(budget) = budgets.next() else {
        return Ok(());
    };
    if let Some(other) = budgets.next() {
        let message = format!(
            "the disruption budgets {} and {} both select this pod; an eviction allows only one",
            budget.key.name, other.key.name
        );
        return Err(VerbError::with_code(500, "", message));
    }
    let is_sick = !is_healthy(pod.object);
    if is_sick && budget.spec.unhealthy_pod_eviction_policy.as_deref() == Some("AlwaysAllow") {
        return Ok(());
    }
    let balance = budget
        .count(draft.view)
        .map_err(|why| violated(&budget, &format!("cannot be counted: {why}")))?;
    let (desired, healthy) = (balance.desired, balance.healthy.len());
    let is_spare = is_sick && desired > 0 && healthy >= desired;
    if balance.allowed() == 0 && !is_spare {
        return Err(violated(
            &budget,
            &format!("needs {desired} healthy pods and has {healthy} currently"),
        ));
    }
    let others = balance
        .healthy
        .iter()
        .filter(|other| *other.key() != pod.object.key);
    for other in others.take(desired) {
        let unchanged = Precondition::Revision(other.key().clone(), other.revision());
        draft.transaction.preconditions.push(unchanged);
    }
    Ok(())
}

fn allowed(expected: usize, desired: usize, healthy: usize) -> usize {
    if expected == 0 {
        0
    } else {
        healthy.saturating_sub(desired)
    }
}

fn violated(budget: &Budget, why: &str) -> VerbError {
    VerbError::Status {
        code: 429,
        reason: "TooManyRequests".into(),
        message: "Cannot evict pod as it would violate the pod's disruption budget.".into(),
        causes: vec![Cause {
            reason: "DisruptionBudget".into(),
            message: format!("The disruption budget {} {why}", budget.key.name),
            field: String::new(),
        }],
    }
}

/// A number, or a percentage of `total` that is rounded up.
fn share(value: &IntOrString, total: usize) -> usize {
    match value {
        IntOrString::Int(count) => usize::try_from(*count).unwrap_or(0),
        IntOrString::String(text) => total
            .saturating_mul(text.trim_end_matches('%').parse().unwrap_or(0))
            .div_ceil(100),
    }
}

/// The sum of the replicas that the controllers of these pods want.
fn replicas(view: &View, pods: &[Stored<'_, Pod>]) -> Result<usize, String> {
    let samples: BTreeMap<_, _> = pods
        .iter()
        .filter_map(|pod| Some((&pod.controller()?.uid, *pod)))
        .collect();
    let mut wanted = BTreeMap::new();
    for pod in samples.into_values() {
        let unknown = || {
            format!(
                "the controller of pod {} has no spec.replicas; give minAvailable as a number",
                pod.key().name
            )
        };
        let owner = controller(view, pod).ok_or_else(unknown)?;
        let deployment = controller(view, owner).filter(|above| above.key().is::<Deployment>());
        let owner = deployment.unwrap_or(owner);
        let count = owner
            .object()
            .value()
            .ok()
            .and_then(|owner| owner["spec"]["replicas"].as_u64());
        wanted.insert(
            owner.key(),
            count
                .and_then(|count| usize::try_from(count).ok())
                .ok_or_else(unknown)?,
        );
    }
    Ok(wanted.into_values().fold(0, usize::saturating_add))
}

fn controller<'a, K>(view: &'a View, object: Stored<'_, K>) -> Option<Stored<'a>> {
    let owner = object.controller()?;
    let kind = Catalogue::of(view).by_kind(&owner.api_version, &owner.kind)?;
    let found = view.stored(&Key::new(
        &kind.storage(),
        &object.key().namespace,
        &owner.name,
    ));
    found.filter(|found| found.meta().uid == owner.uid)
}
