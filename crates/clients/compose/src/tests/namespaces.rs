//! A project's objects, whoever applies them and however the namespace is named.

use super::*;

const SHOP: &str = "services: {db: {image: i, volumes: ['data:/data']}}\nvolumes: {data: {}}";

fn in_namespace(name: &str, target: Target) -> Target {
    let namespace = Some(name.to_owned());
    Target {
        namespace,
        ..target
    }
}

fn after(made: &Manifests) -> Target {
    with_stored(&all(made, "Deployment"), &[])
}

#[test]
fn naming_the_own_namespace_changes_nothing() {
    let plain = objects_of(SHOP, &Target::default());
    for target in [Target::default(), after(&plain)] {
        assert_eq!(
            objects_of(SHOP, &in_namespace("shop", target)).objects,
            plain.objects
        );
    }
}

#[test]
fn a_project_that_was_a_guest_in_its_own_namespace_restarts_nothing() {
    for file in [
        SHOP,
        &SHOP.replace("image: i", "image: i, network_mode: host"),
    ] {
        let guest = objects_of(file, &in_namespace("other", Target::default()));
        let next = template(&objects_of(file, &after(&guest)), "db");
        let rules = |it: &Value| {
            it["spec"]["affinity"]
                .to_string()
                .matches("topologyKey")
                .count()
        };
        let keys = |it: &Value| {
            Vec::from_iter(
                it["metadata"]["labels"]
                    .as_object()
                    .unwrap()
                    .keys()
                    .cloned(),
            )
        };
        let earlier = template(&guest, "db");
        assert_eq!(
            (rules(&next), keys(&next)),
            (rules(&earlier), keys(&earlier))
        );
    }
}

#[test]
fn an_administrator_and_an_account_of_the_namespace_take_turns_without_a_restart() {
    for is_first_confined in [true, false] {
        let by = |omits_namespace, target| {
            objects_of(
                SHOP,
                &Target {
                    omits_namespace,
                    ..target
                },
            )
        };
        let first = by(is_first_confined, Target::default());
        assert_eq!(all(&first, "Namespace").is_empty(), is_first_confined);
        assert_eq!(
            template(&by(!is_first_confined, after(&first)), "db"),
            template(&first, "db")
        );
    }
}

#[test]
fn a_volume_with_a_name_does_not_become_a_second_one() {
    let named = SHOP.replace("data: {}", "data: {name: shop-data}");
    let former = |text: &str| {
        all(
            &objects_of(&format!("name: site\n{text}"), &Target::default()),
            "PersistentVolumeClaim",
        )
    };
    let mut unannotated = former(&named);
    unannotated[0]["metadata"]["annotations"] = json!({});
    let own = all(
        &objects_of(&named, &in_namespace("staging", Target::default())),
        "PersistentVolumeClaim",
    );
    for (claims, name, fits) in [
        (former(&named), "shop-data", false),
        (unannotated, "shop-data", false),
        (former(SHOP), "site_data", false),
        (former(SHOP), "data", true),
        (own, "shop-data", true),
    ] {
        let text = named.replace("shop-data", name);
        let fit = objects_of(&text, &Target::default()).fit_named_volumes(
            &model_of(&text),
            "shop",
            &claims,
        );
        assert_eq!(fit.is_ok(), fits, "{name}: {fit:?}");
    }
}

#[test]
fn two_volumes_of_docker_do_not_become_one_pvc() {
    let convert = |one: &str, other: &str| {
        let volumes = format!("volumes: {{one: {{{one}}}, other: {{{other}}}}}");
        Files(&[]).convert("volumes: ['one:/a', 'other:/b']", &volumes, None)
    };
    for (one, other) in [
        ("", ""),
        ("external: true, ", ""),
        ("", "external: true, "),
        ("external: true, ", "external: true, "),
    ] {
        let first = format!("{one}name: shared_db");
        let refusal = convert(&first, &format!("{other}name: shared-db")).unwrap_err();
        assert!(
            refusal.to_string().contains("both be the PVC shared-db"),
            "{refusal}"
        );
        convert(&first, &format!("{other}name: shared_db")).unwrap();
    }
    convert("", "external: true, name: one").unwrap_err();
}

#[test]
fn an_external_volume_finds_the_one_that_the_project_made() {
    let text = SHOP.replace("data: {}", "data: {external: true, name: shop_data}");
    let target = Target {
        claims: ["data".to_owned()].into(),
        ..Target::default()
    };
    let pod = template(&objects_of(&text, &target), "db");
    assert_eq!(
        pod["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"],
        "data"
    );
}
