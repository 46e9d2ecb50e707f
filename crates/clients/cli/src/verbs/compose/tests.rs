//! These clusters have no controllers and no nodes, so services have no replicas where `up` waits.
#![allow(clippy::unwrap_used)]

use super::startup::{Goal, has_reached, pods_to_check};
use super::{exit_code::ExitWatch, hold::Obstacle, scope::Services};
use crate::harness::{Done, Harness, assert_contains, command};
use pontoon_client::messages::LogsRequest;
use serde_json::{Value, json};

const SHOP: &str = "name: shop
volumes: {data: {}}
services:
  db: {image: db, scale: 0, volumes: ['data:/data']}
  web: {image: web, scale: 0, depends_on: [db]}
  tool: {image: tool, scale: 0, profiles: [tools]}
";

async fn compose(at: &Harness, file: &str, words: &str) -> Done {
    let done = at.run_with(&format!("compose -f - {words}"), file).await;
    assert_eq!(done.code, 0, "{words}: {done:?}");
    done
}

/// Applies an object of the namespace `default`, and reports its status as its controller would.
async fn report(at: &Harness, name: &str, object: &Value, status: Value) {
    let (apply, status) = ("apply -n default -f -", json!({"status": status}));
    at.run_with(apply, &object.to_string()).await.succeeded();
    let patch = format!("patch -n default {name} --subresource status --type merge -p {status}");
    at.run(&patch).await.succeeded();
}

#[test]
fn dockers_flags_do_not_clash_with_the_global_ones() {
    let parse = |line: &str| command().try_get_matches_from(line.split(' ')).unwrap();
    for line in [
        "pontoon -n a compose -f x logs -f -n 5",
        "pontoon compose logs -tn5 --namespace a",
    ] {
        assert_eq!(parse(line).get_one::<String>("namespace").unwrap(), "a");
    }
    for verb in ["exec", "run"] {
        let all = parse(&format!(
            "pontoon compose -p a {verb} -it -u root web -n 1 --user x"
        ));
        let own = all.subcommand().unwrap().1.subcommand().unwrap().1;
        assert_eq!(
            Vec::from_iter(own.get_many::<String>("words").unwrap()),
            ["web", "-n", "1", "--user", "x"]
        );
    }
}

#[tokio::test]
async fn commands_touch_only_the_services_that_they_name() {
    let at = Harness::new().await;
    let without_web = SHOP.replace("  web:", "  #");
    for (file, words, left) in [
        (SHOP, "up -d --no-deps web", "web\n"),
        (SHOP, "up -d web", "db\nweb\n"),
        (SHOP, "up -d --remove-orphans tool", "db\ntool\nweb\n"),
        (&*without_web, "up -d --remove-orphans", "db\ntool\n"),
        (SHOP, "down", "tool\n"),
        (SHOP, "rm -f tool", ""),
    ] {
        assert_eq!(compose(&at, file, words).await.output, "");
        assert_eq!(
            compose(&at, file, "ps -a --services").await.output,
            left,
            "{words}"
        );
    }
    let told = at.run_with("compose -f - stop wbe", SHOP).await.failed();
    assert_contains(&told, "no such service: wbe");
}

#[tokio::test]
async fn down_keeps_volumes_that_are_external_or_used_by_others() {
    let at = Harness::new().await;
    let external = SHOP.replace("data: {}", "data: {external: true}");
    compose(&at, SHOP, "up -d").await;
    compose(&at, SHOP, "down").await;
    let told = compose(&at, &external, "down -v").await.errors;
    assert_contains(&told, "data is kept: it is external");
    let other = external.replace("db", "other");
    compose(&at, &other, "-n shop -p other up -d other").await;
    let told = compose(&at, SHOP, "down -v").await.errors;
    assert_contains(&told, "data is kept: something else");
    let claim = at.run("get -n shop pvc data -o yaml").await.fine();
    assert!(!claim.contains("deletionTimestamp"));
}

