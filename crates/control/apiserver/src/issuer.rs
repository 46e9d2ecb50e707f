//! What the server signs for controllers.

use crate::server::ApiServer;
use jiff::Timestamp;
use pontoon_objects::User;
use pontoon_objects::certificates::Issuer;
use pontoon_state::{Key, View};
use std::time::Duration;

impl Issuer for ApiServer {
    fn subject(&self, request: &[u8]) -> Result<User, String> {
        pontoon_administration::accounts::subject_of(request)
    }

    fn certificate(
        &self,
        view: &View,
        request: &[u8],
        life: Duration,
        now: Timestamp,
    ) -> Result<String, String> {
        self.registrar.sign_request(view, request, life, now)
    }

    fn token(
        &self,
        view: &View,
        account: &str,
        secret: &Key,
        now: Timestamp,
    ) -> Result<String, String> {
        self.accounts.token_of_secret(view, account, secret, now)
    }
}
