//! Encryption between nodes by the kernel's WireGuard (ADR 32).
//!
//! Invariants, while it is on:
//! - Two things keep a pod's packet from leaving in the clear, each alone: the routes (`kernel.rs`)
//!   and the guard's rules. Both are set up also where WireGuard cannot be.
//! - A private key is in the kernel and in one file. A next key is announced only when it is there.
//! - Only [`crate::dataplane::Dataplane::encrypt`] turns it off. A restart or a damaged file does not.

mod kernel;
mod keys;
mod peers;
mod stored;

use self::kernel::Kernel;
use self::keys::Keys;
use self::peers::{Plan, Trials};
use self::stored::Stored;
use super::LinuxDataplane;
use super::guard::{Rules, Sealed};
use super::openings::Firewall;
use super::plumbing::failed;
use crate::dataplane::{DataplaneError, Protocol, within};
use crate::encryption::Mesh;
use crate::limits::NODES_COUNT;
use pontoon_policy::encryption::{Announcement, LABEL, OFF, PublicKey};
use pontoon_types::internal::suggest;
use ring::rand::{SecureRandom as _, SystemRandom};
use std::collections::BTreeMap;

/// What is wanted.
#[derive(Debug, Default)]
pub(super) enum Encryption {
    #[default]
    Off,
    /// Off, and the kernel may still have parts of it.
    Ending,
    On(Box<On>),
}

#[derive(Debug)]
pub(super) struct On {
    stored: Stored,
    is_saved: bool,
    plan: Plan,
    trials: Trials,
}

/// What came of the last attempt. It can be read while the next one runs.
#[derive(Debug, Clone, Default)]
pub(super) enum Outcome {
    #[default]
    Clear,
    /// With the key that the cluster is to have.
    Encrypts(PublicKey),
    NoWireGuard,
    Failed(String),
}

impl Outcome {
    /// Why the node takes no pods, if it takes none.
    pub(super) fn refusal(&self) -> Option<String> {
        let begin = "The cluster encrypts the traffic between nodes";
        match self {
            Self::Clear | Self::Encrypts(_) => None,
            Self::Failed(why) => Some(format!("{begin}, and this node cannot: {why}.")),
            Self::NoWireGuard => Some(format!(
                "{begin}, and the kernel of this node has no WireGuard. Next: run `modprobe wireguard` on the node, \
                 or give it Linux 5.6 or later; or run `{command}`",
                command = suggest!(
                    "pontoon label namespace kube-system {}={} --overwrite",
                    LABEL,
                    OFF
                )
            )),
        }
    }
}

impl Encryption {
    /// Puts into the guard's rules what follows from it.
    pub(super) fn seal(&self, rules: &mut Rules) {
        rules.sealed = match self {
            Self::Off | Self::Ending => None,
            Self::On(on) => Some(Sealed {
                nodes: on.plan.addresses.clone(),
                host_ports: on.plan.host_ports.clone(),
            }),
        };
    }
}

impl LinuxDataplane {
    /// Takes as wanted what an earlier process has left.
    pub(super) async fn recall_encryption(&self) -> Result<(), DataplaneError> {
        let link = Kernel::open(&self.here)?.find(&self.names.wireguard())?;
        let stored = match Stored::read(&self.config.state_dir) {
            None if link.is_none() => return Ok(()),
            Some(Ok(stored)) => stored,
            _ => {
                tracing::warn!(
                    "the node's key is lost; other nodes' pods are reached when a server has the new one"
                );
                let (keys, others) = (Keys::new(random()?, None, 0), BTreeMap::new());
                Stored { keys, others }
            }
        };
        *self.encryption.lock().await = self.on(stored, Trials::default());
        Ok(())
    }

    fn on(&self, stored: Stored, trials: Trials) -> Encryption {
        Encryption::On(Box::new(On {
            plan: Plan::of(&self.here, &stored.others),
            stored,
            is_saved: false,
            trials,
        }))
    }

    /// See [`crate::dataplane::Dataplane::encrypt`].
    pub(super) async fn want_encryption(&self, mesh: Option<Mesh>) -> Result<(), DataplaneError> {
        let mut encryption = self.encryption.lock().await;
        let was_on = matches!(*encryption, Encryption::On(_));
        let is_on = mesh.is_some();
        match mesh {
            None if matches!(*encryption, Encryption::Off) => return Ok(()),
            None => *encryption = Encryption::Ending,
            Some(mesh) => {
                within("other nodes", mesh.others.len(), NODES_COUNT)?;
                let random = random()?;
                let (keys, trials) = match std::mem::take(&mut *encryption) {
                    Encryption::On(on) => (on.stored.keys, on.trials),
                    _ => (
                        Keys::new(random, mesh.own.as_ref(), mesh.now),
                        Trials::default(),
                    ),
                };
                *encryption = self.on(self.follow(keys, mesh, random), trials);
            }
        }
        let result = self.settle(&mut encryption).await.map(drop);
        let saved = self.save(&mut encryption).await;
        drop(encryption);
        if was_on != is_on {
            tracing::info!(is_on, "encryption between nodes was switched");
            self.open(Firewall::Nftables).await;
            self.open(Firewall::Legacy).await;
        }
        result.and(saved)
    }

