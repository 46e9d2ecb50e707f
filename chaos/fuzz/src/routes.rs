//! Ingresses with their annotations, and the objects of Gateway API.

use crate::{source, texts};
use bytes::Bytes;
use pontoon_api::decode;
use pontoon_routes::{Compiled, Query, Store, ingress_warnings};
use serde_json::{Value, json};

struct Objects(Vec<(Value, Bytes)>);

impl Store for Objects {
    fn answer(&self, query: &Query) -> Vec<Bytes> {
        let found = self.0.iter().filter(|(object, _)| {
            let metadata = &object["metadata"];
            let (kind, fits) = match query {
                Query::All(kind) => (kind, true),
                Query::One(kind, namespace, name) => (
                    kind,
                    metadata["namespace"] == *namespace && metadata["name"] == *name,
                ),
                Query::Labelled(kind, _, label) => (kind, metadata["labels"][label] == "true"),
            };
            fits && object["kind"] == format!("{kind:?}")
        });
        found.map(|(_, json)| json.clone()).collect()
    }
}

/// The input is an array of objects. Every node must be able to read the table that they give.
pub(crate) fn check(input: &[u8]) -> bool {
    let Ok(objects) = serde_json::from_slice::<Vec<Value>>(input) else {
        return false;
    };
    let stored = |object: &Value| (object.clone(), object.to_string().into());
    let store = Objects(objects.iter().map(stored).collect());
    for ingress in objects.iter().filter(|object| object["kind"] == "Ingress") {
        let _ = ingress_warnings(&store, ingress);
    }
    let compiled = Compiled::of(&store, None);
    for entry in pontoon_routes::internal::table(&compiled).values() {
        let sent = serde_json::to_vec(entry).expect("an entry is JSON");
        serde_json::from_slice::<pontoon_routes::internal::Entry>(&sent).expect("a node reads it");
    }
    !compiled.entries.is_empty()
}

/// The objects of each scripted case of the crate `routes`.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for file in ["ingress", "gateway", "gateway-http"] {
        let script = source(&format!("crates/kube/routes/testdata/{file}.txt"))
            .replace("\n  ", " ")
            .replace("nginx/", "nginx.ingress.kubernetes.io/");
        let cases: Vec<&str> = script.split("\n## ").collect();
        for case in &cases[1..] {
            let lines = cases[0].lines().chain(case.lines());
            seeds.push(lines.filter_map(object).collect::<Value>());
        }
    }
    texts(seeds)
}

fn object(line: &str) -> Option<Value> {
    let (kind, rest) = line.split_once(' ')?;
    let (name, yaml) = rest.split_once(' ')?;
    let (namespace, name) = name.split_once('/').unwrap_or(("default", name));
    let mut spec = decode::yaml(yaml.as_bytes()).ok()?.value;
    let metadata = spec.as_object_mut()?.remove("metadata");
    let mut object = json!({"kind": kind, "metadata": metadata, "spec": spec});
    object["metadata"]["name"] = name.into();
    if !kind.ends_with("Class") && kind != "Namespace" {
        object["metadata"]["namespace"] = namespace.into();
    }
    Some(object)
}
