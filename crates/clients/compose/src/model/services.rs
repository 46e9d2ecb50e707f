//! The services of a project as commands name them, and the objects of each.

use super::{Model, one_off::ONE_OFF_LABEL};
use crate::node::{Node, Result};
use crate::object::{Metadata, Object};
use crate::render::{PART_LABEL, SERVICE_LABEL};
use crate::resume::START_AFTER;
use crate::units::label;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A project's services by their DNS labels.
#[derive(Debug, Default)]
pub struct ServiceGraph(BTreeMap<String, Service>);

#[derive(Debug, Default)]
struct Service {
    key: String,
    is_active: bool,
    needs: BTreeSet<String>,
    restarts_with: BTreeSet<String>,
}

impl Model {
    /// The `image` of each active service that has one.
    #[doc(hidden)]
    pub fn images(&self) -> impl Iterator<Item = &str> {
        let services = self.root.entries("services");
        services.filter_map(|it| it.1.get("image")?.scalar())
    }

    /// Whether the service with this name in the file has `build`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_built(&self, service: &str) -> bool {
        let service = self.root.member("services", service);
        service.is_some_and(|it| it.get("build").is_some())
    }

    /// A key with a single value, such as `pull_policy`, of the service with this name in the file.
    #[doc(hidden)]
    #[must_use]
    pub fn setting(&self, service: &str, key: &str) -> Option<&str> {
        self.root.member("services", service)?.get(key)?.scalar()
    }
}

impl ServiceGraph {
    /// Those of the files, also of inactive profiles.
    #[must_use]
    pub fn of(model: &Model) -> Self {
        let inactive = model.inactive.iter().map(|key| Service {
            key: key.clone(),
            ..Service::default()
        });
        let active = model
            .root
            .entries("services")
            .map(|(key, node)| Service::of(key, node));
        Self(
            inactive
                .chain(active)
                .map(|it| (label(&it.key), it))
                .collect(),
        )
    }

    /// Those that objects of the cluster belong to.
    pub fn of_objects<'a>(objects: impl Iterator<Item = &'a Value>) -> Self {
        let objects =
            Vec::from_iter(objects.filter_map(|it| Some((service_of(it)?, Object::of(it)))));
        let names = BTreeMap::from_iter(objects.iter().map(|(service, object)| {
            let (kind, name) = (object.kind.to_lowercase(), object.metadata.name);
            (format!("{kind}/{name}"), *service)
        }));
        let services = objects.into_iter().map(|(name, object)| {
            let conditions = object.metadata.annotations.get(START_AFTER);
            let needs = conditions
                .unwrap_or_default()
                .split(',')
                .filter_map(|it| names.get(it.split_once('=')?.0).copied());
            let service = Service {
                key: name.to_owned(),
                is_active: true,
                needs: needs.map(str::to_owned).collect(),
                ..Service::default()
            };
            (name.to_owned(), service)
        });
        Self(services.collect())
    }

    /// The labels of the services with these keys, or without keys of all active ones.
    ///
    /// # Errors
    /// The key that names no service.
    pub fn choose<'a>(&self, keys: &'a [String]) -> std::result::Result<BTreeSet<String>, &'a str> {
        if keys.is_empty() {
            return Ok(self
                .0
                .iter()
                .filter(|it| it.1.is_active)
                .map(|it| it.0.clone())
                .collect());
        }
        keys.iter()
            .map(|key| {
                Some(label(key))
                    .filter(|it| self.has(it))
                    .ok_or(key.as_str())
            })
            .collect()
    }

    /// Whether a service has this label.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// A service's name as the file spells it.
    #[must_use]
    pub fn key<'a>(&'a self, name: &'a str) -> &'a str {
        self.0.get(name).map_or(name, |it| it.key.as_str())
    }

    /// The keys of all services.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.0.values().map(|it| it.key.as_str())
    }

    /// Adds the active services that the chosen ones need, also through others.
    pub fn add_dependencies(&self, chosen: &mut BTreeSet<String>) {
        let mut open = Vec::from_iter(chosen.iter().cloned());
        while let Some(name) = open.pop() {
            for other in self.needs(&name) {
                if self.0.get(other).is_some_and(|it| it.is_active) && chosen.insert(other.clone())
                {
                    open.push(other.clone());
                }
            }
        }
    }

    /// Adds the services that restart with the chosen ones.
    pub fn add_restarted(&self, chosen: &mut BTreeSet<String>) {
        for name in self.stop_order().into_iter().rev().flatten() {
            if !self.0[&name].restarts_with.is_disjoint(chosen) {
                chosen.insert(name);
            }
        }
    }

    /// Groups that stop together, each before those that it needs. A cycle stops last.
    #[must_use]
    pub fn stop_order(&self) -> Vec<BTreeSet<String>> {
        let mut users = BTreeMap::from_iter(self.0.keys().map(|it| (it, 0_usize)));
        for needed in self.0.values().flat_map(|it| &it.needs) {
            users.entry(needed).and_modify(|count| *count += 1);
        }
        let mut next = BTreeSet::from_iter(
            users
                .iter()
                .filter(|it| *it.1 == 0)
                .map(|it| (*it.0).clone()),
        );
        let mut groups = Vec::new();
        while !next.is_empty() {
            let group = std::mem::take(&mut next);
            for needed in group.iter().flat_map(|it| self.needs(it)) {
                if let Some(count) = users.get_mut(needed) {
                    *count -= 1;
                    next.extend((*count == 0).then(|| needed.clone()));
                }
            }
            groups.push(group);
        }
        next.extend(
            users
                .into_iter()
                .filter(|it| it.1 > 0)
                .map(|it| it.0.clone()),
        );
        groups.extend(Some(next).filter(|it| !it.is_empty()));
        groups
    }

    fn needs<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a String> + use<'a> {
        self.0.get(name).into_iter().flat_map(|it| &it.needs)
    }
}

