//! What `access` refuses. The stories have the certificates that it gets.

use super::*;

#[tokio::test]
async fn a_grant_that_cannot_be_meant_changes_nothing() {
    let at = Harness::new().await;
    let role = |name: &str, rule: Value| json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": name}, "rules": [rule]});
    at.cluster.put(role(
        "scrape",
        json!({"nonResourceURLs": ["/metrics"], "verbs": ["get"]}),
    ));
    let directory = tempfile::tempdir().unwrap();
    let (file, key) = (
        directory.path().join("config"),
        directory.path().join("client.key"),
    );
    for path in [&file, &key] {
        std::fs::write(path, "the only copy").unwrap();
    }
    for (flags, refusal) in [
        ("--role scrape".to_owned(), "either -n"),
        ("--role scrape -A -n shop".to_owned(), "either -n"),
        ("--role scrape -A --ttl 2m".to_owned(), "from 10m"),
        ("--role viwe -n shop".to_owned(), "no ClusterRole \"viwe\""),
        (
            "--role scrape -n shop".to_owned(),
            "no effect in a namespace",
        ),
        (
            format!("--role scrape -A -o {}", file.display()),
            "something other",
        ),
        (
            format!("--role scrape -A --pem-dir {}", directory.path().display()),
            "something other",
        ),
    ] {
        assert_contains(
            &at.run(&format!("access grant ann {flags}")).await.failed(),
            refusal,
        );
    }
    assert_eq!(std::fs::read_to_string(file).unwrap(), "the only copy");
    assert_contains(&at.run("get namespace shop").await.failed(), "not found");
    assert_contains(
        &at.run("access revoke ann").await.failed(),
        "nothing is granted",
    );
}

#[tokio::test]
async fn a_revocation_takes_only_what_was_granted_and_names_the_rest() {
    let at = Harness::new().await;
    for (name, manager) in [("access:ann:view", "pontoon-access"), ("by-hand", "")] {
        at.cluster.put(json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": {"name": name, "namespace": "default", "labels": {"app.kubernetes.io/managed-by": manager}},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
            "subjects": [{"kind": "User", "name": "ann"}],
        }));
    }
    for (flags, lines) in [("", 2), (" -n default", 2), (" -n other", 1)] {
        let listed = at.run(&format!("access list{flags}")).await.fine();
        assert_eq!(listed.lines().count().max(1), lines, "{listed}");
    }
    assert_contains(
        &at.run("access revoke ann -n default").await.failed(),
        "takes no -n",
    );
    assert_contains(
        &at.run("access revoke ann").await.succeeded().errors,
        "by-hand",
    );
    let left = at.run("get rolebindings -o name").await.fine();
    assert!(
        left.contains("by-hand") && !left.contains("access:"),
        "{left}"
    );
    assert_contains(
        &at.run("cluster certificates list").await.fine(),
        "user/ann",
    );
}
