//! What servers seal with, for tests: the same keys in every life of a test's disk.

#[path = "../../../consensus/src/seal.rs"]
mod seal;

use pontoon_identity::{KeyId, Keyring, Secret, Vault};
use std::sync::Arc;

pub use pontoon_identity::vault::OVERHEAD_BYTES;
pub use seal::Sealed;

/// With one key, the same every time.
pub fn vault() -> Arc<Sealed> {
    let keyring = Keyring::single(KeyId::new(1 << 32), Secret::new([7; 32]));
    of(keyring)
}

pub fn of(keyring: Keyring) -> Arc<Sealed> {
    Arc::new(Sealed(Arc::new(Vault::in_memory(keyring).unwrap())))
}
