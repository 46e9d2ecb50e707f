//! `image: host` and the cluster's defaults, as writers with different rights meet them.

#![allow(clippy::unwrap_used)]

use crate::tests::Who::{Administrator, Ann, Controller};
use crate::tests::{namespace, object, target};
use crate::{Drafted, Operation};
use pontoon_api::Part;
use pontoon_fixtures::Edit as _;
use pontoon_state::Replica as _;
use serde_json::{Value, json};

pub(in crate::admission) use crate::tests::{Cluster, Who, refused};

const HOW: &str = "kubectl label namespace shop pontoon/host-image=allowed";
const KINDS: [&str; 10] = [
    "Pod",
    "PodTemplate",
    "ReplicationController",
    "Deployment",
    "ReplicaSet",
    "StatefulSet",
    "DaemonSet",
    "ControllerRevision",
    "Job",
    "CronJob",
];

impl Cluster {
    fn connect(&self, who: Who, pod: &Value, how: &str) -> Result<Vec<String>, String> {
        self.write(who, |draft| {
            draft.admit(Operation::Connect, &target(pod).part(how), &mut json!({}))
        })
    }

    /// Sets the label `pontoon/host-image` of `shop`.
    fn set_host_image(&self, who: Who, value: &str) -> Result<Drafted, String> {
        self.label(who, "shop", "pontoon/host-image", value)
    }

    /// Makes Ann a `cluster-admin` with a binding of this kind.
    fn bind(&self, kind: &str) {
        let binding = json!({
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "User", "name": "ann"}],
        });
        self.add(Administrator, &object(kind, "ann", binding));
    }
}

pub(in crate::admission) fn running(image: &str) -> Value {
    json!({"containers": [{"name": "main", "image": image}]})
}

/// An object of a kind that holds a pod with this spec.
pub(in crate::admission) fn holder(kind: &str, name: &str, mut spec: Value) -> Value {
    if kind.ends_with("Job") {
        spec["restartPolicy"] = "Never".into();
    }
    let labels = json!({"app": name});
    let template = json!({"metadata": {"labels": labels}, "spec": spec});
    let fields = match kind {
        "Pod" => template,
        "PodTemplate" => json!({"template": template}),
        "ControllerRevision" => json!({"revision": 1, "data": {"spec": {"template": template}}}),
        "Job" | "ReplicationController" => json!({"spec": {"template": template}}),
        "CronJob" => {
            json!({"spec": {"schedule": "@daily", "jobTemplate": {"spec": {"template": template}}}})
        }
        _ => json!({"spec": {"selector": {"matchLabels": labels}, "template": template}}),
    };
    object(kind, name, fields)
}

fn pod_spec(holder: &mut Value) -> &mut Value {
    let (_, pointer) = super::HOLDERS
        .iter()
        .find(|(resource, _)| **resource == *target(holder).key().resource)
        .unwrap();
    &mut holder.pointer_mut(pointer).unwrap()["spec"]
}

fn owned(mut object: Value, owner: &Value) -> Value {
    object["metadata"]["ownerReferences"] = json!([{
        "apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": true,
        "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"],
    }]);
    object
}

#[test]
fn only_an_administrator_creates_anything_with_the_image_until_the_namespace_allows_it() {
    let mut as_init = running("app");
    as_init["initContainers"] = json!([{"name": "first", "image": "host"}]);
    for kind in KINDS {
        let cluster = Cluster::new();
        for spec in [running("host"), as_init.clone()] {
            refused(cluster.create(Ann, &holder(kind, "a", spec)), HOW);
        }
        cluster.add(Ann, &holder(kind, "b", running("app")));
        cluster.add(Administrator, &holder(kind, "c", running("host")));
        cluster.set_host_image(Administrator, "allowed").unwrap();
        cluster.add(Ann, &holder(kind, "d", running("host")));
    }
}

#[test]
fn a_user_cannot_change_to_the_image_or_away_from_it() {
    // The others have templates that nobody can change.
    for kind in KINDS
        .into_iter()
        .filter(|kind| !["Job", "ControllerRevision"].contains(kind))
    {
        let cluster = Cluster::new();
        for (from, to) in [("app", "host"), ("host", "app")] {
            let made = holder(kind, from, running(from));
            cluster.add(Administrator, &made);
            let edit = |stored: &mut Value| pod_spec(stored)["containers"][0]["image"] = to.into();
            refused(cluster.change(Ann, &made, edit), HOW);
            cluster.change(Administrator, &made, edit).unwrap();
        }
    }
}

