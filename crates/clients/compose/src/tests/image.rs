//! A service stays on its image.

use super::{Files, all, model_of, objects_of, template, text, with_stored};
use crate::image::{IMAGE_UNKNOWN, ImageConfig, recorded_images};
use crate::internal::recall_images;
use crate::{Manifests, Target};
use serde_json::json;
use std::collections::BTreeMap;

fn known(reference: &str) -> BTreeMap<String, ImageConfig> {
    let config = ImageConfig {
        name: "db:1".to_owned(),
        reference: reference.to_owned(),
        digest: "sha256:a".to_owned(),
        ..ImageConfig::declared(&json!({
            "Volumes": {"data/": {}, "/": {}}, "ExposedPorts": {"53/udp": {}, "80": {}, "x": {}},
            "Healthcheck": {"Test": ["CMD", "true"], "Interval": 2_000_000_000},
        }))
    };
    assert_eq!(Vec::from_iter(&config.volumes), ["/data"]);
    assert_eq!(config.exposed_ports.len(), 2);
    BTreeMap::from([("a".to_owned(), config)])
}

fn rendered(image: &str, image_configs: BTreeMap<String, ImageConfig>) -> Manifests {
    let text = format!("services: {{a: {{image: '{image}', pull_policy: always}}}}");
    let target = Target {
        image_configs,
        ..Target::default()
    };
    objects_of(&text, &target)
}

#[test]
fn pods_name_the_exact_image_and_record_it_for_an_outage() {
    for (reference, policy) in [
        ("db:1@sha256:a", "IfNotPresent"),
        ("db:1-pinned-a", "Never"),
    ] {
        let manifests = rendered("db:1", known(reference));
        let pod = template(&manifests, "a");
        assert_eq!(pod["spec"]["containers"][0]["image"], reference);
        assert_eq!(pod["spec"]["containers"][0]["imagePullPolicy"], policy);
        assert!(pod["metadata"]["annotations"][IMAGE_UNKNOWN].is_null());
        assert_eq!(
            recorded_images(&all(&manifests, "Deployment")),
            known(reference)
        );
    }
}

#[test]
fn an_unknown_image_keeps_the_volumes_of_its_predecessor() {
    let first = rendered("db:2", known("db:1@sha256:a"));
    let pod = template(&first, "a");
    assert_eq!(pod["spec"]["containers"][0]["image"], "db:2");
    assert_eq!(pod["metadata"]["annotations"][IMAGE_UNKNOWN], "true");
    let recorded = recorded_images(&all(&first, "Deployment"));
    assert!(recorded["a"].volumes.contains("/data"));
    assert_eq!(template(&rendered("db:2", recorded), "a"), pod);
}

#[test]
fn an_unhealthy_container_of_an_earlier_release_may_have_data_too() {
    let metadata = json!({"labels": {"compose.pontoon/service": "db"}});
    let running = [json!({"spec": {"template": {"metadata": metadata}}})];
    for (state, count) in [("running", 1), ("waiting", 0)] {
        let status = json!({"containerStatuses": [{"state": {state: {}}}]});
        let pods = [json!({"metadata": metadata, "status": status})];
        assert_eq!(
            crate::image::unchecked_services(&running, &pods).len(),
            count
        );
    }
}

#[test]
fn a_service_that_was_down_gets_the_image_that_last_ran_on_its_data() {
    let file = |image: &str, volume: &str| {
        format!(
            "services: {{a: {{image: '{image}', volumes: ['{volume}:/data']}}}}\nvolumes: {{{volume}: {{}}}}"
        )
    };
    let mut claims = Vec::new();
    for (volume, reference) in [("old", "db:1@sha256:b"), ("new", "db:1@sha256:a")] {
        let target = Target {
            image_configs: known(reference),
            ..with_stored(&[], &claims)
        };
        let made = objects_of(&file("db:1", volume), &target);
        claims.extend(all(&made, "PersistentVolumeClaim"));
    }
    for (image, volume, recalled) in [
        ("db:1", "new", known("db:1@sha256:a")),
        ("db:1", "other", BTreeMap::new()),
        ("db:2", "new", BTreeMap::new()),
    ] {
        let mut target = with_stored(&[], &claims);
        recall_images(&Files(&[]), &model_of(&file(image, volume)), &mut target);
        assert_eq!(target.image_configs, recalled, "{image} on {volume}");
    }
}

#[test]
fn a_built_image_counts_only_for_the_tag_that_it_stands_for() {
    let file = |tag: &str| {
        format!("services: {{a: {{build: ., image: 'shop:{tag}'}}, b: {{image: 'own:{tag}'}}}}")
    };
    let first = Target {
        images: [("a".to_owned(), "compose.invalid/shop/a:1".to_owned())].into(),
        local_images: [("own:v2".to_owned(), "compose.invalid/shop/b:1".to_owned())].into(),
        ..Target::default()
    };
    let running = all(&objects_of(&file("v2"), &first), "Deployment");
    for (tag, is_built) in [("v2", true), ("v1", false)] {
        let mut target = Target::default();
        target.note_built_images(&model_of(&file(tag)), &running);
        for name in ["a", "b"] {
            let pod = template(&objects_of(&file(tag), &target), name);
            assert_eq!(
                text(&pod, "/spec/containers/0/image").starts_with("compose.invalid/"),
                is_built
            );
        }
    }
}
