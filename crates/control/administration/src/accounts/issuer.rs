//! What the server signs for controllers.

use crate::Registrar;
use crate::authorities::not_while_replacing;
use crate::issue_time;
use crate::user_of;
use jiff::Timestamp;
use pontoon_identity::Target;
use pontoon_identity::authority::requested::Requested;
use pontoon_objects::User;
use pontoon_state::View;
use std::time::Duration;

fn text(error: impl ToString) -> String {
    error.to_string()
}

/// The user that a certificate request in PEM names.
///
/// # Errors
/// What is wrong with the request.
pub fn subject_of(request: &[u8]) -> Result<User, String> {
    Ok(user_of(
        Requested::from_pem(request).map_err(text)?.identity(),
    ))
}

impl Registrar {
    /// Signs a request for a client's certificate.
    ///
    /// # Errors
    /// Why it is not signed, for the request's status.
    pub fn sign_request(
        &self,
        view: &View,
        request: &[u8],
        life: Duration,
        now: Timestamp,
    ) -> Result<String, String> {
        let request = Requested::from_pem(request).map_err(text)?;
        // A certificate that cannot be revoked by its user's name is not signed.
        let whose = Target::parse(&format!("user/{}", request.identity().user))
            .map_err(|_| "spec.request: the common name must be at most 253 printable bytes")?;
        not_while_replacing(view, "no certificate is signed").map_err(text)?;
        let authorities = self.authorities().map_err(text)?;
        authorities
            .cluster
            .client(&request, life, issue_time(view, &whose, now))
            .map_err(text)
    }
}