    /// What is to be stored once the cluster has said `mesh`.
    fn follow(&self, mut keys: Keys, mesh: Mesh, random: [u8; 32]) -> Stored {
        let Mesh { own, others, now } = mesh;
        let next = own.and_then(|own| {
            keys.adopt(&own);
            keys.renewed(random, &own, now)
        });
        let mut stored = Stored { keys, others };
        if let Some(next) = next {
            let before = std::mem::replace(&mut stored.keys, next);
            match stored.write(&self.config.state_dir) {
                Ok(()) => tracing::info!("the node has made its next key for WireGuard"),
                Err(error) => {
                    tracing::warn!(%error, "the node keeps its key for WireGuard");
                    stored.keys = before;
                }
            }
        }
        stored
    }

    /// For the keeper. Returns whether something was repaired.
    pub(super) async fn keep_encryption(&self) -> Result<bool, DataplaneError> {
        self.settle(&mut *self.encryption.lock().await).await
    }

    /// For the keeper too. A full disk keeps no pods apart, so this fails on its own.
    pub(super) async fn keep_keys(&self) -> Result<(), DataplaneError> {
        self.save(&mut *self.encryption.lock().await).await
    }

    async fn save(&self, encryption: &mut Encryption) -> Result<(), DataplaneError> {
        let Encryption::On(on) = encryption else {
            return Ok(());
        };
        let directory = self.config.state_dir.clone();
        if !on.is_saved || !directory.join(stored::FILE).exists() {
            let stored = on.stored.clone();
            let written = tokio::task::spawn_blocking(move || stored.write(&directory)).await;
            written.map_err(|error| failed("write the node's key", error.into()))??;
            on.is_saved = true;
        }
        Ok(())
    }

    /// Makes the kernel as it is wanted. Returns whether that was a change.
    async fn settle(&self, encryption: &mut Encryption) -> Result<bool, DataplaneError> {
        if matches!(encryption, Encryption::Off) {
            return Ok(false);
        }
        let mut guard = self.guard.lock().await;
        let guarded = guard.change(|rules| encryption.seal(rules)).await;
        drop(guard);
        let Encryption::On(on) = encryption else {
            self.end_encryption()?;
            *encryption = Encryption::Off;
            return guarded.and(self.remotes.lock().resume()).map(|()| false);
        };
        self.openings.admit_wireguard(true);
        self.remotes
            .lock()
            .suspend(on.plan.nodes().cloned().collect());
        let mut kernel = Kernel::open(&self.here)?;
        let result = guarded.and(set_up(&mut kernel, on));
        *self.outcome.lock() = match &result {
            Ok(true) => Outcome::Encrypts(on.stored.keys.announced()),
            Ok(false) => Outcome::NoWireGuard,
            Err(error) => Outcome::Failed(error.to_string()),
        };
        result.map(|_| kernel.has_changed)
    }

    /// The file goes last, so that the next process knows of what an interrupted one has left.
    fn end_encryption(&self) -> Result<(), DataplaneError> {
        Kernel::open(&self.here)?.clear()?;
        Stored::remove(&self.config.state_dir)?;
        self.openings.admit_wireguard(false);
        *self.outcome.lock() = Outcome::Clear;
        Ok(())
    }

    /// For the end of the node.
    pub(super) async fn forget_encryption(&self) -> Result<(), DataplaneError> {
        let mut encryption = self.encryption.lock().await;
        if !matches!(*encryption, Encryption::Off) {
            self.end_encryption()?;
            *encryption = Encryption::Off;
        }
        Ok(())
    }

    /// See [`crate::dataplane::Dataplane::announcement`].
    pub(super) fn own_announcement(&self) -> Option<Announcement> {
        let Outcome::Encrypts(key) = *self.outcome.lock() else {
            return None;
        };
        let mut announcement = Announcement::new(key);
        for (_, lease) in self.ledger.lock().iter() {
            let bound = lease.bound_ports.iter();
            let bound = bound.filter(|it| Some(it.address) == self.here.address);
            for port in lease.host_ports.iter().chain(bound.map(|it| &it.port)) {
                match port.protocol {
                    Protocol::Tcp => announcement.tcp_host_ports.insert(port.host_port),
                    Protocol::Udp => announcement.udp_host_ports.insert(port.host_port),
                };
            }
        }
        Some(announcement)
    }
}

/// Returns whether the kernel has WireGuard. The ways in the clear are closed whatever fails.
fn set_up(kernel: &mut Kernel<'_>, on: &mut On) -> Result<bool, DataplaneError> {
    let index = kernel.link().and_then(|link| {
        let Some(link) = link else { return Ok(None) };
        let key = &on.stored.keys.current;
        kernel.configure(&link, key, &on.plan, &mut on.trials)?;
        Ok(Some(link.index))
    });
    let routed = kernel.route(&on.plan, index.as_ref().ok().copied().flatten());
    index.and_then(|index| routed.map(|()| index.is_some()))
}

fn random() -> Result<[u8; 32], DataplaneError> {
    let mut bytes = [0; 32];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map(|()| bytes).map_err(|_| DataplaneError::Kernel {
        operation: "make a key".to_owned(),
        detail: "the kernel gives no random numbers".to_owned(),
    })
}
