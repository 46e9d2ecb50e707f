//! `depends_on`, and the dependencies that other keys imply.

use super::{Draft, Renderer};
use crate::node::{Node, Result};
use crate::resume::START_AFTER;
use std::collections::BTreeMap;

pub(super) const COMPLETED: &str = "service_completed_successfully";

impl<'a> Renderer<'a> {
    /// The active services that one needs, each with the line that says so.
    fn dependencies(&self, service: &'a Node) -> Result<BTreeMap<&'a str, &'a Node>> {
        let mut all = BTreeMap::new();
        for link in service
            .items("links")
            .iter()
            .chain(service.items("volumes_from"))
        {
            all.insert(link.text()?.split(':').next().unwrap_or_default(), link);
        }
        if let Some(mode) = service.get("network_mode")
            && let Some(name) = mode.text()?.strip_prefix("service:")
        {
            all.insert(name, mode);
        }
        for (name, node) in service.entries("depends_on") {
            if node.is_required()? || self.defined("services", name, node).is_ok() {
                all.insert(name, node);
            }
        }
        for (name, node) in &all {
            if self.model.inactive.contains(*name) {
                return node.refuse(format!(
                    "the service {name} is in no active profile; add --profile"
                ));
            }
            self.defined("services", name, node)?;
        }
        Ok(all)
    }

    /// Docker goes on when such a dependency fails. A pod keeps waiting.
    pub(super) fn warn_of_optional_dependencies(&mut self, service: &'a Node) -> Result<()> {
        for (name, node) in service.entries("depends_on") {
            if !node.is_required()? && self.defined("services", name, node).is_ok() {
                self.warn(node, format!("required: false counts only while {name} is in no active profile; this service waits for it, also if it fails"));
            }
        }
        Ok(())
    }

    /// All services, each after those that it needs.
    pub(super) fn start_order(&self) -> Result<Vec<(&'a str, &'a Node)>> {
        let (mut waiting, mut order) = (BTreeMap::new(), Vec::new());
        for (key, service) in self.services() {
            waiting.insert(key.as_str(), (service, self.dependencies(service)?));
        }
        // A depth-first search. Each step of the path keeps the dependencies that it has not tried.
        while let Some(first) = waiting.pop_first() {
            let (mut depths, mut path) = (BTreeMap::from([(first.0, 0_usize)]), vec![first]);
            while let Some((key, (service, untried))) = path.last_mut() {
                let Some((next, line)) = untried.pop_first() else {
                    order.push((*key, *service));
                    depths.remove(*key);
                    path.pop();
                    continue;
                };
                if let Some(&start) = depths.get(next) {
                    let cycle = Vec::from_iter(path[start..].iter().map(|it| it.0)).join(" -> ");
                    return line.refuse(format!("depends_on has a cycle: {cycle} -> {next}"));
                }
                if let Some(step) = waiting.remove_entry(next) {
                    depths.insert(next, path.len());
                    path.push(step);
                }
            }
        }
        match (order.is_empty(), self.model.inactive.is_empty()) {
            (false, _) => Ok(order),
            (_, true) => self.model.root.refuse("the project has no services"),
            (_, false) => self
                .model
                .root
                .refuse("no service is in an active profile; add --profile"),
        }
    }

    /// The order is in the workload's own `metadata`, so a task that runs again replaces no pod.
    pub(super) fn start_after(
        &mut self,
        draft: &mut Draft<'a>,
        annotations: &mut BTreeMap<&str, String>,
    ) -> Result<()> {
        let mut waits = Vec::new();
        for (name, node) in self.dependencies(draft.service)? {
            let other = self.defined("services", name, node)?;
            let condition = match node.word("condition")? {
                "" | "service_started" => "started",
                "service_healthy" => "ready",
                COMPLETED => "completed",
                other => {
                    return node.refuse(format!(
                        "{other:?} is not service_started, service_healthy or {COMPLETED}"
                    ));
                }
            };
            if self.skips_wait(draft.key, name, node) {
                continue;
            }
            if condition == "ready" && !self.probed.contains(name) {
                self.warn(node, format!("{name} has no healthcheck.test, and no HEALTHCHECK of its image is known: it counts as healthy once it has started"));
            }
            if other.get("x-pontoon.sleep-after").is_some() {
                return node.refuse(format!("{name} has sleep-after, and only requests to its host wake it; no service can depend on it"));
            }
            let Some((workload, digest)) = self.finished.get(name) else {
                continue;
            };
            waits.push(format!("{workload}={condition}"));
            // A task runs again after a new version of the task before it.
            if draft.service.word("network_mode")?.strip_prefix("service:") == Some(name)
                || node.flag("restart")?
                || (condition == "completed" && self.must_end(draft))
            {
                draft.inputs += digest;
            }
        }
        if !waits.is_empty() {
            annotations.insert(START_AFTER, waits.join(","));
        }
        Ok(())
    }
}
