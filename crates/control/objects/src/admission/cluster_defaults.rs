//! What holds for namespaces that have no label of their own. The defaults are labels of the
//! namespace `kube-system`, so all servers share them, backups have them, and nobody can delete
//! their object.
//!
//! A cluster that lacks one of these labels has no such rule.

use super::host_image;
use crate::outline::Metadata;
use crate::{Review, Stop, notes};
use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::validation::Path;
use pontoon_api::{Body, FieldError};
use pontoon_policy::internal::pod_addresses;
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The namespace whose labels are the defaults.
pub const NAMESPACE: &str = "kube-system";

const PREFIX: &str = "pontoon/default-";

/// The default of [`host_image::LABEL`].
pub(super) const HOST_IMAGE: &str = "pontoon/default-host-image";

/// Each mode of Pod Security, and the label with its default level.
pub(super) const POD_SECURITY: [(&str, &str); 3] = [
    ("enforce", "pontoon/default-pod-security"),
    ("warn", "pontoon/default-pod-security-warn"),
    ("audit", "pontoon/default-pod-security-audit"),
];

/// The labels with which [`NAMESPACE`] is created.
///
/// A store with objects in namespaces belongs to a cluster that is in use, and gets no new rule.
#[must_use]
pub fn first_labels(view: &View) -> Value {
    if view
        .stored_after(None)
        .any(|object| !object.key().namespace.is_empty())
    {
        json!({})
    } else {
        json!({
            HOST_IMAGE: host_image::RESTRICTED,
            (notes::LABEL): notes::OFF,
            (pod_addresses::LABEL): pod_addresses::CLOSED,
        })
    }
}

/// The value of a default.
pub(crate) fn get<'a>(view: &'a View, label: &str) -> Option<&'a str> {
    let labels = &view.of::<Namespace>().find("", NAMESPACE)?.meta().labels;
    labels.get(label).map(|value| &**value)
}

/// Keeps the labels that the cluster sets. A manifest of the namespace does not have them, and
/// `kubectl replace` would open all nodes.
pub(super) fn mutate(review: &Review<'_>, object: &mut Body) -> Result<(), Stop> {
    for key in [HOST_IMAGE, notes::LABEL, pod_addresses::LABEL] {
        if let Some(kept) = keep_label(review, object, key, |_| true)? {
            review.warn(format!(
                "the label {key}={kept} stays: it can be changed, but not removed"
            ));
        }
    }
    Ok(())
}

/// Puts back a label that a write of [`NAMESPACE`] leaves out, if its value `stays`. Gives that value.
pub(super) fn keep_label<'a>(
    review: &Review<'a>,
    body: &mut Body,
    key: &str,
    stays: fn(&&str) -> bool,
) -> Result<Option<&'a str>, Stop> {
    if !review.target.is_kind::<Namespace>()
        || review.target.name != NAMESPACE
        || Metadata::of(&**body).labels.contains_key(key)
    {
        return Ok(None);
    }
    let kept = Metadata::of(review.old).labels.text(key).filter(stays);
    if let Some(kept) = kept {
        review.edit(body, |it: &mut Namespace| {
            let labels = it.metadata.labels.get_or_insert_default();
            labels.insert(key.into(), kept.into())
        })?;
    }
    Ok(kept)
}

/// Checks changes of the defaults and of [`host_image::LABEL`]. The right to write a Namespace is
/// not enough for them.
pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let Some(new) = object.filter(|_| review.target.is_kind::<Namespace>()) else {
        return Ok(());
    };
    let [old, new] = [review.old, Some(new)].map(|it| Metadata::of(it).labels);
    let changed: BTreeSet<&str> = (old.keys().chain(new.keys()).copied())
        .filter(|key| {
            key.starts_with(PREFIX)
                || [host_image::LABEL, notes::LABEL, pod_addresses::LABEL].contains(key)
        })
        .filter(|key| old.text(key) != new.text(key))
        .collect();
    if let Some(key) = changed.first()
        && !host_image::is_administrator(review)
    {
        let why = format!("only a cluster administrator may change the label {key}");
        return review.forbid(why);
    }
    let errors = changed
        .into_iter()
        .filter_map(|key| mistake(&review.target.name, key, new.text(key)?));
    review.refuse_if_any(errors)
}

fn mistake(namespace: &str, key: &str, value: &str) -> Option<FieldError> {
    let levels = POD_SECURITY.map(|(_, label)| label);
    let one_of = |values: &[&str]| {
        (!values.contains(&value)).then(|| format!("must be one of {}", values.join(", ")))
    };
    let detail = if key != host_image::LABEL && namespace != NAMESPACE {
        format!("the defaults of the cluster are labels of the namespace {NAMESPACE}")
    } else if key == host_image::LABEL || key == HOST_IMAGE {
        one_of(&[host_image::ALLOWED, host_image::RESTRICTED])?
    } else if key == notes::LABEL {
        one_of(&["on", notes::OFF])?
    } else if key == pod_addresses::LABEL {
        one_of(&[pod_addresses::OPEN, pod_addresses::CLOSED])?
    } else if levels.contains(&key) {
        one_of(&["privileged", "baseline", "restricted"])?
    } else {
        format!("the defaults are {HOST_IMAGE}, {}", levels.join(", "))
    };
    let path = format!("metadata.labels[{key}]");
    Some(FieldError::invalid(&Path::new(&path), value, detail))
}
