//! What a node measures reaches every server, `top` and the autoscaler.

use pontoon_tests::{AgentProcess, Servers, binary, eventually_within};
use std::time::Duration;

/// A shell that holds 8 MB, and a target far below that.
const MANIFEST: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - {name: main, image: host, command: [sh, -c, "a=`yes | head -c 8000000`; while sleep 1; do :; done"]}
"#;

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
    let apply = |manifest| {
        servers
            .call(1, binary(), ["apply", "-f", "-"], manifest)
            .ok()
    };
    apply(MANIFEST);
    let joining = [
        "--server",
        &Servers::url(2),
        "--token",
        &servers.token(1, "agent"),
    ];
    let _agent = AgentProcess::start(&servers, "one", &joining);
    for via in [1, 2] {
        eventually_within(MEASURED, "the pod is measured", || {
            let top = servers
                .pontoon(via, ["top", "pods", "--containers", "--no-headers"])
                .ok();
            let memory = top.split_whitespace().nth(3);
            let mebibytes = memory.and_then(|it| it.strip_suffix("Mi")?.parse::<u32>().ok());
            if mebibytes >= Some(7) {
                Ok(())
            } else {
                Err(top)
            }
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
    apply(AUTOSCALER);
    let scaled = [
        "wait",
        "--for=jsonpath={.spec.replicas}=2",
        "deployment/web",
    ];
    let _ = servers.pontoon(1, scaled).ok();
}
