#![allow(clippy::unwrap_used)]

use super::processes::{Process, Socket};
use super::*;
use pontoon_compose::{Choices, Entry, Machine, Target};
use serde_json::json;
use std::{io, path::Path};

/// A machine with directories, and no files.
struct Directories;

impl Machine for Directories {
    fn variable(&self, _: &str) -> Option<String> {
        None
    }

    fn entry(&self, path: &Path) -> io::Result<Entry> {
        Entry::of(std::fs::metadata(path))
    }

    fn names(&self, _: &Path) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn bytes(&self, _: &Path) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn text(&self, _: &Path) -> io::Result<String> {
        Err(io::ErrorKind::NotFound.into())
    }
}

/// Line 5 has `key` for the service `db`. Docker has the volume `data`, and these containers.
fn survey(key: &str, containers: &[Value]) -> Survey {
    let text = format!(
        "name: my_shop\nservices:\n  db:\n    image: i\n    {key}\nvolumes: {{data: {{}}}}\n"
    );
    let (files, warnings) = ([("c.yaml".to_owned(), text)], &mut BTreeSet::new());
    let model = pontoon_compose::load(
        &Directories,
        Path::new("/shop"),
        &files,
        &Choices::default(),
        warnings,
    )
    .unwrap();
    let mut target = Target::default();
    target.local_node = Some("n1".to_owned());
    let manifests = pontoon_compose::render(&Directories, &model, &target, warnings).unwrap();
    let volumes = ["my_shop_data".to_owned(), "a".repeat(64)].map(|name| {
        let volume = json!({"Name": name, "Driver": "local", "Options": null});
        (
            name,
            serde_json::from_value::<engine::Volume>(volume).unwrap(),
        )
    });
    Survey {
        footprint: Footprint::of(&model, &manifests, &[]).unwrap(),
        namespace: model.name,
        node: target.local_node,
        engine: Engine {
            containers: serde_json::from_value(json!(containers)).unwrap(),
            volumes: BTreeMap::from(volumes),
            images: BTreeMap::from([(
                String::new(),
                serde_json::from_value(json!({"Config": {"Env": ["PATH=/bin"]}})).unwrap(),
            )]),
        },
        claims: Some(BTreeMap::new()),
        takes_over: false,
    }
}

fn container(mount: &Value) -> Value {
    json!({
        "Id": "c0ffee", "Name": "/my_shop-db-1", "Mounts": [mount],
        "State": {"Running": true, "StartedAt": "2026-01-02T00:00:00Z"},
        "HostConfig": {"RestartPolicy": {"Name": "always"}},
        "NetworkSettings": {"Networks": {"edge": {}}},
        "Config": {"Env": ["PATH=/bin"], "Labels": {
            "com.docker.compose.project": "my_shop", "com.docker.compose.service": "db",
            "com.docker.compose.oneoff": "False",
        }},
    })
}

fn refusals(conflicts: Vec<Conflict>) -> Vec<String> {
    let fatal = conflicts.into_iter().filter(|it| it.is_fatal);
    fatal.map(|it| it.remark.to_string()).collect()
}

fn mark(survey: &mut Survey, value: &str) {
    let claim = json!({"metadata": {"annotations": {claims::MARK: value}}});
    survey.claims = Some(BTreeMap::from([("data".to_owned(), claim)]));
}

#[test]
fn the_preview_names_the_replicas_and_volumes_that_stay_behind() {
    let (db, mut tool) = (
        container(&json!({})),
        container(&json!({"Name": "my_shop_data"})),
    );
    tool["State"]["Running"] = json!(false);
    tool["Config"]["Labels"]["com.docker.compose.service"] = json!("tool");
    let containers = [db.clone(), db, tool];
    let lines = survey("scale: 1", &containers).plan().unwrap().omissions();
    assert!(lines[0].contains("1 of the 2 replicas of db") && lines[1].contains("my_shop_data"));
    let whole = survey("scale: 2\n    volumes: ['data:/d']", &containers);
    assert!(whole.plan().unwrap().omissions().is_empty());
}

