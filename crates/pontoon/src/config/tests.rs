//! Where values come from, and which are refused.
#![allow(clippy::unwrap_used)]

use super::{settings::arguments, *};
use proptest::prelude::*;
use std::collections::BTreeMap;

fn read(flags: &[&str], environment: &[(&str, &str)]) -> Result<Config, ConfigError> {
    read_as(None, flags, environment)
}

fn read_file(role: Role, text: &str, flags: &[&str]) -> Result<Config, ConfigError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    read_as(
        Some(role),
        flags,
        &[("PONTOON_CONFIG", file.path().to_str().unwrap())],
    )
}

pub(crate) fn read_as(
    role: Option<Role>,
    flags: &[&str],
    environment: &[(&str, &str)],
) -> Result<Config, ConfigError> {
    let command = clap::Command::new("dev").args(arguments(role));
    let matches = command
        .try_get_matches_from(std::iter::once(&"dev").chain(flags))
        .unwrap();
    let environment: BTreeMap<String, String> = environment
        .iter()
        .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
        .collect();
    Config::read(
        role,
        &matches,
        |name| environment.get(name).cloned(),
        Path::new("/data"),
    )
}

#[test]
fn a_distance_between_snapshots_that_cannot_be_is_refused_with_what_can() {
    assert_eq!(read(&[], &[]).unwrap().snapshot_entries, 100_000);
    let some = read(&["--snapshot-entries", "500"], &[]).unwrap();
    assert_eq!(some.snapshot_entries, 500);
    for wrong in ["99", "many", "10000001"] {
        let error = read(&["--snapshot-entries", wrong], &[]).unwrap_err();
        assert!(
            error.to_string().contains("from 100 to 10000000"),
            "{error}"
        );
    }
}

#[test]
fn history_is_kept_for_five_minutes_or_as_long_as_is_said() {
    let kept = |flags: &[&str]| read(flags, &[]).map(|config| config.history.as_secs());
    assert_eq!(kept(&[]).unwrap(), 300);
    assert_eq!(kept(&["--history-seconds", "10"]).unwrap(), 10);
    assert_eq!(kept(&["--history-seconds", "1d"]).unwrap(), 86_400);
    for wrong in ["9", "5x", "8d", "604801"] {
        let error = kept(&["--history-seconds", wrong]).unwrap_err().to_string();
        assert!(error.contains("from 10 to 604800"), "{error}");
    }
}

#[test]
fn the_quota_of_the_store_is_a_size_or_zero() {
    let quota = |text: &str| {
        read(&["--store-quota", text], &[])
            .map(|it| it.store_quota)
            .ok()
    };
    assert_eq!(read(&[], &[]).unwrap().store_quota, None);
    assert_eq!(quota("2Gi"), Some(Some(2 << 30)));
    assert_eq!(quota("0"), Some(Some(0)));
    assert_eq!(["512", "512m", "much"].map(quota), [None; 3]);
}

