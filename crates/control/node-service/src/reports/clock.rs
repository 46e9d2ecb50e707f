//! The condition `ClockSkew`. A node has it only after its clock was once wrong.

use super::Reporter;
use k8s_openapi::api::core::v1::Node;
use pontoon_objects::internal::readable;
use serde_json::{Value, json};
use tonic::Status;

const CONDITION: &str = "ClockSkew";

impl Reporter {
    /// Answers with the Unix time in seconds. `ahead` is the seconds by which the node is ahead.
    pub(crate) async fn compare_clocks(
        &self,
        node: &str,
        ahead: Option<i64>,
    ) -> Result<i64, Status> {
        if let Some(ahead) = ahead
            && let skewed = self.skewed_since(node)
            && (ahead != 0 || skewed.is_some())
        {
            let (seconds, way) = (
                ahead.unsigned_abs(),
                if ahead > 0 { "ahead of" } else { "behind" },
            );
            let (status, reason, message) = match ahead {
                0 => (
                    "False",
                    "ClocksAgree",
                    "its clock agrees with its server's".to_owned(),
                ),
                _ => (
                    "True",
                    "ClocksDiffer",
                    format!(
                        "its clock is {seconds} s {way} its server's; run `timedatectl set-ntp true` on both"
                    ),
                ),
            };
            let now = json!(self.timestamp());
            let since = skewed.as_ref().filter(|_| ahead != 0).unwrap_or(&now);
            let conditions = json!([{
                "type": CONDITION, "status": status, "reason": reason, "message": message,
                "lastHeartbeatTime": now, "lastTransitionTime": since,
            }]);
            self.conditions(node, conditions.to_string().as_bytes())
                .await?;
        }
        Ok(self.world.now().as_second())
    }

    fn skewed_since(&self, node: &str) -> Option<Value> {
        let node = readable(self.replica.view().of::<Node>().find("", node)?.content())?;
        let mut conditions = node.status?.conditions?.into_iter();
        let skew = conditions.find(|it| it.type_ == CONDITION && it.status == "True")?;
        Some(json!(skew.last_transition_time))
    }
}
