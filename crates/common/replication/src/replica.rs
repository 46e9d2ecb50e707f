//! What each replica keeps beside its image. Every method gives the next state, and the driver must
//! sync that before it acts on it or tells anybody.

use crate::config::{Config, Epoch, Incarnation, Position};
use serde::{Deserialize, Serialize};

/// The durable state of a replica.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicaState {
    /// The newest config that it has seen.
    pub config: Option<Config>,
    /// Its last checkpoint.
    pub position: Position,
    /// What has happened to the image since.
    pub condition: Condition,
}

/// How an image relates to its checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Condition {
    /// Nothing was written since. Clean images with one position are identical.
    Clean,
    /// It may have later writes, in order. It is crash-consistent.
    Open,
    /// It is new, or a resync has begun. Its file system may be damaged.
    Inconsistent,
}

/// What a primary says first on a connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Hello {
    /// The last checkpoint that it has begun, in its own term.
    pub position: Position,
    /// The checkpoint since which it knows every write that this replica may lack. One of an
    /// earlier term is the clean position from which the primary began.
    pub baseline: Option<Position>,
    /// Whether it has taken no write and begun no checkpoint in its term.
    pub is_pristine: bool,
    /// Its image before the term, if it knows every write of the term that this replica may lack.
    #[serde(default)]
    pub former: Option<Intent>,
    /// Whether it takes this replica for current. Then no resync begins, whatever the replica knows.
    #[serde(default)]
    pub is_required: bool,
}

/// What the write-intent bitmap of a crash-consistent image promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Intent {
    /// The last checkpoint of the image.
    pub position: Position,
    /// The bitmap has each write to the image that was not acknowledged before this checkpoint began.
    pub since: Position,
}

/// What an admitted replica needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Admission {
    /// Nothing: the images are identical.
    InSync,
    /// The writes since the baseline.
    Incremental,
    /// What the bitmaps of both name, before the term's first write. The images differ only in writes
    /// that no flush has covered, so any mix of them is crash-consistent, and the replica stays current.
    Reconcile,
    /// What the bitmaps of both name, and the writes of the term.
    Bitmap,
    /// All that a comparison of the images finds.
    Compare,
}

/// Why a replica does not admit a primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The caller is not the primary of an open term, as far as the replica knows.
    #[error("it does not know this node as the primary")]
    WrongTerm,
    /// A resync would spoil an image that can still be promoted.
    #[error("it needs a resync, and is still current")]
    StillCurrent,
    /// The primary has an older disk.
    #[error("it has newer data than the primary")]
    Ahead,
}

impl Intent {
    /// Whether two images are equal outside their bitmaps.
    fn meets(self, other: Self) -> bool {
        let since = self.since.max(other.since);
        let all = [self.position, self.since, other.position, other.since];
        all.iter().all(|it| it.term == since.term) && since <= self.position.min(other.position)
    }
}

impl ReplicaState {
    /// Of the image from which a volume begins.
    pub const SOURCE: Self = Self::without_history(Condition::Open);
    /// Of a new image.
    pub const EMPTY: Self = Self::without_history(Condition::Inconsistent);

    const fn without_history(condition: Condition) -> Self {
        let position = Position {
            term: Epoch(0),
            sequence: 0,
        };
        Self {
            config: None,
            position,
            condition,
        }
    }

    /// Takes a config, unless it is not newer.
    #[must_use]
    pub fn accept(&self, config: &Config) -> Option<Self> {
        let is_newer = self
            .config
            .as_ref()
            .is_none_or(|it| it.epoch < config.epoch);
        is_newer.then(|| Self {
            config: Some(config.clone()),
            ..*self
        })
    }

    /// The epoch check: whether to carry out a request of the primary of `term`.
    #[must_use]
    pub fn obeys(&self, term: Epoch) -> bool {
        self.config.as_ref().is_some_and(|it| it.is_open(term))
    }

    /// Begins the term for which this process was promoted. A term begins at most once.
    #[must_use]
    pub fn begin(&self, node: &str, incarnation: Incarnation) -> Option<Self> {
        let config = self.config.as_ref()?;
        let position = Position {
            term: config.term,
            ..self.position
        };
        let is_named = config.primary == node && config.incarnation == Some(incarnation);
        (is_named && self.obeys(config.term) && self.position.term < config.term)
            .then(|| self.at(position, Condition::Open))
    }

    /// Answers the hello that the replica on `node` got from `caller`. A process must admit
    /// nobody before it has had the leader's config: that of an older disk names a deposed primary.
    /// `since` is that of its write-intent bitmap.
    ///
    /// # Errors
    /// The image must stay as it is.
    pub fn admit(
        &self,
        node: &str,
        caller: &str,
        hello: &Hello,
        since: Option<Position>,
    ) -> Result<(Self, Admission), Refusal> {
        let term = hello.position.term;
        let config = self.config.as_ref();
        let config = config
            .filter(|it| it.is_open(term) && it.primary == caller)
            .ok_or(Refusal::WrongTerm)?;
        if self.position > hello.position {
            return Err(Refusal::Ahead);
        }
        let has_clean_baseline =
            self.condition == Condition::Clean && hello.baseline == Some(self.position);
        if has_clean_baseline && hello.is_pristine {
            return Ok((self.at(hello.position, Condition::Open), Admission::InSync));
        }
        let own = self.intent(since);
        let former = hello
            .former
            .filter(|it| own.is_some_and(|own| own.meets(*it)));
        let is_current = config.current.contains(node);
        if is_current || hello.is_required {
            let is_level = |former: Intent| {
                let (own, other) = (self.position, former.position);
                own >= config.floor && !own.is_outdated_by(other) && !other.is_outdated_by(own)
            };
            return (is_current
                && hello.is_required
                && hello.is_pristine
                && former.is_some_and(is_level))
            .then(|| {
                (
                    self.at(self.position, Condition::Open),
                    Admission::Reconcile,
                )
            })
            .ok_or(Refusal::StillCurrent);
        }
        let is_past = |baseline: Position| baseline.term == term && baseline <= self.position;
        let admission = if has_clean_baseline || hello.baseline.is_some_and(is_past) {
            Admission::Incremental
        } else if former.is_some() {
            Admission::Bitmap
        } else {
            Admission::Compare
        };
        Ok((self.at(self.position, Condition::Inconsistent), admission))
    }

    /// Whether an admission shows that no older disk has taken the place of this one. So it can
    /// succeed a primary whose disk fails in the reconciliation.
    #[must_use]
    pub fn is_vouched_for(&self, hello: &Hello, admission: Admission) -> bool {
        let is_level = hello.former.is_some_and(|it| it.position <= self.position);
        admission == Admission::InSync || (admission == Admission::Reconcile && is_level)
    }

    /// What a write-intent bitmap with this `since` promises of the image.
    #[must_use]
    pub fn intent(&self, since: Option<Position>) -> Option<Intent> {
        let position = self.position;
        let since = since.filter(|_| self.condition != Condition::Inconsistent)?;
        Some(Intent { position, since })
    }

    /// Records a checkpoint. The image must be synced first.
    #[must_use]
    pub fn at(&self, position: Position, condition: Condition) -> Self {
        Self {
            config: self.config.clone(),
            position,
            condition,
        }
    }
}