#[test]
fn the_times_of_a_failed_node_are_settings() {
    let timing = |flags: &[&str]| read(flags, &[]).map(|config| config.node_timing);
    let standard = pontoon_controllers::node_health::Timing::STANDARD;
    assert_eq!(timing(&[]).unwrap(), standard);
    let flags = [
        "--node-suspect-seconds=off",
        "--node-spare-seconds=0",
        "--node-grace-seconds=20",
    ];
    let set = timing(&flags).unwrap();
    assert_eq!(
        (set.suspect, set.spare.as_secs(), set.grace.as_secs()),
        (None, 0, 20)
    );
    for (flag, said) in [
        ("--node-suspect-seconds=1", "from 2 to 3600, or off"),
        ("--node-spare-seconds=2d", "from 0 to 86400"),
        ("--node-grace-seconds=19", "from 20 to 3600"),
    ] {
        let error = timing(&[flag]).unwrap_err().to_string();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn a_flag_wins_over_the_environment_over_the_file_over_the_default() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pontoon.yaml");
    std::fs::write(
        &file,
        "listen: 127.0.0.1:1\ncluster-domain: file.local\nservice-cidr: 10.1.0.0/16\n",
    )
    .unwrap();
    let file = file.to_str().unwrap();
    let config = read(
        &["--listen", "127.0.0.1:3", "--config", file],
        &[
            ("PONTOON_LISTEN", "127.0.0.1:2"),
            ("PONTOON_CLUSTER_DOMAIN", "env.local"),
        ],
    )
    .unwrap();
    assert_eq!(
        (config.listen.port(), config.cluster_domain.as_str()),
        (3, "env.local")
    );
    assert_eq!(
        (config.service_cidr.as_str(), config.pod_cidr.as_str()),
        ("10.1.0.0/16", "10.244.0.0/16")
    );
    let shown = config.values.show();
    assert!(
        shown.contains("127.0.0.1:3  (flag)")
            && shown.contains("environment PONTOON_CLUSTER_DOMAIN"),
        "{shown}"
    );
    assert!(
        shown.contains(&format!("(file {file}, line 3)"))
            && shown.contains("10.244.0.0/16  (default)"),
        "{shown}"
    );
}

#[test]
fn a_file_is_read_however_it_was_saved() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pontoon.yaml");
    let text = "\u{feff}node-name: one\r\ncluster-domain: file.local\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &utf16] {
        std::fs::write(&file, bytes).unwrap();
        let config = read(&["--config", file.to_str().unwrap()], &[]).unwrap();
        assert_eq!(config.node_name, "one");
    }
    std::fs::write(&file, "node-name: one\ncluster-domain:\n").unwrap();
    let config = read(&["--config", file.to_str().unwrap()], &[]).unwrap();
    assert_eq!(config.cluster_domain, "cluster.local", "no value is none");
    std::fs::write(&file, b"node-name: one\ncluster-domain: k\xf6ln.local\n").unwrap();
    let error = read(&["--config", file.to_str().unwrap()], &[]).unwrap_err();
    assert!(error.to_string().contains("line 2 is not UTF-8"), "{error}");
}

#[test]
fn what_cannot_be_used_names_the_setting_and_its_source() {
    for (variable, value, words) in [
        (
            "PONTOON_LISTEN",
            "nowhere",
            "listen (from environment PONTOON_LISTEN)",
        ),
        ("PONTOON_LOG_FORMAT", "xml", "log-format"),
        ("PONTOON_POD_CIDR", "10.0.0.0", "pod-cidr"),
        ("PONTOON_NODE_IP", "10.0.0", "node-ip"),
        ("PONTOON_NODE_NAME", "A B", "node-name"),
    ] {
        let error = read(&[], &[(variable, value)]).unwrap_err().to_string();
        assert!(error.contains(words) && error.contains(value), "{error}");
    }
}

#[test]
fn addresses_to_be_reached_at_are_a_host_and_perhaps_a_port() {
    let host = |host: &str, port| Some((host.to_owned(), port));
    assert_eq!(host_and_port("10.0.0.1"), host("10.0.0.1", None));
    assert_eq!(
        host_and_port("a.example:7443"),
        host("a.example", Some(7443))
    );
    assert_eq!(host_and_port("[::1]:7443"), host("::1", Some(7443)));
    assert_eq!(host_and_port("[::1]"), host("::1", None));
    for wrong in [
        "",
        ":1",
        "a:b",
        "0.0.0.0",
        "0.0.0.0:1",
        "[::]",
        "[::1",
        "a b",
        "[a]:1",
        "::1",
    ] {
        assert_eq!(host_and_port(wrong), None, "{wrong}");
    }
}

#[test]
fn the_peers_port_is_the_one_behind_the_apis() {
    let config = read(&["--listen", "127.0.0.1:7000"], &[]).unwrap();
    assert_eq!(config.peer_listen.port(), 7001);
    assert_eq!(
        read(&["--listen", "127.0.0.1:0"], &[])
            .unwrap()
            .peer_listen
            .port(),
        0
    );
}

