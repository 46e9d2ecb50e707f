//! Claims, volumes, and pods that need them.

use crate::world::{World, ago, looks_again, object, told, with_spec, written};
use pontoon_controllers::scheduling::Scheduling;
use pontoon_controllers::volumes::{AttachController, ClaimController, VolumeController};
use pontoon_controllers::{Controller as _, Intent};
use pontoon_fixtures::{Edit as _, pvc_volume};
use pontoon_state::Change;
use serde_json::{Value, json};

const DATA: &str = "persistentvolumeclaims/default/data";

fn claim(name: &str) -> Value {
    let metadata = json!({"finalizers": ["kubernetes.io/pvc-protection"]});
    let mut claim = object("v1", "PersistentVolumeClaim", name, metadata);
    claim["spec"] =
        json!({"storageClassName": "disk", "resources": {"requests": {"storage": "1Gi"}}});
    claim
}

fn volume(name: &str, size: &str, node: &str) -> Value {
    let term =
        json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
    json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
        "spec": {
            "storageClassName": "disk", "capacity": {"storage": size},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
        },
    })
}

/// The claim `data` and its local volume on node `b`.
fn bound(policy: &str) -> [Value; 2] {
    let (mut claim, mut volume) = (claim("data"), volume("v", "1Gi", "b"));
    claim["spec"]["volumeName"] = json!("v");
    claim["status"]["phase"] = json!("Bound");
    volume["metadata"]["finalizers"] = json!(["kubernetes.io/pv-protection", "pontoon/local-data"]);
    volume["spec"]["claimRef"] = json!({"namespace": "default", "name": "data", "uid": "data"});
    volume["spec"]["csi"] = json!({"driver": "local.pontoon", "volumeHandle": "v"});
    volume["spec"]["persistentVolumeReclaimPolicy"] = json!(policy);
    [claim, volume]
}

fn pod(name: &str, claims: &[&str]) -> Value {
    let volumes: Value = claims.iter().map(|it| pvc_volume(it)).collect();
    let spec = json!({"containers": [], "volumes": volumes});
    with_spec("v1", "Pod", name, spec)
}

fn with_nodes(objects: impl IntoIterator<Item = Value>) -> World {
    let status =
        json!({"allocatable": {"pods": "9"}, "conditions": [{"type": "Ready", "status": "True"}]});
    let node = |name| json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status});
    World::of(["a", "b", "c"].map(node).into_iter().chain(objects))
}

/// The node of each pod of a round, or why it has none.
fn round(scheduling: &mut Scheduling, world: &World) -> Vec<String> {
    scheduling.read_claims(&world.view);
    let placements = scheduling.round().into_iter();
    placements
        .map(|it| {
            it.node
                .map_or_else(|why| why.to_string(), |node| node.to_string())
        })
        .collect()
}

#[test]
fn a_claim_and_the_smallest_volume_that_fits_are_bound_in_one_plan() {
    let volumes = [("large", "9Gi"), ("right", "2Gi"), ("tiny", "1Mi")]
        .map(|(name, size)| volume(name, size, "a"));
    let plan = World::of(volumes.into_iter().chain([claim("data")])).plan(&ClaimController, DATA);
    assert_eq!(written(&plan, 0)["spec"]["volumeName"], "right");
    assert_eq!(written(&plan, 1)["spec"]["claimRef"]["uid"], "data");
}

#[test]
fn a_volume_is_deleted_with_its_claim_only_if_unused_and_its_policy_says_so() {
    let writes = |policy, node: Option<&str>| {
        let ([mut claim, volume], mut pod) = (bound(policy), pod("web", &["data"]));
        claim["metadata"]["deletionTimestamp"] = json!(ago(1));
        pod["spec"]["nodeName"] = json!(node);
        World::of([claim, volume, pod]).writes(&ClaimController, DATA)
    };
    let release = "update persistentvolumeclaims/data";
    assert_eq!(
        writes("Delete", None),
        [release, "delete persistentvolumes/v"]
    );
    assert_eq!(writes("Retain", None), [release]);
    assert!(writes("Delete", Some("b")).is_empty());
}

#[test]
fn a_volume_whose_claim_is_merely_missing_keeps_its_data() {
    let [_, mut volume] = bound("Delete");
    volume["status"]["phase"] = json!("Released");
    let plan = World::of([volume]).plan(&VolumeController, "persistentvolumes//v");
    assert!(plan.writes.is_empty());
    assert_eq!(plan.events[0].reason, "VolumeKept");
}

