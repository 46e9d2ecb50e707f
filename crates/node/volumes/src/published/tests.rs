#![allow(clippy::unwrap_used)]
use super::*;
use pontoon_fixtures::typed;
use serde_json::json;

const CLAIM: &str = "kubelet/pods/uid/volumes/kubernetes.io~csi/pv/mount";
const CACHE: &str = "kubelet/pods/uid/volumes/kubernetes.io~empty-dir/cache";

/// A pod with a local claim, which it names twice, an emptyDir and a hostPath. They need root.
struct Node {
    home: tempfile::TempDir,
    pod: Pod,
    references: References,
}

impl Node {
    fn new() -> Self {
        let claim = |name: &str| json!({"name": name, "persistentVolumeClaim": {"claimName": "c"}});
        let volumes = json!([
            claim("data"), claim("again"), {"name": "cache", "emptyDir": {}}, {"name": "host", "hostPath": {"path": "/"}},
        ]);
        let mut references = References::default();
        let claim = json!({"metadata": {"uid": "c"}, "spec": {"volumeName": "pv"}, "status": {"phase": "Bound"}});
        references.claims.insert("c".into(), typed(claim));
        let spec = json!({"claimRef": {"uid": "c"}, "csi": {"driver": local::DRIVER, "volumeHandle": "pv"}});
        let volume = json!({"metadata": {"name": "pv"}, "spec": spec});
        references.volumes.insert("pv".into(), typed(volume));
        let node = Self {
            home: tempfile::tempdir().unwrap(),
            pod: typed(json!({"spec": {"containers": [], "volumes": volumes}})),
            references,
        };
        // Whatever the machine's own mounts are, nothing here is shared.
        mount_bind(node.home.path(), node.home.path()).unwrap();
        mount_change(node.home.path(), MountPropagationFlags::PRIVATE).unwrap();
        for directory in ["volumes/pv/data", "pods/uid/volumes/cache"] {
            fs::create_dir_all(node.at(directory)).unwrap();
            fs::write(node.at(directory).join("row"), "kept").unwrap();
        }
        for link in ["pods/uid/volumes/data", "pods/uid/volumes/again"] {
            symlink(node.at("volumes/pv/data"), node.at(link)).unwrap();
        }
        node
    }

    fn at(&self, path: &str) -> PathBuf {
        self.home.path().join(path)
    }

    fn make(&self) -> io::Result<()> {
        let (own, place) = (self.at("pods/uid"), self.at("kubelet/pods/uid"));
        make(&own, &place, &self.pod, &self.references)
    }

    fn has_row(&self, directory: &str) -> bool {
        self.at(directory).join("row").exists()
    }

    fn mounts(&self) -> usize {
        mounts::below(&self.at("kubelet")).unwrap().len()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = unmount(self.home.path(), UnmountFlags::DETACH);
    }
}

#[test]
fn volumes_are_at_kubelets_paths_and_go_without_their_data() {
    let node = Node::new();
    for _ in 0..2 {
        node.make().unwrap();
        assert!(node.has_row(CLAIM) && node.has_row(CACHE));
        assert_eq!(node.mounts(), 2);
    }
    crate::ephemeral::remove(&node.at("pods/uid")).unwrap();
    assert_eq!(entries(&node.at("kubelet/pods")).unwrap().len(), 0);
    assert!(node.has_row("volumes/pv/data"));
}

#[test]
fn the_mounts_and_files_of_others_stay() {
    let node = Node::new();
    let of_driver = "kubelet/pods/uid/volumes/kubernetes.io~csi/other/mount";
    for directory in [of_driver, CLAIM] {
        fs::create_dir_all(node.at(directory)).unwrap();
        mount_bind(node.at("volumes/pv/data"), node.at(directory)).unwrap();
    }
    assert!(node.make().unwrap_err().to_string().contains("another's"));
    // As after a reboot, with a file that was written meanwhile.
    unmount(node.at(CACHE), UnmountFlags::empty()).unwrap();
    fs::write(node.at(CACHE).join("row"), "").unwrap();
    crate::ephemeral::remove(&node.at("pods/uid")).unwrap();
    assert!([of_driver, CLAIM, CACHE].iter().all(|it| node.has_row(it)));
}

#[test]
fn a_volume_that_is_not_there_has_no_directory_and_comes_back() {
    let node = Node::new();
    node.make().unwrap();
    release(&node.at("pods"), &node.at("volumes/pv")).unwrap();
    assert!(!node.at(CLAIM).exists() && node.has_row(CACHE));
    node.make().unwrap();
    assert!(node.has_row(CLAIM));
    fs::rename(node.at("volumes/pv"), node.at("volumes/away")).unwrap();
    assert!(node.make().is_err() && !node.at(CLAIM).exists());
}

#[test]
fn a_driver_can_share_kubelets_directory_on_a_machine_without_shared_mounts() {
    let node = Node::new();
    node.make().unwrap();
    assert!(mounts::share(&node.at("kubelet")).is_err());
    share(&node.at("pods"), &node.at("kubelet")).unwrap();
    assert!(node.has_row(CLAIM) && node.has_row(CACHE));
    assert_eq!(node.mounts(), 3);
    assert!(share(&node.at("pods"), node.home.path()).is_err());
    crate::ephemeral::remove(&node.at("pods/uid")).unwrap();
    assert_eq!(node.mounts(), 1);
}
