//! What a pod listens on: `Objects.Get` of the pod's part `listeners`. Its node is asked each time,
//! and nothing is stored.

use super::convert::named;
use crate::error::VerbError;
use crate::limits::{LISTENERS_BYTES, TUNNEL_OPEN};
use crate::request::{Caller, Freshness};
use crate::rest::proxy::exchange;
use crate::server::ApiServer;
use crate::verbs::Purpose;
use axum::body::Body;
use bytes::Bytes;
use http::{Request, StatusCode, header::HOST};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::Resource as _;
use pontoon_node_service::NodeService;
use pontoon_wire::AGENT_PORT;
use pontoon_wire::internal::pontoon::v1 as wire;

pub(super) fn is_asked(target: &wire::Target) -> bool {
    target.group.is_empty() && target.resource == Pod::RESOURCE && target.subresource == "listeners"
}

/// The listeners as JSON, for a caller who may read the pod.
pub(super) async fn get(
    server: &ApiServer,
    caller: &Caller,
    mut target: wire::Target,
) -> Result<wire::Object, VerbError> {
    target.subresource.clear();
    let target = named(&server.verbs, Purpose::Read, Some(target)).await?;
    let pod = server.verbs.get(caller, &target, Freshness::Newest).await?;
    let node = pod.meta.node.as_deref();
    let node = node.ok_or_else(|| VerbError::BadRequest("the pod has no node".into()))?;
    let _permit = server.gates.watch(&caller.identity)?;
    let nodes = server.nodes.used_by(&caller.identity);
    let json = tokio::time::timeout(TUNNEL_OPEN, ask(&nodes, node, &pod.meta.uid)).await;
    let json = json.unwrap_or_else(|_| Err(format!("node {node} did not answer in time")));
    Ok(wire::Object {
        // A client takes 503 for a fault of the server, and would ask the others in vain.
        json: json.map_err(VerbError::BadRequest)?,
        ..wire::Object::default()
    })
}

async fn ask(nodes: &NodeService, node: &str, uid: &str) -> Result<Bytes, String> {
    let request = Request::get(format!("/listeners/{uid}")).header(HOST, "localhost");
    let request = request
        .body(Body::empty())
        .map_err(|error| error.to_string())?;
    let answer = async {
        let tunnel = nodes.forward_to_node(node, AGENT_PORT).await?;
        exchange::send(tunnel, request, false).await
    };
    let (head, body) = answer
        .await
        .map_err(|error| error.to_string())?
        .into_parts();
    let body = axum::body::to_bytes(body, LISTENERS_BYTES).await;
    let body = body.map_err(|error| error.to_string())?;
    match head.status {
        StatusCode::OK => Ok(body),
        StatusCode::NOT_FOUND => Err(format!("the agent of node {node} is too old to tell")),
        _ => Err(String::from_utf8_lossy(&body).into()),
    }
}
