//! The two nodes of a move, as `moves.proto` describes them. They obey any member.

use super::nodes::Volume;
use super::{Flaw, SharedSite, Site, TICK, travel};
use async_trait::async_trait;
use pontoon_volume_control::internal::{Counters, MoveError, Nodes, Transfer};
use pontoon_wire::node::v1::move_order::Order;
use pontoon_wire::node::v1::{MoveReport, ReceiveVolume};

pub struct SimNodes(pub SharedSite);

struct SimTransfer {
    site: SharedSite,
    from: String,
    source: String,
    name: String,
    copy: Volume,
}

async fn reach(site: &SharedSite, millis: u64) -> Result<(), MoveError> {
    let reached = travel(site, millis).await.then_some(());
    reached.ok_or_else(|| MoveError::Node("the tunnel broke off".into()))
}

fn check_power(site: &Site, nodes: [&str; 2]) -> Result<(), MoveError> {
    let off = nodes.into_iter().find(|it| site.off.contains(*it));
    off.map_or(Ok(()), |it| {
        Err(MoveError::Node(format!("node {it} is not connected")))
    })
}

#[async_trait]
impl Nodes for SimNodes {
    async fn connect(&self, from: &str, to: &str) -> Result<Box<dyn Transfer>, MoveError> {
        reach(&self.0, 20).await?;
        check_power(&self.0.lock(), [from, to])?;
        Ok(Box::new(SimTransfer {
            site: self.0.clone(),
            from: from.into(),
            source: String::new(),
            name: String::new(),
            copy: Volume {
                node: to.into(),
                ..Volume::default()
            },
        }))
    }

    async fn record(&self, _: &str, events: &[bytes::Bytes]) {
        for event in events {
            self.0.lock().trace.event(&String::from_utf8_lossy(event));
        }
    }
}

impl SimTransfer {
    /// Reads the source. With a seal, it gives false and does nothing while a pod has the volume.
    fn read(&mut self, seal: Option<u64>) -> Result<bool, MoveError> {
        let site = &mut *self.site.lock();
        check_power(site, [&self.from, &self.copy.node])?;
        let source = site.volumes.get_mut(&self.source);
        let source = source.filter(|it| it.node == self.from);
        let source = source.ok_or_else(|| MoveError::Node("the volume is not here".into()))?;
        if seal.is_some() && source.is_mounted && site.flaw != Some(Flaw::IgnoresSeal) {
            return Ok(false);
        }
        source.seal = source.seal.max(seal);
        if seal.is_none() || site.flaw != Some(Flaw::SkipsLastPass) {
            (self.copy.claim, self.copy.writes) = (source.claim.clone(), source.writes);
            self.copy.rows.clone_from(&source.rows);
        }
        Ok(true)
    }
}

#[async_trait]
impl Transfer for SimTransfer {
    async fn begin(
        &mut self,
        source: &str,
        copy: ReceiveVolume,
        _: &Counters,
    ) -> Result<(), MoveError> {
        (self.source, self.name, self.copy.bytes) = (source.into(), copy.name, copy.bytes);
        reach(&self.site, 20).await
    }

    async fn pass(&mut self, order: Order, _: &Counters) -> Result<MoveReport, MoveError> {
        let seal = match order {
            Order::LastPass(revision) => Some(revision),
            _ => None,
        };
        reach(&self.site, 20).await?;
        while !self.read(seal)? {
            tokio::time::sleep(TICK).await;
        }
        reach(&self.site, 300).await?;
        if seal.is_some() {
            let volumes = &mut self.site.lock().volumes;
            volumes.insert(self.name.clone(), self.copy.clone());
        }
        reach(&self.site, 20).await?;
        Ok(MoveReport {
            done: true,
            directory: format!("/volumes/{}", self.name),
            ..MoveReport::default()
        })
    }
}
