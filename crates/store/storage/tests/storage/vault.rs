//! What servers seal with, for tests: the same keys in every life of a test's disk.

use pontoon_identity::vault::OVERHEAD_BYTES;
use pontoon_identity::{KeyId, Keyring, Secret, Unsealed, Vault};
use pontoon_storage::{Seal, SealError};
use std::sync::Arc;

/// Bytes that sealing adds.
#[allow(dead_code, reason = "not every test that shares this module needs it")]
pub const OVERHEAD: usize = OVERHEAD_BYTES;

#[derive(Debug)]
pub struct Sealed(pub Vault);

/// With one key, the same every time.
pub fn vault() -> Arc<Sealed> {
    let keyring = Keyring::single(KeyId::new(1 << 32), Secret::new([7; 32]));
    of(keyring)
}

pub fn of(keyring: Keyring) -> Arc<Sealed> {
    Arc::new(Sealed(Vault::in_memory(keyring).unwrap()))
}

impl Seal for Sealed {
    fn overhead(&self) -> usize {
        OVERHEAD_BYTES
    }

    fn seal(&self, context: &[u8], plain: &[u8], into: &mut Vec<u8>) {
        self.0.seal_onto(context, plain, into);
    }

    fn open(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, SealError> {
        self.0
            .open_sealed(context, sealed)
            .map_err(|error| match error {
                Unsealed::UnknownKey(id) => SealError::UnknownKey(id.to_string()),
                Unsealed::Refused => SealError::Refused,
            })
    }

    fn key_of(&self, sealed: &[u8]) -> Result<u64, SealError> {
        let id = Vault::key_of(sealed).ok_or(SealError::Refused)?;
        if self.0.has(id) {
            Ok(id.number())
        } else {
            Err(SealError::UnknownKey(id.to_string()))
        }
    }

    fn newest(&self) -> u64 {
        self.0.newest().number()
    }
}
