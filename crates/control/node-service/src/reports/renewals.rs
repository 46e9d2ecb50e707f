//! Shows on a Node that its certificate is not renewed (ADR 49).

use super::Reporter;
use k8s_openapi::api::core::v1::Node;
use pontoon_objects::internal::find_readable;
use pontoon_types::internal::conditions::Conditions as _;
use pontoon_types::internal::reports::RENEWAL_REFUSED;
use serde_json::Value;

impl Reporter {
    /// Gives a silent node's Ready condition this cause. The agent's next report replaces it.
    ///
    /// A revoked machine can ask at any rate, so this writes once, and never to a node that is heard.
    pub(crate) async fn report_refused_renewal(&self, node: &str, why: &str) {
        if !self.is_silent_without_cause(node) {
            return;
        }
        let message = format!("A machine with a key of this node got no new certificate: {why}.");
        let edit = |stored: &mut Value| {
            let conditions = stored["status"]["conditions"].as_array_mut();
            for it in conditions.into_iter().flatten() {
                if it["type"] == "Ready" && it["status"] == "Unknown" {
                    it["reason"] = RENEWAL_REFUSED.into();
                    it["message"] = message.as_str().into();
                }
            }
        };
        if let Err(error) = Box::pin(self.edit_status(node, edit)).await {
            tracing::warn!(node, %error, "a refused renewal cannot be reported");
        }
    }

    /// Whether the node's Ready condition is Unknown, and does not tell of a refused renewal yet.
    fn is_silent_without_cause(&self, node: &str) -> bool {
        let node = find_readable::<Node>(&self.replica.view(), "", node);
        let ready = node.condition("Ready").filter(|it| it.status == "Unknown");
        ready.is_some_and(|it| it.reason.as_deref() != Some(RENEWAL_REFUSED))
    }
}
