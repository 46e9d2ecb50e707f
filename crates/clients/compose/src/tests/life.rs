//! Restarts, reruns, updates, health checks and host names.

use super::*;
use crate::internal::{
    ImageConfig, ImageHealthcheck, Rerun, ServiceState, start_patch, stop_patch,
};
use std::time::Duration;

fn exited_pod() -> Value {
    json!({
        "metadata": {"name": "a-1-x", "labels": {"compose.pontoon/service": "a"}},
        "status": {
            "conditions": [{"type": "Ready", "reason": "ContainersFailed"}],
            "containerStatuses": [{"state": {"terminated": {"exitCode": 3}}}],
        },
    })
}

#[test]
fn keys_of_the_life_cycle_mean_what_they_do_in_docker() {
    let restart = "/template/metadata/annotations/pontoon~1restart";
    let signal = "/template/spec/containers/0/lifecycle/stopSignal";
    let (host, strategy) = ("/template/spec/hostname", "/strategy/type");
    for (keys, path, expected) in [
        ("", restart, "no"),
        ("restart: 'no'", restart, "no"),
        ("restart: unless-stopped", restart, "always"),
        ("restart: 'on-failure:0'", restart, "on-failure"),
        (
            "restart: always, deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}",
            restart,
            "on-failure:2",
        ),
        ("", strategy, "Recreate"),
        (
            "deploy: {update_config: {order: start-first}}",
            strategy,
            "RollingUpdate",
        ),
        (
            "volumes: [/d], deploy: {update_config: {order: start-first}}",
            strategy,
            "Recreate",
        ),
        ("stop_signal: quit", signal, "SIGQUIT"),
        ("stop_signal: 28", signal, "SIGWINCH"),
        ("stop_signal: 37", signal, "SIGRTMIN+3"),
        ("", host, "a"),
        ("hostname: mq", host, "mq"),
        ("scale: 2", host, ""),
    ] {
        let made = all(&convert(keys, ""), "Deployment");
        assert_eq!(text(&made[0]["spec"], path), expected, "{keys}");
    }
    for keys in [
        "stop_signal: 32",
        "restart: 'on-failure:x'",
        "deploy: {update_config: {order: x}}",
    ] {
        assert_eq!(Files(&[]).convert(keys, "", None).unwrap_err().at.line, 2);
    }
}

#[test]
fn the_files_health_check_lies_over_the_images_field_by_field() {
    let healthcheck = Some(ImageHealthcheck {
        test: vec!["CMD".into(), "image".into()],
        interval: Duration::from_millis(1500),
        ..ImageHealthcheck::default()
    });
    let image = ImageConfig {
        healthcheck,
        ..ImageConfig::default()
    };
    let target = Target {
        image_configs: [("a".to_owned(), image)].into(),
        ..Target::default()
    };
    for (keys, expected) in [
        ("", json!(["image", 2, 3])),
        ("test: [], interval: 0s, retries: 9", json!(["image", 2, 9])),
        ("test: [CMD, own]", json!(["own", 2, 3])),
        ("test: [NONE]", json!([null, null, null])),
        ("disable: true", json!([null, null, null])),
    ] {
        let text = format!("services: {{a: {{image: i, healthcheck: {{{keys}}}}}}}");
        let made = objects_of(&text, &target);
        let probe = &template(&made, "a")["spec"]["containers"][0]["readinessProbe"];
        let found = json!([
            probe["exec"]["command"][0],
            probe["periodSeconds"],
            probe["failureThreshold"]
        ]);
        assert_eq!(found, expected, "{keys}");
    }
}

#[test]
fn an_exited_service_runs_again_once() {
    let mut running = all(&convert("", ""), "Deployment");
    for pods in [vec![], vec![exited_pod()], vec![], vec![exited_pod()]] {
        let mut made = convert("", "");
        made.resume(&running, &pods, Rerun::Usual);
        assert_eq!(all(&made, "Deployment") == running, pods.is_empty());
        running = all(&made, "Deployment");
    }
}

