//! What machines outside the cluster reach, although a node's firewall denies by default.

use super::{Check, Findings, admission};
use crate::error::CliError;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_operations::internal::Session;
use pontoon_policy::internal::pod_addresses::{CLOSED, LABEL, OPEN};
use pontoon_policy::{SYSTEM_NAMESPACE, encryption};
use pontoon_types::internal::suggest;
use std::collections::BTreeMap;
use std::net::IpAddr;

const SUBJECT: &str = "exposure";

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    let addresses = check_addresses(session, findings).await;
    let ports = check_ports(session, findings).await;
    if let Err(error) = addresses.and(ports) {
        findings.warning(SUBJECT, Check::not_checked(error.to_string()));
    }
}

async fn check_addresses(session: &Session, findings: &mut Findings) -> Result<(), CliError> {
    let namespaces = admission::namespaces(session).await?;
    let system =
        (namespaces.iter()).find(|it| it.metadata.name.as_deref() == Some(SYSTEM_NAMESPACE));
    let label = |key| admission::label(system?, key);
    let mut command = suggest!(
        "pontoon label namespace {} {}={} --overwrite",
        SYSTEM_NAMESPACE,
        LABEL,
        CLOSED
    );
    command.add_flags_of(session.program());
    match (label(LABEL), label(encryption::LABEL)) {
        (Some(CLOSED), _) | (_, Some(encryption::ON)) => {
            findings.ok(SUBJECT, Check::PodAddressesClosed);
        }
        (Some(OPEN), _) => findings.ok(SUBJECT, Check::PodAddressesOpen { command }),
        _ => findings.warning(SUBJECT, Check::PodAddressesOpen { command }),
    }
    Ok(())
}

async fn check_ports(session: &Session, findings: &mut Findings) -> Result<(), CliError> {
    let mut published = BTreeMap::new();
    for found in session.all("services", "").await? {
        let service = found.typed::<Service>()?;
        let ports = service_ports(&service);
        published.insert(name("Service", &service.metadata), ports);
    }
    for found in session
        .select("pods", "", "", "status.phase=Running")
        .await?
    {
        let pod = found.typed::<Pod>()?;
        published.insert(name("Pod", &pod.metadata), host_ports(&pod));
    }
    for (object, ports) in published.into_iter().filter(|it| !it.1.is_empty()) {
        findings.ok(SUBJECT, Check::ports_published(object, ports));
    }
    Ok(())
}

fn name(kind: &str, metadata: &ObjectMeta) -> String {
    let [namespace, name] =
        [&metadata.namespace, &metadata.name].map(|it| it.as_deref().unwrap_or_default());
    format!("{kind} {namespace}/{name}")
}

fn service_ports(service: &Service) -> Vec<String> {
    let Some(spec) = &service.spec else {
        return Vec::new();
    };
    let has_address = spec.type_.as_deref() == Some("LoadBalancer")
        || spec.external_ips.as_ref().is_some_and(|it| !it.is_empty());
    let ports = spec.ports.iter().flatten().flat_map(|port| {
        let numbers = [has_address.then_some(port.port), port.node_port];
        numbers.map(|number| port_name(number, port.protocol.as_deref()))
    });
    ports.flatten().collect()
}

/// The firewall sees the ports of a pod with `hostNetwork` as the machine's own.
fn host_ports(pod: &Pod) -> Vec<String> {
    let is_loopback = |ip: &str| ip.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    (pod.spec.iter())
        .filter(|spec| spec.host_network != Some(true))
        .flat_map(|spec| {
            spec.init_containers
                .iter()
                .flatten()
                .chain(&spec.containers)
        })
        .flat_map(|container| container.ports.iter().flatten())
        .filter(|port| !port.host_ip.as_deref().is_some_and(is_loopback))
        .filter_map(|port| port_name(port.host_port, port.protocol.as_deref()))
        .collect()
}

/// As firewalls write it: `5432/tcp`.
fn port_name(number: Option<i32>, protocol: Option<&str>) -> Option<String> {
    let number = number.filter(|it| *it != 0)?;
    Some(format!(
        "{number}/{}",
        protocol.unwrap_or("tcp").to_lowercase()
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::{Value, from_value, json};

    #[test]
    fn only_ports_that_other_machines_reach_are_listed() {
        let service =
            |spec: Value| service_ports(&from_value(json!({"spec": spec})).unwrap()).join(" ");
        let ports = json!([{"port": 53, "nodePort": 30053, "protocol": "UDP"}]);
        assert_eq!(
            service(json!({"type": "LoadBalancer", "ports": ports})),
            "53/udp 30053/udp"
        );
        assert_eq!(
            service(json!({"type": "NodePort", "ports": ports})),
            "30053/udp"
        );
        let ports = json!([{"port": 80}]);
        assert_eq!(service(json!({"ports": ports})), "");
        assert_eq!(
            service(json!({"externalIPs": ["192.0.2.1"], "ports": ports})),
            "80/tcp"
        );
        let pod = json!({"spec": {"containers": [{"name": "c", "ports": [
            {"containerPort": 1},
            {"containerPort": 2, "hostPort": 20, "hostIP": "127.0.0.1"},
            {"containerPort": 3, "hostPort": 30},
        ]}]}});
        assert_eq!(host_ports(&from_value(pod).unwrap()), ["30/tcp"]);
    }
}
