//! What hands that know kubectl type beside the first verbs.

use super::{WEB, node, pod};
use crate::harness::{Captured, Harness, assert_contains, assert_starts};
use serde_json::{Value, json};

/// Removes an object once it is marked for deletion, as whoever holds it would.
async fn release(at: &Harness, plural: &str, name: &str) {
    let is_going = |object: &Value| object.pointer("/metadata/deletionTimestamp").is_some();
    at.cluster.until(plural, name, is_going).await;
    at.cluster.remove(plural, "default", name);
}

#[tokio::test]
async fn a_pod_is_run_from_flags_and_exposed() {
    let at = Harness::new().await;
    let run = "run hello --port=8000 --expose --env=A=1 --restart=never -- python3 -m http.server";
    assert_eq!(
        at.run(run).await.fine(),
        "pod/hello created\nservice/hello created\n"
    );
    let made = at.cluster.get("pods", "default", "hello").unwrap();
    let container = &made["spec"]["containers"][0];
    assert_eq!(container["image"], "host");
    assert_eq!(container["args"], json!(["python3", "-m", "http.server"]));
    assert_eq!(container["env"], json!([{"name": "A", "value": "1"}]));
    assert_eq!(made["spec"]["restartPolicy"], "Never");
    let service = at.cluster.get("services", "default", "hello").unwrap();
    assert_eq!(service["spec"]["selector"], made["metadata"]["labels"]);
    let told = at.run("run hello --image=host").await.failed();
    assert!(told.starts_with("error: the pod has no command to run\nhint: "));
    let told = at.run("run --rm sh -- sh").await.failed();
    assert_eq!(told, "error: --rm needs --stdin or --attach\n");
    let pod = at.run("run -i sh --dry-run -o yaml -- sh").await.fine();
    assert_contains(&pod, "restartPolicy: Never");
    assert_contains(&pod, "stdinOnce: true");
}

#[tokio::test]
async fn a_deployment_is_exposed_by_the_ports_of_its_containers() {
    let at = Harness::new().await;
    at.run("create deploy web --image=host --port=8080 -- web")
        .await
        .fine();
    assert_eq!(
        at.run("expose deploy/web").await.fine(),
        "service/web exposed\n"
    );
    let service = at.cluster.get("services", "default", "web").unwrap();
    assert_eq!(service["spec"]["selector"], json!({"app": "web"}));
    assert_eq!(service["spec"]["ports"][0]["targetPort"], 8080);
    let named = "expose deploy web --name=front --port=80 --target-port=http --type=NodePort \
                 --dry-run=client -o 'jsonpath={.spec.type} {.spec.ports[0].port} {.spec.ports[0].targetPort}'";
    assert_eq!(at.run(named).await.fine(), "NodePort 80 http");
    at.session(
        "$ create deploy mute --image=host -- mute
        ...
        $ expose deploy/mute
        ! error: couldn't find port via --port flag or introspection...
        $ create cm settings
        ...
        $ expose cm/settings --port=80
        ! error: cannot expose a ConfigMap...",
    )
    .await;
}

#[tokio::test]
async fn a_difference_is_printed_for_programs_and_told_by_the_exit_code() {
    let at = Harness::new().await;
    at.apply(WEB).await;
    let same = at.run_with("diff -f -", WEB).await;
    assert_eq!((same.code, same.output.as_str()), (0, ""));
    let other = at
        .run_with("diff -f -", &WEB.replace("{a: b}", "{a: c}"))
        .await;
    assert_eq!(
        (other.code, other.output.as_str()),
        (
            1,
            "--- live/v1.ConfigMap.default.settings\n+++ merged/v1.ConfigMap.default.settings\n\
             @@ -1,6 +1,6 @@\n apiVersion: v1\n data:\n-  a: b\n+  a: c\n kind: ConfigMap\n metadata:\n   name: settings\n"
        )
    );
    let kept = at.cluster.get("configmaps", "default", "settings").unwrap();
    assert_eq!(kept["data"]["a"], "b");
}

#[tokio::test]
async fn what_is_replaced_keeps_nothing_and_what_is_forced_is_made_anew() {
    let at = Harness::new().await;
    let settings = |data: &str| {
        format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: settings}}\ndata: {data}\n")
    };
    let told = at.run_with("replace -f -", &settings("{a: b}")).await;
    assert_eq!(
        told.failed(),
        "Error from server (NotFound): error when replacing \"STDIN:1\": configmaps \"settings\" not found\n"
    );
    at.apply(&settings("{a: b}")).await;
    assert_eq!(
        at.run_with("replace -f -", &settings("{c: d}"))
            .await
            .fine(),
        "configmap/settings replaced\n"
    );
    let kept = at.cluster.get("configmaps", "default", "settings").unwrap();
    assert_eq!(kept["data"], json!({"c": "d"}));
    // A finalizer holds the object until the test takes it away.
    let held = |data: &str| {
        settings(data).replace(
            "{name: settings}",
            "{name: settings, finalizers: [test/held]}",
        )
    };
    at.run_with("replace -f -", &held("{c: d}")).await.fine();
    let happening = async |_: &Captured| release(&at, "configmaps", "settings").await;
    let (line, text) = ("replace --force -f -", settings("{e: f}"));
    let done = at.run_beside(line, &text, happening).await;
    assert_eq!(done.succeeded().output, "configmap/settings replaced\n");
}

