//! Volumes of images, shared data, owners and sizes.

use super::{Files, all, file_with, list, model_of, template, text, with_stored};
use crate::internal::{FileAccess, ImageConfig, StoredProject};
use crate::stored::IMAGE_VOLUMES;
use crate::{Entry, Machine, Manifests, Remark, Target, render};
use serde_json::{Value, json};
use std::{collections::BTreeSet, io, path::Path};

const CLAIM: &str = "PersistentVolumeClaim";

/// The image of the service `a` has these volumes.
fn apply(file: &str, volumes: &[&str], stored: StoredProject) -> Result<Manifests, Remark> {
    let image = ImageConfig {
        volumes: volumes.iter().map(|it| (*it).to_owned()).collect(),
        ..ImageConfig::default()
    };
    let target = Target {
        local_node: Some("n1".into()),
        image_configs: [("a".to_owned(), image)].into(),
        stored,
        ..Target::default()
    };
    let machine = Private(Files(&[("key", "k"), ("full/data/row", "1")]));
    let model = machine.0.model(&[file])?;
    render(&machine, &model, &target, &mut BTreeSet::new())
}

fn first(file: &str, volumes: &[&str]) -> Manifests {
    apply(file, volumes, StoredProject::default()).unwrap()
}

fn stored(made: &Manifests) -> StoredProject {
    let mut claims = all(made, CLAIM);
    for claim in &mut claims {
        claim["status"]["phase"] = json!("Bound");
    }
    StoredProject::new(&all(made, "Deployment"), &claims)
}

fn mount(made: &Manifests, service: &str, path: &str) -> Option<Value> {
    let pod = template(made, service);
    let mounts = list(&pod, "/spec/containers/0/volumeMounts");
    mounts.iter().find(|it| it["mountPath"] == path).cloned()
}

/// Only the user 999 may read its files.
struct Private<'a>(Files<'a>);

impl Machine for Private<'_> {
    fn variable(&self, name: &str) -> Option<String> {
        self.0.variable(name)
    }

    fn entry(&self, path: &Path) -> io::Result<Entry> {
        self.0.entry(path)
    }

    fn names(&self, path: &Path) -> io::Result<Vec<String>> {
        self.0.names(path)
    }

    fn bytes(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.0.bytes(path)
    }

    fn text(&self, path: &Path) -> io::Result<String> {
        self.0.text(path)
    }

    fn access(&self, _: &Path) -> io::Result<Option<FileAccess>> {
        Ok(Some(FileAccess {
            owner: (999, 998),
            mode: 0o600,
        }))
    }
}

#[test]
fn a_volume_of_the_image_gets_a_claim_unless_its_path_has_a_mount_or_data() {
    for (keys, claims) in [
        ("", 1),
        ("volumes: [/srv/data]", 1),
        ("volumes: ['./x:/srv/data/inner']", 1),
        ("volumes: ['./x:/srv']", 1),
        ("volumes: ['./full:/srv']", 0),
        ("volumes: ['./x:/srv/data/']", 0),
        ("tmpfs: [/srv/data/]", 0),
        ("deploy: {mode: global}", 0),
    ] {
        let made = first(
            &format!("services: {{a: {{image: i, {keys}}}}}"),
            &["/srv/data"],
        );
        assert_eq!(all(&made, CLAIM).len(), claims, "{keys}");
    }
}

#[test]
fn it_is_filled_passed_on_and_kept_when_the_image_drops_it() {
    let file = "services: {a: {image: i, scale: 2}, b: {image: i, volumes_from: ['a:ro']}}";
    let old = first(file, &["/data"]);
    let name = mount(&old, "a", "/data").unwrap()["name"].clone();
    for made in [apply(file, &[], stored(&old)).unwrap(), old] {
        for key in ["pontoon/fill-volumes", "pontoon/replica-volumes"] {
            assert_eq!(template(&made, "a")["metadata"]["annotations"][key], name);
        }
        let expected = json!({"name": name, "mountPath": "/data", "readOnly": true});
        assert_eq!(mount(&made, "b", "/data"), Some(expected));
    }
}

