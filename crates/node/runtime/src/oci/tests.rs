#![allow(clippy::unwrap_used)]
use super::*;
use crate::{Propagation, Seccomp};
use serde_json::{Value, json};
use std::fs;

fn container() -> ContainerSpec {
    let mut spec = crate::conformance::specs::container("web:1", &["/web"], Path::new("/logs"));
    let env = [("MODE", "image"), ("PATH", "/opt"), ("MODE", "pod")];
    spec.env = env.map(|(name, value)| (name.into(), value.into())).into();
    spec.args = vec!["-v".to_owned()];
    spec.working_dir = Some("/srv".into());
    spec.privileges.seccomp = Seccomp::RuntimeDefault;
    spec
}

fn described(
    spec: &ContainerSpec,
    options: &StartOptions,
    rooms: &Path,
) -> Result<Spec, RuntimeError> {
    let account = Account {
        uid: 33,
        gid: 34,
        groups: vec![4],
        home: "/var/www".to_owned(),
    };
    let mut around = Surroundings::new("web-0", CapabilitySet::ALL, rooms.to_owned());
    around.namespaces = vec![(LinuxNamespaceType::Network, Some("/run/netns/web".into()))];
    describe(spec, options, &account, &around)
}

fn document(spec: &ContainerSpec) -> Value {
    json!(described(spec, &StartOptions::default(), Path::new("/rooms")).unwrap())
}

fn volume(host: &Path, at: &str, read_only: bool) -> Mount {
    Mount {
        host_path: host.to_owned(),
        container_path: PathBuf::from(at),
        read_only,
    }
}

#[test]
fn nothing_of_the_librarys_example_is_left() {
    let document = document(&container());
    let mut process = document["process"].clone();
    let sets = process["capabilities"].take();
    let expected = json!({
        "terminal": false,
        "user": {"uid": 33, "gid": 34, "umask": 18, "additionalGids": [34, 4]},
        "args": ["/web", "-v"],
        "env": ["PATH=/opt", "HOSTNAME=web-0", "HOME=/var/www", "MODE=pod"],
        "cwd": "/srv",
        "capabilities": null,
        "noNewPrivileges": false,
        "oomScoreAdj": 0,
    });
    assert_eq!(process, expected);
    assert_eq!(
        (&sets["inheritable"], &sets["ambient"]),
        (&json!([]), &json!([]))
    );
    assert_eq!(
        document["root"],
        json!({"path": "rootfs", "readonly": false})
    );
    assert_eq!(document.get("hostname"), None);
    let namespaces = json!([{"type": "mount"}, {"type": "network", "path": "/run/netns/web"}]);
    assert_eq!(document["linux"]["namespaces"], namespaces);
}

#[test]
fn a_privileged_container_is_not_confined() {
    let mut spec = container();
    spec.privileges.privileged = true;
    let (open, confined) = (document(&spec), document(&container()));
    let allowed = |document: &Value| document["linux"]["resources"]["devices"][0]["allow"].clone();
    assert_eq!(
        (allowed(&open), allowed(&confined)),
        (json!(true), json!(false))
    );
    for part in ["maskedPaths", "readonlyPaths", "seccomp"] {
        assert_eq!(open["linux"].get(part), None, "{part}");
        assert!(confined["linux"].get(part).is_some(), "{part}");
    }
}

#[test]
fn what_cannot_be_is_refused_with_the_way_out() {
    let refusal = |change: &dyn Fn(&mut ContainerSpec)| {
        let mut spec = container();
        change(&mut spec);
        let described = described(&spec, &StartOptions::default(), Path::new("/rooms"));
        described.unwrap_err().to_string()
    };
    let no_program = refusal(&|spec| (spec.command, spec.args) = (Vec::new(), Vec::new()));
    assert!(no_program.contains("set command"), "{no_program}");
    let relative = refusal(&|spec| spec.working_dir = Some("srv".into()));
    assert!(relative.contains("\"srv\""), "{relative}");
    let missing = volume(Path::new("/nowhere/at/all"), "/data", false);
    let missing = refusal(&|spec| spec.mounts = vec![missing.clone()]);
    assert!(missing.contains("/data: /nowhere/at/all"), "{missing}");
}

#[test]
fn outer_volumes_come_first_and_read_only_ones_get_room_for_inner_ones() {
    let host = tempfile::tempdir().unwrap();
    fs::create_dir_all(host.path().join("kept/deep")).unwrap();
    let mut spec = container();
    spec.mounts = vec![
        volume(host.path(), "/data/kept/new/inner", false),
        volume(host.path(), "/data/kept/deep", true),
        volume(&host.path().join("kept"), "/data/kept", true),
        volume(host.path(), "/data", true),
    ];
    let mut options = StartOptions::default();
    options.recursive_read_only.insert("/data/kept/deep".into());
    let way = Propagation::HostToContainer;
    options
        .propagation
        .insert("/data/kept/new/inner".into(), way);
    let rooms = host.path().join("rooms");
    let description = described(&spec, &options, &rooms).unwrap();
    let mounts = description.mounts().iter().flatten();
    let found: Vec<String> = mounts
        .filter(|mount| mount.destination().starts_with("/data"))
        .map(|mount| {
            let options = mount.options().as_ref().unwrap();
            format!(
                "{} {}",
                mount.destination().display(),
                options[1..].join(",")
            )
        })
        .collect();
    let expected = [
        "/data ro",
        "/data/kept ro",
        "/data/kept/deep rprivate,ro,rro",
        "/data/kept/new/inner rslave,rw",
    ];
    assert_eq!(found, expected);
    assert!(rooms.join("1/new/inner").is_dir());
    assert!(!host.path().join("kept/new").exists());
}

#[test]
fn a_command_beside_the_program_has_its_place_and_user() {
    let own: Process = serde_json::from_value(document(&container())["process"].take()).unwrap();
    let env = [("MODE".to_owned(), "exec".to_owned())];
    let size = TerminalSize {
        columns: 80,
        rows: 24,
    };
    let process = exec_process(&own, &["sh".to_owned()], &env, Some(size), "MARK=1");
    assert_eq!((process.user(), process.cwd()), (own.user(), own.cwd()));
    let process = json!(process);
    assert_eq!(process["args"], json!(["sh"]));
    assert_eq!(process["consoleSize"], json!({"width": 80, "height": 24}));
    let env = "TERM=xterm PATH=/opt HOSTNAME=web-0 HOME=/var/www MODE=exec MARK=1";
    assert_eq!(process["env"], json!(env.split(' ').collect::<Vec<_>>()));
}

/// The filter compares 64 bits, and the kernel reads 32 of an `int`. So a rule without an upper end
/// also permits a refused value with a high bit set.
#[test]
fn no_rule_of_the_allow_list_is_open_at_the_top() {
    let list = include_str!("seccomp.json");
    for comparison in ["SCMP_CMP_GT", "SCMP_CMP_GE", "SCMP_CMP_NE"] {
        assert!(!list.contains(comparison), "{comparison}");
    }
}
