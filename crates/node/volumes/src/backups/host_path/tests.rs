#![allow(clippy::unwrap_used)]

use super::*;
use crate::ports::fake::OnePod;
use pontoon_types::name::NodeName;
use pontoon_wire::internal::node::v1::HostPathOrder;
use serde_json::json;

/// A running pod of `shop` that includes this path.
fn including(path: String) -> OnePod {
    OnePod::new(
        json!({"metadata": {"annotations": {host_paths::INCLUDE: "*"}}, "spec": {
            "containers": [{"name": "db", "volumeMounts": [{"name": "v", "mountPath": "/data"}]}],
            "volumes": [{"name": "v", "hostPath": {"path": path}}],
        }}),
    )
}

/// A node with the file `db/row`, and `link`, which leads to `db`.
fn node(root: &Path) -> (Config, impl Fn(&str) -> String + use<>) {
    let root = root.canonicalize().unwrap();
    for name in [
        "pontoon/agent",
        "db/inner",
        "empty",
        "used",
        "disk/lost+found",
    ] {
        fs::create_dir_all(root.join(name)).unwrap();
    }
    fs::write(root.join("db/row"), "present").unwrap();
    std::os::unix::fs::symlink("db", root.join("link")).unwrap();
    let config = Config {
        node: NodeName::new("n1"),
        directory: root.join("pontoon/agent"),
        kubelet_dir: None,
        thresholds: "nodefs.available<1Mi".parse().unwrap(),
        epoch_file: None,
        is_hollow: false,
        world: pontoon_world::World::real(),
    };
    (config, move |name: &str| {
        root.join(name).display().to_string()
    })
}

#[test]
fn only_a_directory_that_a_pod_includes_is_read_and_no_link_is_followed() {
    let root = tempfile::tempdir().unwrap();
    let (config, at) = node(root.path());
    let open = |namespace, name| borrow(&config, &including(at(name)), namespace, &at(name));
    assert!(matches!(open("other", "db"), Err(PathError::NotMounted)));
    assert!(matches!(open("shop", "link"), Err(PathError::Link(_))));
    assert!(matches!(
        open("shop", "link/inner"),
        Err(PathError::Link(_))
    ));
    assert!(matches!(
        open("shop", "pontoon/server"),
        Err(PathError::Own(_))
    ));
    assert!(matches!(open("shop", "db/row"), Ok(None)));
    let (source, _open) = open("shop", "db").unwrap().unwrap();
    assert!(source.is_writable_by(&including(at("db/inner")).objects()));
    fs::rename(at("db"), at("moved")).unwrap();
    assert!(source.data.join("row").exists());
}

#[test]
fn a_restore_replaces_nothing_and_a_failed_one_leaves_nothing() {
    let root = tempfile::tempdir().unwrap();
    let (config, at) = node(root.path());
    let pods: &dyn Workloads = &including(at("used"));
    let run = |name: &str, end: Result<(), JobError>| {
        let order = HostPathOrder {
            path: at(name),
            is_nested: false,
        };
        restore::run((&config, pods), &order, 0, |data| {
            fs::write(data.join("row"), "saved")?;
            end
        })
    };
    for name in ["new/db", "empty", "disk"] {
        let before = occupancy(at(name).as_ref());
        assert!(run(name, Err(JobError::Stopped)).is_err());
        assert_eq!(occupancy(at(name).as_ref()), before);
        run(name, Ok(())).unwrap();
        assert_eq!(fs::read(at(name) + "/row").unwrap(), b"saved");
        assert_eq!(occupancy(at(name).as_ref()), Occupancy::Occupied);
    }
    for name in ["db", "db/row", "link/inner", "pontoon/new", "used"] {
        assert!(run(name, Ok(())).is_err(), "{name}");
    }
    assert_eq!(fs::read(at("db/row")).unwrap(), b"present");
}
