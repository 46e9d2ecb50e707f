//! The user of a request, for both fronts: certificate or token, then impersonation.

use super::{Identity, bearer, impersonation};
use crate::audit;
use crate::error::VerbError;
use crate::server::ApiServer;
use http::HeaderMap;
use pontoon_administration::accounts::{Bearer, Unrecognized};

impl ApiServer {
    /// As whom a request acts. `None` when it shows no credentials. The headers of an impersonation
    /// are removed.
    ///
    /// # Errors
    /// 401 for a token that does not count, 400 and 403 for an impersonation, 503.
    pub(crate) async fn sender(
        &self,
        certified: Option<&Identity>,
        headers: &mut HeaderMap,
    ) -> Result<Option<Identity>, VerbError> {
        let sender = match certified {
            Some(identity) => identity.clone(),
            None => match bearer::take(headers).map_err(|_| VerbError::Unauthorized)? {
                Some(token) => self.bearer(&token, &[]).await.map_err(refused)?.identity,
                None => return Ok(None),
            },
        };
        audit::user("user", &sender);
        let Some(wanted) = impersonation::take(headers)? else {
            return Ok(Some(sender));
        };
        for right in impersonation::rights(&wanted) {
            self.verbs.permit(&sender, &right).await?;
        }
        let acting = impersonation::completed(wanted);
        audit::user("impersonatedUser", &acting);
        Ok(Some(acting))
    }

    /// Whose token it is. Without audiences it must be for the API, and only then an ID token counts.
    pub(crate) async fn bearer(
        &self,
        token: &str,
        audiences: &[String],
    ) -> Result<Bearer, Unrecognized> {
        if let Some(oidc) = self.oidc.get()
            && audiences.is_empty()
            && let Some(token) = oidc.provider.read(token)
        {
            let identity = oidc.user(&token, self.verbs.world.now()).await?;
            return Ok(Bearer::new(identity, Vec::new()));
        }
        self.accounts.recognize(token, audiences).await
    }
}

fn refused(error: Unrecognized) -> VerbError {
    match error {
        Unrecognized::Refused(why) => {
            tracing::debug!(why, "a token is refused");
            audit::refused_token(&why);
            VerbError::Unauthorized
        }
        Unrecognized::Store(error) => error,
    }
}
