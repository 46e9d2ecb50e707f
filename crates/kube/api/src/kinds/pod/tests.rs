#![allow(clippy::unwrap_used)]

use crate::kind::{Kind, Part};
use crate::kinds::by_plural;
use crate::kinds::tests::refusals::{Written, causes, errors, warned_fields};
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

fn pods() -> &'static dyn Kind {
    by_plural("", "v1", "pods").unwrap()
}

fn body(spec: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "default"}, "spec": spec})
}

fn created(spec: Value) -> Value {
    pods().create(body(spec)).unwrap().object
}

/// Updates a stored pod with one field set otherwise.
fn update(stored: &Value, part: Part, pointer: &str, value: Value) -> Written {
    pods().update(stored.clone().set(pointer, value), stored, part)
}

#[track_caller]
fn assert_refused(written: Written, cause: &str) {
    assert_eq!(causes(written), [cause]);
}

#[test]
fn a_minimal_pod_gets_kubernetes_defaults() {
    let pod = created(json!({"containers": [{"name": "c", "image": "app:1"}]}));
    assert_eq!(
        pod["spec"],
        json!({"containers": [{"name": "c", "image": "app:1", "resources": {}, "imagePullPolicy": "IfNotPresent",
                "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File"}],
            "restartPolicy": "Always", "terminationGracePeriodSeconds": 30, "dnsPolicy": "ClusterFirst",
            "securityContext": {}, "schedulerName": "default-scheduler", "enableServiceLinks": true})
    );
    assert_eq!(
        pod["status"],
        json!({"phase": "Pending", "qosClass": "BestEffort"})
    );
    assert_eq!(pod["metadata"]["generation"], 1);
}

#[test]
fn a_deletion_cost_is_a_plain_number_of_32_bits() {
    let priced = |cost: &str| {
        let mut pod = body(json!({"containers": [{"name": "c", "image": "app:1"}]}));
        pod["metadata"]["annotations"] =
            json!({"controller.kubernetes.io/pod-deletion-cost": cost});
        pods().create(pod)
    };
    for cost in ["0", "-5", "2147483647"] {
        assert!(priced(cost).is_ok(), "{cost}");
    }
    for cost in ["cheap", "+5", "007", "2147483648", ""] {
        let field = "metadata.annotations[controller.kubernetes.io/pod-deletion-cost]";
        let expected = format!("FieldValueInvalid {field}");
        assert_eq!(causes(priced(cost)), [expected], "{cost}");
    }
}

#[test]
fn defaulting_is_idempotent_and_an_equal_update_changes_nothing() {
    let pod = created(
        json!({"containers": [{"name": "c", "image": "app", "ports": [{"containerPort": 80}],
            "livenessProbe": {"httpGet": {"port": "http"}}, "resources": {"limits": {"cpu": "0.5"}},
            "env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}]}],
        "volumes": [{"name": "a"}, {"name": "b", "configMap": {"name": "x"}}, {"name": "c", "hostPath": {"path": "/x"}}]}),
    );
    let again = pods().update(pod.clone(), &pod, Part::Main).unwrap().object;
    assert_eq!(again, pod);
    assert_eq!(
        pod["spec"]["containers"][0]["resources"]["requests"]["cpu"],
        "500m"
    );
    assert_eq!(
        pod["spec"]["volumes"][2]["hostPath"],
        json!({"path": "/x", "type": ""})
    );
}

#[test]
fn ports_of_the_hosts_network_are_the_hosts_in_pods_and_left_to_them_in_templates() {
    let spec = json!({"hostNetwork": true, "containers": [{"name": "c", "image": "a", "ports": [{"containerPort": 80}]}]});
    let port = |spec: &Value| spec["containers"][0]["ports"][0].clone();
    assert_eq!(port(&created(spec.clone())["spec"])["hostPort"], 80);
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": {"metadata": {"labels": {"a": "b"}}, "spec": spec}},
    });
    let kind = by_plural("apps", "v1", "deployments").unwrap();
    let made = kind.create(deployment).unwrap().object;
    assert_eq!(
        port(&made["spec"]["template"]["spec"]).get("hostPort"),
        None
    );
    let mut other = body(spec);
    other["spec"]["containers"][0]["ports"][0]["hostPort"] = json!(81);
    assert_refused(
        pods().create(other),
        "FieldValueInvalid spec.containers[0].ports[0].hostPort",
    );
}

