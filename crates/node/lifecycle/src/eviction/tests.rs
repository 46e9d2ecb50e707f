#![allow(clippy::unwrap_used)]
use super::storage::{Files, Written, is_limited};
use super::*;
use serde_json::{Value, json};

const MI: u64 = 1 << 20;

fn pod(spec: Value) -> Pod {
    serde_json::from_value(json!({"spec": spec})).unwrap()
}

/// What each victim used, in the order in which they go.
fn order(resource: Resource, pods: &[(i32, &str, u64)]) -> Vec<u64> {
    let make = |&(priority, request, used): &(i32, &str, u64)| {
        let container = json!({"name": "a", "resources": {"requests": {"memory": request}}});
        (
            pod(json!({"priority": priority, "containers": [container]})),
            used,
        )
    };
    let mut pods: Vec<_> = pods.iter().map(make).collect();
    let level = Level {
        resource,
        available: 0,
        threshold: 1,
    };
    std::iter::from_fn(|| {
        let (index, _) = level.victim(pods.iter().map(|(pod, used)| (pod, *used)))?;
        Some(pods.remove(index).1)
    })
    .collect()
}

#[test]
fn pods_go_by_excess_then_priority_then_use_and_critical_ones_stay() {
    let pods = [
        (-5, "100", 100),
        (9, "0", 900),
        (0, "50", 60),
        (0, "0", 20),
        (CRITICAL_PRIORITY, "0", 999),
    ];
    assert_eq!(order(Resource::Memory, &pods), [20, 60, 900, 100]);
    assert_eq!(order(Resource::Pids, &pods), [100, 60, 20, 900]);
}

#[test]
fn a_pod_that_would_free_no_disk_stays() {
    assert_eq!(order(Resource::Disk, &[(0, "0", 8192), (9, "0", MI)]), [MI]);
}

#[test]
fn by_default_a_large_disk_may_be_mostly_used() {
    let level = |size, free| Thresholds::default().level(Signal::NODE_FS[0], size * MI, free * MI);
    assert!(!level(1_000_000, 4000).is_low());
    assert!(level(1_000_000, 2500).is_low() && !level(1_000_000, 2500).is_short());
    assert!(level(1000, 99).is_short() && !level(1000, 100).is_short());
    assert!(!level(0, 0).is_low());
}

#[test]
fn thresholds_are_amounts_or_shares_and_mistakes_are_refused() {
    let read = |text: &str| {
        text.parse()
            .map(|set: Thresholds| set.level(Signal::MEMORY, 1000 * MI, 0).threshold / MI)
    };
    for (value, wanted) in [("300Mi", 300), ("7.5%", 75), ("0", 0), ("100%", 0)] {
        assert_eq!(
            read(&format!("pid.available<1, memory.available<{value}")),
            Ok(wanted)
        );
    }
    assert_eq!(read("pid.available<1"), Ok(100));
    for wrong in ["", "<", "<-1", "<101%", "<1GB", "<100m", "=1", "s<1"] {
        assert!(
            read(&format!("memory.available{wrong}")).is_err(),
            "{wrong}"
        );
    }
}

#[test]
fn each_limit_on_files_is_named() {
    let container =
        |name| json!({"name": name, "resources": {"limits": {"ephemeral-storage": "4Mi"}}});
    let mut pod = pod(
        json!({"initContainers": [container("first")], "containers": [container("a"), container("b")],
        "volumes": [{"name": "a", "emptyDir": {"sizeLimit": "5Mi"}}]}),
    );
    let excess = |sizes: [u64; 3]| {
        let [volumes, logs, layers] = sizes.map(|it| {
            [(
                "a".to_owned(),
                Files {
                    bytes: it * MI,
                    ..Files::default()
                },
            )]
            .into()
        });
        Written {
            volumes,
            logs,
            layers,
            ..Written::default()
        }
        .excess(&pod)
        .unwrap_or_default()
    };
    assert_eq!(excess([4, 2, 2]), "");
    assert!(excess([6, 0, 0]).contains("volume \"a\" exceeds the limit \"5Mi\""));
    assert!(excess([5, 2, 2]).contains("total limit of containers 8Mi"));
    assert!(excess([0, 3, 2]).starts_with("Container a exceeded"));
    assert!(is_limited(&pod));
    pod.spec.as_mut().unwrap().priority = Some(CRITICAL_PRIORITY);
    assert!(!is_limited(&pod));
}
