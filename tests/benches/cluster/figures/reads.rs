//! Reads of one object and of whole collections.

use super::{
    objects,
    operations::{self, Get, MAPS, map_name},
};
use crate::{
    figures::Effort,
    load::{self, Operation},
    report::{Figure, Report},
    samples::Samples,
    server::{Mode, Server},
};
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use pontoon_client::{Client, Selection, target};
use std::time::Instant;

const CLIENTS: usize = 32;

struct GetByGrpc(Client, usize);

impl Operation for GetByGrpc {
    async fn call(&mut self) -> Result<()> {
        self.1 += 1;
        let name = map_name(self.1);
        self.0
            .get(target::named::<ConfigMap>(objects::NAMESPACE, &name), 0)
            .await?;
        Ok(())
    }
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let server = objects::cluster(Mode::Server).await?;
    gets(&server, effort, report).await?;
    let half = effort.of(5_000);
    objects::pods(&server, 0, half).await?;
    list(&server, half, effort, report).await?;
    objects::pods(&server, half, half).await?;
    list(&server, 2 * half, effort, report).await?;
    server.stop()
}

async fn gets(server: &Server, effort: Effort, report: &mut Report) -> Result<()> {
    let maps = (0..MAPS).map(|at| serde_json::from_slice(&objects::config_map(&map_name(at))));
    objects::apply(server, maps.collect::<Result<Vec<_>, _>>()?).await?;
    let (mut rest, mut grpc) = (Vec::new(), Vec::new());
    for client in 0..CLIENTS {
        rest.push(Get(server.rest().await?, client * MAPS / CLIENTS));
        grpc.push(GetByGrpc(server.grpc()?, client * MAPS / CLIENTS));
    }
    let load = load::run(rest, effort).await?;
    report.add(&Figure::of_load("get a ConfigMap by REST, 32 clients", load).aim(17_230.0));
    let load = load::run(grpc, effort).await?;
    report.add(&Figure::of_load("get a ConfigMap by gRPC, 32 clients", load).aim(17_230.0));
    Ok(())
}

/// One client reads all pods again and again, to the last byte, over a connection that exists.
async fn list(server: &Server, pods: usize, effort: Effort, report: &mut Report) -> Result<()> {
    let mut rest = server.rest().await?;
    let (mut times, mut bytes) = (Samples::default(), 0);
    for sample in 0..effort.samples + 3 {
        let start = Instant::now();
        bytes = operations::list_pods(&mut rest).await?;
        if sample >= 3 {
            times.add_duration(start.elapsed());
        }
    }
    let name = format!("list {pods} pods by REST ({:.1} MB)", bytes as f64 / 1e6);
    report.add(&Figure::times(name, times).aim((pods == 5_000).then_some(15.0)));
    let client = server.grpc()?;
    let target = target::collection::<Pod>(objects::NAMESPACE);
    let mut times = Samples::default();
    for sample in 0..effort.samples + 3 {
        let start = Instant::now();
        let listing = client.list(&target, &Selection::default()).await?;
        ensure!(
            listing.items.len() == pods,
            "{} pods of {pods}",
            listing.items.len()
        );
        if sample >= 3 {
            times.add_duration(start.elapsed());
        }
    }
    let name = format!("list {pods} pods by gRPC, in pages of 500");
    report.add(&Figure::times(name, times));
    Ok(())
}
