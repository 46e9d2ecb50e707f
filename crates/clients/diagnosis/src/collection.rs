//! A list of objects with an index, so that a look at a few costs no pass over all.

use crate::{fields, node, routing};
use serde_json::Value;
use std::collections::HashMap;

pub(crate) const TEMPLATE_LABELS: &str = "/spec/template/metadata/labels";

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
    /// Jobs by their namespace and the name of their CronJob.
    RunOf(String, String),
    /// Nodes whose pods may not reach services.
    CutOff,
    /// Services that take a TCP port of an address, and events of nodes that could not open it.
    Port(u64),
}

#[derive(Debug)]
pub(crate) struct Collection {
    pub(crate) items: Vec<Value>,
    index: HashMap<Key, Vec<usize>>,
}

impl Collection {
    pub(crate) fn new(items: Vec<Value>) -> Self {
        let mut index: HashMap<Key, Vec<usize>> = HashMap::new();
        for (at, item) in items.iter().enumerate() {
            for key in keys(item) {
                index.entry(key).or_default().push(at);
            }
        }
        Self { items, index }
    }

    pub(crate) fn by<'a>(
        &'a self,
        key: &Key,
    ) -> impl ExactSizeIterator<Item = &'a Value> + use<'a> {
        let found = self.index.get(key).map_or(&[][..], Vec::as_slice);
        found.iter().map(|at| &self.items[*at])
    }
}

fn keys(object: &Value) -> Vec<Key> {
    let namespace = || fields::namespace(object).to_owned();
    let mut keys = vec![
        Key::Name(namespace(), fields::name(object).to_owned()),
        Key::Within(namespace()),
    ];
    let labels = fields::entries(object, "/metadata/labels").into_iter();
    keys.extend(
        labels.map(|(key, value)| Key::Label(namespace(), key.into(), fields::plain(value))),
    );
    for (key, value) in fields::entries(object, TEMPLATE_LABELS) {
        keys.push(Key::TemplateLabel(
            namespace(),
            key.into(),
            fields::plain(value),
        ));
    }
    match fields::text(object, "/kind") {
        "Event" => {
            let of = |field| fields::plain(&object["involvedObject"][field]);
            keys.push(Key::About(of("namespace"), of("name")));
            keys.extend(routing::unopened_port(object).map(Key::Port));
        }
        "Job"
            if let Some(owner) = fields::controller(object)
                && owner["kind"] == "CronJob" =>
        {
            keys.push(Key::RunOf(namespace(), fields::text(owner, "/name").into()));
        }
        "Service" => keys.extend(routing::taken_ports(object).map(Key::Port)),
        "Node" if node::is_cut_off(object) => keys.push(Key::CutOff),
        _ => {}
    }
    keys
}
