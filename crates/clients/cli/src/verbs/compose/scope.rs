//! A project's objects in the cluster.

use crate::{console::Console, error::CliError};
use futures::{StreamExt as _, stream::BoxStream};
use k8s_openapi::api::core::v1::{ContainerStatus, PodCondition};
use pontoon_client::watcher::{self, Event};
use pontoon_client::{ClientError, DeleteOptions, Selection};
use pontoon_compose::PROJECT_LABEL;
use pontoon_compose::internal::{ONE_OFF_LABEL, ServiceGraph, service_of};
use pontoon_compose_client::internal::{Project, Sources};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Resource, Session, Subject, found, metadata};
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const WORKLOADS: [&str; 3] = ["deployments", "daemonsets", "jobs"];

/// DNS labels of services.
pub(super) type Services = BTreeSet<String>;

pub(super) struct Scope<'a> {
    pub session: &'a Session,
    pub name: String,
    pub namespace: String,
    pub graph: ServiceGraph,
}

/// Pods by their names, kept current by a watch.
pub(super) struct PodWatch {
    pub pods: BTreeMap<String, Found>,
    resource: Resource,
    events: BoxStream<'static, Result<Event, ClientError>>,
    /// A listing that is not complete yet.
    listing: Option<BTreeMap<String, Found>>,
    has_listed: bool,
}

impl<'a> Scope<'a> {
    pub async fn open(
        session: &'a Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<Self, CliError> {
        let model = sources.model(session, console)?;
        let namespace = if session.namespace_is_given {
            &session.namespace
        } else {
            &model.name
        };
        let mut scope = Self {
            session,
            name: model.name.clone(),
            namespace: namespace.clone(),
            graph: ServiceGraph::of(&model),
        };
        let workloads = match scope.list(&WORKLOADS).await {
            Err(error) if error.is_forbidden() && !sources.is_empty() => Vec::new(),
            answer => answer?,
        };
        for workload in &workloads {
            model
                .check_spelling(&workload.value)
                .map_err(|it| CliError::usage(it.to_string()))?;
        }
        let active = scope.choose(&[])?;
        let has_others = workloads.iter().any(|it| !belongs(&it.value, &active));
        if sources.is_empty() || (sources.may_be_unrelated() && has_others) {
            scope.graph = ServiceGraph::of_objects(workloads.iter().map(|it| &it.value));
        }
        Ok(scope)
    }

    pub fn of(session: &'a Session, project: &Project) -> Self {
        Self {
            session,
            name: project.name.clone(),
            namespace: project.namespace.clone(),
            graph: project.graph(),
        }
    }

    /// The named services, or all active ones.
    pub fn choose(&self, keys: &[String]) -> Result<Services, CliError> {
        self.graph.choose(keys).map_err(|key| {
            let all = Vec::from_iter(self.graph.keys()).join(", ");
            CliError::hinted(
                format!("no such service: {key}"),
                format!("the services of {} are: {all}", self.name),
            )
        })
    }

    /// The file's name for the service of an object.
    pub fn key<'s>(&'s self, object: &'s Value) -> &'s str {
        self.graph.key(service_of(object).unwrap_or_default())
    }

    pub fn selector(&self) -> String {
        format!("{PROJECT_LABEL}={}", self.name)
    }

    /// The project's objects of these kinds, the oldest first.
    pub async fn list(&self, kinds: &[&str]) -> Result<Vec<Found>, CliError> {
        let (mut all, labels) = (Vec::<Found>::new(), self.selector());
        for kind in kinds {
            all.extend(Box::pin(self.session.select(kind, &self.namespace, &labels, "")).await?);
        }
        all.sort_by_cached_key(|it| fields::time(&it.value, "/metadata/creationTimestamp"));
        Ok(all)
    }

    /// The workloads of services, each after those that it needs.
    pub async fn workloads(&self, services: &Services) -> Result<Vec<Found>, CliError> {
        let order = self.graph.stop_order().into_iter().rev().flatten();
        let positions: BTreeMap<String, usize> = order.zip(0..).collect();
        let mut all = self.list(&WORKLOADS).await?;
        all.retain(|it| belongs(&it.value, services) && !is_deleted(&it.value));
        all.sort_by_cached_key(|it| positions.get(service_of(&it.value)?).copied());
        Ok(all)
    }

