//! Servers ask after each other on the API's port when Raft does not connect them. The other may
//! have moved, or be a server of a newer cluster.
//!
//! A server asks with an administrator's certificate of its own making. An address that it learns is
//! only where it dials: the peers' port checks the member's certificate there.

use super::ThisServer;
use crate::certificates::dial_as_administrator;
use crate::fence::clones;
use crate::limits::{MEET_LONG_PATIENCE, MEET_PATIENCE, MEET_PERIOD, STRAY_MEMORY};
use pontoon_state::Replica as _;
use pontoon_state::records::{Member, Record as _, Wish};
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::recovery_client::RecoveryClient;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The level from which on a server does not stop at the word of a single node.
const WEIGHS_STRAYS: u32 = 9;

impl ThisServer {
    /// The other members, where they were last known to be.
    pub(super) fn others(&self) -> Vec<wire::ServerAddress> {
        let others = self.consensus.members().into_iter();
        let others = others.filter(|member| member.id != self.place.member);
        let address = |member: u64| {
            let met = self.met.lock().get(&member).cloned();
            let recorded = || Some(self.record(member)?.api_address);
            wire::ServerAddress {
                member,
                peer: self.consensus.peer_address(member).unwrap_or_default(),
                api: met.or_else(recorded).unwrap_or_default(),
            }
        };
        others.map(|member| address(member.id)).collect()
    }

    fn record(&self, member: u64) -> Option<Member> {
        Some(Member::find(&self.consensus.view(), &member.to_string())?.0)
    }

    /// Asks every other member once. It tells them where this server is, or that it is superseded.
    pub(crate) async fn meet_all(&self) {
        self.meet_members(|_| true, MEET_PATIENCE).await;
    }

    /// Asks after silent members, and tells all of an address that this server's record lacks.
    pub(in crate::wiring) async fn keep_meeting(self: Arc<Self>) {
        loop {
            let servers = self.others().into_iter().chain([self.address.clone()]);
            clones::remember(&self.place, servers);
            tokio::time::sleep(MEET_PERIOD).await;
            let silent = self.consensus.silent();
            let record = self.record(self.place.member);
            let has_moved = record.is_some_and(|it| it.peer_address != self.address.peer);
            // One that answers may know where the silent ones are.
            let asks_all = has_moved || self.consensus.no_majority().is_some();
            let is_asked = |member| asks_all || silent.contains(&member);
            self.meet_members(is_asked, MEET_LONG_PATIENCE).await;
            Box::pin(self.weigh_strays()).await;
        }
    }

    async fn meet_members(&self, is_asked: impl Fn(u64) -> bool, patience: Duration) {
        let mut urls = BTreeSet::new();
        for other in self.others().into_iter().filter(|it| is_asked(it.member)) {
            let recorded = self.record(other.member).map(|it| it.api_address);
            let known = recorded
                .into_iter()
                .chain([other.api])
                .filter(|api| !api.is_empty());
            urls.extend(known.map(|api| format!("https://{api}")));
            urls.extend(self.join.clone());
        }
        let meetings = urls.iter().map(|url| async move {
            match tokio::time::timeout(patience, self.ask(url)).await {
                Ok(Ok(answer)) => self.take(answer, url),
                Ok(Err(error)) => tracing::debug!(url, %error, "a server is not met"),
                Err(_) => tracing::debug!(url, "a server does not answer"),
            }
        });
        futures::future::join_all(meetings).await;
    }

    async fn ask(&self, url: &str) -> anyhow::Result<wire::MeetResponse> {
        let transport = dial_as_administrator(url, &self.authorities, &self.world)?;
        let request = wire::MeetRequest {
            cluster_id: self.place.cluster.clone(),
            caller: Some(self.address.clone()),
            newer_epoch: self
                .fence
                .newer()
                .map(|it| it.to_string())
                .unwrap_or_default(),
        };
        let answer = RecoveryClient::new(transport.channel())
            .meet(request)
            .await?;
        Ok(answer.into_inner())
    }

    fn take(&self, answer: wire::MeetResponse, url: &str) {
        self.fence.hear(&answer.epoch, url);
        if answer.cluster_id != self.place.cluster {
            return;
        }
        // A server's word on itself counts. Its word on another counts when that one is silent here.
        let silent = self.consensus.silent();
        for (at, server) in answer.servers.into_iter().enumerate() {
            if at == 0 || silent.contains(&server.member) {
                self.found(server);
            }
        }
    }

    pub(super) fn clone_fault(&self) -> Option<String> {
        let (api, at) = self.refused_clone.lock().clone()?;
        (self.world.clock().monotonic() < at + STRAY_MEMORY).then(|| {
            format!(
                "a second server at {api} has a copy of its disk, as a cloned VM does, and is refused. Switch that machine \
                 off, or see its log"
            )
        })
    }

    pub(super) fn answer(&self, request: wire::MeetRequest) -> wire::MeetResponse {
        if let Some(clone) = &request.caller
            && request.cluster_id.is_empty()
            && clone.member == self.place.member
        {
            let now = self.world.clock().monotonic();
            *self.refused_clone.lock() = Some((clone.api.clone(), now));
        }
        if let Some(caller) = request
            .caller
            .filter(|_| request.cluster_id == self.place.cluster)
        {
            if self
                .record(caller.member)
                .is_some_and(|it| it.level >= WEIGHS_STRAYS && it.wish != Wish::Removed)
            {
                self.fence
                    .hear(&request.newer_epoch, "another server of this cluster");
            }
            self.found(caller);
        }
        let silent = self.consensus.silent();
        let reached = self
            .others()
            .into_iter()
            .filter(|it| !silent.contains(&it.member));
        // Signing fails only without random numbers. The caller then learns of the epoch later.
        let epoch = self
            .authorities
            .held()
            .for_server()
            .cluster
            .epoch(&self.place.cluster);
        wire::MeetResponse {
            cluster_id: self.place.cluster.clone(),
            epoch: epoch
                .ok()
                .flatten()
                .map(|it| it.to_string())
                .unwrap_or_default(),
            servers: [self.address.clone()].into_iter().chain(reached).collect(),
        }
    }

    fn found(&self, server: wire::ServerAddress) {
        if server.member != self.place.member
            && self.consensus.peer_address(server.member).is_some()
        {
            self.consensus.found_at(server.member, &server.peer);
            self.met.lock().insert(server.member, server.api);
        }
    }
}
