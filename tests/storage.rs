//! A claim without a class gets a volume on a node, and its data stays until the claim is deleted.

use pontoon_tests::{AgentProcess, Cluster, Servers, User, binary, eventually};
use std::path::Path;

/// Each start of the program adds a line to a file in the volume.
const MANIFEST: &str = r#"
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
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

fn until(what: &str, wanted: &str, mut look: impl FnMut() -> String) {
    eventually(what, || {
        let found = look();
        if found == wanted { Ok(()) } else { Err(found) }
    });
}

fn run(servers: &Servers, words: &str) -> String {
    servers.pontoon(1, words.split(' ')).ok()
}

fn apply(servers: &Servers, manifest: &str) {
    let _ = servers
        .call(1, binary(), ["apply", "-f", "-"], manifest)
        .ok();
}

#[test]
fn data_outlives_pods_and_agents_within_a_size_that_can_grow() {
    let mut servers = Servers::of(1);
    let joining = [
        "--server",
        &Servers::url(1),
        "--token",
        &servers.token(1, "agent"),
    ];
    let mut agent = AgentProcess::start(&servers, "one", &joining);
    apply(&servers, MANIFEST);
    run(&servers, "wait --for=condition=Ready pod/writer");
    let data = run(&servers, &format!("get pv -o {DIRECTORY}"));
    let data = Path::new(data.trim());
    let log = || std::fs::read_to_string(data.join("log")).unwrap_or_default();
    until("the pod writes", "start\n", log);
    assert_eq!(
        run(&servers, "exec writer -- stat -c %g /data/log"),
        "4321\n"
    );
    let fill = "exec writer -- dd if=/dev/zero of=/data/large bs=1M count=40";
    let full = servers.pontoon(1, fill.split(' ')).failed();
    assert!(full.contains("No space left"), "{full}");

    run(&servers, "delete pod writer");
    run(
        &servers,
        r#"patch pvc data -p {"spec":{"resources":{"requests":{"storage":"96Mi"}}}}"#,
    );
    run(
        &servers,
        "wait --for=jsonpath={.status.capacity.storage}=96Mi pvc/data",
    );
    apply(&servers, &MANIFEST.replace("32Mi", "96Mi"));
    until("the next pod finds the data", "start\nstart\n", log);
    run(&servers, "wait --for=condition=Ready pod/writer");
    run(&servers, fill);

    // The node loses its agent, its container and its mount, and no server is there.
    assert_eq!(agent.stop(), 0);
    servers.kill(1);
    std::fs::write(data.join("end"), "").unwrap();
    nix::mount::umount2(data.parent().unwrap(), nix::mount::MntFlags::MNT_DETACH).unwrap();
    agent.launch_on(servers.namespace(), &[]);
    until(
        "the node mounts the volume by itself",
        "start\nstart\nstart\n",
        log,
    );

    servers.start(1, &[]);
    run(&servers, "delete pvc data --wait=false");
    assert_eq!(log(), "start\nstart\nstart\n");
    run(&servers, "delete pod writer");
    until("the volume goes", "", || run(&servers, "get pv -o name"));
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
    until("the claim's author is warned", "once-scratch", || {
        let about = "jsonpath={.items[*].involvedObject.name}";
        cluster
            .kubectl([
                "get",
                "events",
                "--field-selector=reason=SizeNotEnforced",
                "-o",
                about,
            ])
            .ok()
    });
    let _ = cluster.pontoon(["delete", "pod", "once"]).ok();
    until("claim and volume go", "", || {
        cluster.pontoon(["get", "pvc,pv", "-o", "name"]).ok()
    });
    assert!(!file.exists());
}
