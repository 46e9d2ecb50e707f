//! Volumes of the replicated class.

use super::*;
use pontoon_replication::internal::{CLASS, SUMMARY};

/// The objects and the warnings, or the refusal.
fn project(services: &str, claims: &[Value]) -> Result<(Manifests, String), String> {
    let text = format!(
        "name: shop\nservices: {{{services}}}\n\
         volumes: {{w: {{}}, share: {{x-pontoon: {{class: nfs}}}}, v: {{x-pontoon: {{class: {CLASS}, size: 1g}}}}}}"
    );
    let target = Target {
        stored: StoredProject::new(&[], claims),
        ..one_node()
    };
    let rendered = Files(&[]).render(&text, &target);
    let (made, warnings) = rendered.map_err(|it| it.to_string())?;
    Ok((made, warnings.concat()))
}

/// The class of the PVC `v` and the warnings, or the refusal.
fn apply(mounts: &str, claims: &[Value]) -> Result<(String, String), String> {
    let (made, warnings) = project(&format!("db: {{image: i, volumes: [{mounts}]}}"), claims)?;
    let claim = made.find("PersistentVolumeClaim", "v").unwrap();
    let class = claim.0["spec"]["storageClassName"].as_str().unwrap();
    Ok((class.to_owned(), warnings))
}

#[test]
fn a_service_that_cannot_follow_its_volume_gets_a_warning() {
    for (mounts, is_tied) in [
        ("'v:/d'", false),
        ("'v:/d', 'w:/e'", true),
        ("'v:/d', '/srv:/e'", true),
    ] {
        let (class, warnings) = apply(mounts, &[]).unwrap();
        assert_eq!(class, CLASS);
        assert_eq!(warnings.contains("cannot fail over"), is_tied, "{warnings}");
    }
}

#[test]
fn an_existing_pvc_is_refused_until_it_is_converted_and_then_keeps_its_class() {
    let mut claims = [json!({
        "metadata": {"name": "v"}, "status": {"phase": "Bound"},
        "spec": {"storageClassName": "pontoon-directory", "resources": {"requests": {"storage": "1Gi"}}},
    })];
    let summary = |replicas: Value| json!(json!({"copies": 2, "replicas": replicas}).to_string());
    for refused in [Value::Null, summary(json!({}))] {
        claims[0]["metadata"]["annotations"][SUMMARY] = refused;
        let error = apply("'v:/d'", &claims).unwrap_err();
        assert!(error.contains("volume replicate v --size 1Gi"), "{error}");
    }
    claims[0]["metadata"]["annotations"][SUMMARY] = summary(json!({"a": {}}));
    assert_eq!(apply("'v:/d'", &claims).unwrap().0, "pontoon-directory");
}

#[test]
fn only_the_replicated_volume_chooses_the_node_of_a_group() {
    let services = "db: {image: i, volumes: ['v:/d', 'share:/s'], ports: ['127.0.0.1:5432:5432']}, \
                    web: {image: i, volumes: ['share:/s']}, side: {image: i, network_mode: 'service:db'}";
    let (made, warnings) = project(services, &[]).unwrap();
    assert!(!warnings.contains("cannot fail over"), "{warnings}");
    let workloads = all(&made, "Deployment");
    let pods = Vec::from_iter(workloads.iter().map(|it| &it["spec"]["template"]["spec"]));
    assert_eq!(pods.len(), 3);
    for pod in pods {
        assert!(
            pod["nodeSelector"]["kubernetes.io/hostname"].is_null(),
            "{pod}"
        );
        assert!(pod["affinity"]["podAffinity"].is_null(), "{pod}");
        assert!(pod.to_string().contains(r#""claimName":"v""#), "{pod}");
    }
}