#[test]
fn a_listener_is_found_with_its_process() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let survey = survey(&format!("ports: ['{address}:80']"), &[]);
    let sockets = Processes::read(&survey.footprint).sockets;
    assert!(
        sockets
            .iter()
            .any(|it| it.address == address.ip() && it.holder.is_some())
    );
}

#[test]
fn a_busy_port_is_refused_unless_pontoon_has_it() {
    let held = |port: &str, is_pontoon: Option<bool>, published: &[i64]| {
        let mut socket =
            Socket::parse("tcp", "0: 0100007F:1F90 00000000:0000 0A 0:0 0:0 0 0 0 77").unwrap();
        socket.holder = is_pontoon.map(|is_pontoon| Process {
            pid: 7,
            name: "httpd".to_owned(),
            cgroups: String::new(),
            is_pontoon,
        });
        let processes = Processes {
            sockets: vec![socket],
            writers: Vec::new(),
        };
        let survey = survey(&format!("ports: ['{port}']"), &[]);
        refusals(survey.held_ports(&processes, &published.iter().copied().collect()))
    };
    assert_eq!(
        held("8080:80", Some(false), &[]),
        ["c.yaml:5: port 8080/tcp is in use at 127.0.0.1 by the program httpd (pid 7)"]
    );
    assert_eq!(held("8080:80", None, &[]).len(), 1);
    assert!(held("8080:80", None, &[8080]).is_empty());
    assert!(held("8080:80", Some(true), &[]).is_empty());
    assert!(held("8080:80/udp", Some(false), &[]).is_empty());
    assert!(held("127.0.0.2:8080:80", Some(false), &[]).is_empty());
}

#[test]
fn a_folder_of_a_running_container_is_refused_also_through_a_link() {
    let scratch = tempfile::tempdir().unwrap();
    let (data, link) = (scratch.path().join("pg"), scratch.path().join("link"));
    std::fs::create_dir(&data).unwrap();
    std::os::unix::fs::symlink(&data, &link).unwrap();
    let held = |container: &Value, takes_over: bool| {
        let key = format!("volumes: ['{}:/data']", link.display());
        let mut survey = survey(&key, std::slice::from_ref(container));
        survey.takes_over = takes_over;
        refusals(survey.held_paths(&Processes::default()))
    };
    let mut twin = container(&json!({"Source": data, "RW": true}));
    assert!(held(&twin, false)[0].ends_with("pg is in use by the Docker container my_shop-db-1"));
    assert!(held(&twin, true).is_empty());
    twin["Config"]["Labels"]["com.docker.compose.project"] = json!("other");
    assert_eq!(held(&twin, true).len(), 1);
    twin["Config"]["Labels"]["pontoon.instance"] = json!("1");
    assert!(held(&twin, false).is_empty());
}

#[test]
fn a_project_does_not_start_empty_beside_dockers_volume() {
    let mut survey = survey("volumes: ['data:/data']", &[]);
    assert_eq!(
        refusals(survey.left_in_docker()),
        ["c.yaml:5: Docker has the volume my_shop_data, and db would start without its data"]
    );
    mark(&mut survey, "2026-01-01T00:00:00Z");
    assert!(survey.left_in_docker().is_empty());
}

#[test]
fn an_anonymous_volume_is_found_by_its_path() {
    let twin = container(&json!({"Name": "a".repeat(64), "Destination": "/data", "RW": true}));
    let survey = survey("volumes: [/data]", &[twin]);
    let plan = survey.plan().unwrap();
    assert!(plan.copies[0].claim.is_some());
    assert_eq!(
        Vec::from_iter(plan.docker_commands().iter().map(ToString::to_string)),
        [
            "docker update --restart=always my_shop-db-1",
            "docker compose -p my_shop start"
        ]
    );
}

#[test]
fn each_replica_brings_its_own_anonymous_volume() {
    let twin = container(&json!({"Name": "a".repeat(64), "Destination": "/data", "RW": true}));
    let survey = survey("volumes: [/data]\n    scale: 2", &[twin.clone(), twin]);
    let claims = Vec::from_iter(survey.transfers().into_iter().filter_map(|it| it.claim));
    assert_eq!(claims[1], format!("{}-2", claims[0]));
}

