//! The program of a service: command, variables, health check and limits.

use super::{Draft, Renderer, push};
use crate::node::{Node, Result};
use crate::{budget::Budget, long_form, units};
use serde_json::{Value, json};
use std::collections::BTreeMap;

impl<'a> Renderer<'a> {
    pub(super) fn container(&mut self, draft: &mut Draft<'a>) -> Result<()> {
        let (service, container) = (draft.service, &mut draft.container);
        let (mut command, mut args) = (service.words("entrypoint")?, service.words("command")?);
        if let Some(entrypoint) = service
            .get("entrypoint")
            .filter(|_| command.concat().is_empty())
        {
            command = std::mem::take(&mut args);
            if command.is_empty() {
                return entrypoint.refuse("an empty entrypoint needs a command");
            }
        }
        for (field, words) in [("command", command), ("args", args)] {
            if !words.is_empty() {
                container[field] = words.into_iter().map(literal).collect();
            }
        }
        if let Some(directory) = service.get("working_dir") {
            container["workingDir"] = json!(directory.text()?);
        }
        for (key, field) in [("tty", "tty"), ("stdin_open", "stdin")] {
            if service.flag(key)? {
                container[field] = json!(true);
            }
        }
        if let Some(probe) = probe(service)? {
            container["readinessProbe"] = probe;
            self.probed.insert(draft.key);
        }
        hooks(service, container, &self.budget)?;
        resources(service, container)?;
        draft.pod["terminationGracePeriodSeconds"] = json!(
            service
                .get("stop_grace_period")
                .map_or(Ok(10), units::seconds)?
        );
        for (key, value) in service.entries("annotations") {
            draft.annotations[key] = json!(value.scalar().unwrap_or_default());
        }
        if let Some(labels) = service.get("labels") {
            self.warn(
                labels,
                "labels are ignored; for a host name with HTTPS, use x-pontoon: {host: NAME}",
            );
        }
        self.environment(draft)
    }

    fn environment(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let (secret, mut data) = (format!("{}.env", draft.name), BTreeMap::new());
        for (name, node) in draft
            .service
            .entries("environment")
            .filter(|it| !it.1.is_null())
        {
            let value = node.text()?;
            if name.is_empty()
                || !name
                    .bytes()
                    .all(|c| (b' '..=b'~').contains(&c) && c != b'=')
            {
                return node.refuse(format!("{name:?} is not the name of a variable"));
            }
            let variable = if value.is_empty() {
                json!({"name": name})
            } else if node.is_private || looks_secret(name, value) {
                let is_key = name.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'_');
                let key = if is_key {
                    name.clone()
                } else {
                    units::unique_label(name)
                };
                data.insert(key.clone(), value.as_bytes().to_vec());
                json!({"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}})
            } else {
                json!({"name": name, "value": literal(value)})
            };
            push(&mut draft.container["env"], variable);
        }
        if data.is_empty() {
            return Ok(());
        }
        self.secret(draft, draft.service, &secret, &data)
    }
}

fn looks_secret(name: &str, value: &str) -> bool {
    const SIGNS: &str = "pass pw secret token key salt credential auth private dsn hash jwt @";
    let text = format!("{name}={value}").to_lowercase();
    SIGNS.split(' ').any(|sign| text.contains(sign))
}

/// Keeps `$(NAME)` and `$$` from being expanded by the node.
fn literal(text: &str) -> String {
    if text.contains("$(") || text.contains("$$") {
        text.replace('$', "$$")
    } else {
        text.to_owned()
    }
}

/// Docker restarts no unhealthy container, so a health check decides only readiness. A pod that
/// starts is probed often and may fail for any time, which covers `start_period`.
fn probe(service: &Node) -> Result<Option<Value>> {
    let Some(check) = service.get("healthcheck") else {
        return Ok(None);
    };
    let Some(test) = check.get("test") else {
        return Ok(None);
    };
    let shell = |script: &str| json!(["/bin/sh", "-c", literal(script)]);
    let command = match (test.scalar(), &check.words("test")?[..]) {
        _ if check.flag("disable")? => return Ok(None),
        (Some(script), _) => shell(script),
        (_, [] | ["NONE", ..]) => return Ok(None),
        (_, ["CMD-SHELL", script, rest @ ..]) => ["/bin/sh", "-c", script]
            .iter()
            .chain(rest)
            .map(|it| literal(it))
            .collect(),
        (_, ["CMD", words @ ..]) if !words.is_empty() => {
            words.iter().map(|it| literal(it)).collect()
        }
        _ => return test.refuse("test is NONE, or CMD or CMD-SHELL with a command"),
    };
    let or = |value: i32, usual| if value > 0 { value } else { usual };
    let seconds = |key| check.get(key).map_or(Ok(0), units::seconds);
    Ok(Some(json!({
        "exec": {"command": command},
        "periodSeconds": or(seconds("interval")?, 30),
        "timeoutSeconds": or(seconds("timeout")?, 30),
        "failureThreshold": or(check.get("retries").map_or(Ok(0), Node::number)?, 3),
    })))
}

fn hooks(service: &Node, container: &mut Value, budget: &Budget) -> Result<()> {
    for (key, field) in [("post_start", "postStart"), ("pre_stop", "preStop")] {
        match service.items(key) {
            [] => {}
            [hook] => {
                let mut command = hook.need("command")?.clone();
                long_form::words(&mut command, budget)?;
                container["lifecycle"][field] = json!({"exec": {"command": command.json()}});
            }
            [_, second, ..] => {
                return second.refuse(format!("{key} takes one command; join them with sh -c"));
            }
        }
    }
    Ok(())
}

fn resources(service: &Node, container: &mut Value) -> Result<()> {
    let deployed = |key: &str| service.get(&format!("deploy.resources.{key}"));
    let number = |node: Option<&Node>, usual: f64| node.map_or(Ok(usual), Node::number);
    let cpu = |cores: f64| match (cores * 1e3).round() as u32 {
        millis if millis.is_multiple_of(1000) => (millis / 1000).to_string(),
        millis => format!("{millis}m"),
    };
    let memory = |key, old| {
        deployed(key)
            .or(service.get(old))
            .map_or(Ok("0".to_owned()), units::size)
    };
    let quota = number(service.get("cpu_quota"), 0.0)? / number(service.get("cpu_period"), 1e5)?;
    let cores = deployed("limits.cpus")
        .or(service.get("cpus"))
        .or(service.get("cpu_count"));
    for (name, limit, request) in [
        (
            "cpu",
            cpu(number(cores, quota)?),
            cpu(number(deployed("reservations.cpus"), 0.0)?),
        ),
        (
            "memory",
            memory("limits.memory", "mem_limit")?,
            memory("reservations.memory", "mem_reservation")?,
        ),
    ] {
        if limit != "0" {
            container["resources"]["limits"][name] = json!(limit);
        }
        // A limit without a request would reserve all of it.
        if limit != "0" || request != "0" {
            container["resources"]["requests"][name] = json!(request);
        }
    }
    Ok(())
}