#[test]
fn probable_mistakes_are_told_and_taken() {
    let spec = json!({
        "nodeSelector": {"beta.kubernetes.io/os": "linux"},
        "imagePullSecrets": [{}],
        "hostAliases": [{"ip": "10.0.0.1"}, {"ip": "10.0.0.1"}],
        "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}],
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "zone"}]}},
        "initContainers": [{"name": "i", "image": "a", "ports": [{"containerPort": 80}]}],
        "containers": [
            {"name": "c", "image": "a", "resources": {"limits": {"memory": "400m"}},
                "ports": [{"containerPort": 80, "name": "http"}],
                "env": [{"name": "A", "value": "1"}, {"name": "A", "value": "$(A)2"}, {"name": "A", "value": "3"}]},
            {"name": "d", "image": "a", "ports": [{"containerPort": 80}, {"containerPort": 81, "name": "http"}]},
        ],
    });
    let mut told = pods().create(body(spec)).unwrap().warnings;
    told.retain(|text| !text.contains("has no effect"));
    assert_eq!(
        told,
        [
            r#"spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use "kubernetes.io/os" instead"#,
            "spec.topologySpreadConstraints[0].labelSelector: a null labelSelector results in matching no pod",
            r#"spec.hostAliases[1].ip: duplicate ip "10.0.0.1""#,
            r#"spec.imagePullSecrets[0].name: invalid empty name """#,
            r#"spec.containers[0].env[2]: hides previous definition of "A""#,
            r#"spec.containers[0].resources.limits[memory]: fractional byte value "400m" is invalid, must be an integer"#,
            r#"spec.containers[0].resources.requests[memory]: fractional byte value "400m" is invalid, must be an integer"#,
            "spec.containers[1].ports[0]: duplicate port definition with spec.containers[0].ports[0]",
            r#"spec.containers[1].ports[1]: duplicate port name "http" with spec.containers[0].ports[0], services and probes that select ports by name will use spec.containers[0].ports[0]"#,
            "spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector: a null labelSelector results in matching no pod",
        ]
    );
}

#[test]
fn zero_values_that_kubernetes_leaves_out_are_the_same_as_none() {
    let plain = created(json!({"containers": [{"name": "c", "image": "app:1"}]}));
    let spelled = created(
        json!({"hostNetwork": false, "nodeName": "", "volumes": [], "nodeSelector": {}, "tolerations": null,
        "containers": [{"name": "c", "image": "app:1", "stdin": false, "env": [], "workingDir": "", "command": null}]}),
    );
    assert_eq!(plain, spelled);
}

#[test]
fn quality_of_service_follows_requests_and_limits() {
    let whole = json!({"limits": {"cpu": "1", "memory": "1Gi"}});
    for (resources, class) in [
        (json!({}), "BestEffort"),
        (json!({"requests": {"cpu": "1"}}), "Burstable"),
        (json!({"limits": {"cpu": "1"}}), "Burstable"),
        (whole.clone(), "Guaranteed"),
        (whole.set("/requests/cpu", "500m"), "Burstable"),
    ] {
        let pod =
            created(json!({"containers": [{"name": "c", "image": "a", "resources": resources}]}));
        assert_eq!(pod["status"]["qosClass"], class, "{resources}");
    }
}

