#![allow(clippy::unwrap_used)]

use super::*;
use pontoon_fixtures::until;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;
use tempfile::TempDir;

/// Hooks that hold one address. The script runs in the directory.
fn holding(script: &str, timeout: Duration) -> (TempDir, AddressHooks) {
    let directory = tempfile::tempdir().unwrap();
    let [source, path] = ["source", "hook"].map(|it| directory.path().join(it));
    fs::write(&source, format!("#!/bin/sh\ncd \"${{0%/*}}\"\n{script}\n")).unwrap();
    // A file that this process has written may be open in another test's fork (ETXTBSY).
    let installed = std::process::Command::new("install")
        .arg(source)
        .arg(&path)
        .status();
    assert!(installed.unwrap().success());
    let mut hooks = AddressHooks::new(Program {
        path,
        node: "one".into(),
        timeout,
    });
    hooks.hold(&["192.0.2.1".parse().unwrap()]);
    (directory, hooks)
}

#[tokio::test]
async fn a_failure_is_reported_until_a_retry_succeeds() {
    let (directory, hooks) = holding("test -e \"$1-$2\" || exit 7", ADDRESS_HOOK_TIMEOUT);
    assert_eq!(hooks.observation().reason, "HookRunning");
    until("it fails", async || hooks.observation().holds).await;
    assert!(hooks.observation().message.contains("exit status: 7"));
    fs::write(directory.path().join("192.0.2.1-one"), "").unwrap();
    until("it succeeds", async || !hooks.observation().holds).await;
    assert_eq!(hooks.observation().reason, "HookSucceeded");
}

#[tokio::test]
async fn a_hook_that_hangs_is_a_failure_also_on_a_standby_until_its_file_changes() {
    let (directory, mut hooks) = holding("sleep 60", Duration::from_millis(50));
    until("it fails", async || hooks.observation().holds).await;
    assert!(hooks.observation().message.contains("did not end"));
    hooks.hold(&[]);
    hooks.note_file(preflight::check(&directory.path().join("hook")));
    let seen = hooks.observation();
    assert!(seen.holds && seen.message.contains("did not end"));
    assert!(seen.message.contains("cordon it again"));
    hooks.note_file(Ok(SystemTime::UNIX_EPOCH));
    assert!(!hooks.observation().holds);
}

#[tokio::test]
async fn the_loss_of_the_address_ends_the_children_of_its_hook() {
    let (directory, mut hooks) = holding("sleep 60 & echo $! > pid; wait", ADDRESS_HOOK_TIMEOUT);
    let runs = || {
        let pid = fs::read_to_string(directory.path().join("pid")).unwrap_or_default();
        fs::read(format!("/proc/{}/cmdline", pid.trim())).is_ok_and(|it| it.starts_with(b"sleep"))
    };
    until("the child runs", async || runs()).await;
    hooks.hold(&[]);
    until("the child ends", async || !runs()).await;
}

#[tokio::test]
async fn no_hook_runs_for_an_address_that_several_nodes_may_take() {
    let (_directory, mut hooks) = holding("true", ADDRESS_HOOK_TIMEOUT);
    let held = ["192.0.2.1", "192.0.2.2"].map(|it| it.parse::<IpAddr>().unwrap());
    let exemptions = Exemptions {
        contested: vec![held[0]],
        outgoing: Vec::new(),
    };
    hooks.follow(&held, &exemptions);
    assert!(hooks.held.keys().eq(&held[1..]));
    assert_eq!(hooks.observation().reason, "PoolSelectsSeveralNodes");
    hooks.follow(&held, &Exemptions::default());
    assert!(hooks.held.keys().eq(&held) && !hooks.observation().holds);
}

#[tokio::test]
async fn a_hook_that_cannot_start_has_no_output_to_read() {
    let (directory, hooks) = holding("true", ADDRESS_HOOK_TIMEOUT);
    fs::remove_file(directory.path().join("hook")).unwrap();
    until("it fails", async || hooks.observation().holds).await;
    assert!(hooks.observation().message.contains("#! line"));
}

#[tokio::test]
async fn an_outgoing_holder_runs_no_hook() {
    let (_directory, mut hooks) = holding("true", ADDRESS_HOOK_TIMEOUT);
    let exemptions = Exemptions {
        contested: Vec::new(),
        outgoing: hooks.held.keys().copied().collect(),
    };
    hooks.follow(&exemptions.outgoing, &exemptions);
    assert!(hooks.held.is_empty());
    assert_eq!(hooks.state().0, HookReason::HandingOver);
}

#[tokio::test]
async fn a_standby_says_why_its_hook_could_not_start() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("hook");
    let mut hooks = AddressHooks::new(Program {
        path: path.clone(),
        node: "one".into(),
        timeout: ADDRESS_HOOK_TIMEOUT,
    });
    assert_eq!(hooks.state().0, HookReason::Unusable);
    for (text, mode, part) in [
        ("#!/bin/sh\n", 0o644, "not an executable"),
        ("#!/bin/sh\r\n", 0o755, "CRLF"),
        ("\u{feff}#!/bin/sh\n", 0o755, "byte order mark"),
        ("#!/no/shell\n", 0o755, "/no/shell"),
        ("#! /bin/sh -e\n", 0o755, "has not failed"),
    ] {
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        hooks.note_file(preflight::check(&path));
        assert!(hooks.observation().message.contains(part), "{part}");
    }
}
