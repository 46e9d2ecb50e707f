//! One version of a file after another.

use super::*;
use crate::internal::SecretVersions;

const DB: &str = "db: {image: i, volumes: ['v:/d']}";

fn version(project: &str, services: &str) -> (Manifests, Model) {
    let text = format!("name: {project}\nservices: {{{services}}}\nvolumes: {{v: }}");
    (objects_of(&text, &one_node()), model_of(&text))
}

/// What is said when `new` meets `old`, which runs as the project `shop`.
fn said(old: &str, project: &str, new: &str, prunes: bool) -> Result<String, String> {
    let mut cluster = Vec::from_iter(version("shop", old).0.objects.into_iter().map(|it| it.0));
    for it in cluster
        .iter_mut()
        .filter(|it| it["spec"]["type"] == "LoadBalancer")
    {
        it["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
    }
    cluster.push(json!({"kind": "Node", "status": {"addresses": [{"address": "192.0.2.1"}]}}));
    let (made, model) = version(project, new);
    let warnings = made
        .fit_among(&model, &cluster, prunes)
        .map_err(|it| it.to_string())?;
    Ok(warnings.iter().map(Remark::to_string).collect())
}

#[test]
fn a_volume_or_port_is_refused_while_its_holder_stays() {
    let (path, port) = (
        DB.replace("v:", "/srv:"),
        "db: {image: i, ports: ['81:80']}",
    );
    for old in [DB, &path, port] {
        let renamed = old.replace("db", "pg");
        let refusal = said(old, "shop", &renamed, false).unwrap_err();
        assert!(refusal.contains("service db") && refusal.contains("--prune"));
        assert_eq!(said(old, "shop", &renamed, true).unwrap(), "");
        let moved = format!("{renamed}, db: {{image: i}}");
        assert_eq!(said(old, "shop", &moved, false).unwrap(), "");
        assert_eq!(said(old, "copy", old, true).is_ok(), old == DB);
        assert!(
            said(old, "shop", "x: {image: i}", false)
                .unwrap()
                .contains("--prune")
        );
    }
}

#[test]
fn a_writer_avoids_all_others_but_those_of_its_file() {
    let key = "claim.compose.pontoon/v";
    let made = version("shop", &format!("{DB}, {}", DB.replace("db", "pg"))).0;
    let [db, pg] = ["db", "pg"].map(|it| template(&made, it));
    let peer = &pg["metadata"]["labels"][key];
    assert_ne!(&db["metadata"]["labels"][key], peer);
    let terms = &db["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let knows_db = render::peer_label(key, db["metadata"]["labels"][key].as_str().unwrap());
    assert!(pg["metadata"]["labels"][&knows_db].is_string());
    let expected = json!([{"key": key, "operator": "Exists"}, {"key": key, "operator": "NotIn", "values": [db["metadata"]["labels"][key], peer]}, {"key": knows_db, "operator": "DoesNotExist"}]);
    assert_eq!(
        terms[0]["labelSelector"],
        json!({"matchLabels": {"compose.pontoon/project": "shop"}, "matchExpressions": expected})
    );
}

#[test]
fn a_writer_joins_or_stays_beside_those_that_its_file_has() {
    let tool = DB.replace("db", "tool");
    let both = format!("{DB}, {tool}");
    let running = all(&version("shop", DB).0, "Deployment");
    let only_tool = BTreeSet::from(["tool".to_owned()]);
    let fit = |new: &str| version("shop", new).0.fit_in_part(&running, &only_tool);
    fit(&both).unwrap();
    let moved = fit(&format!("db: {{image: i}}, {tool}")).unwrap_err();
    assert!(moved.message.contains("an earlier version of db"));
    let inactive = both.replace("tool: {", "tool: {profiles: [t], ");
    said(&both, "shop", &inactive, false).unwrap();
    said(&both, "shop", &both.replace("tool", "jobs"), false).unwrap_err();
}

#[test]
fn a_volume_keeps_its_claim_while_its_name_in_docker_stays() {
    for (stored, volume, claim) in [
        ("v", "name: shop_v", "v"),
        ("shop-v", "", "shop-v"),
        ("v", "name: w", "w"),
    ] {
        let text = format!("services: {{{DB}}}\nvolumes: {{v: {{{volume}}}}}");
        let target = Target {
            claims: [stored.to_owned()].into(),
            ..Target::default()
        };
        let made = objects_of(&text, &target);
        assert!(
            made.find("PersistentVolumeClaim", claim).is_some(),
            "{text}"
        );
    }
}

#[test]
fn a_project_of_another_spelling_is_refused() {
    for (one, other) in [("my_app", "my-app"), ("my-app", "my_app")] {
        let ((made, own), (_, other)) = (version(one, DB), version(other, DB));
        let workload = all(&made, "Deployment").remove(0);
        own.check_spelling(&workload).unwrap();
        other.check_spelling(&workload).unwrap_err();
        let claim = all(&made, "PersistentVolumeClaim").remove(0);
        own.check_spelling(&claim).unwrap();
        other.check_spelling(&claim).unwrap_err();
        other
            .check_spelling(&json!({"kind": "Deployment"}))
            .unwrap();
    }
}

#[test]
fn a_forgotten_unit_is_noticed() {
    for (limit, fits) in [("512", false), ("6m", true), ("0", true)] {
        assert_eq!(
            Files(&[])
                .convert(&format!("mem_limit: {limit}"), "", None)
                .is_ok(),
            fits
        );
    }
    let text = format!("services: {{{DB}}}\nvolumes: {{v: {{x-pontoon: {{size: 10}}}}}}");
    let (_, warnings) = Files(&[]).render(&text, &Target::default()).unwrap();
    assert!(warnings.iter().any(|it| it.contains("counts bytes")));
}

#[test]
fn only_the_version_that_gives_up_a_volume_does_not_roll() {
    let mut running = all(&version("shop", DB).0, "Deployment");
    for (image, strategy) in [("i", "Recreate"), ("i", "Recreate"), ("j", "RollingUpdate")] {
        let mut made = version(
            "shop",
            &format!("db: {{image: {image}, deploy: {{update_config: {{order: start-first}}}}}}"),
        )
        .0;
        made.succeed(&running).unwrap();
        running = all(&made, "Deployment");
        assert_eq!(running[0]["spec"]["strategy"]["type"], strategy);
    }
}

#[test]
fn an_override_is_warned_of_until_it_is_named() {
    let files = ["compose.yaml", "./compose.override.yml"].map(|it| (it, "services: {}"));
    let machine = Files(&[("compose.override.yml", "")]);
    for count in [1, 2] {
        let (_, warnings) = machine.load(&files[..count], &Choices::default()).unwrap();
        assert_eq!(warnings.len(), 2 - count);
    }
}

#[test]
fn a_relative_mount_may_have_backslashes() {
    let model = version("shop", r"a: {image: i, volumes: ['.\html\en:/a']}").1;
    assert_eq!(
        model.json()["services"]["a"]["volumes"][0]["source"],
        "/shop/html/en"
    );
}

fn with_password(password: &str, secrets: Option<SecretVersions>) -> Manifests {
    let text = format!("services: {{a: {{image: i, environment: [PASS={password}]}}}}");
    let target = Target {
        secrets,
        ..Target::default()
    };
    objects_of(&text, &target)
}

#[test]
fn a_template_changes_with_its_secret_and_confirms_no_guess() {
    let [first, guess] =
        ["one", "two"].map(|it| with_password(it, Some(SecretVersions::new("shop", &[]))));
    assert_eq!(template(&first, "a"), template(&guess, "a"));
    let of_release_0_2 = with_password("one", None);
    for applied in [first, of_release_0_2] {
        let next = |password: &str, uid: Option<&str>| {
            let mut versions = SecretVersions::new("shop", &all(&applied, "Deployment"));
            if let Some(uid) = uid {
                let mut secret = all(&applied, "Secret").remove(0);
                secret["metadata"]["uid"] = json!(uid);
                versions.add(&secret);
            }
            with_password(password, Some(versions))
        };
        assert_eq!(next("one", Some("x")).objects, applied.objects);
        let changed = [Some("x"), Some("y"), None].map(|uid| next("two", uid));
        let templates = changed
            .iter()
            .chain([&applied])
            .map(|it| template(it, "a").to_string());
        assert_eq!(BTreeSet::from_iter(templates).len(), 4);
    }
}

#[test]
fn a_later_file_starts_anew_after_a_reset() {
    let texts =
        ["[A]", "!reset [B]", "[C, C]"].map(|it| format!("services: {{a: {{cap_add: {it}}}}}"));
    let model = Files(&[])
        .model(&texts.each_ref().map(String::as_str))
        .unwrap();
    assert_eq!(model.json()["services"]["a"]["cap_add"], json!(["C"]));
}