#[test]
fn the_former_volume_of_a_restored_claim_keeps_its_data_without_a_warning() {
    let [mut claim, mut volume] = bound("Delete");
    claim["spec"]["volumeName"] = json!("restored");
    volume["status"]["phase"] = json!("Released");
    let plan = World::of([claim, volume]).plan(&VolumeController, "persistentvolumes//v");
    assert!(plan.writes.is_empty() && plan.events.is_empty());
}

/// As `bound`, once the node has made the volume and somebody has deleted the claim.
fn deleted() -> [Value; 2] {
    let [mut claim, mut volume] = bound("Delete");
    claim["metadata"]["deletionTimestamp"] = json!(ago(1));
    volume["metadata"]["annotations"] = json!({"pontoon/bytes": "1073741824"});
    [claim, volume]
}

/// A volume on node `b` whose claim `data` went so many seconds ago.
fn kept(seconds: i64) -> Value {
    let [_, mut volume] = deleted();
    volume["metadata"]["labels"] = json!({"pontoon/node": "b"});
    volume["status"] =
        json!({"phase": "Released", "reason": "Kept", "lastPhaseTransitionTime": ago(seconds)});
    volume
}

const V: &str = "persistentvolumes//v";

#[test]
fn the_data_of_a_deleted_claim_is_kept_unless_it_is_ephemeral_or_its_class_says_no() {
    let fate = |change: &dyn Fn(&mut [Value; 2])| {
        let mut objects = deleted();
        change(&mut objects);
        told(&World::of(objects).plan(&ClaimController, DATA).writes[1])
    };
    let plan = World::of(deleted()).plan(&ClaimController, DATA);
    assert_eq!(written(&plan, 1)["status"]["reason"], "Kept");
    let no = json!({"keepDeleted": "false"});
    assert!(
        fate(&|it| it[1]["spec"]["csi"]["volumeAttributes"] = no.clone()).starts_with("delete")
    );
    for (name, verb) in [("web-0-scratch", "delete"), ("data-web-0", "update")] {
        let [mut claim, volume] = deleted();
        claim["metadata"]["name"] = json!(name);
        claim["metadata"]["uid"] = json!("data");
        claim["metadata"]["ownerReferences"] = json!([
            {"apiVersion": "v1", "kind": "Pod", "name": "web-0", "uid": "p", "controller": true}
        ]);
        let key = format!("persistentvolumeclaims/default/{name}");
        let writes = World::of([claim, volume]).writes(&ClaimController, &key);
        assert!(writes[1].starts_with(verb), "{name}: {writes:?}");
    }
}

#[test]
fn kept_data_survives_a_boot_with_a_clock_that_is_ahead() {
    let world = World::of([kept(70 * 86_400)]).led_for(86_000);
    let plan = world.plan(&VolumeController, V);
    assert_eq!((plan.writes.len(), looks_again(&plan)), (0, Some(400)));
}

#[test]
fn kept_data_goes_after_a_day_unless_somebody_retains_it() {
    let early = World::of([kept(86_000)]).plan(&VolumeController, V);
    assert_eq!((early.writes.len(), looks_again(&early)), (0, Some(400)));
    let late = World::of([kept(86_400)]);
    assert_eq!(
        late.writes(&VolumeController, V),
        ["delete persistentvolumes/v"]
    );
    let retained = late.changed("persistentvolumes", |it| {
        it["spec"]["persistentVolumeReclaimPolicy"] = json!("Retain")
    });
    let plan = retained.plan(&VolumeController, V);
    assert_eq!(written(&plan, 0)["status"]["reason"], Value::Null);
}

#[test]
fn only_a_claim_with_the_old_name_that_names_a_kept_volume_gets_it() {
    let again = |name: &str, volume: Option<&str>| {
        let mut claim = claim(name);
        claim["metadata"]["uid"] = json!("new");
        claim["spec"]["volumeName"] = json!(volume);
        let key = format!("persistentvolumeclaims/default/{name}");
        World::of([claim, kept(86_400)]).plan(&ClaimController, &key)
    };
    assert!(again("data", None).writes.is_empty());
    assert!(again("other", Some("v")).writes.is_empty());
    let plan = again("data", Some("v"));
    let [claim, volume] = [0, 1].map(|at| written(&plan, at).clone());
    assert_eq!(volume["spec"]["claimRef"]["uid"], "new");
    let plan = World::of([claim, volume]).plan(&VolumeController, V);
    let status = &written(&plan, 0)["status"];
    assert_eq!(
        (&status["phase"], &status["reason"]),
        (&json!("Bound"), &Value::Null)
    );
}