    /// Deletes this object, and never another of its name.
    pub async fn delete(&self, object: &Found, grace_seconds: Option<u32>) -> Result<(), CliError> {
        let options = DeleteOptions {
            // Zero would forget a pod whose program still runs.
            grace_period_seconds: grace_seconds.map(|it| i64::from(it.max(1))),
            propagation_policy: "Background".to_owned(),
            uid: uid(&object.value).to_owned(),
            ..DeleteOptions::default()
        };
        match Box::pin(
            self.session
                .client
                .delete(Subject::from(object).target(), options),
        )
        .await
        {
            Err(error) if !error.is_not_found() && !error.is_conflict() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Watches the project's pods that also match `labels`, which may be empty.
    pub async fn watch_pods(&self, labels: &str) -> Result<PodWatch, CliError> {
        let resource = self.session.builtin("pods");
        let labels = format!("{},{labels}", self.selector())
            .trim_end_matches(',')
            .to_owned();
        let selection = Selection {
            labels,
            ..Selection::default()
        };
        self.session.learn_servers();
        let events = watcher::watch(
            self.session.client.clone(),
            resource.target(&self.namespace, ""),
            selection,
            |delay| delay,
        )
        .boxed();
        let mut watch = PodWatch {
            pods: BTreeMap::new(),
            resource,
            events,
            listing: None,
            has_listed: false,
        };
        watch.changed().await?;
        Ok(watch)
    }

    /// Waits until no pod `counts`. `grace_seconds` shortens the time of those that are stopping.
    pub async fn until_no_pod(
        &self,
        grace_seconds: Option<u32>,
        counts: impl Fn(&Value) -> bool,
    ) -> Result<(), CliError> {
        let (mut watch, mut hurried) = (self.watch_pods("").await?, BTreeSet::new());
        loop {
            let left = Vec::from_iter(watch.pods.values().filter(|it| counts(&it.value)));
            if left.is_empty() {
                return Ok(());
            }
            for pod in left {
                if grace_seconds.is_some()
                    && is_deleted(&pod.value)
                    && hurried.insert(uid(&pod.value).to_owned())
                {
                    self.delete(pod, grace_seconds).await?;
                }
            }
            watch.changed().await?;
        }
    }
}

impl PodWatch {
    /// Waits for the next change. Dropping the future loses none.
    pub async fn changed(&mut self) -> Result<(), CliError> {
        while let Some(event) = self.events.next().await {
            match event {
                Ok(Event::Init) => self.listing = Some(BTreeMap::new()),
                Ok(Event::Apply(object)) => {
                    let pod = found(&self.resource, &object)?;
                    self.listing
                        .as_mut()
                        .unwrap_or(&mut self.pods)
                        .insert(fields::name(&pod.value).to_owned(), pod);
                }
                Ok(Event::Delete(object)) => {
                    self.pods
                        .remove(fields::name(&found(&self.resource, &object)?.value));
                }
                Ok(Event::InitDone { .. }) => {
                    self.pods = self.listing.take().unwrap_or_default();
                    self.has_listed = true;
                }
                Err(error) if self.has_listed && error.is_transient() => continue,
                Err(error) => return Err(error.into()),
            }
            if self.listing.is_none() {
                return Ok(());
            }
        }
        Err(CliError::usage("the watch of the pods has ended"))
    }
}

/// Whether an object is a part of one of the services. Those of a `run` are not.
pub(super) fn belongs(object: &Value, services: &Services) -> bool {
    service_of(object).is_some_and(|it| services.contains(it)) && !is_one_off(object)
}

pub(super) fn is_one_off(object: &Value) -> bool {
    let labels = metadata(object).labels;
    labels.is_some_and(|it| it.contains_key(ONE_OFF_LABEL))
}

pub(super) fn is_deleted(object: &Value) -> bool {
    metadata(object).deletion_timestamp.is_some()
}

pub(super) fn has_ended(pod: &Value) -> bool {
    matches!(fields::text(pod, "/status/phase"), "Succeeded" | "Failed")
}

/// The pod's node, if it has fallen silent. The container's status is stale then.
pub(super) fn unreachable_node(pod: &Value) -> Option<&str> {
    let ready = PodCondition::deserialize(fields::condition(pod, "Ready")?).ok()?;
    (ready.reason? == "NodeNotReady").then(|| fields::text(pod, "/spec/nodeName"))
}

pub(super) fn uid(object: &Value) -> &str {
    fields::text(object, "/metadata/uid")
}

pub(super) fn is_live(pod: &Value) -> bool {
    !is_deleted(pod) && !has_ended(pod)
}

/// It stays untyped, so that a comparison also sees the fields of newer servers.
pub(super) fn template(workload: &Value) -> &Value {
    &workload["spec"]["template"]
}

/// A service's pod has one container.
pub(super) fn container_status(pod: &Value) -> Option<ContainerStatus> {
    ContainerStatus::deserialize(pod.pointer("/status/containerStatuses/0")?).ok()
}
