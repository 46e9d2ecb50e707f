//! Encryption between nodes: the topic goes to the data plane, and the node's key to a server.
//!
//! The data plane keeps on disk what it was last told. So only the word of a server is passed on,
//! and not the ledger's copy, which may be older.

use crate::cluster::topics::{Known, Topics};
use crate::limits::{ANNOUNCE_PERIOD, ANNOUNCE_TIMEOUT, KEY_AGE_PERIOD};
use crate::network::Network;
use pontoon_network::encryption::Mesh;
use pontoon_policy::encryption::{MARKER, Member, TOPIC};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

pub(crate) struct Encryption {
    known: watch::Receiver<Known>,
    /// Whether the data plane was last told that encryption is on.
    is_told: watch::Sender<bool>,
}

impl Encryption {
    pub(crate) fn follow(topics: &Topics) -> Self {
        Self {
            known: topics.follow(TOPIC),
            is_told: watch::Sender::new(false),
        }
    }

    /// Waits while a server has said that encryption is on, and the data plane does not know yet.
    /// A server says so before it assigns a pod.
    pub(crate) async fn settled(&self) {
        let mut told = self.is_told.subscribe();
        // The sender lives as long as this.
        let _ = told.wait_for(|is_told| *is_told || !self.is_on()).await;
    }

    fn is_on(&self) -> bool {
        let known = self.known.borrow();
        known.revision.is_some() && !known.entries.is_empty()
    }
}

/// Run it as a task for as long as the agent lives.
pub(crate) async fn run(network: Arc<Network>) {
    let mut changes = network.encryption.known.clone();
    loop {
        let known = changes.borrow_and_update().clone();
        let own = match known.revision {
            Some(_) => pass_on(&network, &known).await,
            None => None,
        };
        tokio::select! {
            Ok(()) = changes.changed() => {}
            () = announce(&network, own.as_ref()), if own.is_some() => {}
            else => return,
        }
    }
}

/// Returns what the cluster knows of this node.
async fn pass_on(network: &Network, known: &Known) -> Option<Member> {
    let mesh = (!known.entries.is_empty()).then(|| {
        let mut others = members(known);
        let own = others.remove(network.cluster.node.as_str());
        Mesh::new(own, others, network.cluster.world.now().as_second())
    });
    let (is_on, own) = (mesh.is_some(), mesh.as_ref().and_then(|it| it.own.clone()));
    if let Err(error) = network.dataplane.encrypt(mesh).await {
        tracing::warn!(%error, "encryption between nodes is not as the cluster wants it");
    }
    network.encryption.is_told.send_replace(is_on);
    crate::network::upkeep::observe(network);
    own
}

fn members(known: &Known) -> BTreeMap<String, Member> {
    let nodes = known.entries.iter().filter(|(name, _)| *name != MARKER);
    let read = nodes.filter_map(|(node, json)| match serde_json::from_str(json) {
        Ok(member) => Some((node.clone(), member)),
        Err(error) => {
            tracing::error!(node, %error, "a node's key cannot be read; its pods are out of reach");
            None
        }
    });
    read.collect()
}

/// Tells a server whatever differs from `own`. Returns when the key's age is to be looked at again.
async fn announce(network: &Network, own: Option<&Member>) {
    let known = own.and_then(|it| it.announced.as_ref());
    let (begun, mut refusal) = (Instant::now(), String::new());
    while begun.elapsed() < KEY_AGE_PERIOD {
        if let Some(present) = network.dataplane.announcement()
            && Some(&present) != known
            && let Ok(Err(status)) = timeout(
                ANNOUNCE_TIMEOUT,
                network.cluster.tell::<()>(TOPIC, &present),
            )
            .await
            && refusal != status.message()
        {
            status.message().clone_into(&mut refusal);
            tracing::warn!(refusal, "no server takes the node's key; trying again");
        }
        tokio::time::sleep(ANNOUNCE_PERIOD).await;
    }
}
