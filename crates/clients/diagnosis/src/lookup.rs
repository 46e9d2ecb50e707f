//! How a judgement reads a snapshot. A lookup that gives nothing was either not asked yet, and
//! becomes a query, or has failed, and is noted as not checked.

use crate::{
    Finding, Listener, Query, Snapshot, Subject, Unchecked,
    collection::{Collection, Key},
    fields,
    limits::OWNERS_COUNT,
    snapshot::Stored,
};
use jiff::Timestamp;
use pontoon_api::selector::LabelSelector;
use serde_json::Value;
use std::{
    cell::RefCell,
    collections::{BTreeSet, HashMap},
};

/// An `apiVersion` and a `kind`.
pub(crate) type Kind<'a> = (&'a str, &'a str);

pub(crate) const CLAIMS: Kind<'_> = ("v1", "PersistentVolumeClaim");
pub(crate) const NODES: Kind<'_> = ("v1", "Node");
pub(crate) const PODS: Kind<'_> = ("v1", "Pod");
pub(crate) const SERVICES: Kind<'_> = ("v1", "Service");
pub(crate) const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";

/// One round of a judgement.
pub(crate) struct Pass<'a> {
    snapshot: &'a Snapshot,
    pub(crate) now: Timestamp,
    /// In a survey, its namespace. Every lookup is then served from a list of the whole kind.
    scope: Option<&'a str>,
    missing: RefCell<BTreeSet<Query>>,
    /// Many routes may lead to one service.
    pub(crate) services: RefCell<HashMap<Subject, Finding>>,
}

/// The lookups for one finding.
pub(crate) struct Look<'a> {
    pub(crate) pass: &'a Pass<'a>,
    pub(crate) now: Timestamp,
    unchecked: RefCell<BTreeSet<Unchecked>>,
}

impl<'a> Pass<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, now: Timestamp, scope: Option<&'a str>) -> Self {
        Self {
            snapshot,
            now,
            scope,
            missing: RefCell::default(),
            services: RefCell::default(),
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing.borrow().is_empty()
    }

    pub(crate) fn is_survey(&self) -> bool {
        self.scope.is_some()
    }

    pub(crate) fn finish<T>(&self, result: T) -> Result<T, Vec<Query>> {
        if self.is_complete() {
            return Ok(result);
        }
        Err(self.missing.take().into_iter().collect())
    }

    fn has_asked(&self, query: &Query) -> bool {
        self.snapshot.0.contains_key(query) || self.missing.borrow().contains(query)
    }

    fn list(&self, kind: Kind<'_>, namespace: &str, labels: &str, fields: &str) -> Query {
        let namespace = if self.scope == Some("") {
            ""
        } else {
            namespace
        };
        Query::List {
            api_version: kind.0.to_owned(),
            kind: kind.1.to_owned(),
            namespace: namespace.to_owned(),
            labels: if self.is_survey() { "" } else { labels }.to_owned(),
            fields: fields.to_owned(),
        }
    }
}

impl<'a> Look<'a> {
    pub(crate) fn new(pass: &'a Pass<'a>) -> Self {
        Self {
            pass,
            now: pass.now,
            unchecked: RefCell::default(),
        }
    }

    pub(crate) fn not_checked(&self, what: impl Into<String>, why: impl Into<String>) {
        let (what, why) = (what.into(), why.into());
        self.unchecked.borrow_mut().insert(Unchecked { what, why });
    }

    pub(crate) fn unchecked(&self) -> Vec<Unchecked> {
        self.unchecked.take().into_iter().collect()
    }

    /// Whether a time is at most so many seconds ago.
    pub(crate) fn is_recent(&self, time: Option<Timestamp>, seconds: i64) -> bool {
        time.is_some_and(|time| self.now.duration_since(time).as_secs() <= seconds)
    }

