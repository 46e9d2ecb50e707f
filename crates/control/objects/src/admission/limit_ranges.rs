//! Kubernetes' LimitRanger: defaults and bounds for the resources of pods and claims.

use crate::{Review, Stop};
use k8s_openapi::api::core::v1::{
    Container, LimitRange, LimitRangeItem, PersistentVolumeClaim, Pod,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use pontoon_api::pod::Amounts;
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
    let ranges = ranges(review)?;
    if entries(&ranges).any(|entry| entry.type_ == "Container") {
        review.edit(body, |pod| set_defaults(pod, &ranges))?;
    }
    Ok(())
}

fn set_defaults(pod: &mut Pod, ranges: &[Arc<LimitRange>]) {
    let Some(spec) = &mut pod.spec else { return };
    let mut changes = Vec::new();
    for entry in entries(ranges).filter(|entry| entry.type_ == "Container") {
        let init = spec.init_containers.iter_mut().flatten();
        let containers = spec.containers.iter_mut().map(|it| (it, "container"));
        for (container, what) in containers.chain(init.map(|it| (it, "init container"))) {
            for (side, given) in fill(container, entry) {
                if !given.is_empty() {
                    changes.push(format!("{given} {side} for {what} {}", container.name));
                }
            }
        }
    }
    if !changes.is_empty() {
        let text = format!("LimitRanger plugin set: {}", changes.join("; "));
        let annotations = pod.metadata.annotations.get_or_insert_default();
        annotations.insert("kubernetes.io/limit-ranger".into(), text);
    }
}

/// Gives a container the defaults that it lacks, and names them. Its own limit stands for a request.
fn fill(container: &mut Container, entry: &LimitRangeItem) -> [(&'static str, String); 2] {
    let resources = container.resources.get_or_insert_default();
    let limits = resources.limits.clone();
    let sides = [
        ("request", &mut resources.requests, &entry.default_request),
        ("limit", &mut resources.limits, &entry.default),
    ];
    sides.map(|(side, own, defaults)| {
        let mut given = Vec::new();
        for (name, amount) in defaults.iter().flatten() {
            if !own.iter().chain(&limits).any(|it| it.contains_key(name)) {
                own.get_or_insert_default()
                    .insert(name.clone(), amount.clone());
                given.push(name.as_str());
            }
        }
        (side, given.join(", "))
    })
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
    let (sides, mut problems) = ([pod::requested, pod::limited], Vec::new());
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
