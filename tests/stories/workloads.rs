//! StatefulSets, DaemonSets, Jobs and the examples of workloads, with real pods on three nodes.

mod autoscaling;
mod rollout_errors;
pub(crate) mod rollouts;
mod sleep;

use crate::nodes::Machines;
use pontoon_tests::{eventually, root};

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
fn attempt(machines: &Machines, line: &str) -> Result<String, String> {
    let done = machines.servers.pontoon(1, line.split(' '));
    if done.code == 0 {
        Ok(done.stdout)
    } else {
        Err(done.stdout + &done.stderr)
    }
}

#[track_caller]
fn run(machines: &Machines, line: &str) -> String {
    attempt(machines, line).expect(line)
}

#[test]
fn every_kind_of_workload_runs_real_pods() {
    let machines = Machines::start();
    machines.apply(WORKLOADS);
    for file in ["nightly-backup/backup.yaml", "bad-version/web.yaml"] {
        machines.apply(&std::fs::read_to_string(root().join("examples").join(file)).unwrap());
    }
    std::thread::scope(|scope| {
        for part in [
            stateful_pods_keep_names_and_data,
            jobs_complete,
            a_bad_version_takes_itself_back,
        ] {
            let machines = &machines;
            scope.spawn(move || part(machines));
        }
    });
    daemons_stay_on_a_drained_node(&machines);
}

fn stateful_pods_keep_names_and_data(machines: &Machines) {
    for line in [
        "describe sts/db",
        "set env sts/db VERSION=v2",
        "rollout undo sts/db",
    ] {
        run(machines, line);
        run(machines, "rollout status sts/db --timeout=120s");
        let address = run(machines, "get pod db-1 -o jsonpath={.status.podIP}");
        eventually("the name db-1.peers leads to the pod", || {
            let found = attempt(machines, "exec db-0 -- getent hosts db-1.peers")?;
            found
                .starts_with(&format!("{address} "))
                .then_some(())
                .ok_or(found)
        });
    }
    assert_eq!(
        run(machines, "exec db-1 -- cat /srv/data/starts"),
        "v1\nv2\nv1\n"
    );
    assert!(run(machines, "rollout history sts/db").contains("\n3 "));
    let resize = |size: &str| {
        let path = "/spec/volumeClaimTemplates/0/spec/resources/requests/storage";
        attempt(
            machines,
            &format!(
                r#"patch sts/db --type=json -p [{{"op":"replace","path":"{path}","value":"{size}"}}]"#
            ),
        )
    };
    resize("32Mi").unwrap();
    run(
        machines,
        "wait pvc/data-db-1 --for=jsonpath={.spec.resources.requests.storage}=32Mi",
    );
    assert!(
        resize("16Mi")
            .unwrap_err()
            .contains("may only request more storage")
    );
    run(machines, "scale sts/db --replicas=0 --timeout=60s");
}

fn jobs_complete(machines: &Machines) {
    run(machines, "create job now --from cronjob/backup");
    run(
        machines,
        "wait --for=condition=Complete job/parts job/now --timeout=120s",
    );
    assert!(run(machines, "logs job/now").starts_with("wrote data-"));
    let logs = run(machines, "logs job/parts --all-pods");
    assert_eq!(
        ["part 0", "part 1", "part 2"].map(|part| logs.matches(part).count()),
        [1; 3]
    );
    assert!(run(machines, "describe job/parts").contains("3 Succeeded / 0 Failed"));
}

fn a_bad_version_takes_itself_back(machines: &Machines) {
    let status = "rollout status deploy/web --timeout=120s";
    run(machines, status);
    let pods = run(machines, "get pods -l app=web -o name");
    run(machines, "set env deploy/web VERSION=bad");
    let told = attempt(machines, status).unwrap_err();
    assert!(
        told.contains("revision 2 was rolled back to revision 1"),
        "{told}"
    );
    eventually("only the first pods are left", || {
        let left = attempt(machines, "get pods -l app=web -o name")?;
        (left == pods).then_some(()).ok_or(left)
    });
    run(
        machines,
        "annotate deploy/web --overwrite rollout.pontoon/promotion=manual rollout.pontoon/healthy-for=0s",
    );
    run(machines, "set env deploy/web VERSION=v2");
    run(machines, "wait --for=condition=Trial deploy/web");
    assert!(run(machines, "rollout status deploy/web --watch=false").contains("canary"));
    run(machines, "rollout promote deploy/web");
    run(machines, status);
}

fn daemons_stay_on_a_drained_node(machines: &Machines) {
    run(
        machines,
        "wait ds/agent --for=jsonpath={.status.numberReady}=3 --timeout=120s",
    );
    assert!(
        attempt(machines, "drain one")
            .unwrap_err()
            .contains("--ignore-daemonsets")
    );
    run(machines, "drain one --ignore-daemonsets");
    let left = run(
        machines,
        "get pods --field-selector spec.nodeName=one -o jsonpath={.items[*].metadata.labels.app}",
    );
    assert_eq!(left, "agent");
}
