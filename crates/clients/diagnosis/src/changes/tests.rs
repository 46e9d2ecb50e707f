//! In each case the pod `new` of Deployment `web` fails. Times are seconds after its creation.
#![allow(clippy::unwrap_used)]

mod routes;

use super::*;
use crate::{
    Query,
    snapshot::Answer,
    tests::answers::{at, insert_list},
    verdict::Verdict,
    wording::{Evidence, State},
};
use pontoon_types::internal::signals::RouteTraffic;
use serde_json::{Value, json};

const ENV: &str = "spec template spec containers [main] env [POOL] value";
const RESTART: &str = "spec template metadata annotations kubectl.kubernetes.io/restartedAt";
const WEB: &str = "Deployment/web";

fn pod(name: &str, created: i64, ready: &str) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "1", "controller": true});
    let variable =
        json!({"name": "A", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "used"}}});
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"namespace": "shop", "name": name, "creationTimestamp": at(created),
                     "labels": {"app": "web"}, "ownerReferences": [owner]},
        "spec": {"serviceAccountName": "web", "containers": [{"name": "main", "env": [variable]}]},
        "status": {"conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": at(created)}]},
    })
}

fn site(spec: &Value) -> Object {
    let metadata = json!({"namespace": "shop", "name": "site"});
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec});
    Object::from(&ingress)
}

fn change(revision: u64, second: i64, action: Action, object: &str) -> Change {
    let (kind, name) = object.split_once('/').unwrap();
    let objects = vec![ChangedObject::new([kind, "shop", name], action, at(second))];
    Change {
        revision,
        user: "ann".into(),
        undoes: 0,
        is_complete: true,
        may_undo: true,
        objects,
    }
}

fn edit(revision: u64, second: i64, object: &str, path: &str) -> Change {
    let mut change = change(revision, second, Action::Changed, object);
    change.objects[0].fields.push(FieldChange {
        path: path.split(' ').map(str::to_owned).collect(),
        before: Some(revision.to_string()),
        after: Some((revision + 1).to_string()),
    });
    change
}

struct Case {
    pods: Vec<Value>,
    verdict: Verdict,
    annotations: Value,
    traffic: Vec<RouteTraffic>,
    effects: Vec<Finding>,
}

impl Case {
    fn new() -> Self {
        Self {
            pods: vec![pod("new", 0, "False")],
            verdict: Verdict::unhealthy(State::PodNotReady),
            annotations: json!({}),
            traffic: Vec::new(),
            effects: Vec::new(),
        }
    }

    fn involving(mut self, kind: &str, name: &str) -> Self {
        self.verdict = self.verdict.involving(Subject::new(kind, "shop", name));
        self
    }

    fn with_good_pod(mut self, created: i64) -> Self {
        self.pods.push(pod("old", created, "True"));
        self
    }

    fn inquiry(&self) -> (Inquiry, Finding) {
        let web = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"namespace": "shop", "name": "web", "creationTimestamp": at(-90_000), "annotations": self.annotations},
            "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": {}},
        });
        let mut snapshot = routes::with_traffic(self.traffic.clone());
        insert_list(&mut snapshot, "", &self.pods);
        insert_list(&mut snapshot, "", &[web]);
        let finding = self
            .verdict
            .clone()
            .about(Subject::new("Pod", "shop", "new"));
        let survey = Survey {
            causes: vec![(finding.clone(), self.effects.clone())],
            ..Survey::default()
        };
        (Inquiry::of_survey(&snapshot, &survey), finding)
    }

    fn finding(&self, mut history: Vec<Change>) -> Finding {
        let (inquiry, mut finding) = self.inquiry();
        history.reverse();
        history.retain(|it| it.objects[0].time >= inquiry.since().unwrap());
        inquiry.explain(&history, vec![&mut finding]);
        finding
    }

    /// The change that is named, and whether its undo is suggested.
    fn named(&self, history: Vec<Change>) -> Option<(u64, bool)> {
        let finding = self.finding(history);
        finding.evidence.iter().find_map(|it| match it {
            Evidence::BeganAfterChange { revision, .. } => {
                Some((*revision, !finding.next.is_empty()))
            }
            _ => None,
        })
    }
}