    fn ask(&self, query: Query) -> Option<&'a Stored> {
        match self.pass.snapshot.0.get(&query) {
            Some(Stored::Unavailable(why)) => self.not_checked(what(&query), why),
            Some(stored) => return Some(stored),
            None => _ = self.pass.missing.borrow_mut().insert(query),
        }
        None
    }

    fn collection(&self, query: Query) -> Option<&'a Collection> {
        match self.ask(query)? {
            Stored::Objects(collection) => Some(collection),
            _ => None,
        }
    }

    /// A kind's objects that a field selector chooses. In a survey, those of other namespaces too.
    pub(crate) fn all(
        &self,
        kind: Kind<'_>,
        namespace: &str,
        fields: &str,
    ) -> Option<&'a Collection> {
        self.collection(self.pass.list(kind, namespace, "", fields))
    }

    /// One object; `Some(None)` if it does not exist.
    pub(crate) fn get(
        &self,
        kind: Kind<'_>,
        namespace: &str,
        name: &str,
    ) -> Option<Option<&'a Value>> {
        let all = self.pass.list(kind, namespace, "", "");
        if self.pass.is_survey() || self.pass.has_asked(&all) {
            let key = Key::Name(namespace.to_owned(), name.to_owned());
            return Some(self.collection(all)?.by(&key).next());
        }
        let one = self.collection(Query::Object {
            api_version: kind.0.to_owned(),
            kind: kind.1.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })?;
        Some(one.items.first())
    }

    /// The objects that have a label.
    pub(crate) fn labelled(
        &self,
        kind: Kind<'_>,
        namespace: &str,
        (label, value): (&str, &str),
    ) -> Option<Vec<&'a Value>> {
        let labels = format!("{label}={value}");
        let all = self.collection(self.pass.list(kind, namespace, &labels, ""))?;
        let key = Key::Label(namespace.into(), label.into(), value.into());
        Some(all.by(&key).collect())
    }

    /// The objects that the selector of a workload or a service chooses.
    pub(crate) fn selected(&self, kind: Kind<'_>, owner: &Value) -> Option<Vec<&'a Value>> {
        let Some(selector) = LabelSelector::of_spec(owner).filter(|it| !it.is_empty()) else {
            return Some(Vec::new());
        };
        let namespace = fields::namespace(owner);
        let all = self.collection(self.pass.list(kind, namespace, &selector.to_string(), ""))?;
        let labels = ["/spec/selector", "/spec/selector/matchLabels"]
            .into_iter()
            .flat_map(|pointer| fields::entries(owner, pointer));
        let rarest = labels
            .filter_map(|(label, value)| {
                let key = Key::Label(namespace.into(), label.into(), value.as_str()?.into());
                Some(all.by(&key))
            })
            .min_by_key(ExactSizeIterator::len);
        let candidates = rarest.unwrap_or_else(|| all.by(&Key::Within(namespace.into())));
        let is_chosen =
            |one: &&Value| selector.matches(|it| one["metadata"]["labels"][it].as_str());
        Some(candidates.filter(is_chosen).collect())
    }

    /// The warnings about all objects of a kind. Claims tell their state in normal events too.
    pub(crate) fn events_of(&self, kind: &str, namespace: &str) -> Option<&'a Collection> {
        let only = if kind == CLAIMS.1 {
            ""
        } else {
            ",type=Warning"
        };
        let fields = format!("involvedObject.kind={kind}{only}");
        self.all(("v1", "Event"), namespace, &fields)
    }

    /// Those of [`Look::events_of`] that are about one object, the latest first.
    pub(crate) fn events(&self, object: &Value) -> Vec<&'a Value> {
        let Subject {
            kind,
            namespace,
            name,
        } = Subject::of(object);
        let Some(all) = self.events_of(&kind, &namespace) else {
            return Vec::new();
        };
        // An earlier object may have had this name. A node's events carry its name as uid.
        let uids = [
            "",
            fields::text(object, "/metadata/uid"),
            fields::name(object),
        ];
        let mut events: Vec<&Value> = all
            .by(&Key::About(namespace, name))
            .filter(|event| uids.contains(&fields::text(event, "/involvedObject/uid")))
            .collect();
        events.sort_by_cached_key(|event| std::cmp::Reverse(crate::events::last_seen(event)));
        events
    }

    /// Who controls an object, and who controls that one.
    pub(crate) fn owners(&self, object: &Value) -> Vec<&'a Value> {
        // An owner that may not be read says nothing about health.
        let quiet = Look::new(self.pass);
        let owner = |of: &Value| {
            let reference = fields::controller(of)?;
            let [api_version, kind, name] =
                ["/apiVersion", "/kind", "/name"].map(|it| fields::text(reference, it));
            quiet.get((api_version, kind), fields::namespace(object), name)?
        };
        std::iter::successors(owner(object), |of| owner(of))
            .take(OWNERS_COUNT)
            .collect()
    }

    pub(crate) fn log(&self, pod: &Value, container: &str, previous: bool) -> Option<&'a str> {
        match self.ask(Query::Log {
            namespace: fields::namespace(pod).to_owned(),
            pod: fields::name(pod).to_owned(),
            container: container.to_owned(),
            previous,
        })? {
            Stored::Log(text) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn listeners(&self, pod: &Value) -> Option<&'a [Listener]> {
        match self.ask(Query::Listeners {
            namespace: fields::namespace(pod).to_owned(),
            pod: fields::name(pod).to_owned(),
        })? {
            Stored::Listeners(listeners) => Some(listeners),
            _ => None,
        }
    }
}

/// What a query asks for, in words.
fn what(query: &Query) -> String {
    match query {
        Query::Object { kind, name, .. } => format!("{kind} {name}"),
        Query::List {
            kind, namespace, ..
        } => {
            let plural = if kind.ends_with('s') { "es" } else { "s" };
            match namespace.as_str() {
                "" => format!("the cluster's {kind}{plural}"),
                _ => format!("the {kind}{plural} in {namespace}"),
            }
        }
        Query::Log { namespace, pod, .. } => format!("the log of pod {namespace}/{pod}"),
        Query::Listeners { namespace, pod } => format!("what pod {namespace}/{pod} listens on"),
    }
}
