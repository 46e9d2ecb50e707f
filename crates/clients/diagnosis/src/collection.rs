//! A list of objects with an index, so that a look at a few costs no pass over all.

use crate::{
    batch, claim,
    lookup::equalities,
    object::{Body, Kind, Object, Text as _},
    routing,
    service::demand,
};
use pontoon_api::volume::PROVISIONED_BY;
use std::collections::HashMap;

/// What objects are looked up by.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    /// A namespace and a name.
    Name(String, String),
    /// A namespace.
    Within(String),
    /// A namespace, a label and its value.
    Label(String, String, String),
    /// The same, of the pods that a workload makes.
    TemplateLabel(String, String, String),
    /// Events by the namespace and name of their object.
    About(String, String),
    /// The scheduler's Events of preemption, by a namespace and the name of the victim's controller.
    PreemptedOf(String, String),
    /// Jobs by their namespace and the name of their CronJob.
    RunOf(String, String),
    /// Complete Jobs by their namespace and their name without the number of the run.
    SuccessOf(String, String),
    /// Pods by their namespace and the name of a PVC.
    UserOf(String, String),
    /// Volumes that no provisioner made, by their class.
    HandMade(String),
    /// Released volumes, by the namespace and name of their former PVC.
    FormerOf(String, String),
    /// Routes by a namespace, a Service, and the name or number of its port.
    Backend(String, String, String),
    /// Services by their namespace, and one label and value of their selector.
    Selecting(String, String, String),
    /// Nodes whose pods may not reach services.
    CutOff,
    /// Services that take a TCP port of an address, and events of nodes that could not open it.
    Port(i32),
    /// Services by a cluster IP.
    ClusterIp(String),
    /// Services of any namespace by their name.
    ServiceName(String),
    /// Objects that do not fit their kind.
    Unreadable,
}

#[derive(Debug)]
pub(crate) struct Collection {
    pub(crate) items: Vec<Object>,
    index: HashMap<Key, Vec<usize>>,
}

impl Collection {
    pub(crate) fn new(mut items: Vec<Object>) -> Self {
        items.retain(|it| !matches!(&it.0, Body::Event(event) if event.is_out_of_scope()));
        let mut index: HashMap<Key, Vec<usize>> = HashMap::new();
        for (at, item) in items.iter().enumerate() {
            for key in keys(item) {
                index.entry(key).or_default().push(at);
            }
        }
        Self { items, index }
    }

    pub(crate) fn objects<'a>(
        &'a self,
        key: &Key,
    ) -> impl ExactSizeIterator<Item = &'a Object> + use<'a> {
        let found = self.index.get(key).map_or(&[][..], Vec::as_slice);
        found.iter().map(|at| &self.items[*at])
    }

    pub(crate) fn by<'a, K: Kind>(&'a self, key: &Key) -> impl Iterator<Item = &'a K> + use<'a, K> {
        self.objects(key).filter_map(K::of)
    }

    pub(crate) fn named<K: Kind>(&self, namespace: &str, name: &str) -> Option<&K> {
        self.by(&Key::Name(namespace.into(), name.into())).next()
    }

    pub(crate) fn iter<K: Kind>(&self) -> impl Iterator<Item = &K> {
        self.items.iter().filter_map(K::of)
    }
}

fn keys(object: &Object) -> Vec<Key> {
    let head = object.head();
    let namespace = || head.namespace.clone();
    let mut keys = vec![
        Key::Name(namespace(), head.name.clone()),
        Key::Within(namespace()),
    ];
    if let Body::Service(service) = &object.0 {
        let others = service.spec.cluster_ips.iter().flatten().skip(1);
        let addresses = service.spec.cluster_ip.iter().chain(others);
        keys.extend(addresses.cloned().map(Key::ClusterIp));
        keys.push(Key::ServiceName(head.name.clone()));
    }
    for (key, value) in &head.labels {
        keys.push(Key::Label(namespace(), key.into(), value.into()));
    }
    for (key, value) in object.template_labels().into_iter().flatten() {
        keys.push(Key::TemplateLabel(namespace(), key.into(), value.into()));
    }
    keys.extend(demand::backend_keys(object));
    if matches!(object.0, Body::Service(_))
        && let Some((label, value)) = equalities(&head.selector).next()
    {
        keys.push(Key::Selecting(namespace(), label.into(), value.into()));
    }
    match &object.0 {
        Body::Event(event) => {
            let about = &event.spec.involved_object;
            keys.push(Key::About(
                about.namespace.text().into(),
                about.name.text().into(),
            ));
            if event.is_trusted()
                && event.has_reason("Preempted")
                && let Some((owner, _)) = about.name.text().rsplit_once('-')
            {
                keys.push(Key::PreemptedOf(namespace(), owner.into()));
            }
            keys.extend(routing::unopened_port(event).map(Key::Port));
        }
        Body::Pod(pod) => keys.extend(claim::names(pod).map(|it| Key::UserOf(namespace(), it))),
        Body::PersistentVolume(it) if it.annotation(PROVISIONED_BY).is_none() => {
            keys.push(Key::HandMade(it.spec.storage_class_name.text().into()));
        }
        Body::PersistentVolume(it) if it.status.phase.text() == "Released" => {
            let former = it.spec.claim_ref.as_ref();
            keys.extend(
                former.map(|it| Key::FormerOf(it.namespace.text().into(), it.name.text().into())),
            );
        }
        Body::Job(job) => {
            keys.extend(
                job.holds("Complete")
                    .map(|_| Key::SuccessOf(namespace(), batch::series(job).into())),
            );
            let owner = job.controller().filter(|it| it.kind == "CronJob");
            keys.extend(owner.map(|it| Key::RunOf(namespace(), it.name.clone())));
        }
        Body::Service(service) => keys.extend(routing::taken_ports(service).map(Key::Port)),
        Body::Node(node) if node.is_cut_off() => keys.push(Key::CutOff),
        Body::Unreadable(_) => keys.push(Key::Unreadable),
        _ => {}
    }
    keys
}
