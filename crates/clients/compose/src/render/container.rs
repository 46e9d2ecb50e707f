//! The program of a service: command, variables, stop signal and limits.

use super::{Draft, Renderer, push};
use crate::node::{Node, Result};
use crate::{budget::Budget, long_form, units};
use k8s_openapi::api::core::v1::{Container, EnvVar, EnvVarSource, PodOS, SecretKeySelector};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use pontoon_types::internal::volume_annotations::bytes;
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
        let literals = |words: Vec<&str>| {
            (!words.is_empty()).then(|| words.into_iter().map(literal).collect())
        };
        (container.command, container.args) = (literals(command), literals(args));
        if let Some(directory) = service.get("working_dir") {
            container.working_dir = Some(directory.text()?.to_owned());
        }
        container.tty = service.flag("tty")?.then_some(true);
        container.stdin = service.flag("stdin_open")?.then_some(true);
        if let Some(signal) = service
            .get("stop_signal")
            .filter(|it| it.scalar() != Some(""))
        {
            draft
                .lifecycle
                .insert("stopSignal", json!(signal_name(signal)?));
            draft.pod.os = Some(PodOS {
                name: "linux".into(),
            });
        }
        hooks(service, &mut draft.lifecycle, &self.budget)?;
        resources(service, container)?;
        let grace = service.get("stop_grace_period");
        draft.pod.termination_grace_period_seconds =
            Some(grace.map_or(Ok(10), units::seconds)?.into());
        for (key, value) in service.entries("annotations") {
            draft.annotations[key] = json!(value.scalar().unwrap_or_default());
        }
        self.health_check(draft)?;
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
            let mut variable = EnvVar {
                name: name.clone(),
                ..Default::default()
            };
            if !value.is_empty() && (node.is_private || looks_secret(name, value)) {
                let is_key = name.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'_');
                let key = if is_key {
                    name.clone()
                } else {
                    units::unique_label(name)
                };
                data.insert(key.clone(), value.as_bytes().to_vec());
                let source = variable.value_from.insert(EnvVarSource::default());
                source.secret_key_ref = Some(SecretKeySelector {
                    name: secret.clone(),
                    key,
                    optional: None,
                });
            } else if !value.is_empty() {
                variable.value = Some(literal(value));
            }
            push(&mut draft.container.env, variable);
        }
        if data.is_empty() {
            return Ok(());
        }
        self.secret(draft, draft.service, &secret, &data, None)
    }
}

fn looks_secret(name: &str, value: &str) -> bool {
    const SIGNS: &str = "pass pw secret token key salt credential auth private dsn hash jwt @";
    let text = format!("{name}={value}").to_lowercase();
    SIGNS.split(' ').any(|sign| text.contains(sign))
}

/// Keeps `$(NAME)` and `$$` from being expanded by the node.
pub(super) fn literal(text: &str) -> String {
    if text.contains("$(") || text.contains("$$") {
        text.replace('$', "$$")
    } else {
        text.to_owned()
    }
}

/// Kubernetes' name of a signal that is written as `SIGQUIT`, `quit` or `3`.
fn signal_name(node: &Node) -> Result<String> {
    const FROM_1: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM \
        STKFLT CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";
    let real_time = (34..=64_u8).map(|number| match number {
        34 => (number, "RTMIN".to_owned()),
        35..=49 => (number, format!("RTMIN+{}", number - 34)),
        64 => (number, "RTMAX".to_owned()),
        _ => (number, format!("RTMAX-{}", 64 - number)),
    });
    let named = (1..=31_u8)
        .zip(FROM_1.split(' '))
        .chain([(6, "IOT"), (17, "CLD"), (29, "POLL")]);
    let mut all = named.map(|it| (it.0, it.1.to_owned())).chain(real_time);
    let written = node.text()?.to_ascii_uppercase();
    let (number, name) = (
        written.parse::<u8>().ok(),
        written.strip_prefix("SIG").unwrap_or(&written),
    );
    match all.find(|it| Some(it.0) == number || it.1 == name) {
        Some((_, name)) => Ok(format!("SIG{name}")),
        None => node.refuse(format!("{written:?} is not a signal such as SIGTERM")),
    }
}

fn hooks(service: &Node, lifecycle: &mut BTreeMap<&str, Value>, budget: &Budget) -> Result<()> {
    for (key, field) in [("post_start", "postStart"), ("pre_stop", "preStop")] {
        match service.items(key) {
            [] => {}
            [hook] => {
                let mut command = hook.need("command")?.clone();
                long_form::words(&mut command, budget)?;
                lifecycle.insert(field, json!({"exec": {"command": command.json()}}));
            }
            [_, second, ..] => {
                return second.refuse(format!("{key} takes one command; join them with sh -c"));
            }
        }
    }
    Ok(())
}

fn resources(service: &Node, container: &mut Container) -> Result<()> {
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
    if let Some(limit) = deployed("limits.memory").or(service.get("mem_limit"))
        && bytes(&memory("limits.memory", "mem_limit")?)
            .is_some_and(|it| (1..6 << 20).contains(&it))
    {
        return limit.refuse(
            "a memory limit is at least 6m, as in Docker; a number without a unit counts bytes",
        );
    }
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
        if limit == "0" && request == "0" {
            continue;
        }
        let resources = container.resources.get_or_insert_default();
        // A limit without a request would reserve all of it.
        let requests = resources.requests.get_or_insert_default();
        requests.insert(name.into(), Quantity(request));
        if limit != "0" {
            let limits = resources.limits.get_or_insert_default();
            limits.insert(name.into(), Quantity(limit));
        }
    }
    Ok(())
}
