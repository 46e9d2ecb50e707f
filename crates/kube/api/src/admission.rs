//! What Kubernetes' built-in admission plug-ins write into objects before defaulting.
//!
//! Pods: DefaultTolerationSeconds, Priority, RuntimeClass and ServiceAccount. Pods get it however
//! they are made: by a client or by a controller. Nodes: TaintNodesByCondition.

mod compat;
#[doc(hidden)]
pub(crate) mod plugins;

#[allow(deprecated)]
pub use compat::{
    create, create_node, create_with, is_not_ready, service_account, update, without_tokens,
};

/// Why a pod is not admitted: the text behind `pods "x" is forbidden: `.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

/// The taints of nodes that are not ready, and of nodes that are not reached.
pub(crate) const TAINTS: [&str; 2] = [
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
];

/// Priority classes that every cluster has.
pub const PRIORITIES: [(&str, i64); 2] = [
    ("system-cluster-critical", 2_000_000_000),
    ("system-node-critical", 2_000_001_000),
];

pub(crate) const PREEMPTION: &str = "PreemptLowerPriority";

/// What the volume with a pod's token is called, before a suffix of the pod's own.
pub const TOKEN_VOLUME: &str = "kube-api-access-";

/// Where every client library looks for the token.
pub(crate) const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Marks pods that a node runs by itself. They cannot have what only a server gives.
pub(crate) const MIRROR: &str = "kubernetes.io/config.mirror";

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, deprecated)]
    use super::*;
    use pontoon_fixtures::Edit as _;
    use serde_json::{Value, json};

    fn admitted(spec: Value) -> Value {
        let mut pod = json!({"spec": spec});
        create(&mut pod, |_| None).unwrap();
        pod["spec"].take()
    }

    fn refused(spec: Value, class: Option<Value>) -> String {
        let mut pod = json!({"spec": spec});
        create(&mut pod, |_| class).unwrap_err().0
    }

    #[test]
    fn a_pod_that_says_nothing_gets_what_kubernetes_gives() {
        let spec = admitted(json!({}));
        assert_eq!(
            spec,
            json!({
                "serviceAccountName": "default", "priority": 0, "preemptionPolicy": "PreemptLowerPriority",
                "tolerations": [
                    {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300},
                    {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300},
                ],
            })
        );
        let mut again = json!({"spec": spec.clone()});
        create(&mut again, |_| None).unwrap();
        assert_eq!(again["spec"], spec);
    }

    #[test]
    fn what_a_pod_says_stays() {
        let all = json!([{"operator": "Exists"}]);
        let spec = admitted(json!({"serviceAccountName": "robot", "tolerations": all}));
        assert_eq!(spec["serviceAccountName"], "robot");
        assert_eq!(spec["tolerations"], all);
        let five = json!([{"key": TAINTS[0], "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5}]);
        let spec = admitted(json!({"serviceAccount": "old", "tolerations": five}));
        assert_eq!(spec["tolerations"][0], five[0]);
        assert_eq!(spec["tolerations"][1]["key"], TAINTS[1]);
        assert_eq!(spec.get("serviceAccountName"), None);
    }

    #[test]
    fn a_new_node_is_tainted_once() {
        let not_ready = json!({"key": TAINTS[0], "effect": "NoSchedule"});
        let other = json!({"key": "other", "effect": "NoSchedule"});
        for (given, expected) in [
            (json!(null), json!([not_ready])),
            (json!([other]), json!([other, not_ready])),
            (json!([not_ready]), json!([not_ready])),
        ] {
            let mut node = json!({"spec": {"taints": given}});
            create_node(&mut node);
            assert_eq!(node["spec"]["taints"], expected);
        }
        let mut bare = json!({"metadata": {"name": "n"}});
        create_node(&mut bare);
        assert_eq!(bare["spec"]["taints"], json!([not_ready]));
    }

    #[test]
    fn priority_comes_from_the_class_alone() {
        let spec = admitted(json!({"priorityClassName": "system-node-critical"}));
        assert_eq!(spec["priority"], 2_000_001_000);
        assert_eq!(
            refused(json!({"priorityClassName": "nope"}), None),
            "no PriorityClass with name nope was found"
        );
        assert!(refused(json!({"priority": 7}), None).contains(
            "(7) must not be provided in pod spec; priority admission controller computed 0"
        ));
        assert!(refused(json!({"preemptionPolicy": "Never"}), None).contains("(Never)"));
    }

    #[test]
    fn a_runtime_class_gives_overhead_and_scheduling() {
        let class = json!({
            "overhead": {"podFixed": {"memory": "64Mi"}},
            "scheduling": {
                "nodeSelector": {"vm": "yes"},
                "tolerations": [
                    {"key": "vm", "operator": "Exists"},
                    {"key": TAINTS[0], "operator": "Exists", "effect": "NoExecute"},
                ],
            },
        });
        let named = |more: Value| json!({"runtimeClassName": "vm"}).with(more);
        let mut pod = json!({"spec": named(json!({
            "overhead": {"memory": "65536Ki"}, "nodeSelector": {"disk": "ssd"},
            "tolerations": [{"key": "vm", "operator": "Equal", "value": "a", "effect": "NoSchedule"}],
        }))});
        create(&mut pod, |_| Some(class.clone())).unwrap();
        let spec = &pod["spec"];
        assert_eq!(spec["overhead"], json!({"memory": "64Mi"}));
        assert_eq!(spec["nodeSelector"], json!({"disk": "ssd", "vm": "yes"}));
        let keys: Vec<&str> = spec["tolerations"]
            .as_array()
            .unwrap()
            .iter()
            .map(|toleration| toleration["key"].as_str().unwrap())
            .collect();
        assert_eq!(keys, [TAINTS[1], "vm", TAINTS[0]]);
        assert!(
            refused(
                named(json!({"overhead": {"memory": "1Gi"}})),
                Some(class.clone())
            )
            .contains("doesn't match")
        );
        assert_eq!(
            refused(named(json!({"nodeSelector": {"vm": "no"}})), Some(class)),
            "conflict: runtimeClass.scheduling.nodeSelector[vm] = yes; pod.spec.nodeSelector[vm] = no"
        );
        assert_eq!(
            refused(named(json!({})), None),
            "pod rejected: RuntimeClass \"vm\" not found"
        );
        assert!(refused(json!({"overhead": {"memory": "1Mi"}}), None).contains("without"));
    }

    #[test]
    fn an_update_keeps_what_admission_gave() {
        let old = json!({"spec": admitted(json!({}))});
        let mut new = json!({"spec": {}});
        update(&mut new, &old);
        assert_eq!(new["spec"]["priority"], 0);
        assert_eq!(new["spec"]["tolerations"], old["spec"]["tolerations"]);
    }

    #[test]
    fn a_pod_needs_its_service_account_and_pulls_images_with_its_secrets() {
        let admit = |spec: Value, account: Option<Value>| {
            let mut pod = json!({"spec": spec});
            service_account(&mut pod, "n", None, |_| account).map(|()| pod["spec"].take())
        };
        let robot = json!({"serviceAccountName": "robot"});
        assert_eq!(
            admit(robot.clone(), None).unwrap_err().0,
            "error looking up service account n/robot: serviceaccount \"robot\" not found"
        );
        assert!(admit(json!({"serviceAccount": "robot"}), None).is_err());
        assert_eq!(admit(json!({}), None).unwrap(), json!({}));
        let secrets = json!({"imagePullSecrets": [{"name": "a"}]});
        let spec = admit(robot, Some(secrets.clone())).unwrap();
        assert_eq!(spec["imagePullSecrets"], secrets["imagePullSecrets"]);
        let own = json!({"imagePullSecrets": [{"name": "b"}]});
        assert_eq!(admit(own.clone(), Some(secrets)).unwrap(), own);
    }

    /// The spec of a pod whose account wants a token or not.
    fn with_token(spec: Value, account: Value) -> Value {
        let mut pod = json!({"spec": spec});
        service_account(&mut pod, "n", Some("abcde"), |_| Some(account)).unwrap();
        pod["spec"].take()
    }

    #[test]
    fn every_container_sees_the_token_of_its_account() {
        let spec = with_token(
            json!({"initContainers": [{"name": "i"}], "containers": [{"name": "a", "volumeMounts": null}, {"name": "b", "volumeMounts": [{"name": "own", "mountPath": TOKEN_PATH}]}]}),
            json!({}),
        );
        let mount =
            json!([{"name": "kube-api-access-abcde", "readOnly": true, "mountPath": TOKEN_PATH}]);
        assert_eq!(spec["initContainers"][0]["volumeMounts"], mount);
        assert_eq!(spec["containers"][0]["volumeMounts"], mount);
        assert_eq!(spec["containers"][1]["volumeMounts"][0]["name"], "own");
        assert_eq!(
            spec["containers"][1]["volumeMounts"]
                .as_array()
                .unwrap()
                .len(),
            1
        );
        let volume = &spec["volumes"][0];
        assert_eq!(volume["name"], "kube-api-access-abcde");
        let token = &volume["projected"]["sources"][0]["serviceAccountToken"];
        assert_eq!(token, &json!({"expirationSeconds": 3607, "path": "token"}));
        // Admitted again, it stays as it is.
        assert_eq!(with_token(spec.clone(), json!({})), spec);
    }

    #[test]
    fn the_pod_and_then_its_account_say_whether_there_is_a_token() {
        let containers = json!([{"name": "a"}]);
        let (yes, no) = (
            json!({"automountServiceAccountToken": true, "containers": containers}),
            json!({"automountServiceAccountToken": false, "containers": containers}),
        );
        let none = json!({"containers": containers});
        for (pod, account, expected) in [
            (&none, &json!({}), true),
            (&none, &no, false),
            (&yes, &no, true),
            (&no, &yes, false),
        ] {
            let spec = with_token(pod.clone(), account.clone());
            assert_eq!(spec.get("volumes").is_some(), expected, "{pod} {account}");
        }
        let taken = json!({"containers": [{"name": "a", "volumeMounts": [{"name": "x", "mountPath": TOKEN_PATH}]}]});
        assert_eq!(
            with_token(taken.clone(), json!({})),
            taken,
            "nobody needs it"
        );
    }

    #[test]
    fn tokens_are_taken_out_for_agents_that_cannot_fill_them() {
        let mut pod =
            json!({"spec": with_token(json!({"containers": [{"name": "a"}]}), json!({}))});
        let own = json!({"name": "own", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}});
        pod["spec"]["volumes"]
            .as_array_mut()
            .unwrap()
            .push(own.clone());
        assert!(without_tokens(&mut pod));
        let volumes = &pod["spec"]["volumes"];
        assert_eq!(
            volumes[0]["projected"]["sources"].as_array().unwrap().len(),
            2
        );
        assert_eq!(volumes[1], own);
        assert!(!without_tokens(&mut pod));
        assert!(!without_tokens(&mut json!({"spec": {}})));
    }

    #[test]
    fn what_is_no_pod_is_left_alone() {
        for body in [
            json!({}),
            json!({"spec": 5}),
            json!({"spec": {"tolerations": "x", "nodeSelector": 1}}),
        ] {
            let mut pod = body.clone();
            create(&mut pod, |_| {
                Some(json!({"scheduling": {"nodeSelector": {"a": "b"}}}))
            })
            .unwrap();
            update(&mut pod, &json!({}));
        }
    }
}
