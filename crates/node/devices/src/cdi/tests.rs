#![allow(clippy::unwrap_used)]

use super::*;
use pontoon_runtime::{Capabilities, ContainerSpec, Protection, StartOptions, Support};
use serde_json::{Value, json};

const GPUS: &str = "
cdiVersion: 0.7.0
kind: example.com/gpu
containerEdits:
  env: [COMMON=a=b]
  additionalGids: [0, 44]
  hooks: [{hookName: createContainer, path: /bin/true, timeout: 9999}]
  mounts: [{hostPath: /usr, containerPath: /opt/gpu, options: [ro, nosuid, nodev, bind]}]
devices:
- {name: 0, containerEdits: {deviceNodes: [{path: /dev/gpu0, hostPath: /dev/zero, permissions: r}]}}
- {name: '1', containerEdits: {deviceNodes: [{path: /dev/gpu1, type: c, major: 1, minor: 7, gid: 44}]}}
";

fn gpu(edits: Value) -> String {
    let devices = json!([{"name": "0", "containerEdits": edits}]);
    json!({"cdiVersion": "1.0.0", "kind": "example.com/gpu", "devices": devices}).to_string()
}

fn edited(
    files: &[(&str, &str)],
    gpus: &[u8],
    support: fn(String) -> Support,
) -> Result<(ContainerSpec, StartOptions), String> {
    let root = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let spec = json!({"name": "c", "attempt": 0, "image": "i", "command": [], "args": [], "env": [], "mounts": [],
        "limits": {}, "oom_score_adj": 0, "tty": false, "stdin": false, "log_path": ""});
    let (mut spec, mut options) = (
        serde_json::from_value(spec).unwrap(),
        StartOptions::default(),
    );
    let runtime =
        Capabilities::new(Vec::new()).with(Protection::DeviceEdits, support("plain".into()));
    let names: Vec<_> = gpus
        .iter()
        .map(|it| format!("example.com/gpu={it}"))
        .collect();
    for edits in resolve(&["etc", "run"].map(|it| root.path().join(it)), &names)? {
        edits.apply(&mut spec, &mut options, &runtime)?;
    }
    Ok((spec, options))
}

#[test]
fn a_container_gets_the_edits_of_each_device_and_those_of_the_file_once() {
    let files = [("etc/gpu.yaml", GPUS), ("run/other.json", "{")];
    let (spec, StartOptions { edits, .. }) = edited(&files, &[0, 1, 0], Support::Yes).unwrap();
    assert_eq!(spec.env, [("COMMON".into(), "a=b".into())]);
    let mounts = spec
        .mounts
        .iter()
        .map(|it| (it.host_path.to_str().unwrap(), it.read_only));
    assert_eq!(
        Vec::from_iter(mounts),
        [("/usr", true), ("/dev/zero", true), ("/dev/full", false)]
    );
    assert_eq!(spec.run_as.unwrap().groups, [44]);
    assert_eq!((edits.hooks.len(), edits.hooks[0].seconds()), (1, 20));
    assert_eq!(edits.files[Path::new("/dev/gpu1")].gid, Some(44));
    assert!(edits.no_set_id.contains(Path::new("/opt/gpu")));
}

#[test]
fn the_later_directory_counts_and_two_files_in_one_conflict() {
    let later = gpu(json!({"env": ["LATER=1"]}));
    let with = |name| {
        edited(
            &[("etc/gpu.yaml", GPUS), (name, &later)],
            &[0],
            Support::Yes,
        )
    };
    assert_eq!(
        with("run/a.json").unwrap().0.env,
        [("LATER".into(), "1".into())]
    );
    assert!(with("etc/a.json").unwrap_err().contains("is both in"));
}

#[test]
fn what_is_wrong_or_beyond_the_runtime_is_refused() {
    let mount = |at: &str, option: &str| {
        gpu(json!({"mounts": [{"hostPath": "/usr", "containerPath": at, "options": [option]}]}))
    };
    let node = |node: Value| gpu(json!({"deviceNodes": [node]}));
    for (text, words) in [
        ("[".repeat(100_000), "cannot be read"),
        (" ".repeat(5 << 20), "larger than"),
        (gpu(json!({})).replace("1.0.0", "2.0.0"), "cdiVersion"),
        (
            gpu(json!({"intelRdt": {"closID": "a"}})),
            "intelRdt is not supported",
        ),
        (gpu(json!({"env": ["A"]})), "NAME=VALUE"),
        (
            gpu(json!({"hooks": [{"hookName": "poststop", "path": "/a"}]})),
            "cannot run: plain",
        ),
        (mount("/a", "noexec"), "cannot be enforced: plain"),
        (mount("/a", "rshared"), "not supported"),
        (mount("/a/../b", "ro"), "without .."),
        (node(json!({"path": "/usr"})), "not such a device"),
        (
            node(json!({"path": "/dev/zero", "type": "c", "major": 60})),
            "no device c 60:0",
        ),
        (
            node(json!({"path": "/dev/zero", "uid": 7})),
            "another owner",
        ),
        (
            node(json!({"path": "/dev/zero", "permissions": "none"})),
            "permissions",
        ),
    ] {
        for name in ["run/a.json", "run/a.yaml"] {
            let refusal = edited(&[(name, &text)], &[0], Support::No).unwrap_err();
            assert!(refusal.contains(words), "{name}: {refusal}");
        }
    }
    let (spec, options) =
        edited(&[("run/a.json", &mount("/a", "nosuid"))], &[0], Support::No).unwrap();
    assert!(spec.privileges.no_new_privileges && options == StartOptions::default());
}
