//! How many replicas an autoscaler asks for.

use crate::world::{World, ago, named, now, object, told, with_spec, written};
use pontoon_api::usage::{Query, Report, Reports, Usage, Values};
use pontoon_controllers::Plan;
use pontoon_controllers::autoscaler::Autoscaler;
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};
use std::sync::Arc;

const PAST: &str = "pontoon/scaling-history";

/// A node's report, and an adapter whose external metric is the number in its name.
struct Fixed(Arc<Report>);

impl Reports for Fixed {
    fn of(&self, _: &str) -> Option<Arc<Report>> {
        Some(self.0.clone())
    }

    fn ask(&self, query: &Query) -> Option<Result<Values, String>> {
        let value = query.path[2]
            .parse::<i64>()
            .map_err(|error| error.to_string());
        Some(value.map(|value| Arc::new([(String::new(), value * 1000)].into())))
    }
}

fn cpu() -> Value {
    json!({"type": "Resource", "resource": {"name": "cpu", "target": {"averageUtilization": 50}}})
}

fn queue(length: &str) -> Value {
    json!({"type": "External", "external": {"metric": {"name": length}, "target": {"averageValue": "10"}}})
}

/// Recommendations and changes, each so many seconds ago.
fn past(recommended: &[(i64, i32)], changes: &[(i64, i32)]) -> Value {
    let dated = |list: &[(i64, i32)]| {
        Vec::from_iter(list.iter().map(|(ago, n)| (now().as_second() - ago, *n)))
    };
    json!({"recommended": dated(recommended), "changes": dated(changes)})
}

/// A past that holds nothing back.
fn calm() -> Value {
    past(&[(999, 0)], &[])
}

/// The replicas after one look, and the reasons of the conditions. Each pod requests 100m and uses
/// the given percentage of that; a negative one is not measured.
fn look(used: &[i64], more: Value, history: &Value) -> (i64, String) {
    let plan = look_with(used, more, "on", |scaler, _| {
        scaler["metadata"]["annotations"][PAST] = history.to_string().into();
    });
    let scaler = written(&plan, plan.writes.len() - 1);
    let replicas = match plan.writes.len() {
        2 => written(&plan, 0)["spec"]["replicas"].as_i64().unwrap(),
        _ => used.len().try_into().unwrap(),
    };
    (replicas, scaler["status"]["conditions"].to_string())
}

/// One look, with a value of `pontoon/state-annotations`. `change` gets the autoscaler and the other
/// objects.
fn look_with(
    used: &[i64],
    more: Value,
    setting: &str,
    change: impl Fn(&mut Value, &mut Vec<Value>),
) -> Plan {
    let spec = json!({"replicas": used.len(), "selector": {"matchLabels": {"app": "web"}}});
    let deployment = with_spec("apps/v1", "Deployment", "web", spec);
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
    let spec = json!({"scaleTargetRef": target, "maxReplicas": 20, "metrics": [cpu()]}).with(more);
    let mut scaler = with_spec("autoscaling/v2", "HorizontalPodAutoscaler", "web", spec);
    let labels = json!({"pontoon/state-annotations": setting});
    let system = named("Namespace", "kube-system").set("/metadata/labels", labels);
    let (mut objects, mut report) = (vec![deployment, system], Report::default());
    change(&mut scaler, &mut objects);
    objects.push(scaler);
    for (number, used) in used.iter().enumerate() {
        let name = format!("web-{number}");
        let mut pod = object("v1", "Pod", &name, json!({"labels": {"app": "web"}}));
        let container = json!({"name": "main", "resources": {"requests": {"cpu": "100m"}}});
        pod["spec"] = json!({"nodeName": "a", "containers": [container]});
        let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": ago(900)});
        pod["status"] = json!({"phase": "Running", "startTime": ago(900), "conditions": [ready]});
        objects.push(pod);
        if let Ok(nanocores) = u64::try_from(used * 1_000_000) {
            let usage = Usage {
                nanocores,
                bytes: 0,
            };
            report
                .pods
                .insert(name, [("main".to_owned(), usage)].into());
        }
    }
    let controller = Autoscaler::new(Arc::new(Fixed(Arc::new(report))));
    World::of(objects).plan(
        &controller,
        "horizontalpodautoscalers.autoscaling/default/web",
    )
}

