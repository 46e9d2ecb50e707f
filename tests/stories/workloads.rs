//! StatefulSets, DaemonSets, Jobs and the examples of workloads, with real pods on three nodes.

mod autoscaling;
mod rollout_errors;
pub(crate) mod rollouts;
mod sleep;

use crate::cli::Cli;
use crate::expect::assert_has;
use crate::nodes::Machines;
use pontoon_fixtures::eventually;
use pontoon_tests::{Servers, root};

const WORKLOADS: &str = r#"apiVersion: v1
kind: Service
metadata: {name: peers}
spec: {clusterIP: None, selector: {app: db}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  serviceName: peers
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: host
        command: [sh, -c, 'echo $VERSION >> /srv/data/starts; exec sleep infinity']
        env: [{name: VERSION, value: v1}]
        readinessProbe: {exec: {command: [sh, -c, 'tail -n1 /srv/data/starts | grep $VERSION']}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /srv/data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: host, command: [sleep, infinity]}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: parts}
spec:
  completionMode: Indexed
  completions: 3
  parallelism: 2
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: host, command: [sh, -c, 'echo part $JOB_COMPLETION_INDEX']}]
"#;

/// The output of a command, or its error.
fn attempt(servers: &Servers, line: &str) -> Result<String, String> {
    let done = servers.ask(line);
    if done.code == 0 {
        Ok(done.stdout)
    } else {
        Err(done.stdout + &done.stderr)
    }
}

#[test]
fn every_kind_of_workload_runs_real_pods() {
    let machines = Machines::start();
    let servers = &machines.servers;
    servers.submit(WORKLOADS);
    for file in ["nightly-backup/backup.yaml", "bad-version/web.yaml"] {
        servers.submit(std::fs::read_to_string(root().join("examples").join(file)).unwrap());
    }
    std::thread::scope(|scope| {
        for part in [
            stateful_pods_keep_names_and_data,
            jobs_complete,
            a_bad_version_takes_itself_back,
        ] {
            scope.spawn(move || part(servers));
        }
    });
    daemons_stay_on_a_drained_node(servers);
}

fn stateful_pods_keep_names_and_data(servers: &Servers) {
    for line in [
        "describe sts/db",
        "set env sts/db VERSION=v2",
        "rollout undo sts/db",
    ] {
        servers.must(line);
        servers.must("rollout status sts/db --timeout=120s");
        let address = servers.must("get pod db-1 -o jsonpath={.status.podIP}");
        eventually("the name db-1.peers leads to the pod", || {
            let found = attempt(servers, "exec db-0 -- getent hosts db-1.peers")?;
            found
                .starts_with(&format!("{address} "))
                .then_some(())
                .ok_or(found)
        });
    }
    assert_eq!(
        servers.must("exec db-1 -- cat /srv/data/starts"),
        "v1\nv2\nv1\n"
    );
    servers.prints("rollout history sts/db", "\n3 ");
    let resize = |size: &str| {
        let path = "/spec/volumeClaimTemplates/0/spec/resources/requests/storage";
        attempt(
            servers,
            &format!(
                r#"patch sts/db --type=json -p [{{"op":"replace","path":"{path}","value":"{size}"}}]"#
            ),
        )
    };
    resize("32Mi").unwrap();
    servers.must("wait pvc/data-db-1 --for=jsonpath={.spec.resources.requests.storage}=32Mi");
    assert_has(
        &resize("16Mi").unwrap_err(),
        "may only request more storage",
    );
    servers.must("scale sts/db --replicas=0 --timeout=60s");
}

fn jobs_complete(servers: &Servers) {
    servers.must("create job now --from cronjob/backup");
    servers.must("wait --for=condition=Complete job/parts job/now --timeout=120s");
    assert!(servers.must("logs job/now").starts_with("wrote data-"));
    let logs = servers.must("logs job/parts --all-pods");
    assert_eq!(
        ["part 0", "part 1", "part 2"].map(|part| logs.matches(part).count()),
        [1; 3]
    );
    servers.prints("describe job/parts", "3 Succeeded / 0 Failed");
}

fn a_bad_version_takes_itself_back(servers: &Servers) {
    let status = "rollout status deploy/web --timeout=120s";
    servers.must(status);
    let pods = servers.must("get pods -l app=web -o name");
    servers.must("set env deploy/web VERSION=bad");
    let told = attempt(servers, status).unwrap_err();
    assert_has(&told, "revision 2 was rolled back to revision 1");
    eventually("only the first pods are left", || {
        let left = attempt(servers, "get pods -l app=web -o name")?;
        (left == pods).then_some(()).ok_or(left)
    });
    let manual = "rollout.pontoon/promotion=manual rollout.pontoon/healthy-for=0s";
    servers.must(&format!("annotate deploy/web --overwrite {manual}"));
    servers.must("set env deploy/web VERSION=v2");
    servers.must("wait --for=condition=Trial deploy/web");
    servers.prints("rollout status deploy/web --watch=false", "canary");
    servers.must("rollout promote deploy/web");
    servers.must(status);
}

fn daemons_stay_on_a_drained_node(servers: &Servers) {
    servers.must("wait ds/agent --for=jsonpath={.status.numberReady}=3 --timeout=120s");
    assert_has(
        &attempt(servers, "drain one").unwrap_err(),
        "--ignore-daemonsets",
    );
    servers.must("drain one --ignore-daemonsets");
    let left = servers.must(
        "get pods --field-selector spec.nodeName=one -o jsonpath={.items[*].metadata.labels.app}",
    );
    assert_eq!(left, "agent");
}
