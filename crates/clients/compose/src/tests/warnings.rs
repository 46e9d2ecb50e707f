use super::{Files, convert, decoded, file_with, from_node};
use serde_json::json;

/// The warnings with `word` about a service in line 2.
fn warnings(keys: &str, word: &str) -> Vec<String> {
    let files = Files(&[
        ("vars", "A=1\nB=2\nC=172.17.0.1"),
        ("etc/jobs/a.yml", "# 172.17.0.1\ntarget: 172.17.0.1:9100"),
        ("logs/access.log", "172.17.0.1"),
    ]);
    let rendered = files.render(&file_with(keys, ""), &from_node(Some("n1")));
    let all = rendered.unwrap().1.into_iter();
    all.filter(|it| it.contains(word)).collect()
}

#[test]
fn the_address_of_dockers_bridge_is_named_with_its_line() {
    for (keys, expected) in [
        ("environment: ['A=http://172.17.0.1:81']", "c.yaml:2: "),
        ("command: ping 172.17.0.1", "c.yaml:2: "),
        ("extra_hosts: ['h:172.17.0.1']", "write host-gateway"),
        ("ports: ['172.17.0.1:81:80']", "publish at"),
        ("env_file: vars", "vars:3: "),
        ("volumes: ['./etc:/e']", "line 2 of jobs/a.yml"),
        ("volumes: ['./vars:/v:ro']", "line 3 of this file"),
    ] {
        let found = warnings(keys, "Docker's bridge");
        assert!(
            found.len() == 1 && found[0].contains(expected),
            "{keys}: {found:?}"
        );
    }
    for keys in ["command: ping 172.17.0.10", "volumes: ['./logs:/l']"] {
        assert!(warnings(keys, "Docker's bridge").is_empty(), "{keys}");
    }
}

#[test]
fn an_optional_dependency_that_is_waited_for_is_named() {
    for (name, count) in [("b", 1), ("absent", 0)] {
        let keys = format!(
            "depends_on: {{{name}: {{condition: service_started, required: false}}}}}}\n  b: {{image: i"
        );
        assert_eq!(warnings(&keys, "required: false").len(), count, "{name}");
    }
}

#[test]
fn a_key_of_the_specification_is_not_called_unknown() {
    for keys in [
        "pre_start: [{command: x}]",
        "build: {context: ., no_cache_filter: [x]}",
    ] {
        let refusal = Files(&[]).convert(keys, "", None).unwrap_err();
        assert!(refusal.message.contains("is not supported"), "{refusal}");
    }
}

#[test]
fn a_service_in_the_hosts_network_is_told_of_the_gateways_ports() {
    for (keys, count) in [
        ("network_mode: host", 1),
        ("network_mode: host, expose: [443, 2019]", 1),
        ("network_mode: host, ports: ['81:80']", 1),
        ("network_mode: host, expose: [8123]", 0),
        ("expose: [80]", 0),
    ] {
        assert_eq!(warnings(keys, "gateway").len(), count, "{keys}");
    }
}

#[test]
fn a_service_that_docker_could_run_is_told_what_it_loses() {
    let nodes = [("n1", "process://1"), ("n2", "docker://20")].map(|(name, runtime)| {
        json!({
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
            "status": {"nodeInfo": {"containerRuntimeVersion": runtime}},
        })
    });
    for (keys, count) in [
        ("", 1),
        ("runtime: docker", 1),
        ("read_only: true, devices: [/dev/net/tun]", 1),
        ("read_only: true", 0),
        ("runtime: process", 0),
        ("deploy: {placement: {constraints: [node.hostname==n1]}}", 0),
    ] {
        let found = convert(keys, "").runtime_warnings(&decoded(&nodes));
        assert_eq!(found.len(), count, "{keys}");
        assert!(found.iter().all(|it| it.at.line == 2));
    }
}
