//! What one reader may see, and what is missing from it.

use super::sources::remembers;
use super::{NodeReport, routes};
use crate::limits::{SIGNAL_SKEW_SECONDS, USAGE_KEPT};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Resource as _;
use pontoon_identity::Identity;
use pontoon_objects::rbac::Request;
use pontoon_state::{DecodeError, Object, Stored, Summary, View};
use pontoon_types::internal::signals::{Gap, PodRef};
use serde::Deserialize;
use std::cell::RefCell;
use std::collections::{HashMap, HashSet};

/// In place of a resource: the right to read logs.
pub(super) const LOGS: &str = "pods/log";

/// Who reads signals, and which.
pub struct Reader<'a> {
    /// The objects against which signals are checked.
    pub view: &'a View,
    /// The time of day, for the ages of objects.
    pub time: Timestamp,
    /// The user.
    pub identity: &'a Identity,
    /// Empty for all namespaces.
    pub namespace: &'a str,
    /// The server's authorization.
    pub allows: &'a dyn Fn(&Identity, &Request<'_>) -> bool,
}

/// A reader, with the rights that were looked up, by resource and namespace.
pub(super) struct Scope<'a> {
    pub(super) reader: Reader<'a>,
    rights: RefCell<HashMap<(&'static str, String), bool>>,
}

struct Created(Option<Timestamp>);

struct ReadySince(Option<Timestamp>);

impl<'a> Scope<'a> {
    pub(super) fn new(reader: Reader<'a>) -> Self {
        let rights = RefCell::default();
        Self { reader, rights }
    }

    /// Whether the reader has asked for this namespace, and may read the resource there.
    pub(super) fn shows(&self, resource: &'static str, namespace: &str) -> bool {
        ["", namespace].contains(&self.reader.namespace) && self.may_read(resource, namespace)
    }

    pub(super) fn may_read(&self, resource: &'static str, namespace: &str) -> bool {
        let mut rights = self.rights.borrow_mut();
        let right = rights.entry((resource, namespace.to_owned()));
        *right.or_insert_with(|| {
            let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
            let (resource, group) = resource.split_once('.').unwrap_or((resource, ""));
            let verb = if subresource.is_empty() {
                "list"
            } else {
                "get"
            };
            let request = Request {
                verb,
                group,
                resource,
                subresource,
                namespace,
                ..Request::default()
            };
            (self.reader.allows)(self.reader.identity, &request)
        })
    }

    pub(super) fn pod(&self, pod: &PodRef) -> Option<Stored<'a, Pod>> {
        let found = self.reader.view.of::<Pod>().find(&pod.namespace, &pod.name);
        found.filter(|it| *it.meta().uid == *pod.uid)
    }

    /// Whether the pod exists on this node.
    pub(super) fn is_on(&self, pod: &PodRef, node: &str) -> bool {
        self.pod(pod)
            .is_some_and(|it| it.meta().node.as_deref() == Some(node))
    }

    pub(super) fn shows_pod(&self, pod: &PodRef, node: &str) -> bool {
        self.shows(Pod::RESOURCE, &pod.namespace) && self.is_on(pod, node)
    }

    pub(super) fn gaps(&self, reports: &[NodeReport]) -> Vec<Gap> {
        let mut gaps = self.forbidden();
        for gap in reports.iter().flat_map(|it| &it.signals.gaps) {
            if matches!(gap, Gap::Truncated(namespace) if self.shows(Pod::RESOURCE, namespace)) {
                gaps.push(gap.clone());
            }
        }
        let heard: HashSet<&str> = reports.iter().map(|it| &*it.node).collect();
        for node in self.reader.view.of::<Node>().list(None) {
            let name = &*node.key().name;
            if !heard.contains(name) && self.should_report(node) && self.is_concerned_by(name) {
                gaps.push(Gap::Node(name.to_owned()));
            }
        }
        gaps
    }

    /// It does not depend on what the namespace has, which the reader may not know.
    fn forbidden(&self) -> Vec<Gap> {
        let Reader {
            view, namespace, ..
        } = self.reader;
        let routes = routes::KINDS.into_iter().map(|(_, resource)| resource);
        routes
            .filter(|resource| view.count(resource, None) > 0)
            .chain([
                Pod::RESOURCE,
                LOGS,
                PersistentVolumeClaim::RESOURCE,
                ServiceAccount::RESOURCE,
            ])
            .chain(namespace.is_empty().then_some(Node::RESOURCE))
            .filter(|&resource| !self.may_read(resource, namespace))
            .map(|resource| Gap::Forbidden(resource.to_owned()))
            .collect()
    }

    fn should_report(&self, node: Stored<'_, Node>) -> bool {
        let since = || node.summary::<ReadySince>().ok()?.0;
        remembers(self.reader.view, node.as_object())
            && since()
                .is_some_and(|it| self.reader.time.duration_since(it).unsigned_abs() > USAGE_KEPT)
    }

    fn is_concerned_by(&self, node: &str) -> bool {
        let mut pods = self.reader.view.of::<Pod>().on_node(node);
        self.shows(Node::RESOURCE, "")
            || pods.any(|pod| self.shows(Pod::RESOURCE, &pod.key().namespace))
    }
}

/// The greatest age that a signal of this object can have. An older one is of its predecessor.
pub(super) fn age_seconds<K>(object: Stored<'_, K>, time: Timestamp) -> u32 {
    let created = object.summary::<Created>().ok().and_then(|it| it.0);
    let age = created.map(|it| time.duration_since(it).as_secs() + i64::from(SIGNAL_SKEW_SECONDS));
    // A clock that was set back must not hide signals.
    age.and_then(|it| u32::try_from(it).ok())
        .unwrap_or(u32::MAX)
}

impl Summary for Created {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        #[derive(Deserialize)]
        struct Partial {
            metadata: ObjectMeta,
        }
        let Partial { metadata } = object.content()?;
        Ok(Self(metadata.creation_timestamp.map(|it| it.0)))
    }
}

impl Summary for ReadySince {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let status = object.content::<Node>()?.status;
        let mut conditions = status.and_then(|it| it.conditions).into_iter().flatten();
        let ready = conditions.find(|it| it.type_ == "Ready" && it.status == "True");
        Ok(Self(ready.and_then(|it| Some(it.last_transition_time?.0))))
    }
}
