//! Containers: what they are made of and how they do.

use super::{Sheet, int_or_string, items, moment, or_none, text, text_or, unless_empty};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, ContainerState, ContainerStatus, EnvVar, Probe, VolumeMount,
};

/// A list of containers under a heading, with their statuses where a pod has them.
pub(super) fn list(
    sheet: &mut Sheet,
    level: usize,
    heading: &str,
    containers: &[Container],
    statuses: &[ContainerStatus],
) {
    if containers.is_empty() {
        return;
    }
    sheet.line(level, &format!("{heading}:"));
    for container in containers {
        // kubectl puts a template's containers a single space deeper than their heading, and their fields where a
        // pod has them.
        let pad = if level > 0 { " " } else { "" };
        sheet.line(1, &format!("{pad}{}:", container.name));
        let status = statuses.iter().find(|it| it.name == container.name);
        describe(sheet, 2, container, status);
    }
}

fn describe(
    sheet: &mut Sheet,
    level: usize,
    container: &Container,
    status: Option<&ContainerStatus>,
) {
    if let Some(status) = status {
        sheet.field(level, "Container ID", text(&status.container_id));
    }
    sheet.field(level, "Image", text(&container.image));
    if let Some(status) = status {
        sheet.field(level, "Image ID", &status.image_id);
    }
    ports(sheet, level, items(&container.ports));
    for (label, words) in [("Command", &container.command), ("Args", &container.args)] {
        if let words @ [_, ..] = items(words) {
            sheet.line(level, &format!("{label}:"));
            for line in words.iter().flat_map(|word| word.lines()) {
                sheet.line(level + 1, line);
            }
        }
    }
    if let Some(status) = status {
        state(
            sheet,
            level,
            "State",
            &status.state.clone().unwrap_or_default(),
        );
        if let Some(last) = &status.last_state
            && last.terminated.is_some()
        {
            state(sheet, level, "Last State", last);
        }
        sheet.field(level, "Ready", if status.ready { "True" } else { "False" });
        sheet.field(level, "Restart Count", &status.restart_count.to_string());
    }
    let resources = container.resources.clone().unwrap_or_default();
    for (label, amounts) in [
        ("Limits", resources.limits),
        ("Requests", resources.requests),
    ] {
        if let Some(amounts) = amounts.filter(|it| !it.is_empty()) {
            sheet.line(level, &format!("{label}:"));
            for (resource, amount) in amounts {
                sheet.field(level + 1, &resource, &amount.0);
            }
        }
    }
    for (label, found) in [
        ("Liveness", &container.liveness_probe),
        ("Readiness", &container.readiness_probe),
        ("Startup", &container.startup_probe),
    ] {
        if let Some(found) = found {
            sheet.field(level, label, &probe(found));
        }
    }
    environment(sheet, level, container);
    mounts(sheet, level, items(&container.volume_mounts));
}

fn ports(sheet: &mut Sheet, level: usize, ports: &[ContainerPort]) {
    let joined = |number: fn(&ContainerPort) -> i32| {
        let shown: Vec<String> = ports
            .iter()
            .map(|port| {
                let (number, protocol) = (number(port), text_or(&port.protocol, "TCP"));
                match text(&port.name) {
                    "" => format!("{number}/{protocol}"),
                    name => format!("{number}/{protocol} ({name})"),
                }
            })
            .collect();
        or_none(&shown.join(", ")).to_owned()
    };
    let plural = if ports.len() > 1 { "s" } else { "" };
    let inside = joined(|port| port.container_port);
    let on_host = joined(|port| port.host_port.unwrap_or(0));
    sheet.field(level, &format!("Port{plural}"), &inside);
    sheet.field(level, &format!("Host Port{plural}"), &on_host);
}

fn state(sheet: &mut Sheet, level: usize, label: &str, state: &ContainerState) {
    if let Some(running) = &state.running {
        sheet.field(level, label, "Running");
        sheet.field(level + 1, "Started", &moment(&running.started_at));
    } else if let Some(ended) = &state.terminated {
        sheet.field(level, label, "Terminated");
        unless_empty(sheet, level + 1, "Reason", &ended.reason);
        unless_empty(sheet, level + 1, "Message", &ended.message);
        sheet.field(level + 1, "Exit Code", &ended.exit_code.to_string());
        if let Some(signal) = ended.signal.filter(|signal| *signal > 0) {
            sheet.field(level + 1, "Signal", &signal.to_string());
        }
        sheet.field(level + 1, "Started", &moment(&ended.started_at));
        sheet.field(level + 1, "Finished", &moment(&ended.finished_at));
    } else {
        sheet.field(level, label, "Waiting");
        if let Some(waiting) = &state.waiting {
            unless_empty(sheet, level + 1, "Reason", &waiting.reason);
            unless_empty(sheet, level + 1, "Message", &waiting.message);
        }
    }
}

