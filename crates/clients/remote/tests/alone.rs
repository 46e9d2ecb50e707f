//! What the client alone depends on, what it does, and how it is installed.
#![allow(clippy::unwrap_used)]

#[path = "../../../pontoon/build/commit.rs"]
mod commit;

use std::process::{Command, Output};

const NEED_LINUX_OR_ROCKSDB: [&str; 9] = [
    "pontoon-storage",
    "pontoon-network",
    "pontoon-runtime",
    "librocksdb-sys",
    "libcontainer",
    "libseccomp",
    "netlink-sys",
    "procfs",
    "nix",
];

#[track_caller]
fn says(output: Output, code: i32, words: &str) -> String {
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{said}");
    assert!(said.contains(words), "{said}");
    said
}

#[test]
fn no_library_of_the_client_needs_linux_or_rocksdb() {
    let tree = Command::new(env!("CARGO"))
        .args("tree --offline -p pontoon-remote --edges normal,build --prefix none".split(' '))
        .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
        .output();
    let tree = says(tree.unwrap(), 0, "pontoon-client v");
    for name in tree.lines().filter_map(|line| line.split(' ').next()) {
        assert!(!NEED_LINUX_OR_ROCKSDB.contains(&name), "it uses {name}");
    }
}

#[test]
fn the_client_has_the_verbs_and_names_what_it_lacks() {
    let run = |words: &str| {
        let mut program = Command::new(env!("CARGO_BIN_EXE_pontoon-remote"));
        program.args(words.split(' ')).output().unwrap()
    };
    says(run("version --client=true"), 0, env!("BUILD_VERSION"));
    says(run("--version"), 0, env!("BUILD_VERSION"));
    says(run("pods"), 2, "hint: pontoon get pods");
    says(run("dev --data-dir here"), 2, "needs the whole program");
}

#[test]
fn the_install_script_installs_only_what_has_the_listed_sum() {
    let place = tempfile::tempdir().unwrap();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/install.sh");
    let shell = |line: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-ec", line, script]).current_dir(&place);
        shell.output().unwrap()
    };
    let pack = |text: &str| {
        let line = format!(
            "mkdir -p bin; printf '#!/bin/sh\\n{text}' >bin/pontoon; chmod +x bin/pontoon
             for arch in amd64 arm64; do tar -czf pontoon-client_1.0.0_linux_$arch.tar.gz bin; done"
        );
        says(shell(&line), 0, "");
    };
    let list = || says(shell("sha256sum *.tar.gz >SHA256SUMS"), 0, "");
    let install = || shell(r#"sh "$0" --client --prefix "my home" ."#);
    says(install(), 1, "cannot get ./SHA256SUMS");
    pack("echo first");
    list();
    says(install(), 0, "Installed my home/bin/pontoon");
    pack("exit 1");
    says(install(), 1, "does not have the sum");
    list();
    says(install(), 1, "does not start here");
    says(shell("'my home/bin/pontoon'"), 0, "first");
}