#[test]
fn up_keeps_an_exited_pod_that_has_a_container() {
    for id in [Some("runc://1"), None] {
        let (mut made, mut pod) = (convert("", ""), exited_pod());
        let running = all(&made, "Deployment");
        pod["status"]["containerStatuses"][0]["containerID"] = json!(id);
        made.resume(&running, &[pod], Rerun::All);
        assert_eq!(all(&made, "Deployment") == running, id.is_some());
    }
}

#[test]
fn a_task_runs_again_without_replacing_the_pods_that_waited_for_it() {
    let waiter = "  b: {image: i, depends_on: {a: {condition: service_completed_successfully}}}";
    let mut last = convert("", waiter);
    for (end, rerun, runs) in [
        ("Failed", Rerun::Usual, true),
        ("Failed", Rerun::Nothing, false),
        ("Failed", Rerun::Usual, true),
        ("Complete", Rerun::Usual, false),
        ("Complete", Rerun::All, true),
    ] {
        let (mut jobs, mut made) = (all(&last, "Job"), convert("", waiter));
        jobs[0]["status"] = json!({"conditions": [{"type": end, "status": "True"}]});
        made.resume(&jobs, &[], rerun);
        let name = all(&made, "Job")[0]["metadata"]["name"].clone();
        assert_eq!(name != jobs[0]["metadata"]["name"], runs, "{end} {rerun:?}");
        assert_eq!(
            all(&made, "Deployment")[0]["metadata"]["annotations"]["pontoon/start-after"],
            format!("job/{}=completed", name.as_str().unwrap())
        );
        assert_eq!(template(&made, "b"), template(&last, "b"));
        last = made;
    }
}

#[test]
fn a_service_with_data_keeps_the_host_name_that_its_pod_had() {
    let mut running = all(&convert("volumes: [/d]", ""), "Deployment");
    running[0]["metadata"]["annotations"] = Value::Null;
    for pods in [vec![exited_pod()], vec![]] {
        let mut made = convert("volumes: [/d]", "");
        made.resume(&running, &pods, Rerun::Nothing);
        assert_eq!(template(&made, "a")["spec"]["hostname"], "a-1-x");
        running = all(&made, "Deployment");
    }
}

#[test]
fn an_apply_keeps_the_pod_of_a_stopped_service() {
    let (mut made, mut pod) = (convert("", ""), exited_pod());
    let running = all(&made, "Deployment");
    pod["metadata"]["annotations"] = json!({"pontoon/hold": "true"});
    made.resume(&running, std::slice::from_ref(&pod), Rerun::All);
    assert_eq!(all(&made, "Deployment"), running);
    assert_eq!(ServiceState::of(&pod), ServiceState::Exited(3));
    pod["status"] = json!({"phase": "Pending"});
    assert_eq!(ServiceState::of(&pod), ServiceState::Exited(0));
}

#[test]
fn start_brings_back_what_was_stopped() {
    let running = all(&convert("scale: 3", ""), "Deployment").remove(0);
    assert_eq!(start_patch(&running), None);
    let stopped = stop_patch(&running).unwrap();
    assert_eq!(stop_patch(&stopped), None);
    assert_eq!(start_patch(&stopped).unwrap()["spec"]["replicas"], 3);
    assert_eq!(ServiceState::of(&exited_pod()).to_string(), "exited (3)");
}

#[test]
fn only_replicas_without_data_ask_for_spares() {
    for (keys, asks) in [
        ("", false),
        ("scale: 2", true),
        ("scale: 2, volumes: ['v:/d']", false),
    ] {
        let made = all(&convert(keys, "volumes: {v: }"), "Deployment");
        assert_eq!(
            made[0]["metadata"]["annotations"]["pontoon/spares"] == "true",
            asks,
            "{keys}"
        );
    }
}

#[test]
fn a_service_that_an_earlier_release_restarted_gets_a_warning() {
    let made = convert("", "");
    let mut running = all(&made, "Deployment");
    assert!(made.lost_restarts(&decoded(&running)).is_empty());
    running[0]["spec"]["template"]["metadata"]["annotations"] = json!({});
    assert_eq!(made.lost_restarts(&decoded(&running))[0].at.line, 2);
    assert!(
        convert("restart: always", "")
            .lost_restarts(&decoded(&running))
            .is_empty()
    );
}
