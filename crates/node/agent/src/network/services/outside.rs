//! Claims the addresses of LoadBalancer services and answers on their health check ports. Both
//! follow the rules in the kernel, so the node attracts no traffic that it cannot serve.

use super::balancer::Balancer;
use crate::limits::{HEALTH_CHECK_CLIENTS_COUNT, HEALTH_CHECK_TIMEOUT, RULES_RETRY_MAX};
use crate::network::Network;
use hyper::{Response, StatusCode, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use pontoon_identity::strangers::Strangers;
use pontoon_network::dataplane::ServiceKey;
use pontoon_types::pool::{self, Announcers};
use serde_json::json;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

pub(super) type Balancers = BTreeMap<ServiceKey, Balancer>;

/// Starts the work, on nodes that can serve clients from outside.
pub(crate) fn start(network: &Arc<Network>, tasks: &mut JoinSet<()>) {
    if !network.dataplane.serves_outside() {
        return;
    }
    let (network, mut topic) = (
        Arc::clone(network),
        network.cluster.topics.follow(pool::NAME),
    );
    let mut balancers = network.services.balancers.subscribe();
    tasks.spawn(keep_health_ports(balancers.clone()));
    tasks.spawn(async move {
        loop {
            let known = topic.borrow_and_update().entries.clone();
            let pools: Vec<Announcers> = known
                .values()
                .filter_map(|json| serde_json::from_str(json).ok())
                .collect();
            let all = balancers.borrow_and_update().clone();
            let claims = all
                .values()
                .flat_map(|balancer| balancer.claims(&network.cluster.node, &pools))
                .collect();
            let failed = network.dataplane.announce(claims).inspect_err(|error| {
                tracing::warn!(%error, "addresses of pools cannot be announced; trying again");
            });
            // The network keeps both senders.
            tokio::select! {
                _ = topic.changed() => {}
                _ = balancers.changed() => {}
                () = tokio::time::sleep(RULES_RETRY_MAX), if failed.is_err() => {}
            }
        }
    });
}

async fn keep_health_ports(mut balancers: watch::Receiver<Balancers>) {
    let (mut tasks, mut open) = (JoinSet::new(), BTreeMap::<u16, AbortHandle>::new());
    balancers.mark_changed();
    while balancers.changed().await.is_ok() {
        let ports: Vec<u16> = balancers
            .borrow()
            .values()
            .filter_map(|one| Some(one.health?.0))
            .collect();
        for (_, task) in open.extract_if(.., |port, _| !ports.contains(port)) {
            task.abort();
        }
        for port in ports {
            let keep = || tasks.spawn(keep_port(port, balancers.clone()));
            open.entry(port).or_insert_with(keep);
        }
        while tasks.try_join_next().is_some() {}
    }
}

async fn keep_port(port: u16, balancers: watch::Receiver<Balancers>) {
    while let Err(error) = serve(port, &balancers).await {
        tracing::warn!(port, %error, "a health check port cannot be served; trying again");
        tokio::time::sleep(RULES_RETRY_MAX).await;
    }
}

async fn serve(port: u16, balancers: &watch::Receiver<Balancers>) -> std::io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?;
    let mut clients = JoinSet::new();
    let strangers = Strangers::new(HEALTH_CHECK_CLIENTS_COUNT);
    loop {
        let (stream, from) = listener.accept().await?;
        while clients.try_join_next().is_some() {}
        let (stranger, evicted) = strangers.enter(from.ip());
        let balancers = balancers.clone();
        let answer = service_fn(move |_| std::future::ready(health(port, &balancers.borrow())));
        let connection = http1::Builder::new()
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), answer);
        clients.spawn(async move {
            let _stranger = stranger;
            tokio::select! {
                _ = tokio::time::timeout(HEALTH_CHECK_TIMEOUT, connection) => {}
                () = evicted => {}
            }
        });
    }
}

/// The answer has the form of kube-proxy's.
fn health(port: u16, balancers: &Balancers) -> hyper::http::Result<Response<String>> {
    let found = balancers.iter().find_map(|(key, balancer)| {
        let (_, pods) = balancer.health.filter(|(own, _)| *own == port)?;
        Some((json!({"namespace": key.namespace, "name": key.name}), pods))
    });
    let (service, pods) = found.unwrap_or_default();
    Response::builder()
        .status(if pods > 0 {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        })
        .header("content-type", "application/json")
        .header("x-load-balancing-endpoint-weight", pods)
        .body(
            json!({"service": service, "localEndpoints": pods, "serviceProxyHealthy": true})
                .to_string(),
        )
}
