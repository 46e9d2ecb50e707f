//! The conditions `ServicesUnreachable` and `DNSUnreachable`. Both use the service `kubernetes`,
//! which every cluster has, and go through the addresses and rules that pods use.

use crate::cluster::observed::Observation;
use crate::limits::{PATH_FAILURES_COUNT, PATH_PERIOD, PATH_RETRY, PATH_TIMEOUT};
use crate::network::Network;
use crate::network::services::follower::Destination;
use pontoon_network::dataplane::ServiceKey;
use pontoon_types::internal::suggest;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::net::TcpStream;

pub(super) async fn services(network: Arc<Network>) {
    let _ = network.cluster.synced.clone().wait_for(|it| *it).await;
    let look = || async {
        let address = network.services.cluster_ip(&api())?;
        let Destination::Pods(servers) = network.services.destination(&api(), "https")? else {
            return None;
        };
        // No rule leads to a server that listens on loopback only.
        if servers.iter().any(|server| server.ip().is_loopback()) {
            return None;
        }
        service(
            network.cluster.node.as_str(),
            (address, 443).into(),
            &servers,
        )
        .await
    };
    repeat(look, |seen| {
        network.cluster.observe("ServicesUnreachable", seen)
    })
    .await;
}

pub(super) async fn names(network: Arc<Network>) {
    let _ = network.cluster.synced.clone().wait_for(|it| *it).await;
    let look = || async {
        let expected = network.services.cluster_ip(&api())?;
        let domain = network.cluster.settings.read().clone()?.cluster_domain;
        let name = format!("kubernetes.default.svc.{}.", domain.trim_end_matches('.'));
        let server = (network.dataplane.dns_address(), 53).into();
        Some(name_server(network.cluster.node.as_str(), server, &name, expected).await)
    };
    repeat(look, |seen| network.cluster.observe("DNSUnreachable", seen)).await;
}

fn api() -> ServiceKey {
    ServiceKey {
        namespace: "default".into(),
        name: "kubernetes".into(),
    }
}

/// Reports a success at once, and a failure when it has lasted. A look may have no result.
async fn repeat<F: Future<Output = Option<Observation>>>(
    look: impl Fn() -> F,
    report: impl Fn(Observation),
) {
    let mut failures = 0_u32;
    loop {
        let seen = look().await;
        let failed = seen.as_ref().is_some_and(|seen| seen.holds);
        failures = if failed {
            failures.saturating_add(1)
        } else {
            0
        };
        let is_in_doubt = (1..PATH_FAILURES_COUNT).contains(&failures);
        if let Some(seen) = seen.filter(|_| !is_in_doubt) {
            report(seen);
        }
        tokio::time::sleep(if is_in_doubt { PATH_RETRY } else { PATH_PERIOD }).await;
    }
}

/// `None` when one of the service's endpoints is down, which says nothing about this node.
async fn service(node: &str, address: SocketAddr, endpoints: &[SocketAddr]) -> Option<Observation> {
    let connect = |to: SocketAddr| in_time(TcpStream::connect(to));
    let Err(error) = connect(address).await else {
        let message = format!("Node {node} reaches the service kubernetes at {address}.");
        return Some(Observation::new(false, "ServiceAnswers", message));
    };
    let direct = futures::future::join_all(endpoints.iter().copied().map(connect)).await;
    let message = format!(
        "Node {node} does not reach the service kubernetes at {address} ({}), but it reaches the \
         servers behind it: its rules for services are probably missing, or a firewall drops their \
         packets. Next: run `nft list ruleset` on {node}",
        error.kind()
    );
    let is_own_fault = !direct.is_empty() && direct.iter().all(Result::is_ok);
    is_own_fault.then(|| Observation::new(true, "ServiceRulesFail", message))
}

async fn name_server(node: &str, server: SocketAddr, name: &str, expected: IpAddr) -> Observation {
    let next = format!(
        "Next: run `{command}` on {node}",
        command = suggest!("ss -ulnp sport = :{}", server.port())
    );
    let subject = format!("The DNS server of node {node} at {server}");
    match in_time(pontoon_dns::probe::addresses(server, name)).await {
        Ok(found) if found.contains(&expected) => {
            Observation::new(false, "NameServerAnswers", format!("{subject} answers."))
        }
        Ok(_) => Observation::new(
            true,
            "WrongAnswer",
            format!(
                "{subject} does not give {expected} for {name}: another program probably answers \
                 there. {next}"
            ),
        ),
        Err(error) => Observation::new(
            true,
            "NoAnswer",
            format!(
                "{subject} does not answer ({}): it does not listen, or a firewall drops the \
                 packets. {next}",
                error.kind()
            ),
        ),
    }
}

async fn in_time<T>(attempt: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(PATH_TIMEOUT, attempt).await?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use parking_lot::Mutex;
    use tokio::net::TcpSocket;

    #[tokio::test(start_paused = true)]
    async fn only_a_failure_that_lasts_is_reported() {
        let (fails, works) = (Some(true), Some(false));
        let results = [fails, fails, works, fails, None, fails, fails, fails, works];
        let (results, reported) = (Mutex::new(results.into_iter()), Mutex::new(Vec::new()));
        let look = || {
            let next = results.lock().next().flatten();
            std::future::ready(next.map(|holds| Observation::new(holds, "Test", String::new())))
        };
        let repeating = repeat(look, |seen| reported.lock().push(seen.holds));
        let _ = tokio::time::timeout(PATH_PERIOD * 20, repeating).await;
        assert_eq!(*reported.lock(), [false, true, false]);
    }

    #[tokio::test]
    async fn a_service_is_the_nodes_fault_only_when_its_endpoints_answer() {
        let bound = || {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            (socket.local_addr().unwrap(), socket)
        };
        let ((open, listener), (closed, _held)) = (bound(), bound());
        let _listener = listener.listen(16).unwrap();
        let holds = |seen: Option<Observation>| seen.map(|seen| seen.holds);
        assert_eq!(holds(service("n", open, &[open]).await), Some(false));
        assert_eq!(holds(service("n", closed, &[open]).await), Some(true));
        assert_eq!(holds(service("n", closed, &[open, closed]).await), None);
        assert_eq!(holds(service("n", closed, &[]).await), None);
    }
}
