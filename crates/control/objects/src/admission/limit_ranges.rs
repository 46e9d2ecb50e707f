//! Kubernetes' LimitRanger: defaults and bounds for the resources of pods and claims.

use crate::amounts::Amounts;
use crate::json::meta_mut;
use crate::{Review, Stop};
use k8s_openapi::api::core::v1::{
    LimitRange, LimitRangeItem, PersistentVolumeClaim, Pod, ResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use pontoon_api::{Body, pod};
use pontoon_state::{DecodeError, Stored};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The limit ranges in the namespace of a write.
fn ranges(review: &Review<'_>) -> Result<Vec<Arc<LimitRange>>, DecodeError> {
    let ranges = review
        .view
        .of::<LimitRange>()
        .list(Some(&review.target.namespace));
    ranges.map(Stored::shared).collect()
}

fn entries(ranges: &[Arc<LimitRange>]) -> impl Iterator<Item = &LimitRangeItem> {
    ranges
        .iter()
        .flat_map(|range| &range.spec)
        .flat_map(|spec| &spec.limits)
}

pub(super) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    if !review.creates_kind::<Pod>() {
        return Ok(());
    }
    let (pod, mut told) = (body.to_mut(), Vec::new());
    for entry in entries(&ranges(review)?).filter(|entry| entry.type_ == "Container") {
        for (list, what) in [
            ("/spec/containers", "container"),
            ("/spec/initContainers", "init container"),
        ] {
            let containers = pod.pointer_mut(list).and_then(Value::as_array_mut);
            for container in containers.into_iter().flatten() {
                for (side, defaults) in [
                    ("request", &entry.default_request),
                    ("limit", &entry.default),
                ] {
                    let given = fill(container, &format!("{side}s"), defaults.as_ref()).join(", ");
                    if !given.is_empty() {
                        let name = container["name"].as_str().unwrap_or("");
                        told.push(format!("{given} {side} for {what} {name}"));
                    }
                }
            }
        }
    }
    if !told.is_empty() {
        let annotations = meta_mut(pod)?.entry("annotations").or_insert(Value::Null);
        annotations["kubernetes.io/limit-ranger"] =
            format!("LimitRanger plugin set: {}", told.join("; ")).into();
    }
    Ok(())
}

/// Gives a container the defaults that it lacks, and names them. Its own limit stands for a request.
fn fill(
    container: &mut Value,
    side: &str,
    defaults: Option<&BTreeMap<String, Quantity>>,
) -> Vec<String> {
    let mut given = Vec::new();
    for (name, amount) in defaults.into_iter().flatten() {
        let resources = &container["resources"];
        if resources[side][name].is_null() && resources["limits"][name].is_null() {
            container["resources"][side][name] = amount.0.as_str().into();
            given.push(name.clone());
        }
    }
    given
}

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let target = review.target;
    let sizes_pod = review.creates_kind::<Pod>() || target.subresource == "resize";
    let spec = review
        .new_as::<Pod>()?
        .filter(|_| sizes_pod)
        .and_then(|it| it.spec.as_ref());
    let size = new_size(review)?;
    if spec.is_none() && size.is_none() {
        return Ok(());
    }
    let (sides, mut problems) = ([pod::requested, limited], Vec::new());
    for entry in entries(&ranges(review)?) {
        match (entry.type_.as_str(), spec, &size) {
            ("Container", Some(spec), _) => {
                for container in spec
                    .containers
                    .iter()
                    .chain(spec.init_containers.iter().flatten())
                {
                    let own = sides.map(|side| side(container.resources.as_ref()));
                    check(entry, &own, "limit", &mut problems);
                }
            }
            ("Pod", Some(spec), _) => {
                let all = sides.map(|side| {
                    let whole = side(spec.resources.as_ref());
                    pod::demand(spec, |it| side(it.resources.as_ref()), whole)
                });
                check(entry, &all, "limit", &mut problems);
            }
            ("PersistentVolumeClaim", _, Some(size)) => {
                check(
                    entry,
                    &[size.clone(), size.clone()],
                    "request",
                    &mut problems,
                );
            }
            _ => {}
        }
    }
    match problems.as_slice() {
        [] => Ok(()),
        [problem] => Err(target.forbidden(problem).into()),
        all => Err(target.forbidden(format!("[{}]", all.join(", "))).into()),
    }
}

/// What a claim requests, if the write sets or changes that.
fn new_size(review: &Review<'_>) -> Result<Option<Amounts>, Stop> {
    let new = review.new_as::<PersistentVolumeClaim>()?;
    let Some(new) = new
        .filter(|_| review.target.subresource.is_empty())
        .map(requests)
    else {
        return Ok(None);
    };
    let old = review.old_as::<PersistentVolumeClaim>()?.map(requests);
    Ok((old != Some(new)).then(|| pod::amounts(new)))
}

fn requests(claim: &PersistentVolumeClaim) -> Option<&BTreeMap<String, Quantity>> {
    claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()
}

fn limited(resources: Option<&ResourceRequirements>) -> Amounts {
    pod::amounts(resources.and_then(|it| it.limits.as_ref()))
}

/// Holds requests and limits against one entry. `upper` is the word for what a maximum bounds.
fn check(
    entry: &LimitRangeItem,
    [requests, limits]: &[Amounts; 2],
    upper: &str,
    problems: &mut Vec<String>,
) {
    let per = &entry.type_;
    let shown = |amounts: &Amounts, name: &str| {
        amounts
            .get(name)
            .map_or("not set".into(), ToString::to_string)
    };
    for (name, least) in pod::amounts(entry.min.as_ref()) {
        if requests.get(&name).is_none_or(|request| *request < least) {
            problems.push(format!(
                "minimum {name} usage per {per} is {least}, but request is {}",
                shown(requests, &name)
            ));
        }
    }
    for (name, most) in pod::amounts(entry.max.as_ref()) {
        let (word, amounts) = if limits.get(&name).is_none_or(|limit| *limit > most) {
            (upper, limits)
        } else if requests.get(&name).is_some_and(|request| *request > most) {
            ("request", requests)
        } else {
            continue;
        };
        problems.push(format!(
            "maximum {name} usage per {per} is {most}, but {word} is {}",
            shown(amounts, &name)
        ));
    }
    for (name, ratio) in pod::amounts(entry.max_limit_request_ratio.as_ref()) {
        let [request, limit] =
            [requests, limits].map(|amounts| amounts.get(&name).map_or(0, |amount| amount.nanos()));
        if limit == 0 || limit * 1000 > request.saturating_mul(ratio.millis().into()) {
            problems.push(format!(
                "{name} max limit to request ratio per {per} is {ratio}, but limit is {} and request is {}",
                shown(limits, &name), shown(requests, &name)
            ));
        }
    }
}
