//! What a primary knows in its term, and what follows from it. Nothing here waits.

use super::TermError;
use super::intent::WriteIntent;
use super::link::Link;
use super::peer::PeerError;
use crate::bitmap::Bitmap;
use crate::chunks::{Chunks, Coverage};
use crate::control::{Device, Timing};
use crate::disk::Promotion;
use crate::seeded::Bug;
use crate::shared::TermStatus;
use crate::transport::Ticket;
use pontoon_replication::internal::{
    Config, Deposed, Intent, Membership, Node, Position, Progress,
};
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::time::Instant;

pub(super) struct State {
    timing: Timing,
    pub(super) began: Instant,
    /// Until then the current replicas can show that they have the same data, and none is dropped.
    greeting_ends: Instant,
    /// From then on, another replica may take the turn for a resync.
    turn_ends: Instant,
    pub(super) membership: Membership,
    /// One for each leg.
    pub(super) peers: Vec<Peer>,
    /// The last checkpoint that was begun, and the last that all required replicas have.
    pub(super) begun: Position,
    pub(super) finished: Position,
    /// The image before the term, with its bitmap.
    pub(super) former: Option<(Intent, Bitmap)>,
    pub(super) intent: WriteIntent,
    /// The version of the bitmap that the local disk was given.
    pub(super) stored_bitmap: u64,
    /// Whether the image is still the one from which the term began.
    pub(super) is_pristine: bool,
    /// Counts what the legs have seen of writes and flushes.
    pub(super) writes: u64,
    /// The size of the array.
    pub(super) bytes: u64,
    /// Whether the agent may mount the device.
    pub(super) is_offered: bool,
    pub(super) resynced_bytes: u64,
    pub(super) failure: Option<io::Error>,
}

/// The replica behind a leg.
#[derive(Default)]
pub(super) struct Peer {
    pub(super) node: Option<Node>,
    pub(super) link: Option<Rc<Link>>,
    pub(super) stage: Stage,
    lease_start: Option<Instant>,
    /// Its last confirmed checkpoint.
    pub(super) baseline: Option<Position>,
    /// What was written between the baseline and the last checkpoint that it was sent.
    pub(super) unconfirmed: Chunks,
    /// What was written since then.
    pub(super) dirty: Chunks,
    /// What was written since a verification began.
    pub(super) touched: Option<Chunks>,
    /// What it was sent of the range that md copies.
    pub(super) coverage: Option<Coverage>,
    /// Whether `dirty` has all writes of the term.
    pub(super) has_whole_term: bool,
    /// Whether it may yet join without being dropped.
    pub(super) can_stay: bool,
    /// Whether it has probably failed, so that a failover does not wait for it.
    is_predecessor: bool,
    pub(super) is_reconciling: bool,
    pub(super) repair: Option<Repair>,
    /// Of its link. A replica without one knows no bitmaps.
    pub(super) ticket: Option<Ticket>,
    /// The version of the bitmap that its link was given.
    pub(super) sent_bitmap: u64,
    pub(super) error: Option<PeerError>,
}

/// A resync or a reconciliation. It outlasts a link.
pub(super) struct Repair {
    /// The chunks that may still differ, with the writes that the replica has missed since.
    pub(super) remaining: Chunks,
    pub(super) done_bytes: u64,
    /// Whether it compares the whole image.
    pub(super) is_full: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Stage {
    #[default]
    Absent,
    /// It gets all writes.
    Resyncing,
    /// Its image is equal, and waits for a checkpoint.
    Copied,
    InSync,
}

impl Peer {
    /// Its link, if it has missed no write.
    pub(super) fn synced_link(&self) -> Option<&Rc<Link>> {
        self.link.as_ref().filter(|_| self.stage == Stage::InSync)
    }

    pub(super) fn has(&self, link: &Rc<Link>) -> bool {
        self.link.as_ref().is_some_and(|it| Rc::ptr_eq(it, link))
    }

    pub(super) fn mark(&mut self, bytes: Range<u64>) {
        if let Some(touched) = &mut self.touched {
            touched.mark(bytes.clone());
        }
        if let Some(coverage) = &mut self.coverage {
            coverage.mark(&bytes);
        }
        self.dirty.mark(bytes);
    }

    pub(super) fn disconnect(&mut self) {
        if let Some(link) = self.link.take() {
            link.close();
        }
        (self.stage, self.touched, self.coverage) = (Stage::Absent, None, None);
        if std::mem::take(&mut self.is_reconciling) {
            self.can_stay = false;
        }
    }

    /// These chunks of its repair are equal.
    pub(super) fn advance(&mut self, chunks: &Chunks) {
        if let Some(repair) = &mut self.repair {
            repair.remaining.remove(chunks);
            repair.done_bytes += chunks.bytes();
        }
    }

