#![allow(clippy::unwrap_used)]
use crate::{
    Query,
    finding::{Finding, Level},
    object::Object,
    snapshot::{Answer, Snapshot},
    tests::answers::resolve,
    wording::Unavailable,
};
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

const MINUTE_AGO: &str = "2026-01-02T03:09:00Z";

/// The finding for the first object. A pod's annotations have its log and the port that it listens on.
fn judge(objects: &[&Value]) -> Finding {
    let note = |pod: &str, key: &str| {
        let pod = objects
            .iter()
            .find(|it| it["kind"] == "Pod" && it["metadata"]["name"] == pod);
        pod.unwrap()["metadata"]["annotations"][key]
            .as_str()
            .unwrap_or("")
            .to_owned()
    };
    let (first, now) = (objects[0].into(), "2026-01-02T03:10:00Z".parse().unwrap());
    let diagnose = |known: &Snapshot| known.diagnose(&first, now);
    resolve(Snapshot::default(), diagnose, |query| match query {
        Query::List { kind, .. } | Query::Object { kind, .. } if kind != "Node" => {
            let all = objects.iter().filter(|it| it["kind"] == *kind);
            Answer::Objects(all.map(|it| Object::from(*it)).collect())
        }
        Query::Log { pod, .. } => Answer::Log(note(pod, "log")),
        Query::Listeners { pod, .. } => Answer::Listeners(vec![crate::Listener {
            protocol: "TCP".into(),
            address: std::net::Ipv4Addr::UNSPECIFIED.into(),
            port: note(pod, "port").parse().unwrap(),
        }]),
        _ => Answer::Unavailable(Unavailable::Forbidden),
    })
}

fn object(kind: &str, spec: Value) -> Value {
    let labels = json!({"app": "web", "kubernetes.io/service-name": "web"});
    json!({"kind": kind, "metadata": {"name": "web", "labels": labels}, "spec": spec, "status": {}})
}

fn pod(name: &str, port: &str) -> Value {
    let mut pod = object("Pod", json!({"containers": [{"name": "main"}]})).running_on("one");
    pod["metadata"]["name"] = name.into();
    pod["metadata"]["annotations"]["port"] = port.into();
    pod
}

fn running(name: &str) -> Value {
    json!({"name": name, "state": {"running": {"startedAt": MINUTE_AGO}}})
}

fn service(ports: &[i32]) -> (Value, Value) {
    let ports = Vec::from_iter(ports.iter().map(|it| json!({"port": it})));
    let spec = json!({"selector": {"app": "web"}, "ports": ports});
    let service = object("Service", spec);
    let slice = json!({"kind": "EndpointSlice", "metadata": service["metadata"], "endpoints": [{"addresses": ["10.0.0.1"]}]});
    (service, slice)
}

fn ingress(port: i32) -> Value {
    let backend = json!({"service": {"name": "web", "port": {"number": port}}});
    object("Ingress", json!({"defaultBackend": backend}))
}

#[test]
fn a_target_port_is_patched_only_if_no_pod_can_lose_by_it() {
    let ((service, slice), stranger) = (service(&[80]), pod("search", "82"));
    assert!(
        judge(&[&service, &slice, &stranger])
            .to_string()
            .contains("pontoon patch")
    );
    let text = judge(&[&service, &slice, &stranger, &pod("web", "80")]).to_string();
    assert!(
        !text.contains("patch") && text.contains("selector app=web"),
        "{text}"
    );
}

#[test]
fn a_second_port_is_a_fault_only_if_it_is_used() {
    let (service, slice) = service(&[80, 443]);
    for (port, level) in [(80, Level::Notice), (443, Level::Failing)] {
        assert_eq!(
            judge(&[&service, &slice, &pod("web", "80"), &ingress(port)]).level,
            Some(level)
        );
    }
}

#[test]
fn a_service_without_pods_follows_its_workload() {
    let service = service(&[80]).0;
    let template = json!({"metadata": {"labels": {"app": "web"}}});
    let [parked, refused] =
        [0, 1].map(|it| object("Deployment", json!({"replicas": it, "template": template})));
    assert!(!judge(&[&service, &parked]).is_fault());
    assert!(judge(&[&service, &parked, &ingress(80)]).is_fault());
    assert_eq!(
        judge(&[&service, &refused]).cause.unwrap().kind,
        "Deployment"
    );
}

#[test]
fn a_gated_pod_is_no_excuse_for_a_service_behind_a_route() {
    let spec = json!({"schedulingGates": [{"name": "queue"}]});
    let service = service(&[80]).0;
    let pod = object("Pod", spec).set("/status/phase", "Pending");
    assert!(judge(&[&pod]).awaits_pods());
    assert!(!judge(&[&service, &pod]).is_fault());
    assert!(judge(&[&service, &pod, &ingress(80)]).is_fault());
}

