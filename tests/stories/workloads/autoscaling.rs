//! What a node measures reaches every server, `top` and the autoscaler.

use crate::cli::{Cli, Via};
use crate::manifests::{deployment, host};
use pontoon_fixtures::eventually_within;
use pontoon_tests::{AgentProcess, Servers};
use serde_json::json;
use std::time::Duration;

/// A shell that holds 8 MB, and a target far below that.
const HOLDS_MEMORY: &str = "a=`yes | head -c 8000000`; while sleep 1; do :; done";

const AUTOSCALER: &str = r"
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 2
  metrics: [{type: Resource, resource: {name: memory, target: {type: AverageValue, averageValue: 1Mi}}}]
";

/// A pod is reported after two measurements, which are ten seconds apart.
const MEASURED: Duration = Duration::from_secs(90);

#[test]
fn every_server_knows_what_pods_use_and_the_autoscaler_follows_it() {
    let servers = Servers::of(2);
    let container = host(&["sh", "-c", HOLDS_MEMORY]);
    servers.submit(deployment("web", json!({"containers": [container]})));
    let (url, token) = (Servers::url(2), servers.token(1, "agent"));
    let joining = ["--server", &url, "--token", &token];
    let _agent = AgentProcess::start(&servers, "one", &joining);
    for via in [1, 2] {
        eventually_within(MEASURED, "the pod is measured", || {
            let top = Via(&servers, via).must("top pods --containers --no-headers");
            let memory = top.split_whitespace().nth(3);
            let mebibytes = memory.and_then(|it| it.strip_suffix("Mi")?.parse::<u32>().ok());
            (mebibytes >= Some(7)).then_some(()).ok_or(top)
        });
    }
    let pods = servers.kubectl(1, ["top", "pods", "-l", "app=web"]).ok();
    assert!(pods.contains("web-"), "{pods}");
    for nodes in [
        servers.kubectl(1, ["top", "nodes"]).ok(),
        servers.pontoon(1, ["top", "nodes"]).ok(),
    ] {
        assert!(nodes.contains("one") && nodes.contains("Mi"), "{nodes}");
    }
    servers.submit(AUTOSCALER);
    servers.must("wait --for=jsonpath={.spec.replicas}=2 deployment/web");
}