#[test]
fn the_key_that_wraps_comes_from_one_place() {
    let config = read(&["--encryption-key-file", "/k"], &[]).unwrap();
    assert_eq!(config.wrapping.key, Some(KeySource::File("/k".into())));
    let config = read(
        &["--encryption-old-key-file", "/k"],
        &[("PONTOON_ENCRYPTION_KEY_COMMAND", "get key")],
    )
    .unwrap();
    assert_eq!(
        config.wrapping.key,
        Some(KeySource::Command("get key".into()))
    );
    assert_eq!(config.wrapping.old_key, Some(KeySource::File("/k".into())));
    for (flags, words) in [
        (
            ["--encryption-key-file=/k", "--encryption-key-command=x"],
            "two sources",
        ),
        (
            ["--encryption-old-key-file=/k", "--log-format=json"],
            "needs the new key too",
        ),
    ] {
        let error = read(&flags, &[]).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_token_is_not_shown() {
    let config = read(&[], &[("PONTOON_TOKEN", "hush")]).unwrap();
    assert_eq!(config.token.as_deref(), Some("hush"));
    assert!(
        !config.values.show().contains("hush"),
        "{}",
        config.values.show()
    );
}

#[test]
fn a_setting_must_agree_with_the_cluster_unless_nobody_gave_it() {
    let mut config = read(&["--pod-cidr", "10.1.0.0/16"], &[]).unwrap();
    let error = config
        .adopt("10.2.0.0/16", "10.3.0.0/16", "c.local")
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("pod-cidr (from flag)") && error.contains("10.3.0.0/16"),
        "{error}"
    );
    config
        .adopt("10.2.0.0/16", "10.1.0.0/16", "c.local")
        .unwrap();
    assert_eq!(
        (config.service_cidr.as_str(), config.cluster_domain.as_str()),
        ("10.2.0.0/16", "c.local")
    );
}

#[test]
fn a_file_with_an_unknown_or_repeated_setting_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pontoon.yaml");
    for (content, words) in [
        ("lisen: x\n", "lisen"),
        ("listen: a\nlisten: b\n", "twice"),
        ("- a\n", "map"),
        ("# listen: a\n", "it is empty"),
        ("a: [", "pontoon.yaml"),
    ] {
        std::fs::write(&file, content).unwrap();
        let error = read(&["--config", file.to_str().unwrap()], &[])
            .unwrap_err()
            .to_string();
        assert!(error.contains(words), "{error}");
    }
    assert!(
        read(&["--config", "/nonexistent/x.yaml"], &[])
            .unwrap_err()
            .to_string()
            .contains("/nonexistent/x.yaml")
    );
}

#[test]
fn a_node_keeps_its_name_unless_the_setting_gives_one() {
    let (directory, world) = (tempfile::tempdir().unwrap(), pontoon_world::World::real());
    let authorities = pontoon_identity::Authorities::open(directory.path(), &world).unwrap();
    let node = pontoon_api::NodeName::new("earlier-host");
    let credentials = authorities.cluster.node(&node, world.now()).unwrap();
    Enrolment::new(&node, &credentials, "")
        .write(directory.path())
        .unwrap();
    let flags = [
        "--data-dir",
        directory.path().to_str().unwrap(),
        "--node-name",
        "given",
    ];
    for (count, name) in [(2, "earlier-host"), (4, "given")] {
        let config = read_as(Some(Role::Agent), &flags[..count], &[]).unwrap();
        assert_eq!(config.node_name, name);
    }
}

#[test]
fn values_in_a_file_are_taken_as_typed() {
    let text = "---\nnew-formats: off # for now\nrepair: off\nnode-suspect-seconds: off\n\
        advertise: &own 10.0.0.1\ntls-san: [no, *own]\nsnapshot-entries: 1_000\n---\n";
    let config = read_file(Role::Server, text, &[]).unwrap();
    assert!(!config.new_formats && !config.repair && config.node_timing.suspect.is_none());
    assert_eq!(config.tls_san, ["no", "10.0.0.1"]);
    assert_eq!(config.snapshot_entries, 1000);
    for name in ["no", "010", "1.10", "0x1f", "1e3"] {
        let config = read_file(Role::Agent, &format!("node-name: {name}"), &[]).unwrap();
        assert_eq!(config.node_name, name);
    }
}

#[test]
fn every_setting_of_every_command_comes_by_flag_variable_and_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let config = format!("--config={}", file.path().display());
    for setting in settings::all() {
        let name = setting.name;
        std::fs::write(file.path(), format!("{name}: file")).unwrap();
        for role in setting.roles.iter().copied().map(Some) {
            let value = |flag: &str, variable: &str| {
                let command = clap::Command::new("x").args(arguments(role));
                let matches = command.try_get_matches_from(["x", flag]).unwrap();
                let environment = |asked: &str| (asked == variable).then(|| "variable".to_owned());
                let values = Values::read(role, &matches, environment, Path::new("/data"));
                values.unwrap().given(name).unwrap()
            };
            assert_eq!(value(&config, ""), "file");
            assert_eq!(value(&config, &setting.variable()), "variable");
            assert_eq!(
                value(&format!("--{name}=flag"), &setting.variable()),
                "flag"
            );
        }
    }
}