#[test]
fn a_released_volume_returns_only_to_the_namespace_that_had_it() {
    // The volume was released 100 seconds ago.
    for (noted, claim_uid, age_of_namespace, binds) in [
        (Some("shop"), Some("old"), 100, true),
        (Some("earlier"), Some("old"), 200, false),
        (Some("earlier"), None, 50, true),
        (Some("shop"), Some("forgotten"), 200, true),
        (None, Some("forgotten"), 200, false),
        (None, Some("old"), 101, true),
        (None, Some("old"), 100, false),
    ] {
        let metadata = json!({"name": "shop", "creationTimestamp": ago(age_of_namespace)});
        let shop = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
        let (mut claim, mut volume) = (claim("data"), kept(100));
        claim["metadata"]["namespace"] = json!("shop");
        claim["spec"]["volumeName"] = json!("v");
        volume["spec"]["claimRef"] = json!({"namespace": "shop", "name": "data", "uid": claim_uid});
        if let Some(uid) = noted {
            volume["metadata"]["annotations"]["pontoon/namespace-uid"] = json!(uid);
        }
        let world = World::of([shop, claim, volume]);
        let writes = world.writes(&ClaimController, "persistentvolumeclaims/shop/data");
        assert_eq!(
            !writes.is_empty(),
            binds,
            "{noted:?} {claim_uid:?} {age_of_namespace}"
        );
    }
}

#[test]
fn a_bound_local_volume_gets_the_uid_of_its_namespace() {
    let [claim, mut volume] = bound("Retain");
    volume["status"]["phase"] = json!("Bound");
    let plan = World::of([claim, volume]).plan(&VolumeController, V);
    let annotations = &written(&plan, 0)["metadata"]["annotations"];
    assert_eq!(annotations["pontoon/namespace-uid"], "default");
}

/// Nodes of which only `b` has room, for two and a half claims, and pods with a claim each.
fn small_disks(pods: &[&str], more: impl IntoIterator<Item = Value>) -> World {
    let mut class = storage_object("StorageClass", "disk", Value::Null);
    class["provisioner"] = json!("local.pontoon");
    let pods = pods
        .iter()
        .flat_map(|name| [claim(name), pod(name, &[name])]);
    with_nodes(pods.chain([class]).chain(more)).changed("nodes", |node| {
        let is_roomy = node["metadata"]["name"] == "b";
        node["metadata"]["labels"] = json!({"pontoon/local-volumes": "true"});
        node["status"]["capacity"] =
            json!({"pontoon/volume-space": if is_roomy { "2560Mi" } else { "100Mi" }});
    })
}

/// The node that each claim gets, then why the other pods wait. No reservation is written meanwhile.
fn selected(world: &World) -> (Vec<Value>, Vec<String>) {
    let (mut scheduling, mut refusals) = (Scheduling::new(&world.view, 1), Vec::new());
    let mut plan = pontoon_controllers::Plan::default();
    for _ in 0..5 {
        refusals.extend(round(&mut scheduling, world));
        while let Some((_, writes)) = scheduling.reservation(&world.view) {
            plan.writes.extend(writes);
        }
    }
    assert!(!scheduling.has_work());
    let annotations =
        (0..plan.writes.len()).map(|at| &written(&plan, at)["metadata"]["annotations"]);
    let nodes = annotations.map(|it| it["volume.kubernetes.io/selected-node"].clone());
    (nodes.collect(), refusals)
}

#[test]
fn claims_that_are_placed_at_once_share_the_disk_and_the_last_is_told_the_figures() {
    let (nodes, refusals) = selected(&small_disks(&["x", "y", "z"], []));
    assert_eq!(nodes, ["b", "b"]);
    let figures = "3 node(s) did not have enough free storage (the PVCs reserve 1Gi, and at most 512Mi is free";
    assert!(refusals.last().unwrap().contains(figures), "{refusals:?}");
}

/// Nodes that keep volumes, a pod with the claim `new`, and the claim `old` of the same group.
fn grouped(new: Value, old: Value) -> World {
    let mut class = storage_object("StorageClass", "disk", Value::Null);
    class["provisioner"] = json!("local.pontoon");
    let claims = [("new", new), ("old", old)].map(|(name, annotations)| {
        let mut claim = claim(name);
        claim["metadata"]["labels"] = json!({"pontoon/volume-group": "shop"});
        claim["metadata"]["annotations"] = annotations;
        claim
    });
    with_nodes(claims.into_iter().chain([class, pod("web", &["new"])])).changed("nodes", |node| {
        let name = node["metadata"]["name"].clone();
        node["metadata"]["labels"] =
            json!({"pontoon/local-volumes": "true", "kubernetes.io/hostname": name});
    })
}