#[test]
fn of_a_pods_spec_only_images_and_a_few_others_may_change() {
    let pod = created(json!({"containers": [{"name": "c", "image": "app:1"}]}));
    let change = |pointer: &str, value: Value| update(&pod, Part::Main, pointer, value);
    let changed = change("/spec/containers/0/image", json!("app:2"))
        .unwrap()
        .object;
    assert_eq!(changed["metadata"]["generation"], 2);
    let tolerations = json!([{"key": "a", "operator": "Exists"}]);
    let two = json!([{"name": "c", "image": "app:1"}, {"name": "d", "image": "app:1"}]);
    for (pointer, value, forbidden) in [
        ("/spec/activeDeadlineSeconds", json!(5), None),
        ("/spec/tolerations", tolerations, None),
        ("/spec/containers/0/args", json!(["x"]), Some("spec")),
        ("/spec/nodeName", json!("n"), Some("spec")),
        ("/spec/containers", two, Some("spec.containers")),
    ] {
        let expected = Vec::from_iter(forbidden.map(|it| format!("FieldValueForbidden {it}")));
        assert_eq!(causes(change(pointer, value)), expected, "{pointer}");
    }
}

#[test]
fn a_status_write_leaves_the_spec_and_a_spec_write_leaves_the_status() {
    let pod = created(json!({"containers": [{"name": "c", "image": "app:1"}]}));
    let mut body = pod.clone();
    body["status"]["phase"] = "Running".into();
    body["spec"]["containers"][0]["image"] = "other:1".into();
    let status = pods()
        .update(body.clone(), &pod, Part::Status)
        .unwrap()
        .object;
    assert_eq!(status["status"]["phase"], "Running");
    assert_eq!(status["spec"], pod["spec"]);
    assert_eq!(status["metadata"]["generation"], 1);
    let main = pods().update(body, &pod, Part::Main).unwrap().object;
    assert_eq!(main["status"], pod["status"]);
    assert_eq!(main["spec"]["containers"][0]["image"], "other:1");
}

