#![allow(clippy::unwrap_used)]
use super::*;
use bytes::Bytes;
use k8s_openapi::api::core::v1::PodSecurityContext;
use serde_json::json;

struct Stage {
    directory: tempfile::TempDir,
    pod: Pod,
    references: References,
    tokens: Tokens,
}

impl Stage {
    fn new(volumes: serde_json::Value) -> Self {
        let pod = json!({"metadata": {"name": "web", "namespace": "shop", "labels": {"app": "web"}},
            "spec": {"containers": [], "volumes": volumes}});
        Self {
            directory: tempfile::tempdir().unwrap(),
            pod: serde_json::from_value(pod).unwrap(),
            references: References::default(),
            tokens: Tokens::new(),
        }
    }

    fn refer(&mut self, objects: &[serde_json::Value]) {
        let objects: Vec<Bytes> = objects.iter().map(|o| o.to_string().into()).collect();
        self.references = References::parse(&objects).unwrap();
    }

    fn prepare(&self) -> Result<Vec<String>, VolumeError> {
        let facts = Facts {
            pod: &self.pod,
            references: &self.references,
            pod_ips: &[],
            host_ips: &[],
            node_cpu_millis: 0,
            node_memory_bytes: 0,
            services: &[],
        };
        prepare(self.directory.path(), &facts, &self.tokens)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }
}