#[tokio::test]
async fn variables_are_set_removed_and_listed() {
    let at = Harness::new().await;
    at.apply(WEB).await;
    at.session(
        "$ set env deploy/web VERSION=v2 MODE=slow
        deployment.apps/web env updated
        $ set env deploy/web MODE-
        deployment.apps/web env updated
        $ set env deploy/web --list
        # deployment.apps/web, container web
        VERSION=v2
        $ set env deploy/web VERSION=v2",
    )
    .await;
}

#[tokio::test]
async fn a_node_is_closed_emptied_and_opened() {
    let at = Harness::new().await;
    at.cluster.put(node("one"));
    at.cluster.put(pod("web-1", "Running"));
    at.session(
        "$ cordon one
        node/one cordoned
        $ cordon node/one
        node/one already cordoned
        $ drain one
        ! ...default/web-1 has no controller that replaces it (--force evicts it)...",
    )
    .await;
    assert!(at.cluster.get("pods", "default", "web-1").is_some());
    let happening = async |_: &Captured| release(&at, "pods", "web-1").await;
    let done = at.run_beside("drain one --force", "", happening).await;
    assert_eq!(done.errors, "evicting pod default/web-1\n");
    assert_eq!(
        done.succeeded().output,
        "node/one already cordoned\npod/web-1 evicted\nnode/one drained\n"
    );
    assert_eq!(at.run("uncordon one").await.fine(), "node/one uncordoned\n");
    let told = at.run("cordon").await.failed();
    assert_starts(&told, "error: you must name a node");
}

#[tokio::test]
async fn cordon_and_drain_take_over_the_cordon_of_a_reboot() {
    for verb in ["cordon", "drain"] {
        let at = Harness::new().await;
        at.cluster.put(json!({
            "apiVersion": "v1", "kind": "Node", "spec": {"unschedulable": true},
            "metadata": {"name": "one", "annotations": {"pontoon/cordoned-by": "reboot"}},
        }));
        let told = at.run(&format!("{verb} one")).await.fine();
        assert_starts(&told, "node/one cordoned\n");
        let node = at.cluster.get("nodes", "", "one").unwrap();
        assert_eq!(node["spec"]["unschedulable"], true);
        assert!(node["metadata"]["annotations"]["pontoon/cordoned-by"].is_null());
    }
}

#[tokio::test]
async fn a_wrong_restart_period_is_refused_in_a_pod_and_in_a_template() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Running"));
    let annotate = "annotate pod web-1 --overwrite pontoon/max-container-restart-period";
    for wrong in ["5", "0s", "6m", "-1s"] {
        let told = at.run(&format!("{annotate}={wrong}")).await.failed();
        assert_contains(&told, "must be a duration from 1s to 5m");
    }
    at.run(&format!("{annotate}=1m30s")).await.fine();
    let annotated = "metadata: {annotations: {pontoon/max-container-restart-period: soon}, labels:";
    let file = WEB.replace("metadata: {labels:", annotated);
    let told = at.run_with("apply -f -", &file).await.failed();
    assert_contains(&told, "spec.template.metadata.annotations[pontoon/");
}

#[tokio::test]
async fn bare_names_come_without_a_heading() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Running"));
    at.cluster.put(pod("web-2", "Running"));
    let names = "get pods --no-headers -o custom-columns=:metadata.name";
    assert_eq!(at.run(names).await.fine(), "web-1\nweb-2\n");
}

#[tokio::test]
async fn the_objects_of_a_file_are_shown_from_their_own_namespaces() {
    let at = Harness::new().await;
    let file =
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x, namespace: other}\ndata: {a: b}\n";
    at.run("create ns other").await.fine();
    at.apply(file).await;
    let shown = at.run_with("get -f - -o name", file).await.fine();
    assert_eq!(shown, "configmap/x\n");
}

#[tokio::test]
async fn an_edit_that_is_refused_is_offered_again_and_its_text_kept() {
    let at = Harness::new().await;
    at.apply(&WEB.replace("replicas: 3", "replicas: 7")).await;
    // The editor makes it -7, and leaves it so when asked again.
    let told = at.run("edit deploy/web").await.failed();
    assert!(
        told.contains("deployments.apps \"web\" was not valid:")
            && told.contains("spec.replicas: Invalid value: -7")
            && told.ends_with("error: Edit cancelled, no valid changes were saved.\n"),
        "{told}"
    );
    let kept = told.split('"').find(|word| word.ends_with(".yaml"));
    let kept = std::path::Path::new(kept.unwrap());
    let text = std::fs::read_to_string(kept).unwrap();
    std::fs::remove_file(kept).unwrap();
    assert_contains(&text, "replicas: -7");
    let stored = at.cluster.get("deployments", "default", "web").unwrap();
    assert_eq!(stored["spec"]["replicas"], 7);
}

