//! A node whose runtime has a second name.

use crate::stage::{Stage, is_ready, pod};
use pontoon_agent::{Agent, Options};
use serde_json::json;

#[tokio::test(start_paused = true)]
async fn the_node_publishes_an_alias_and_runs_its_pods() {
    let mut stage = Stage::new();
    let mut options = Options::default();
    options.runtime_aliases = [("runc".into(), "fake".into())].into();
    let _agent = Agent::start_with(stage.config(), options).await.unwrap();
    let mut session = stage.session().await;
    let node = session.node();
    let handlers = json!([{"name": "fake"}, {"name": "runc"}]);
    assert_eq!(node["status"]["runtimeHandlers"], handlers);
    let features = node["status"]["declaredFeatures"].as_array().unwrap();
    assert!(features.contains(&json!("PodLevelResources")));
    let class = json!({"kind": "RuntimeClass", "metadata": {"name": "plain"}, "handler": "runc"});
    let web = pod("web", json!({"runtimeClassName": "plain"}));
    session.assign(&web, &[class]).await;
    session.until("web", is_ready).await;
}
