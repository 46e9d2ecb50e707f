//! What `pontoon compose` asks of this crate.

use super::{Files, model_of, objects_of};
use crate::internal::{CommandChoices, OneOff, OwnVolumes, ServiceGraph, find_files, used_by};
use crate::{Choices, Target, load, render};
use serde_json::json;
use std::{collections::BTreeSet, path::Path};

fn found(files: &[(&str, &str)], start: &str) -> Vec<String> {
    let start = Path::new(start);
    let found = find_files(
        &Files(files),
        start,
        start,
        &Choices::default(),
        &mut BTreeSet::new(),
    );
    found
        .unwrap()
        .iter()
        .map(|it| it.display().to_string())
        .collect()
}

#[test]
fn files_are_found_as_docker_finds_them() {
    let mut files = vec![
        ("docker-compose.yml", ""),
        ("compose.yml", ""),
        ("docker-compose.override.yml", ""),
    ];
    assert_eq!(
        found(&files, "/shop/a/b"),
        ["/shop/compose.yml", "/shop/docker-compose.override.yml"]
    );
    assert!(found(&files, "/other").is_empty());
    files.push((
        ".env",
        "COMPOSE_FILE=a.yml;b/c.yml\nCOMPOSE_PATH_SEPARATOR=;\n",
    ));
    assert_eq!(found(&files, "/shop"), ["/shop/a.yml", "/shop/b/c.yml"]);
}

#[test]
fn apply_names_what_compose_file_would_add() {
    let machine = Files(&[(".env", "COMPOSE_FILE=c.yaml:data.yaml\n")]);
    let files = [("c.yaml", "services: {a: {image: i}}")];
    let (_, warnings) = machine.load(&files, &Choices::default()).unwrap();
    let first = warnings.first().unwrap();
    assert!(first.message.contains("not read: data.yaml."));
}

#[test]
fn a_named_service_is_active_and_the_nearer_env_file_wins() {
    let machine = Files(&[(".env", "A=far\nB=far\n"), ("sub/.env", "A=near\n")]);
    let files = [(
        "/shop/c.yaml".to_owned(),
        "services: {a: {image: $A-$B, profiles: [x]}}".to_owned(),
    )];
    let command = CommandChoices {
        search_directory: Some("/shop/sub".into()),
        services: vec!["a".to_owned()],
        ..CommandChoices::default()
    };
    let choices = Choices {
        command: Some(command),
        ..Choices::default()
    };
    let model = load(
        &machine,
        Path::new("/"),
        &files,
        &choices,
        &mut BTreeSet::new(),
    )
    .unwrap();
    assert_eq!(model.json()["services"]["a"]["image"], "near-far");
}

#[test]
fn services_stop_before_those_that_they_need() {
    let text = "services: {a: {links: ['b:x']}, b: {depends_on: [my_db]}, my_db: {}, z: {}}";
    let graph = ServiceGraph::of(&model_of(text));
    assert_eq!(
        json!(graph.stop_order()),
        json!([["a", "z"], ["b"], ["my-db"]])
    );
    let mut chosen = graph.choose(&["a".to_owned()]).unwrap();
    graph.add_dependencies(&mut chosen);
    assert_eq!(json!(chosen), json!(["a", "b", "my-db"]));
}

#[test]
fn a_run_shares_only_named_volumes_with_its_service() {
    let text = "volumes: {data: {}}\nservices: {a: {image: i, command: serve, ports: ['81:80'], volumes: ['data:/data', /own]}}";
    let mut model = model_of(text);
    let run = OneOff {
        service: "a".to_owned(),
        values: vec![("entrypoint", "sh -x".to_owned())],
        lists: vec![("environment", vec!["OUTER".to_owned()])],
        ..OneOff::default()
    };
    run.change(&Files(&[]), &mut model).unwrap();
    let manifests = render(
        &Files(&[]),
        &model,
        &Target::default(),
        &mut BTreeSet::new(),
    )
    .unwrap();
    let objects = run.objects(&manifests).unwrap();
    let (pod, container) = (&objects.pod.0, &objects.pod.0["spec"]["containers"][0]);
    assert_eq!(
        json!([container["command"], container["args"]]),
        json!([["sh", "-x"], null])
    );
    assert!(pod["spec"]["affinity"]["podAntiAffinity"].is_null());
    assert!(pod["spec"]["hostname"].is_null());
    assert_ne!(pod["metadata"]["annotations"]["pontoon/dns-names"], "a");
    let [(secret, _), (policy, _)] = &objects.own[..] else {
        panic!("{objects:?}")
    };
    assert_ne!(secret["metadata"]["name"], "a.env");
    assert_eq!(
        json!(used_by(pod)),
        json!([
            ["PersistentVolumeClaim", "data"],
            ["Secret", secret["metadata"]["name"]]
        ])
    );
    assert_eq!(
        policy["spec"]["podSelector"]["matchLabels"]["compose.pontoon/service"],
        pod["metadata"]["name"]
    );
}

#[test]
fn down_may_delete_volumes_but_no_bind_mount() {
    let text = "volumes: {data: {}, far: {external: true}}\nservices: {a: {image: i, volumes: ['data:/d', 'far:/f', /own, './a/db:/db']}}";
    let (model, manifests) = (model_of(text), objects_of(text, &Target::default()));
    let own = OwnVolumes::of(&model, &manifests, &BTreeSet::from(["a".to_owned()]));
    let mounted = used_by(&manifests.find("Deployment", "a").unwrap().0);
    let deleted = Vec::from_iter(
        mounted
            .iter()
            .map(|it| it.1.as_str())
            .filter(|it| own.contains(it)),
    );
    let anonymous = crate::units::unique_label("a/own");
    assert_eq!(
        (mounted.len(), deleted),
        (4, vec![anonymous.as_str(), "data"])
    );
    assert!(own.contains(&format!("{anonymous}-2")) && !own.contains("data-2"));
}
