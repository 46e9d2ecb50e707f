//! What a rebalance reads of the cluster, and which of its pods may move.

use crate::error::CliError;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Namespace, Node, Pod, PodSpec, Service};
use k8s_openapi::api::node::v1::RuntimeClass;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_api::internal::surge;
use pontoon_api::selector::LabelSelector;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Session, controller_reference};
use pontoon_scheduler::Cluster;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The annotation by which Kubernetes' autoscaler is told to leave a pod alone.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";

pub(super) struct Snapshot {
    pub(super) nodes: Vec<Node>,
    pub(super) pods: Vec<Pod>,
    namespaces: Vec<Namespace>,
    classes: Vec<RuntimeClass>,
    services: Vec<Service>,
    /// ReplicaSets and Deployments by uid.
    workloads: BTreeMap<String, Value>,
    /// The selectors of the budgets that allow no move, by namespace.
    closed_budgets: BTreeMap<String, Vec<LabelSelector>>,
}

/// A pod that may move, and its ReplicaSet.
pub(super) struct Movable<'a> {
    pub(super) pod: &'a Pod,
    pub(super) set: &'a Value,
    template: PodSpec,
}

impl Movable<'_> {
    /// `namespace/name`.
    pub(super) fn path(&self) -> String {
        let name = self.pod.metadata.name.as_deref().unwrap_or_default();
        format!("{}/{name}", fields::namespace(self.set))
    }

    /// The pod with the node affinity of its template. An earlier move has tied it to its node.
    pub(super) fn unpinned(&self) -> Pod {
        let mut pod = self.pod.clone();
        let affinity = pod
            .spec
            .get_or_insert_default()
            .affinity
            .get_or_insert_default();
        affinity.node_affinity = self
            .template
            .affinity
            .clone()
            .and_then(|it| it.node_affinity);
        pod
    }
}

async fn all<T: DeserializeOwned>(session: &Session, word: &str) -> Result<Vec<T>, CliError> {
    let found = session.all(word, "").await?;
    let read = found
        .into_iter()
        .map(|found| serde_json::from_value(found.value));
    read.collect::<Result<_, _>>()
        .map_err(|error| CliError::usage(format!("the server's {word} cannot be read: {error}")))
}

impl Snapshot {
    pub(super) async fn read(session: &Session) -> Result<Self, CliError> {
        let mut workloads: Vec<Value> = all(session, "replicasets").await?;
        workloads.extend(all::<Value>(session, "deployments").await?);
        let mut closed_budgets: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for budget in all::<PodDisruptionBudget>(session, "poddisruptionbudgets").await? {
            if let Some(selector) = budget.spec.as_ref().and_then(|spec| spec.selector.as_ref())
                && let Ok(selector) = LabelSelector::from_typed(selector)
                && !allows_move(&budget)
            {
                let namespace = budget.metadata.namespace.unwrap_or_default();
                closed_budgets.entry(namespace).or_default().push(selector);
            }
        }
        let by_uid = |workload| {
            (
                fields::text(&workload, "/metadata/uid").to_owned(),
                workload,
            )
        };
        Ok(Self {
            nodes: all(session, "nodes").await?,
            pods: all(session, "pods").await?,
            namespaces: all(session, "namespaces").await?,
            classes: all(session, "runtimeclasses").await?,
            services: all(session, "services").await?,
            workloads: workloads.into_iter().map(by_uid).collect(),
            closed_budgets,
        })
    }

    /// All that the scheduler needs beside nodes and pods.
    pub(super) fn cluster(&self) -> Cluster {
        let mut cluster = Cluster::new(0);
        for namespace in &self.namespaces {
            cluster.set_namespace(namespace);
        }
        for class in &self.classes {
            cluster.set_runtime_class(class);
        }
        for service in &self.services {
            cluster.set_service(service);
        }
        cluster
    }

