//! What this server knows and does without a majority: the API server's port `LocalServer`.

mod clocks;
mod departures;
mod meeting;

use super::Reached;
use crate::config::Config;
use crate::crash_loop::CrashCounter;
use crate::fence::Fence;
use crate::fence::strays::Strays;
use crate::limits::{GIVEN_UP_TOLD, MEET_PATIENCE, RECOVERY_COPIES};
use crate::local_backups::{LocalBackups, Source, size_of_backup};
use crate::recovery::Order;
use crate::server_record::{ServerRecord, Settings};
use parking_lot::Mutex;
use pontoon_apiserver::LocalServer;
use pontoon_consensus::internal::{commit_fault, rollback_fault, stall_fault};
use pontoon_consensus::limits::{LEADERLESS, ROOMY_BYTES};
use pontoon_consensus::{Consensus, Held};
use pontoon_identity::Vault;
use pontoon_identity::authority::generations::Generations;

use pontoon_state::{Replica as _, View};
use pontoon_storage::data_dir::available_bytes;
use pontoon_wire::internal::CLOCK_METADATA;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::peer_recovery_client::PeerRecoveryClient;
use pontoon_world::World;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// This server.
pub(crate) struct ThisServer {
    place: ServerRecord,
    address: wire::ServerAddress,
    /// What `--join` says.
    join: Option<String>,
    consensus: Arc<Consensus>,
    authorities: Arc<Generations>,
    world: World,
    /// By the monotonic clock.
    started: std::time::Duration,
    /// Where members said that their API is. Their records may be older.
    met: Mutex<BTreeMap<u64, String>>,
    pub(crate) backups: Arc<LocalBackups>,
    pub(crate) fence: Fence,
    strays: Mutex<Strays>,
    /// The API address of this server's refused clone, and when that last reported itself.
    refused_clone: Mutex<Option<(String, std::time::Duration)>>,
    /// Cancelled when a recovery is ordered: the process must start again.
    pub(crate) ordered: CancellationToken,
    /// Why the recovery before this start was given up.
    pub(crate) given_up: Mutex<Option<String>>,
    /// `pontoon dev` has none.
    pub(crate) crashes: OnceLock<CrashCounter>,
}

impl ThisServer {
    pub(super) fn new(
        config: &Config,
        place: &ServerRecord,
        reached: &Reached,
        consensus: &Arc<Consensus>,
        authorities: &Arc<Generations>,
        vault: Arc<Vault>,
        world: &World,
    ) -> Arc<Self> {
        let (peer, api) = reached
            .addresses
            .clone()
            .map(|at| (at.peer, at.api))
            .unwrap_or_default();
        let backups = LocalBackups::new(Source {
            place: place.clone(),
            settings: Settings {
                service_cidr: config.service_cidr.clone(),
                pod_cidr: config.pod_cidr.clone(),
                cluster_domain: config.cluster_domain.clone(),
            },
            authorities: authorities.clone(),
            vault,
            wrapping: config.wrapping.clone(),
            world: world.clone(),
        });
        let member = place.member;
        Arc::new(Self {
            place: place.clone(),
            address: wire::ServerAddress { member, peer, api },
            join: config.join.clone(),
            consensus: consensus.clone(),
            authorities: authorities.clone(),
            world: world.clone(),
            started: world.clock().monotonic(),
            met: Mutex::default(),
            backups: Arc::new(backups),
            fence: Fence::new(place.clone(), authorities.client_roots().clone()),
            strays: Mutex::default(),
            refused_clone: Mutex::default(),
            ordered: CancellationToken::new(),
            given_up: Mutex::default(),
            crashes: OnceLock::new(),
        })
    }

    /// Makes the hourly backups until `stop`.
    pub(super) async fn keep_backups(self: Arc<Self>, stop: CancellationToken) {
        let backups = self.backups.clone();
        backups.run(move || self.view_to_back_up(), stop).await;
    }