#[test]
fn a_user_can_label_shrink_and_delete_an_administrators_workload_and_nothing_else() {
    let cluster = Cluster::new();
    let web = holder("Deployment", "web", running("host"));
    let stored = cluster.add(Administrator, &web).object;
    let forbidden: [&dyn Fn(&mut Value); 7] = [
        &|web| pod_spec(web)["containers"][0]["command"] = json!(["id"]),
        &|web| pod_spec(web)["containers"][0]["env"] = json!([{"name": "LD_PRELOAD"}]),
        &|web| pod_spec(web)["volumes"] = json!([{"name": "v", "emptyDir": {}}]),
        &|web| pod_spec(web)["nodeName"] = "server".into(),
        &|web| web["spec"]["replicas"] = 2.into(),
        &|web| web["metadata"]["annotations"]["rollout.pontoon/standing"] = "good".into(),
        &|web| *web = owned(web.take(), &stored),
    ];
    for edit in forbidden {
        refused(cluster.change(Ann, &web, edit), HOW);
    }
    let harmless = |web: &mut Value| {
        web["metadata"]["labels"]["team"] = "a".into();
        web["metadata"]["annotations"]["note"] = "b".into();
        web["spec"]["replicas"] = 0.into();
    };
    cluster.change(Ann, &web, harmless).unwrap();
    let scaler = |name: &str| {
        let scaled = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": name});
        object(
            "HorizontalPodAutoscaler",
            name,
            json!({"spec": {"scaleTargetRef": scaled, "maxReplicas": 9}}),
        )
    };
    refused(cluster.create(Ann, &scaler("web")), HOW);
    cluster.add(Ann, &scaler("other"));
    let target = target(&web);
    let deleted = cluster.write(Ann, |draft| {
        draft.delete(&target, &draft.current(&target)?, Default::default(), None)
    });
    deleted.unwrap();
}

#[test]
fn a_user_cannot_enter_a_pod_with_the_image_or_debug_with_it() {
    let cluster = Cluster::new();
    let [host, app] = ["host", "app"].map(|image| holder("Pod", image, running(image)));
    let debug = |pod: &Value, image: &str| {
        cluster.change_part(Ann, pod, Part::EphemeralContainers, |pod| {
            pod["spec"]["ephemeralContainers"] = json!([{"name": "debug", "image": image}]);
        })
    };
    for pod in [&host, &app] {
        cluster.add(Administrator, pod);
    }
    refused(debug(&app, "host"), HOW);
    refused(debug(&host, "app"), HOW);
    debug(&app, "app").unwrap();
    for how in ["exec", "attach"] {
        refused(cluster.connect(Ann, &host, how), HOW);
        cluster.connect(Ann, &app, how).unwrap();
        cluster.connect(Administrator, &host, how).unwrap();
    }
    cluster.connect(Ann, &host, "portforward").unwrap();
    // The image was changed, and the node has not followed yet.
    let behind = |pod: &mut Value| {
        let status = json!({"name": "main", "image": "host", "imageID": "", "ready": true, "restartCount": 0});
        pod["status"]["containerStatuses"] = json!([status]);
    };
    cluster
        .change_part(Administrator, &app, Part::Status, behind)
        .unwrap();
    refused(cluster.connect(Ann, &app, "exec"), HOW);
}

#[test]
fn a_user_cannot_write_the_data_that_the_image_runs_with() {
    let mut spec = running("host");
    spec["volumes"] = json!([{"name": "v", "configMap": {"name": "code"}}]);
    spec["containers"][0]["envFrom"] =
        json!([{"secretRef": {"name": "variables", "optional": true}}]);
    let data = |kind: &str, name: &str| object(kind, name, json!({"data": {"k": "dg=="}}));
    for kind in KINDS {
        let (cluster, code) = (Cluster::new(), data("ConfigMap", "code"));
        // This write finds that nothing runs the image, which must not outlast the next one.
        cluster.add(Ann, &code);
        cluster.add(Administrator, &holder(kind, "web", spec.clone()));
        let edit = |map: &mut Value| map["data"]["k"] = "other".into();
        refused(cluster.change(Ann, &code, edit), "/web runs image: host");
        refused(cluster.create(Ann, &data("Secret", "variables")), HOW);
        cluster
            .change(Ann, &code, |map| {
                map["metadata"]["labels"]["a"] = "b".into()
            })
            .unwrap();
        cluster.add(Ann, &data("Secret", "code"));
        cluster.change(Administrator, &code, edit).unwrap();
    }
}