#[tokio::test]
async fn other_verbs_understand_a_project() {
    let at = Harness::new().await;
    for verb in ["apply", "rollout restart", "scale --replicas 1"] {
        at.run_with(&format!("{verb} -f -"), SHOP).await.succeeded();
    }
    at.run("run db-1 --image db -l compose.pontoon/service=db")
        .await;
    for line in ["logs db", "exec db -- ls"] {
        assert_contains(&at.run(line).await.failed(), "db is a compose service");
    }
}

#[tokio::test]
async fn a_wait_without_time_checks_once() {
    let at = Harness::new().await;
    let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}";
    let done = at.run_with("apply --wait --timeout 0 -f -", map).await;
    assert!(done.fine().ends_with("a ready\n"));
}

#[test]
fn a_stop_waits_until_a_killed_pod_is_gone() {
    let mut pod = json!({"status": {"phase": "Failed"}});
    assert!(!super::lifecycle::delays_stop(&pod));
    pod["metadata"]["deletionTimestamp"] = json!("2026-01-02T00:00:00Z");
    assert!(super::lifecycle::delays_stop(&pod));
}

#[test]
fn a_failure_counts_only_where_it_is_waited_for() {
    let job =
        json!({"kind": "Job", "status": {"conditions": [{"type": "Failed", "status": "True"}]}});
    assert_eq!(pods_to_check(&job, Goal::Started).unwrap(), Some(0));
    assert!(pods_to_check(&job, Goal::Healthy).is_err());
    let pod = json!({"status": {"phase": "Failed", "containerStatuses": [{"state": {"terminated": {"exitCode": 3}}}]}});
    assert!(has_reached(&pod, Goal::Started).unwrap());
    assert!(has_reached(&pod, Goal::Healthy).is_err());
}

#[tokio::test]
async fn containers_of_an_earlier_release_keep_their_data() {
    let at = Harness::new().await;
    let labels = json!({"compose.pontoon/project": "shop", "compose.pontoon/service": "db"});
    let pod = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "db", "image": "db"}]}});
    let old = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "db", "labels": labels},
        "spec": {"selector": {"matchLabels": labels}, "template": pod}});
    let ready = json!({"replicas": 1, "readyReplicas": 1});
    report(&at, "deploy/db", &old, ready).await;
    for verb in ["stop", "restart", "down", "rm -sf"] {
        let done = at
            .run_with(&format!("compose -n default -f - {verb}"), SHOP)
            .await;
        assert!(done.failed().contains("an earlier release started db"));
    }
    // A released command keeps working, so it only warns.
    let done = at
        .run_with("delete -n default -f -", SHOP)
        .await
        .succeeded();
    assert!(done.errors.contains("an earlier release started db"));
}

#[tokio::test]
async fn commands_warn_before_they_remove_a_container_of_an_earlier_release() {
    for annotation in ["other", "compose.pontoon/image-unknown"] {
        let at = Harness::new().await;
        let labels = json!({"compose.pontoon/project": "shop", "compose.pontoon/service": "db"});
        let metadata = json!({"name": "db", "labels": labels, "annotations": {annotation: "true"}});
        let spec = json!({"containers": [{"name": "db", "image": "db"}]});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "db", "labels": labels},
            "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": metadata, "spec": spec}}});
        report(&at, "pod/db", &pod, json!({"phase": "Running"})).await;
        report(&at, "deploy/db", &deployment, json!({"replicas": 1})).await;
        for (words, removes) in [
            ("scale deploy/db --replicas 1", false),
            ("scale deploy/db --replicas 0 --dry-run=client", true),
            ("rollout pause deploy/db", false),
            ("rollout resume deploy/db", false),
            ("rollout restart deploy/db", true),
            ("delete deploy/db --dry-run=server", true),
            ("delete deploy/db pod/db --dry-run=client", true),
            ("delete deploy/db --cascade=orphan --dry-run=client", false),
            ("delete pod/db --cascade=orphan --dry-run=client", true),
            ("delete deploy/absent --ignore-not-found", false),
            ("compose -f - down -v", true),
        ] {
            let done = at.run_with(&format!("-n default {words}"), SHOP).await;
            assert_eq!(done.code, 0, "{words}: {done:?}");
            let warnings = done.errors.matches("an earlier release started db").count();
            let expected = usize::from(removes && annotation == "other");
            assert_eq!(warnings, expected, "{words}: {done:?}");
        }
    }
}