#[test]
fn released_variables_and_forms_of_flags_hold() {
    let variables = [
        ("PONTOON_RUNTIME", "containerd"),
        ("PONTOON_CONTAINERD_HANDLERS", "kata=/k"),
        ("PONTOON_RUNTIME_ALIASES", "runc=containerd"),
    ];
    let config = read(&["--pod-max-pids", "-1"], &variables).unwrap();
    assert_eq!(config.values.text("containerd-handler"), "kata=/k");
    assert_eq!(config.node.agent.runtime_aliases["runc"], "containerd");
    assert_eq!(config.node.agent.housekeeping.pod_pids, Some(0));
    let twice = ["--runtime-alias=a=process", "--runtime-alias=b=process"];
    assert_eq!(
        read(&twice, &[]).unwrap().node.agent.runtime_aliases.len(),
        2
    );
}

#[test]
fn a_mistake_in_a_file_has_its_line() {
    for (line, words) in [
        ("kubelet-port: false", "neither on nor off"),
        ("kept-logs: 512m", "512Mi"),
        ("dataDir: /d", "write data-dir"),
        ("node-name: b", "also in line 2"),
        ("system-reserved: {cpu: 1}", "a list of values"),
        ("image-credential-provider-config: /c", "bin-dir too"),
        ("--- {nodes: 1}", "second document"),
    ] {
        let text = format!("# one\r\nnode-name: a\r\n{line}\r\n");
        let error = read_file(Role::Agent, &text, &[]).unwrap_err().to_string();
        assert!(error.contains("line 3") && error.contains(words), "{error}");
    }
}

#[test]
fn a_line_for_another_command_gives_a_warning() {
    let config = read_file(Role::Server, "runtime: nonsense", &[]).unwrap();
    let warnings = config.values.warnings.concat();
    assert!(warnings.ends_with("line 1) is not a setting of `pontoon server`"));
    assert!(!config.values.show().contains("runtime"));
}

#[test]
fn the_stronger_of_token_and_token_file_counts() {
    let config = read_file(Role::Agent, "token-file: /gone", &["--token=hush"]).unwrap();
    assert_eq!(config.node.tokens().unwrap(), ["hush"]);
    let error = read(&["--token=hush", "--token-file=/t"], &[]).unwrap_err();
    assert!(!error.to_string().contains("hush"), "{error}");
}

#[test]
fn dev_has_a_console_and_leaves_kubelets_places_alone() {
    let of = |role, flags: &[&str]| read_as(Some(role), flags, &[]).unwrap();
    assert!(of(Role::Server, &[]).console.listen.is_none());
    assert!(
        of(Role::Dev, &["--console-listen=off"])
            .console
            .listen
            .is_none()
    );
    let dev = of(Role::Dev, &[]);
    assert!(dev.console.listen.unwrap().ip().is_loopback());
    assert_eq!(dev.node.agent.kept_logs_bytes, 512 << 20);
    let agent = &dev.node.agent;
    assert!(agent.log_root.is_none() && agent.kubelet_dir.is_none() && !agent.serves_kubelet_port);
}

proptest! {
    #[test]
    fn no_file_and_no_value_makes_reading_panic(text in ".{0,200}", setting in 0..256_usize, value in ".{0,40}") {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("pontoon.yaml");
        let settings: Vec<String> = arguments(None)
            .into_iter()
            .filter_map(|argument| argument.get_long().map(str::to_owned))
            .collect();
        let setting = &settings[setting % settings.len()];
        for content in [text.clone(), format!("{setting}: {text}\n"), format!("{setting}: {value:?}\n")] {
            std::fs::write(&file, content).unwrap();
            // Refused or taken: either is an answer.
            let _ = read(&["--config", file.to_str().unwrap()], &[]);
        }
        let variable = format!("PONTOON_{}", setting.replace('-', "_").to_uppercase());
        let _ = read(&[], &[(variable.as_str(), value.as_str())]);
    }
}
