//! The keyring among the members, and what a new key brings about on this one.
//!
//! What members send each other is not sealed (the connection is), but for the files of a snapshot;
//! those go with the sender's keyring, which the receiver makes its own, durably, before it takes
//! the first file. So a member can seal with a new key as soon as it has it, in whatever order
//! members hear of it, and no member that was away is ever left with something it cannot read. The
//! rest only makes them all seal with the same: who rotates tells everybody, and whoever leads asks
//! around.
//!
//! Values sealed with older keys are sealed anew, a few at a time. An older key is forgotten when
//! nothing on this server can need it any more:
//! - no value: a whole pass has found none, and a snapshot from after it has made that durable;
//! - no entry in the log's files, purged ones included: a start reads whole files;
//! - no snapshot that is on disk, on its way to a follower, or arriving from a leader.

use crate::consensus::Consensus;
use crate::disk::StateDisk;
use crate::limits::{ASK_DEADLINE, KEYS_PERIOD, RESEAL_PAUSE, SNAPSHOT_DEADLINE};
use crate::messages::{Answer, KeysForm, KeysReport, Request};
use crate::metrics;
use crate::propose::AskError;
use crate::state_machine::{blocking, offload};
use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use pontoon_identity::{KeyId, Keyring, Vault, VaultError};
use pontoon_state::Replica as _;
use pontoon_state::keys::{KeyState, Keys, KeysError, MemberKeys};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The keys of this member.
#[derive(Debug)]
pub(crate) struct OwnKeys {
    vault: Arc<Vault>,
    work: Mutex<Work>,
    changed: Notify,
}

/// How far this member is with what a new key brings about.
#[derive(Debug, Default)]
struct Work {
    /// The last pass over all values that found none to seal anew.
    clean_pass: Option<CleanPass>,
    /// Values sealed anew.
    rewritten: u64,
    /// Snapshots that arrive.
    arriving: u32,
    /// Snapshots that have arrived. Each may have brought values sealed with older keys.
    arrived: u64,
}

/// All values are sealed with this key or a newer one.
#[derive(Debug, Clone, Copy)]
struct CleanPass {
    key: KeyId,
    /// The end of the log at that moment.
    log_end: u64,
    /// Since when nothing needs an older key.
    needless_since: Option<Instant>,
}

/// What this server has on disk beside its values.
#[derive(Debug, Clone, Copy)]
struct Stored {
    /// The last entry in the newest snapshot.
    snapshot: u64,
    /// The oldest key that an entry in the log's files is sealed with.
    oldest_in_log: Option<u64>,
}

/// A snapshot that arrives. No key is forgotten meanwhile: its values may be sealed with keys that
/// nothing here needed before.
#[derive(Debug)]
pub(crate) struct Arrival(Arc<OwnKeys>);

impl Drop for Arrival {
    fn drop(&mut self) {
        let mut work = self.0.work.lock();
        work.arriving -= 1;
        work.arrived += 1;
        work.clean_pass = None;
        self.0.changed.notify_one();
    }
}