#[test]
fn a_controller_starts_the_image_only_for_an_owner_that_has_it() {
    let cluster = Cluster::new();
    let made = |kind: &str, image: &str| {
        cluster
            .add(Administrator, &holder(kind, image, running(image)))
            .object
    };
    let pod = |name: &str, owner: &Value| {
        cluster.create(
            Controller,
            &owned(holder("Pod", name, running("host")), owner),
        )
    };
    pod("a", &made("Job", "host")).unwrap();
    refused(
        pod("injected", &made("Job", "app")),
        "the template of its owner does not",
    );

    let set = made("StatefulSet", "app");
    refused(pod("b", &set), HOW);
    let earlier = owned(
        holder("ControllerRevision", "earlier", running("host")),
        &set,
    );
    cluster.add(Administrator, &earlier);
    pod("b", &set).unwrap();

    let (host, app) = (made("Deployment", "host"), made("Deployment", "app"));
    let set = made("ReplicaSet", "host");
    let adopt =
        |owner: &Value| cluster.change(Controller, &set, |set| *set = owned(set.take(), owner));
    let scale = |replicas: i32| {
        cluster.change(Controller, &set, |set| {
            set["spec"]["replicas"] = replicas.into()
        })
    };
    refused(adopt(&app), HOW);
    adopt(&host).unwrap();
    scale(0).and_then(|_| scale(1)).unwrap();
    // A rollout away from the image ends as any other, and then the old set stays empty.
    let away = |host: &mut Value| pod_spec(host)["containers"][0]["image"] = "app".into();
    cluster.change(Administrator, &host, away).unwrap();
    scale(2).and_then(|_| scale(0)).unwrap();
    refused(scale(1), HOW);
}

#[test]
fn only_a_right_in_the_whole_cluster_makes_an_administrator() {
    let (cluster, pod) = (Cluster::new(), holder("Pod", "a", running("host")));
    let only = "only a cluster administrator may change the label";
    cluster.bind("RoleBinding");
    refused(cluster.create(Ann, &pod), HOW);
    refused(cluster.set_host_image(Ann, "allowed"), only);
    refused(
        cluster.label(Ann, "kube-system", "pontoon/default-host-image", "allowed"),
        only,
    );
    let allowing = json!({"pontoon/host-image": "allowed"});
    let own = namespace("own").set("/metadata/labels", allowing.clone());
    refused(cluster.create(Ann, &own), only);
    let shop = namespace("shop");
    let by_status = cluster.change_part(Ann, &shop, Part::Status, |shop| {
        shop["metadata"]["labels"] = allowing
    });
    refused(
        by_status.and_then(|_| cluster.create(Ann, &pod)),
        "administrator",
    );
    cluster.bind("ClusterRoleBinding");
    cluster.add(Ann, &pod);
    cluster.set_host_image(Ann, "allowed").unwrap();
}

#[test]
fn a_cluster_without_the_default_is_open_until_it_gets_one_and_then_cannot_lose_it() {
    let cluster = Cluster::with_defaults(&json!({}));
    let pod = |name: &str| cluster.create(Ann, &holder("Pod", name, running("host")));
    let default = |value: &str| {
        cluster.label(
            Administrator,
            "kube-system",
            "pontoon/default-host-image",
            value,
        )
    };
    pod("a").unwrap();
    default("restricted").unwrap();
    let system = namespace("kube-system");
    let replaced = cluster.change(Administrator, &system, |stored| {
        stored["metadata"]["labels"] = Value::Null
    });
    assert!(replaced.unwrap().warnings[0].contains("not removed"));
    refused(pod("b"), HOW);
    default("allowed").unwrap();
    pod("b").unwrap();
    cluster.set_host_image(Administrator, "restricted").unwrap();
    refused(pod("c"), HOW);
}

