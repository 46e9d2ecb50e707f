//! The Deployment, DaemonSet or Job of a service.

use super::{Draft, Renderer, deduplicate, draft_bytes};
use crate::node::{Node, Result};
use crate::units::{digest, own_seconds};
use serde_json::{Value, json};

fn restart(service: &Node) -> Option<&Node> {
    service
        .get("deploy.restart_policy.condition")
        .or(service.get("restart"))
}

/// How often a program that fails is started again. Without a count it is a Job's usual six times.
fn retries(service: &Node) -> Result<u16> {
    let Some(node) = restart(service) else {
        return Ok(0);
    };
    match (node.text()?, node.text()?.strip_prefix("on-failure:")) {
        ("" | "no" | "none" | "false", _) => Ok(0),
        ("always" | "unless-stopped" | "any" | "on-failure", _) => Ok(6),
        (_, Some(count)) => node.at.text(count).number(),
        (other, _) => node.refuse(format!(
            "restart is no, always, on-failure or unless-stopped, not {other:?}"
        )),
    }
}

impl Draft<'_> {
    pub(super) fn is_global(&self) -> bool {
        self.service.word("deploy.mode") == Ok("global")
    }

    fn replicas(&self) -> Result<u16> {
        let Some(node) = self
            .service
            .get("deploy.replicas")
            .or(self.service.get("scale"))
        else {
            return Ok(1);
        };
        match (node.number()?, self.writes.values().next()) {
            (2.., Some(mount)) => node.refuse(format!("{} writes to the volume of line {}, so it cannot run twice; use one replica, or mount it with :ro", self.key, mount.at.line)),
            (count, _) => Ok(count),
        }
    }

    fn template(&mut self) -> Value {
        deduplicate(&mut self.pod, "/volumes");
        deduplicate(&mut self.container, "/volumeMounts");
        self.pod["containers"] = json!([self.container]);
        self.annotations["compose.pontoon/inputs"] = json!(digest(&self.inputs));
        json!({"metadata": {"labels": self.labels, "annotations": self.annotations}, "spec": self.pod})
    }
}

impl<'a> Renderer<'a> {
    /// Whether the file says that the service is a task, and no server.
    pub(super) fn must_end(&self, draft: &Draft<'_>) -> bool {
        self.index.awaited.contains(draft.key)
            || draft.service.word("deploy.mode") == Ok("replicated-job")
    }

    fn runs_once(&mut self, draft: &Draft<'_>) -> Result<bool> {
        let service = draft.service;
        let must_end = self.must_end(draft);
        match service.word("deploy.mode")? {
            "" | "replicated" | "replicated-job" if must_end => return Ok(true),
            "" | "replicated" => {}
            "global" if !must_end && draft.claims.is_empty() => return Ok(false),
            other => {
                return service.need("deploy.mode")?.refuse(format!(
                    "deploy.mode {other} is not supported for this service"
                ));
            }
        }
        let Some(policy) = restart(service) else {
            return Ok(false);
        };
        let is_never = retries(service)? == 0;
        if is_never
            && ["ports", "expose", "healthcheck", "x-pontoon"]
                .iter()
                .all(|it| service.get(it).is_none())
        {
            return Ok(true);
        }
        if is_never || policy.text()?.starts_with("on-failure") {
            self.warn(policy, "restart: the service starts again whenever it ends; to run it once, set deploy.mode: replicated-job");
        }
        Ok(false)
    }

    pub(super) fn workload(&mut self, mut draft: Draft<'a>) -> Result<()> {
        self.start_after(&mut draft)?;
        let (service, replicas) = (draft.service, draft.replicas()?);
        let selector = json!({"matchLabels": self.selector(&draft.name)});
        let mut template = draft.template();
        let version = digest(&template.to_string());
        let (mut name, mut metadata) = (
            draft.name.clone(),
            json!({"labels": self.selector(&draft.name)}),
        );
        let (kind, spec) = if self.runs_once(&draft)? {
            template["spec"]["restartPolicy"] = json!("Never");
            let spec = json!({
                "template": template, "backoffLimit": retries(service)?, "suspend": false,
                "completions": replicas, "parallelism": replicas,
            });
            // A Job cannot be changed, so each version has its own.
            name = format!("{name}-{}", digest(&spec.to_string()));
            ("Job", spec)
        } else if draft.is_global() {
            (
                "DaemonSet",
                json!({"selector": selector, "template": template}),
            )
        } else {
            let mut spec = json!({"selector": selector, "template": template});
            // The file names all of the strategy, so that a later apply can take it back.
            spec["strategy"] = if !draft.writes.is_empty() || draft.holds_node_ports {
                json!({"type": "Recreate"})
            } else {
                json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}})
            };
            spec["replicas"] = json!(replicas);
            ("Deployment", spec)
        };
        if let Some(after) = service.get("x-pontoon.sleep-after") {
            if kind != "Deployment" || service.get("x-pontoon.host").is_none() {
                return after.refuse(
                    "sleep-after needs a replicated service with a host, whose requests wake it",
                );
            }
            metadata["annotations"] =
                json!({"pontoon/sleep-after": format!("{}s", own_seconds(after)?)});
        }
        // Nobody waits for a service that has no pods.
        if replicas > 0 {
            self.finished.insert(
                draft.key,
                (format!("{}/{name}", kind.to_lowercase()), version),
            );
        }
        self.budget.refund(draft_bytes(service));
        self.add_for(
            draft.key,
            service,
            kind,
            &name,
            json!({"metadata": metadata, "spec": spec}),
        )
    }
}
