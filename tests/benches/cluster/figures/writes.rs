//! Objects made per second, durably, through both fronts.

use super::{
    objects,
    operations::{Create, Kind, fresh},
};
use crate::{
    figures::Effort,
    load::{self, Load, Operation},
    report::{Figure, Report},
    server::{Mode, Server},
};
use anyhow::Result;
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_client::{Client, target};
use pontoon_wire::pontoon::v1::WriteOptions;

/// Clients at once, and the rate that is aimed at.
const CONFIG_MAPS: [(usize, f64); 3] = [(1, 630.0), (16, 7_650.0), (256, 10_950.0)];

struct CreateByGrpc(Client);

impl Operation for CreateByGrpc {
    async fn call(&mut self) -> Result<()> {
        let target = target::collection::<ConfigMap>(objects::NAMESPACE);
        let body = objects::config_map(&fresh("map"));
        self.0.create(target, body, WriteOptions::default()).await?;
        Ok(())
    }
}

/// One server for all of it: every client has a connection of its own.
pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let server = objects::cluster(Mode::Server).await?;
    for (clients, aim) in CONFIG_MAPS {
        let load = rest(&server, Kind::ConfigMap, clients, effort).await?;
        let name = format!("create ConfigMaps by REST, {clients} clients");
        report.add(&Figure::of_load(name, load).aim(aim));
        let mut grpc = Vec::new();
        for _ in 0..clients {
            grpc.push(CreateByGrpc(server.grpc()?));
        }
        let load = load::run(grpc, effort).await?;
        let name = format!("create ConfigMaps by gRPC, {clients} clients");
        report.add(&Figure::of_load(name, load).aim(aim));
    }
    let load = rest(&server, Kind::Pod, 64, effort).await?;
    report.add(&Figure::of_load("create Pods by REST, 64 clients", load).aim(7_250.0));
    server.stop()
}

async fn rest(server: &Server, kind: Kind, clients: usize, effort: Effort) -> Result<Load> {
    let mut all = Vec::new();
    for _ in 0..clients {
        all.push(Create(server.rest().await?, kind));
    }
    load::run(all, effort).await
}
