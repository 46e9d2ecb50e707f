#![allow(clippy::unwrap_used)]
use super::*;
use crate::server_record::Found;
use pontoon_archive::{Authority, Object, Writer};
use pontoon_fixtures::Store as _;
use pontoon_state::{Solo, WatchEnd, records};
use serde_json::json;

fn written(count: usize) -> Arc<View> {
    let solo = Solo::new();
    let member = Member {
        wish: Wish::Voter,
        peer_address: "10.0.0.1:6444".into(),
        api_address: "10.0.0.1:6443".into(),
        version: "0.1.0".into(),
        level: 1,
        since: String::new(),
    };
    solo.put_record("3", &member);
    for n in 0..count {
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": format!("n{n}"), "uid": format!("u{n}")}});
        let key = Key::new("configmaps", "default", &format!("n{n}"));
        solo.put_at(key, object);
    }
    solo.view()
}

/// A backup of `view` in `directory`, with real authorities.
fn backup(directory: &Path, view: &View) -> PathBuf {
    let authorities =
        pontoon_identity::Authorities::open(&directory.join("old-pki"), &World::real()).unwrap();
    let authority = |handed: Handed| Authority {
        certificate: handed.certificate,
        key: handed.key,
    };
    let (cluster, peers) = authorities.hand_over();
    let header = Header {
        cluster: "old".into(),
        version: "0.1.0".into(),
        time: "2026-11-29T00:00:00Z".into(),
        revision: view.revision().0,
        digest: view.objects_digest().to_string(),
        last_member: 4,
        settings: Settings {
            service_cidr: "10.97.0.0/16".into(),
            pod_cidr: "10.245.0.0/16".into(),
            cluster_domain: "c.example".into(),
        },
    };
    let authorities = pontoon_archive::Authorities {
        cluster: authority(cluster),
        peers: authority(peers),
    };
    let (mut writer, first) = Writer::new(&header, &authorities);
    let mut out = first.to_vec();
    for object in view.iter() {
        let object = Object {
            resource: object.key.resource.to_string(),
            namespace: object.key.namespace.to_string(),
            name: object.key.name.to_string(),
            revision: object.revision.0,
            json: object.json.clone(),
        };
        out.extend(writer.add(object).into_iter().flatten());
    }
    out.extend(writer.finish());
    let path = directory.join("backup");
    fs::write(&path, out).unwrap();
    path
}

