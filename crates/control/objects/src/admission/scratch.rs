//! The scratch namespaces of rehearsals. Only the cluster writes there, and it confines each pod.

use super::configured::is_configured_for;
use crate::json::namespace_key;
use crate::restore::scratch::{ORIGINAL, confine, is_scratch, retain, take};
use crate::{Operation, Origin, Review, Stop, Target, VerbError, references};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod};
use pontoon_api::Body;
use pontoon_state::Key;
use serde_json::Value;

/// Other pods preempt these, and a node evicts these first.
const PRIORITY: i32 = -1_000_000_000;

/// For a new pod of a rehearsal, its place in the original namespace, whose policies it must obey.
/// Other objects have lost the labels that policies may demand.
///
/// # Errors
/// 403 when that namespace is deleted, and a policy or webhook might have chosen it by its labels.
pub(super) fn original_place(review: &Review<'_>) -> Result<Option<Target>, VerbError> {
    let Some(place) = named_place(review) else {
        return Ok(None);
    };
    let original = &place.namespace;
    if review.view.of::<Namespace>().find("", original).is_some() {
        return Ok(Some(place));
    }
    match is_configured_for(review) {
        true => Err(review.target.forbidden(format!(
            "it must obey the admission policies and webhooks of namespace {original}, which is deleted. \
             Create that namespace again with its labels"
        ))),
        false => Ok(None),
    }
}

fn named_place(review: &Review<'_>) -> Option<Target> {
    if !is_scratch(&review.target.namespace) || !review.creates_kind::<Pod>() {
        return None;
    }
    let namespaces = review.view.of::<Namespace>();
    let scratch = namespaces
        .find("", &review.target.namespace)?
        .content()
        .ok()?;
    let mut target = review.target.clone();
    target.namespace = scratch.metadata.annotations?.remove(ORIGINAL)?;
    Some(target)
}