#[test]
fn a_removed_pod_gives_its_exit_code() {
    let services = Services::from(["db".to_owned()]);
    for (state, code) in [
        (json!({"terminated": {"exitCode": 143}}), 143),
        (json!({}), 137),
    ] {
        let mut exits = ExitWatch::new(&services);
        let mut pod =
            json!({"metadata": {"uid": "u", "labels": {"compose.pontoon/service": "db"}}});
        assert_eq!(exits.code(&[&pod], &[]), None);
        pod["metadata"]["deletionTimestamp"] = json!("2026-01-02T00:00:00Z");
        pod["status"] = json!({"containerStatuses": [{"state": state}]});
        assert_eq!(exits.code(&[&pod], &[]), None);
        assert!(exits.awaits_pod());
        assert_eq!(exits.code(&[], &[]), Some(code));
    }
}

#[test]
fn a_stop_keeps_only_pods_that_can_be_held() {
    for (key, updated, obstacle) in [
        ("pontoon/restart", 1, None),
        ("pontoon/restart", 0, Some(Obstacle::Rollout)),
        ("other", 1, Some(Obstacle::EarlierRelease)),
    ] {
        let deployment = json!({"spec": {"template": {"metadata": {"annotations": {key: "no"}}}},
            "status": {"replicas": 1, "updatedReplicas": updated}});
        assert_eq!(
            Obstacle::of(serde_json::from_value(deployment).unwrap()),
            obstacle
        );
    }
}

#[tokio::test]
async fn a_stopped_service_is_not_recreated_twice() {
    let at = Harness::new().await;
    compose(&at, SHOP, "up -d").await;
    let line = "compose -f - up -d --force-recreate --scale db=1 --wait-timeout 1 db";
    let errors = at.run_with(line, SHOP).await.errors;
    assert!(
        errors.contains("timed out") && !errors.contains("Recreating"),
        "{errors}"
    );
}

#[test]
fn later_lines_are_cut_however_the_log_is_split() {
    let log = b"2026-01-01T00:00:00.5Z a b\n2026-01-03T00:00:00Z c\n";
    for size in 1..log.len() {
        let mut cutoff = super::cutoff::Cutoff::new("2026-01-02T00:00:00Z".parse().unwrap(), false);
        let kept = Vec::from_iter(log.chunks(size).flat_map(|it| cutoff.push(it)));
        assert_eq!(kept, b"a b\n");
        assert_eq!(cutoff.newest.unwrap().to_string(), "2026-01-03T00:00:00Z");
    }
}

#[tokio::test]
async fn a_named_project_does_not_take_its_services_from_the_directory() {
    let (at, directory) = (Harness::new().await, tempfile::tempdir().unwrap());
    let file = directory.path().join("compose.yaml");
    std::fs::write(file, "services: {other: {image: other}}").unwrap();
    compose(&at, SHOP, "up -d").await;
    let line = format!(
        "compose -p shop --project-directory {} down",
        directory.path().display()
    );
    assert_eq!(at.run(&line).await.code, 0);
    assert_eq!(compose(&at, SHOP, "ps -a --services").await.output, "");
}

#[test]
fn a_log_continues_whole_after_the_earlier_runs() {
    let state = json!({"running": {"startedAt": "2026-01-01T00:00:00Z"}});
    let pod = json!({"status": {"containerStatuses": [{"state": state}]}});
    let mut request = LogsRequest {
        tail_lines: Some(5),
        ..LogsRequest::default()
    };
    super::logs::continue_after(&mut request, super::logs::end_of_earlier_runs(&pod));
    assert_eq!(request.since_time, "2026-01-01T00:00:01.000000001Z");
    assert_eq!(request.tail_lines, None);
}