#[test]
fn identity_is_carried_over_and_cannot_change() {
    let mut pod = created(json!({"containers": [{"name": "c", "image": "app:1"}]}));
    pod["metadata"]["uid"] = "u".into();
    pod["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z".into();
    let without = json!({"metadata": {"uid": null, "creationTimestamp": null}});
    let body = pod.clone().with(without);
    let same = pods().update(body.clone(), &pod, Part::Main);
    assert_eq!(same.unwrap().object, pod);
    let other = pods().update(body.set("/metadata/uid", "v"), &pod, Part::Main);
    assert_refused(other, "FieldValueInvalid metadata.uid");
}

#[test]
fn fields_without_effect_are_named() {
    let admitted = pods()
        .create(body(
            json!({"setHostnameAsFQDN": true, "hostPID": true, "volumes": [{"name": "v", "gitRepo": {"repository": "r"}}],
            "containers": [{"name": "c", "image": "a", "securityContext": {"privileged": true,
                "appArmorProfile": {"type": "RuntimeDefault"}, "seLinuxOptions": {"type": "spc_t"}}}]}),
        ))
        .unwrap();
    assert_eq!(
        warned_fields(&admitted.warnings),
        [
            "spec.setHostnameAsFQDN",
            "spec.containers[0].securityContext.seLinuxOptions",
            "spec.volumes[0].gitRepo"
        ]
    );
}

#[test]
fn a_host_port_that_nodes_do_not_open_gets_a_warning() {
    let ports = json!([
        {"containerPort": 1, "hostPort": 1, "protocol": "SCTP"},
        {"containerPort": 2, "hostPort": 2, "hostIP": "2001:db8::1"},
        {"containerPort": 3, "hostPort": 3, "hostIP": "::"},
        {"containerPort": 4, "protocol": "SCTP"},
    ]);
    for (host_network, count) in [(false, 2), (true, 0)] {
        let spec = json!({"hostNetwork": host_network, "containers": [{"name": "c", "image": "a", "ports": ports}]});
        let warnings = pods().create(body(spec)).unwrap().warnings;
        assert_eq!(warnings.len(), count, "{warnings:?}");
    }
}

#[test]
fn every_mistake_is_reported_at_once() {
    let found = causes(pods().create(body(json!({"restartPolicy": "Sometimes", "containers": [
        {"name": "A", "ports": [{"containerPort": 80, "hostPort": 1}, {"containerPort": 81, "hostPort": 1}]}],
        "volumes": [{"name": "v", "secret": {}}]}))));
    assert_eq!(
        found,
        [
            "FieldValueRequired spec.volumes[0].secret.secretName",
            "FieldValueInvalid spec.containers[0].name",
            "FieldValueRequired spec.containers[0].image",
            "FieldValueDuplicate spec.containers[0].ports[1].hostPort",
            "FieldValueNotSupported spec.restartPolicy",
        ]
    );
}

/// A pod with a field of its spec, or of its only container, set otherwise; and what is wrong with
/// it.
fn mistakes(pointer: &str, value: Value) -> Vec<String> {
    let sent =
        body(json!({"containers": [{"name": "c", "image": "app:1"}], "volumes": [{"name": "v"}]}));
    let pointer = match pointer.strip_prefix("/c/") {
        Some(rest) => format!("/spec/containers/0/{rest}"),
        None => format!("/spec{pointer}"),
    };
    errors(pods().create(sent.set(&pointer, value)))
}

#[test]
fn mistakes_are_told_in_kubernetes_words() {
    for (pointer, value, expected) in [
        (
            "/c/resources",
            json!({"requests": {"cpu": "-1"}}),
            r#"spec.containers[0].resources.requests[cpu]: Invalid value: "-1": must be greater than or equal to 0"#,
        ),
        (
            "/c/resources",
            json!({"requests": {"memory": "2Gi"}, "limits": {"memory": "1Gi"}}),
            r#"spec.containers[0].resources.requests: Invalid value: "2Gi": must be less than or equal to memory limit of 1Gi"#,
        ),
        (
            "/c/resources",
            json!({"requests": {"example.com/gpu": "1"}}),
            "spec.containers[0].resources.limits: Required value: Limit must be set for non overcommitable resources",
        ),
        (
            "/c/env",
            json!([{"name": "", "value": "x"}]),
            "spec.containers[0].env[0].name: Required value",
        ),
        (
            "/c/env",
            json!([{"name": "A", "value": "x", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}]),
            r#"spec.containers[0].env[0].valueFrom: Invalid value: "": may not be specified when `value` is not empty"#,
        ),
        (
            "/c/env",
            json!([{"name": "A", "valueFrom": {"resourceFieldRef": {"resource": "limits.gpu"}}}]),
            r#"spec.containers[0].env[0].valueFrom.resourceFieldRef.resource: Unsupported value: "limits.gpu": supported values: "limits.cpu", "limits.ephemeral-storage", "limits.memory", "requests.cpu", "requests.ephemeral-storage", "requests.memory""#,
        ),
        (
            "/c/env",
            json!([{"name": "A", "valueFrom": {"secretKeyRef": {"name": "s", "key": ""}}}]),
            "spec.containers[0].env[0].valueFrom.secretKeyRef.key: Required value",
        ),
        (
            "/c/envFrom",
            json!([{}]),
            r#"spec.containers[0].envFrom: Invalid value: "": must specify one of: `configMapRef` or `secretRef`"#,
        ),
        (
            "/c/livenessProbe",
            json!({}),
            "spec.containers[0].livenessProbe: Required value: must specify a handler type",
        ),
        (
            "/c/livenessProbe",
            json!({"exec": {"command": ["x"]}, "tcpSocket": {"port": 1}}),
            "spec.containers[0].livenessProbe.tcpSocket: Forbidden: may not specify more than 1 handler type",
        ),
        (
            "/c/readinessProbe",
            json!({"httpGet": {"port": 0}}),
            "spec.containers[0].readinessProbe.httpGet.port: Invalid value: 0: must be between 1 and 65535, inclusive",
        ),
        (
            "/c/readinessProbe",
            json!({"exec": {"command": ["x"]}, "periodSeconds": -1}),
            "spec.containers[0].readinessProbe.periodSeconds: Invalid value: -1: must be greater than or equal to 0",
        ),
        (
            "/c/lifecycle",
            json!({"preStop": {"sleep": {"seconds": 31}}}),
            "spec.containers[0].lifecycle.preStop.sleep: Invalid value: 31: must be non-negative and less than terminationGracePeriodSeconds (30)",
        ),
        (
            "/c/volumeMounts",
            json!([{"name": "v", "mountPath": "/v", "subPath": "../x"}]),
            r#"spec.containers[0].volumeMounts.subPath: Invalid value: "../x": must not contain '..'"#,
        ),
        (
            "/volumes",
            json!([{"name": "v", "emptyDir": {}, "hostPath": {"path": "/x"}}]),
            "spec.volumes[0].hostPath: Forbidden: may not specify more than 1 volume type",
        ),
        (
            "/volumes",
            json!([{"name": "v"}, {"name": "v"}]),
            r#"spec.volumes[1].name: Duplicate value: "v""#,
        ),
        (
            "/volumes",
            json!([{"name": "v", "configMap": {"name": "m", "defaultMode": 512}}]),
            "spec.volumes[0].configMap.defaultMode: Invalid value: 512: must be a number between 0 and 0777 (octal), both inclusive",
        ),
        (
            "/volumes",
            json!([{"name": "v", "configMap": {"name": "m", "items": [{"key": "k", "path": "/x"}]}}]),
            r#"spec.volumes[0].configMap.items[0].path: Invalid value: "/x": must be a relative path"#,
        ),
        (
            "/volumes",
            json!([{"name": "v", "hostPath": {"path": "/x", "type": "Door"}}]),
            r#"spec.volumes[0].hostPath.type: Unsupported value: "Door": supported values: "", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket""#,
        ),
        (
            "/affinity",
            json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "/a"}]}}),
            r#"spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey: Invalid value: "/a": prefix part must be non-empty"#,
        ),
        (
            "/tolerations",
            json!([{"operator": "Equal"}]),
            r#"spec.tolerations[0].operator: Invalid value: "Equal": operator must be Exists when `key` is empty, which means "match all values and all keys""#,
        ),
        (
            "/topologySpreadConstraints",
            json!([{"maxSkew": 0, "topologyKey": "a", "whenUnsatisfiable": "DoNotSchedule"}]),
            "spec.topologySpreadConstraints[0].maxSkew: Invalid value: 0: must be greater than zero",
        ),
        (
            "/dnsPolicy",
            json!("None"),
            "spec.dnsConfig: Required value: must provide `dnsConfig` when `dnsPolicy` is None",
        ),
        (
            "/hostname",
            json!("A"),
            "spec.hostname: Invalid value: \"A\": a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')",
        ),
        (
            "/securityContext",
            json!({"runAsUser": -1}),
            "spec.securityContext.runAsUser: Invalid value: -1: must be between 0 and 2147483647, inclusive",
        ),
        (
            "/hostAliases",
            json!([{"ip": "x"}]),
            r#"spec.hostAliases[0].ip: Invalid value: "x": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"#,
        ),
        (
            "/schedulingGates",
            json!([{"name": "a"}, {"name": "a"}]),
            r#"spec.schedulingGates[1]: Duplicate value: "a""#,
        ),
    ] {
        assert_eq!(mistakes(pointer, value), [expected], "{pointer}");
    }
}

