//! A restore is rehearsed beside the running original.

use crate::backups::site::Site;
use crate::cli::Cli;
use crate::expect::assert_has;

/// The database notes each connection in `hits`, and answers with its namespace. At its start, and
/// as `ask`, it calls the addresses in `peers`.
const SHOP: &str = r#"
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: app, namespace: shop}
data:
  db.py: |
    import os, socket, sqlite3, sys, time
    def ask(peer, seconds):
        host, port = peer.split(":")
        try:
            return socket.create_connection((host, int(port)), seconds).recv(99).decode()
        except OSError:
            return "nobody"
    os.chdir("/data")
    peers = open("peers").read().split() if os.path.exists("peers") else []
    answers = [ask(peer, 10 if os.environ["NAMESPACE"] == "shop" else 0.3) for peer in peers]
    if sys.argv[1:]:
        print(*answers, ask("db.shop.svc.cluster.local:80", 30))
        sys.exit()
    server = socket.create_server(("", 80))
    open("/ready/yes", "w").close()
    time.sleep(1)
    sqlite3.connect("db").execute("create table if not exists orders (id)")
    while True:
        with server.accept()[0] as client:
            with open("hits", "a") as hits:
                hits.write("hit\n")
            client.send(os.environ["NAMESPACE"].encode())
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec: {type: NodePort, selector: {app: db}, ports: [{port: 80, nodePort: 30080}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: open, namespace: shop}
spec: {podSelector: {}, policyTypes: [Ingress, Egress], ingress: [{}], egress: [{}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: host
        command: [python3, /app/db.py]
        env: [{name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
        readinessProbe: {exec: {command: [test, -e, /ready/yes]}, timeoutSeconds: 30}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: app, mountPath: /app}
        - {name: ready, mountPath: /ready}
      volumes: [{name: app, configMap: {name: app}}, {name: ready, emptyDir: {}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
"#;

const ASK: &str = "python3 /app/db.py ask";
const REHEARSE: &str = "backup rehearse shop --allow-host-image --timeout 10m";

#[test]
fn a_rehearsal_passes_for_a_sound_backup_fails_for_a_broken_one_and_never_calls_the_original() {
    let site = Site::with_node();
    site.servers.submit(SHOP);
    let ask_original = format!("exec db-0 -n shop -- {ASK}");
    site.until("get pod db-0 -n shop", "1/1");
    let pod = site.run("get pod db-0 -n shop -o jsonpath={.status.podIP}");
    let service = site.run("get service db -n shop -o jsonpath={.spec.clusterIP}");
    let peers = format!("{pod}:80 {service}:80 192.168.79.1:30080");
    let write = |file: &str, text: &str| {
        let line = format!("exec -i db-0 -n shop -- tee /data/{file}");
        site.servers.feed(&line, text).ok()
    };
    write("peers", &peers);
    site.until(&ask_original, "shop shop shop shop");
    let state = || {
        [
            "exec db-0 -n shop -- cat /data/hits",
            "get namespaces -o name",
            "get pv -o name",
        ]
        .map(|it| site.run(it))
    };
    let before = state();
    site.run(&format!("backup target {}", site.path("target")));
    site.run("backup now --wait");
    site.servers
        .refuses("backup rehearse shop", "--allow-host-image");

    let said = site.run(&format!("{REHEARSE} -- {ASK}"));
    assert_has(&said, "| nobody nobody nobody pontoon-rehearsal-");
    assert_has(&said, "Left out: networkpolicy open.");
    assert_has(&said, "The rehearsal of shop passed");
    assert_has(
        &site.ask("cluster check").stdout,
        "The rehearsal of shop last passed",
    );
    assert_eq!(state(), before);

    write("db", &"garbage ".repeat(200));
    site.run("backup now --wait");
    site.run(&format!("{REHEARSE} --every 1d"));
    let broken = site.ask("backup rehearse shop");
    assert_has(&broken.stdout, "file is not a database");
    assert_has(
        &broken.failed(),
        "container main of pod db-0 exits with code 1",
    );
    assert_has(&site.run("why"), "shop/Rehearsal has failed");
    assert_eq!(state(), before);
}
