//! The Deployment, DaemonSet or Job of a service.

use super::{Draft, Renderer, deduplicate, draft_bytes};
use crate::node::{Node, Result};
use crate::object::annotate;
use crate::units::{digest, own_seconds};
use pontoon_types::internal::restart::{RESTART, Restart, SERVICE_VARIABLES, SPARES};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A Job's usual `backoffLimit`, for a task whose file sets no count.
const JOB_RETRIES: u16 = 6;

/// As in Docker Compose, `deploy.restart_policy` overrides `restart`.
fn restart(service: &Node) -> Result<Restart> {
    let Some(node) = service
        .get("deploy.restart_policy.condition")
        .or(service.get("restart"))
    else {
        // Only Swarm gives these keys a meaning, and its default is to restart.
        let is_for_swarm = service.get("deploy.restart_policy").is_some()
            || service.word("deploy.mode")? == "global";
        return Ok(if is_for_swarm {
            Restart::Always
        } else {
            Restart::No
        });
    };
    match (
        node.text()?,
        service.get("deploy.restart_policy.max_attempts"),
    ) {
        ("" | "none" | "false", _) => Ok(Restart::No),
        ("unless-stopped" | "any", _) => Ok(Restart::Always),
        ("on-failure", Some(most)) => {
            let most: u16 = most.number()?;
            Ok(Restart::OnFailure((most > 0).then_some(most)))
        }
        (other, _) => Restart::parse(other).ok_or_else(|| {
            node.at.says(format!(
                "restart is no, always, on-failure or unless-stopped, not {other:?}"
            ))
        }),
    }
}

impl Draft<'_> {
    pub(super) fn is_global(&self) -> bool {
        self.service.word("deploy.mode") == Ok("global")
    }

    /// Whether the file asks that a new pod is healthy before the old one stops.
    pub(super) fn starts_first(&self) -> bool {
        self.service.word("deploy.update_config.order") == Ok("start-first")
    }

    pub(super) fn replicas(&self) -> Result<u16> {
        let count = self.service.get("deploy.replicas");
        count
            .or(self.service.get("scale"))
            .map_or(Ok(1), Node::number)
    }

    fn template(&mut self) -> Value {
        deduplicate(&mut self.pod.volumes);
        deduplicate(&mut self.container.volume_mounts);
        let (mut pod, mut container) = (json!(self.pod), json!(self.container));
        if !self.lifecycle.is_empty() {
            container["lifecycle"] = json!(self.lifecycle);
        }
        pod["containers"] = json!([container]);
        self.annotations[crate::running::INPUTS] = json!(digest(&self.inputs));
        json!({"metadata": {"labels": self.labels, "annotations": self.annotations}, "spec": pod})
    }
}

impl<'a> Renderer<'a> {
    /// Whether the file says that the service is a task, and no server.
    pub(super) fn must_end(&self, draft: &Draft<'_>) -> bool {
        self.index.awaited.contains(draft.key)
            || draft.service.word("deploy.mode") == Ok("replicated-job")
    }

