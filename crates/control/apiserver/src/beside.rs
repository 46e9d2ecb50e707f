//! Services of other crates on the API's port, and what they need of the server.

use crate::authenticate::Identity;
use crate::error::VerbError;
use crate::request::{Caller, Verb};
use crate::server::ApiServer;
use pontoon_objects::{Request, rbac};
use tonic::service::Routes;

impl ApiServer {
    /// Serves these gRPC services too. Each call carries its caller's [`Identity`], and the service
    /// checks the rights. Only the first call counts, and only for listeners that are served later.
    pub fn serve_beside(&self, routes: Routes) {
        self.beside.get_or_init(|| routes);
    }

    /// Demands the right to administer a part of the cluster, such as `backups`. It has a verb of
    /// its own, so that a role which reads everything does not get the cluster's keys.
    ///
    /// # Errors
    /// 403, and 503 without a quorum.
    pub async fn permit_administration(
        &self,
        identity: &Identity,
        part: &str,
    ) -> Result<(), VerbError> {
        self.verbs
            .permit(identity, &crate::verbs::drain::administration(part))
            .await
    }

    /// Demands the right to list a resource of the core group, in a namespace or in all.
    ///
    /// # Errors
    /// 403, and 503 without a quorum.
    pub async fn permit_list(
        &self,
        identity: &Identity,
        resource: &str,
        namespace: &str,
    ) -> Result<(), VerbError> {
        let request = rbac::Request {
            verb: "list",
            resource,
            namespace,
            ..rbac::Request::default()
        };
        self.verbs.permit(identity, &request).await
    }

    /// A request to create objects as this user. It passes admission; no role is checked.
    #[must_use]
    pub fn request_of(&self, identity: &Identity) -> Request {
        let caller = Caller {
            identity: identity.clone(),
            request: None,
        };
        self.verbs.request(&caller, Verb::Create, None, false)
    }
}
