//! The tutorial and the README's five minutes, run as the pages print them.

use crate::dev::rootless::{RANGES, equip};
use pontoon_tests::{Cluster, User, binary, root, shop_images, testdata};
use std::fs;
use std::process::Command;

/// Runs the `sh` blocks of `page` in one shell, with `setup` in place of the first. A `text` block must
/// be in the output of the block before it.
fn follow(page: &str, setup: &str, mut bash: Command) {
    let mut script = format!("trap '[ $? = 0 ] || pontoon why >&2' EXIT\n{setup}\nset -x\n");
    let (mut steps, mut expected) = (0_usize, Vec::new());
    for block in page.split("```").skip(1).step_by(2).skip(1) {
        match block.split_once('\n').unwrap() {
            ("sh", commands) => {
                script.extend(["printf '\\f'\n", commands]);
                steps += 1;
            }
            ("text", text) => expected.push((steps, text.trim())),
            (other, _) => panic!("a block of {other:?} would not be checked"),
        }
    }
    assert!(!expected.is_empty(), "the page shows no output");

    let output = bash.args(["-euc", &script]).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stdout}\n{stderr}");
    for (step, text) in expected {
        let printed = stdout.split('\x0c').nth(step).unwrap();
        assert!(printed.contains(text), "{text} is not in:\n{printed}");
    }
}

#[test]
fn the_tutorial_leads_to_an_https_site_and_restores_its_data() {
    let page = fs::read_to_string(root().join("docs/getting-started/tutorial.md")).unwrap();
    let setup = fs::read_to_string(testdata("tutorial.sh")).unwrap();
    let cluster = Cluster::new(User::Root, &[]);
    let mut bash = cluster.command("timeout");
    bash.args(["5m", "unshare", "--mount", "bash"]).envs([
        ("SOURCE", root()),
        ("PROGRAM", binary()),
        ("IMAGES", shop_images()),
    ]);
    follow(&page, &setup, bash);
}

#[test]
fn the_five_minutes_work_without_root() {
    let page = fs::read_to_string(root().join("README.md")).unwrap();
    let mut sections = page.split("\n## ");
    let section = sections.find(|it| it.starts_with("Five minutes")).unwrap();
    let mut cluster = Cluster::new(User::Ordinary, &[]);
    equip(&mut cluster, RANGES, true);
    let mut bash = cluster.command("bash");
    bash.env("SOURCE", root()).env_remove("KUBECONFIG");
    follow(section, r#"cd "$SOURCE""#, bash);
}
