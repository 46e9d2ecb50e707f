//! Writes what agents report. A node changes only its own Node and CSINode, and what runs on it.

pub(crate) mod backlog;
pub(crate) mod claims;
mod clock;
mod csi;
mod events;
pub(crate) mod ipam;
mod node;
mod notes;
mod pod_status;
mod pods;
mod renewals;
pub(crate) mod reservations;
mod resources;
mod sleep;
mod trust;
mod volumes;

use crate::connected::Connected;
use crate::host::Host;
use crate::limits::WRITING_SESSIONS;
use crate::others::Others;
use ipam::PodRanges;
use parking_lot::Mutex;
use pontoon_administration::accounts::Accounts;
use pontoon_api::recorder::{Budget, Recorder};
use pontoon_objects::internal::OwnStore;
use pontoon_objects::{Done, Draft, Origin, Request, Start, Stop, VerbError};
use pontoon_state::Replica;
use pontoon_world::World;
use std::sync::{Arc, OnceLock};
use tokio::sync::{Semaphore, mpsc};

pub(crate) struct Reporter {
    host: Arc<dyn Host>,
    replica: Arc<dyn Replica>,
    world: World,
    others: Arc<dyn Others>,
    connected: Connected,
    pub(crate) accounts: Arc<Accounts>,
    ranges: PodRanges,
    /// What agents told of lately.
    recorder: Mutex<Recorder>,
    event_budget: Mutex<Budget>,
    writing_sessions: Semaphore,
    /// Its task starts with the first report.
    shared_reports: OnceLock<mpsc::Sender<pods::Shared>>,
}

impl Reporter {
    pub(crate) fn new(
        host: Arc<dyn Host>,
        others: Arc<dyn Others>,
        connected: Connected,
        accounts: Arc<Accounts>,
        ranges: PodRanges,
    ) -> Self {
        Self {
            replica: host.replica(),
            world: host.world(),
            host,
            others,
            connected,
            accounts,
            ranges,
            recorder: Mutex::default(),
            event_budget: Mutex::default(),
            writing_sessions: Semaphore::new(WRITING_SESSIONS),
            shared_reports: OnceLock::new(),
        }
    }

    /// The store, with the rights by which reports are written.
    pub(crate) fn store(self: &Arc<Self>) -> OwnStore {
        let reporter = self.clone();
        OwnStore {
            replica: self.replica.clone(),
            writer: self.host.writer(),
            world: self.world.clone(),
            request: Arc::new(move || reporter.own_request()),
        }
    }

    /// Writes what a node has reported, on the newest view.
    async fn write<T: Send>(
        &self,
        step: impl FnMut(&mut Draft<'_>) -> Result<T, Stop> + Send,
    ) -> Result<Done<T>, VerbError> {
        let writer = self.host.writer();
        writer.write(self.own_request(), Start::Newest, step).await
    }

    /// A request of the server to write what a node has reported.
    fn own_request(&self) -> Request {
        let mut request = self.host.own_request();
        request.origin = Origin::Server;
        request.manager = "kubelet".into();
        request
    }
}
