#![allow(clippy::unwrap_used)]
use super::*;
use capabilities::CapabilitySet;
use pontoon_runtime::ResourceLimits;

fn container() -> ContainerSpec {
    let spec = json!({
        "name": "main",
        "attempt": 0,
        "image": "web:1",
        "command": [],
        "args": ["-v"],
        "env": [["MODE", "pod"]],
        "working_dir": null,
        "mounts": [],
        "limits": ResourceLimits::UNLIMITED,
        "oom_score_adj": 0,
        "tty": false,
        "stdin": false,
        "log_path": "/logs/0.log",
        "run_as": null,
    });
    serde_json::from_value(spec).unwrap()
}

fn image() -> ImageConfig {
    ImageConfig {
        entrypoint: vec!["/web".to_owned()],
        cmd: vec!["--all".to_owned()],
        env: vec![
            ("MODE".to_owned(), "image".to_owned()),
            ("PATH".to_owned(), "/opt".to_owned()),
        ],
        working_dir: Some(PathBuf::from("/srv")),
        ..ImageConfig::default()
    }
}

fn document(
    spec: &ContainerSpec,
    image: &ImageConfig,
) -> Result<(Value, Vec<String>), RuntimeError> {
    let account = Account {
        uid: 33,
        gid: 34,
        groups: vec![4],
        home: "/var/www".to_owned(),
    };
    let every = CapabilitySet::of_process(-1);
    write(&Plan {
        spec,
        hostname: "web-0",
        granted: Vec::new(),
        image,
        account: &account,
        capabilities: &Capabilities::choose(&spec.privileges, every)?,
        namespaces: Namespaces {
            network: Some(PathBuf::from("/run/netns/web")),
            ipc: None,
            uts: None,
            pid: Some(PathBuf::from("/state/pid")),
        },
        mounts: Vec::new(),
        cgroup: Path::new("/pontoon/web-0/main-0"),
        seccomp: Some(json!({ "defaultAction": "SCMP_ACT_ERRNO" })),
        devices: Vec::new(),
        own_cgroups: false,
        may_protect: false,
    })
}

#[test]
fn the_pod_comes_before_the_image() {
    let (document, warnings) = document(&container(), &image()).unwrap();
    let process = &document["process"];
    assert_eq!(process["args"], json!(["/web", "-v"]));
    let env = ["PATH=/opt", "HOSTNAME=web-0", "HOME=/var/www", "MODE=pod"];
    assert_eq!(process["env"], json!(env));
    assert_eq!(process["cwd"], "/srv");
    let user = &process["user"];
    assert_eq!(
        (&user["uid"], &user["additionalGids"]),
        (&json!(33), &json!([4]))
    );
    assert_eq!(warnings, Vec::<String>::new());
    let namespaces = json!([
        { "type": "mount" },
        { "type": "network", "path": "/run/netns/web" },
        { "type": "pid", "path": "/state/pid" },
    ]);
    assert_eq!(document["linux"]["namespaces"], namespaces);
    assert_eq!(document["linux"]["cgroupsPath"], "/pontoon/web-0/main-0");
}

#[test]
fn a_privileged_container_is_not_confined() {
    let mut spec = container();
    spec.privileges.privileged = true;
    let (open, _) = document(&spec, &image()).unwrap();
    let (confined, _) = document(&container(), &image()).unwrap();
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
fn protection_that_containerd_may_not_give_is_left_out_and_said() {
    let mut spec = container();
    spec.oom_score_adj = -997;
    let (protected, warnings) = document(&spec, &image()).unwrap();
    assert_eq!(protected["process"]["oomScoreAdj"], 0);
    assert!(warnings[0].contains("-997"), "{warnings:?}");
    spec.oom_score_adj = 1000;
    let (first_to_go, _) = document(&spec, &image()).unwrap();
    assert_eq!(first_to_go["process"]["oomScoreAdj"], 1000);
}

#[test]
fn what_cannot_be_is_refused_with_the_way_out() {
    let mut spec = container();
    spec.args.clear();
    let error = document(&spec, &ImageConfig::default()).unwrap_err();
    assert!(error.to_string().contains("set command"), "{error}");
    spec.working_dir = Some(PathBuf::from("srv"));
    let error = document(&spec, &image()).unwrap_err();
    assert!(error.to_string().contains("\"srv\""), "{error}");
}

#[test]
fn a_command_beside_the_program_has_its_place_and_user() {
    let (document, _) = document(&container(), &image()).unwrap();
    let command = ["sh".to_owned()];
    let env = [("MODE".to_owned(), "exec".to_owned())];
    let process = exec_process(&document, &command, &env, Some((80, 24)), "MARK=1");
    assert_eq!(process["args"], json!(["sh"]));
    assert_eq!(process["consoleSize"], json!({ "width": 80, "height": 24 }));
    assert_eq!(process["user"], document["process"]["user"]);
    let env = [
        "PATH=/opt",
        "HOSTNAME=web-0",
        "HOME=/var/www",
        "TERM=xterm",
        "MODE=exec",
        "MARK=1",
    ];
    assert_eq!(process["env"], json!(env));
}
