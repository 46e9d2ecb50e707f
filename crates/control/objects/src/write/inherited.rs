//! The mistakes that an object inherits from the template of its controller.
//!
//! A stored workload was valid when it was written. A rule of a later version must not keep it from
//! making pods. Admission, such as Pod Security, still judges each of them.

use crate::{Origin, Request};
use pontoon_api::kind::Refusal;
use pontoon_api::{FieldError, kinds};
use pontoon_state::{Owner, View};
use serde::Deserialize as _;
use serde_json::Value;

/// Where workloads have the templates of what they make.
const TEMPLATES: [&str; 2] = ["spec.template.", "spec.jobTemplate."];

/// The controller of an object that one of the cluster's own controllers creates.
pub(super) fn controller(request: &Request, body: &Value) -> Option<Owner> {
    let owners = body["metadata"]["ownerReferences"].as_array();
    let owners = owners.filter(|_| request.origin != Origin::Client)?;
    owners
        .iter()
        .flat_map(Owner::deserialize)
        .find(|it| it.controller)
}

/// What today's rules find in the template of a stored workload.
pub(super) fn mistakes(view: &View, namespace: &str, owner: &Owner) -> Option<Vec<FieldError>> {
    let kind = kinds::by_kind(&owner.api_version, &owner.kind)?;
    let stored = view.find(&kind.descriptor().resource(), namespace, &owner.name);
    let stored = stored.filter(|it| it.meta.uid == owner.uid)?;
    match kind.create(stored.content().ok()?) {
        Err(Refusal::Invalid(errors)) => Some(errors),
        _ => None,
    }
}

/// Whether a mistake of a new object is this one of its controller. Indexes do not count, because
/// controllers and admission add volumes.
pub(super) fn is_same(own: &FieldError, controllers: &FieldError) -> bool {
    let names = |path: &str| path.replace(|it: char| it.is_ascii_digit(), "");
    let inner = TEMPLATES
        .iter()
        .find_map(|it| controllers.field.strip_prefix(it));
    // The path of a template's annotations lacks this step.
    let field = own.field.strip_prefix("metadata.").unwrap_or(&own.field);
    own.message == controllers.message
        && inner.is_some_and(|inner| {
            [inner, &controllers.field]
                .map(names)
                .contains(&names(field))
        })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Catalogue, Draft, Target, User};
    use pontoon_state::{Key, Replica as _, Solo, Transaction, encode};
    use serde_json::json;

    fn template(second_path: &str, restart: &str) -> Value {
        let source = |name, path| json!({"configMap": {"name": name, "items": [{"key": "k", "path": path}]}});
        let volume = json!({"name": "v", "projected": {"sources": [source("a", "same"), source("b", second_path)]}});
        let spec = json!({"containers": [{"name": "c", "image": "i"}], "volumes": [volume], "restartPolicy": restart});
        let container = if second_path == "same" { "absent" } else { "c" };
        let profile = format!("container.apparmor.security.beta.kubernetes.io/{container}");
        json!({"metadata": {"labels": {"a": "b"}, "annotations": {profile: "unconfined"}}, "spec": spec})
    }

    fn object(kind: &str, path: &str) -> Value {
        let set =
            json!({"selector": {"matchLabels": {"a": "b"}}, "template": template(path, "Always")});
        let job = json!({"template": template(path, "Never")});
        let (version, spec) = match kind {
            "Pod" => ("v1", set["template"]["spec"].clone()),
            "Job" => ("batch/v1", job),
            "CronJob" => (
                "batch/v1",
                json!({"schedule": "* * * * *", "jobTemplate": {"spec": job}}),
            ),
            _ => ("apps/v1", set),
        };
        let annotations = &template(path, "")["metadata"]["annotations"];
        json!({"apiVersion": version, "kind": kind, "metadata": {"namespace": "n", "name": "w", "uid": "u", "annotations": annotations}, "spec": spec})
    }

    fn is_created(owner: &Value, mut body: Value, origin: Origin) -> bool {
        let solo = Solo::new();
        let target = |it: &Value| {
            let [version, kind] = ["apiVersion", "kind"].map(|name| it[name].as_str().unwrap());
            Target::new(
                Catalogue::of(&solo.view()).by_kind(version, kind).unwrap(),
                "n",
                "w",
            )
        };
        let stored = Transaction::default()
            .put(
                Key::new("namespaces", "", "n"),
                encode(&json!({"metadata": {"name": "n"}})).unwrap(),
            )
            .put(target(owner).key(), encode(owner).unwrap());
        futures::executor::block_on(solo.propose(stored)).unwrap();
        body["metadata"]["ownerReferences"] = json!([{"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": "w", "uid": "u", "controller": true}]);
        let world = pontoon_world::manual::world(jiff::Timestamp::UNIX_EPOCH, 1).0;
        let request = Request::new(User::default(), origin, &world);
        Draft::new(&solo.view(), &request)
            .create(&target(&body), body)
            .is_ok()
    }

    #[test]
    fn only_a_controller_passes_on_a_mistake_and_only_one_that_is_stored() {
        for (owner, made) in [
            ("Deployment", "ReplicaSet"),
            ("ReplicaSet", "Pod"),
            ("StatefulSet", "Pod"),
            ("DaemonSet", "Pod"),
            ("CronJob", "Job"),
            ("Job", "Pod"),
        ] {
            let (faulty, valid) = (object(owner, "same"), object(owner, "other"));
            assert!(
                is_created(&faulty, object(made, "same"), Origin::Controller),
                "{owner}"
            );
            assert!(
                !is_created(&faulty, object(made, "same"), Origin::Client),
                "{owner}"
            );
            assert!(
                !is_created(&valid, object(made, "same"), Origin::Controller),
                "{owner}"
            );
            assert!(
                !is_created(&faulty, object(made, "../out"), Origin::Controller),
                "{owner}"
            );
        }
    }
}