#[test]
fn a_pod_on_an_unreachable_node_has_not_started() {
    let pod = json!({"status": {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "False", "reason": "NodeNotReady"}],
        "containerStatuses": [{"state": {"running": {}}}],
    }});
    assert!(!has_reached(&pod, Goal::Started).unwrap());
}

#[tokio::test]
async fn up_names_an_external_volume_only_if_it_is_missing() {
    let at = Harness::new().await;
    let external = SHOP.replace("data: {}", "data: {external: true}");
    let refused = at.run_with("compose -f - up -d", &external).await;
    assert_ne!(refused.code, 0);
    assert!(refused.errors.contains("external volume not found: data"));
    compose(&at, SHOP, "up -d").await;
    let done = compose(&at, &external, "up -d").await;
    assert!(!done.errors.contains("external volume"));
}

#[tokio::test]
async fn rm_keeps_named_volumes() {
    let at = Harness::new().await;
    compose(&at, SHOP, "up -d").await;
    compose(&at, SHOP, "rm -fv").await;
    let claim = at.run("get -n shop pvc data -o yaml").await.fine();
    assert!(!claim.contains("deletionTimestamp"));
}

#[tokio::test]
async fn a_flag_without_a_counterpart_says_so() {
    let at = Harness::new().await;
    for words in ["up --watch", "down --rmi all", "exec --privileged db id"] {
        let done = at.run_with(&format!("compose -f - {words}"), SHOP).await;
        assert!(done.failed().contains("is not supported"), "{words}");
    }
}

#[tokio::test]
async fn up_writes_nothing_if_an_image_cannot_be_had() {
    let at = Harness::new().await;
    compose(&at, SHOP, "up -d").await;
    let more = format!("{SHOP}  migrate: {{image: example.test/missing}}\n");
    let told = at.run_with("compose -f - up -d", &more).await.failed();
    assert_contains(&told, "migrate cannot get the image example.test/missing");
    assert_eq!(
        compose(&at, &more, "ps -a --services").await.output,
        "db\nweb\n"
    );
}

#[tokio::test]
async fn ls_lists_projects_without_a_file() {
    let at = Harness::new().await;
    compose(&at, SHOP, "--compatibility up -d --menu=false").await;
    assert_eq!(at.run("compose ls -q").await.fine(), "");
    let listed = at.run("compose ls -a --format json").await.fine();
    assert_contains(&listed, r#""Status":"exited(2)""#);
    assert_eq!(at.run("compose ls -aq --filter name=x").await.fine(), "");
}

#[tokio::test]
async fn a_restart_brings_an_edited_secret_along_but_no_other_file_and_no_variable() {
    let at = Harness::new().await;
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        let keys = format!("image: db, secrets: [key], environment: {{PASSWORD: {text}}}");
        SHOP.replace("image: db", &keys) + &format!("secrets: {{key: {{file: {path:?}}}}}")
    };
    compose(&at, &file("production", "old"), "up -d").await;
    compose(&at, &file("production", "new"), "restart").await;
    compose(&at, &file("development", "weak"), "restart").await;
    let data = at
        .run("get secrets -n shop -o jsonpath={.items[*].data}")
        .await
        .fine();
    assert_eq!(data, r#"{"PASSWORD":"b2xk"} {"content":"bmV3"}"#);
}

#[tokio::test]
async fn a_refusal_by_pod_security_is_not_told_as_a_missing_image() {
    let at = Harness::new().await;
    at.run("create namespace shop").await.succeeded();
    let label = "label namespace shop pod-security.kubernetes.io/enforce=baseline";
    at.run(label).await.succeeded();
    let file = "name: shop\nservices: {web: {image: web, privileged: true}}";
    let said = at.run_with("compose -f - up -d", file).await.failed();
    assert_contains(&said, "web is refused, so nothing was changed");
    assert_contains(&said, "privileged");
}
