//! What the cluster tells clients about an object whose status has no place for it (ADR 35).
//! Controllers decide from their own records, and write the note as a copy.
//!
//! A note is an Event that only the cluster writes, and that does not expire while its object exists.
//! Its text is in an annotation of that Event. An upgraded cluster keeps the text in the same
//! annotation of the object itself, until [`LABEL`] ends that. Readers look at both places.

use crate::admission::cluster_defaults::{self, NAMESPACE};
use crate::json::{namespace_key, timestamp};
use crate::limits::NOTE_MESSAGE_BYTES;
use crate::{Origin, Review, Stop};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::core::v1::{Endpoints, Event, Namespace};
use k8s_openapi::api::networking::v1::Ingress;
use pontoon_api::Resource as _;
use pontoon_state::records::MEMBERS;
use pontoon_state::{Change, Key, Object, Stored, View, level};
use serde_json::{Value, json};
use std::sync::Arc;

/// On the namespace `kube-system`: [`OFF`] keeps the state of controllers out of annotations.
pub const LABEL: &str = "pontoon/state-annotations";

/// The value of [`LABEL`] in a new cluster.
pub const OFF: &str = "off";

/// The level from which on all servers look for state outside of annotations.
const LEVEL: u32 = level::COMPRESSION;

/// The addresses and problems of an Ingress that Pontoon serves.
pub const ROUTING: Topic = Topic {
    annotation: "pontoon/ingress-status",
    reason: "Routing",
    suffix: ".routing",
    resources: &[Ingress::RESOURCE],
};

/// The state of the certificates that an object orders.
pub const CERTIFICATES: Topic = Topic {
    annotation: "acme.pontoon/status",
    reason: "Certificates",
    suffix: ".certificates",
    resources: &[Ingress::RESOURCE, "gateways.gateway.networking.k8s.io"],
};

/// The digests of the ConfigMaps and Secrets whose change rolls a workload.
pub const CONFIG: Topic = Topic {
    annotation: pontoon_api::rollout::CONFIG,
    reason: "ConfigWatched",
    suffix: ".config",
    resources: &[
        Deployment::RESOURCE,
        StatefulSet::RESOURCE,
        DaemonSet::RESOURCE,
    ],
};

/// The recent recommendations and changes of an autoscaler.
pub const SCALING: Topic = Topic {
    annotation: "pontoon/scaling-history",
    reason: "ScalingHistory",
    suffix: ".scaling",
    resources: &[HorizontalPodAutoscaler::RESOURCE],
};

/// That Endpoints have had a Service, and so go with it. It has only a record.
#[doc(hidden)]
pub const SERVICE: Topic = Topic {
    annotation: "",
    reason: "HasService",
    suffix: ".service",
    resources: &[Endpoints::RESOURCE],
};

/// The last rollback that a released server wrote into a Deployment's spec. It has only a record.
pub(crate) const ROLLBACK: Topic = Topic {
    annotation: pontoon_api::rollout::ROLLED_BACK,
    reason: "RolledBack",
    suffix: ".rollback",
    resources: &[Deployment::RESOURCE],
};

const TOPICS: [Topic; 4] = [ROUTING, CERTIFICATES, CONFIG, SCALING];

/// What notes are about. An object has at most one note of a topic.
#[derive(Debug, Clone, Copy)]
pub struct Topic {
    annotation: &'static str,
    reason: &'static str,
    /// What follows the object's uid in the name of the Event.
    suffix: &'static str,
    pub(crate) resources: &'static [&'static str],
}

/// The write that brings the Event of a note up to date.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Edit {
    /// The stored Event.
    pub before: Option<Arc<Object>>,
    /// The whole Event that takes its place.
    pub after: Option<Value>,
}

/// Whether controllers keep their state in annotations of users' objects.
#[must_use]
pub fn are_annotations(view: &View) -> bool {
    cluster_defaults::get(view, LABEL) != Some(OFF) || level::of(view) < LEVEL
}

/// Whether [`are_annotations`] may have another answer after a change.
#[must_use]
pub fn may_move(change: &Change) -> bool {
    let key = &change.object().key;
    match &*key.resource {
        MEMBERS => true,
        Namespace::RESOURCE => &*key.name == NAMESPACE,
        _ => false,
    }
}

/// Whether an Event is the note of an object that exists.
#[must_use]
pub fn is_standing(view: &View, event: &Object) -> bool {
    TOPICS
        .iter()
        .any(|topic| topic.subject(view, event).is_some())
}

