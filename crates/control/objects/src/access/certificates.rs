//! The steps of admission for a CertificateSigningRequest: who asked, who approves, who signs.

use super::{Access, Request};
use crate::json::{items, timestamp};
use crate::{Origin, Review, Stop};
use pontoon_api::FieldError;
use pontoon_api::kind::Refusal;
use pontoon_api::validation::Path;
use serde_json::{Value, json};

/// The API group of the requests.
pub const GROUP: &str = "certificates.k8s.io";
/// Their plural.
pub const PLURAL: &str = "certificatesigningrequests";

/// Writes the requester into a new request, and the time into conditions that have none.
pub(crate) fn mutate(review: &Review<'_>, object: &mut Value) -> Result<(), Stop> {
    if !review.target.is(GROUP, PLURAL) {
        return Ok(());
    }
    let Some(old) = review.old else {
        if let Some(spec) = object.get_mut("spec").filter(|spec| spec.is_object()) {
            let user = review.user;
            spec["username"] = json!(user.name);
            spec["groups"] = json!(user.groups);
            spec["uid"] = json!(user.uid);
            spec["extra"] = json!(Some(&user.extra).filter(|extra| !extra.is_empty()));
        }
        return Ok(());
    };
    let conditions = object
        .pointer_mut("/status/conditions")
        .and_then(Value::as_array_mut);
    for (index, condition) in conditions.into_iter().flatten().enumerate() {
        let before = &old["status"]["conditions"][index];
        let same = before["type"] == condition["type"] && before["status"] == condition["status"];
        for time in ["lastUpdateTime", "lastTransitionTime"] {
            if condition.is_object() && condition[time].is_null() {
                condition[time] = if same {
                    before[time].clone()
                } else {
                    timestamp(review.now).into()
                };
            }
        }
    }
    Ok(())
}

/// Only `approval` decides, only `status` takes the certificate, and each needs a right for the signer.
pub(crate) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let target = review.target;
    let concerns = target.is(GROUP, PLURAL) && review.request.origin == Origin::Client;
    let Some((new, old)) = object.zip(review.old).filter(|_| concerns) else {
        return Ok(());
    };
    let elsewhere = |field: &str, why: &str| {
        let error = FieldError::forbidden(&Path::new(field), why);
        Err(Stop::from(target.refused(Refusal::Invalid(vec![error]))))
    };
    let verb = match target.subresource.as_str() {
        "approval" if new["status"]["certificate"] != old["status"]["certificate"] => {
            return elsewhere(
                "status.certificate",
                "write the certificate to the subresource status",
            );
        }
        "approval" => "approve",
        _ if new["status"] == old["status"] => return Ok(()),
        _ if decisions(new).ne(decisions(old)) => {
            return elsewhere(
                "status.conditions",
                "approve or deny through the subresource approval",
            );
        }
        _ => "sign",
    };
    let signer = old["spec"]["signerName"].as_str().unwrap_or("");
    let domain = format!("{}/*", signer.split('/').next().unwrap_or(""));
    let right = Request {
        verb,
        group: GROUP,
        resource: "signers",
        ..Request::default()
    };
    let may = |name: &str| Access::of(review.view).allows(review.user, &Request { name, ..right });
    if may(signer) || may(&domain) {
        return Ok(());
    }
    Err(target
        .forbidden(format!(
            "User {:?} cannot {right} for the signer {signer}",
            review.user.name
        ))
        .into())
}

fn decisions(request: &Value) -> impl Iterator<Item = &Value> {
    items(&request["status"]["conditions"])
        .filter(|found| found["type"] == "Approved" || found["type"] == "Denied")
}
