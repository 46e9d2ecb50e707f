#![allow(clippy::unwrap_used)]
use super::*;

const HYBRID: &str = "\
31 23 0:28 / /sys/fs/cgroup rw,relatime - tmpfs tmpfs rw,mode=755
32 31 0:29 / /sys/fs/cgroup/cpu,cpuacct rw,relatime shared:9 - cgroup cgroup rw,cpu,cpuacct
35 31 0:32 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory
36 31 0:33 / /sys/fs/cgroup/devices rw,relatime - cgroup cgroup rw,devices
41 31 0:38 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw
";

#[test]
fn a_hybrid_node_has_controllers_where_they_are_mounted() {
    let found = parse_mounts(HYBRID, |_| "hugetlb\n".to_owned());
    let mounts: Vec<_> = found
        .iter()
        .map(|h| (h.mount.to_str().unwrap(), h.unified))
        .collect();
    assert_eq!(
        mounts,
        [
            ("/sys/fs/cgroup/cpu,cpuacct", false),
            ("/sys/fs/cgroup/memory", false),
            ("/sys/fs/cgroup/unified", true),
            ("/sys/fs/cgroup/devices", false)
        ]
    );
    assert!(found[0].controllers.contains("cpuacct") && found[2].controllers.is_empty());
}

#[test]
fn a_unified_node_has_its_controllers_in_one_place() {
    let mounts = "30 23 0:26 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n";
    let found = parse_mounts(mounts, |_| "cpuset cpu io memory pids\n".to_owned());
    assert_eq!(found.len(), 1);
    assert!(
        ["cpu", "memory", "pids"]
            .iter()
            .all(|name| found[0].controllers.contains(*name))
    );
}

/// A directory in place of a unified hierarchy. The kernel's part is played by the test: it makes the files that are read.
fn unified(root: &Path) -> Cgroups {
    let controllers = ["cpu", "memory", "pids"].map(str::to_owned).into();
    Cgroups {
        hierarchies: vec![Hierarchy {
            mount: root.to_owned(),
            controllers,
            unified: true,
        }],
        others: Vec::new(),
        parent: PathBuf::from("pontoon"),
    }
}

const BOUNDS: ResourceLimits = ResourceLimits {
    memory_limit_bytes: Some(64 << 20),
    ..ResourceLimits::UNLIMITED
};

#[test]
fn an_oom_kill_at_the_pods_limit_takes_one_whole_container() {
    let root = tempfile::tempdir().unwrap();
    let cgroups = unified(root.path());
    cgroups.create("pod-0", None, &BOUNDS);
    cgroups.create("pod-0", Some("main-0"), &ResourceLimits::UNLIMITED);
    let pod = root.path().join("pontoon/pod-0");
    assert!(!pod.join("memory.oom.group").exists());
    let of_container = fs::read_to_string(pod.join("main-0/memory.oom.group"));
    assert_eq!(of_container.unwrap(), "1");
}

#[test]
fn on_version_2_controllers_are_passed_down_to_where_processes_are_and_no_further() {
    let root = tempfile::tempdir().unwrap();
    let (group, warnings) = unified(root.path()).create("pod-0", Some("main-0"), &BOUNDS);
    assert_eq!(warnings, Vec::<String>::new());
    let leaf = root.path().join("pontoon/pod-0/main-0");
    let passed_down = |directory: &Path| directory.join("cgroup.subtree_control").exists();
    assert!(leaf.ancestors().skip(1).take(3).all(passed_down));
    // A group that passes controllers down may hold no processes.
    assert!(!passed_down(&leaf));
    assert_eq!(
        fs::read_to_string(leaf.join("memory.max")).unwrap(),
        "67108864"
    );
    let plan = group.plan();
    assert_eq!(plan.procs, [leaf.join("cgroup.procs")]);
    assert_eq!(plan.oom, Some(leaf.join("memory.events")));
}

#[test]
fn version_2_is_read_and_killed_by_its_own_files() {
    let root = tempfile::tempdir().unwrap();
    let cgroups = unified(root.path());
    let (group, _) = cgroups.create("pod-0", Some("main-0"), &ResourceLimits::UNLIMITED);
    let leaf = root.path().join("pontoon/pod-0/main-0");
    for (file, text) in [
        ("memory.current", "9000\n"),
        ("memory.stat", "anon 5000\ninactive_file 4000\n"),
        (
            "memory.events",
            "max 12\noom 2\noom_kill 1\noom_group_kill 1\n",
        ),
        ("cpu.stat", "usage_usec 70\nuser_usec 50\n"),
        ("pids.current", "3\n"),
    ] {
        fs::write(leaf.join(file), text).unwrap();
    }
    assert_eq!(group.usage(), (Some(70_000), Some(5_000), Some(3)));
    assert_eq!(oom_kills(&group.plan().oom.unwrap()), 1);
    group.kill();
    assert_eq!(fs::read_to_string(leaf.join("cgroup.kill")).unwrap(), "1");
}

#[test]
fn what_has_a_group_is_found() {
    let root = tempfile::tempdir().unwrap();
    let cgroups = unified(root.path());
    assert_eq!(cgroups.found(), BTreeMap::new());
    cgroups.create("pod-0", Some("main-0"), &ResourceLimits::UNLIMITED);
    cgroups.create("pod-0", Some("side-1"), &ResourceLimits::UNLIMITED);
    cgroups.create("pod-1", None, &ResourceLimits::UNLIMITED);
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let expected = [
        ("pod-0", names(&["main-0", "side-1"])),
        ("pod-1", names(&[])),
    ];
    let expected = expected.map(|(sandbox, containers)| (sandbox.to_owned(), containers));
    assert_eq!(cgroups.found(), BTreeMap::from(expected));
}

#[test]
fn a_controller_that_version_2_does_not_delegate_is_said() {
    let root = tempfile::tempdir().unwrap();
    let cgroups = unified(root.path());
    // Without the controller a new group has no file of it, as here.
    let why = cgroups.probe("memory").unwrap();
    assert!(why.starts_with("cannot make a group in "), "{why}");
    let why = cgroups.probe("cpuacct").unwrap();
    assert!(why.contains("has the cpuacct controller"), "{why}");
}

#[test]
fn all_pods_together_weigh_as_much_as_the_cores() {
    let root = tempfile::tempdir().unwrap();
    let mut cgroups = unified(root.path());
    cgroups.parent.push("one");
    cgroups.create("pod-0", None, &BOUNDS);
    let cores = std::thread::available_parallelism().unwrap().get() as u64;
    let weight = |group: &str| fs::read_to_string(root.path().join(group).join("cpu.weight")).ok();
    let expected = Some(limits::weight(1024 * cores).to_string());
    assert_eq!(
        [weight("pontoon"), weight("pontoon/one"), weight("")],
        [expected.clone(), expected, None]
    );
}

#[test]
fn a_container_does_not_start_without_a_limit_that_the_kernel_refuses() {
    let root = tempfile::tempdir().unwrap();
    let cgroups = unified(root.path());
    assert!(cgroups.create_for_start("pod-0", "main-0", &BOUNDS).is_ok());
    // A write to a directory fails, as a refused one does.
    fs::create_dir_all(root.path().join("pontoon/pod-0/main-1/memory.max")).unwrap();
    let refused = cgroups.create_for_start("pod-0", "main-1", &BOUNDS);
    assert!(matches!(refused, Err(RuntimeError::StartError { .. })));
}