    fn kind(&self, draft: &Draft<'_>) -> Result<&'static str> {
        let (service, must_end) = (draft.service, self.must_end(draft));
        match service.word("deploy.mode")? {
            "" | "replicated" | "replicated-job" if must_end => Ok("Job"),
            "" | "replicated" => Ok("Deployment"),
            "global" if !must_end && draft.claims.is_empty() => Ok("DaemonSet"),
            other => service.need("deploy.mode")?.refuse(format!(
                "deploy.mode {other} is not supported for this service"
            )),
        }
    }

    /// The bounds of a rolling update. `None` if all old pods stop before a new one starts.
    fn rolling_update(&mut self, draft: &Draft<'_>) -> Result<Option<Value>> {
        let Some(config) = draft.service.get("deploy.update_config") else {
            return Ok(None);
        };
        let step = match config.get("parallelism").map_or(Ok(1_u16), Node::number)? {
            0 => json!("100%"),
            count => json!(count),
        };
        let is_exclusive = !draft.writes.is_empty() || draft.holds_node_ports;
        if draft.starts_first() {
            if is_exclusive {
                self.warn(config, "start-first is ignored: two versions cannot share a writable volume or a port of the node");
            }
            return Ok((!is_exclusive).then(|| json!({"maxSurge": step, "maxUnavailable": 0})));
        }
        match config.word("order")? {
            "" | "stop-first" if is_exclusive || draft.replicas()? < 2 => Ok(None),
            "" | "stop-first" => Ok(Some(json!({"maxSurge": 0, "maxUnavailable": step}))),
            other => config
                .need("order")?
                .refuse(format!("order is stop-first or start-first, not {other:?}")),
        }
    }

    pub(super) fn workload(&mut self, mut draft: Draft<'a>) -> Result<()> {
        let (service, replicas) = (draft.service, draft.replicas()?);
        let (kind, restart) = (self.kind(&draft)?, restart(service)?);
        let rolling = self.rolling_update(&draft)?;
        let (mut name, mut annotations) = (draft.name.clone(), BTreeMap::new());
        self.start_after(&mut draft, &mut annotations)?;
        let is_single = kind == "Deployment" && replicas < 2 && rolling.is_none();
        self.host_name(&mut draft, &mut annotations, is_single)?;
        if kind == "Deployment" && replicas > 1 && draft.writes.is_empty() {
            annotations.insert(SPARES, "true".to_owned());
        }
        annotations.extend(draft.tag.take().map(|it| (crate::running::TAG, it)));
        draft.annotations[SERVICE_VARIABLES] = json!("false");
        if kind != "Job" {
            draft.annotations[RESTART] = json!(restart.to_string());
        }
        let selector = json!({"matchLabels": self.selector(&draft.name)});
        let template = draft.template();
        let version = digest(&template.to_string());
        // The file names all of the strategy, so that a later apply can take it back.
        let strategy = rolling.map(|it| json!({"type": "RollingUpdate", "rollingUpdate": it}));
        let spec = match (kind, strategy) {
            ("Job", _) => {
                let spec = job(template, restart, replicas);
                // A Job cannot be changed, so each version has its own.
                name = format!("{name}-{}", digest(&spec.to_string()));
                spec
            }
            ("DaemonSet", None) => json!({"selector": selector, "template": template}),
            ("DaemonSet", Some(strategy)) => {
                json!({"selector": selector, "template": template, "updateStrategy": strategy})
            }
            (_, strategy) => json!({
                "selector": selector, "template": template, "replicas": replicas,
                "strategy": strategy.unwrap_or_else(|| json!({"type": "Recreate"})),
            }),
        };
        if let Some(after) = service.get("x-pontoon.sleep-after") {
            if kind != "Deployment" || service.get("x-pontoon.host").is_none() {
                return after.refuse(
                    "sleep-after needs a replicated service with a host, whose requests wake it",
                );
            }
            annotations.insert("pontoon/sleep-after", format!("{}s", own_seconds(after)?));
        }
        // Nobody waits for a service that has no pods.
        if replicas > 0 {
            self.finished.insert(
                draft.key,
                (format!("{}/{name}", kind.to_lowercase()), version),
            );
        }
        self.budget.refund(draft_bytes(service));
        let mut object = json!({"metadata": {"labels": self.selector(&draft.name)}, "spec": spec});
        for (key, value) in annotations {
            annotate(&mut object, key, &value);
        }
        self.add_for(draft.key, service, kind, &name, object)
    }
}

fn job(mut template: Value, restart: Restart, replicas: u16) -> Value {
    template["spec"]["restartPolicy"] = json!("Never");
    let retries = match restart {
        Restart::No => 0,
        Restart::OnFailure(Some(most)) => most,
        Restart::OnFailure(None) | Restart::Always => JOB_RETRIES,
    };
    json!({
        "template": template, "backoffLimit": retries, "suspend": false,
        "completions": replicas, "parallelism": replicas,
    })
}