#[test]
fn data_in_a_container_is_reported_until_it_is_moved() {
    let file = |keys: &str| format!("services: {{a: {{image: i, {keys}}}}}");
    let (moved, outer, inner) = (
        "volumes: ['./a-data/srv/data:/srv/data']",
        "volumes: ['./x:/srv']",
        "volumes: ['./x:/srv/data/inner']",
    );
    for (before, after, count) in [
        ("", "", 1),
        ("", moved, 0),
        (outer, outer, 0),
        ("tmpfs: [/srv]", "tmpfs: [/srv]", 0),
        (inner, inner, 1),
    ] {
        let mut old = all(&first(&file(before), &[]), "Deployment");
        old[0]["spec"]["template"]["metadata"]["annotations"][IMAGE_VOLUMES] = Value::Null;
        let old = StoredProject::new(&old, &[]);
        let next = apply(&file(after), &["/srv/data"], old.clone()).unwrap();
        let model = model_of(&file(after));
        let found = old.container_data(&model, &next, &[].into());
        assert_eq!(found.len(), count, "{after}");
        for data in found {
            assert!(
                data.refusal(&[])
                    .message
                    .contains("./a-data/srv/data:/srv/data")
            );
        }
    }
}

#[test]
fn the_data_of_each_replica_is_reported_when_its_image_leaves_the_file() {
    let same = first("services: {a: {image: i}}", &[]);
    let mut old = all(&same, "Deployment");
    old[0]["spec"]["template"]["metadata"]["annotations"][IMAGE_VOLUMES] = Value::Null;
    old[0]["spec"]["template"]["spec"]["containers"][0]["image"] = json!("i");
    let old = StoredProject::new(&old, &[]);
    assert!(old.former_template("a", &same).is_none());
    let former = [("a".to_owned(), BTreeSet::from(["/data".to_owned()]))].into();
    for (file, loss) in [
        ("services: {b: {image: i}}", Some("removing the service")),
        ("services: {a: {image: j}}", Some("a new pod")),
        ("services: {a: {image: j, volumes: ['./x:/data']}}", None),
    ] {
        let (model, next) = (model_of(file), first(file, &[]));
        assert!(old.former_template("a", &next).is_some(), "{file}");
        let found = old.container_data(&model, &next, &former);
        assert_eq!(found.len(), usize::from(loss.is_some()), "{file}");
        if let Some(loss) = loss {
            let message = found[0].refusal(&["a-x", "a-y"]).message;
            for part in [loss, "a-x -- tar", "a-y -- tar", "./a-data-2", "./data/. |"] {
                assert!(message.contains(part), "{message}");
            }
        }
    }
}

#[test]
fn data_in_an_outer_volume_is_not_hidden() {
    let file = "services: {a: {image: i, volumes: ['v:/srv']}}\nvolumes: {v: }";
    for before in [&[][..], &["/srv/data"][..]] {
        let old = first(file, before);
        for state in [stored(&old), StoredProject::new(&[], &all(&old, CLAIM))] {
            let new = apply(file, &["/srv/data"], state).unwrap();
            assert_eq!(mount(&new, "a", "/srv/data"), mount(&old, "a", "/srv/data"));
        }
    }
}

#[test]
fn a_copy_has_the_owner_and_mode_of_its_file() {
    for (keys, owner, mode) in [
        ("secrets: [k]", "999:998", 0o600),
        ("secrets: [{source: k, uid: 5, mode: 0400}]", "5:998", 0o400),
    ] {
        let file = format!("services: {{a: {{image: i, {keys}}}}}\nsecrets: {{k: {{file: key}}}}");
        let pod = template(&first(&file, &[]), "a");
        let volume = &pod["spec"]["volumes"][0];
        assert_eq!(volume["secret"]["items"][0]["mode"], mode);
        let expected = format!("{}={owner}", text(volume, "/name"));
        assert_eq!(
            pod["metadata"]["annotations"]["pontoon/file-owners"],
            expected
        );
    }
}

