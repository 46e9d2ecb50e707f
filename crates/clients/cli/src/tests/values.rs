//! What programs get of verbs: `plan -o json`, and the values of the web console.

use super::{WEB, node, pod};
use crate::harness::{Harness, assert_contains, words};
use crate::internal::{Style, perform, plan, preview};
use crate::verbs::plan::value::Action;
use serde_json::{Value, json};

fn object(kind: &str, name: &str, value: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: {kind}, metadata: {{name: {name}}}, data: {{k: {value}}}}}\n---\n"
    )
}

#[tokio::test]
async fn a_plan_as_json_has_a_code_for_each_object_and_no_secret() {
    let at = Harness::new().await;
    let map = |name| object("ConfigMap", name, "v");
    let old = map("same") + &object("Secret", "key", "b2xk") + &map("gone");
    assert_eq!(at.run_with("apply --applyset s -f -", &old).await.code, 0);
    let line = "plan --applyset s --prune -o json -f -";
    assert_eq!(at.run_with(line, &old).await.code, 0);
    let new = map("same") + &object("Secret", "key", "bmV3") + WEB;
    let done = at.run_with(line, &new).await;
    assert_eq!(done.code, 1, "{done:?}");
    assert!(!done.output.contains("b2xk") && !done.output.contains("bmV3"));
    let plan: Value = serde_json::from_str(&done.output).unwrap();
    let objects = plan["objects"].as_array().unwrap();
    let actions: Vec<_> = objects.iter().map(|it| &it["action"]).collect();
    assert_eq!(actions, ["Keep", "Change", "Create", "Create", "Prune"]);
    assert!(objects[1]["diff"].as_str().unwrap().contains("\n+  k: "));
    assert_eq!(
        objects[4],
        json!({"type": "configmap", "namespace": "default", "name": "gone", "action": "Prune", "diff": null})
    );
    assert_eq!(
        plan["pods"],
        json!([{"namespace": "default", "name": "web-*", "action": "Create", "node": "node-1", "message": null}])
    );
    let failed = at.run_with(line, "kind: [").await;
    assert_eq!((failed.code, failed.output.as_str()), (2, ""));
}

#[tokio::test]
async fn an_undo_is_planned_refused_and_performed_as_values() {
    let at = Harness::new().await;
    let cluster = at.embedded();
    for value in ["one", "two", "three"] {
        let file = object("ConfigMap", "a", value).into_bytes();
        perform(&cluster, &words("apply -f -"), file).await.unwrap();
    }
    let last = at.cluster.revision();
    let undo = |revision: u64| words(&format!("undo {revision} --yes"));
    let refused = plan(&cluster, &undo(last - 1), Vec::new()).await;
    assert_eq!(refused.unwrap_err().lines[0].style, Style::Subject);
    assert!(
        perform(&cluster, &undo(last - 1), Vec::new())
            .await
            .is_err()
    );
    let planned = plan(&cluster, &undo(last), Vec::new()).await.unwrap();
    assert_eq!(planned.steps[0].action, Action::Change);
    assert!(
        planned.steps[0]
            .diff
            .contains(&Style::Added.line("+  k: two"))
    );
    let shown = at.run("undo --dry-run").await.fine();
    assert_contains(&shown, "\nconfigmap/a in default would be changed\n  @@ ");
    assert!(shown.contains("\nPlan: 0 to create, 1 to change, 0 to delete, 0 unchanged.\n"));
    assert_eq!(at.cluster.revision(), last);
    assert_eq!(
        perform(&cluster, &undo(last), Vec::new()).await.unwrap(),
        format!("Change {last} is undone, in revision {}.\n", last + 1)
    );
}

#[tokio::test]
async fn only_a_drain_that_pods_block_needs_force() {
    let at = Harness::new().await;
    let cluster = at.embedded();
    at.cluster.put(node("one"));
    at.cluster.put(pod("web-1", "Running"));
    for (line, expected) in [
        ("drain one --timeout 18446744073709551615", true),
        ("drain no--force", false),
        ("drain one --as ann", false),
    ] {
        let failure = perform(&cluster, &words(line), Vec::new()).await;
        assert_eq!(failure.unwrap_err().needs_force, expected, "{line}");
    }
}

#[tokio::test]
async fn the_shortest_and_longest_timeouts_work() {
    let at = Harness::new().await;
    at.apply(WEB).await;
    at.run("scale deploy/web --replicas 9 --timeout 0")
        .await
        .fine();
    for line in [
        "get deploy --request-timeout",
        "scale deploy/web --replicas 0 --timeout",
        "wait deploy/web --for create --timeout",
        "delete deploy/web --timeout",
    ] {
        at.run(&format!("{line} {}", u64::MAX)).await.fine();
    }
}

#[tokio::test]
async fn a_preview_changes_nothing_and_reads_no_file() {
    let at = Harness::new().await;
    let cluster = at.embedded();
    at.apply(WEB).await;
    at.cluster.put(node("one"));
    at.cluster.put(pod("web-1", "Running"));
    let before = at.cluster.revision();
    let tried = async |line: &str| preview(&cluster, &words(line), Vec::new()).await;
    let restarted = tried("rollout restart deploy/web").await.unwrap().workload;
    assert!(restarted.unwrap().to_string().contains("restartedAt"));
    assert!(tried("drain one").await.unwrap_err().needs_force);
    let warnings = tried("drain one --force").await.unwrap().warnings;
    assert_contains(&warnings, "web-1 has no controller");
    tried("delete deploy/web").await.unwrap();
    assert_eq!(at.cluster.revision(), before);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "{}").unwrap();
    let line = format!("patch deploy/web --patch-file={}", file.path().display());
    assert!(
        tried(&line).await.unwrap_err().lines[0]
            .text
            .contains("only standard input")
    );
}
