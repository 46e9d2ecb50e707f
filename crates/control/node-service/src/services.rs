//! The services that nodes get: one table for all sessions, and each difference encoded once.

use crate::calls::down;
use crate::limits::DIFFERENCES_KEPT;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use parking_lot::Mutex;
use pontoon_api::Resource as _;
use pontoon_api::Revision;
use pontoon_services::{
    Buckets, Difference, Digests, LocalEndpoints, Name, Service, Slice, Spec, Table,
};
use pontoon_state::{Change, DecodeError, Key, Object, Summary, View};
use pontoon_types::internal::traffic::{HEADLESS, SLICE_MANAGER};
use pontoon_wire::internal::node::v1::{self as wire, down::Message};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

pub(super) const SERVICES: &str = k8s_openapi::api::core::v1::Service::RESOURCE;
pub(super) const SLICES: &str = EndpointSlice::RESOURCE;
const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// The services of one round.
#[derive(Default)]
pub(super) struct Published {
    pub(super) revision: Revision,
    table: Table,
    /// Each service and then its slices, for agents that take whole objects.
    objects: OrdMap<Name, Arc<[Arc<Object>]>>,
    /// By the revision of the table that they start from.
    differences: Mutex<BTreeMap<Revision, Arc<OnceLock<Difference>>>>,
    buckets: OnceLock<Buckets>,
}

struct StoredSpec(Arc<Spec>);

struct StoredSlice(Arc<Slice>);

impl Summary for StoredSpec {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let spec = Spec::read(&object.json).map_err(|source| DecodeError {
            key: object.key.clone(),
            shape: "Service",
            source,
        })?;
        Ok(Self(Arc::new(spec)))
    }
}

impl Summary for StoredSlice {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        Ok(Self(Arc::new(Slice::of(
            &object.content::<EndpointSlice>()?,
        ))))
    }
}

/// The services that a change of a service or of a slice concerns.
pub(super) fn concerned_by(change: &Change) -> impl Iterator<Item = Name> {
    let versions = change.before.iter().chain(&change.after);
    versions.filter_map(|object| {
        let name = match &*object.key.resource {
            SERVICES => &object.key.name,
            _ => object.meta.labels.get(SERVICE_LABEL)?,
        };
        Some(Name::new(&object.key.namespace, name))
    })
}

/// Whether a change is of a slice, and takes no traffic from any endpoint.
pub(super) fn only_adds(change: &Change, view: &View) -> bool {
    let read = |slice: &Option<Arc<Object>>| match slice {
        Some(slice) => view.summary::<StoredSlice>(slice).map(|it| it.0.clone()),
        None => Ok(Arc::default()),
    };
    let object = change.object();
    object.key.is::<EndpointSlice>()
        && change
            .before
            .iter()
            .all(|it| it.meta.labels == object.meta.labels)
        && matches!([&change.before, &change.after].map(read), [Ok(was), Ok(is)] if was.is_kept_by(&is))
}

impl Published {
    /// With these services as the view has them.
    pub(super) fn next(self: &Arc<Self>, view: &View, changed: &BTreeSet<Name>) -> Arc<Self> {
        let (mut table, mut objects, mut differs) =
            (self.table.clone(), self.objects.clone(), false);
        for name in changed {
            let found = objects_of(view, name);
            if found.as_ref() == self.objects.get(name) {
                continue;
            }
            match found.as_deref().map(|it| read(view, it)).transpose() {
                Ok(service) => table.set(name, service),
                Err(error) => tracing::error!(%error, "nodes keep the last version of a service"),
            }
            match found {
                Some(found) => objects.insert(name.clone(), found),
                None => objects.remove(name),
            };
            differs = true;
        }
        if !differs {
            return self.clone();
        }
        Arc::new(Self {
            revision: view.revision(),
            table,
            objects,
            differences: Mutex::default(),
            buckets: OnceLock::new(),
        })
    }

    /// For an agent that has the table of `sent`.
    pub(super) fn difference(&self, sent: &Self, node: &str) -> Vec<wire::Down> {
        let mut differences = self.differences.lock();
        if differences.len() > DIFFERENCES_KEPT {
            differences.pop_first();
        }
        let cell = differences.entry(sent.revision).or_default().clone();
        drop(differences);
        let difference = cell.get_or_init(|| Difference::between(&sent.table, &self.table));
        self.messages(difference, node, &sent.table.local_to(node))
    }

    /// For an agent that has named its table by its digests.
    pub(super) fn catching_up(&self, digests: &Digests, node: &str) -> Vec<wire::Down> {
        let buckets = self.buckets.get_or_init(|| Buckets::of(&self.table));
        self.messages(
            &buckets.catching_up(digests),
            node,
            &LocalEndpoints::default(),
        )
    }

    fn messages(
        &self,
        difference: &Difference,
        node: &str,
        sent: &LocalEndpoints,
    ) -> Vec<wire::Down> {
        let messages = difference.messages(self.revision.0).map(|mut facts| {
            if !facts.more {
                (facts.entries).extend(self.table.local_to(node).change_from(sent));
            }
            down(Message::Facts(facts))
        });
        messages.collect()
    }

    /// For an agent that takes no differences: each changed service whole.
    pub(super) fn updates(&self, sent: &Self) -> impl Iterator<Item = wire::Down> {
        sent.objects.diff(&self.objects).map(|difference| {
            let (name, objects): (_, &[Arc<Object>]) = match difference {
                DiffItem::Add(name, objects)
                | DiffItem::Update {
                    new: (name, objects),
                    ..
                } => (name, objects),
                DiffItem::Remove(name, _) => (name, &[]),
            };
            let mut json = objects.iter().map(|object| object.json.clone());
            down(Message::Service(wire::ServiceUpdate {
                namespace: name.namespace().to_owned(),
                name: name.name().to_owned(),
                deleted: objects.is_empty(),
                service: json.next().unwrap_or_default(),
                slices: json.collect(),
                revision: self.revision.0,
            }))
        })
    }
}

pub(super) fn objects_of(view: &View, name: &Name) -> Option<Arc<[Arc<Object>]>> {
    let service = view.get(&Key::new(SERVICES, name.namespace(), name.name()))?;
    let slices = view.labelled(SLICES, Some(name.namespace()), SERVICE_LABEL, name.name());
    let slices = slices.filter(|it| !is_only_for_dns(it) || is_headless(service));
    Some(std::iter::once(service).chain(slices).cloned().collect())
}

/// On the controller's slices, the label only lags behind a service that has got a cluster IP.
fn is_only_for_dns(slice: &Object) -> bool {
    let (labels, (label, manager)) = (&slice.meta.labels, SLICE_MANAGER);
    labels.contains_key(HEADLESS) && labels.get(label).is_none_or(|it| &**it != manager)
}

fn is_headless(service: &Object) -> bool {
    let service = service.content::<k8s_openapi::api::core::v1::Service>();
    service.ok().and_then(|it| it.spec?.cluster_ip).as_deref() == Some("None")
}

fn read(view: &View, objects: &[Arc<Object>]) -> Result<Service, DecodeError> {
    let spec = view.summary::<StoredSpec>(&objects[0])?.0.clone();
    let slices = objects[1..].iter().map(|object| {
        let slice = view.summary::<StoredSlice>(object)?.0.clone();
        Ok((Box::from(&*object.key.name), slice))
    });
    Ok(Service::new(spec, slices.collect::<Result<_, _>>()?))
}