#[test]
fn the_past_moves_between_the_annotation_and_a_note() {
    let history = past(&[(900, 4), (301, 3), (299, 1)], &[]).to_string();
    let moved = look_with(&[0; 4], json!({}), "off", |scaler, _| {
        scaler["metadata"]["annotations"][PAST] = history.as_str().into();
    });
    let [scaled, note, scaler] = [0, 1, 2].map(|at| written(&moved, at));
    assert_eq!(scaled["spec"]["replicas"], 3);
    assert_eq!(scaler["metadata"]["annotations"], json!({}));
    // The note has the last change, and the next one must wait for it.
    let next = |setting| {
        look_with(&[900; 3], json!({}), setting, |it, others| {
            it.clone_from(scaler);
            others.push(note.clone());
        })
    };
    let kept = next("off");
    assert!(
        kept.writes
            .iter()
            .all(|it| !told(it).contains("deployments"))
    );
    let back = next("on");
    assert_eq!(told(&back.writes[0]), "remove events/web.scaling");
    let past = written(&back, 1)["metadata"]["annotations"][PAST].as_str();
    assert!(past.unwrap().contains(",-1]"), "{past:?}");
}

#[test]
fn replicas_follow_the_average_and_unmeasured_pods_count_against_a_change() {
    for (used, replicas) in [
        (&[70, 80][..], 3),
        (&[55, 55], 2),
        (&[10, 10, 10, 30], 2),
        (&[900, 900, 900], 6),
        (&[90, -1], 2),
        (&[5, 5, 5, -1], 3),
        (&[0, 0], 1),
    ] {
        assert_eq!(look(used, json!({}), &calm()).0, replicas, "{used:?}");
    }
}

#[test]
fn scaling_down_takes_the_highest_recommendation_of_five_minutes() {
    let idle = |history| look(&[0; 4], json!({}), &history);
    assert_eq!(idle(past(&[(900, 4), (301, 3), (299, 1)], &[])).0, 3);
    assert_eq!(idle(past(&[(900, 4), (301, 1)], &[])).0, 1);
    let (replicas, conditions) = idle(Value::Null);
    assert!(
        replicas == 4 && conditions.contains("ScaleDownStabilized"),
        "{conditions}"
    );
}

#[test]
fn policies_count_the_changes_of_their_period() {
    let up = |select: &str, changes| {
        let policies = [("Pods", 3), ("Percent", 200)]
            .map(|(kind, value)| json!({"type": kind, "value": value, "periodSeconds": 60}));
        let more = json!({"behavior": {"scaleUp": {"selectPolicy": select, "policies": policies}}});
        look(&[900; 4], more, &past(&[], changes)).0
    };
    assert_eq!(
        [up("Max", &[]), up("Min", &[]), up("Disabled", &[])],
        [12, 7, 4]
    );
    assert_eq!(
        [
            up("Max", &[(30, 2)]),
            up("Min", &[(30, 2)]),
            up("Min", &[(61, 2)])
        ],
        [6, 5, 7]
    );
    assert_eq!(
        up("Max", &[(5, 1)]),
        4,
        "the metrics are older than the last change"
    );
}

#[test]
fn while_a_metric_is_missing_the_others_only_add_replicas() {
    let both = || json!({"metrics": [cpu(), queue("broken")]});
    assert_eq!(look(&[100, 100], both(), &calm()).0, 4);
    let (replicas, conditions) = look(&[0, 0], both(), &calm());
    assert!(
        replicas == 2 && conditions.contains("FailedGetExternalMetric"),
        "{conditions}"
    );
}

#[test]
fn an_external_metric_scales_to_zero_and_back() {
    let with = |length| json!({"minReplicas": 0, "metrics": [queue(length)]});
    assert_eq!(look(&[0, 0], with("0"), &calm()).0, 0);
    assert_eq!(look(&[], with("25"), &calm()).0, 3);
}