/// A probe in one line, as kubectl writes it.
#[must_use]
pub fn probe(probe: &Probe) -> String {
    let action = if let Some(exec) = &probe.exec {
        format!("exec [{}]", items(&exec.command).join(" "))
    } else if let Some(http) = &probe.http_get {
        let scheme = text_or(&http.scheme, "http").to_lowercase();
        let (host, port) = (text(&http.host), int_or_string(&http.port));
        format!("http-get {scheme}://{host}:{port}{}", text(&http.path))
    } else if let Some(tcp) = &probe.tcp_socket {
        let (host, port) = (text(&tcp.host), int_or_string(&tcp.port));
        format!("tcp-socket {host}:{port}")
    } else if let Some(grpc) = &probe.grpc {
        format!("grpc <pod>:{} {}", grpc.port, text(&grpc.service))
    } else {
        "unknown".to_owned()
    };
    format!(
        "{action} delay={}s timeout={}s period={}s #success={} #failure={}",
        probe.initial_delay_seconds.unwrap_or(0),
        probe.timeout_seconds.unwrap_or(1),
        probe.period_seconds.unwrap_or(10),
        probe.success_threshold.unwrap_or(1),
        probe.failure_threshold.unwrap_or(3)
    )
}

fn environment(sheet: &mut Sheet, level: usize, container: &Container) {
    let sources = items(&container.env_from);
    if !sources.is_empty() {
        sheet.line(level, "Environment Variables from:");
    }
    for source in sources {
        let (kind, name, optional) = match (&source.config_map_ref, &source.secret_ref) {
            (Some(map), _) => ("ConfigMap", map.name.as_str(), map.optional),
            (None, Some(secret)) => ("Secret", secret.name.as_str(), secret.optional),
            (None, None) => ("Secret", "", None),
        };
        let optional = optional.unwrap_or(false);
        sheet.line(level + 1, &format!("{name}\t{kind}\tOptional: {optional}"));
    }
    let variables = items(&container.env);
    if variables.is_empty() {
        sheet.field(level, "Environment", "<none>");
        return;
    }
    sheet.line(level, "Environment:");
    for variable in variables {
        sheet.field(level + 1, &variable.name, &value(variable));
    }
}

fn value(variable: &EnvVar) -> String {
    let reference = |key: &str, what: &str, name: &str, optional: Option<bool>| {
        let optional = optional.unwrap_or(false);
        format!("<set to the key '{key}' in {what} '{name}'>\tOptional: {optional}")
    };
    let from = variable.value_from.clone().unwrap_or_default();
    if let Some(secret) = from.secret_key_ref {
        reference(&secret.key, "secret", &secret.name, secret.optional)
    } else if let Some(map) = from.config_map_key_ref {
        reference(&map.key, "config map", &map.name, map.optional)
    } else if let Some(field) = from.field_ref {
        let version = text_or(&field.api_version, "v1");
        format!(" ({version}:{})", field.field_path)
    } else if let Some(field) = from.resource_field_ref {
        format!(" ({})", field.resource)
    } else {
        text(&variable.value).replace('\n', "\\n")
    }
}

fn mounts(sheet: &mut Sheet, level: usize, mounts: &[VolumeMount]) {
    if mounts.is_empty() {
        sheet.field(level, "Mounts", "<none>");
        return;
    }
    sheet.line(level, "Mounts:");
    for mount in mounts {
        let is_read_only = mount.read_only == Some(true);
        let access = if is_read_only { "ro" } else { "rw" };
        let flags = match text(&mount.sub_path) {
            "" => access.to_owned(),
            path => format!("{access},path=\"{path}\""),
        };
        let (path, volume) = (&mount.mount_path, &mount.name);
        sheet.line(level + 1, &format!("{path} from {volume} ({flags})"));
    }
}
