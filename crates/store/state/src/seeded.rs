//! Known faults that can be built in, to prove that the tests find them.
//!
//! Without the feature `seeded-bugs`, every check is `false` at compile time, and the program
//! contains no fault. With the feature, at most one fault is selected, once, by its name.

/// A fault. The comment of each variant says what the program does wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// An append is reported as durable before it is durable.
    AckBeforeSync,
    /// The vote is not saved.
    VoteNotSaved,
    /// A write is acknowledged when the leader has it, before it is committed.
    AckBeforeCommit,
    /// A follower answers linearizable reads from its own view, without asking the leader.
    FollowerRead,
    /// A leader answers linearizable reads without asking a majority.
    UnconfirmedRead,
    /// A read uses a confirmation that began before the read.
    SharedConfirmation,
    /// A leader confirms a read with what it has applied. After a start, that is less than it had
    /// committed.
    LeaderRestored,
    /// A follower gets the rest of a purged range as if nothing were missing.
    GapInAppend,
    /// A stream continues to ask for purged entries, although a snapshot was sent instead.
    PurgedAwaited,
    /// The answer to an append counts as the answer to a later append without entries.
    OldAnswerCounts,
    /// A leader is reported as ready before it has applied an entry of its own term.
    ReadyEarly,
    /// A write that was planned in another term is done.
    Unfenced,
    /// A proposal with an unknown outcome is sent again.
    RetryUnknown,
    /// A proposal is sent again although a snapshot may hide that it was done.
    RetryObscured,
    /// Watches sometimes miss a revision.
    DroppedEvent,
    /// Watches sometimes get a revision twice.
    RepeatedEvent,
    /// The last applied entry is recorded after the batch instead of in it.
    MarkerOutsideBatch,
    /// A snapshot reports an older last entry than it contains.
    SnapshotBehind,
    /// After a snapshot, the view is replaced and the feed is not.
    FeedNotReset,
    /// A change of an object overwrites writes that happened meanwhile.
    UpdateUnconditional,
    /// A page reads the current objects when its revision is no longer available.
    PageOfPresent,
    /// A member returns its own view as the newest, without asking the leader.
    PresentAssumed,
    /// A member does not wait for the revision that a client has seen at another member.
    RevisionNotAwaited,
    /// A watch that resumes after a revision delivers this revision again.
    WatchRepeats,
    /// A watcher is not told when an object no longer matches its selector.
    LeavingUntold,
}

impl Bug {
    /// All of them.
    pub const ALL: [Self; 25] = [
        Self::AckBeforeSync,
        Self::VoteNotSaved,
        Self::AckBeforeCommit,
        Self::FollowerRead,
        Self::UnconfirmedRead,
        Self::SharedConfirmation,
        Self::LeaderRestored,
        Self::GapInAppend,
        Self::PurgedAwaited,
        Self::OldAnswerCounts,
        Self::ReadyEarly,
        Self::Unfenced,
        Self::RetryUnknown,
        Self::RetryObscured,
        Self::DroppedEvent,
        Self::RepeatedEvent,
        Self::MarkerOutsideBatch,
        Self::SnapshotBehind,
        Self::FeedNotReset,
        Self::UpdateUnconditional,
        Self::PageOfPresent,
        Self::PresentAssumed,
        Self::RevisionNotAwaited,
        Self::WatchRepeats,
        Self::LeavingUntold,
    ];

    /// The name that selects it.
    #[must_use]
    pub fn name(self) -> String {
        name_of(self)
    }
}

/// A fault in the handling of volumes. [`Bug`] is released, and cannot grow.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeBug {
    /// Kept data counts as free space, and is deleted for a new volume.
    KeptDataIsFree,
    /// A drain evicts the pod that holds a deleted PVC.
    DrainSkipsDeletedClaim,
    /// A drain does not wait for restores, and a restore does not notice a cordon.
    RestoreIgnoresDrain,
    /// A restore places volumes without asking what their pods need.
    RestoreIgnoresRequests,
}

impl VolumeBug {
    /// All of them.
    pub const ALL: [Self; 4] = [
        Self::KeptDataIsFree,
        Self::DrainSkipsDeletedClaim,
        Self::RestoreIgnoresDrain,
        Self::RestoreIgnoresRequests,
    ];

    /// The name that selects it.
    #[must_use]
    pub fn name(self) -> String {
        name_of(self)
    }
}

fn name_of(bug: impl std::fmt::Debug) -> String {
    let mut name = String::new();
    for letter in format!("{bug:?}").chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push('-');
        }
        name.extend(letter.to_lowercase());
    }
    name
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Choice {
    Store(Bug),
    Volumes(VolumeBug),
}

#[cfg(feature = "seeded-bugs")]
static BUILT_IN: std::sync::OnceLock<Choice> = std::sync::OnceLock::new();

/// Selects the fault of this process.
///
/// # Errors
/// No fault has this name, another one is selected already, or this program was built without
/// faults.
pub fn build_in(name: &str) -> Result<(), String> {
    let of_store = Bug::ALL.into_iter().find(|bug| bug.name() == name);
    let of_volumes = VolumeBug::ALL.into_iter().find(|bug| bug.name() == name);
    let found = of_store
        .map(Choice::Store)
        .or(of_volumes.map(Choice::Volumes));
    let bug = found.ok_or_else(|| format!("no known mistake is called {name:?}"))?;
    choose(bug)
}

#[cfg(feature = "seeded-bugs")]
fn choose(bug: Choice) -> Result<(), String> {
    BUILT_IN
        .set(bug)
        .map_err(|bug| format!("a mistake is built in already, {bug:?} is not"))
}

#[cfg(not(feature = "seeded-bugs"))]
fn choose(bug: Choice) -> Result<(), String> {
    Err(format!(
        "{bug:?} cannot be built in: this program was built without the feature seeded-bugs"
    ))
}

/// Whether this fault is active.
#[cfg(feature = "seeded-bugs")]
#[must_use]
pub fn makes(bug: Bug) -> bool {
    BUILT_IN.get() == Some(&Choice::Store(bug))
}

/// Whether this fault is active: never.
#[cfg(not(feature = "seeded-bugs"))]
#[must_use]
pub const fn makes(_: Bug) -> bool {
    false
}

/// As [`makes`].
#[doc(hidden)]
#[cfg(feature = "seeded-bugs")]
#[must_use]
pub fn makes_volume_bug(bug: VolumeBug) -> bool {
    BUILT_IN.get() == Some(&Choice::Volumes(bug))
}

/// As [`makes`]: never.
#[doc(hidden)]
#[cfg(not(feature = "seeded-bugs"))]
#[must_use]
pub const fn makes_volume_bug(_: VolumeBug) -> bool {
    false
}
