//! A short campaign: three real servers, three nodes, every workload, some kinds of fault once each. Needs root, `/dev/fuse`, `/dev/net/tun`
//! and Debian's iproute2; the program says so where something is missing. `make chaos` is the long one.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// One of each family: a crash, lost writes on all disks at once, a cut network, a stopped majority, another member, a snapshot,
/// a large entry on narrow links.
const FAULTS: &str =
    "kill,power-cut-all,isolate-leader,pause-majority,replace,snapshot-storm,narrow";

#[test]
fn a_short_campaign_shows_nothing_wrong_and_leaves_nothing_behind() {
    let place = tempfile::tempdir().unwrap();
    let (ground, out) = (place.path().join("ground"), place.path().join("out"));
    let child = Command::new(env!("CARGO_BIN_EXE_chaos"))
        .args(["--servers", "3", "--rounds", "1", "--seed", "1", "--faults"])
        .arg(FAULTS)
        .arg("--ground")
        .arg(&ground)
        .arg("--out")
        .arg(&out)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let own = format!("pontoon-chaos-{}", child.id());
    let output = child.wait_with_output().unwrap();
    let told = format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(output.status.success(), "{told}");
    let folder = out.join("3-servers-seed-1");
    for name in ["report.html", "summary.json", "register.edn", "append.edn"] {
        assert!(folder.join(name).exists(), "no {name}: {told}");
    }
    let summary = fs::read_to_string(folder.join("summary.json")).unwrap();
    for kind in FAULTS.split(',') {
        assert!(summary.contains(&format!("\"kind\": \"{kind}\"")), "{told}");
    }
    assert_eq!(names(&ground), [""; 0]);
    let mounts = fs::read_to_string("/proc/mounts").unwrap();
    assert!(!mounts.contains(&own), "{mounts}");
    let namespaces = names(Path::new("/run/netns"));
    assert!(!namespaces.iter().any(|name| name.starts_with(&own)));
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect()
}
