//! Services through nftables: what their number costs a connection, and a change of one endpoint.
//!
//! All endpoints are addresses of the loopback interface. One listener answers for them, and sees
//! which one a connection was sent to.

use super::{Effort, objects};
use crate::report::{Figure, Report, Unit};
use crate::samples::Samples;
use crate::server::{Mode, Server};
use anyhow::{Result, bail};
use pontoon_tests::NetworkNamespace;
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

const ENDPOINTS: usize = 5;
const PORT: u16 = 8080;
const PATIENCE: Duration = Duration::from_secs(120);

/// So many connections miss one of five endpoints in one case of a hundred.
const TRIES: usize = 20;

pub async fn measure(
    network: &NetworkNamespace,
    effort: Effort,
    report: &mut Report,
) -> Result<()> {
    network.run("ip", "route add local 198.18.0.0/15 dev lo");
    let listener = TcpListener::bind(("0.0.0.0", PORT))?;
    let server = objects::cluster(Mode::Dev).await?;
    let mut present = 0;
    for count in [10, effort.of(1_000), effort.of(10_000)] {
        let begun = Instant::now();
        objects::apply(
            &server,
            (present..count).flat_map(|at| [service(at), slice(at, endpoint(at * ENDPOINTS))]),
        )
        .await?;
        for at in present..count {
            leads_to(&listener, at, endpoint(at * ENDPOINTS)).await?;
        }
        let name = format!("from {present} to {count} services: written and all in force");
        report.add(&Figure::once(name, begun.elapsed()));
        objects::quiet(&mut server.rest().await?).await?;
        connections(&listener, count, effort, report)?;
        changes(&server, &listener, count, effort, report).await?;
        present = count;
    }
    server.stop()
}

fn connections(
    listener: &TcpListener,
    count: usize,
    effort: Effort,
    report: &mut Report,
) -> Result<()> {
    let (mut direct, mut translated) = (Samples::default(), Samples::default());
    for round in 0..effort.samples * 100 {
        // A prime, to visit services all over the table.
        let at = round * 7_919 % count;
        for (times, address) in [
            (&mut direct, endpoint(at)),
            (&mut translated, address_of(at)),
        ] {
            let begun = Instant::now();
            reached(listener, address)?;
            times.add(begun.elapsed().as_secs_f64() * 1e6);
        }
    }
    let figure = Figure::new(
        format!("TCP connection through one of {count} services"),
        Unit::Microseconds,
        translated,
    );
    report.add(&figure.peer(format!("{:.1} (without a service)", direct.median())));
    Ok(())
}

async fn changes(
    server: &Server,
    listener: &TcpListener,
    count: usize,
    effort: Effort,
    report: &mut Report,
) -> Result<()> {
    let (client, mut times) = (server.grpc()?, Samples::default());
    for round in 0..=effort.samples {
        let (at, new) = (count - 1, endpoint(100_000 + round));
        let begun = Instant::now();
        client
            .apply(
                vec![slice(at, new).to_string().into()],
                objects::NAMESPACE,
                Default::default(),
            )
            .await?;
        leads_to(listener, at, new).await?;
        if round > 0 {
            times.add_duration(begun.elapsed());
        }
    }
    let name = format!(
        "one changed endpoint among {}: from the write to its first connection",
        count * ENDPOINTS
    );
    report.add(
        &Figure::times(name, times.clone())
            .latencies(times)
            .aim(100.0),
    );
    Ok(())
}

async fn leads_to(listener: &TcpListener, service: usize, endpoint: Ipv4Addr) -> Result<()> {
    let begun = Instant::now();
    while begun.elapsed() < PATIENCE {
        let mut answers = (0..TRIES).map_while(|_| reached(listener, address_of(service)).ok());
        if answers.any(|answer| answer == endpoint) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    bail!("service {service} does not lead to {endpoint}")
}

fn reached(listener: &TcpListener, address: Ipv4Addr) -> std::io::Result<IpAddr> {
    let _client = TcpStream::connect_timeout(&(address, PORT).into(), PATIENCE)?;
    Ok(listener.accept()?.0.local_addr()?.ip())
}

fn address_of(service: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(10, 96, 1, 0).to_bits() + service as u32)
}

fn endpoint(number: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(198, 18, 0, 1).to_bits() + number as u32)
}

fn service(at: usize) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": format!("s{at}")},
        "spec": {"clusterIP": address_of(at), "ports": [{"name": "web", "port": PORT}]},
    })
}

fn slice(at: usize, first: Ipv4Addr) -> Value {
    let others = (1..ENDPOINTS).map(|index| endpoint(at * ENDPOINTS + index));
    let endpoints = others
        .chain([first])
        .map(|address| json!({"addresses": [address]}));
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"name": format!("s{at}"), "labels": {"kubernetes.io/service-name": format!("s{at}")}},
        "addressType": "IPv4", "ports": [{"name": "web", "port": PORT}],
        "endpoints": endpoints.collect::<Value>(),
    })
}