pub(super) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    let (namespace, origin) = (&review.target.namespace, review.request.origin);
    if !is_scratch(namespace) {
        return Ok(());
    }
    // The leader creates the restored PVCs, and its own pods name no others.
    let is_leader = origin == Origin::Server;
    if review.creates_kind::<Pod>() && review.read::<Pod>(body)?.spec.is_some() {
        let is_restored = |name: &str| {
            let key = Key::of::<PersistentVolumeClaim>(namespace, name);
            is_leader || references::volume_of(review.view, &key).is_some()
        };
        let stored = review.find(&namespace_key(namespace)).unwrap_or_default();
        let original = stored["metadata"]["annotations"][ORIGINAL].as_str();
        let pod = body.to_mut();
        pod["metadata"]["annotations"][ORIGINAL] = original.unwrap_or_default().into();
        confine(&mut pod["spec"], &is_restored);
        take(pod, "/spec", "priorityClassName");
        pod["spec"]["priority"] = PRIORITY.into();
        pod["spec"]["preemptionPolicy"] = "Never".into();
    } else if review.creates_kind::<PersistentVolumeClaim>()
        && !is_leader
        && review.read::<PersistentVolumeClaim>(body)?.spec.is_some()
    {
        // No class and no volume has this name. So the PVC binds nothing, and its pod does without it.
        let claim = body.to_mut();
        take(claim, "/metadata", "annotations");
        retain(claim, "/spec", |it| {
            ["accessModes", "resources"].contains(&it)
        });
        claim["spec"]["storageClassName"] = namespace.as_str().into();
    }
    Ok(())
}

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let target = review.target;
    let is_inside = is_scratch(&target.namespace)
        || (is_scratch(&target.name) && target.is_kind::<Namespace>());
    // Whoever has added a finalizer must be able to remove it.
    let is_deleted = || {
        review
            .old
            .is_some_and(|it| !it["metadata"]["deletionTimestamp"].is_null())
    };
    if is_inside
        && review.request.origin == Origin::Client
        && matches!(review.operation, Operation::Create | Operation::Update)
        && target.subresource != "eviction"
        && !is_deleted()
    {
        return review.forbid("this namespace is reserved for `pontoon backup rehearse`, and only the cluster writes to it");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::admission::host_image::tests::{Cluster, Who};
    use crate::restore::scratch::scratch_name;
    use crate::tests::{object, refused};
    use serde_json::json;

    #[test]
    fn a_pod_obeys_the_policies_of_the_original_namespace() {
        let (cluster, name) = (Cluster::new(), scratch_name(7));
        cluster
            .label(Who::Administrator, "shop", "tenant", "yes")
            .unwrap();
        let scratch = json!({"metadata": {"annotations": {ORIGINAL: "shop"}}});
        cluster.add(Who::Controller, &object("Namespace", &name, scratch));
        let enforce = |kind: &str, mut policy: Value, mut binding: Value| {
            let pods = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
            policy["matchConstraints"] = json!({"resourceRules": [pods]});
            binding["policyName"] = "p".into();
            binding["matchResources"] =
                json!({"namespaceSelector": {"matchLabels": {"tenant": "yes"}}});
            for (kind, spec) in [
                (kind.to_owned(), policy),
                (format!("{kind}Binding"), binding),
            ] {
                cluster.add(
                    Who::Administrator,
                    &object(&kind, "p", json!({"spec": spec})),
                );
            }
        };
        let rule = "object.metadata.namespace != 'shop' || !object.spec.?tolerations.orValue([]).exists(t, !has(t.key))";
        enforce(
            "ValidatingAdmissionPolicy",
            json!({"validations": [{"expression": rule, "message": "stay off the servers"}]}),
            json!({"validationActions": ["Deny"]}),
        );
        let pin = "[JSONPatch{op: 'add', path: '/spec/nodeSelector', value: {'team': request.namespace}}]";
        enforce(
            "MutatingAdmissionPolicy",
            json!({"reinvocationPolicy": "Never", "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": pin}}]}),
            json!({}),
        );
        let create = |tolerations: Value| {
            let spec =
                json!({"tolerations": tolerations, "containers": [{"name": "c", "image": "i"}]});
            cluster.create(
                Who::Controller,
                &object("Pod", &format!("{name}/a"), json!({"spec": spec})),
            )
        };
        refused(
            create(json!([{"operator": "Exists"}])),
            "stay off the servers",
        );
        let pod = create(json!([])).unwrap().object;
        assert_eq!(pod["metadata"]["namespace"], name);
        assert_eq!(pod["spec"]["nodeSelector"], json!({"team": "shop"}));

        let orphan = scratch_name(8);
        let scratch = json!({"metadata": {"annotations": {ORIGINAL: "deleted"}}});
        cluster.add(Who::Controller, &object("Namespace", &orphan, scratch));
        let spec = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
        let pod = object("Pod", &format!("{orphan}/a"), spec);
        refused(cluster.create(Who::Controller, &pod), "which is deleted");
    }

    #[test]
    fn no_client_writes_there_and_what_controllers_make_is_confined() {
        let (cluster, name) = (Cluster::new(), scratch_name(7));
        let create = |kind: &str, metadata: Value, spec: Value| {
            let object =
                json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec});
            let refusal = cluster.create(Who::Administrator, &object).err().unwrap();
            assert!(refusal.contains("is reserved"), "{refusal}");
            cluster.create(Who::Controller, &object).unwrap().object
        };
        create(
            "Namespace",
            json!({"name": name, "annotations": {ORIGINAL: "shop"}}),
            json!({}),
        );
        let metadata = json!({"namespace": name, "name": "a"});
        let spec = json!({"volumeName": "live", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}});
        let claim = create("PersistentVolumeClaim", metadata.clone(), spec);
        assert!(claim["spec"]["volumeName"].is_null());
        assert_eq!(claim["spec"]["storageClassName"], name);
        let pod = create(
            "Pod",
            metadata,
            json!({
                "hostNetwork": true, "containers": [{"name": "c", "image": "i"}],
                "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "a"}}],
            }),
        );
        assert_eq!(pod["metadata"]["annotations"][ORIGINAL], "shop");
        assert!(pod["spec"]["hostNetwork"].is_null());
        assert_eq!(
            pod["spec"]["volumes"][0],
            json!({"name": "v", "emptyDir": {}})
        );
        assert_eq!(pod["spec"]["priority"], PRIORITY);
        assert_eq!(pod["spec"]["preemptionPolicy"], "Never");
    }
}
