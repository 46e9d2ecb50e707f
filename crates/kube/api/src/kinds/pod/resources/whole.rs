//! Requests and limits of a pod as a whole: `spec.resources` (KEP-2837).

use super::{HUGE_PAGES, Resources};
use crate::kinds::checks::Checks as _;
use crate::pod::{self, Amounts, limited, requested};
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::{PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

fn is_compute(name: &str) -> bool {
    matches!(name, "cpu" | "memory")
}

fn is_supported(name: &str) -> bool {
    is_compute(name) || name.starts_with(HUGE_PAGES)
}

/// What the containers request together, and their limits of huge pages. The pod must cover both.
fn of_containers(spec: &PodSpec) -> [Amounts; 2] {
    let [requests, mut pages] = [requested, limited]
        .map(|side| pod::demand(spec, |it| side(it.resources.as_ref()), Amounts::new()));
    pages.retain(|name, _| name.starts_with(HUGE_PAGES));
    [requests, pages]
}

/// A pod with limits requests what its containers do, or else its limit. The containers have their
/// defaults already.
pub(in crate::kinds::pod) fn default(spec: &mut PodSpec) {
    if pod::whole(spec).is_none() {
        return;
    }
    let [mut asked, pages] = of_containers(spec);
    let whole = spec.resources.get_or_insert_default();
    let fill = |list: &mut Option<Resources>, name: String, amount: String| {
        list.get_or_insert_default()
            .entry(name)
            .or_insert(Quantity(amount));
    };
    for (name, amount) in pages {
        if !whole.requests.iter().any(|it| it.contains_key(&name)) {
            fill(&mut whole.limits, name, amount.to_string());
        }
    }
    let limits = limited(Some(whole));
    asked.retain(|name, _| is_compute(name) && !limits.is_empty());
    for (name, amount) in asked.into_iter().chain(limits) {
        if is_supported(&name) {
            fill(&mut whole.requests, name, amount.to_string());
        }
    }
}

/// Finds what is wrong with them. On Windows the field is refused as a whole.
pub(in crate::kinds::pod) fn validate(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let is_windows = spec.os.as_ref().is_some_and(|os| os.name == "windows");
    let Some(whole) = spec.resources.as_ref().filter(|_| !is_windows) else {
        return;
    };
    let path = path.child("resources");
    if whole.claims.is_some() {
        let detail = "only containers can use claims";
        errors.forbidden(&path.child("claims"), detail);
    }
    super::requirements(whole, name, &path, errors);
    let (requests, limits) = (requested(Some(whole)), limited(Some(whole)));
    let sides = [("requests", &requests), ("limits", &limits)];
    for ((side, own), needed) in sides.into_iter().zip(of_containers(spec)) {
        for (name, needed) in needed {
            if let Some(own) = own.get(&name).filter(|own| **own < needed) {
                let detail = format!("must be at least {needed}, the {side} of all containers");
                errors.invalid(&path.child(side).key(&name), own.to_string(), detail);
            }
        }
    }
    // No field has this path, but Kubernetes names it.
    let list = path.child("containers");
    for (index, container) in spec.containers.iter().enumerate() {
        for (name, own) in limited(container.resources.as_ref()) {
            if let Some(most) = limits.get(&name).filter(|most| **most < own) {
                let detail = format!("must be at most {most}, the limit of the pod");
                errors.invalid(
                    &list.index(index).key(&name).child("limits"),
                    own.to_string(),
                    detail,
                );
            }
        }
    }
}

fn name(name: &str, field: &Path<'_>, errors: &mut Errors) {
    let before = errors.len();
    super::name(name, field, errors);
    if errors.len() == before && !is_supported(name) {
        errors.not_supported(field, name, &["cpu", HUGE_PAGES, "memory"]);
    }
}

/// A resize may add and change amounts of cpu and memory.
pub(in crate::kinds::pod) fn validate_resize(new: &PodSpec, old: &PodSpec, errors: &mut Errors) {
    let path = Path::new("spec");
    let field = path.child("resources");
    if pod::whole(old).is_some() && new.resources.is_none() {
        errors.forbidden(&field, "cannot be removed");
        return;
    }
    let sides: [fn(Option<&ResourceRequirements>) -> Amounts; 2] = [requested, limited];
    let mut changes_others = false;
    for (name, side) in ["requests", "limits"].into_iter().zip(sides) {
        let [new, old] = [new, old].map(|spec| side(spec.resources.as_ref()));
        if old.keys().any(|it| !new.contains_key(it)) {
            errors.forbidden(&field.child(name), "cannot be removed");
        }
        let mut names = new.keys().chain(old.keys());
        changes_others |= names.any(|it| !is_compute(it) && new.get(it) != old.get(it));
    }
    if changes_others {
        let detail = "only cpu and memory of the pod are mutable";
        errors.forbidden(&path, detail);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::kind::Part;
    use crate::kinds::tests::kind;
    use crate::kinds::tests::refusals::{Written, wrong_fields};
    use serde_json::{Value, json};

    /// With two containers that each have `own`.
    fn pod(whole: Value, own: Value) -> Value {
        let containers =
            ["a", "b"].map(|name| json!({"name": name, "image": "i", "resources": own}));
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "n"},
            "spec": {"resources": whole, "containers": containers}})
    }

    fn fields(written: Written) -> String {
        match written {
            Ok(admitted) => admitted.warnings.concat(),
            refused => wrong_fields(refused).concat(),
        }
    }

    #[test]
    fn a_pod_requests_what_its_containers_do_or_else_its_limit() {
        let limits = json!({"cpu": "1", "memory": "1Gi"});
        let pages = json!({"limits": {"cpu": "500m", "hugepages-2Mi": "2Mi"}});
        for (own, requests, class) in [
            (json!({}), limits.clone(), "Guaranteed"),
            (
                json!({"limits": {"cpu": "100m"}}),
                json!({"cpu": "200m", "memory": "1Gi"}),
                "Burstable",
            ),
            (
                pages,
                json!({"cpu": "1", "memory": "1Gi", "hugepages-2Mi": "4Mi"}),
                "Guaranteed",
            ),
        ] {
            let made = kind("pods")
                .create(pod(json!({"limits": limits}), own))
                .unwrap()
                .object;
            assert_eq!(made["spec"]["resources"]["requests"], requests);
            assert_eq!(made["status"]["qosClass"], class);
        }
    }

    #[test]
    fn a_pod_covers_its_containers() {
        let own = json!({"requests": {"cpu": "1"}, "limits": {"cpu": "3"}});
        let both =
            "spec.resources.containers[0][cpu].limitsspec.resources.containers[1][cpu].limits";
        for (whole, wrong) in [
            (json!({"limits": {"cpu": "3"}}), ""),
            (json!({"limits": {"cpu": "2"}}), both),
            (
                json!({"requests": {"cpu": "1"}}),
                "spec.resources.requests[cpu]",
            ),
            (
                json!({"limits": {"ephemeral-storage": "1"}}),
                "spec.resources.limits[ephemeral-storage]",
            ),
            (json!({"claims": [{"name": "c"}]}), "spec.resources.claims"),
        ] {
            assert_eq!(fields(kind("pods").create(pod(whole, own.clone()))), wrong);
        }
    }

    #[test]
    fn a_resize_changes_amounts_and_removes_none() {
        let sent = pod(
            json!({"limits": {"cpu": "3"}}),
            json!({"requests": {"cpu": "1"}}),
        );
        let stored = kind("pods").create(sent).unwrap().object;
        for (whole, wrong) in [
            (json!({"limits": {"cpu": "4", "memory": "1Gi"}}), ""),
            (
                json!({"limits": {"cpu": "3", "hugepages-2Mi": "2Mi"}}),
                "spec",
            ),
            (json!({"requests": {"cpu": "2"}}), "spec.resources.limits"),
            (Value::Null, "spec.resources"),
        ] {
            let mut sent = stored.clone();
            sent["spec"]["resources"] = whole;
            assert_eq!(
                fields(kind("pods").update(sent, &stored, Part::Resize)),
                wrong
            );
        }
    }
}
