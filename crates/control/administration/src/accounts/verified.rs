//! The tokens whose signatures were checked lately. Everything else about a token is judged at each
//! request, so a deleted pod or account ends it at once.

use crate::limits::VERIFIED_TOKENS;
use lru::LruCache;
use parking_lot::Mutex;
use pontoon_identity::account_token::{BadToken, Claims, TokenKeys};
use sha2::{Digest as _, Sha256};
use std::sync::{Arc, Weak};

/// By the hash of the token, with the keys that it was checked against.
type Tokens = LruCache<[u8; 32], (Weak<TokenKeys>, Arc<Claims>)>;

pub(super) struct Verified(Mutex<Tokens>);

impl Default for Verified {
    fn default() -> Self {
        Self(Mutex::new(LruCache::sparse(VERIFIED_TOKENS)))
    }
}

impl Verified {
    pub(super) fn claims(
        &self,
        keys: &Arc<TokenKeys>,
        token: &str,
    ) -> Result<Arc<Claims>, BadToken> {
        let (hash, present) = (Sha256::digest(token).into(), Arc::downgrade(keys));
        if let Some((_, claims)) = self.0.lock().get(&hash).filter(|it| it.0.ptr_eq(&present)) {
            return Ok(claims.clone());
        }
        let claims = Arc::new(keys.verify(token)?);
        self.0.lock().put(hash, (present, claims.clone()));
        Ok(claims)
    }
}
