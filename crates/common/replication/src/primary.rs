//! Whom a primary must wait for. The sets here leave the primary itself out: its own disk must
//! always succeed, or its term ends.

use crate::config::{Config, Node, Nodes, Position};
use crate::report::Proposal;

/// A primary's view of the other replicas, for one term. It is not durable.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Membership {
    config: Config,
    /// The replicas that have missed no write, and answer.
    in_sync: Nodes,
    /// The replicas that Raft may call current: those of the config, and all that were in sync
    /// in its epoch. A proposal can take effect until the next epoch.
    required: Nodes,
    /// The current replicas that are being reconciled. They stay current, and no write begins.
    reconciling: Nodes,
    /// The replica whose resync may have begun, until it is current. The others stay as they are.
    resyncing: Option<Node>,
}

/// The term is over. The primary must end its pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deposed;

impl Membership {
    /// At the beginning of a term, when no replica is known to be in sync.
    #[must_use]
    pub fn new(config: Config) -> Self {
        let mut required = config.current.clone();
        required.remove(&config.primary);
        Self {
            config,
            in_sync: Nodes::new(),
            required,
            reconciling: Nodes::new(),
            resyncing: None,
        }
    }

    /// The newest config.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// Takes a newer config, which the primary's disk has synced.
    ///
    /// # Errors
    /// It ends the term.
    pub fn follow(&mut self, config: &Config) -> Result<(), Deposed> {
        if config.epoch <= self.config.epoch {
            return Ok(());
        }
        if !config.is_open(self.config.term) {
            return Err(Deposed);
        }
        self.in_sync.retain(|it| config.replicas.contains(it));
        self.required = &config.current | &self.in_sync;
        self.required.remove(&config.primary);
        self.reconciling.retain(|it| config.current.contains(it));
        self.resyncing
            .take_if(|it| config.current.contains(it) || !config.replicas.contains(it));
        self.config = config.clone();
        Ok(())
    }

    /// A replica has all acknowledged writes and the last finished checkpoint, and gets all
    /// further requests.
    pub fn confirm(&mut self, node: &str) {
        if self.config.replicas.contains(node) {
            self.reconciling.remove(node);
            self.in_sync.insert(node.to_owned());
            self.required.insert(node.to_owned());
        }
    }

    /// A replica has failed a request, or is silent. If it is required, requests wait.
    pub fn doubt(&mut self, node: &str) {
        self.in_sync.remove(node);
        self.reconciling.remove(node);
    }

    /// A replica was admitted to a reconciliation. That counts only while it is current.
    pub fn reconcile(&mut self, node: &str) {
        if self.config.current.contains(node) {
            self.reconciling.insert(node.to_owned());
        }
    }

    /// Once this is false, a reconciliation must end before the next write.
    #[must_use]
    pub fn is_reconciling(&self, node: &str) -> bool {
        self.reconciling.contains(node)
    }

    /// The replica that has the turn for a resync.
    #[must_use]
    pub const fn resyncing(&self) -> Option<&Node> {
        self.resyncing.as_ref()
    }

    /// Whether a hello to this replica may begin a resync, which spoils its image until the end.
    #[must_use]
    pub fn may_resync(&self, node: &str) -> bool {
        !self.requires(node) && self.resyncing.as_ref().is_none_or(|it| it == node)
    }

    /// Call it before a hello that allows a resync. Taking the turn from another replica is safe, but
    /// may leave no second usable image.
    pub fn give_turn(&mut self, node: &str) {
        self.resyncing = Some(node.to_owned());
    }

    /// The wait for Raft: whether a request must stay unanswered until this replica has done it.
    #[must_use]
    pub fn requires(&self, node: &str) -> bool {
        self.required.contains(node)
    }

    /// Whether requests can succeed without a change in Raft.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.required == self.in_sync
    }

    /// What to ask of the leader. `floor` is the last finished checkpoint. A proposal without a
    /// difference still raises the epoch, and so withdraws an earlier one.
    #[must_use]
    pub fn proposal(&self, floor: Position) -> Option<Proposal> {
        let mut current = &self.in_sync | &self.reconciling;
        let is_complete = current == self.required;
        current.insert(self.config.primary.clone());
        // Until its reconciliation ends, a replica has a checkpoint of the last term.
        let floor = match self.reconciling.is_empty() {
            true => floor,
            false => self.config.floor,
        };
        (current != self.config.current || !is_complete).then_some(Proposal { current, floor })
    }
}
