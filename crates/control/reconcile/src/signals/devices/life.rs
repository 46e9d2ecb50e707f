//! Claims from their making to their end, and beside the scheduler's other rules.

use super::*;

#[test]
fn a_pod_gets_a_claim_from_its_template_and_gives_the_device_back_when_it_ends() {
    let mut rack = Rack::new();
    rack.offer("a", json!([{"name": "x"}]));
    for name in ["p", "q"] {
        rack.pod(
            name,
            "",
            json!({"resourceClaims": [{"name": "e", "resourceClaimTemplateName": "t"}]}),
        );
    }
    says(&rack.fate("p"), "resourceclaimtemplate \"t\" not found");
    let template = json!({"spec": {"spec": {"devices": any_device()}}});
    rack.cluster
        .add(VERSION, "ResourceClaimTemplate", "default/t", template);
    assert_eq!(rack.fate("p"), "a");
    says(
        &rack.fate("q"),
        "1 node(s) had too few free devices for request \"r\"",
    );
    let pod = rack.cluster.at("pods/default/p").unwrap().value().unwrap();
    let name = pod["status"]["resourceClaimStatuses"][0]["resourceClaimName"]
        .as_str()
        .unwrap();
    let claim = rack.stored(name);
    assert_eq!(
        claim["metadata"]["resourceVersion"],
        pod["metadata"]["resourceVersion"]
    );
    assert_eq!(
        claim["status"]["reservedFor"][0]["uid"],
        pod["metadata"]["uid"]
    );
    rack.cluster.edit_one("pods/default/p", Part::Status, |it| {
        it["status"]["phase"] = json!("Succeeded")
    });
    assert_eq!(rack.stored(name), Value::Null);
    assert_eq!(rack.fate("q"), "a");
}

#[test]
fn a_shared_claim_draws_pods_to_its_node_and_outlasts_its_deletion_until_the_last_has_gone() {
    let mut rack = Rack::new();
    rack.offer("a", json!([{"name": "x"}, {"name": "y"}]));
    rack.pod("direct", "p", json!({"nodeName": "a"}));
    rack.pod("q", "p", json!({}));
    says(&rack.fate("q"), "resourceclaim \"p\" not found");
    assert_eq!([rack.ask("p", any_device()), rack.fate("q")], ["a x", "a"]);
    rack.pod("far", "p", json!({"nodeSelector": {"rack": "b"}}));
    says(&rack.fate("far"), "didn't reach the devices");
    let claim = rack.cluster.pick(CLAIMS, 0).unwrap();
    rack.cluster.carry_out(vec![deletion(claim)]);
    says(&rack.fate("far"), "is being deleted");
    for pod in ["p", "q", "direct"] {
        assert_eq!(results(&rack.stored("p")).len(), 1, "{pod}");
        rack.cluster.drop_object(&format!("pods/default/{pod}"));
    }
    assert_eq!(rack.stored("p"), Value::Null);
}

#[test]
fn a_taint_evicts_and_repels_those_who_do_not_tolerate_it() {
    let mut rack = Rack::new();
    rack.offer(
        "a",
        json!([{"name": "x", "allowMultipleAllocations": true}]),
    );
    let tolerant = |seconds: Option<u8>| {
        one(json!({"tolerations": [{"key": "hot", "tolerationSeconds": seconds}]}))
    };
    for (name, devices) in [
        ("p", any_device()),
        ("q", tolerant(Some(9))),
        ("r", tolerant(None)),
    ] {
        assert_eq!(rack.ask(name, devices), "a x");
    }
    rack.cluster
        .edit_one(&format!("{SLICES}//a"), Part::Main, |it| {
            it["spec"]["devices"][0]["taints"] = json!([{"key": "hot", "effect": "NoExecute"}]);
        });
    let evicted = |it: &Cluster| {
        ["p", "q", "r"].map(|pod| it.says(&format!("pods/default/{pod}"), "DeletionByDeviceTaint"))
    };
    assert_eq!(evicted(&rack.cluster), [true, false, false]);
    says(&rack.ask("s", any_device()), "untolerated taint");
    assert_eq!(rack.ask("t", tolerant(None)), "a x");
    rack.cluster.pass(9);
    assert_eq!(evicted(&rack.cluster), [true, true, false]);
}

#[test]
fn a_pod_displaces_others_only_where_its_devices_are_free() {
    let mut rack = Rack::new();
    rack.cluster.add(
        "scheduling.k8s.io/v1",
        "PriorityClass",
        "high",
        json!({"value": 9}),
    );
    let large = json!([{"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]);
    for node in ["a", "b"] {
        rack.pod(
            node,
            "",
            json!({"nodeName": node, "containers": large, "resourceClaims": null}),
        );
    }
    rack.claim("p", any_device());
    rack.pod(
        "p",
        "p",
        json!({"priorityClassName": "high", "containers": large}),
    );
    let displaced = |rack: &mut Rack| {
        rack.run();
        ["a", "b"].map(|it| {
            rack.cluster
                .says(&format!("pods/default/{it}"), "Preempted")
        })
    };
    assert_eq!(displaced(&mut rack), [false, false]);
    rack.offer("b", json!([{"name": "x"}]));
    assert_eq!(displaced(&mut rack), [false, true]);
    rack.cluster.drop_object("pods/default/b");
    assert_eq!(rack.fate("p"), "b x");
}

#[test]
fn a_pod_keeps_its_device_while_its_volume_is_made() {
    let mut rack = Rack::new();
    rack.offer("b", json!([{"name": "x"}]));
    let class = json!({"provisioner": "v.test", "volumeBindingMode": "WaitForFirstConsumer"});
    rack.cluster
        .add("storage.k8s.io/v1", "StorageClass", "slow", class);
    let (modes, size) = (["ReadWriteOnce"], json!({"storage": "1Gi"}));
    let spec =
        json!({"storageClassName": "slow", "accessModes": modes, "resources": {"requests": size}});
    rack.cluster
        .add_spec("v1", "PersistentVolumeClaim", "default/v", spec);
    rack.claim("p", any_device());
    rack.pod(
        "p",
        "p",
        json!({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "v"}}]}),
    );
    rack.run();
    assert!(
        rack.cluster
            .says("persistentvolumeclaims/default/v", "selected-node\":\"b\"")
    );
    says(&rack.ask("q", any_device()), "too few free");
    let spec = json!({
        "storageClassName": "slow", "accessModes": modes, "capacity": size,
        "csi": {"driver": "v.test", "volumeHandle": "v"}, "claimRef": {"namespace": "default", "name": "v"},
    });
    rack.cluster.add_spec("v1", "PersistentVolume", "v", spec);
    assert_eq!(rack.fate("p"), "b x");
}

#[test]
fn a_waiting_pod_gets_a_condition_with_its_generation_unless_its_claim_is_yet_to_be_made() {
    for (field, expected) in [
        ("resourceClaimName", Some(json!(1))),
        ("resourceClaimTemplateName", None),
    ] {
        let mut rack = Rack::new();
        rack.pod(
            "p",
            "",
            json!({"resourceClaims": [{"name": "e", field: "missing"}]}),
        );
        rack.observe();
        rack.scheduling.read_claims(&rack.seen);
        let placement = rack.scheduling.round().remove(0);
        let (write, event) =
            crate::placing::intent(&placement, &rack.seen, &rack.cluster.world).unwrap();
        says(&event.message, "not found");
        let generation = write.map(|write| match write {
            Intent::Condition { condition, .. } => condition["observedGeneration"].clone(),
            _ => panic!("the pod is placed"),
        });
        assert_eq!(generation, expected);
    }
}