    /// What an hourly backup holds; `None` while the server catches up.
    fn view_to_back_up(&self) -> anyhow::Result<Option<Arc<View>>> {
        let members = self.consensus.members();
        if !members
            .iter()
            .any(|it| it.id == self.place.member && it.voter)
        {
            return Ok(None);
        }
        if let Some(trouble) = self.consensus.trouble().filter(|trouble| trouble.withdrawn) {
            anyhow::bail!(trouble.detail);
        }
        // A majority may still discard the end of the log.
        Ok(Some(if self.is_alone() {
            self.consensus.held()?.view
        } else {
            self.consensus.view()
        }))
    }

    /// Why the last recovery was given up, while that matters: soon after it, or while the server is
    /// alone.
    fn given_up(&self) -> Option<String> {
        let is_recent = self.world.clock().monotonic().saturating_sub(self.started) < GIVEN_UP_TOLD;
        self.given_up
            .lock()
            .clone()
            .filter(|_| is_recent || self.is_alone())
    }

    /// The objects that it has applied.
    pub(crate) fn view(&self) -> Arc<View> {
        self.consensus.view()
    }

    async fn read_held(&self) -> Result<Held, Status> {
        let consensus = self.consensus.clone();
        let held = tokio::task::spawn_blocking(move || consensus.held()).await;
        let held = held.map_err(|error| Status::internal(error.to_string()))?;
        let held = held.map_err(|error| Status::failed_precondition(error.to_string()))?;
        if held.view.is_empty() {
            let member = self.place.member;
            return Err(Status::failed_precondition(format!(
                "member {member} has not received the cluster's objects: restore a backup"
            )));
        }
        Ok(held)
    }

    async fn condition_of(&self, member: u64) -> Option<wire::ServerCondition> {
        let asked = async {
            let mut client = PeerRecoveryClient::new(self.consensus.peer(member).await.ok()?);
            client
                .condition(wire::ServerConditionsRequest {})
                .await
                .ok()
        };
        let before = self.world.now().as_second();
        let answer = tokio::time::timeout(MEET_PATIENCE, asked).await.ok()??;
        let own = before..self.world.now().as_second();
        let theirs = answer.metadata().get(CLOCK_METADATA);
        let theirs = theirs.and_then(|it| it.to_str().ok()?.parse::<i64>().ok());
        let skew = theirs.and_then(|it| clocks::fault(self.place.member, own, it));
        let mut condition = answer.into_inner();
        condition.faults.extend(skew);
        Some(condition)
    }

    /// Refuses a recovery that would lose what another server has, or fill the disk.
    async fn check_fitness(
        &self,
        seen: impl Iterator<Item = u64>,
        view: &View,
    ) -> Result<(), String> {
        for member in seen {
            let Some(theirs) = self.condition_of(member).await else {
                return Err(format!(
                    "member {member} answers, and does not say how long its log is. Upgrade it, or stop it to recover without it"
                ));
            };
            if (theirs.last_term, theirs.last_index) > self.consensus.last_entry() {
                let api = theirs.address.unwrap_or_default().api;
                return Err(format!(
                    "member {member} at https://{api} has writes that member {} lacks: recover that server, with its own \
                     admin.kubeconfig",
                    self.place.member
                ));
            }
        }
        let needed = RECOVERY_COPIES * size_of_backup(view) + ROOMY_BYTES;
        match available_bytes(self.place.directory()) {
            Ok(available) if available < needed => Err(format!(
                "a recovery keeps the old files, so it needs {} MiB on the disk of member {}, which has {} MiB left",
                needed.div_ceil(1 << 20),
                self.place.member,
                available >> 20
            )),
            _ => Ok(()),
        }
    }
}

#[tonic::async_trait]
impl LocalServer for ThisServer {
    fn is_alone(&self) -> bool {
        self.consensus.no_majority().is_some()
    }

    fn outage(&self) -> Option<pontoon_wire::internal::Outage> {
        pontoon_consensus::internal::outage(&self.consensus)
    }

