//! A claim without a class gets a volume on a node, and its data stays until the claim is deleted.

mod mistakes;
mod moves;

use crate::cli::{Cli, Kubectl};
use crate::expect::until_equals;
use crate::manifests::{documents, pvc};
use crate::membership::join_node;
use crate::registry::load_hello;
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, Engines, Servers, User, binary, client_program, root, testdata};
use std::io::Write as _;
use std::path::Path;

/// Each start of the program adds a line to a file in the volume.
const WRITER: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: writer}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 1234, fsGroup: 4321}
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
  - name: main
    image: host
    volumeMounts: [{name: data, mountPath: /data}]
    command:
    - sh
    - -c
    - echo start >> /data/log; until rm /data/end 2>/dev/null; do sleep 0.1; done
"#;

const EPHEMERAL: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: once}
spec:
  restartPolicy: Never
  volumes:
  - name: scratch
    ephemeral:
      volumeClaimTemplate:
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  containers:
  - {name: main, image: host, volumeMounts: [{name: scratch, mountPath: /s}], command: [touch, /s/file]}
"#;

const DIRECTORY: &str = "jsonpath={.items[0].metadata.annotations.pontoon/directory}";

#[test]
fn data_outlives_pods_and_agents_within_a_size_that_can_grow() {
    let mut servers = Servers::of(1);
    let mut agent = join_node(&servers, "one", &[]);
    let writer = |size: &str| {
        let claim = pvc("data").set("/spec/resources/requests/storage", size);
        format!("{}---{WRITER}", documents(&[claim]))
    };
    servers.submit(writer("32Mi"));
    servers.must("wait --for=condition=Ready pod/writer");
    let data = servers.must(&format!("get pv -o {DIRECTORY}"));
    let data = Path::new(data.trim());
    let log = || std::fs::read_to_string(data.join("log")).unwrap_or_default();
    until_equals("the pod writes", "start\n", log);
    assert_eq!(
        servers.must("exec writer -- stat -c %g /data/log"),
        "4321\n"
    );
    let fill = "exec writer -- dd if=/dev/zero of=/data/large bs=1M count=40";
    servers.refuses(fill, "No space left");
    let page = |path: &str| {
        let path = format!("/api/v1/nodes/one/proxy/{path}");
        servers.kubectl(1, ["get", "--raw", &path]).ok()
    };
    eventually("the node says that the claim is full", || {
        let metrics = page("metrics");
        let bytes = |name: &str| {
            let series = format!(
                r#"kubelet_volume_stats_{name}_bytes{{namespace="default",persistentvolumeclaim="data"}} "#
            );
            let mut lines = metrics.lines();
            let value = lines.find_map(|line| line.strip_prefix(&series));
            value.map(|value| value.parse::<u64>().unwrap() >> 20)
        };
        let found = ["capacity", "used", "available"].map(bytes);
        matches!(found, [Some(20..=32), Some(20..=32), Some(0..=1)])
            .then_some(())
            .ok_or(format!("{found:?}"))
    });
    assert!(page("stats/summary").contains(r#""pvcRef":{"name":"data","namespace":"default"}"#));

    servers.must("delete pod writer");
    servers.must(r#"patch pvc data -p {"spec":{"resources":{"requests":{"storage":"96Mi"}}}}"#);
    servers.must("wait --for=jsonpath={.status.capacity.storage}=96Mi pvc/data");
    servers.submit(writer("96Mi"));
    until_equals("the next pod finds the data", "start\nstart\n", log);
    servers.must("wait --for=condition=Ready pod/writer");
    servers.must(fill);

    // The node loses its agent, its container and its mount, and no server is there.
    assert_eq!(agent.stop(), 0);
    servers.kill(1);
    std::fs::write(data.join("end"), "").unwrap();
    nix::mount::umount2(data.parent().unwrap(), nix::mount::MntFlags::MNT_DETACH).unwrap();
    agent.launch_on(servers.namespace(), &[]);
    until_equals(
        "the node mounts the volume by itself",
        "start\nstart\nstart\n",
        log,
    );

    servers.start(1, &[]);
    servers.must("delete pvc data --wait=false");
    assert_eq!(log(), "start\nstart\nstart\n");
    servers.must("delete pod writer");
    servers.must("wait --for=jsonpath={.status.phase}=Released pv --all");
    servers.must("delete pv --all");
    until_equals("the volume goes", "", || servers.must("get pv -o name"));
    assert_eq!(
        std::fs::read_dir(data.ancestors().nth(3).unwrap())
            .unwrap()
            .count(),
        0
    );
}

#[test]
fn without_root_a_volume_is_a_directory_and_an_ephemeral_one_goes_with_its_pod() {
    let cluster = Cluster::start_as(User::Ordinary);
    let _ = cluster.apply(EPHEMERAL);
    cluster.wait("jsonpath={.status.phase}=Succeeded", "pod/once");
    let data = cluster.pontoon(["get", "pv", "-o", DIRECTORY]).ok();
    let file = Path::new(data.trim()).join("file");
    assert!(file.exists());
    until_equals("the claim's author is warned", "once-scratch", || {
        let events = "events --field-selector=reason=SizeNotEnforced";
        Kubectl(&cluster).field(events, "{.items[*].involvedObject.name}")
    });
    let _ = cluster.pontoon(["delete", "pod", "once"]).ok();
    until_equals("claim and volume go", "", || {
        cluster.pontoon(["get", "pvc,pv", "-o", "name"]).ok()
    });
    assert!(!file.exists());
}

/// Runs a script that starts a cluster and checks its own results.
fn play(script: &str) {
    let network = pontoon_tests::NetworkNamespace::new();
    let mut command = network.command(root().join(script));
    command
        .env("PONTOON", binary())
        .env("PYTHON", client_program("python3"))
        .env("IMAGES", binary().with_file_name("../images"))
        .env("NO_PROXY", "*");
    let output = command.output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    assert!(output.status.success(), "{said}");
    for line in said.lines().filter(|line| line.starts_with("NOT TESTED")) {
        // The test runner would hide what `eprintln!` prints.
        let _ = writeln!(std::io::stderr(), "{line}");
    }
}

#[test]
fn a_csi_volume_follows_its_pod_and_is_never_on_two_nodes() {
    play("tests/testdata/storage/csi.sh");
}

#[test]
fn a_size_holds_on_btrfs_and_a_full_disk_is_explained() {
    play("tests/testdata/storage/disks.sh");
}

#[test]
fn a_volume_comes_back_after_errors_a_deletion_and_a_restore() {
    play("tests/testdata/storage/returns.sh");
}

#[test]
fn postgres_loses_no_committed_row_with_its_node() {
    let _ = pontoon_tests::shop_images();
    play("examples/postgres/demo.sh");
}

/// Adds its runtime's name to a file in a claim and to one in a CSI volume.
const SIGNER: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: RUNTIME}
spec:
  runtimeClassName: RUNTIME
  restartPolicy: Never
  securityContext: {runAsUser: 1234, fsGroup: 4321}
  volumes:
  - {name: local, persistentVolumeClaim: {claimName: data}}
  - {name: csi, csi: {driver: disks.test, fsType: ext4, volumeAttributes: {directory: inline}}}
  containers:
  - name: main
    image: example.test/hello:1
    imagePullPolicy: Never
    volumeMounts: [{name: local, mountPath: /local}, {name: csi, mountPath: /csi, subPath: part}]
    command: [sh, -ec, "echo RUNTIME >>/local/log; echo RUNTIME >>/csi/log; busybox cat /local/log /csi/log"]
"#;

#[test]
fn local_and_csi_volumes_pass_from_runtime_to_runtime() {
    let engines = Engines::start(&root());
    let servers = Servers::of(1);
    let flags = engines.flags("process,containerd,docker");
    let agent = join_node(&servers, "one", &flags.each_ref().map(String::as_str));
    let store = servers.directory().join("store");
    std::fs::create_dir_all(store.join("inline")).unwrap();
    let mut driver = std::fs::read_to_string(testdata("storage/driver.yaml")).unwrap();
    for (word, path) in [
        ("@python@", client_program("python3")),
        ("@here@", testdata("storage")),
        ("@kubelet@", agent.kubelet_dir()),
        ("@store@", store),
    ] {
        driver = driver.replace(word, path.to_str().unwrap());
    }
    servers.submit(driver);
    servers.submit(pvc("data"));
    servers.must("wait --for=condition=Ready node/one --timeout=60s");
    let mut signed = String::new();
    for runtime in ["containerd", "docker", "process"] {
        load_hello(&servers, runtime);
        servers.submit(SIGNER.replace("RUNTIME", runtime));
        servers.must(&format!(
            "wait --for=jsonpath={{.status.phase}}=Succeeded pod/{runtime} --timeout=120s"
        ));
        signed += &format!("{runtime}\n");
        until_equals(
            "the pod finds what the others wrote",
            signed.repeat(2),
            || servers.must(&format!("logs {runtime}")),
        );
        servers.must(&format!("delete pod {runtime}"));
    }
    servers.must("delete pvc data");
    servers.must("delete pv --all");
    until_equals("the volume goes", "", || servers.must("get pv -o name"));
}
