//! openraft's own suite over our log and state machine.
#![allow(clippy::unwrap_used)]

use crate::disk::{Disk, Room};
use crate::keys::OwnKeys;
use crate::log_store::LogStore;
use crate::state_machine::StateMachine;
use crate::types::TypeConfig;
use crate::waiters::Waiters;
use openraft::StorageError;
use openraft::storage::RaftStateMachine as _;
use openraft::testing::log::{StoreBuilder, Suite};
use pontoon_identity::{Keyring, Vault};
use pontoon_storage::Identity;
use std::sync::Arc;

struct OnDisk;

/// What must outlive a store: its directory and the lock on it.
struct Held {
    _room: Arc<dyn Room>,
    _root: tempfile::TempDir,
}

impl StoreBuilder<TypeConfig, LogStore, StateMachine, Held> for OnDisk {
    async fn build(&self) -> Result<(Held, LogStore, StateMachine), StorageError<TypeConfig>> {
        let root = tempfile::tempdir().unwrap();
        let vault = Arc::new(Vault::in_memory(Keyring::generate().unwrap()).unwrap());
        let disk = Disk::open(
            root.path(),
            &Identity {
                cluster: "suite".into(),
                node: 0,
            },
            &vault,
        )
        .unwrap();
        let log = LogStore::new(disk.log);
        let machine =
            StateMachine::open(disk.state, Waiters::new(0, 0), OwnKeys::new(vault)).unwrap();
        Ok((
            Held {
                _room: disk.room,
                _root: root,
            },
            log,
            machine,
        ))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_store_passes_openrafts_whole_suite() {
    Suite::test_all(OnDisk).await.unwrap();
}

#[tokio::test]
async fn the_next_snapshot_waits_for_one_that_is_on_its_way() {
    let (_held, _log, mut machine) = OnDisk.build().await.unwrap();
    let sending = machine.outgoing().begin();
    assert!(machine.try_create_snapshot_builder(false).await.is_none());
    drop(sending);
    assert!(machine.try_create_snapshot_builder(false).await.is_some());
}