#[test]
fn projects_share_a_folder_unless_one_may_be_the_other_renamed() {
    let file = |project: &str, service: &str, image: &str| {
        format!(
            "name: {project}\nservices: {{{service}: {{image: '{image}', volumes: ['/m:/m']}}}}"
        )
    };
    let cluster = all(&first(&file("one", "a", "i:1"), &[]), "Deployment");
    for (service, image, fits) in [("b", "i:1", true), ("a", "j", true), ("a", "i:2", false)] {
        let new = file("two", service, image);
        let model = model_of(&new);
        assert_eq!(
            first(&new, &[]).fit_among(&model, &cluster, false).is_ok(),
            fits
        );
    }
}

#[test]
fn a_later_size_changes_no_immutable_field_and_replaces_the_pods() {
    let file = |volume: &str| {
        format!("services: {{a: {{image: i, volumes: ['v:/v']}}}}\nvolumes: {{v: {{{volume}}}}}")
    };
    let old = first(&file(""), &[]);
    for (size, request) in [("10Gi", "10Gi"), ("100Mi", "1Gi")] {
        let sized = file(&format!("x-pontoon: {{size: {size}}}"));
        let new = apply(&sized, &[], stored(&old)).unwrap();
        let claim = all(&new, CLAIM).remove(0);
        assert_eq!(claim["spec"]["storageClassName"], "pontoon-directory");
        assert_eq!(claim["spec"]["resources"]["requests"]["storage"], request);
        assert_eq!(
            claim["metadata"]["annotations"]["pontoon/enforced-size"],
            size
        );
        assert_ne!(template(&new, "a"), template(&old, "a"));
        assert_eq!(
            apply(&sized, &[], stored(&new)).unwrap().objects,
            new.objects
        );
    }
}

#[test]
fn a_volume_binds_a_path_that_counts_from_the_project() {
    let file = |options: &str| {
        format!(
            "services: {{a: {{image: i, volumes: ['v:/v']}}}}\nvolumes: {{v: {{driver_opts: {{{options}}}}}}}"
        )
    };
    for (device, path) in [("./data", "/shop/data"), ("/srv/data/", "/srv/data/")] {
        let made = first(&file(&format!("o: bind, device: {device}")), &[]);
        let pod = template(&made, "a");
        let expected = json!({"path": path, "type": "Directory"});
        assert_eq!(pod["spec"]["volumes"][0]["hostPath"], expected);
        assert_eq!(pod["metadata"]["annotations"]["pontoon/fill-volumes"], "v");
    }
    for options in ["o: bind, device: ''", "type: nfs, device: ':/export'"] {
        assert!(apply(&file(options), &[], StoredProject::default()).is_err());
    }
}

#[test]
fn a_read_only_file_is_mounted_on_its_node_unless_it_is_a_copy_already_or_must_be_one() {
    let (files, text) = (
        Files(&[("users", "ann")]),
        file_with("volumes: ['./users:/users:ro']", ""),
    );
    let render = |target: Target| files.render(&text, &target).unwrap().0;
    let is_copy = |target: Target| {
        let local_node = Some("n1".to_owned());
        !all(
            &render(Target {
                local_node,
                ..target
            }),
            "Secret",
        )
        .is_empty()
    };
    assert!(!is_copy(Target::default()));
    assert!(is_copy(Target {
        forbids_host_paths: true,
        ..Target::default()
    }));
    assert!(is_copy(with_stored(
        &all(&render(Target::default()), "Deployment"),
        &[]
    )));
}

#[test]
fn an_unknown_option_of_a_mount_is_ignored_as_in_docker() {
    let text = file_with("volumes: ['/etc/localtime:/t:roz']", "");
    let (_, warnings) = Files(&[]).render(&text, &Target::default()).unwrap();
    assert!(
        warnings
            .concat()
            .contains("\"roz\" is not an option of a volume, and is ignored: /t is writable")
    );
}
