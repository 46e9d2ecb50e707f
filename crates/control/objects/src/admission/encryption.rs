//! The setting that encrypts the traffic between nodes: a label of the namespace `kube-system`.

use super::cluster_defaults::{self, NAMESPACE};
use super::host_image;
use crate::outline::Metadata;
use crate::{Review, Stop};
use k8s_openapi::api::core::v1::{Namespace, Node};
use pontoon_api::validation::Path;
use pontoon_api::{Body, FieldError};
use pontoon_policy::encryption::{self, ENDPOINT, LABEL, OFF, ON};
use pontoon_state::{View, level};
use serde_json::Value;

/// Whether nodes are to encrypt.
#[must_use]
pub fn is_on(view: &View) -> bool {
    cluster_defaults::get(view, LABEL) == Some(ON) && level::of(view) >= level::TENANTS
}

/// Keeps encryption on when the namespace is replaced by a manifest without the label.
pub(super) fn mutate(review: &Review<'_>, object: &mut Body) -> Result<(), Stop> {
    if cluster_defaults::keep_label(review, object, LABEL, |it| *it == ON)?.is_some() {
        review.warn(format!(
            "the label {LABEL}={ON} stays: set it to {OFF} to end the encryption"
        ));
    }
    Ok(())
}

/// Checks changes of the setting, and of a node's endpoint.
pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let (Some(new), old) = (object, review.old.unwrap_or(&Value::Null)) else {
        return Ok(());
    };
    let mistake = if review.target.is_kind::<Node>() {
        wrong_endpoint(old, new)
    } else if review.target.is_kind::<Namespace>() && setting(old) != setting(new) {
        if !host_image::is_administrator(review) {
            let why = format!("only a cluster administrator may change the label {LABEL}");
            return review.forbid(why);
        }
        setting(new).and_then(|it| wrong_value(review, it))
    } else {
        None
    };
    review.refuse_if_any(mistake)
}

fn setting(namespace: &Value) -> Option<&str> {
    Metadata::of(namespace).labels.text(LABEL)
}

fn wrong_value(review: &Review<'_>, value: &str) -> Option<FieldError> {
    let detail = if review.target.name != NAMESPACE {
        format!("encryption is set for the whole cluster, on the namespace {NAMESPACE}")
    } else if value != ON && value != OFF {
        format!("must be one of {ON}, {OFF}")
    } else if value == ON && level::of(review.view) < level::TENANTS {
        "a server of the cluster is too old for encryption: upgrade all servers first".to_owned()
    } else {
        return None;
    };
    let path = format!("metadata.labels[{LABEL}]");
    Some(FieldError::invalid(&Path::new(&path), value, detail))
}

fn wrong_endpoint(old: &Value, new: &Value) -> Option<FieldError> {
    let [old, new] = [old, new].map(|node| Metadata::of(node).annotations.text(ENDPOINT));
    let value = new.filter(|it| new != old && encryption::endpoint(it).is_none())?;
    let path = format!("metadata.annotations[{ENDPOINT}]");
    let detail = "must be an IP address, with or without a port".to_owned();
    Some(FieldError::invalid(&Path::new(&path), value, detail))
}
