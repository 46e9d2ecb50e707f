//! The objects that the tests of all kinds start from.

use super::{template, workload};
use serde_json::{Value, json};

/// A good object of each kind.
pub(super) fn samples() -> Vec<(&'static str, Value)> {
    let everything = json!({"resourceRules": [
        {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"]},
    ]});
    let webhooks = json!({"webhooks": [{
        "name": "a.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"namespace": "a", "name": "b"}},
    }]});
    let mut once = template(json!({"app": "a"}));
    once["spec"]["restartPolicy"] = "Never".into();
    let job = json!({"metadata": {"name": "x", "namespace": "default", "uid": "u"}, "spec": {"template": once}});
    vec![
        (
            "apiservices",
            json!({"metadata": {"name": "v1.example.com"}, "spec": {
                "group": "example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            }}),
        ),
        (
            "flowschemas",
            json!({"spec": {"priorityLevelConfiguration": {"name": "a"}}}),
        ),
        (
            "prioritylevelconfigurations",
            json!({"spec": {"type": "Limited", "limited": {"limitResponse": {"type": "Reject"}}}}),
        ),
        ("priorityclasses", json!({"value": 1})),
        (
            "poddisruptionbudgets",
            json!({"spec": {"minAvailable": "50%", "selector": {}}}),
        ),
        (
            "networkpolicies",
            json!({"spec": {"egress": [{"ports": [{"port": 53}]}]}}),
        ),
        (
            "ingresses",
            json!({"spec": {"defaultBackend": {"service": {"name": "a", "port": {"number": 80}}}}}),
        ),
        (
            "ingressclasses",
            json!({"spec": {"controller": "example.com/a"}}),
        ),
        (
            "ipaddresses",
            json!({"metadata": {"name": "fd00::1"}, "spec": {"parentRef": {"resource": "a", "name": "b"}}}),
        ),
        ("servicecidrs", json!({"spec": {"cidrs": ["10.97.0.0/16"]}})),
        ("resourcequotas", json!({"spec": {"hard": {"pods": "1"}}})),
        (
            "limitranges",
            json!({"spec": {"limits": [{"type": "Container", "min": {"cpu": "1"}}]}}),
        ),
        ("podtemplates", json!({"template": once})),
        (
            "replicationcontrollers",
            json!({"spec": {"template": template(json!({"app": "a"}))}}),
        ),
        (
            "controllerrevisions",
            json!({"revision": 1, "data": {"a": 1}}),
        ),
        ("daemonsets", workload()),
        ("statefulsets", workload()),
        (
            "cronjobs",
            json!({"spec": {"schedule": "@daily", "jobTemplate": {"spec": job["spec"]}}}),
        ),
        ("jobs", job),
        (
            "configmaps",
            json!({"data": {"a": ""}, "binaryData": {"b": "eA=="}}),
        ),
        (
            "endpoints",
            json!({"subsets": [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 80}]}]}),
        ),
        (
            "events",
            json!({"involvedObject": {"kind": "Pod", "name": "p", "namespace": "default"}, "reason": "Started"}),
        ),
        ("namespaces", json!({})),
        (
            "persistentvolumeclaims",
            json!({"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}),
        ),
        (
            "persistentvolumes",
            json!({"spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/a"}}}),
        ),
        ("storageclasses", json!({"provisioner": "example.com/disk"})),
        ("csidrivers", json!({"spec": {}})),
        (
            "csinodes",
            json!({"spec": {"drivers": [{"name": "a", "nodeID": "n"}]}}),
        ),
        ("csistoragecapacities", json!({"storageClassName": "a"})),
        (
            "volumeattachments",
            json!({"spec": {"attacher": "a", "nodeName": "n", "source": {"persistentVolumeName": "v"}}}),
        ),
        (
            "volumeattributesclasses",
            json!({"driverName": "a", "parameters": {"iops": "1"}}),
        ),
        (
            "horizontalpodautoscalers",
            json!({"spec": {"maxReplicas": 2, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}}}),
        ),
        (
            "nodes",
            json!({"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}}),
        ),
        (
            "pods",
            json!({"spec": {"containers": [{"name": "c", "image": "app"}]}}),
        ),
        ("mutatingwebhookconfigurations", webhooks.clone()),
        ("validatingwebhookconfigurations", webhooks),
        (
            "mutatingadmissionpolicies",
            json!({"spec": {
                "matchConstraints": everything, "reinvocationPolicy": "Never",
                "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": "[]"}}],
            }}),
        ),
        (
            "validatingadmissionpolicies",
            json!({"spec": {
                "matchConstraints": everything, "validations": [{"expression": "true"}],
            }}),
        ),
        (
            "mutatingadmissionpolicybindings",
            json!({"spec": {"policyName": "p"}}),
        ),
        (
            "validatingadmissionpolicybindings",
            json!({"spec": {"policyName": "p", "validationActions": ["Deny"]}}),
        ),
        ("secrets", json!({"stringData": {"a": "b"}})),
        ("serviceaccounts", json!({})),
        (
            "roles",
            json!({"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}),
        ),
        (
            "clusterroles",
            json!({"rules": [{"nonResourceURLs": ["/metrics"], "verbs": ["get"]}]}),
        ),
        (
            "rolebindings",
            json!({"roleRef": {"kind": "Role", "name": "r"}, "subjects": [{"kind": "User", "name": "u"}]}),
        ),
        (
            "clusterrolebindings",
            json!({"roleRef": {"kind": "ClusterRole", "name": "r"}}),
        ),
        (
            "certificatesigningrequests",
            json!({"spec": {
                "signerName": "example.com/signer", "usages": ["client auth"],
                "request": "LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUFBPQotLS0tLUVORCBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0=",
            }}),
        ),
        ("services", json!({"spec": {"ports": [{"port": 80}]}})),
        ("deployments", workload()),
        ("replicasets", workload()),
        (
            "leases",
            json!({"spec": {"holderIdentity": "h", "renewTime": "2026-01-01T00:00:00.000001Z"}}),
        ),
        (
            "deviceclasses",
            json!({"spec": {"selectors": [{"cel": {"expression": "true"}}]}}),
        ),
        (
            "resourceclaims",
            json!({"spec": {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "c"}}]}}}),
        ),
        ("resourceclaimtemplates", json!({})),
        (
            "resourceslices",
            json!({"spec": {
                "driver": "d", "pool": {"name": "p", "resourceSliceCount": 1}, "nodeName": "n",
                "devices": [{"name": "a", "attributes": {"v": {"version": "1.0.0"}}, "capacity": {"m": {"value": "1Gi"}}}],
            }}),
        ),
        ("runtimeclasses", json!({"handler": "process"})),
        (
            "endpointslices",
            json!({"addressType": "IPv4", "endpoints": [{"addresses": ["10.0.0.1"]}], "ports": [{"port": 80}]}),
        ),
    ]
}