#[test]
fn a_finding_names_the_change_its_field_and_its_undo() {
    let case = Case::new().involving("Service", "cart");
    let finding = case.finding(vec![change(4462, -40, Action::Deleted, "Service/cart")]);
    assert_eq!(
        finding.evidence[0].to_string(),
        "This began 40s after change 4462, which deleted Service cart."
    );
    assert_eq!(finding.next[0].to_string(), "pontoon undo 4462 --yes");
    let text = case.finding(vec![edit(5, 0, WEB, ENV)]).to_string();
    assert!(
        text.contains("changed Deployment web (containers[main].env[POOL].value: 5 -> 6)"),
        "{text}"
    );
}

#[test]
fn a_new_container_is_one_field_and_its_log_is_read_before_the_undo() {
    let mut added = change(5, 0, Action::Changed, WEB);
    for key in ["command", "image"] {
        let path = ["spec", "template", "spec", "containers", "[side]", key];
        added.objects[0].fields.push(FieldChange {
            path: path.map(str::to_owned).into(),
            before: None,
            after: Some(key.into()),
        });
    }
    let mut case = Case::new();
    case.verdict = case.verdict.advising("pontoon logs new");
    let finding = case.finding(vec![added]);
    assert_eq!(
        finding.evidence[0].to_string(),
        "This began right after change 5, which changed Deployment web (containers[side]: <none> -> image)."
    );
    assert_eq!(
        Vec::from_iter(finding.next.iter().map(ToString::to_string)),
        ["pontoon logs new", "pontoon undo 5 --yes"]
    );
}

#[test]
fn time_object_and_field_must_all_fit() {
    for innocent in [
        edit(1, -3600, WEB, ENV),
        edit(1, 20, WEB, ENV),
        edit(1, 20, "ConfigMap/settings", "data used"),
        edit(1, -5, "Deployment/other", ENV),
        edit(1, -5, WEB, "metadata labels team"),
        edit(1, -5, WEB, "metadata annotations pontoon/acknowledged"),
        edit(1, -5, WEB, "spec replicas"),
        edit(1, -5, WEB, RESTART),
        edit(1, -5, "ConfigMap/settings", "data unused"),
        change(1, -5, Action::Created, WEB),
        change(1, -5, Action::Deleted, "Service/cart"),
    ] {
        assert_eq!(
            Case::new().named(vec![innocent.clone()]),
            None,
            "{innocent:?}"
        );
    }
    let mut case = Case::new().with_good_pod(-900);
    case.verdict = Verdict::unhealthy(State::Unschedulable);
    assert_eq!(case.named(vec![edit(1, -1, WEB, ENV)]), None);
    assert_eq!(
        case.named(vec![edit(1, -1, WEB, "spec replicas")]),
        Some((1, true))
    );
}

#[test]
fn what_was_taken_back_and_attempts_at_repair_are_not_named() {
    let (bad, later) = (edit(1, -1, WEB, ENV), edit(2, 30, WEB, ENV));
    let (mut undo, mut by_hand) = (later.clone(), later.clone());
    undo.undoes = 1;
    by_hand.objects[0].fields[0].after = Some("1".into());
    assert_eq!(Case::new().named(vec![bad.clone(), undo]), None);
    assert_eq!(Case::new().named(vec![bad.clone(), by_hand]), None);
    assert_eq!(Case::new().named(vec![bad, later]), Some((1, false)));
    let two = vec![edit(1, -600, WEB, ENV), edit(2, -1, WEB, ENV)];
    assert_eq!(Case::new().with_good_pod(-900).named(two.clone()), None);
    assert_eq!(Case::new().with_good_pod(-600).named(two), Some((2, true)));
}

