//! `storage`'s port to sealing, over `identity`'s vault.

use pontoon_identity::vault::OVERHEAD_BYTES;
use pontoon_identity::{Unsealed, Vault};
use pontoon_storage::{Seal, SealError};
use std::sync::Arc;

/// A vault as storage sees it.
#[derive(Debug, Clone)]
pub struct Sealed(pub Arc<Vault>);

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