impl Service {
    fn of(key: &str, node: &Node) -> Self {
        let linked = node.items("links").iter().chain(node.items("volumes_from"));
        let mut needs = BTreeSet::from_iter(
            linked
                .filter_map(|it| it.scalar()?.split(':').next())
                .map(label),
        );
        let host = node
            .word("network_mode")
            .ok()
            .and_then(|it| it.strip_prefix("service:"));
        let mut restarts_with = BTreeSet::from_iter(host.map(label));
        needs.extend(host.map(label));
        for (other, dependency) in node.entries("depends_on") {
            needs.insert(label(other));
            if dependency.flag("restart") == Ok(true) {
                restarts_with.insert(label(other));
            }
        }
        Self {
            key: key.to_owned(),
            is_active: true,
            needs,
            restarts_with,
        }
    }
}

/// The DNS label of the service that an object or a pod belongs to.
#[must_use]
pub fn service_of(object: &Value) -> Option<&str> {
    let labels = Metadata::of(object).labels;
    [ONE_OFF_LABEL, PART_LABEL, SERVICE_LABEL]
        .into_iter()
        .find_map(|it| labels.get(it))
}

/// The label selector for the workload and the pods of the service with this key.
#[must_use]
pub fn service_selector(key: &str) -> String {
    format!("{SERVICE_LABEL}={}", label(key))
}

/// The kind and name of each Secret and PVC that a pod, a workload or an Ingress uses.
#[must_use]
pub fn used_by(object: &Value) -> BTreeSet<(&'static str, String)> {
    let mut used = BTreeSet::new();
    references(&mut object["spec"].clone(), &mut |kind, name| {
        used.insert((kind, name.clone()));
    });
    let annotations = Metadata::of(object).annotations;
    for key in annotations.keys() {
        if key.ends_with("/auth-secret") {
            used.extend(annotations.get(key).map(|it| ("Secret", it.to_owned())));
        }
    }
    used
}

/// Whether an object is a Secret or a PVC, and none of `used`.
#[must_use]
pub fn is_unused(object: &Value, used: &BTreeSet<(&'static str, String)>) -> bool {
    let object = Object::of(object);
    let name = object.metadata.name;
    ["Secret", "PersistentVolumeClaim"]
        .into_iter()
        .any(|kind| object.kind == kind && !used.contains(&(kind, name.to_owned())))
}

pub(super) fn references(spec: &mut Value, visit: &mut dyn FnMut(&'static str, &mut String)) {
    for (kind, pointer) in [
        ("Secret", "/secretKeyRef/name"),
        ("Secret", "/secret/name"),
        ("Secret", "/secret/secretName"),
        ("PersistentVolumeClaim", "/persistentVolumeClaim/claimName"),
    ] {
        if let Some(Value::String(name)) = spec.pointer_mut(pointer) {
            visit(kind, name);
        }
    }
    match spec {
        Value::Array(items) => items.iter_mut().for_each(|it| references(it, visit)),
        Value::Object(fields) => fields.values_mut().for_each(|it| references(it, visit)),
        _ => {}
    }
}

pub(super) fn scale(root: &mut Node, counts: &[(String, u16)]) -> Result<()> {
    for (key, count) in counts {
        let Some(service) = root.get_mut("services").and_then(|it| it.get_mut(key)) else {
            return root.refuse(format!("--scale names {key}, which is not a service"));
        };
        if let Some(deploy) = service.get_mut("deploy") {
            deploy.take("replicas");
        }
        service.set("scale", service.at.text(count.to_string()));
    }
    Ok(())
}