#[test]
fn only_an_incomplete_copy_is_repeated_and_nothing_starts_on_it() {
    let mut twin = container(&json!({"Name": "my_shop_data", "Destination": "/data", "RW": true}));
    twin["State"]["Running"] = json!(false);
    let mut survey = survey("volumes: ['data:/data']", &[twin]);
    mark(&mut survey, "copying");
    assert!(survey.refuse_partial_copies().is_err());
    assert_eq!(survey.plan().unwrap().copies.len(), 1);
    mark(&mut survey, "2026-01-03T00:00:00Z");
    assert!(survey.plan().unwrap().copies.is_empty());
    // Docker ran after this copy.
    mark(&mut survey, "2026-01-01T00:00:00Z");
    assert!(survey.plan().is_err());
    // Without its source, the copy cannot be completed.
    mark(&mut survey, "copying");
    survey.engine.volumes.clear();
    assert!(survey.plan().is_err());
}

#[test]
fn a_take_over_refuses_a_mount_that_is_neither_copied_nor_used_in_place() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path().display();
    let bind =
        |is_writable| json!({"Source": scratch.path(), "Destination": "/data", "RW": is_writable});
    let named = json!({"Name": "my_shop_data", "Destination": "/data", "RW": true});
    for (mount, volumes, told) in [
        (bind(true), format!("'{folder}:/data'"), ""),
        (
            bind(true),
            "'/root/db:/data'".to_owned(),
            "db would get /root/db",
        ),
        (
            bind(true),
            "'data:/data'".to_owned(),
            "the PVC data, without that data",
        ),
        (bind(true), String::new(), "db would get nothing"),
        (
            bind(false),
            "'/root/db:/data:ro'".to_owned(),
            "db would get /root/db",
        ),
        (bind(false), String::new(), ""),
        (named.clone(), "'data:/data'".to_owned(), ""),
        (
            named.clone(),
            format!("'{folder}:/data'"),
            "has the volume my_shop_data",
        ),
        (
            named.clone(),
            "'data:/other'".to_owned(),
            "db would get nothing",
        ),
        (named, String::new(), "has the volume my_shop_data"),
    ] {
        let survey = survey(&format!("volumes: [{volumes}]"), &[container(&mount)]);
        let said = refusals(survey.plan().unwrap().differences()).concat();
        assert!(
            said.contains(told) && said.is_empty() == told.is_empty(),
            "{volumes}: {said}"
        );
    }
}

#[test]
fn a_take_over_refuses_another_part_of_a_volume() {
    for (in_docker, in_file, told) in [
        ("pg", "pg", ""),
        ("./pg/", "pg", ""),
        ("", "", ""),
        ("pg", "new", "has /pg of the volume my_shop_data at /data"),
        ("pg", "", "db would get /"),
        ("", "pg", "db would get /pg"),
    ] {
        let mut twin =
            container(&json!({"Name": "my_shop_data", "Destination": "/data", "RW": true}));
        twin["HostConfig"]["Mounts"] =
            json!([{"Target": "/data/", "VolumeOptions": {"Subpath": in_docker}}]);
        let key = format!(
            "volumes: [{{type: volume, source: data, target: /data, volume: {{subpath: '{in_file}'}}}}]"
        );
        let said = refusals(survey(&key, &[twin]).plan().unwrap().differences()).concat();
        assert!(
            said.contains(told) && said.is_empty() == told.is_empty(),
            "{in_docker} and {in_file}: {said}"
        );
    }
}

#[test]
fn a_take_over_names_other_variables_and_lost_neighbours() {
    let mut twin = container(&json!({}));
    twin["Config"]["Env"] = json!(["PATH=/bin", "KEPT=1", "PASSWORD=hunter", "PASSED=on"]);
    let mut proxy = container(&json!({}));
    proxy["Name"] = json!("/doorman");
    proxy["Config"]["Labels"] = json!({});
    let survey = survey("environment: {KEPT: 1, PASSWORD: ''}", &[twin, proxy]);
    assert_eq!(
        refusals(survey.plan().unwrap().differences()),
        [
            "c.yaml:3: db would get other values than my_shop-db-1 has for: PASSED, PASSWORD",
            "c.yaml:3: db would leave Docker's network edge, and lose its connection with doorman"
        ]
    );
}
