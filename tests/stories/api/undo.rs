//! Mistakes made with kubectl, Helm and `pontoon`, and taken back.

use pontoon_tests::{
    Cluster, Lan, Output, Postgres, Servers, binary, client_program, eventually, testdata,
};

const WEB: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: host, command: [sleep, '600']}]
---
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: hunter2}
";

const HISTORY: &str = "history -o json";

/// The commands of the history, the newest first.
fn commands(history: Output) -> Vec<String> {
    let listed: serde_json::Value = serde_json::from_str(&history.ok()).unwrap();
    let changes = listed["changes"].as_array().unwrap().iter();
    changes
        .map(|it| it["command"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn runs_of_kubectl_and_of_the_cli_are_listed_read_by_time_and_undone() {
    let mut servers = Servers::new();
    servers.start(1, &["--history-seconds", "10"]);
    let pontoon = |line: &str| servers.pontoon(1, line.split(' '));
    let replicas = |at: &str| {
        pontoon(&format!(
            "get deploy web -o jsonpath={{.spec.replicas}}{at}"
        ))
    };
    let _ = servers
        .call(1, client_program("kubectl"), ["apply", "-f", "-"], WEB)
        .ok();
    let then = format!(" --at {}", jiff::Timestamp::now());
    assert_eq!(replicas(&then).ok(), "1");
    let _ = servers
        .kubectl(1, ["scale", "deploy/web", "--replicas=2"])
        .ok();
    let _ = pontoon("delete deploy/web secret/login").ok();
    assert_eq!(
        commands(pontoon(HISTORY)),
        ["pontoon", "kubectl scale", "kubectl apply"]
    );
    let recalled = eventually("the revision is compacted", || {
        let read = replicas(&then);
        let is_recalled = read.stderr.contains("as the history has it");
        is_recalled.then_some(read.stdout).ok_or(read.stderr)
    });
    assert_eq!(recalled, "1");
    assert!(
        replicas(" --at 2h ago")
            .failed()
            .contains("the history reaches back to")
    );

    let plan = pontoon("undo --dry-run").ok();
    assert!(
        plan.contains("secret/login in default would be created"),
        "{plan}"
    );
    assert!(
        plan.contains("Plan: 2 to create, 0 to change, 0 to delete"),
        "{plan}"
    );
    assert!(
        !plan.contains("hunter2") && !plan.contains("aHVudGVyMg"),
        "{plan}"
    );
    assert!(pontoon("undo").failed().contains("there is no terminal"));
    let at_terminal = |answer: &str| {
        let line = format!("{} undo --summary", binary().display());
        servers
            .call(1, "script", ["-qec", &line, "/dev/null"], answer)
            .code
    };
    assert_eq!((at_terminal("\n"), replicas("").code), (1, 1));
    assert_eq!((at_terminal("y\n"), replicas("").ok().as_str()), (0, "2"));
    let _ = pontoon("wait --for=jsonpath={.status.replicas}=2 deploy/web --timeout=60s").ok();

    let listed = pontoon("history deploy/web").ok();
    assert!(
        listed.contains("scaled deployment.apps/web in default (spec.replicas: 1 -> 2)"),
        "{listed}"
    );
    let revision = |command: &str| {
        let row = listed.lines().find(|row| row.contains(command)).unwrap();
        row.split(' ').next().unwrap()
    };
    let refused = pontoon(&format!("undo {} --yes", revision("kubectl apply"))).failed();
    assert!(
        refused.contains("deployment.apps/web in default: pontoon-admin has changed it since"),
        "{refused}"
    );
    for command in ["kubectl scale", "kubectl apply"] {
        let _ = pontoon(&format!("undo {} --yes", revision(command))).ok();
    }
    assert_eq!(pontoon("get deploy,secrets -o name").ok(), "");
}

#[test]
fn why_names_the_change_that_broke_a_workload_and_its_undo_runs_as_printed() {
    let cluster = Cluster::start();
    let pontoon = |line: &str| cluster.pontoon(line.split(' '));
    let _ = cluster.apply(&WEB.replace("[sleep, '600']", "[sh, -c, 'exec sleep ${PAUSE:-600}']"));
    let _ = pontoon("rollout status deploy/web --timeout=30s").ok();
    let _ = pontoon("set env deploy/web PAUSE=never").ok();
    let undo = eventually("why names the change", || {
        let said = pontoon("why -n default").stdout;
        let undo = said
            .lines()
            .find_map(|it| Some(it.split_once(" pontoon undo ")?.1));
        let undo = undo.filter(|_| said.contains("env[PAUSE].value: <none> -> never"));
        undo.map(|rest| format!("undo {rest}"))
            .ok_or_else(|| said.clone())
    });
    let _ = pontoon(&undo).ok();
    let _ = pontoon("rollout status deploy/web --timeout=30s").ok();
    assert!(
        !pontoon("get deploy/web -o jsonpath={.spec}")
            .ok()
            .contains("never")
    );
}

#[test]
fn an_upgrade_and_an_uninstall_of_helm_are_undone_and_helm_goes_on_from_there() {
    let cluster = Cluster::start();
    let helm = |call: &str| {
        let program = format!(
            "import helm_python, os, sys\nchart = sys.argv[1]\n\
             with helm_python.Config(kubeconfig_path=os.environ['KUBECONFIG'], namespace='default') as helm: {call}"
        );
        let chart = testdata("chart").display().to_string();
        cluster
            .call(client_program("python3"), ["-c", &program, &chart], "")
            .ok()
    };
    let releases = || helm("print(*(release['status'] for release in helm.history('shop')))");
    let spec = || {
        cluster
            .kubectl(["get", "widget/shop", "-ojsonpath={.spec}"])
            .ok()
    };
    let upgrade = "helm.upgrade(chart, 'shop', {'size': 2, 'color': ''}, namespace='default')";
    helm("helm.install(chart, 'shop', namespace='default')");
    helm(upgrade);
    assert_eq!(
        commands(cluster.pontoon(HISTORY.split(' '))),
        ["helm", "helm"]
    );
    let _ = cluster.pontoon(["undo", "--yes"]).ok();
    assert_eq!(
        [spec(), releases()],
        [r#"{"color":"red","size":1}"#, "deployed\n"]
    );

    helm("helm.uninstall('shop')");
    let _ = cluster.pontoon(["undo", "--yes"]).ok();
    // Helm removes the colour only if it is still the manager of that field.
    helm(upgrade);
    assert_eq!(
        [spec(), releases()],
        [r#"{"size":2}"#, "superseded deployed\n"]
    );
}

#[test]
fn a_deleted_namespace_comes_back_after_a_change_of_leader_with_every_row_of_its_postgres() {
    let mut lan = Lan::of_servers("192.168.78.200");
    let leader = eventually("a server leads", || {
        lan.servers.leader(1).ok_or(String::new())
    });
    let [via, other] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    lan.join_agent(via, &format!("https://192.168.78.{via}:6443"));
    let db = Postgres::start(&lan.servers, via, "shop");
    let writer = db.writer(&lan.servers, via);
    writer.await_more(50);

    let _ = lan
        .servers
        .kubectl(leader, ["delete", "namespace", "shop", "--wait=false"])
        .ok();
    let history = |servers: &Servers, via| servers.pontoon(via, ["history", "-o", "json"]).ok();
    let listed = history(&lan.servers, leader);
    lan.servers.kill(leader);
    assert_eq!(history(&lan.servers, other), listed);
    let undone = lan
        .servers
        .pontoon(via, ["undo", "--yes", "--summary"])
        .ok();
    assert!(
        undone.contains("its data comes back from volume"),
        "{undone}"
    );

    writer.await_more(50);
    let acknowledged = writer.stop();
    assert_eq!(db.missing(&lan.servers, via, &acknowledged), [0; 0]);
    lan.servers
        .start(leader, &["--shared-address", "192.168.78.200"]);
    assert_eq!(history(&lan.servers, leader), history(&lan.servers, via));
}