    /// Its link, if the caller must send this version there. A bitmap is of no use in a resync.
    pub(super) fn link_without_bitmap(&mut self, version: u64) -> Option<&Rc<Link>> {
        let takes_it = self.ticket.is_some() && matches!(self.stage, Stage::Copied | Stage::InSync);
        let is_due = takes_it && std::mem::replace(&mut self.sent_bitmap, version) != version;
        self.link.as_ref().filter(|_| is_due)
    }

    fn percent(&self) -> u8 {
        let repair = self.repair.as_ref();
        let (done, left) = repair.map_or((0, 0), |it| (it.done_bytes, it.remaining.bytes()));
        (100 * done / (done + left + 1)) as u8
    }
}

impl State {
    pub(super) fn new(promotion: Promotion, timing: Timing, now: Instant) -> Self {
        let Promotion {
            config,
            position,
            clean,
            former,
            predecessor,
        } = promotion;
        // Without a leg, nothing would see a failed flush of the local disk.
        let members = config.replicas.len().max(config.copies.into()).max(2);
        let peer = |_| Peer {
            baseline: clean,
            has_whole_term: true,
            can_stay: clean.is_some() || former.is_some(),
            ..Peer::default()
        };
        let mut state = Self {
            timing,
            began: now,
            greeting_ends: now + timing.silence,
            turn_ends: now,
            peers: (1..members).map(peer).collect(),
            begun: position,
            finished: position,
            former,
            intent: WriteIntent::new(position, members - 1, config.bytes),
            stored_bitmap: 0,
            is_pristine: true,
            writes: 0,
            bytes: config.bytes,
            is_offered: false,
            resynced_bytes: 0,
            failure: None,
            membership: Membership::new(config),
        };
        state.assign_legs();
        for peer in &mut state.peers {
            peer.is_predecessor = clean.is_none() && peer.node == predecessor;
        }
        state
    }

    /// No replica is greeted before this. `location` is that of md's bitmap.
    pub(super) fn assembled(&mut self, location: Option<u64>, now: Instant) {
        self.intent.locate(location, self.bytes);
        self.greeting_ends = (now + self.timing.silence).min(self.began + 2 * self.timing.silence);
    }

    /// Whether another replica could take over.
    pub(super) fn has_successor(&self) -> bool {
        self.membership.config().current.len() > 1
    }

    /// The link of a replica that has missed no write, and answers.
    pub(super) fn synced_link(&self) -> Option<&Rc<Link>> {
        let links = self.peers.iter().filter_map(Peer::synced_link);
        links.min_by_key(|it| it.is_silent(&self.timing, Instant::now()))
    }

    /// Whether a greeting can have any effect. A replica that may have missed a write returns only
    /// after Raft has dropped it, and in its turn.
    pub(super) fn may_greet(&self, leg: usize, now: Instant) -> bool {
        let peer = &self.peers[leg];
        let Some(node) = &peer.node else { return false };
        if self.membership.requires(node) {
            return self.is_pristine && peer.can_stay;
        }
        let holder = self.membership.resyncing();
        let Some(holder) = self.peers.iter().find(|it| it.node.as_ref() == holder) else {
            return true;
        };
        // The local disk may fail the next resync too, and that would spoil the last other image.
        let is_stuck =
            now > self.turn_ends && !matches!(holder.error, Some(PeerError::Unreadable(_)));
        // A short absence does not cost a current replica for the hours of a rebuild.
        let is_shorter = holder.repair.as_ref().is_some_and(|it| it.is_full)
            && peer.baseline.is_some_and(|it| it.term == self.begun.term);
        self.membership.may_resync(node) || is_stuck || is_shorter
    }

    /// Call it before a greeting that may begin a resync.
    pub(super) fn take_turn(&mut self, node: &str, now: Instant) {
        let is_first = self.membership.resyncing().is_none_or(|it| it != node);
        let patience = if is_first {
            self.timing.expiry
        } else {
            self.timing.silence
        };
        self.turn_ends = self.turn_ends.max(now + patience);
        self.membership.give_turn(node);
    }

    /// A replica that has refused its first greeting is as it was.
    pub(super) fn pass_turn(&mut self, leg: usize, now: Instant) {
        let peer = &self.peers[leg];
        if peer.repair.is_none() && peer.node.as_ref() == self.membership.resyncing() {
            self.turn_ends = now;
        }
    }

    pub(super) fn requires(&self, leg: usize) -> bool {
        self.peers[leg]
            .node
            .as_ref()
            .is_some_and(|it| self.membership.requires(it))
    }