fn settings(colour: &str) -> serde_json::Value {
    json!({"kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"colour": colour, "size": "9"}})
}

#[test]
fn a_config_map_is_shown_through_links_and_changes_as_a_whole() {
    let mut stage = Stage::new(json!([{"name": "v", "configMap": {"name": "settings"}}]));
    stage.refer(&[settings("blue")]);
    stage.prepare().unwrap();
    assert_eq!(stage.read("v/colour"), "blue");
    let first = fs::read_link(stage.path("v/..data")).unwrap();
    stage.prepare().unwrap();
    assert_eq!(fs::read_link(stage.path("v/..data")).unwrap(), first);
    stage.refer(&[
        json!({"kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"colour": "red"}}),
    ]);
    stage.prepare().unwrap();
    assert_eq!(stage.read("v/colour"), "red");
    assert!(!stage.path("v/size").exists());
    assert!(!stage.path("v").join(first).exists());
}

#[test]
fn items_choose_keys_paths_and_modes() {
    let mut stage = Stage::new(
        json!([{"name": "v", "secret": {"secretName": "keys", "defaultMode": 0o400,
        "items": [{"key": "token", "path": "deep/down/t", "mode": 0o440}, {"key": "other", "path": "o"}]}}]),
    );
    stage.refer(&[json!({"kind": "Secret", "metadata": {"name": "keys"}, "data": {"token": "YQ==", "other": "Yg=="}})]);
    stage.prepare().unwrap();
    let mode = |name: &str| fs::metadata(stage.path(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!(
        (stage.read("v/deep/down/t").as_str(), mode("v/deep/down/t")),
        ("a", 0o440)
    );
    assert_eq!(mode("v/o"), 0o400);
}

#[test]
fn projected_volumes_gather_their_sources() {
    let mut stage = Stage::new(json!([{"name": "v", "projected": {"sources": [
        {"configMap": {"name": "settings"}},
        {"downwardAPI": {"items": [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}]}},
        {"secret": {"name": "none", "optional": true}}]}}]));
    stage.refer(&[settings("blue")]);
    stage.prepare().unwrap();
    assert_eq!(stage.read("v/labels"), "app=\"web\"");
    assert_eq!(stage.read("v/colour"), "blue");
}

#[test]
fn a_token_is_a_file_of_its_volume_and_its_groups_alone() {
    let volumes =
        json!([{"name": "v", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}}]);
    let mut stage = Stage::new(volumes);
    assert_eq!(
        stage.prepare().unwrap_err().message,
        "its token is not there"
    );
    let place = ("v".to_owned(), "t".to_owned());
    stage.tokens.insert(place.clone(), "h.e30.s".to_owned());
    stage.prepare().unwrap();
    assert_eq!(stage.read("v/t"), "h.e30.s");
    let mode = |stage: &Stage| {
        fs::metadata(stage.path("v/t"))
            .unwrap()
            .permissions()
            .mode()
            & 0o777
    };
    assert_eq!(mode(&stage), 0o644);
    stage.pod.spec.as_mut().unwrap().security_context = Some(PodSecurityContext {
        fs_group: Some(1_000),
        ..PodSecurityContext::default()
    });
    stage.prepare().unwrap();
    assert_eq!(mode(&stage), 0o640);
}

#[test]
fn what_is_missing_is_said_and_comes_up_later() {
    let mut stage = Stage::new(json!([{"name": "v", "configMap": {"name": "settings"}}]));
    let error = stage.prepare().unwrap_err();
    assert_eq!(
        (error.volume.as_str(), error.message.as_str()),
        ("v", "configmap \"settings\" not found")
    );
    stage.refer(&[settings("blue")]);
    stage.prepare().unwrap();
    assert_eq!(stage.read("v/colour"), "blue");
}

#[test]
fn paths_never_lead_outside_a_volume() {
    let mut stage = Stage::new(json!([{"name": "v", "configMap": {"name": "settings",
        "items": [{"key": "colour", "path": "../out"}]}}]));
    stage.refer(&[settings("blue")]);
    assert!(stage.prepare().is_err());
    let stage = Stage::new(json!([{"name": "v", "emptyDir": {}}]));
    stage.prepare().unwrap();
    std::os::unix::fs::symlink("/", stage.path("v/link")).unwrap();
    let mount = |sub: &str| {
        let container = json!({"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/m", "subPath": sub}]});
        let container = serde_json::from_value(container).unwrap();
        mounts(stage.directory.path(), &stage.pod, &container, &[])
    };
    assert!(mount("link/etc").is_err());
    assert!(mount("../x").is_err());
    let made = mount("a/b").unwrap().remove(0).host_path;
    assert!(made.is_dir() && made.ends_with("v/a/b"));
}

#[test]
fn an_empty_dir_is_open_to_all_and_keeps_what_is_in_it() {
    let stage = Stage::new(json!([{"name": "v", "emptyDir": {}}]));
    stage.prepare().unwrap();
    let mode = fs::metadata(stage.path("v")).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode, 0o777);
    fs::write(stage.path("v/file"), "x").unwrap();
    stage.prepare().unwrap();
    assert_eq!(stage.read("v/file"), "x");
    remove(stage.directory.path()).unwrap();
    assert!(!stage.path("v").exists());
}

#[test]
fn inner_mounts_come_after_outer_ones() {
    let stage = Stage::new(json!([{"name": "v", "emptyDir": {}}, {"name": "w", "emptyDir": {}}]));
    stage.prepare().unwrap();
    let container = json!({"name": "c", "volumeMounts": [
        {"name": "v", "mountPath": "/data/inner"}, {"name": "w", "mountPath": "/data", "readOnly": true}]});
    let container = serde_json::from_value(container).unwrap();
    let mounts = mounts(stage.directory.path(), &stage.pod, &container, &[]).unwrap();
    assert_eq!(mounts[0].container_path, Path::new("/data"));
    assert!(mounts[0].read_only && !mounts[1].read_only);
}

fn mode_of(path: PathBuf) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[test]
fn volumes_belong_to_the_pods_group() {
    use std::os::unix::fs::MetadataExt;
    let mut stage = Stage::new(json!([{"name": "empty", "emptyDir": {}}, {"name": "secret",
        "secret": {"secretName": "keys", "defaultMode": 0o400, "items": [{"key": "token", "path": "deep/t"}]}}]));
    stage.refer(&[
        json!({"kind": "Secret", "metadata": {"name": "keys"}, "data": {"token": "YQ=="}}),
    ]);
    // One's own group needs no right to give to.
    let group = rustix::process::getegid().as_raw();
    let security = json!({"fsGroup": group});
    stage.pod.spec.as_mut().unwrap().security_context = serde_json::from_value(security).unwrap();
    stage.prepare().unwrap();
    assert_eq!(mode_of(stage.path("empty")), 0o2777);
    assert_eq!(mode_of(stage.path("secret")), 0o2755);
    assert_eq!(mode_of(stage.path("secret/deep")), 0o2755);
    assert_eq!(mode_of(stage.path("secret/deep/t")), 0o440);
    let token = fs::metadata(stage.path("secret/deep/t")).unwrap();
    assert_eq!(token.gid(), group);
    let version = fs::read_link(stage.path("secret/..data")).unwrap();
    stage.prepare().unwrap();
    let same = fs::read_link(stage.path("secret/..data")).unwrap();
    assert_eq!(same, version, "what has not changed is not written again");
}

#[test]
fn a_part_of_a_volume_is_as_open_as_the_volume() {
    let stage = Stage::new(json!([{"name": "v", "emptyDir": {}}]));
    stage.prepare().unwrap();
    let container = json!({"name": "c", "volumeMounts": [
        {"name": "v", "mountPath": "/m", "subPath": "a/b"}]});
    let container = serde_json::from_value(container).unwrap();
    mounts(stage.directory.path(), &stage.pod, &container, &[]).unwrap();
    assert_eq!(mode_of(stage.path("v/a")), 0o777);
    assert_eq!(mode_of(stage.path("v/a/b")), 0o777);
}

#[test]
fn volumes_can_be_mounted_inside_a_config_map_that_changes() {
    let mut stage = Stage::new(json!([{"name": "v", "configMap": {"name": "settings"}},
        {"name": "cache", "emptyDir": {}}, {"name": "keys", "secret": {"secretName": "keys"}}]));
    let mounts = json!([{"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/etc/app"},
        {"name": "cache", "mountPath": "/etc/app/var/cache"},
        {"name": "keys", "mountPath": "/etc/app/key", "subPath": "token"}]}]);
    stage.pod.spec.as_mut().unwrap().containers = serde_json::from_value(mounts).unwrap();
    for colour in ["blue", "red"] {
        let keys =
            json!({"kind": "Secret", "metadata": {"name": "keys"}, "data": {"token": "YQ=="}});
        stage.refer(&[settings(colour), keys]);
        stage.prepare().unwrap();
        assert_eq!(stage.read("v/colour"), colour);
        assert!(stage.path("v/var/cache").is_dir() && stage.path("v/key").is_file());
    }
}

#[test]
fn mounts_are_ordered_by_depth() {
    let paths = ["/bin/tool", "/var/run/app", "/usr", "/run", "/usr/share"];
    let mut mounts = paths.map(|path| Mount {
        host_path: PathBuf::from("/srv"),
        container_path: PathBuf::from(path),
        read_only: false,
    });
    sort(&mut mounts);
    let sorted = mounts.map(|mount| mount.container_path.display().to_string());
    assert_eq!(
        sorted,
        ["/run", "/usr", "/bin/tool", "/usr/share", "/var/run/app"]
    );
}
