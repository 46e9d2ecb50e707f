//! `compose run`: one pod with the settings of a service.
//!
//! The pod runs beside the service and changes nothing of it. It gets none of its traffic, and has
//! its own Secrets, network policy and anonymous volumes.

use super::Model;
use super::own_volumes::anonymous_volumes;
use super::services::{references, service_of, used_by};
use crate::budget::Budget;
use crate::limits::LOADED_PER_BYTE;
use crate::long_form::Origin;
use crate::merge::{merge, settle};
use crate::node::{Content, Node, Place, Result};
use crate::object::{Metadata, Object};
use crate::render::{
    PROJECT_LABEL, SERVICE_LABEL, WRITER_LABEL, WRITES_BESIDE, WRITES_CLAIM, WRITES_PATH,
};
use crate::units::{digest, label};
use crate::{Machine, Manifests};
use pontoon_types::internal::{
    container_dns::NAMES, restart::RESTART, traffic::SHARE_NETWORK,
    volume_annotations::REPLICA_VOLUMES,
};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Marks the objects of a run. Its value is the service's DNS label.
pub const ONE_OFF_LABEL: &str = "compose.pontoon/one-off";

/// What the command line changes of a service, in the short forms of a file.
#[derive(Debug, Clone, Default)]
pub struct OneOff {
    /// The service's key.
    pub service: String,
    /// The pod's name.
    pub name: Option<String>,
    /// Differs for each run, and so makes a name.
    pub nonce: String,
    /// What relative paths count from.
    pub directory: PathBuf,
    /// Keys with one value, such as `user`.
    pub values: Vec<(&'static str, String)>,
    /// Keys with a list, such as `volumes`. They merge as an override file does.
    pub lists: Vec<(&'static str, Vec<String>)>,
    /// Whether the service's own ports are published.
    pub has_service_ports: bool,
}

/// The objects of a run.
#[derive(Debug)]
pub struct OneOffObjects {
    /// The pod.
    pub pod: (Value, Place),
    /// What lives as long as the pod.
    pub own: Vec<(Value, Place)>,
    /// The project's PVCs that the pod mounts.
    pub claims: Vec<(Value, Place)>,
}

impl OneOff {
    /// Stands for the file in remarks about these values.
    pub const SOURCE: &str = "the command line";

    /// Lays the command line over the service.
    ///
    /// # Errors
    /// A value that a file could not have either.
    pub fn change(&self, machine: &dyn Machine, model: &mut Model) -> Result<()> {
        let at = Place::new(Self::SOURCE, 1);
        let mut over = at.fields(&[]);
        for (key, value) in &self.values {
            over.set(key, at.text(value));
        }
        for (key, items) in self.lists.iter().filter(|it| !it.1.is_empty()) {
            over.set(
                key,
                at.node(Content::List(items.iter().map(|it| at.text(it)).collect())),
            );
        }
        let budget = Budget::new(0, LOADED_PER_BYTE, model.most_bytes);
        let origin = Origin {
            directory: &self.directory,
            home: machine.variable("HOME"),
            budget: &budget,
        };
        over.entries_mut()
            .try_for_each(|(key, it)| origin.attribute(key, it))?;
        if let Some(variables) = over.get_mut("environment").and_then(Node::map_mut) {
            for (name, node) in variables.iter_mut() {
                node.is_private = true;
                if node.is_null() {
                    node.content = machine.variable(name).map_or(Content::Null, Content::Text);
                }
            }
            variables.retain(|_, it| !it.is_null());
        }
        let mut services = model
            .root
            .get_mut("services")
            .into_iter()
            .flat_map(Node::entries_mut);
        let (_, own) = services
            .find(|it| label(it.0) == label(&self.service))
            .ok_or_else(|| self.unknown())?;
        if !self.has_service_ports {
            own.take("ports");
        }
        // Routes lead to the service only.
        own.take("labels");
        own.take("x-pontoon");
        if over.get("entrypoint").is_some() {
            own.take("command");
        }
        merge(own, over, "");
        settle(own, "");
        Ok(())
    }

    /// Takes the objects from the manifests of a model that was [changed](Self::change).
    ///
    /// # Errors
    /// When they lack the service.
    pub fn objects(&self, manifests: &Manifests) -> Result<OneOffObjects> {
        let (part, all) = (label(&self.service), &manifests.objects);
        let name = self
            .name
            .as_deref()
            .map_or_else(|| format!("{part:.30}-run-{}", digest(&self.nonce)), label);
        let (workload, at) = all
            .iter()
            .find(|it| Object::of(&it.0).service() == Some(part.as_str()))
            .ok_or_else(|| self.unknown())?;
        let mut pod = pod(workload, &name, &part);
        let project = Metadata::of(&pod).labels.get(PROJECT_LABEL);
        let labels = json!({PROJECT_LABEL: project, ONE_OFF_LABEL: part});
        let renamed = |old: &str| format!("{name}-{}", digest(&format!("{old} {}", self.nonce)));
        let used = used_by(&pod);
        let (mut own, mut claims, mut secrets) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (object, line) in all {
            let Object {
                kind,
                metadata,
                spec,
                ..
            } = Object::of(object);
            let old = metadata.name;
            let is_used = |kind: &'static str| used.contains(&(kind, old.to_owned()));
            let is_part = service_of(object) == Some(part.as_str());
            let is_published = matches!(spec.r#type, "LoadBalancer" | "NodePort");
            let mut copy = object.clone();
            match kind {
                "PersistentVolumeClaim" if is_used("PersistentVolumeClaim") => {
                    claims.push((copy, line.clone()));
                    continue;
                }
                "Secret" if is_used("Secret") => {
                    secrets.insert(old);
                }
                "NetworkPolicy" if is_part => {
                    copy["spec"]["podSelector"]["matchLabels"][SERVICE_LABEL] = json!(name)
                }
                "Service" if is_part && is_published => {
                    copy["spec"]["selector"][SERVICE_LABEL] = json!(name)
                }
                _ => continue,
            }
            copy["metadata"]["name"] = json!(renamed(old));
            copy["metadata"]["labels"] = labels.clone();
            own.push((copy, line.clone()));
        }
        references(&mut pod["spec"], &mut |kind, secret| {
            if kind == "Secret" && secrets.contains(secret.as_str()) {
                *secret = renamed(secret.as_str());
            }
        });
        Ok(OneOffObjects {
            pod: (pod, at.clone()),
            own,
            claims,
        })
    }

    fn unknown(&self) -> crate::Remark {
        Place::new(Self::SOURCE, 1).says(format!("no such service: {}", self.service))
    }
}

fn pod(json: &Value, name: &str, service: &str) -> Value {
    let workload = Object::of(json);
    let template = &workload.spec.template;
    let is_of_writer = |key: &str| {
        [WRITES_CLAIM, WRITES_PATH, WRITES_BESIDE, WRITER_LABEL]
            .into_iter()
            .any(|it| key.starts_with(it))
    };
    let mut labels = template.metadata.labels.to_map();
    labels.retain(|key, _| !is_of_writer(key));
    labels.extend([(SERVICE_LABEL, name), (ONE_OFF_LABEL, service)]);
    let mut annotations = template.metadata.annotations.to_map();
    annotations.retain(|key, _| ![RESTART, SHARE_NETWORK, REPLICA_VOLUMES].contains(key));
    // The service's name must lead to the service, as in `run db psql -h db`.
    annotations.entry(NAMES).and_modify(|it| *it = name);
    let metadata = json!({
        "name": name, "namespace": workload.metadata.namespace,
        "labels": labels, "annotations": annotations,
    });
    let mut spec = json["spec"]["template"]["spec"].clone();
    if template.spec.hostname == Some(service) {
        remove(&mut spec, "", "hostname");
    }
    let anonymous = anonymous_volumes(template);
    for (position, volume) in template.spec.volumes.iter().enumerate() {
        if anonymous.contains(volume.name) {
            spec["volumes"][position] = json!({"name": volume.name, "emptyDir": {}});
        }
    }
    remove(&mut spec, "/affinity", "podAntiAffinity");
    for probe in ["readinessProbe", "startupProbe"] {
        remove(&mut spec, "/containers/0", probe);
    }
    spec["restartPolicy"] = json!("Never");
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

fn remove(parent: &mut Value, pointer: &str, key: &str) -> Option<Value> {
    parent.pointer_mut(pointer)?.as_object_mut()?.remove(key)
}
