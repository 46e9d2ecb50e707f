//! What the servers' manifests folders need of admission.

use crate::json::{encoded, meta_mut};
use crate::{Operation, Request, Review, Stop, Target, VerbError, fields};
use pontoon_state::View;
use serde_json::Value;

/// Under this name the history and the audit log list what folders change.
pub const USER: &str = "system:manifests-dir";

/// Checks a manifest as a new object of an empty cluster. So no stored object causes the error.
///
/// # Errors
/// 400, 413, 422.
pub fn check_alone(request: &Request, target: &Target, sent: &Value) -> Result<(), VerbError> {
    let mut body = sent.clone();
    fields::take(&mut body);
    let metadata = meta_mut(&mut body)?;
    metadata.remove("resourceVersion");
    // The selector of a Job is made from it.
    metadata.insert("uid".into(), "any".into());
    let admitted = target.kind.create(body);
    let object = admitted.map_err(|refusal| target.refused(refusal))?.object;
    encoded(&object)?;
    let empty = View::default();
    let review = Review::new(&empty, request, Operation::Create, target, None);
    match review
        .with_object(&object, None, None)
        .validate(Some(&object))
    {
        Err(Stop::Refused(error @ VerbError::Invalid { .. })) => Err(error),
        _ => Ok(()),
    }
}
