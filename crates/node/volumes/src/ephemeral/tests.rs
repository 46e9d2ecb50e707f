#![allow(clippy::unwrap_used)]
use super::*;
use crate::mounts::{mounts, sort};
use bytes::Bytes;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::core::v1::PodSecurityContext;
use pontoon_fixtures::typed;
use pontoon_lifecycle::internal::{ConfigError, References};
use pontoon_runtime::Mount;
use serde_json::json;
use std::os::unix::fs::MetadataExt;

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
            pod: typed(pod),
            references: References::default(),
            tokens: Tokens::new(),
        }
    }

    fn refer(&mut self, objects: &[serde_json::Value]) {
        let objects: Vec<Bytes> = objects.iter().map(|o| o.to_string().into()).collect();
        self.references = References::parse(&objects).unwrap();
    }

    fn prepare(&self) -> Result<Vec<String>, VolumeError> {
        self.prepare_for(Usage::Mounted)
    }

    fn prepare_for(&self, usage: Usage) -> Result<Vec<String>, VolumeError> {
        let facts = Facts {
            pod: &self.pod,
            references: &self.references,
            pod_ips: &[],
            host_ips: &[],
            node_cpu_millis: 0,
            node_memory_bytes: 0,
            services: &[],
        };
        let inputs = Inputs {
            tokens: self.tokens.clone(),
            usage,
            memory_limit: None,
        };
        prepare(self.directory.path(), &facts, &inputs)
    }

    /// What a container with these `volumeMounts` gets.
    fn mount(&self, wanted: &serde_json::Value) -> Result<Vec<Mount>, ConfigError> {
        let container = typed(json!({"name": "c", "volumeMounts": wanted}));
        mounts(self.directory.path(), &self.pod, &container, &[])
    }

    /// Mounts a sub path of the volume `v`.
    fn mount_part(&self, path: &str) -> Result<Vec<Mount>, ConfigError> {
        self.mount(&json!([{"name": "v", "mountPath": "/m", "subPath": path}]))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        remove(self.directory.path()).unwrap();
    }
}

/// Makes directories in each other, and returns the innermost.
pub(crate) fn nest(root: &Path, depth: usize) -> fs::File {
    use rustix::fs::{Mode, OFlags, mkdirat, openat};
    (0..depth).fold(fs::File::open(root).unwrap(), |at, _| {
        mkdirat(&at, "d", Mode::RWXU).unwrap();
        openat(&at, "d", OFlags::CLOEXEC, Mode::empty())
            .unwrap()
            .into()
    })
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
    assert_eq!(stage.read("v/deep/down/t"), "a");
    assert_eq!(mode_of(stage.path("v/deep/down/t")), 0o440);
    assert_eq!(mode_of(stage.path("v/o")), 0o400);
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
    assert_eq!(mode_of(stage.path("v/t")) & 0o777, 0o644);
    stage.pod.spec.as_mut().unwrap().security_context = Some(PodSecurityContext {
        fs_group: Some(1_000),
        ..PodSecurityContext::default()
    });
    stage.prepare().unwrap();
    assert_eq!(mode_of(stage.path("v/t")) & 0o777, 0o640);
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
    let stage = with_empty_dir();
    std::os::unix::fs::symlink("/", stage.path("v/link")).unwrap();
    assert!(stage.mount_part("link/etc").is_err());
    assert!(stage.mount_part("../x").is_err());
    let made = stage.mount_part("a/b").unwrap().remove(0).host_path;
    assert!(made.is_dir() && made.ends_with("v/a/b"));
}

#[test]
fn an_empty_dir_is_open_to_all_and_keeps_what_is_in_it() {
    let stage = with_empty_dir();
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
    let wanted = json!([
        {"name": "v", "mountPath": "/data/inner"}, {"name": "w", "mountPath": "/data", "readOnly": true}]);
    let mounts = stage.mount(&wanted).unwrap();
    assert_eq!(mounts[0].container_path, Path::new("/data"));
    assert!(mounts[0].read_only && !mounts[1].read_only);
}