#[test]
fn a_preemption_shows_for_a_while_after_its_victim_is_gone() {
    let spec = json!({"selector": {"matchLabels": {"app": "web"}}});
    let mut set = object("ReplicaSet", spec);
    set["status"] = json!({"replicas": 1, "readyReplicas": 1});
    let mut pod = pod("web-new", "80");
    pod["metadata"]["ownerReferences"] =
        json!([{"kind": "ReplicaSet", "name": "web", "controller": true}]);
    for (victim, time, level) in [
        ("web-old", MINUTE_AGO, Some(Level::Notice)),
        ("web-old", "2026-01-02T02:00:00Z", None),
        ("db-old", MINUTE_AGO, None),
    ] {
        let about = json!({"kind": "Pod", "name": victim});
        let event = json!({"kind": "Event", "reason": "Preempted", "involvedObject": about, "lastTimestamp": time});
        assert_eq!(judge(&[&set, &pod, &event]).level, level, "{event}");
    }
}

#[test]
fn an_init_container_may_work_but_not_retry_for_ever() {
    let mut pod = pod("web", "80");
    pod["spec"]["restartPolicy"] = "Never".into();
    pod["status"] = json!({"phase": "Pending", "initContainerStatuses": [running("dump")]});
    for (line, is_fault) in [("dumping", false), ("can't find db", true)] {
        pod["metadata"]["annotations"]["log"] = format!("{line}\n{line}\n").into();
        let finding = judge(&[&pod]);
        assert_eq!(finding.is_fault(), is_fault);
        assert!(finding.to_string().contains(line));
    }
}

#[test]
fn a_start_may_take_as_long_as_its_probe_allows() {
    let mut pod = pod("web", "80");
    pod["status"] = json!({"phase": "Running", "containerStatuses": [running("main")]});
    for (tries, is_fault) in [(30, false), (3, true)] {
        pod["spec"]["containers"][0]["startupProbe"] = json!({"failureThreshold": tries});
        assert_eq!(judge(&[&pod]).is_fault(), is_fault);
    }
}

#[test]
fn the_container_that_keeps_a_job_alive_is_named() {
    let mut pod = pod("web", "80");
    let done = json!({"name": "main", "state": {"terminated": {"exitCode": 0}}});
    pod["spec"]["restartPolicy"] = "Never".into();
    pod["status"] = json!({"phase": "Running", "containerStatuses": [done, running("shipper")]});
    assert!(judge(&[&pod]).to_string().contains("shipper still runs"));
}

#[test]
fn a_released_volume_explains_more_than_a_missing_class() {
    let class = json!({"storageClassName": "manual"});
    let claim = object("PersistentVolumeClaim", class);
    let spec = json!({"storageClassName": "manual", "claimRef": {"name": "web", "uid": "old"}});
    let volume = object("PersistentVolume", spec).set("/status/phase", "Released");
    assert_eq!(judge(&[&claim]).state.code(), "StorageClassMissing");
    assert_eq!(
        judge(&[&claim, &volume]).evidence[0].code(),
        "VolumeReleased"
    );
}

#[test]
fn a_missing_secret_is_a_risk_unless_it_is_optional() {
    let mut pod = pod("web", "80");
    for (optional, level) in [(true, None), (false, Some(Level::AtRisk))] {
        pod["spec"]["containers"][0]["envFrom"] =
            json!([{"secretRef": {"name": "db", "optional": optional}}]);
        assert_eq!(judge(&[&pod]).level, level);
    }
}

#[test]
fn only_conditions_of_known_polarity_are_faults() {
    for (kind, status, reason, level) in [
        ("Ready", "False", "AuthFailed", Some(Level::Failing)),
        ("NodeFailure", "True", "", Some(Level::Failing)),
        ("Ready", "False", "Suspended", Some(Level::Notice)),
        ("Reconciling", "False", "", None),
        ("NoError", "True", "", None),
    ] {
        let status = json!({"conditions": [{"type": kind, "status": status, "reason": reason}]});
        let widget = object("Widget", json!({})).set("/status", status);
        assert_eq!(judge(&[&widget]).level, level, "{widget}");
        assert_eq!(Object::from(&widget).is_notable(), level.is_some());
    }
}

#[test]
fn budgets_quotas_and_webhooks_tell_what_they_refuse() {
    let hook =
        json!({"name": "guard", "clientConfig": {"service": {"namespace": "a", "name": "gone"}}});
    for (object, code) in [
        (
            json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "status": {"expectedPods": 2, "desiredHealthy": 2}}),
            "BudgetBlocksEviction",
        ),
        (
            json!({"apiVersion": "v1", "kind": "ResourceQuota", "status": {"hard": {"cpu": "1"}, "used": {"cpu": "1000m"}}}),
            "QuotaUsedUp",
        ),
        (
            json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration", "webhooks": [hook]}),
            "WebhookDown",
        ),
    ] {
        assert_eq!(judge(&[&object]).state.code(), code);
    }
}
