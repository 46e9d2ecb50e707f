//! Shows on a Node that its certificate is not renewed (ADR 49).

use super::Reporter;
use k8s_openapi::api::core::v1::Node;
use pontoon_objects::internal::readable;
use pontoon_types::internal::reports::RENEWAL_REFUSED;
use serde_json::Value;

impl Reporter {
    /// Gives a silent node's Ready condition this cause. The agent's next report replaces it.
    ///
    /// A revoked machine can ask at any rate, so this writes once, and never to a node that is heard.
    pub(crate) async fn report_refused_renewal(&self, node: &str, why: &str) {
        if self
            .silence_reason(node)
            .is_none_or(|it| it == RENEWAL_REFUSED)
        {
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

    /// `None` unless the node's Ready condition is Unknown.
    fn silence_reason(&self, node: &str) -> Option<String> {
        let view = self.replica.view();
        let status = readable(view.of::<Node>().find("", node)?.content())?.status?;
        let ready = status
            .conditions?
            .into_iter()
            .find(|it| it.type_ == "Ready")?;
        (ready.status == "Unknown").then(|| ready.reason.unwrap_or_default())
    }
}
