//! `drain --move-volumes`: pods take their volumes to another node, with every acknowledged write.

use crate::cli::{Cli, Kubectl};
use crate::expect::{assert_has, until_empty};
use pontoon_fixtures::eventually;
use pontoon_tests::{Lan, Postgres};
use std::fs;
use std::path::{Path, PathBuf};

/// Each node has its session with the server on its own machine.
fn join(lan: &mut Lan, number: u8) {
    lan.join_agent(number, &format!("https://192.168.78.{number}:6443"));
    lan.must(&format!(
        "wait --for=condition=Ready node/n{number} --timeout=60s"
    ));
}

#[test]
fn postgres_moves_under_writes_with_every_acknowledged_row() {
    let mut lan = Lan::of_servers("192.168.78.200");
    join(&mut lan, 1);
    let db = Postgres::start(&lan.servers, 1, "shop");
    lan.refuses(
        "drain n1 --move-volumes --dry-run",
        "shop/data-db-0 cannot move",
    );
    join(&mut lan, 2);
    Postgres::load_image(&lan.servers, 1);
    let claim = |field: &str| lan.field("pvc data-db-0 -n shop", &format!("{{.{field}}}"));
    let (uid, source) = (claim("metadata.uid"), claim("spec.volumeName"));
    let writer = db.writer(&lan.servers, 1);
    writer.await_more(50);

    let plain = lan.servers.pontoon(1, ["drain", "n1", "--dry-run"]);
    assert_has(&plain.stderr, "--move-volumes takes it along");
    let preview = lan.must("drain n1 --move-volumes --dry-run");
    let row = "shop data-db-0 256.00 MiB db-0 n1 n2";
    let words: Vec<&str> = preview.split_whitespace().collect();
    assert!(words.join(" ").contains(row), "{preview}");
    assert_eq!(claim("status.conditions"), "");
    let said = lan.must("drain n1 --move-volumes --timeout=120s");
    assert!(said.contains("shop/data-db-0 moved to node n2"), "{said}");
    writer.await_more(50);

    println!("the longest pause: {:?}", writer.longest_pause());
    assert_eq!(db.missing(&lan.servers, 1, &writer.stop()), [0; 0]);
    assert_eq!(
        lan.must("get pod db-0 -n shop -o jsonpath={.spec.nodeName}"),
        "n2"
    );
    assert_eq!(claim("metadata.uid"), uid);
    let state = format!("get pv {source} -o jsonpath={{.status.phase}},{{.status.reason}}");
    lan.until(&state, "Released,Kept");
    lan.until("why pvc/data-db-0 -n shop", "Its data is on node n2");
}

/// It counts the lines of its volume, so a lost write or a second writer repeats a number. It does
/// not end while the file `hold` is there.
const COUNTER: &str = r#"
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: counter}
spec:
  selector: {matchLabels: {app: counter}}
  template:
    metadata: {labels: {app: counter}}
    spec:
      terminationGracePeriodSeconds: 600
      containers:
      - name: main
        image: host
        volumeMounts: [{name: data, mountPath: /data}]
        command:
        - sh
        - -c
        - |
          trap 'stop=1' TERM
          touch /data/log
          while [ -z "$stop" ] || [ -e HERE/hold ]; do
            read n </data/log; echo $((n + 1)) 1<>/data/log; echo $((n + 1)) >>HERE/acknowledged; sleep 0.05
          done
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: counter}
spec: {minAvailable: 1, selector: {matchLabels: {app: counter}}}
"#;

const STAGE: &str = "get pvc data-counter-0 -o jsonpath={.status.conditions[0].reason}";
const WHY: &str = "why pvc/data-counter-0";

/// Waits for further numbers, and checks that each came once.
fn counts_on(here: &Path) {
    let numbers = || fs::read_to_string(here.join("acknowledged")).unwrap_or_default();
    let before = numbers().lines().count();
    let numbers = eventually("the pod counts", || {
        let numbers = numbers();
        let has_more = numbers.lines().count() > before + 2;
        has_more.then_some(numbers).ok_or_else(String::new)
    });
    for (wanted, number) in (1..).zip(numbers.lines()) {
        assert_eq!(number.parse(), Ok(wanted));
    }
}

/// Also gives the directory that the counter writes to.
fn counter_on_first_of_two_nodes() -> (Lan, PathBuf) {
    let mut lan = Lan::of_servers("192.168.78.200");
    join(&mut lan, 1);
    let here = lan.servers.directory().to_owned();
    lan.apply(&COUNTER.replace("HERE", here.to_str().unwrap()));
    counts_on(&here);
    join(&mut lan, 2);
    (lan, here)
}

/// The names of a node's volumes, and of its drafts of them.
fn volumes(lan: &Lan, node: usize) -> Vec<String> {
    let all = fs::read_dir(lan.agents[node].data_dir().join("agent/volumes"));
    let all = all.into_iter().flatten().flatten();
    let names = all.map(|it| it.file_name().into_string().unwrap());
    names.filter(|name| name.contains("pvc-")).collect()
}

/// Begins a move, and leaves it to the servers.
fn begin(lan: &Lan) {
    lan.refuses("drain n1 --move-volumes --timeout=1ms", "goes on");
}