fn options(from: &Path, data_dir: &Path) -> Options {
    Options {
        from: from.to_owned(),
        data_dir: data_dir.to_owned(),
        passphrase_file: None,
        target: TargetArgs::default(),
        fetched: None,
        purpose: Purpose::ReplaceIfLost,
        wrapping: Wrapping {
            key: None,
            old_key: None,
        },
    }
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    let mut names: Vec<String> = entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_directory_is_a_member_of_a_new_cluster_with_the_old_objects() {
    let root = tempfile::tempdir().unwrap();
    let before = written(1_200);
    let file = backup(root.path(), &before);
    let data_dir = root.path().join("new");
    let world = World::real();
    let restored = restore(&options(&file, &data_dir), &world).await.unwrap();
    assert_eq!(names(&data_dir), ["server"]);
    let directory = data_dir.join("server");
    let Found::Member(place) = server_record::look(&directory).unwrap() else {
        panic!("it is to be a member");
    };
    assert_eq!((place.member, place.founding), (5, false));
    assert_eq!(place.cluster, restored.cluster);
    assert_ne!(place.cluster, "old");
    let settings = fs::read_to_string(directory.join("settings.json")).unwrap();
    assert!(settings.contains("10.245.0.0/16"), "{settings}");
    let (old, new) = (root.path().join("old-pki"), directory.join("pki"));
    for name in [
        "cluster-ca.crt",
        "cluster-ca.key",
        "peer-ca.crt",
        "peer-ca.key",
    ] {
        assert_eq!(
            fs::read(old.join(name)).unwrap(),
            fs::read(new.join(name)).unwrap()
        );
    }
    let wrapping = options(&file, &data_dir).wrapping;
    let vault = sealing::open(&directory, &place, &wrapping).unwrap();
    let opened = Consensus::open(pontoon_consensus::Config {
        node: place.member,
        cluster: place.cluster.clone(),
        data_dir: directory,
        founders: None,
        tls: None,
        tuning: Tuning::standard(),
        world,
        vault,
    })
    .await
    .unwrap();
    let view = opened
        .reached(Revision(restored.begin.0 + 3))
        .await
        .unwrap();
    assert_eq!(view.count("configmaps", None), 1_200);
    assert_eq!(view.compacted(), restored.begin);
    let members: Vec<_> = records::members(&view)
        .into_iter()
        .map(|(id, member)| (id, member.wish))
        .collect();
    assert_eq!(members, [(3, Wish::Removed), (5, Wish::Voter)]);
    assert!(matches!(
        opened.watch(before.revision()),
        Err(WatchEnd::Expired(_))
    ));
    opened.shutdown().await;
    // A second time is too late.
    let error = restore(&options(&file, &data_dir), &World::real())
        .await
        .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("is not empty: there is server in it"),
        "{error:#}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_an_interrupted_restore_left_is_no_server_and_is_restored_again() {
    let root = tempfile::tempdir().unwrap();
    let file = backup(root.path(), &written(3));
    let data_dir = root.path().join("new");
    let directory = data_dir.join("server");
    let staged = server_record::restoring(&directory);
    // As a crash leaves it when the store is full but for its end.
    fs::create_dir_all(staged.join("log")).unwrap();
    fs::write(staged.join("cluster-id"), "half").unwrap();
    fs::write(data_dir.join(LOCK), "").unwrap();
    let error = server_record::found_or_open(&directory, &World::real())
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("was interrupted: run `pontoon restore cluster` again"),
        "{error}"
    );
    assert!(!directory.exists());
    restore(&options(&file, &data_dir), &World::real())
        .await
        .unwrap();
    assert_eq!(names(&data_dir), ["server"]);
    assert!(matches!(
        server_record::look(&directory).unwrap(),
        Found::Member(_)
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_that_is_not_whole_changes_nothing() {
    let root = tempfile::tempdir().unwrap();
    let whole = backup(root.path(), &written(3));
    let bytes = fs::read(&whole).unwrap();
    let data_dir = root.path().join("new");
    let world = World::real();
    let refused = async |content: &[u8], words: &str| {
        let file = root.path().join("bad");
        fs::write(&file, content).unwrap();
        let error = restore(&options(&file, &data_dir), &world)
            .await
            .unwrap_err();
        let text = format!("{error:#}");
        assert!(text.contains(words), "{words:?} is to be in {text}");
        assert!(!data_dir.exists());
    };
    refused(&bytes[..bytes.len() - 1], "cut off").await;
    let mut other = bytes.clone();
    other[bytes.len() / 2] ^= 1;
    refused(&other, "damaged").await;
    refused(b"hello, this is something else\n", "not a backup").await;
    refused(
        &[b"pontoon-backup 7\n", &bytes[17..]].concat(),
        "newer version",
    )
    .await;
    let occupied = root.path().join("occupied");
    fs::create_dir(&occupied).unwrap();
    fs::write(occupied.join("photo.jpg"), "x").unwrap();
    let error = restore(&options(&whole, &occupied), &world)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("photo.jpg"), "{error:#}");
    assert_eq!(names(&occupied), ["photo.jpg"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_that_are_not_those_of_the_header_make_no_server() {
    let root = tempfile::tempdir().unwrap();
    let (view, other) = (written(3), written(4));
    let path = backup(root.path(), &view);
    // A whole archive: of one view's header and another's objects.
    let header = Reader::open(&fs::read(&path).unwrap()[..], None)
        .unwrap()
        .header()
        .clone();
    let forged = Header {
        revision: other.revision().0,
        digest: other.objects_digest().to_string(),
        ..header
    };
    let authorities = Reader::open(&fs::read(&path).unwrap()[..], None)
        .unwrap()
        .authorities()
        .clone();
    let (writer, first) = Writer::new(&forged, &authorities);
    fs::write(&path, [first, writer.finish()].concat()).unwrap();
    let data_dir = root.path().join("new");
    let error = restore(&options(&path, &data_dir), &World::real())
        .await
        .unwrap_err();
    assert!(
        format!("{error:#}").contains("not those that were backed up"),
        "{error:#}"
    );
    assert_eq!(names(&data_dir), Vec::<String>::new());
}

/// A cluster with all that a trial must give up. It names no server, so nothing is dialled.
fn entangled() -> Arc<View> {
    let disk = json!({"csi": {"driver": "san", "volumeHandle": "1"}, "persistentVolumeReclaimPolicy": "Delete"});
    let token = json!({"type": "kubernetes.io/service-account-token", "data": {"token": "eA=="}});
    let solo = Solo::new();
    for (resource, namespace, mut object) in [
        ("nodes", "", json!({})),
        (records::TOKEN_KEYS, "", json!({})),
        ("volumeattachments.storage.k8s.io", "", json!({})),
        ("persistentvolumes", "", json!({"spec": disk})),
        ("secrets", "a", token),
        ("jobs.batch", "a", json!({"spec": {"template": {}}})),
    ] {
        object["metadata"] = json!({"name": "x", "uid": resource});
        solo.put_at(Key::new(resource, namespace, "x"), object);
    }
    solo.view()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trial_gives_up_the_keys_nodes_and_disks_of_the_original_and_a_recovery_keeps_them() {
    for (purpose, found_at, is_trial) in [
        (
            Purpose::Trial {
                egress: Vec::new(),
                host_paths: false,
            },
            None,
            true,
        ),
        // As a crash leaves a first start that has found the original.
        (Purpose::ReplaceIfLost, Some("there".to_owned()), true),
        (Purpose::ReplaceIfLost, None, false),
    ] {
        let (root, world) = (tempfile::tempdir().unwrap(), World::real());
        let mut options = options(&backup(root.path(), &entangled()), &root.path().join("new"));
        options.purpose = purpose;
        restore(&options, &world).await.unwrap();
        let (directory, wrapping) = (options.data_dir.join("server"), &options.wrapping);
        if let Some(mut original) = Original::read(&directory).unwrap() {
            original.found_at = found_at;
            original.write(&directory).unwrap();
        }
        let place = server_record::found_or_open(&directory, &world).unwrap();
        Box::pin(original::settle(&place, "", wrapping, &world))
            .await
            .unwrap();
        assert!(Original::read(&directory).unwrap().is_none());

        let store = Box::pin(open_store(&place, wrapping, &world))
            .await
            .unwrap();
        let view = store.read().await.unwrap();
        store.shutdown().await;
        let only = |resource: &str| view.list(resource, None).next().unwrap().value().unwrap();
        let is_new = |key: &str| {
            let old = fs::read(root.path().join("old-pki").join(key)).unwrap();
            old != fs::read(directory.join("pki").join(key)).unwrap()
        };
        let given_up = [
            Trial::of(&view).is_some_and(|it| it.original == "old"),
            is_new("cluster-ca.key"),
            is_new("peer-ca.key"),
            view.count("nodes", None) == 0,
            view.count(records::TOKEN_KEYS, None) == 0,
            view.count("volumeattachments.storage.k8s.io", None) == 0,
            only("persistentvolumes")["spec"]["persistentVolumeReclaimPolicy"] == "Retain",
            only("secrets")["data"]["token"].is_null(),
            only("jobs.batch")["spec"]["suspend"] == true,
        ];
        assert_eq!(given_up, [is_trial; 9]);
    }
}
