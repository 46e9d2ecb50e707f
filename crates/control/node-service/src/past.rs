//! Questions about the logs and the usage that nodes keep.
//!
//! A server keeps none of it. Each report of a node has an index of what the node has, so a question
//! goes only to the nodes that it concerns. A node that gives no answer is named as a gap.

mod history;
pub(crate) mod origins;
mod search;

use crate::host::Host;
use crate::limits::{PAST_GAPS, PAST_NODES, PAST_OPEN, PAST_SILENCE};
use crate::signals::sources::remembers;
use crate::tunnels::{Tunnel, Tunnels};
use crate::usage::Readings;
use bytes::Bytes;
use k8s_openapi::api::core::v1::Node;
use pontoon_api::Resource as _;
use pontoon_api::usage::kept::Index;
use pontoon_identity::places::{Holder, Place, Places};
use pontoon_objects::VerbError;
use pontoon_state::{Replica, View};
use pontoon_wire::internal::compat;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_world::World;
use prost::Message;
use std::sync::Arc;
use tokio::time::timeout;
use wire::open_tunnel::Request;
use wire::past_question::Question;
use wire::tunnel_frame::Frame;

/// The answer of one node. Its errors are sentences for the user.
struct Answer {
    node: String,
    tunnel: Tunnel,
}

/// Asks nodes for one holder.
#[derive(Clone)]
pub(crate) struct Past {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) replica: Arc<dyn Replica>,
    pub(crate) world: World,
    pub(crate) usage: Arc<Readings>,
    pub(crate) tunnels: Arc<Tunnels>,
    /// The open questions of all holders.
    pub(crate) questions: Arc<Places>,
    pub(crate) holder: Holder,
}

impl Past {
    /// The nodes whose index is `wanted`, and then those that have sent none.
    fn nodes_with(&self, view: &View, wanted: impl Fn(&str, &Index) -> bool) -> Vec<String> {
        let (mut nodes, mut unknown) = (Vec::new(), Vec::new());
        for node in view.list(Node::RESOURCE, None) {
            let name = &*node.key.name;
            match self.usage.index(name) {
                Some(index) if wanted(name, &index) => nodes.push(name.to_owned()),
                None if remembers(view, node) => unknown.push(name.to_owned()),
                _ => {}
            }
        }
        nodes.append(&mut unknown);
        nodes
    }

    fn place_for_question(&self) -> Result<Place, VerbError> {
        self.questions.try_take(self.holder).ok_or_else(|| {
            let message = "too many searches of logs and usage are open, and your share is used up: end some, or try again later";
            self.host.too_many("tunnels", message.to_owned())
        })
    }

    /// Gives the answers that have begun, and the gaps.
    async fn ask_nodes(
        &self,
        mut nodes: Vec<String>,
        question: Question,
    ) -> (Vec<Answer>, Vec<String>) {
        let (mut answers, mut gaps) = (Vec::new(), Vec::new());
        if nodes.len() > PAST_NODES {
            let all = nodes.len();
            gaps.push(format!("Only {PAST_NODES} of {all} nodes were asked."));
            nodes.truncate(PAST_NODES);
        }
        let question = Some(question);
        let question = Bytes::from(wire::PastQuestion { question }.encode_to_vec());
        let mut asked = Vec::new();
        for node in nodes {
            asked.push(self.ask_node(node, question.clone()));
        }
        for answer in futures::future::join_all(asked).await {
            match answer {
                Ok(answer) => answers.push(answer),
                Err(gap) => gaps.push(gap),
            }
        }
        (answers, gaps)
    }

    async fn ask_node(&self, node: String, question: Bytes) -> Result<Answer, String> {
        let request = Request::Past(wire::PastTunnel {});
        let (tunnels, name, holder) = (self.tunnels.clone(), node.clone(), self.holder);
        // A task, because an opening that is dropped would stay registered.
        let opening =
            tokio::spawn(
                async move { Box::pin(tunnels.open_tunnel(&name, request, holder)).await },
            );
        let Ok(Ok(opened)) = timeout(PAST_OPEN, opening).await else {
            return Err(format!("Node {node} did not answer in time."));
        };
        let tunnel = opened.map_err(|error| format!("Node {node} was not reached: {error}."))?;
        let answer = Answer { node, tunnel };
        answer.send(question);
        Ok(answer)
    }
}

impl Answer {
    fn send(&self, bytes: Bytes) {
        let frame = Some(Frame::Stdin(bytes));
        // At most one frame is on its way, and the next read shows a tunnel that has ended.
        let _ = self.tunnel.send.try_send(wire::TunnelFrame { frame });
    }

    /// `None` at the end.
    async fn read<M: Message + Default>(&mut self) -> Result<Option<M>, String> {
        let node = &self.node;
        let frame = timeout(PAST_SILENCE, self.tunnel.receive.recv()).await;
        let why = match frame.ok().flatten().and_then(|it| it.frame) {
            Some(Frame::Stdout(bytes)) => match M::decode(bytes) {
                Ok(message) => return Ok(Some(message)),
                Err(error) => error.to_string(),
            },
            Some(Frame::ExitCode(_)) => return Ok(None),
            Some(Frame::Error(why)) if compat::is_unknown_tunnel(&why) => {
                "its agent is of an older release".to_owned()
            }
            Some(Frame::Error(why) | Frame::Lost(why)) => why,
            _ => "it stopped answering".to_owned(),
        };
        Err(format!("Data of node {node} is missing: {why}."))
    }
}

/// As many gaps as a person reads.
fn shortened(mut gaps: Vec<String>) -> Vec<String> {
    gaps.dedup();
    if gaps.len() > PAST_GAPS + 1 {
        let more = gaps.split_off(PAST_GAPS).len();
        gaps.push(format!("There are {more} more gaps."));
    }
    gaps
}
