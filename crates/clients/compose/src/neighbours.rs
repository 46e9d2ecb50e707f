//! What stays in the cluster beside a project's next version, and holds its volumes or ports.

use crate::node::{Remark, Result};
use crate::render::{HOSTNAME_LABEL, PART_LABEL, WRITES_PATH};
use crate::running::{list, service, text, writes};
use crate::{Manifests, Model, PROJECT_LABEL, units::label};
use serde_json::Value;
use std::collections::BTreeSet;

fn namespace(object: &Value) -> &str {
    text(object, "/metadata/namespace")
}

fn labelled<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object.pointer("/metadata/labels")?[key].as_str()
}

/// The words for an object in a command.
fn named(object: &Value) -> String {
    format!(
        "-n {} {}/{}",
        namespace(object),
        text(object, "/kind").to_lowercase(),
        text(object, "/metadata/name")
    )
}

fn is_at_rest(workload: &Value) -> bool {
    let ends =
        |it: &Value| it["status"] == "True" && matches!(text(it, "/type"), "Complete" | "Failed");
    workload["spec"]["replicas"] == 0 || list(workload, "/status/conditions").iter().any(ends)
}

fn share_data(old: &Value, new: &Value) -> bool {
    let [a, b] = [old, new].map(|it| {
        it.pointer("/spec/template/spec/nodeSelector")?
            .get(HOSTNAME_LABEL)
    });
    writes(old)
        .filter(|key| writes(new).any(|it| it == *key))
        .any(|key| {
            if key.starts_with(WRITES_PATH) {
                a.zip(b).is_none_or(|(a, b)| a == b)
            } else {
                namespace(old) == namespace(new)
            }
        })
}

fn published(service: &Value) -> impl Iterator<Item = (String, u64)> {
    let ports = list(service, "/spec/ports").iter();
    ports
        .filter(|_| text(service, "/spec/type") == "LoadBalancer")
        .filter_map(|it| Some((text(it, "/protocol").to_owned(), it["port"].as_u64()?)))
}

fn addresses(service: &Value) -> &[Value] {
    list(service, "/status/loadBalancer/ingress")
}

impl Manifests {
    /// Compares the project with the cluster's workloads, Services and Nodes, and gives warnings.
    ///
    /// # Errors
    /// When a service would wait for ever for a volume or a port.
    pub fn fit_among(
        &self,
        model: &Model,
        cluster: &[Value],
        prunes: bool,
    ) -> Result<BTreeSet<Remark>> {
        let mut warnings = BTreeSet::new();
        let nodes = Vec::from_iter(
            cluster
                .iter()
                .flat_map(|it| list(it, "/status/addresses"))
                .map(|it| &it["address"]),
        );
        let serving = cluster
            .iter()
            .filter(|it| self.replaces(it) && !addresses(it).is_empty());
        let held = BTreeSet::from_iter(serving.flat_map(published));
        for old in cluster {
            let is_orphan = self.siblings(old).next().is_some();
            if self.replaces(old) || is_orphan && prunes {
                continue;
            }
            let (who, cure) = match labelled(old, PART_LABEL).filter(|_| is_orphan) {
                Some(name) if model.inactive.iter().any(|it| label(it) == name) => (
                    format!("the service {name}, whose profile is not active,"),
                    "Add its --profile, or --prune to remove it".to_owned(),
                ),
                Some(name) => (
                    format!("the service {name}, which has left the file,"),
                    "Add --prune to remove it".to_owned(),
                ),
                None => (
                    format!(
                        "{} in the namespace {}",
                        text(old, "/metadata/name"),
                        namespace(old)
                    ),
                    format!("Use another, or first run: pontoon delete {}", named(old)),
                ),
            };
            if !is_at_rest(old)
                && let Some((new, at)) = self.objects.iter().find(|it| share_data(old, &it.0))
            {
                let name = service(new).unwrap_or_default();
                return Err(at.says(format!(
                    "{name} cannot start while {who} writes to the same volume. {cure}"
                )));
            }
            for port in published(old).filter(|it| !held.contains(it)) {
                let Some(at) = self.ports.get(&port) else {
                    continue;
                };
                let remark = at.says(format!("{who} also publishes port {}. {cure}", port.1));
                // With an address from a pool, each has its own ports.
                if addresses(old).iter().any(|it| nodes.contains(&&it["ip"])) {
                    return Err(remark);
                }
                if addresses(old).is_empty() || nodes.is_empty() {
                    warnings.insert(remark);
                }
            }
            if is_orphan && service(old).is_some() {
                warnings.insert(
                    model
                        .root
                        .at
                        .says(format!("{who} stays in the cluster. {cure}")),
                );
            }
        }
        Ok(warnings)
    }

    /// The new objects, if `old` is of their project.
    fn siblings<'a>(&'a self, old: &'a Value) -> impl Iterator<Item = &'a Value> {
        let project = labelled(old, PROJECT_LABEL);
        self.objects.iter().map(|it| &it.0).filter(move |it| {
            project.is_some()
                && labelled(it, PROJECT_LABEL) == project
                && namespace(it) == namespace(old)
        })
    }

    /// Whether an apply changes or deletes `old`, also without `--prune`.
    fn replaces(&self, old: &Value) -> bool {
        let part = labelled(old, PART_LABEL);
        self.siblings(old)
            .any(|it| part.is_some() && labelled(it, PART_LABEL) == part || named(it) == named(old))
    }
}
