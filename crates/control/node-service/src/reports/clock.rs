//! The condition `ClockSkew`. A node has it only after its clock was once wrong.

use super::Reporter;
use k8s_openapi::api::core::v1::Node;
use pontoon_objects::internal::find_readable;
use pontoon_types::internal::conditions::{self, Conditions as _};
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
            && (ahead != 0 || self.is_skewed(node))
        {
            let (seconds, way) = (
                ahead.unsigned_abs(),
                if ahead > 0 { "ahead of" } else { "behind" },
            );
            let (reason, message) = match ahead {
                0 => (
                    "ClocksAgree",
                    "its clock agrees with its server's".to_owned(),
                ),
                _ => (
                    "ClocksDiffer",
                    format!(
                        "its clock is {seconds} s {way} its server's; run `timedatectl set-ntp true` on both"
                    ),
                ),
            };
            let now = self.world.now();
            let condition = conditions::of_node(CONDITION, ahead != 0, reason, &message, now);
            self.set_condition(node, condition).await?;
        }
        Ok(self.world.now().as_second())
    }

    fn is_skewed(&self, node: &str) -> bool {
        find_readable::<Node>(&self.replica.view(), "", node).is_true(CONDITION)
    }
}