#[test]
fn a_new_volume_joins_its_group_unless_that_node_is_closed() {
    for node in ["a", "b", "c"] {
        let chosen = json!({"volume.kubernetes.io/selected-node": node});
        let world = grouped(json!({"pontoon/first-node": "a"}), chosen);
        assert_eq!(selected(&world).0, [node]);
        let world = world.changed("nodes", |it| {
            it["spec"]["unschedulable"] = json!(it["metadata"]["name"] == node);
        });
        let (nodes, _) = selected(&world);
        assert!(nodes.len() == 1 && nodes[0] != node, "{nodes:?}");
    }
}

#[test]
fn the_first_volume_of_a_group_is_reserved_only_while_no_other_is() {
    for node in ["a", "b", "c"] {
        let world = grouped(json!({"pontoon/first-node": node}), json!({}));
        let mut scheduling = Scheduling::new(&world.view, 1);
        assert!(round(&mut scheduling, &world).is_empty());
        let (_, writes) = scheduling.reservation(&world.view).unwrap();
        assert!(matches!(&writes[1], Intent::Unchanged(it) if &*it.key.name == "old"));
        let mut plan = pontoon_controllers::Plan::default();
        plan.writes.extend(writes);
        let annotations = &written(&plan, 0)["metadata"]["annotations"];
        assert_eq!(annotations["volume.kubernetes.io/selected-node"], node);
    }
}

#[test]
fn kept_data_takes_room() {
    let (nodes, refusals) = selected(&small_disks(&["x", "y"], [kept(1)]));
    assert_eq!(nodes, ["b"]);
    assert!(refusals.last().unwrap().contains("delete Released volumes"));
}

#[test]
fn pods_follow_their_volume_and_only_one_of_a_round_gets_an_exclusive_claim() {
    let [mut claim, volume] = bound("Delete");
    claim["spec"]["accessModes"] = json!(["ReadWriteOncePod"]);
    let world = with_nodes([claim, volume, pod("one", &["data"]), pod("two", &["data"])]);
    let mut scheduling = Scheduling::new(&world.view, 1);
    assert_eq!(round(&mut scheduling, &world), ["b"]);
    assert!(round(&mut scheduling, &world)[0].contains("another pod uses it"));
    assert!(!scheduling.has_work());
}

#[test]
fn the_volume_that_a_claim_has_moved_from_is_deleted_after_a_day() {
    let [mut claim, mut volume] = bound("Delete");
    claim["spec"]["volumeName"] = json!("copy");
    volume["status"] =
        json!({"phase": "Released", "reason": "Kept", "lastPhaseTransitionTime": ago(90_000)});
    let writes = World::of([claim, volume]).writes(&VolumeController, "persistentvolumes//v");
    assert_eq!(writes, ["delete persistentvolumes/v"]);
}

#[test]
fn a_pod_waits_during_the_last_pass_of_a_move() {
    for (stage, said) in [("Copying", "b"), ("Stopped", "is moving to another volume")] {
        let [mut claim, volume] = bound("Delete");
        claim["status"]["conditions"] =
            json!([{"type": "Moving", "status": "True", "reason": stage}]);
        let world = with_nodes([claim, volume, pod("one", &["data"])]);
        let found = round(&mut Scheduling::new(&world.view, 1), &world).remove(0);
        assert!(
            found == said || found.contains(&format!("\" {said}")),
            "{found}"
        );
    }
}

#[test]
fn a_pod_with_two_open_claims_reserves_two_volumes_of_one_node_before_it_is_bound() {
    let class = late_class("kubernetes.io/no-provisioner");
    let volumes = ["a1", "b1", "c1", "c2"].map(|name| volume(name, "1Gi", &name[..1]));
    let rest = [class, claim("x"), claim("y"), pod("web", &["x", "y"])];
    let world = with_nodes(volumes.into_iter().chain(rest));
    let mut scheduling = Scheduling::new(&world.view, 1);
    assert!(round(&mut scheduling, &world).is_empty());
    let (_, writes) = scheduling.reservation(&world.view).unwrap();
    let mut writes: Vec<String> = writes.iter().map(told).collect();
    writes.sort();
    assert_eq!(
        writes[2..],
        ["update persistentvolumes/c1", "update persistentvolumes/c2"]
    );
}

