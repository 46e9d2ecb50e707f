//! Warns of a rolling update that runs an old and a new pod on one claim.
//!
//! `ReadWriteOnce` means one node, not one pod, so nothing else keeps the two apart.

use crate::json::items;
use crate::{Review, Stop};
use k8s_openapi::api::apps::v1::Deployment;
use pontoon_api::volume::CLAIMS;
use pontoon_state::Key;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let is_deployment = review.writes_kind::<Deployment>();
    let Some(object) = object.filter(|_| is_deployment) else {
        return Ok(());
    };
    let spec = &object["spec"];
    if !overlaps(spec) {
        return Ok(());
    }
    for name in written_claims(&spec["template"]["spec"]) {
        let claim = review.find(&Key::new(CLAIMS, &review.target.namespace, name));
        if let Some(harm) = harm(name, claim.as_ref()) {
            review.warn(format!(
                "spec.strategy: a rolling update starts the new pod before the old one ends, {harm}. Use strategy: {{type: Recreate}}"
            ));
        }
    }
    Ok(())
}

/// Whether only an update makes two pods run at once. Several replicas share their claim anyway.
/// `maxSurge: 0` is no cure: the new pod does not wait until the old one has ended.
fn overlaps(spec: &Value) -> bool {
    spec["strategy"]["type"] != "Recreate"
        && spec["replicas"].as_i64().is_none_or(|count| count <= 1)
}

/// The claims that a container of the pod may write to.
fn written_claims(pod: &Value) -> impl Iterator<Item = &str> {
    let containers = items(&pod["initContainers"]).chain(items(&pod["containers"]));
    let written: BTreeSet<Option<&str>> = containers
        .flat_map(|it| items(&it["volumeMounts"]).chain(items(&it["volumeDevices"])))
        .filter(|mount| mount["readOnly"] != true)
        .map(|mount| mount["name"].as_str())
        .collect();
    items(&pod["volumes"]).filter_map(move |volume| {
        let source = &volume["persistentVolumeClaim"];
        let is_written = written.contains(&volume["name"].as_str());
        source["claimName"]
            .as_str()
            .filter(|_| is_written && source["readOnly"] != true)
    })
}

/// A claim that is not there yet may come next in the same file, and most are `ReadWriteOnce`.
fn harm(name: &str, claim: Option<&Value>) -> Option<String> {
    let Some(claim) = claim else {
        return Some(format!(
            "and both write to the claim {name:?}. That corrupts most data, unless it is made for several writers"
        ));
    };
    let has = |mode: &str| items(&claim["spec"]["accessModes"]).any(|it| it == mode);
    if has("ReadWriteOncePod") {
        Some(format!(
            "but the claim {name:?} is ReadWriteOncePod, so the new pod waits for the old one"
        ))
    } else if has("ReadWriteOnce") && !has("ReadWriteMany") {
        Some(format!(
            "and both write to the claim {name:?}. That can corrupt its data"
        ))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Operation, Origin, Request, Target, User};
    use pontoon_api::kinds;
    use pontoon_state::{Replica as _, Solo};
    use pontoon_world::World;
    use serde_json::json;

    /// The warnings for a Deployment whose claim, with this mode, comes in the same file.
    fn warnings(mode: Option<&str>, change: impl FnOnce(&mut Value)) -> String {
        let mut deployment = json!({"spec": {"replicas": 1, "template": {"spec": {
            "containers": [{"volumeMounts": [{"name": "v"}]}],
            "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "db"}}],
        }}}});
        change(&mut deployment["spec"]);
        let mut request = Request::new(User::default(), Origin::Client, &World::real());
        let claim = mode.map(|mode| json!({"spec": {"accessModes": [mode]}}));
        let brought = claim.map(|claim| (Key::new(CLAIMS, "shop", "db"), claim.into()));
        request.brought.extend(brought);
        let kind = kinds::by_plural("apps", "v1", "deployments").unwrap();
        let (view, target) = (Solo::new().view(), Target::new(kind, "shop", "db"));
        let review = Review::new(&view, &request, Operation::Create, &target, None);
        validate(&review, Some(&deployment)).unwrap();
        review.into_warnings().concat()
    }

    #[test]
    fn only_an_update_that_makes_a_second_writer_is_warned_of() {
        let once = Some("ReadWriteOnce");
        for mode in [once, Some("ReadWriteOncePod"), None] {
            assert!(
                warnings(mode, |_| {}).contains("type: Recreate"),
                "{mode:?}"
            );
        }
        assert_eq!(warnings(Some("ReadWriteMany"), |_| {}), "");
        let recreate = |spec: &mut Value| spec["strategy"]["type"] = json!("Recreate");
        assert_eq!(warnings(once, recreate), "");
        let reads = |spec: &mut Value| {
            spec["template"]["spec"]["containers"][0]["volumeMounts"][0]["readOnly"] = json!(true);
        };
        assert_eq!(warnings(once, reads), "");
    }
}