    /// The pods that may move, and how many of the other running pods stay for each reason.
    pub(super) fn sort(
        &self,
        drops_data: bool,
    ) -> (Vec<Movable<'_>>, BTreeMap<&'static str, usize>) {
        let (mut movable, mut staying) = (Vec::new(), BTreeMap::new());
        let running = self.pods.iter().filter(|pod| {
            let phase = pod
                .status
                .as_ref()
                .and_then(|status| status.phase.as_deref());
            phase == Some("Running") && pod.metadata.deletion_timestamp.is_none()
        });
        // A pod with a successor is on its way already.
        let owners = self
            .pods
            .iter()
            .flat_map(|pod| pod.metadata.owner_references.iter().flatten());
        let owners: BTreeSet<&str> = owners.map(|owner| owner.uid.as_str()).collect();
        for pod in running {
            let is_owner = owners.contains(pod.metadata.uid.as_deref().unwrap_or_default());
            match self.judge(pod, drops_data) {
                Ok(_) if is_owner => {
                    *staying
                        .entry("moving already, or the owner of a pod")
                        .or_default() += 1
                }
                Ok(found) => movable.push(found),
                Err(why) => *staying.entry(why).or_default() += 1,
            }
        }
        (movable, staying)
    }

    fn judge<'a>(&'a self, pod: &'a Pod, drops_data: bool) -> Result<Movable<'a>, &'static str> {
        let owner = controller_reference(&pod.metadata);
        let set = owner
            .filter(|owner| owner.kind == "ReplicaSet")
            .and_then(|owner| self.workloads.get(&owner.uid))
            .ok_or("not of a Deployment or ReplicaSet")?;
        if let Some(owner) = fields::controller(set) {
            let deployment = self.workloads.get(fields::text(owner, "/uid"));
            judge_deployment(deployment.ok_or("of a ReplicaSet that another program controls")?)?;
        }
        let template = PodSpec::deserialize(&set["spec"]["template"]["spec"]).unwrap_or_default();
        judge_spec(pod.spec.as_ref().unwrap_or(&template), drops_data)?;
        let waiting = Pod {
            spec: Some(template),
            ..Pod::default()
        };
        if !pontoon_scheduler::is_pending(&waiting) {
            return Err("not placed by the scheduler alone");
        }
        let annotations = pod.metadata.annotations.as_ref();
        if annotations
            .and_then(|all| all.get(SAFE_TO_EVICT))
            .is_some_and(|it| it == "false")
        {
            return Err("marked as not safe to evict");
        }
        if !is_settled(set, "/status/availableReplicas") {
            return Err("of a workload that rolls out, or is not available");
        }
        let label = |name: &str| Some(pod.metadata.labels.as_ref()?.get(name)?.as_str());
        let mut budgets = self
            .closed_budgets
            .get(fields::namespace(set))
            .into_iter()
            .flatten();
        if budgets.any(|selector| selector.matches(label)) {
            return Err("held by a disruption budget");
        }
        let template = waiting.spec.unwrap_or_default();
        Ok(Movable { pod, set, template })
    }
}

/// What the server will find when the successor is ready.
fn allows_move(budget: &PodDisruptionBudget) -> bool {
    let least = budget
        .spec
        .as_ref()
        .and_then(|spec| spec.min_available.as_ref());
    let is_fixed = matches!(least, Some(IntOrString::Int(_)));
    budget.status.as_ref().is_some_and(|status| {
        status.disruptions_allowed > Some(0)
            || (is_fixed && status.current_healthy >= status.desired_healthy)
    })
}

/// Whether it has the pods that it wants, no more, and this count of its status has them all.
fn is_settled(workload: &Value, count: &str) -> bool {
    let wanted = fields::integer(workload, "/spec/replicas");
    workload.pointer("/metadata/deletionTimestamp").is_none()
        && ["/status/replicas", count]
            .iter()
            .all(|at| fields::integer(workload, at) == wanted)
}

/// Whether a Deployment allows more pods than replicas.
fn surges(deployment: &Value) -> bool {
    Deployment::deserialize(deployment).is_ok_and(|it| surge::allows_spares(&it))
}

fn judge_deployment(deployment: &Value) -> Result<(), &'static str> {
    if !surges(deployment) {
        Err("of a Deployment that allows no extra pod")
    } else if is_settled(deployment, "/status/updatedReplicas") {
        Ok(())
    } else {
        Err("of a workload that rolls out, or is not available")
    }
}

/// Why no second pod of this spec may take the place of the first.
fn judge_spec(spec: &PodSpec, drops_data: bool) -> Result<(), &'static str> {
    let volumes = spec.volumes.as_deref().unwrap_or_default();
    if surge::has_claim(spec) {
        Err("with a PVC")
    } else if !surge::may_run_twice(spec) {
        Err("with a hostPath volume")
    } else if !drops_data && volumes.iter().any(|volume| volume.empty_dir.is_some()) {
        Err("with an emptyDir volume (--delete-emptydir-data moves them)")
    } else {
        Ok(())
    }
}
