//! The rules of `resource.k8s.io` that need more than the object: the time, CEL, the namespace, and
//! the writer's roles. Kubernetes has them in its strategies, so a refusal is a 422.

use crate::devices::{ADMIN_ACCESS, Selector};
use crate::rbac::{Access, Request};
use crate::{Origin, Review, Stop, VerbError};
use k8s_openapi::Resource as _;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::resource::v1::{
    AllocatedDeviceStatus, DeviceClass, DeviceSelector, ResourceClaim, ResourceClaimSpec,
    ResourceClaimTemplate, ResourceSlice,
};
use pontoon_api::device_claim::{allocation, consumers, requests, results};
use pontoon_api::internal::checks::Checks as _;
use pontoon_api::kind::Refusal;
use pontoon_api::validation::{Errors, FieldErrorKind, Path};
use pontoon_api::{Body, FieldError, Validated};
use pontoon_state::Key;
use pontoon_types::internal::conditions::time;
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::BTreeSet;

/// Where a token says on which node its pod runs.
const NODE: &str = "authentication.kubernetes.io/node-name";

const CLAIM_REQUESTS: &str = "spec.devices.requests";
const TEMPLATE_REQUESTS: &str = "spec.spec.devices.requests";

/// A taint without a time begins at this moment.
pub(super) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    if review.writes_kind::<ResourceSlice>() {
        review.edit(body, |slice: &mut ResourceSlice| {
            let devices = slice.spec.devices.iter_mut().flatten();
            for taint in devices.flat_map(|it| &mut it.taints).flatten() {
                taint.time_added.get_or_insert(time(review.now));
            }
        })?;
    }
    Ok(())
}

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    if review.target.descriptor().group != ResourceClaim::GROUP {
        return Ok(());
    }
    let mut errors = Errors::new();
    if let Some(class) = review.new_as::<DeviceClass>()? {
        let (new, old) = (&class.spec.selectors, review.old_as::<DeviceClass>()?);
        if old.is_none_or(|it| it.spec.selectors != *new) {
            selectors(new.as_deref(), &Path::new("spec"), &mut errors);
        }
    } else if let Some([old, new]) = review.update_of::<ResourceClaim>()? {
        let given = results(allocation(new).filter(|_| allocation(old).is_none()));
        let index = given.iter().position(|it| it.admin_access == Some(true));
        errors.extend(admin_access(
            review,
            "status.allocation.devices.results",
            index,
        ));
        if review.request.origin == Origin::Client {
            rights(review, old, new, &mut errors);
        }
    } else if let Some(claim) = review.new_as::<ResourceClaim>()? {
        spec(review, &claim.spec, CLAIM_REQUESTS, &mut errors);
    } else if let (Some(it), None) = (review.new_as::<ResourceClaimTemplate>()?, review.old) {
        spec(review, &it.spec.spec, TEMPLATE_REQUESTS, &mut errors);
    }
    review.refuse_if_any(errors)
}

/// Runs the kind's validation. Its refusal also names the selectors that do not compile, because
/// [`validate`] sees only valid objects.
pub(crate) fn with_selectors(
    review: &Review<'_>,
    body: Body,
    by_kind: impl FnOnce(Body) -> Result<Validated, Refusal>,
) -> Result<Validated, VerbError> {
    let has_selectors = review.writes_kind::<DeviceClass>()
        || review.writes_kind::<ResourceClaimTemplate>()
        || review.creates_kind::<ResourceClaim>();
    let sent = has_selectors.then(|| Value::clone(&body));
    by_kind(body).map_err(|mut refusal| {
        let is_excess =
            |it: &FieldError| matches!(it.kind, FieldErrorKind::TooLong | FieldErrorKind::TooMany);
        if let (Refusal::Invalid(errors), Some(sent)) = (&mut refusal, &sent)
            // The kind's limits bound the work of compiling.
            && !errors.iter().any(is_excess)
            && let Ok(Some(object)) = review.target.kind.decoded(sent)
        {
            if let Some(it) = object.get::<DeviceClass>() {
                selectors(it.spec.selectors.as_deref(), &Path::new("spec"), errors);
            } else if let Some(it) = object.get::<ResourceClaim>() {
                request_selectors(&it.spec, CLAIM_REQUESTS, errors);
            } else if let Some(it) = object.get::<ResourceClaimTemplate>() {
                request_selectors(&it.spec.spec, TEMPLATE_REQUESTS, errors);
            }
        }
        review.target.refused(refusal)
    })
}