#[test]
fn the_undo_is_suggested_after_a_change_of_acknowledgements_alone() {
    let bad = edit(1, -1, WEB, ENV);
    let mut later = edit(2, 30, WEB, "metadata annotations pontoon/acknowledged");
    assert_eq!(
        Case::new().named(vec![bad.clone(), later.clone()]),
        Some((1, true))
    );
    later.objects[0]
        .fields
        .push(bad.objects[0].fields[0].clone());
    assert_eq!(Case::new().named(vec![bad, later]), Some((1, false)));
}

#[test]
fn a_crash_loop_dates_from_its_first_crash() {
    let mut case = Case::new();
    case.verdict = Verdict::unhealthy(State::crash_loop("main")).began(at(900));
    case.pods[0]["status"] = json!({"containerStatuses": [{
        "name": "main", "restartCount": 7, "lastState": {"terminated": {"exitCode": 1, "finishedAt": at(900)}},
    }]});
    let history = vec![
        edit(1, -1, WEB, ENV),
        edit(2, 890, "ConfigMap/settings", "data used"),
    ];
    assert_eq!(case.named(history), Some((1, false)));
}

#[test]
fn an_old_change_of_a_config_map_counts_only_for_the_first_pods_that_read_it() {
    let old = || edit(1, -7200, "ConfigMap/settings", "data used");
    let restart = |revision, second| edit(revision, second, WEB, RESTART);
    let again = vec![old(), restart(2, -3600), restart(3, -1)];
    for (good_pod, history, expected) in [
        (None, vec![old()], None),
        (None, vec![old(), restart(2, -1)], Some((1, true))),
        (None, again, None),
        (Some(-9000), vec![old()], Some((1, true))),
        (Some(-3600), vec![old(), restart(2, -1)], None),
    ] {
        let case = good_pod.into_iter().fold(Case::new(), Case::with_good_pod);
        let title = format!("{good_pod:?} {}", history.len());
        assert_eq!(case.named(history), expected, "{title}");
    }
}

#[test]
fn a_deleted_binding_or_policy_counts_if_it_applied_to_the_pod() {
    for (name, expected) in [("web", Some((1, true))), ("other", None)] {
        for (deleted, involved) in [
            ("RoleBinding/a", "ServiceAccount"),
            ("NetworkPolicy/a", "NetworkPolicy"),
        ] {
            let mut deletion = change(1, -9, Action::Deleted, deleted);
            deletion.objects[0].relations.accounts = vec![format!("shop/{name}")];
            deletion.objects[0].relations.pod_selector = Some(format!("app={name}"));
            assert_eq!(Case::new().named(vec![deletion.clone()]), None);
            assert_eq!(
                Case::new().involving(involved, "web").named(vec![deletion]),
                expected
            );
        }
    }
}

#[test]
fn an_undo_that_would_do_more_or_be_refused_is_not_suggested() {
    let case = Case::new().involving("PersistentVolumeClaim", "data");
    for other in [
        change(1, -1, Action::Created, "PersistentVolumeClaim/data"),
        change(1, -1, Action::Created, "Namespace/new"),
        edit(1, -1, "Deployment/other", ENV),
    ] {
        let mut both = edit(1, -1, WEB, ENV);
        both.objects.extend(other.objects);
        assert_eq!(case.named(vec![both]), Some((1, false)));
    }
    let forbidden = Change {
        may_undo: false,
        ..edit(1, -1, WEB, ENV)
    };
    assert_eq!(case.named(vec![forbidden]), Some((1, false)));
}

#[test]
fn without_a_fault_the_history_is_not_needed() {
    let mut case = Case::new();
    case.verdict = Verdict::open();
    assert_eq!(case.inquiry().0.since(), None);
}

#[test]
fn a_service_without_traffic_names_the_change_of_the_field_at_fault() {
    let service = Object::from(&json!({"apiVersion": "v1", "kind": "Service",
        "metadata": {"namespace": "shop", "name": "web"}, "spec": {"selector": {"app": "wbe"}}}));
    let history = [
        edit(2, 9, "Service/web", "spec ports [80] targetPort"),
        edit(1, 0, "Service/web", "spec selector app"),
    ];
    for (state, words) in [
        (State::NoEndpoints, "Change 1 set"),
        (State::target_port_unknown(80), "Change 2 set"),
    ] {
        let mut finding = Verdict::unhealthy(state).about(service.head().subject());
        Inquiry::of_finding(&Snapshot::default(), &service, &finding)
            .explain(&history, vec![&mut finding]);
        assert!(finding.to_string().contains(words), "{finding}");
    }
}

