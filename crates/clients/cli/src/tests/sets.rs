//! Pruning, compose projects, and the places of mistakes.

use crate::harness::{Harness, assert_contains};
use serde_json::json;

const PRUNE: &str = "apply --prune --applyset shop -f -";
const CLAIM: &str = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, \
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}\n";

/// A ConfigMap for each letter, in four lines.
fn maps(names: &str) -> String {
    let map = |name| format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\n---\n");
    names.chars().map(map).collect::<Vec<_>>().concat()
}

fn present(at: &Harness) -> String {
    let exists = |name: &char| {
        at.cluster
            .get("configmaps", "default", &name.to_string())
            .is_some()
    };
    ('a'..='f').filter(exists).collect()
}

#[tokio::test]
async fn pruning_takes_only_its_own_members_and_shares_the_transaction() {
    let at = Harness::new().await;
    assert_eq!(at.run_with(PRUNE, &(maps("ab") + CLAIM)).await.code, 0);
    at.run_with("apply --applyset other -f -", &maps("c"))
        .await
        .fine();
    let own = &at.cluster.get("configmaps", "default", "b").unwrap()["metadata"];
    let copy = json!({"apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "d", "labels": own["labels"], "annotations": own["annotations"]}});
    at.run_with("create -f -", &copy.to_string()).await.fine();

    let before = at.cluster.revision();
    let planned = at
        .run_with("plan --prune --applyset shop -f -", &maps("a"))
        .await;
    assert_eq!(planned.code, 1, "{planned:?}");
    assert!(planned.output.contains("configmap/b would be pruned"));
    for (line, files, told) in [
        (PRUNE, maps("ac"), "belongs to the set \"default/other\""),
        (PRUNE, maps("aZ"), "STDIN:7: "),
        (PRUNE, maps(""), "hold no objects"),
        ("apply --prune -f -", maps("a"), "--applyset"),
    ] {
        let failed = at.run_with(line, &files).await.failed();
        assert_contains(&failed, told);
    }
    let done = at.run_with(PRUNE, &maps("ae")).await;
    assert_eq!(
        done.output,
        "configmap/a unchanged\nconfigmap/e created\nconfigmap/b pruned\n"
    );
    assert!(done.errors.contains("persistentvolumeclaim/data is kept"));
    assert_eq!(
        (&*present(&at), at.cluster.revision()),
        ("acde", before + 1)
    );
}

#[tokio::test]
async fn what_owns_a_claim_is_not_pruned() {
    let at = Harness::new().await;
    at.run_with(PRUNE, &maps("ab")).await.fine();
    let uid = &at.cluster.get("configmaps", "default", "b").unwrap()["metadata"]["uid"];
    let owned = format!(
        "name: data, ownerReferences: [{{apiVersion: v1, kind: ConfigMap, name: b, uid: {uid}}}]"
    );
    let claim = CLAIM.replace("name: data", &owned);
    at.run_with("create -f -", &claim).await.succeeded();
    let done = at.run_with(PRUNE, &maps("a")).await;
    assert!(done.errors.contains("configmap/b is kept"), "{done:?}");
    assert_eq!(present(&at), "ab");
}

#[tokio::test]
async fn the_name_of_a_kept_object_is_quoted_in_the_command_that_deletes_it() {
    let at = Harness::new().await;
    at.run_with(PRUNE, &maps("a")).await.fine();
    let uid = &at.cluster.get("configmaps", "default", "a").unwrap()["metadata"]["uid"];
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "a", "uid": uid});
    let mut files = maps("a");
    for name in ["a; echo x", "b\u{1b}c"] {
        let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
            "metadata": {"name": name, "ownerReferences": [owner]}});
        files += &format!("{role}\n---\n");
    }
    at.run_with(PRUNE, &files).await.succeeded();
    let told = at.run_with(PRUNE, &maps("a")).await.errors;
    for word in [
        "'role.rbac.authorization.k8s.io/a; echo x'",
        r"$'role.rbac.authorization.k8s.io/b\033c'",
    ] {
        assert_contains(&told, &format!(" delete {word} -n default\n"));
    }
    assert!(!told.contains('\u{1b}'), "{told:?}");
}

#[tokio::test]
async fn a_set_is_never_applied_in_parts() {
    let at = Harness::new().await;
    let large = maps("abcde").replace("---", &format!("data: {{k: {}}}\n---", "x".repeat(900_000)));
    let failed = at.run_with(PRUNE, &large).await.failed();
    assert_contains(&failed, "too large for one transaction");
    assert_eq!(present(&at), "");
}

#[tokio::test]
async fn a_mistake_among_many_files_names_its_file_and_line() {
    let (at, directory) = (Harness::new().await, tempfile::tempdir().unwrap());
    let write =
        |name: &str, text: String| std::fs::write(directory.path().join(name), text).unwrap();
    write("1.yaml", maps("ab"));
    for (last, told) in [
        ("  port: 80", "data.port: must be a string, not a number"),
        ("  a b: c", "data[a b]: Invalid value"),
        ("date: {}", "date: unknown field"),
        ("  k: w", "\"data.k\" is given twice"),
    ] {
        write(
            "2.yaml",
            maps("c") + &maps("d").replace("---", &format!("data:\n  k: v\n{last}")),
        );
        for verb in ["apply", "plan", "create --dry-run=server"] {
            let failed = at
                .run(&format!("{verb} -f {}", directory.path().display()))
                .await
                .errors;
            assert_contains(&failed, "2.yaml:10: ");
            assert_contains(&failed, told);
        }
    }
}

#[tokio::test]
async fn a_compose_project_is_a_set_and_keeps_its_data() {
    let (at, directory) = (Harness::new().await, tempfile::tempdir().unwrap());
    let file = directory.path().join("compose.yaml");
    let db =
        "name: shop\nvolumes: {data: {}}\nservices:\n  db: {image: db, volumes: ['data:/data']}\n";
    std::fs::write(&file, format!("{db}  web: {{image: web}}\n")).unwrap();
    let failed = at
        .run(&format!("apply -f {}", directory.path().display()))
        .await
        .failed();
    assert_contains(&failed, "name it with -f");
    let run = async |verb: &str| {
        let done = at.run(&format!("{verb} -f {}", file.display())).await;
        done.succeeded().output
    };
    let printed = run("plan -o yaml").await;
    assert_eq!(printed, run("apply --dry-run=client -o yaml").await);
    let done = at.run_with("apply --dry-run=server -f -", &printed).await;
    done.succeeded();
    run("apply").await;
    std::fs::write(&file, db).unwrap();
    assert!(run("apply --prune").await.contains("/web pruned"));
    let deleted = run("delete --wait=false -o name").await;
    assert_contains(&deleted, "/db\n");
    assert!(
        !deleted.contains("claim/") && !deleted.contains("namespace/"),
        "{deleted}"
    );
}

#[tokio::test]
async fn one_object_that_is_too_large_is_named_and_nothing_is_applied() {
    let at = Harness::new().await;
    let large = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "large"},
        "spec": {"containers": [{"name": "a", "image": "a", "args": ["x".repeat(2 << 20)]}]}});
    let files = format!("{}{large}", maps("ab"));
    let failed = at.run_with("apply -f -", &files).await.failed();
    assert!(
        failed.contains("(RequestEntityTooLarge): error when applying \"STDIN:9\""),
        "{failed:.300}"
    );
    assert_eq!(present(&at), "");
}