#[test]
fn what_kubernetes_refuses_in_a_pod_is_refused() {
    let c = |more: Value| json!({"containers": [json!({"name": "c", "image": "a"}).with(more)]});
    let with = |more: Value| c(json!({})).with(more);
    for (spec, expected) in [
        (
            with(json!({"nodeName": "n", "schedulingGates": [{"name": "example.com/a"}]})),
            "FieldValueForbidden spec.nodeName",
        ),
        (
            with(json!({"securityContext": {"sysctls": [{"name": "Bad Name", "value": "1"}]}})),
            "FieldValueInvalid spec.securityContext.sysctls[0].name",
        ),
        (
            with(
                json!({"hostNetwork": true, "securityContext": {"sysctls": [{"name": "net.core.somaxconn", "value": "1"}]}}),
            ),
            "FieldValueInvalid spec.securityContext.sysctls[0].name",
        ),
        (
            with(json!({"hostnameOverride": "a", "setHostnameAsFQDN": true})),
            "FieldValueForbidden spec.hostnameOverride",
        ),
        (
            with(json!({"os": {"name": "windows"}, "hostPID": true})),
            "FieldValueForbidden spec.hostPID",
        ),
        (
            with(json!({"os": {"name": "plan9"}})),
            "FieldValueNotSupported spec.os",
        ),
        (
            with(
                json!({"topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "z", "whenUnsatisfiable": "ScheduleAnyway", "minDomains": 2}]}),
            ),
            "FieldValueInvalid spec.topologySpreadConstraints[0].minDomains",
        ),
        (
            with(
                json!({"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "z", "matchLabelKeys": ["a"]}]}}}),
            ),
            "FieldValueForbidden spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].matchLabelKeys",
        ),
        (
            with(json!({"ephemeralContainers": [{"name": "d", "image": "a"}]})),
            "FieldValueForbidden spec.ephemeralContainers",
        ),
        (
            c(
                json!({"restartPolicyRules": [{"action": "Restart", "exitCodes": {"operator": "In", "values": [1]}}]}),
            ),
            "FieldValueRequired spec.containers[0].restartPolicy",
        ),
        (
            c(json!({"resizePolicy": [{"resourceName": "disk", "restartPolicy": "NotRequired"}]})),
            "FieldValueNotSupported spec.containers[0].resizePolicy",
        ),
        (
            c(json!({"lifecycle": {"stopSignal": "SIGTERM"}})),
            "FieldValueForbidden spec.containers[0].lifecycle.stopSignal",
        ),
        (
            c(json!({"resources": {"limits": {"hugepages-2Mi": "4Mi"}}})),
            "FieldValueForbidden spec.containers[0].resources",
        ),
        (
            c(json!({"resources": {"limits": {"hugepages-2Mi": "3Mi", "cpu": "1"}}})),
            "FieldValueInvalid spec.containers[0].resources.limits[hugepages-2Mi] FieldValueInvalid spec.containers[0].resources.requests[hugepages-2Mi]",
        ),
        (
            c(
                json!({"env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "spec.replicas"}}}]}),
            ),
            "FieldValueInvalid spec.containers[0].env[0].valueFrom.fieldRef.fieldPath",
        ),
        (
            c(
                json!({"env": [{"name": "A", "valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "p", "key": "k"}}}]}),
            ),
            "FieldValueNotFound spec.containers[0].env[0].valueFrom.fileKeyRef.volumeName",
        ),
        (
            c(json!({"securityContext": {"procMount": "Unmasked"}})),
            "FieldValueInvalid spec.containers[0].securityContext.procMount",
        ),
    ] {
        assert_eq!(
            causes(pods().create(body(spec.clone()))).join(" "),
            expected,
            "{spec}"
        );
    }
}

#[test]
fn a_rule_that_came_later_does_not_seal_a_stored_pod() {
    let mut stored = created(json!({"containers": [{"name": "c", "image": "a"}]}));
    stored["spec"]["securityContext"]["sysctls"] = json!([{"name": "Bad Name", "value": "1"}]);
    update(&stored, Part::Main, "/metadata/labels/a", json!("b")).unwrap();
}

#[test]
fn a_gated_pod_says_so_and_may_only_become_choosier() {
    let stored = created(
        json!({"containers": [{"name": "c", "image": "a"}], "nodeSelector": {"a": "b"},
        "schedulingGates": [{"name": "example.com/a"}]}),
    );
    let condition = &stored["status"]["conditions"][0];
    assert_eq!(
        (&condition["type"], &condition["reason"]),
        (&json!("PodScheduled"), &json!("SchedulingGated"))
    );
    update(&stored, Part::Main, "/spec/nodeSelector/c", json!("d")).unwrap();
    let wider = update(&stored, Part::Main, "/spec/nodeSelector", json!({}));
    assert_refused(wider, "FieldValueInvalid spec.nodeSelector");
}

#[test]
fn an_init_container_is_resized_in_cpu_and_memory_only() {
    let init = json!({"name": "i", "image": "a", "resources": {"requests": {"cpu": "1"}}});
    let stored =
        created(json!({"initContainers": [init], "containers": [{"name": "c", "image": "a"}]}));
    let resize = |resource: &str| {
        let pointer = format!("/spec/initContainers/0/resources/requests/{resource}");
        update(&stored, Part::Resize, &pointer, json!("2"))
    };
    let done = resize("cpu").unwrap();
    let resized = &done.object["spec"]["initContainers"][0];
    assert_eq!(resized["resources"]["requests"]["cpu"], "2");
    assert_refused(
        resize("ephemeral-storage"),
        "FieldValueForbidden spec.initContainers[0]",
    );
}

#[test]
fn resources_change_through_resize_alone_and_within_their_quality() {
    let resources = json!({"requests": {"cpu": "100m"}, "limits": {"cpu": "200m"}});
    let stored =
        created(json!({"containers": [{"name": "c", "image": "a", "resources": resources}]}));
    let resize = |requests: Value| {
        let mut body = stored.clone();
        body["spec"]["containers"][0]["resources"]["requests"] = requests;
        body["spec"]["containers"][0]["image"] = "other".into();
        body["metadata"]["labels"] = json!({"a": "b"});
        pods().update(body, &stored, Part::Resize)
    };
    let done = resize(json!({"cpu": "150m"})).unwrap();
    let spec = &done.object["spec"]["containers"][0];
    assert_eq!(spec["resources"]["requests"]["cpu"], "150m");
    assert_eq!(
        (&spec["image"], &done.object["metadata"]["generation"]),
        (&json!("a"), &json!(2))
    );
    assert!(done.object["metadata"].get("labels").is_none());
    assert_eq!(done.warnings, [""; 0]);
    assert_refused(
        resize(json!({"cpu": "100m", "ephemeral-storage": "1Gi"})),
        "FieldValueForbidden spec",
    );
    let plain = created(json!({"containers": [{"name": "c", "image": "a"}]}));
    let pointer = "/spec/containers/0/resources/requests/cpu";
    let resized = update(&plain, Part::Resize, pointer, json!("1"));
    assert_refused(resized, "FieldValueInvalid spec");
}

#[test]
fn ephemeral_containers_come_and_stay() {
    let stored = created(json!({"containers": [{"name": "c", "image": "a"}]}));
    let add = |stored: &Value, list: Value| {
        let pointer = "/spec/ephemeralContainers";
        update(stored, Part::EphemeralContainers, pointer, list)
    };
    let debug = json!([{"name": "debug", "image": "busybox:1", "targetContainerName": "c"}]);
    let with = add(&stored, debug).unwrap().object;
    let container = &with["spec"]["ephemeralContainers"][0];
    assert_eq!(container["imagePullPolicy"], "IfNotPresent");
    assert_refused(
        add(&with, json!([])),
        "FieldValueForbidden spec.ephemeralContainers",
    );
    assert_eq!(
        causes(add(
            &stored,
            json!([{"name": "c", "image": "a", "targetContainerName": "x", "livenessProbe": {"tcpSocket": {"port": 1}}}])
        )),
        [
            "FieldValueDuplicate spec.ephemeralContainers[0].name",
            "FieldValueNotFound spec.ephemeralContainers[0].targetContainerName",
            "FieldValueForbidden spec.ephemeralContainers[0].livenessProbe",
        ]
    );
}

#[test]
fn addresses_in_a_status_agree_and_are_of_two_families() {
    let stored = created(json!({"containers": [{"name": "c", "image": "a"}]}));
    let report = |status: Value| {
        let body = stored.clone().with(json!({"status": status}));
        pods().update(body, &stored, Part::Status)
    };
    let done = report(json!({"podIP": "10.0.0.5"})).unwrap().object;
    assert_eq!(done["status"]["podIPs"], json!([{"ip": "10.0.0.5"}]));
    for (status, expected) in [
        (
            json!({"podIPs": [{"ip": "10.0.0.7"}, {"ip": "10.0.0.8"}]}),
            "FieldValueInvalid status.podIPs",
        ),
        (
            json!({"podIP": "nowhere"}),
            "FieldValueInvalid status.podIPs[0]",
        ),
        (
            json!({"qosClass": "Guaranteed"}),
            "FieldValueInvalid status.qosClass",
        ),
    ] {
        assert_refused(report(status), expected);
    }
}