/// The step of admission that keeps clients from forging a note. They may delete one, so that
/// `kubectl delete events --all` works: its controller writes it again.
pub(crate) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let target = review.target;
    let is_uid = |text: &str| text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    let names = |topic: &Topic| target.name.strip_suffix(topic.suffix).is_some_and(is_uid);
    if review.request.origin == Origin::Client
        && object.is_some()
        && TOPICS.iter().any(names)
        && target.key().is::<Event>()
    {
        let why = "only the cluster writes an event with such a name: choose another one";
        return Err(target.forbidden(why).into());
    }
    Ok(())
}

impl Topic {
    /// Whether a key has the form of those of this topic's Events. Allocates nothing.
    #[must_use]
    pub fn has(&self, key: &Key) -> bool {
        key.is::<Event>() && key.name.ends_with(self.suffix)
    }

    /// The object whose note an Event is.
    #[must_use]
    pub fn subject<'a>(&self, view: &'a View, event: &Object) -> Option<&'a Arc<Object>> {
        let uid = event.key.name.strip_suffix(self.suffix)?;
        let name = &event.content::<Event>().ok()?.involved_object.name?;
        let keys = self.resources.iter();
        keys.filter_map(|resource| view.get(&Key::new(resource, &event.key.namespace, name)))
            .find(|found| *found.meta.uid == *uid)
    }

    /// The Event of an object's note.
    #[must_use]
    pub fn event<'a>(&self, view: &'a View, subject: &Object) -> Option<&'a Arc<Object>> {
        self.stored(view, subject).map(Stored::as_object)
    }

    /// The text of an object's note. `value` is the object's JSON.
    #[must_use]
    pub fn read(&self, view: &View, subject: &Object, value: &Value) -> Option<String> {
        let event = self
            .stored(view, subject)
            .and_then(|it| it.object().value().ok());
        let [apart, own] = [&event.unwrap_or_default(), value].map(|it| self.text_in(it));
        // A manifest may bring an old annotation back.
        if are_annotations(view) {
            own.or(apart)
        } else {
            apart.or(own)
        }
    }

    /// The text in the annotation of an object or an Event.
    #[must_use]
    pub fn text_in(&self, holder: &Value) -> Option<String> {
        let text = holder["metadata"]["annotations"][self.annotation].as_str();
        text.map(str::to_owned)
    }

    /// Sets the annotation, or removes it.
    pub fn annotate(&self, holder: &mut Value, text: Option<&str>) {
        crate::members::annotate(holder, self.annotation, text);
    }

    /// Puts a note where the cluster keeps notes, and takes it from the other place. `note` is its
    /// text and a message for people. The caller writes `value` if it changed, and the edit.
    pub fn keep(
        &self,
        view: &View,
        (subject, value): (&Object, &mut Value),
        note: Option<(&str, &str)>,
        now: Timestamp,
    ) -> Option<Edit> {
        let is_own = are_annotations(view);
        self.annotate(value, note.filter(|_| is_own).map(|(text, _)| text));
        let before = self.stored(view, subject).map(Stored::object);
        let Some((text, message)) = note.filter(|_| !is_own) else {
            let after = None;
            return before.is_some().then_some(Edit { before, after });
        };
        let stored = before.as_ref().and_then(|it| it.value().ok());
        let stored = stored.unwrap_or_default();
        // A namespace that ends takes no new objects.
        let namespace = view.get(&namespace_key(&subject.key.namespace));
        if self.text_in(&stored).as_deref() == Some(text)
            || namespace.is_none_or(|it| it.meta.deleting)
        {
            return None;
        }
        let (key, now) = (&subject.key, timestamp(now));
        let mut event = json!({
            "apiVersion": "v1", "kind": "Event", "metadata": stored["metadata"],
            "involvedObject": {
                "apiVersion": value["apiVersion"], "kind": value["kind"],
                "namespace": &*key.namespace, "name": &*key.name, "uid": &*subject.meta.uid,
            },
            "type": "Normal", "reason": self.reason, "source": {"component": "pontoon"},
            "message": &message[..message.floor_char_boundary(NOTE_MESSAGE_BYTES)],
            "firstTimestamp": now, "lastTimestamp": now, "count": 1,
        });
        event["metadata"]["namespace"] = (*key.namespace).into();
        event["metadata"]["name"] = self.name(subject).into();
        // An older server lets clients add annotations, which could leave no room for the text.
        event["metadata"]["annotations"] = json!({self.annotation: text});
        let after = Some(event);
        Some(Edit { before, after })
    }

    fn stored<'a>(&self, view: &'a View, subject: &Object) -> Option<Stored<'a, Event>> {
        view.of().find(&subject.key.namespace, &self.name(subject))
    }

    /// Whether an object with this key can have a note of the topic.
    pub(crate) fn is_about(&self, key: &Key) -> bool {
        self.resources.contains(&&*key.resource)
    }

    pub(crate) fn name(&self, subject: &Object) -> String {
        format!("{}{}", subject.meta.uid, self.suffix)
    }
}