    fn condition(&self) -> wire::ServerCondition {
        let alone = self.consensus.no_majority().map(|lost| lost.to_string());
        let faults = [
            ("recovery", self.given_up()),
            ("majority", alone),
            ("disk", self.consensus.disk_trouble()),
            ("state", self.consensus.trouble().map(|it| it.detail)),
            ("commits", commit_fault(&self.consensus)),
            ("stalled", stall_fault(&self.consensus)),
            ("rollback", rollback_fault(&self.consensus)),
            ("backups", self.backups.fault()),
            ("quota", super::quota::fault(&self.consensus)),
            ("strays", self.stray_fault()),
            ("clone", self.clone_fault()),
            ("crashes", self.crashes.get().and_then(CrashCounter::fault)),
        ];
        let faults = faults.into_iter().filter_map(|(subject, message)| {
            let (subject, message) = (subject.to_owned(), message?);
            Some(wire::ServerFault { subject, message })
        });
        let backups = self
            .backups
            .files()
            .into_iter()
            .map(|file| wire::LocalBackup {
                path: file.path.display().to_string(),
                time: file.header.time,
                cluster_id: file.header.cluster,
                revision: file.header.revision,
                bytes: file.bytes,
            });
        let (last_term, last_index) = self.consensus.last_entry();
        wire::ServerCondition {
            cluster_id: self.place.cluster.clone(),
            address: Some(self.address.clone()),
            faults: faults.collect(),
            backups: backups.collect(),
            last_term,
            last_index,
        }
    }

    async fn conditions_of_others(&self) -> Vec<wire::ServerCondition> {
        let silent = self.consensus.silent();
        let others = self
            .others()
            .into_iter()
            .filter(|it| !silent.contains(&it.member));
        let asked = futures::future::join_all(others.map(|it| self.condition_of(it.member)));
        asked.await.into_iter().flatten().collect()
    }

    async fn held(&self) -> Result<Arc<View>, Status> {
        Ok(self.read_held().await?.view)
    }

    async fn recover(&self, request: wire::RecoverRequest) -> Result<wire::RecoveryPlan, Status> {
        let (place, others) = (&self.place, self.others());
        let is_order = request != wire::RecoverRequest::default();
        if is_order && (&request.cluster_id, request.member) != (&place.cluster, place.member) {
            return Err(Status::failed_precondition(format!(
                "the plan is of member {}, and member {} of cluster {} answers: run the command again",
                request.member, place.member, place.cluster
            )));
        }
        let order = Order {
            voters: self.consensus.inspect().voters,
            peers: others
                .iter()
                .map(|it| (it.member, it.peer.clone()))
                .collect(),
        };
        let seen = order.check(place, &self.authorities, &self.world).await;
        let seen = seen.map_err(|error| Status::failed_precondition(format!("{error:#}")))?;
        // A firewall may let the leader in, and this server not out.
        let alone_for = self.consensus.alone_for();
        if let Some(alone) = alone_for.filter(|alone| *alone < LEADERLESS) {
            return Err(Status::failed_precondition(format!(
                "member {} was part of a quorum {} ms ago. If the others are lost, run the command again in a few seconds",
                place.member,
                alone.as_millis()
            )));
        }
        let held = self.read_held().await?;
        let fit = self.check_fitness(seen.into_iter(), &held.view).await;
        fit.map_err(Status::failed_precondition)?;
        if is_order {
            order
                .give(place)
                .map_err(|error| Status::internal(format!("{error:#}")))?;
            tracing::warn!("a recovery is ordered: this server starts again as a cluster of one");
            *self.given_up.lock() = None;
            self.ordered.cancel();
        }
        Ok(wire::RecoveryPlan {
            cluster_id: place.cluster.clone(),
            survivor: Some(self.address.clone()),
            others,
            revision: held.view.revision().0,
            objects: held.view.len() as u64,
            unconfirmed_writes: held.unconfirmed,
            alone_seconds: alone_for.map(|alone| alone.as_secs()),
        })
    }

    fn meet(&self, request: wire::MeetRequest) -> wire::MeetResponse {
        self.answer(request)
    }

    /// Anybody can read an epoch from a server's certificate, so only that of a node counts.
    fn hear_of_epoch(&self, _epoch: &str, _from: Option<IpAddr>) {}

    fn hear_of_stray(&self, node: &str, epoch: Option<&str>, from: Option<IpAddr>) {
        self.note_stray(node, epoch, from);
    }
}