/// A claim and its volume of a CSI driver, both with this name, and a pod with the claim.
fn disk(name: &str, handle: &str, mode: &str, node: Option<&str>) -> [Value; 3] {
    let (mut claim, mut volume, mut pod) =
        (claim(name), volume(name, "1Gi", ""), pod(name, &[name]));
    claim["spec"]["volumeName"] = json!(name);
    claim["status"]["phase"] = json!("Bound");
    volume["spec"] = json!({
        "accessModes": [mode], "csi": {"driver": "disks", "volumeHandle": handle},
        "claimRef": {"namespace": "default", "name": name, "uid": name},
    });
    pod["spec"]["nodeName"] = json!(node);
    [claim, volume, pod]
}

fn storage_object(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "storage.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// The class `disk`, whose claims wait for their first pod.
fn late_class(provisioner: &str) -> Value {
    let fields = json!({"provisioner": provisioner, "volumeBindingMode": "WaitForFirstConsumer"});
    pontoon_fixtures::object("storage.k8s.io/v1", "StorageClass", "disk").with(fields)
}

fn attachment_on_a() -> Value {
    let world = with_nodes(disk("v", "h", "ReadWriteOnce", Some("a")));
    written(&world.plan(&AttachController, "persistentvolumes//v"), 0).clone()
}

#[test]
fn a_disk_for_one_node_is_not_attached_to_a_second_even_under_another_name() {
    for (name, mode, attaches) in [
        ("v", "ReadWriteOnce", false),
        ("alias", "ReadWriteOnce", false),
        ("v", "ReadWriteMany", true),
    ] {
        let world = with_nodes(
            disk(name, "h", mode, Some("b"))
                .into_iter()
                .chain([attachment_on_a()]),
        );
        let plan = world.plan(&AttachController, &format!("persistentvolumes//{name}"));
        assert_eq!(
            (!plan.writes.is_empty(), plan.events.is_empty()),
            (attaches, attaches),
            "{name} {mode}"
        );
    }
}

#[test]
fn a_disk_is_detached_when_its_node_has_unmounted_it_or_is_out_of_service() {
    let name = attachment_on_a()["metadata"]["name"].take();
    let key = format!(
        "volumeattachments.storage.k8s.io//{}",
        name.as_str().unwrap()
    );
    let unused = with_nodes([attachment_on_a()]);
    assert_eq!(
        unused.writes(&AttachController, &key)[1],
        "if unchanged nodes/a"
    );
    let mounted = unused
        .changed("nodes", |node| {
            node["status"]["volumesInUse"] = json!(["kubernetes.io/csi/disks^h"])
        })
        .silent("a", 86_400);
    assert!(mounted.writes(&AttachController, &key).is_empty());
    let taint = json!({"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"});
    let fenced = mounted.changed("nodes", |node| node["spec"]["taints"] = json!([taint]));
    assert!(fenced.writes(&AttachController, &key)[0].starts_with("delete"));
}

#[test]
fn a_node_gets_no_more_volumes_than_its_driver_allows() {
    let limits = [("a", 0), ("b", 2), ("c", 1)].map(|(node, count)| {
        let driver = json!({"name": "disks", "nodeID": node, "allocatable": {"count": count}});
        storage_object("CSINode", node, json!({"drivers": [driver]}))
    });
    let disks = [("w", Some("c")), ("x", None), ("y", None), ("z", None)]
        .map(|(name, node)| disk(name, name, "ReadWriteOnce", node));
    let world = with_nodes(disks.into_iter().flatten().chain(limits));
    let mut scheduling = Scheduling::new(&world.view, 1);
    let results: Vec<String> = (0..4)
        .flat_map(|_| round(&mut scheduling, &world))
        .collect();
    assert_eq!(results[..2], ["b", "b"]);
    assert!(
        results[2].contains("3 node(s) exceed max volume count"),
        "{results:?}"
    );
    assert!(!scheduling.has_work());
}

#[test]
fn a_new_volume_is_planned_where_its_driver_has_room() {
    let class = late_class("disks");
    let driver = storage_object("CSIDriver", "disks", json!({"storageCapacity": true}));
    for roomy in ["a", "b"] {
        let capacities = ["a", "b"].map(|zone| {
            let mut capacity = object("storage.k8s.io/v1", "CSIStorageCapacity", zone, json!({}));
            capacity["storageClassName"] = json!("disk");
            capacity["nodeTopology"] = json!({"matchLabels": {"zone": zone}});
            capacity["capacity"] = json!(if zone == roomy { "1Gi" } else { "1Mi" });
            capacity
        });
        let rest = [
            class.clone(),
            driver.clone(),
            claim("x"),
            pod("web", &["x"]),
        ];
        let world = with_nodes(capacities.into_iter().chain(rest)).changed("nodes", |node| {
            node["metadata"]["labels"] = json!({"zone": node["metadata"]["name"]})
        });
        let mut scheduling = Scheduling::new(&world.view, 1);
        round(&mut scheduling, &world);
        let (_, writes) = scheduling.reservation(&world.view).unwrap();
        let plan = pontoon_controllers::Plan {
            writes,
            ..Default::default()
        };
        assert_eq!(
            written(&plan, 0)["metadata"]["annotations"]["volume.kubernetes.io/selected-node"],
            roomy
        );
    }
}

#[test]
fn labels_that_read_like_a_status_neither_hide_a_volume_nor_a_claim() {
    let labels = json!({"phase": "Bound", "claimRef": "none"});
    let (mut claim, mut volume) = (claim("data"), volume("v", "1Gi", "a"));
    claim["metadata"]["labels"] = labels.clone();
    volume["metadata"]["labels"] = labels;
    let world = World::of([claim, volume]);
    let plan = world.plan(&ClaimController, DATA);
    assert_eq!(written(&plan, 0)["spec"]["volumeName"], "v");
    let (before, after) = (None, world.stored(V));
    let (change, mut woken) = (Change { before, after }, Vec::new());
    ClaimController.wakes(&change, &world.view, &mut |key| woken.push(key.to_string()));
    assert_eq!(woken, [DATA]);
}

#[test]
fn a_claim_is_bound_only_after_its_volume() {
    for (phase, waits) in [("Available", true), ("Bound", false)] {
        let [mut claim, mut volume] = bound("Retain");
        claim["metadata"]["annotations"] = json!({"pv.kubernetes.io/bind-completed": "yes"});
        claim["status"]["phase"] = json!("Pending");
        volume["status"]["phase"] = json!(phase);
        let plan = World::of([claim, volume]).plan(&ClaimController, DATA);
        assert_eq!(plan.writes.is_empty(), waits, "{phase}");
    }
}

#[test]
fn a_reserved_volume_keeps_its_phase_and_is_looked_at_again() {
    for phase in ["Available", "Pending"] {
        let mut volume = volume("v", "1Gi", "a");
        volume["metadata"]["finalizers"] = json!(["kubernetes.io/pv-protection"]);
        volume["spec"]["claimRef"] = json!({"namespace": "default", "name": "data", "uid": "data"});
        volume["status"]["phase"] = json!(phase);
        let plan = World::of([claim("data"), volume]).plan(&VolumeController, V);
        assert_eq!(
            (plan.writes.len(), looks_again(&plan)),
            (0, Some(15)),
            "{phase}"
        );
    }
}

/// A volume as the API creates it.
fn new_volume() -> Value {
    volume("v", "1Gi", "b").set("/status/phase", "Pending")
}

#[test]
fn a_claim_waits_for_a_pending_volume_until_that_is_available_or_taken() {
    let world = || World::of([claim("data"), new_volume(), volume("large", "9Gi", "a")]);
    assert!(world().writes(&ClaimController, DATA).is_empty());
    let (mut available, mut taken) = (new_volume(), new_volume());
    available["status"]["phase"] = json!("Available");
    taken["spec"]["claimRef"] = json!({"namespace": "default", "name": "other"});
    for (changed, chosen) in [(available, "v"), (taken, "large")] {
        let later = World::of([claim("data"), changed, volume("large", "9Gi", "a")]);
        let change = Change {
            before: world().stored(V),
            after: later.stored(V),
        };
        let mut is_woken = false;
        ClaimController.wakes(&change, &later.view, &mut |key| {
            is_woken |= &*key.name == "data"
        });
        assert!(is_woken, "{chosen}");
        let plan = later.plan(&ClaimController, DATA);
        assert_eq!(written(&plan, 0)["spec"]["volumeName"], chosen);
    }
}

#[test]
fn the_scheduler_neither_reserves_a_pending_volume_nor_orders_another() {
    let (nodes, refusals) = selected(&small_disks(&["x"], [new_volume()]));
    assert!(nodes.is_empty(), "{nodes:?}");
    assert!(refusals[0].contains("become Available"), "{refusals:?}");
}
