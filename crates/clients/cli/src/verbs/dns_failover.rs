//! Warnings for whoever stops a machine to which DNS failover may still lead visitors.

use super::written;
use crate::console::Console;
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_diagnosis::internal::DnsPresence;
use pontoon_operations::internal::Session;
use pontoon_types::internal::public_address::DNS_RECORDS;
use std::collections::BTreeMap;
use std::time::Duration;

/// Says how long the machines of these nodes must keep running.
pub(super) async fn warn(session: &Session, console: &mut Console, nodes: &[String]) {
    if nodes.is_empty() {
        return;
    }
    let all = read(session, console).await;
    written::warn(console, &stop_warnings(&all, nodes));
}

/// Says where the wait of `cluster reboot` cannot help. An empty `only` means all nodes.
pub(super) async fn warn_of_reboot(
    session: &Session,
    console: &mut Console,
    only: &[String],
    timeout: Duration,
) {
    let all = read(session, console).await;
    written::warn(console, &reboot_warnings(&all, only, timeout));
    super::floating_address::warn_of_reboot(session, console, only).await;
}

async fn read(session: &Session, console: &mut Console) -> BTreeMap<String, DnsPresence> {
    let kind = session.builtin("configmaps");
    let found = Box::pin(session.find_in(&kind, DNS_RECORDS.0, DNS_RECORDS.1)).await;
    match found.and_then(|found| found.map(|it| it.typed::<ConfigMap>()).transpose()) {
        Ok(status) => DnsPresence::of(&status.unwrap_or_default()),
        // Most clusters have no DNS failover, so a narrow role gets no warning at each drain.
        Err(error) if error.is_forbidden() => BTreeMap::new(),
        Err(error) => {
            written::warn(console, &[format!("cannot check DNS failover: {error}")]);
            BTreeMap::new()
        }
    }
}

fn stop_warnings(all: &BTreeMap<String, DnsPresence>, nodes: &[String]) -> Vec<String> {
    let stopping = all.iter().filter(|it| nodes.contains(it.0));
    let warnings = stopping.map(|(node, presence)| match presence {
        DnsPresence::Cached(ttl) => format!("resolvers may have cached the DNS records of node {node}: keep the machine running for {ttl} s"),
        DnsPresence::Published(ttl) if all.len() > 1 => format!("node {node} is still in the DNS records: keep the machine running until {ttl} s after it has left them; `pontoon why -n kube-system` shows a failed update"),
        _ => irreplaceable(node),
    });
    warnings.collect()
}

fn reboot_warnings(
    all: &BTreeMap<String, DnsPresence>,
    only: &[String],
    timeout: Duration,
) -> Vec<String> {
    let rebooting = all
        .iter()
        .filter(|it| only.is_empty() || only.contains(it.0));
    let warnings = rebooting.filter_map(|(node, presence)| {
        let Some(ttl) = presence.wait_seconds().filter(|_| all.len() > 1) else {
            return Some(irreplaceable(node));
        };
        (u64::from(ttl) > timeout.as_secs()).then(|| {
            format!("node {node} waits {ttl} s for its DNS records to expire: raise --timeout")
        })
    });
    warnings.collect()
}

fn irreplaceable(node: &str) -> String {
    format!(
        "no other address replaces node {node} in the DNS records: visitors may fail while it is down"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_gateways() -> BTreeMap<String, DnsPresence> {
        BTreeMap::from([
            ("a".to_owned(), DnsPresence::Cached(60)),
            ("b".to_owned(), DnsPresence::Published(300)),
        ])
    }

    #[test]
    fn a_drain_says_how_long_the_machine_must_run() {
        let text = |node: &str| stop_warnings(&two_gateways(), &[node.to_owned()]).concat();
        assert!(text("a").ends_with("running for 60 s"));
        assert!(text("b").contains("until 300 s after"));
        assert_eq!(text("c"), "");
    }

    #[test]
    fn a_reboot_warns_of_a_short_timeout_and_of_the_only_gateway() {
        let (mut all, timeout) = (two_gateways(), Duration::from_secs(100));
        assert!(reboot_warnings(&all, &["a".to_owned()], timeout).is_empty());
        assert!(
            reboot_warnings(&all, &[], timeout)
                .concat()
                .starts_with("node b waits 300 s")
        );
        all.remove("a");
        assert_eq!(reboot_warnings(&all, &[], timeout), [irreplaceable("b")]);
    }
}