fn mode_of(path: PathBuf) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[test]
fn volumes_belong_to_the_pods_group() {
    let mut stage = Stage::new(json!([{"name": "empty", "emptyDir": {}}, {"name": "secret",
        "secret": {"secretName": "keys", "defaultMode": 0o400, "items": [{"key": "token", "path": "deep/t"}]}}]));
    stage.refer(&[keys_with("YQ==")]);
    // One's own group needs no right to give to.
    let group = rustix::process::getegid().as_raw();
    let security = json!({"fsGroup": group});
    stage.pod.spec.as_mut().unwrap().security_context = typed(security);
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
    let stage = with_empty_dir();
    stage.mount_part("a/b").unwrap();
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
    stage.pod.spec.as_mut().unwrap().containers = typed(mounts);
    for colour in ["blue", "red"] {
        stage.refer(&[settings(colour), keys_with("YQ==")]);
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

fn keys_with(token: &str) -> serde_json::Value {
    json!({"kind": "Secret", "metadata": {"name": "keys"}, "data": {"token": token}})
}

fn with_empty_dir() -> Stage {
    let stage = Stage::new(json!([{"name": "v", "emptyDir": {}}]));
    stage.prepare().unwrap();
    stage
}

fn with_secret() -> Stage {
    let mut stage = Stage::new(json!([{"name": "v", "secret": {"secretName": "keys"}}]));
    stage.refer(&[keys_with("YQ==")]);
    stage
}

fn is_in_memory(stage: &Stage, volume: &str) -> bool {
    memory::is_tmpfs_of_its_own(&stage.path(volume)).unwrap()
}

#[test]
fn the_volumes_that_kubelet_keeps_in_memory_are_in_memory() {
    let mut stage = Stage::new(json!([
        {"name": "secret", "secret": {"secretName": "keys"}},
        {"name": "projected", "projected": {"sources": [{"secret": {"name": "keys"}}]}},
        {"name": "downward", "downwardAPI": {}},
        {"name": "settings", "configMap": {"name": "settings"}}]));
    stage.refer(&[keys_with("YQ=="), settings("blue")]);
    for _ in 0..2 {
        assert_eq!(stage.prepare().unwrap(), [""; 0], "the test needs root");
    }
    let names = ["secret", "projected", "downward", "settings"];
    assert_eq!(
        names.map(|it| is_in_memory(&stage, it)),
        [true, true, true, false]
    );
    let mounted = pontoon_runtime::mounts::below(stage.directory.path());
    assert_eq!(mounted.unwrap().len(), 3);
}

#[test]
fn a_secret_on_the_disk_gets_updates_there_until_no_container_has_it() {
    let mut stage = with_secret();
    let old = Payload::from([("token".into(), (b"old".to_vec(), 0o644))]);
    let users = BTreeMap::new();
    atomic::write(&stage.path("v"), &old, &Default::default(), &users, None).unwrap();
    let notes = stage.prepare_for(Usage::Mounted).unwrap();
    assert!(notes[0].contains("lies on the node's disk"), "{notes:?}");
    assert!(!is_in_memory(&stage, "v"));
    assert_eq!(stage.read("v/token"), "a");
    stage.refer(&[keys_with("Yg==")]);
    assert_eq!(stage.prepare_for(Usage::Unused).unwrap(), [""; 0]);
    assert!(is_in_memory(&stage, "v"));
    assert_eq!(stage.read("v/token"), "b");
    memory::release(stage.directory.path()).unwrap();
    assert_eq!(fs::read_dir(stage.path("v")).unwrap().count(), 0);
}

#[test]
fn an_agent_that_may_not_mount_keeps_a_secret_on_the_disk_and_says_so() {
    let stage = with_secret();
    std::os::unix::fs::chown(stage.directory.path(), Some(1000), None).unwrap();
    let without_root = || {
        rustix::thread::set_thread_uid(rustix::fs::Uid::from_raw(1000)).unwrap();
        stage.prepare_for(Usage::Unused).unwrap()
    };
    let notes = std::thread::scope(|scope| scope.spawn(without_root).join().unwrap());
    assert!(
        notes[0].contains("needs root or user namespaces"),
        "{notes:?}"
    );
    assert_eq!(stage.read("v/token"), "a");
}

#[test]
fn a_deep_volume_with_a_link_that_leads_out_is_given_to_its_group_and_removed() {
    let stage = with_empty_dir();
    let outside = tempfile::NamedTempFile::new().unwrap();
    let innermost = nest(&stage.path("v"), 3_000);
    rustix::fs::symlinkat(outside.path(), &innermost, "link").unwrap();
    ownership::give(&stage.path("v"), 7, GroupMay::Write).unwrap();
    let given = innermost.metadata().unwrap();
    assert_eq!((given.gid(), given.mode() & 0o7777), (7, 0o2770));
    remove(stage.directory.path()).unwrap();
    assert!(!stage.directory.path().exists());
    let kept = fs::metadata(outside.path()).unwrap();
    assert!(kept.gid() != 7 && kept.mode() & 0o7777 == 0o600);
}

#[test]
fn the_files_of_a_secret_get_the_owners_of_the_annotation() {
    let mut stage = Stage::new(json!([{"name": "v", "secret": {"secretName": "s"}}]));
    let owners = ("pontoon/file-owners".to_owned(), "v=7:8,v/b=9:9".to_owned());
    stage.pod.metadata.annotations = Some([owners].into());
    stage.refer(&[
        json!({"kind": "Secret", "metadata": {"name": "s"}, "data": {"a": "YQ==", "b": "Yg=="}}),
    ]);
    stage.prepare().unwrap();
    let user = |name: &str| rustix::fs::stat(stage.path(name)).unwrap().st_uid;
    assert_eq!(["v/a", "v/b"].map(user), [7, 9], "the test needs root");
}

#[test]
fn each_token_belongs_to_the_user_that_all_containers_share() {
    for (of_pod, of_init, expected) in [
        (json!({"runAsUser": 7}), None, (7, 0, 0o600)),
        (
            json!({"runAsUser": 7, "fsGroup": 9}),
            Some(7),
            (7, 9, 0o640),
        ),
        (json!({"runAsUser": 7}), Some(8), (0, 0, 0o644)),
        (json!({}), Some(8), (0, 0, 0o644)),
    ] {
        let mut stage = Stage::new(json!([]));
        let spec = json!({"securityContext": of_pod, "containers": [{"name": "c"}],
            "initContainers": [{"name": "i", "securityContext": {"runAsUser": of_init}}],
            "volumes": [{"name": "v", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}}]});
        stage.pod.spec = typed(spec);
        for token in ["first", "renewed"] {
            stage.tokens.insert(("v".into(), "t".into()), token.into());
            stage.prepare().unwrap();
            let file = fs::metadata(stage.path("v/t")).unwrap();
            assert_eq!((file.uid(), file.gid(), file.mode() & 0o777), expected);
        }
    }
}

#[test]
fn an_empty_dir_in_memory_and_its_new_sub_paths_are_sticky() {
    let stage = Stage::new(json!([{"name": "v", "emptyDir": {"medium": "Memory"}}]));
    stage.prepare().unwrap();
    stage.mount_part("a").unwrap();
    assert_eq!(["v", "v/a"].map(|it| mode_of(stage.path(it))), [0o1777; 2]);
}

#[test]
fn a_token_that_an_older_agent_left_open_stays_open() {
    let sources = json!([{"serviceAccountToken": {"path": "t"}}]);
    let mut stage = Stage::new(json!([{"name": "v", "projected": {"sources": sources}}]));
    // Without a user, the file is as an older agent writes it.
    for (user, token) in [(None, "first"), (Some(0), "first"), (Some(0), "renewed")] {
        let containers = json!([{"name": "c", "securityContext": {"runAsUser": user}}]);
        stage.pod.spec.as_mut().unwrap().containers = typed(containers);
        stage.tokens.insert(("v".into(), "t".into()), token.into());
        stage.prepare().unwrap();
        assert_eq!(stage.read("v/t"), token);
        assert_eq!(mode_of(stage.path("v/t")), 0o644);
    }
}