    pub(super) fn follow(&mut self, config: &Config) -> Result<(), Deposed> {
        let bytes = self.membership.config().bytes;
        self.membership.follow(config)?;
        let config = self.membership.config();
        for peer in &mut self.peers {
            let Some(node) = &peer.node else { continue };
            if !config.replicas.contains(node) {
                std::mem::take(peer).disconnect();
            } else if config.bytes > bytes && !config.current.contains(node) {
                // Its next greeting checks the size of its image.
                peer.disconnect();
            }
        }
        self.assign_legs();
        let config = self.membership.config();
        let has_leg = |node: &Node| {
            *node == config.primary || self.peers.iter().any(|it| it.node.as_ref() == Some(node))
        };
        config
            .current
            .iter()
            .all(has_leg)
            .then_some(())
            .ok_or(Deposed)
    }

    fn assign_legs(&mut self) {
        let config = self.membership.config();
        for node in config.replicas.iter().filter(|it| **it != config.primary) {
            if self.peers.iter().all(|it| it.node.as_ref() != Some(node))
                && let Some(free) = self.peers.iter_mut().find(|it| it.node.is_none())
            {
                free.node = Some(node.clone());
            }
        }
    }

    /// Tells the membership who answers. A silent replica keeps its link for as long as it is
    /// required, so a short outage of the network passes without a server.
    pub(super) fn settle(&mut self, now: Instant) {
        for peer in &mut self.peers {
            let Some(node) = &peer.node else { continue };
            let link = peer.link.as_ref();
            peer.lease_start = link.map(|it| it.lease_start()).or(peer.lease_start);
            let is_responsive = link.is_some_and(|it| it.is_responsive(&self.timing, now));
            if is_responsive && peer.stage == Stage::InSync {
                self.membership.confirm(node);
            } else if is_responsive && peer.is_reconciling && now - self.began < self.timing.stall {
                self.membership.reconcile(node);
            } else {
                self.membership.doubt(node);
            }
            if link.is_some() && self.membership.resyncing() == Some(node) {
                self.turn_ends = now + self.timing.expiry;
            }
            let is_dropped = !self.membership.requires(node) || Bug::EarlyDrop.is_selected();
            if (!is_responsive && is_dropped)
                || (peer.is_reconciling && !self.membership.is_reconciling(node))
            {
                peer.disconnect();
            }
        }
        self.is_offered |= self.membership.is_complete();
    }

    pub(super) fn tick(&mut self, now: Instant) -> Result<(), TermError> {
        if let Some(error) = self.failure.take() {
            return Err(error.into());
        }
        for link in self.peers.iter().filter_map(|it| it.link.as_ref()) {
            link.ping();
        }
        match self.lease_end() {
            Some((end, node)) if now > end => Err(TermError::LeaseExpired(node.clone())),
            _ => Ok(()),
        }
    }

    /// With the required replica that has been silent for the longest time.
    pub(super) fn lease_end(&self) -> Option<(Instant, &Node)> {
        let ends = self.peers.iter().filter_map(|peer| {
            let node = peer
                .node
                .as_ref()
                .filter(|it| self.membership.requires(it))?;
            Some((
                peer.lease_start.unwrap_or(self.began) + self.timing.lease,
                node,
            ))
        });
        ends.min()
    }

    pub(super) fn status(&self, device: Option<Device>, now: Instant) -> TermStatus {
        let (config, mut progress) = (self.membership.config(), Progress::default());
        for (leg, peer) in self.peers.iter().enumerate() {
            let Some(node) = peer.node.clone().filter(|it| !config.current.contains(it)) else {
                continue;
            };
            match peer.stage {
                // The servers replace a replica that keeps an error.
                Stage::Absent if !self.may_greet(leg, now) => {}
                Stage::Absent => {
                    let error = peer.error.as_ref().map(PeerError::to_string);
                    progress.errors.extend(Some(node).zip(error));
                }
                Stage::Resyncing => _ = progress.resyncs.insert(node, peer.percent()),
                Stage::Copied | Stage::InSync => _ = progress.resyncs.insert(node, 100),
            }
        }
        let is_awaited = |(leg, peer): (usize, &Peer)| {
            self.requires(leg) && peer.can_stay && !peer.is_predecessor && peer.link.is_none()
        };
        let is_greeting = self.is_pristine
            && !self.is_offered
            && now < self.greeting_ends
            && self.peers.iter().enumerate().any(is_awaited);
        TermStatus {
            epoch: config.epoch,
            proposal: self
                .membership
                .proposal(self.finished)
                .filter(|_| !is_greeting),
            device,
            lease: None,
            progress,
            resynced_bytes: self.resynced_bytes,
        }
    }
}

#[cfg(test)]
mod tests;