#[test]
fn variables_that_changed_after_the_start_are_called_old() {
    let mut case = Case::new();
    case.pods[0]["status"]["containerStatuses"] =
        json!([{"name": "main", "state": {"running": {"startedAt": at(0)}}}]);
    for (path, is_old) in [("data used", true), ("data unused", false)] {
        let text = case
            .finding(vec![edit(1, 60, "ConfigMap/settings", path)])
            .to_string();
        assert_eq!(text.contains("old variables"), is_old, "{text}");
    }
}

#[test]
fn a_pause_is_no_cause_and_its_end_is() {
    for (after, is_named) in [(Some("true"), false), (None, true)] {
        let mut change = edit(1, -1, WEB, "spec paused");
        change.objects[0].fields[0].after = after.map(str::to_owned);
        assert_eq!(Case::new().named(vec![change]).is_some(), is_named);
    }
}

#[test]
fn a_secret_that_a_failing_pod_has_not_read_is_not_undone() {
    let mut case = Case::new().involving("Secret", "login");
    case.verdict = case.verdict.began(at(61));
    let pod = &mut case.pods[0];
    pod["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": "login"}}]);
    pod["status"]["conditions"][0]["lastTransitionTime"] = json!(at(61));
    pod["status"]["containerStatuses"] =
        json!([{"name": "main", "state": {"running": {"startedAt": at(0)}}}]);
    let text = case
        .finding(vec![edit(1, 60, "Secret/login", "data password")])
        .to_string();
    let said = ["after change 1", "rollout restart", "undo"].map(|it| text.contains(it));
    assert_eq!(said, [true, true, false], "{text}");
}

#[test]
fn a_template_that_was_rolled_back_is_not_named() {
    let mut case = Case::new();
    case.annotations[pontoon_api::rollout::ROLLED_BACK] = "it failed".into();
    assert_eq!(case.named(vec![edit(1, -1, WEB, ENV)]), None);
    let config = edit(1, -1, "ConfigMap/settings", "data used");
    assert_eq!(case.named(vec![config]), Some((1, true)));
}

#[test]
fn a_route_names_the_change_of_its_port_or_of_an_unseen_backend() {
    let services = ["web", "api"].map(|name| {
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": "shop", "name": name},
            "spec": {"selector": {"app": name}, "ports": [{"port": 80}]}})
    });
    let mut snapshot = Snapshot::default();
    insert_list(&mut snapshot, "shop", &services);
    let release = |app: &str, second| {
        let mut it = edit(1, second, "Deployment/other", ENV);
        it.objects[0]
            .relations
            .pod_labels
            .insert("app".into(), app.into());
        it
    };
    let renumbered = || edit(1, -1, "Service/web", "spec ports [81] port");
    for (port, change, expected) in [
        (81, renumbered(), [true, true]),
        (80, renumbered(), [false, false]),
        (80, release("api", -5), [true, false]),
        (81, release("api", -5), [false, false]),
        (80, release("api", -200), [false, false]),
        (80, release("worker", -5), [false, false]),
    ] {
        let backend = json!({"service": {"name": "web", "port": {"number": port}}});
        let route = site(&json!({"defaultBackend": backend}));
        let mut finding = Verdict::unhealthy(State::RouteDown)
            .began(at(0))
            .about(route.head().subject());
        Inquiry::of_finding(&snapshot, &route, &finding).explain(&[change], vec![&mut finding]);
        let text = finding.to_string();
        assert_eq!(
            ["after change 1", "undo 1"].map(|it| text.contains(it)),
            expected,
            "{text}"
        );
    }
}