#[tokio::test]
async fn the_fields_of_a_type_are_explained() {
    let at = Harness::new().await;
    let told = at.run("explain pods.spec.containers").await.fine();
    assert_starts(
        &told,
        "KIND:       Pod\nVERSION:    v1\n\nFIELD: containers <[]Container>\n",
    );
    assert_contains(&told, "\n  name\t<string> -required-\n    Name of the");
    assert_contains(&told, "\n  imagePullPolicy\t<string>\n  enum: Always, ");
    let told = at.run("explain deploy --recursive").await.fine();
    assert!(told.starts_with("GROUP:      apps\nKIND:       Deployment\n"));
    assert_contains(&told, "\n          image\t<string>\n");
    let told = at.run("explain deploy.spec.replica").await.failed();
    assert_starts(&told, "error: field \"replica\" does not exist\n");
}

#[tokio::test]
async fn contexts_are_listed_chosen_and_changed() {
    let at = Harness::new().await;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("config");
    let text = "current-context: a\n\
        clusters: [{name: c, cluster: {server: 'https://h:1', certificate-authority-data: aGVsbG8=}}]\n\
        contexts:\n- {name: a, context: {cluster: c, user: u}}\n- {name: b, context: {cluster: d, user: v}}\n\
        users: [{name: u, user: {token: hunter2}}, {name: v, user: {}}]\n";
    std::fs::write(&path, text).unwrap();
    let run = async |line: &str| {
        at.run(&format!("config {line} --kubeconfig {}", path.display()))
            .await
    };
    assert_eq!(
        run("get-contexts").await.fine(),
        "CURRENT   NAME   CLUSTER   AUTHINFO   NAMESPACE\n\
         *         a      c         u          \n          b      d         v          \n"
    );
    assert_eq!(
        run("use-context b").await.fine(),
        "Switched to context \"b\".\n"
    );
    assert_eq!(run("current-context").await.fine(), "b\n");
    assert_eq!(
        run("set-context --current --namespace=web").await.fine(),
        "Context \"b\" modified.\n"
    );
    let namespace = "view --minify -o jsonpath={.contexts[*].context.namespace}";
    assert_eq!(run(namespace).await.fine(), "web");
    let shown = run("view").await.fine();
    assert!(
        !shown.contains("hunter2") && !shown.contains("aGVsbG8"),
        "{shown}"
    );
    assert!(run("view --raw").await.fine().contains("hunter2"));
    let told = run("use-context c").await.failed();
    assert!(told.ends_with("config has no context \"c\"\n"), "{told}");
}

#[tokio::test]
async fn a_node_is_tainted_and_untainted() {
    let at = Harness::new().await;
    at.cluster.put(node("one"));
    at.session(
        r#"$ taint nodes one tier=gpu:NoSchedule
        node/one tainted
        $ taint node/one tier=cpu:NoSchedule
        ! ...the taint tier:NoSchedule exists...
        $ taint node/one tier=cpu:NoSchedule --overwrite
        node/one modified
        $ get node one -o 'jsonpath={.spec.taints[?(@.key=="tier")].value}'
        cpu%
        $ taint nodes one tier-
        node/one untainted
        $ taint nodes one tier-
        ! error: node one: taint "tier" not found
        $ taint nodes one a=b:Never
        ! error: "a=b:Never" is not a taint
        ..."#,
    )
    .await;
}

#[tokio::test]
async fn images_are_managed_on_every_node_and_a_node_that_is_away_stops_no_other() {
    let at = Harness::new().await;
    at.server.connect_node("one").await;
    let listed = at.run("image list").await.fine();
    assert_eq!(
        listed,
        "NODE   RUNTIME   IMAGE                     DIGEST         SIZE\n\
         one    process   docker.io/library/web:1   0a0a0a0a0a0a   0.0 MB\n"
    );
    let loaded = at.run_with("image load -", "an archive").await.fine();
    assert_eq!(
        loaded,
        "docker.io/library/web:1 loaded on node one (process)\n"
    );
    let latest = at.run_with("image load -", "latest").await.errors;
    assert_contains(&latest, "imagePullPolicy: IfNotPresent");
    assert_eq!(
        at.run("image rm web:1 --node one").await.fine(),
        "web:1 removed on node one (process)\n"
    );
    at.cluster.put(node("away"));
    let pulled = at.run("image pull web:2").await;
    assert_eq!(
        (pulled.code, pulled.output.as_str()),
        (1, "web:2 pulled on node one (process)\n")
    );
    assert_contains(&pulled.errors, "node away");
    let told = at.run("image load -").await.failed();
    assert_contains(&told, "--node");
}