#[test]
fn only_an_administrator_switches_encryption_and_no_manifest_does_so_by_omission() {
    use pontoon_policy::encryption::LABEL;
    let cluster = Cluster::new();
    let set = |who, name, value: Value| {
        cluster.change(who, &namespace(name), |stored| {
            stored["metadata"]["labels"] = value;
        })
    };
    let is_on = || crate::admission::encryption::is_on(&cluster.0.view());
    let (system, on) = ("kube-system", json!({LABEL: "wireguard"}));
    refused(set(Ann, system, on.clone()), "cluster administrator");
    refused(set(Administrator, "shop", on.clone()), system);
    refused(set(Administrator, system, json!({LABEL: "yes"})), "one of");
    assert!(!is_on());
    set(Administrator, system, on).unwrap();
    set(Administrator, system, json!({})).unwrap();
    refused(set(Ann, system, json!({LABEL: "off"})), "administrator");
    assert!(is_on());
    set(Administrator, system, json!({LABEL: "off"})).unwrap();
    assert!(!is_on());
}

#[test]
fn a_label_that_would_have_no_effect_is_refused() {
    let cluster = Cluster::new();
    for (name, key, value, words) in [
        ("shop", "host-image", "true", "one of allowed, restricted"),
        (
            "shop",
            "default-pod-security",
            "baseline",
            "labels of the namespace kube-system",
        ),
        ("kube-system", "default-host-image", "off", "one of allowed"),
        ("kube-system", "pod-addresses", "no", "one of open, closed"),
        ("kube-system", "state-annotations", "no", "one of on, off"),
        (
            "kube-system",
            "default-pod-security",
            "basic",
            "one of privileged",
        ),
        (
            "kube-system",
            "default-podsecurity",
            "baseline",
            "the defaults are",
        ),
    ] {
        refused(
            cluster.label(Administrator, name, &format!("pontoon/{key}"), value),
            words,
        );
    }
}

#[test]
fn the_default_level_holds_where_a_namespace_has_no_label_but_not_in_kube_system() {
    let cluster = Cluster::with_defaults(&json!({
        "pontoon/default-pod-security": "baseline", "pontoon/default-pod-security-warn": "restricted",
    }));
    let mut spec = running("app");
    let plain = cluster.add(Ann, &holder("Pod", "plain", spec.clone()));
    assert!(plain.warnings[0].contains("would violate PodSecurity \"restricted:latest\""));
    spec["hostPID"] = true.into();
    let mut pod = holder("Pod", "a", spec);
    refused(
        cluster.create(Administrator, &pod),
        "This level is the cluster's default",
    );

    let enforce = "pod-security.kubernetes.io/enforce";
    cluster
        .label(Administrator, "shop", enforce, "privileged")
        .unwrap();
    cluster.add(Ann, &pod);
    let unlabelled = cluster.change(Administrator, &namespace("shop"), |shop| {
        shop["metadata"]["labels"] = json!({})
    });
    assert_eq!(unlabelled.unwrap().warnings[1], "a: host namespaces");

    pod["metadata"]["namespace"] = "kube-system".into();
    assert!(cluster.add(Administrator, &pod).warnings.is_empty());
}

#[test]
fn a_weak_default_for_warnings_does_not_hide_what_will_be_refused() {
    let cluster = Cluster::with_defaults(&json!({
        "pontoon/default-pod-security": "baseline", "pontoon/default-pod-security-warn": "privileged",
    }));
    let made = cluster.create(Administrator, &holder("Deployment", "a", running("host")));
    assert!(made.unwrap().warnings[0].contains("\"baseline:latest\""));
}

#[test]
fn pod_security_sees_the_pod_of_every_kind_that_runs_one() {
    let cluster = Cluster::with_defaults(&json!({"pontoon/default-pod-security-warn": "baseline"}));
    for kind in KINDS.into_iter().filter(|it| *it != "ControllerRevision") {
        let made = cluster.create(Ann, &holder(kind, "a", running("host")));
        let told = made.unwrap().warnings.concat();
        let words = r#"host image (container "main" must not use the image "host")"#;
        assert!(told.contains(words), "{kind}: {told}");
    }
}
