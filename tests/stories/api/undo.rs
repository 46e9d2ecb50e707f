//! Mistakes made with kubectl, Helm and `pontoon`, and taken back.

use crate::cli::{Cli, Kubectl, Via};
use crate::expect::assert_has;
use crate::manifests::{deployment, documents, host, object, pod_spec};
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, Lan, Output, Postgres, Servers, binary, client_program, testdata};

/// A Deployment and a Secret.
fn web(command: &[&str]) -> String {
    documents(&[
        deployment("web", pod_spec(1, host(command))).set("/spec/replicas", 1),
        object("v1", "Secret", "login").set("/stringData/password", "hunter2"),
    ])
}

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
    let replicas = |at: &str| {
        servers.ask(&format!(
            "get deploy web -o jsonpath={{.spec.replicas}}{at}"
        ))
    };
    Kubectl(&servers).submit(web(&["sleep", "600"]));
    let then = format!(" --at {}", jiff::Timestamp::now());
    assert_eq!(replicas(&then).ok(), "1");
    Kubectl(&servers).must("scale deploy/web --replicas=2");
    servers.must("delete deploy/web secret/login");
    assert_eq!(
        commands(servers.ask(HISTORY)),
        ["pontoon", "kubectl scale", "kubectl apply"]
    );
    let recalled = eventually("the revision is compacted", || {
        let read = replicas(&then);
        let is_recalled = read.stderr.contains("as the history has it");
        is_recalled.then_some(read.stdout).ok_or(read.stderr)
    });
    assert_eq!(recalled, "1");
    assert_has(
        &replicas(" --at 2h ago").failed(),
        "the history reaches back to",
    );

    let plan = servers.must("undo --dry-run");
    assert_has(&plan, "secret/login in default would be created");
    assert_has(&plan, "Plan: 2 to create, 0 to change, 0 to delete");
    assert!(
        !plan.contains("hunter2") && !plan.contains("aHVudGVyMg"),
        "{plan}"
    );
    servers.refuses("undo", "there is no terminal");
    let at_terminal = |answer: &str| {
        let line = format!("{} undo --summary", binary().display());
        servers
            .call(1, "script", ["-qec", &line, "/dev/null"], answer)
            .code
    };
    assert_eq!((at_terminal("\n"), replicas("").code), (1, 1));
    assert_eq!((at_terminal("y\n"), replicas("").ok().as_str()), (0, "2"));
    servers.must("wait --for=jsonpath={.status.replicas}=2 deploy/web --timeout=60s");

    let listed = servers.must("history deploy/web");
    assert_has(
        &listed,
        "scaled deployment.apps/web in default (spec.replicas: 1 -> 2)",
    );
    let revision = |command: &str| {
        let row = listed.lines().find(|row| row.contains(command)).unwrap();
        row.split(' ').next().unwrap()
    };
    servers.refuses(
        &format!("undo {} --yes", revision("kubectl apply")),
        "deployment.apps/web in default: pontoon-admin has changed it since",
    );
    for command in ["kubectl scale", "kubectl apply"] {
        servers.must(&format!("undo {} --yes", revision(command)));
    }
    assert_eq!(servers.must("get deploy,secrets -o name"), "");
}

#[test]
fn why_names_the_change_that_broke_a_workload_and_its_undo_runs_as_printed() {
    let cluster = Cluster::start();
    cluster.apply(&web(&["sh", "-c", "exec sleep ${PAUSE:-600}"]));
    cluster.must("rollout status deploy/web --timeout=30s");
    cluster.must("set env deploy/web PAUSE=never");
    let undo = eventually("why names the change", || {
        let said = cluster.ask("why -n default").stdout;
        let undo = said
            .lines()
            .find_map(|it| Some(it.split_once(" pontoon undo ")?.1));
        let undo = undo.filter(|_| said.contains("env[PAUSE].value: <none> -> never"));
        undo.map(|rest| format!("undo {rest}"))
            .ok_or_else(|| said.clone())
    });
    cluster.must(&undo);
    cluster.must("rollout status deploy/web --timeout=30s");
    assert!(!cluster.field("deploy/web", "{.spec}").contains("never"));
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
    let spec = || Kubectl(&cluster).field("widget/shop", "{.spec}");
    let upgrade = "helm.upgrade(chart, 'shop', {'size': 2, 'color': ''}, namespace='default')";
    helm("helm.install(chart, 'shop', namespace='default')");
    helm(upgrade);
    assert_eq!(commands(cluster.ask(HISTORY)), ["helm", "helm"]);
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
    let leader = lan.servers.await_leader(1);
    let [via, other] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    lan.join_agent(via, &format!("https://192.168.78.{via}:6443"));
    let db = Postgres::start(&lan.servers, via, "shop");
    let writer = db.writer(&lan.servers, via);
    writer.await_more(50);

    Kubectl(&Via(&lan.servers, leader)).must("delete namespace shop --wait=false");
    let history = |servers: &Servers, via| servers.pontoon(via, ["history", "-o", "json"]).ok();
    let listed = history(&lan.servers, leader);
    lan.servers.kill(leader);
    assert_eq!(history(&lan.servers, other), listed);
    Via(&lan.servers, via).prints("undo --yes --summary", "its data comes back from volume");

    writer.await_more(50);
    let acknowledged = writer.stop();
    assert_eq!(db.missing(&lan.servers, via, &acknowledged), [0; 0]);
    lan.servers
        .start(leader, &["--shared-address", "192.168.78.200"]);
    assert_eq!(history(&lan.servers, leader), history(&lan.servers, via));
}
