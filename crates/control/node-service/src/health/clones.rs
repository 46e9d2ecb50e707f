//! Two machines with one node's key, such as a VM and its clone (ADR 49).
//!
//! A new boot id is refused while an agent with another one answers. The condition `Cloned` reports it.

use super::Health;
use crate::limits::{
    BOOT_RECHECKS, BOOT_SILENCE, CLONE_REPORT_SECONDS, LOCATE_DEADLINE, TUNNEL_OPEN,
};
use crate::reports::claims::Source;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use k8s_openapi::api::core::v1::{Node, NodeStatus};
use pontoon_administration::internal::last_join;
use pontoon_identity::places::Holder;
use pontoon_objects::VerbError;
use pontoon_objects::internal::find_readable;
use pontoon_types::internal::conditions::{self, Conditions as _};
use pontoon_wire::AGENT_PORT;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::node::v1::relay_client::RelayClient;
use std::sync::Arc;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

const CONDITION: &str = "Cloned";

impl Health {
    /// Whether another machine runs as this node.
    pub(crate) async fn is_clone(&self, node: &str, boot_id: &str) -> Result<bool, Status> {
        if !self.has_other_boot(node, boot_id) || self.reporter.is_doubted(node) {
            return Ok(false);
        }
        if self.probe_session(node, boot_id).await? {
            return Ok(true);
        }
        let mut asked = FuturesUnordered::new();
        for member in self.others.ids() {
            asked.push(self.probe_elsewhere(member, node, boot_id));
        }
        while let Some(answer) = asked.next().await {
            if answer? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the node has a session here with another boot id, whose agent answers. A silent one
    /// is ended, so that a machine that was only paused must ask again.
    pub(crate) async fn probe_session(&self, node: &str, boot_id: &str) -> Result<bool, Status> {
        let session = self.connected.lock().get(node).cloned();
        let Some(session) = session.filter(|it| it.boot_id != boot_id) else {
            return Ok(false);
        };
        // Agents of every version open this tunnel. A machine that has rebooted resets the connection.
        let request = wire::open_tunnel::Request::Forward(wire::ForwardTunnel {
            pod_uid: String::new(),
            port: AGENT_PORT,
        });
        let permit = self.tunnels.permit(node, Holder::system("clones"))?;
        tokio::select! {
            biased;
            () = session.down.closed() => return Ok(false),
            () = self.falls_silent(node) => {
                session.ended.cancel();
                return Ok(false);
            }
            opened = self.tunnels.open_here(node, request, permit) => match opened {
                Ok(_) => {}
                Err(VerbError::Unavailable(_)) => return Ok(false),
                Err(error) => return Err(error.into()),
            },
        }
        // A machine that was just replaced still answers for a moment.
        let view = self.replica.read().await.map_err(VerbError::from)?;
        Ok(!session.ended.is_cancelled() && last_join(&view, node) == session.joined)
    }

    async fn falls_silent(&self, node: &str) {
        loop {
            let heard = self.liveness.last(node);
            let end = heard.unwrap_or_default() + BOOT_SILENCE;
            sleep(end.saturating_sub(self.monotonic())).await;
            if self.liveness.last(node) == heard {
                return;
            }
        }
    }

    /// A server that is down has no session. One of 0.2.0 cannot tell.
    async fn probe_elsewhere(
        &self,
        member: u64,
        node: &str,
        boot_id: &str,
    ) -> Result<bool, Status> {
        if self.tunnels.locate_at(member, node).await.is_none() {
            return Ok(false);
        }
        let probe = wire::SessionProbe {
            node: node.to_owned(),
            boot_id: boot_id.to_owned(),
        };
        let mut client = RelayClient::new(self.others.channel(member).await?);
        match timeout(TUNNEL_OPEN + LOCATE_DEADLINE, client.probe_session(probe)).await {
            Ok(Ok(answer)) => Ok(answer.into_inner().is_clone),
            Ok(Err(status)) if status.code() == Code::Unimplemented => Ok(false),
            Ok(Err(status)) => Err(status),
            Err(_) => Err(Status::unavailable(
                "the server of the node's last session does not answer",
            )),
        }
    }

    /// Returns if another machine connected at the same moment, and was registered last.
    pub(crate) async fn loses_node(&self, node: &str, boot_id: &str) {
        for pause in BOOT_RECHECKS {
            sleep(pause).await;
            if self.has_other_boot(node, boot_id) {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    /// Sets the condition, without holding up the refusal.
    pub(crate) fn report_clone(self: &Arc<Self>, node: &str, source: Option<Source>) {
        if self
            .clone_report_age(node)
            .is_some_and(|age| age < CLONE_REPORT_SECONDS)
        {
            return;
        }
        let at = source.map_or_else(
            String::new,
            |(Source::ThisMachine(ip) | Source::Address(ip))| format!(" at {ip}"),
        );
        let message = format!(
            "a second machine{at} has this node's key, as a cloned VM does, and is refused. Next: switch it off, or see the log of its agent"
        );
        tracing::warn!(
            node,
            ?source,
            "a second machine with this node's key is refused"
        );
        let (health, node) = (self.clone(), node.to_owned());
        tokio::spawn(async move {
            health
                .set_cloned(&node, true, "CloneRefused", &message)
                .await
        });
    }

    /// Clears the condition when the second machine has stopped asking.
    pub(crate) async fn forget_clone(&self, node: &str) {
        if self
            .clone_report_age(node)
            .is_some_and(|age| age > 3 * CLONE_REPORT_SECONDS)
        {
            let message = "no second machine uses this node's key";
            self.set_cloned(node, false, "CloneGone", message).await;
        }
    }

    async fn set_cloned(&self, node: &str, holds: bool, reason: &str, message: &str) {
        let condition = conditions::of_node(CONDITION, holds, reason, message, self.world.now());
        if let Err(error) = Box::pin(self.reporter.set_condition(node, condition)).await {
            tracing::warn!(node, %error, "the condition Cloned cannot be written");
        }
    }

    /// In seconds. `None` unless the condition is true.
    fn clone_report_age(&self, node: &str) -> Option<u64> {
        let all = self.node_status(node)?.conditions;
        let condition = all.condition(CONDITION).filter(|it| it.status == "True")?;
        let then = condition.last_heartbeat_time.as_ref()?.0.as_second();
        Some(self.world.now().as_second().abs_diff(then))
    }

    fn has_other_boot(&self, node: &str, boot_id: &str) -> bool {
        let info = self.node_status(node).and_then(|it| it.node_info);
        !boot_id.is_empty()
            && info.is_some_and(|it| !it.boot_id.is_empty() && it.boot_id != boot_id)
    }

    fn node_status(&self, node: &str) -> Option<NodeStatus> {
        find_readable::<Node>(&self.replica.view(), "", node)?.status
    }
}
