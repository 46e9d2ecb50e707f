//! Worlds that follow from others: by a change, or by the plans of one controller.

use super::{World, key_at, key_of, object};
use pontoon_api::kinds;
use pontoon_controllers::{Controller, Intent};
use pontoon_state::Key;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A valid workload called `w`, with these members in its spec and with its defaults.
pub fn workload(kind: &str, spec: Value) -> Value {
    let mut template = json!({"metadata": {"labels": {"app": "w"}}, "spec": {"containers": [{"name": "c", "image": "first"}]}});
    let is_batch = kind.ends_with("Job");
    template["spec"]["restartPolicy"] = if is_batch { "Never" } else { "Always" }.into();
    let version = if is_batch { "batch/v1" } else { "apps/v1" };
    let mut workload = object(version, kind, "w", json!({"uid": "w"}));
    workload["spec"] = match kind {
        "Job" => json!({"template": template}),
        "CronJob" => json!({"jobTemplate": {"spec": {"template": template}}}),
        _ => json!({"template": template, "selector": {"matchLabels": {"app": "w"}}}),
    };
    ask(spec)(&mut workload);
    kinds::by_kind(version, kind)
        .unwrap()
        .create(workload)
        .unwrap()
        .object
}

/// Sets these members of a spec.
pub fn ask(spec: Value) -> impl Fn(&mut Value) {
    move |object| {
        object["spec"]
            .as_object_mut()
            .unwrap()
            .extend(spec.as_object().unwrap().clone())
    }
}

impl World {
    pub fn get(&self, key: &str) -> Value {
        self.stored(key).unwrap().value().unwrap()
    }

    pub fn names(&self, resource: &str) -> Vec<String> {
        self.view
            .list(resource, None)
            .map(|object| object.key.name.to_string())
            .collect()
    }

    /// With every object of a resource changed.
    pub fn changed(&self, resource: &str, change: impl Fn(&mut Value)) -> Self {
        let mut objects = self.objects();
        objects
            .iter_mut()
            .filter(|(key, _)| *key.resource == *resource)
            .for_each(|(_, object)| change(object));
        Self::of(objects.into_values())
    }

    /// After a controller has done all that it wants about a key. What it deletes is gone at once.
    pub fn settled(mut self, controller: &dyn Controller, key: &str) -> Self {
        for _ in 0..20 {
            let plan = self.in_context(16, |it| controller.plan(&self.view, &key_at(key), it));
            let writes = plan.unwrap().writes;
            if writes.is_empty() {
                return self;
            }
            let mut objects = self.objects();
            for write in writes {
                match write {
                    Intent::Create(object) => create(&mut objects, object),
                    Intent::Update { base, object, .. } => {
                        _ = objects.insert(base.key.clone(), object)
                    }
                    Intent::Delete { base, .. } => _ = objects.remove(&base.key),
                    Intent::Unchanged(_) => {}
                    other => panic!("{other:?} is not played"),
                }
            }
            self = Self::of(objects.into_values());
        }
        panic!("no end: {:?}", self.writes(controller, key));
    }

    fn objects(&self) -> BTreeMap<Key, Value> {
        let objects = self
            .view
            .iter()
            .filter(|object| &*object.key.resource != "namespaces");
        objects
            .map(|object| (object.key.clone(), object.value().unwrap()))
            .collect()
    }
}

/// Generated names rise, so that the older pod is the first.
fn create(objects: &mut BTreeMap<Key, Value>, mut object: Value) {
    let metadata = &mut object["metadata"];
    if metadata["name"].is_null() {
        let stem = metadata["generateName"].as_str().unwrap();
        let last = objects
            .keys()
            .rev()
            .filter(|key| &*key.resource == "pods")
            .find_map(|key| key.name.strip_prefix(stem));
        metadata["name"] = format!(
            "{stem}{:05}",
            last.map_or(0, |last| last.parse::<u32>().unwrap() + 1)
        )
        .into();
    }
    assert_eq!(objects.insert(key_of(&object), object), None);
}
