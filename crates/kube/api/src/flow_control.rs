//! The FlowSchemas and priority levels that every cluster has, with Kubernetes' names and numbers
//! (`k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap`).

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The name under which FlowSchemas are stored.
pub const SCHEMAS: &str = "flowschemas.flowcontrol.apiserver.k8s.io";
/// The name under which PriorityLevelConfigurations are stored.
pub const LEVELS: &str = "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io";
/// With this annotation set to `false`, the cluster does not put a built-in spec back.
pub const AUTOUPDATE: &str = "apf.kubernetes.io/autoupdate-spec";
/// The schema and the level of requests that never wait.
pub const EXEMPT: &str = "exempt";
/// The schema and the level of requests that nothing else matches.
pub const CATCH_ALL: &str = "catch-all";

/// Objects by name.
pub type BuiltIn = BTreeMap<&'static str, Value>;

/// The built-in PriorityLevelConfigurations.
#[must_use]
pub fn levels() -> &'static BuiltIn {
    static ALL: LazyLock<BuiltIn> = LazyLock::new(make_levels);
    &ALL
}

/// The built-in FlowSchemas.
#[must_use]
pub fn schemas() -> &'static BuiltIn {
    static ALL: LazyLock<BuiltIn> = LazyLock::new(make_schemas);
    &ALL
}

fn object(kind: &str, name: &'static str, spec: Value) -> (&'static str, Value) {
    let object = json!({
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": kind,
        "metadata": {"name": name, "annotations": {AUTOUPDATE: "true"}}, "spec": spec,
    });
    (name, object)
}

fn make_levels() -> BuiltIn {
    let queue = |queues: i32, hand: i32| json!({"type": "Queue", "queuing": {"queues": queues, "handSize": hand, "queueLengthLimit": 50}});
    let limited = [
        (CATCH_ALL, 5, 0, json!({"type": "Reject"})),
        ("global-default", 20, 50, queue(128, 6)),
        ("leader-election", 10, 0, queue(16, 4)),
        ("node-high", 40, 25, queue(64, 6)),
        ("system", 30, 33, queue(64, 6)),
        ("workload-high", 40, 50, queue(128, 6)),
        ("workload-low", 100, 90, queue(128, 6)),
    ];
    let limited = limited.map(|(name, shares, lendable, response)| {
        let limited = json!({"nominalConcurrencyShares": shares, "lendablePercent": lendable, "limitResponse": response});
        (name, json!({"type": "Limited", "limited": limited}))
    });
    let exempt =
        json!({"type": "Exempt", "exempt": {"nominalConcurrencyShares": 0, "lendablePercent": 0}});
    let all = limited.into_iter().chain([(EXEMPT, exempt)]);
    all.map(|(name, spec)| object("PriorityLevelConfiguration", name, spec))
        .collect()
}

fn group(name: &str) -> Value {
    json!({"kind": "Group", "group": {"name": name}})
}

fn user(name: &str) -> Value {
    json!({"kind": "User", "user": {"name": name}})
}

fn system_account(name: &str) -> Value {
    json!({"kind": "ServiceAccount", "serviceAccount": {"namespace": "kube-system", "name": name}})
}

fn in_namespaces(verbs: &[&str], group: &str, resources: &[&str]) -> Value {
    json!({"verbs": verbs, "apiGroups": [group], "resources": resources, "namespaces": ["*"]})
}

fn anywhere(group: &str, resources: &[&str]) -> Value {
    let mut rule = in_namespaces(&["*"], group, resources);
    rule["clusterScope"] = true.into();
    rule
}

fn everything(subjects: &[Value]) -> Value {
    json!({
        "subjects": subjects, "resourceRules": [anywhere("*", &["*"])],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
    })
}

fn make_schemas() -> BuiltIn {
    let only =
        |subjects: &[Value], rules: &[Value]| json!({"subjects": subjects, "resourceRules": rules});
    let elect =
        |group, resources: &[&str]| in_namespaces(&["get", "create", "update"], group, resources);
    let (manager, scheduler) = (
        || user("system:kube-controller-manager"),
        || user("system:kube-scheduler"),
    );
    let everyone = ["system:unauthenticated", "system:authenticated"].map(group);
    let (nodes, system) = ([group("system:nodes")], [system_account("*")]);
    let coordination = "coordination.k8s.io";
    let leases = || elect(coordination, &["leases"]);
    let health = json!({"verbs": ["get"], "nonResourceURLs": ["/healthz", "/readyz", "/livez"]});
    let probes = json!({"subjects": everyone, "nonResourceRules": [health]});
    let leaders = only(&[manager(), scheduler(), system_account("*")], &[leases()]);
    let publishers = [
        manager(),
        system_account("endpoint-controller"),
        system_account("endpointslicemirroring-controller"),
    ];
    let endpoints = only(&publishers, &[elect("", &["endpoints"])]);
    let locks = only(
        &system,
        &[elect("", &["endpoints", "configmaps"]), leases()],
    );
    let heartbeats = only(
        &nodes,
        &[
            anywhere("", &["nodes", "nodes/status"]),
            in_namespaces(&["*"], coordination, &["leases"]),
        ],
    );
    let (by_user, by_namespace) = (Some("ByUser"), Some("ByNamespace"));
    let (high, election) = ("workload-high", "leader-election");
    #[rustfmt::skip]
    let all = [
        (EXEMPT, EXEMPT, 1, None, everything(&[group("system:masters")])),
        ("probes", EXEMPT, 2, None, probes),
        ("system-leader-election", election, 100, by_user, leaders),
        ("endpoint-controller", high, 150, by_user, endpoints),
        ("workload-leader-election", election, 200, by_user, locks),
        ("system-node-high", "node-high", 400, by_user, heartbeats),
        ("system-nodes", "system", 500, by_user, everything(&nodes)),
        ("kube-controller-manager", high, 800, by_namespace, everything(&[manager()])),
        ("kube-scheduler", high, 800, by_namespace, everything(&[scheduler()])),
        ("kube-system-service-accounts", high, 900, by_namespace, everything(&system)),
        ("service-accounts", "workload-low", 9_000, by_user, everything(&[group("system:serviceaccounts")])),
        ("global-default", "global-default", 9_900, by_user, everything(&everyone)),
        (CATCH_ALL, CATCH_ALL, 10_000, by_user, everything(&everyone)),
    ];
    let all = all.map(|(name, level, precedence, method, rule)| {
        let mut spec = json!({"priorityLevelConfiguration": {"name": level}, "matchingPrecedence": precedence, "rules": [rule]});
        if let Some(method) = method {
            spec["distinguisherMethod"] = json!({"type": method});
        }
        object("FlowSchema", name, spec)
    });
    all.into()
}
