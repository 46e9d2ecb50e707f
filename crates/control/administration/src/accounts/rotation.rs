//! Replacing the key that signs tokens.

use super::{Accounts, internal};
use crate::limits::{CONFLICT_RETRIES, TOKEN_KEYS};
use pontoon_identity::TokenKeys;
use pontoon_objects::VerbError;
use pontoon_state::Transaction;
use pontoon_state::records::{Record as _, TokenKeys as Stored};

impl Accounts {
    /// Adds a key, which signs from then on. With `retire` it removes all keys but the newest
    /// instead. Gives the number of keys that verify.
    pub async fn rotate(&self, retire: bool) -> Result<usize, VerbError> {
        self.keys().await?;
        for _ in 0..CONFLICT_RETRIES {
            let view = self.replica.read().await?;
            let (mut record, _) = Stored::find(&view, Stored::NAME)
                .ok_or_else(|| internal("the keys for tokens cannot be read"))?;
            if retire {
                record.keys = record.keys.pop().into_iter().collect();
            } else if record.keys.len() < TOKEN_KEYS {
                record.keys.push(TokenKeys::generate().map_err(internal)?);
            } else {
                return Err(VerbError::BadRequest(format!(
                    "there are {TOKEN_KEYS} keys for tokens: remove the old ones with --retire"
                )));
            }
            let put = crate::put(Transaction::default(), &view, Stored::NAME, &record);
            if self.replica.propose(put).await?.committed().is_ok() {
                return Ok(record.keys.len());
            }
        }
        Err(VerbError::Unavailable(
            "others keep changing the keys: try again".into(),
        ))
    }
}