impl OwnKeys {
    pub(crate) fn new(vault: Arc<Vault>) -> Arc<Self> {
        Arc::new(Self {
            vault,
            work: Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// The durable form of the keyring.
    pub(crate) fn encoded(&self) -> Bytes {
        self.vault.keyring().encode().into()
    }

    /// A snapshot begins to arrive, or to take the place of the state.
    pub(crate) fn expect_snapshot(self: &Arc<Self>) -> Arrival {
        self.work.lock().arriving += 1;
        Arrival(self.clone())
    }

    /// Takes the keys that go with a snapshot, before any of its files is taken.
    pub(crate) fn receive(self: &Arc<Self>, keyring: &[u8]) -> Result<Arrival, VaultError> {
        let arrival = self.expect_snapshot();
        if !keyring.is_empty() {
            let keyring = Keyring::decode(keyring)?;
            blocking(|| self.vault.merge(&keyring))?;
        }
        Ok(arrival)
    }

    /// Answers another member, and follows it where it is ahead.
    pub(crate) fn answer(&self, sent: &KeysForm) -> Answer {
        match self.follow(&sent.keyring) {
            Ok(()) => Answer::Keys(self.report(sent.newest)),
            Err(error) => {
                tracing::error!(%error, "another member's keys are not taken");
                Answer::Refused(error.to_string())
            }
        }
    }

    fn follow(&self, keyring: &[u8]) -> Result<(), VaultError> {
        if keyring.is_empty() {
            return Ok(());
        }
        let keyring = Keyring::decode(keyring)?;
        if blocking(|| self.vault.follow(&keyring))? {
            let key = self.vault.newest();
            tracing::info!(%key, "this member seals with a new key from here on");
            self.changed.notify_one();
        }
        Ok(())
    }

    /// The keys, for a member whose newest is `theirs`: all of them when it is behind.
    fn report(&self, theirs: u64) -> KeysReport {
        let (newest, state) = (self.vault.newest(), self.state());
        KeysReport {
            newest: newest.number(),
            oldest: state.oldest,
            held: state.held,
            rewriting: state.rewriting,
            rewritten: state.rewritten,
            keyring: if newest.number() > theirs {
                self.encoded()
            } else {
                Bytes::new()
            },
        }
    }

    fn state(&self) -> KeyState {
        let keyring = self.vault.keyring();
        let work = self.work.lock();
        let newest = keyring.newest();
        let (oldest, held) = keyring.keys().fold((newest, 0), |(oldest, held), (id, _)| {
            (oldest.min(id), held + 1)
        });
        let is_clean = work.clean_pass.is_some_and(|pass| pass.key == newest);
        KeyState {
            newest: newest.generation(),
            oldest: oldest.generation(),
            held,
            rewriting: held > 1 && !is_clean,
            rewritten: work.rewritten,
        }
    }

    /// Seals anew what is sealed with older keys, until a whole pass finds nothing. Ends early when
    /// the newest key is another.
    async fn reseal_all(
        &self,
        state: &Arc<dyn StateDisk>,
        log_end: impl Fn() -> u64,
    ) -> Result<(), String> {
        let (newest, arrived) = {
            let work = self.work.lock();
            let newest = self.vault.newest();
            if work.clean_pass.is_some_and(|pass| pass.key == newest) {
                return Ok(());
            }
            (newest, work.arrived)
        };
        loop {
            let (mut from, mut values) = (Vec::new(), 0);
            loop {
                let disk = state.clone();
                let step = offload(move || disk.reseal(&from)).await;
                let step = step.map_err(|error| error.to_string())?;
                let step = step.map_err(|error| error.to_string())?;
                values += step.values as u64;
                self.work.lock().rewritten += step.values as u64;
                match step.next {
                    _ if self.vault.newest() != newest => return Ok(()),
                    Some(next) => from = next,
                    None => break,
                }
                tokio::time::sleep(RESEAL_PAUSE).await;
            }
            if values == 0 {
                break;
            }
            tracing::info!(values, key = %newest, "stored values are sealed with a new key");
            let disk = state.clone();
            let compacted = offload(move || disk.compact_files()).await;
            compacted
                .map_err(|error| error.to_string())?
                .map_err(|error| error.to_string())?;
        }
        let mut work = self.work.lock();
        if work.arrived == arrived {
            work.clean_pass = Some(CleanPass {
                key: newest,
                log_end: log_end(),
                needless_since: None,
            });
        }
        Ok(())
    }

    /// Forgets older keys when nothing has needed them for as long as a snapshot may take to be
    /// sent.
    fn retire(&self, stored: Stored, now: Instant) -> Result<(), VaultError> {
        // Held to the end: a snapshot that begins to arrive waits, and brings its keys behind this.
        let mut work = self.work.lock();
        let arriving = work.arriving > 0;
        let Some(pass) = &mut work.clean_pass else {
            return Ok(());
        };
        let in_log = stored.oldest_in_log;
        // A snapshot at the very end of the log may be from before the last value was sealed anew.
        if arriving
            || in_log.is_some_and(|oldest| oldest < pass.key.number())
            || stored.snapshot <= pass.log_end
        {
            return Ok(());
        }
        let since = *pass.needless_since.get_or_insert(now);
        if now.duration_since(since) < SNAPSHOT_DEADLINE {
            return Ok(());
        }
        let key = pass.key;
        if blocking(|| self.vault.retire_before(key))? {
            tracing::info!(%key, "keys before this one are forgotten: nothing here is sealed with them");
        }
        Ok(())
    }

    fn measure(&self) {
        let state = self.state();
        ::metrics::gauge!(metrics::KEY_GENERATION).set(f64::from(state.newest));
        ::metrics::gauge!(metrics::KEYS_HELD).set(f64::from(state.held));
        ::metrics::gauge!(metrics::RESEALING).set(f64::from(u8::from(state.rewriting)));
    }
}

/// Looks after the keys as long as the replica lives.
pub(crate) async fn keep(replica: Weak<Consensus>) {
    loop {
        let keys = {
            let Some(replica) = replica.upgrade() else {
                return;
            };
            if !replica.is_closing() {
                if replica.leadership_now().ready {
                    replica.ask_around().await;
                }
                replica.work_on_keys().await;
            }
            replica.keys.clone()
        };
        tokio::select! {
            () = keys.changed.notified() => {}
            () = tokio::time::sleep(KEYS_PERIOD) => {}
        }
    }
}

fn generation(id: u64) -> u32 {
    KeyId::new(id).generation()
}

impl From<&KeysReport> for KeyState {
    fn from(report: &KeysReport) -> Self {
        Self {
            newest: generation(report.newest),
            oldest: report.oldest,
            held: report.held,
            rewriting: report.rewriting,
            rewritten: report.rewritten,
        }
    }
}

impl Consensus {
    async fn work_on_keys(&self) {
        let keys = &self.keys;
        keys.measure();
        // With one key there is nothing that could be sealed with another.
        if keys.state().held < 2 {
            return;
        }
        let metrics = self.raft.metrics();
        let log_end = || metrics.borrow_watched().last_log_index.unwrap_or(0);
        if let Err(error) = keys.reseal_all(&self.store(), log_end).await {
            tracing::warn!(
                error,
                "stored values could not be sealed with the newest key"
            );
            return;
        }
        let Some(log) = self.log.upgrade() else {
            return;
        };
        let stored = Stored {
            snapshot: metrics.borrow_watched().snapshot.map_or(0, |id| id.index),
            oldest_in_log: log.oldest_key(),
        };
        if let Err(error) = keys.retire(stored, Instant::now()) {
            tracing::warn!(%error, "older keys could not be forgotten");
        }
        keys.measure();
    }

    fn other_members(&self) -> Vec<u64> {
        let me = self.node();
        let members = self.members().into_iter().map(|member| member.id);
        members.filter(|id| *id != me).collect()
    }

    /// Compares keys with each of the others; who is behind follows.
    async fn ask_around(&self) -> Vec<MemberKeys> {
        let others = self.other_members();
        let asked = others.iter().map(|member| async move {
            let state = self.compare_keys(*member).await;
            let state = state
                .inspect_err(|reason| {
                    tracing::debug!(member, reason, "a member's keys are not known")
                })
                .ok();
            MemberKeys {
                member: *member,
                state,
            }
        });
        futures::future::join_all(asked).await
    }

    async fn compare_keys(&self, member: u64) -> Result<KeyState, String> {
        let first = self.ask_for_keys(member, Bytes::new()).await?;
        if !first.keyring.is_empty() {
            self.keys
                .follow(&first.keyring)
                .map_err(|error| error.to_string())?;
        }
        if first.newest >= self.keys.vault.newest().number() {
            return Ok((&first).into());
        }
        let told = self.ask_for_keys(member, self.keys.encoded()).await?;
        Ok((&told).into())
    }

    async fn ask_for_keys(&self, member: u64, keyring: Bytes) -> Result<KeysReport, String> {
        let request = Request::Keys(KeysForm {
            newest: self.keys.vault.newest().number(),
            keyring,
        });
        match self.ask(member, request, deadline(ASK_DEADLINE)).await {
            Ok(Answer::Keys(report)) => Ok(report),
            Ok(Answer::Refused(reason) | Answer::Declined(reason) | Answer::Unknown(reason))
            | Err(AskError::NotSent(reason) | AskError::Lost(reason)) => Err(reason),
            Ok(_) => Err("it answered another question".into()),
        }
    }
}

fn deadline(patience: Duration) -> Instant {
    Instant::now() + patience
}

#[async_trait::async_trait]
impl Keys for Consensus {
    async fn rotate(&self, known: Option<u32>) -> Result<u32, KeysError> {
        let vault = &self.keys.vault;
        let known = known.map_or_else(|| vault.newest(), KeyId::last_of);
        let newest =
            blocking(|| vault.rotate(known)).map_err(|error| KeysError(error.to_string()))?;
        tracing::info!(key = %newest, "the key that stored data is sealed with is a new one");
        self.ask_around().await;
        self.keys.changed.notify_one();
        Ok(vault.newest().generation())
    }

    async fn states(&self) -> Vec<MemberKeys> {
        let mut states = self.ask_around().await;
        states.push(MemberKeys {
            member: self.node(),
            state: Some(self.keys.state()),
        });
        states.sort_by_key(|keys| keys.member);
        states
    }

    fn keyring(&self) -> Vec<u8> {
        self.keys.vault.keyring().encode()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Keys after a rotation from the first to the second, and a pass that found nothing to seal
    /// anew when the log ended with entry 50.
    fn rotated() -> (Arc<OwnKeys>, KeyId, KeyId) {
        let vault = Arc::new(Vault::in_memory(Keyring::generate().unwrap()).unwrap());
        let first = vault.newest();
        let second = vault.rotate(first).unwrap();
        let keys = OwnKeys::new(vault);
        pass(&keys);
        (keys, first, second)
    }

    fn pass(keys: &OwnKeys) {
        keys.work.lock().clean_pass = Some(CleanPass {
            key: keys.vault.newest(),
            log_end: 50,
            needless_since: None,
        });
    }

    /// Whether a key is there after more time than a snapshot may take.
    fn keeps(keys: &OwnKeys, key: KeyId, snapshot: u64, oldest_in_log: KeyId) -> bool {
        let stored = Stored {
            snapshot,
            oldest_in_log: Some(oldest_in_log.number()),
        };
        for nth in 0..3 {
            let now = Instant::now() + nth * SNAPSHOT_DEADLINE;
            keys.retire(stored, now).unwrap();
        }
        keys.vault.has(key)
    }

    #[test]
    fn a_key_is_kept_while_a_snapshot_or_a_file_of_the_log_needs_it() {
        let (keys, first, second) = rotated();
        assert!(keeps(&keys, first, 50, second), "an old snapshot");
        assert!(keeps(&keys, first, 51, first), "an old entry");
        assert!(!keeps(&keys, first, 51, second));
        assert!(keys.vault.has(second));
    }

    #[test]
    fn a_key_that_comes_with_a_snapshot_is_kept_until_its_values_are_sealed_anew() {
        let (keys, first, second) = rotated();
        let sent = keys.vault.keyring().encode();
        assert!(!keeps(&keys, first, 51, second));
        let arrival = keys.receive(&sent).unwrap();
        assert!(keeps(&keys, first, 51, second), "it arrives");
        // A pass over the state that the snapshot is about to replace says nothing.
        pass(&keys);
        assert!(keeps(&keys, first, 51, second));
        drop(arrival);
        assert!(keeps(&keys, first, 51, second), "no pass yet");
        pass(&keys);
        assert!(!keeps(&keys, first, 51, second));
    }
}