#[test]
fn a_move_whose_destination_is_cordoned_goes_to_another_node() {
    let (mut lan, here) = counter_on_first_of_two_nodes();
    begin(&lan);
    lan.until(WHY, "The disruption budget counter needs 1");
    lan.refuses(
        "drain n1 --move-volumes --timeout=5s",
        "waits: pod counter-0 must wait",
    );
    join(&mut lan, 3);
    lan.must("cordon n2");
    lan.must("delete pdb counter");
    lan.until("get pod counter-0 -o jsonpath={.spec.nodeName}", "n3");
    counts_on(&here);
    until_empty("the first copy is gone", || volumes(&lan, 1));
}

#[test]
fn a_move_whose_destination_is_tainted_after_the_stop_goes_to_another_node() {
    let (mut lan, here) = counter_on_first_of_two_nodes();
    lan.must("delete pdb counter");
    fs::write(here.join("hold"), "").unwrap();
    begin(&lan);
    lan.until(STAGE, "Stopped");
    join(&mut lan, 3);
    lan.until("get node n3 -o jsonpath=<{.spec.taints[*].key}>", "<>");
    Kubectl(&lan.servers).must("taint node n2 m=1:NoSchedule");
    fs::remove_file(here.join("hold")).unwrap();
    lan.until("get pod counter-0 -o jsonpath={.spec.nodeName}", "n3");
    counts_on(&here);
}

#[test]
fn a_late_cordon_of_the_only_destination_is_warned_of_and_a_second_drain_frees_the_pod() {
    let (lan, here) = counter_on_first_of_two_nodes();
    lan.must("delete pdb counter");
    fs::write(here.join("hold"), "").unwrap();
    let drain = |node| {
        let words =
            format!("drain {node} --move-volumes --pod-selector=app=counter --timeout=120s");
        lan.servers.pontoon(1, words.split(' '))
    };
    let (cordon, drained) = std::thread::scope(|scope| {
        let draining = scope.spawn(|| drain("n1"));
        lan.until(STAGE, "Stopped");
        let cordon = lan.servers.pontoon(1, ["cordon", "n2"]);
        fs::remove_file(here.join("hold")).unwrap();
        (cordon, draining.join().unwrap())
    });
    assert!(
        cordon
            .stderr
            .contains("PVC default/data-counter-0 is moving to node n2"),
        "{cordon:?}"
    );
    assert_has(&drained.stderr, "stay Pending until node n2");
    lan.until("why pod/counter-0", "on node n2, which is cordoned");
    let why = lan.servers.pontoon(1, ["why", "pod/counter-0"]).stdout;
    assert!(why.contains("Node n2") && !why.contains("Node n1"), "{why}");

    lan.must("uncordon n1");
    let said = drain("n2").ok();
    assert!(said.contains("data-counter-0 moved to node n1"), "{said}");
    counts_on(&here);
}

#[test]
fn a_move_outlives_cuts_at_each_stage_and_one_that_is_abandoned_leaves_the_source_in_use() {
    let (mut lan, here) = counter_on_first_of_two_nodes();
    let backup = here.join("before.backup").display().to_string();
    lan.must(&format!("cluster backup -o {backup}"));

    // The destination is killed with half a copy, while the budget keeps the pod.
    begin(&lan);
    lan.until(WHY, "The disruption budget counter needs 1");
    lan.agents[1].kill();
    assert_eq!(volumes(&lan, 1).len(), 1, "one attempt runs at a time");
    lan.must("delete pdb counter");
    let source = lan.must("get pvc data-counter-0 -o jsonpath={.spec.volumeName}");
    lan.until(WHY, "n2 is not connected");
    lan.must("uncordon n1");
    counts_on(&here);
    lan.run_agent(2);
    until_empty("the half copy is gone", || volumes(&lan, 1));
    lan.until(WHY, "is bound to volume");

    // The source's agent and the leader are killed while the pod ends.
    fs::write(here.join("hold"), "").unwrap();
    begin(&lan);
    lan.until(STAGE, "Stopped");
    lan.agents[0].kill();
    let leader = lan.servers.await_leader(1);
    lan.servers.kill(leader);
    counts_on(&here);
    lan.run_agent(1);
    fs::remove_file(here.join("hold")).unwrap();
    lan.until("get pod counter-0 -o jsonpath={.spec.nodeName}", "n2");
    counts_on(&here);
    let seal = lan.agents[0].data_dir().join("agent/volumes").join(source);
    assert!(seal.join("seal").is_symlink());
    assert_eq!(volumes(&lan, 1).len(), 1);

    // A cluster from before the move starts no pod on the source, and names the newer data.
    for number in lan.servers.running() {
        lan.servers.kill(number);
    }
    let directory = lan.servers.data_dir(1);
    fs::remove_dir_all(&directory).unwrap();
    let restore = format!(
        "cluster restore --from {backup} --data-dir {}",
        directory.display()
    );
    let _ = lan.servers.pontoon(1, restore.split(' ')).ok();
    lan.servers.start(1, &[]);
    lan.until("why pod/counter-0", "before the cluster was restored");
    lan.until(WHY, "may have newer data in volume pvc-moved-");
    assert!(seal.join("seal").is_symlink());
}
