//! Asks a node how full the volumes of its pods are.

use crate::rest::proxy::exchange;
use crate::server::ApiServer;
use axum::body::Body;
use pontoon_objects::json::items;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// A node answers within seconds, with earlier figures for a volume that is slow to measure.
const PATIENCE: Duration = Duration::from_secs(15);

/// A summary has about 3 kB for each pod.
const SUMMARY_BYTES: usize = 8 << 20;

impl ApiServer {
    /// The used bytes of PVCs, by `NAMESPACE/NAME`. Empty if the node does not answer.
    #[doc(hidden)]
    pub async fn volume_usage(&self, node: &str) -> BTreeMap<String, u64> {
        let summary = tokio::time::timeout(PATIENCE, Box::pin(self.stats_summary(node))).await;
        used_bytes(&summary.ok().flatten().unwrap_or_default())
    }

    async fn stats_summary(&self, node: &str) -> Option<Value> {
        let tunnel = self
            .nodes
            .forward_to_node(node, pontoon_wire::AGENT_PORT)
            .await
            .ok()?;
        let request = http::Request::get("/stats/summary").header(http::header::HOST, node);
        let request = request.body(Body::empty()).ok()?;
        let response = exchange::send(tunnel, request, false).await.ok()?;
        let body = axum::body::to_bytes(response.into_body(), SUMMARY_BYTES)
            .await
            .ok()?;
        serde_json::from_slice(&body).ok()
    }
}

fn used_bytes(summary: &Value) -> BTreeMap<String, u64> {
    let volumes = items(&summary["pods"]).flat_map(|pod| items(&pod["volume"]));
    let claims = volumes.filter_map(|it| {
        let claim = &it["pvcRef"];
        let path = format!(
            "{}/{}",
            claim["namespace"].as_str()?,
            claim["name"].as_str()?
        );
        Some((path, it["usedBytes"].as_u64()?))
    });
    claims.collect()
}