fn spec(review: &Review<'_>, spec: &ResourceClaimSpec, field: &str, errors: &mut Errors) {
    request_selectors(spec, field, errors);
    let admin = requests(spec)
        .iter()
        .position(|it| it.exactly.as_ref().and_then(|it| it.admin_access) == Some(true));
    // Kubernetes names this field for templates too.
    errors.extend(admin_access(review, CLAIM_REQUESTS, admin));
}

fn request_selectors(spec: &ResourceClaimSpec, field: &str, errors: &mut Errors) {
    let field = Path::new(field);
    for (index, request) in requests(spec).iter().enumerate() {
        let path = field.index(index);
        if let Some(it) = &request.exactly {
            // The kind refuses such a request without a look at the sizes inside it.
            if request.first_available.is_some() {
                continue;
            }
            selectors(it.selectors.as_deref(), &path.child("exactly"), errors);
        }
        for (index, it) in request.first_available.iter().flatten().enumerate() {
            selectors(
                it.selectors.as_deref(),
                &path.child("firstAvailable").index(index),
                errors,
            );
        }
    }
}

fn selectors(all: Option<&[DeviceSelector]>, parent: &Path<'_>, errors: &mut Errors) {
    let field = parent.child("selectors");
    for (index, selector) in all.into_iter().flatten().enumerate() {
        if let Some(cel) = &selector.cel
            && let Err(why) = Selector::compile(&cel.expression)
        {
            let field = field.index(index);
            errors.invalid(&field.child("cel.expression"), &cel.expression, why);
        }
    }
}

/// `index` is that of the entry of `list` which asks for admin access.
fn admin_access(review: &Review<'_>, list: &str, index: Option<usize>) -> Option<FieldError> {
    let (index, name) = (index?, &review.target.namespace);
    // The same apply may bring the namespace.
    let label = || {
        let namespace = Namespace::deserialize(review.find(&Key::of::<Namespace>("", name))?);
        namespace.ok()?.metadata.labels?.remove(ADMIN_ACCESS)
    };
    (label().as_deref() != Some("true")).then(|| {
        let detail = format!(
            "admin access to devices requires the `{ADMIN_ACCESS}: true` label on the containing namespace"
        );
        FieldError::forbidden(&Path::new(list).index(index).child("adminAccess"), detail)
    })
}

/// Schedulers and drivers both write the status, and each needs a right to its part.
fn rights(review: &Review<'_>, old: &ResourceClaim, new: &ResourceClaim, errors: &mut Errors) {
    let may = |prefix: &str, subresource: &str, namespace: &str, name: &str| {
        ["update", "patch"].iter().any(|verb| {
            let verb = format!("{prefix}{verb}");
            let request = Request {
                subresource,
                namespace,
                name,
                ..Request::of(&verb, review.target)
            };
            Access::of(review.view).allows(review.user, &request)
        })
    };
    if (allocation(old), consumers(old)) != (allocation(new), consumers(new))
        && !may("", "binding", "", "")
    {
        let detail = "a change of allocation or reservedFor needs `update` or `patch` on resourceclaims/binding in the whole cluster";
        errors.forbidden(&Path::new("status.allocation"), detail);
    }
    if allocation(new).is_none() {
        return;
    }
    let (was, is) = (reports(old), reports(new));
    let changed = was
        .iter()
        .chain(is)
        .filter(|it| was.contains(it) != is.contains(it));
    let is_local = review.user.name.starts_with("system:serviceaccount:")
        && only_node(new).is_some_and(|it| review.user.extra.get(NODE) == Some(it));
    for driver in changed.map(|it| &it.driver).collect::<BTreeSet<_>>() {
        let may = |prefix| may(prefix, "driver", &review.target.namespace, driver);
        if !(may("arbitrary-node:") || (is_local && may("associated-node:"))) {
            let detail = format!(
                "a change for the driver {driver} is forbidden: User {:?} cannot arbitrary-node:update \
                 resource \"resourceclaims/driver\" with that name; on the claim's node, \
                 associated-node:update is enough",
                review.user.name
            );
            errors.forbidden(&Path::new("status.devices"), detail);
        }
    }
}

fn reports(claim: &ResourceClaim) -> &[AllocatedDeviceStatus] {
    claim
        .status
        .as_ref()
        .and_then(|it| it.devices.as_deref())
        .unwrap_or_default()
}

/// The node that an allocation is tied to, as a list of one name.
fn only_node(claim: &ResourceClaim) -> Option<&Vec<String>> {
    let [term] = &allocation(claim)?
        .node_selector
        .as_ref()?
        .node_selector_terms[..]
    else {
        return None;
    };
    match (term.match_fields.as_deref()?, &term.match_expressions) {
        ([field], None) if field.operator == "In" => field.values.as_ref(),
        _ => None,
    }
}
