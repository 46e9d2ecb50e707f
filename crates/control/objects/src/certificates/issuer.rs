//! The port through which controllers get credentials signed.

use crate::User;
use jiff::Timestamp;
use pontoon_state::{Key, View};
use std::time::Duration;

/// Signs with the cluster's keys. It does no IO and stores nothing.
pub trait Issuer: Send + Sync {
    /// The user that a certificate request in PEM names.
    ///
    /// # Errors
    /// What is wrong with the request.
    fn subject(&self, request: &[u8]) -> Result<User, String>;

    /// A client certificate in PEM that lasts at most `life`.
    ///
    /// # Errors
    /// Why there is none.
    fn certificate(
        &self,
        view: &View,
        request: &[u8],
        life: Duration,
        now: Timestamp,
    ) -> Result<String, String>;

    /// A token of a service account that ends with a Secret of the same namespace.
    ///
    /// # Errors
    /// Why there is none.
    fn token(
        &self,
        view: &View,
        account: &str,
        secret: &Key,
        now: Timestamp,
    ) -> Result<String, String>;
}
