//! A request as one policy or webhook sees it: in the version that its rule names, and as a Scale
//! where that is what the client sent.

use super::Mutated;
use crate::json::namespace_key;
use crate::rbac::{self, Access};
use crate::{Operation, Review, Stop, User, VerbError, scale, show};
use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::limits::BODY_BYTES;
use pontoon_api::{KindRef, Resource as _};
use pontoon_expression::{AccessCheck, Bindings};
use pontoon_state::{DecodeError, Object, Stored, Summary};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::Arc;

pub(super) struct Subject<'a> {
    pub(super) review: &'a Review<'a>,
    pub(super) kind: KindRef,
    /// Null for a deletion.
    pub(super) object: Cow<'a, Value>,
    /// Null for a creation.
    pub(super) old: Cow<'a, Value>,
    request: OnceCell<Value>,
}

/// The variable `namespaceObject` of a stored namespace.
struct NamespaceObject(Arc<Value>);

impl Summary for NamespaceObject {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        Ok(Self(defaulted_namespace(object.value()?)))
    }
}

impl<'a> Subject<'a> {
    pub(super) fn new(
        review: &'a Review<'a>,
        kind: KindRef,
        object: Option<&'a Value>,
    ) -> Result<Self, Stop> {
        let target = review.target;
        let shown = |object: Option<&'a Value>| match object {
            None => Ok(Cow::Owned(Value::Null)),
            Some(object) if target.subresource == "scale" => {
                Ok(Cow::Owned(scale::of(target, object)))
            }
            Some(object) if object["kind"] == target.descriptor().kind => {
                in_version(review, &kind, object)
            }
            Some(other) => Ok(Cow::Borrowed(other)),
        };
        let (object, old) = (shown(object)?, shown(review.old)?);
        Ok(Self {
            review,
            kind,
            object,
            old,
            request: OnceCell::new(),
        })
    }

    /// Kubernetes' `AdmissionRequest`, without the uid and the objects.
    pub(super) fn request(&self) -> &Value {
        self.request.get_or_init(|| {
            let Review {
                target,
                user,
                dry_run,
                ..
            } = self.review;
            let (kind, resource) = names(&self.kind, &target.subresource);
            let (request_kind, request_resource) = names(&target.kind, &target.subresource);
            let user = json!({
                "username": user.name, "uid": user.uid, "groups": user.groups, "extra": user.extra,
            });
            let namespace = if target.is_kind::<Namespace>() {
                &target.name
            } else {
                &target.namespace
            };
            without_empty(json!({
                "kind": kind, "resource": resource, "subResource": target.subresource,
                "requestKind": request_kind, "requestResource": request_resource,
                "requestSubResource": target.subresource,
                "name": target.name,
                "namespace": namespace,
                "operation": self.review.operation.as_str(),
                "userInfo": without_empty(user),
                "dryRun": dry_run, "options": options(self.review),
            }))
        })
    }

    /// Runs `work` with the variables that all expressions have. `uses` says which are needed.
    pub(super) fn bind<T>(
        &self,
        uses: impl Fn(&str) -> bool,
        work: impl FnOnce(Bindings<'_>) -> T,
    ) -> T {
        let (review, target) = (self.review, self.review.target);
        let authorize = |check: &AccessCheck| authorize(review, check);
        let namespace = if uses("namespaceObject") {
            namespace_of(review)
        } else {
            Arc::default()
        };
        let mut bindings = Bindings::new()
            .json("object", &self.object)
            .json("oldObject", &self.old)
            .json("namespaceObject", &namespace);
        if uses("request") {
            bindings = bindings.json("request", self.request());
        }
        if uses("authorizer") {
            let request = AccessCheck {
                group: target.descriptor().group.to_owned(),
                resource: target.descriptor().plural.to_owned(),
                subresource: target.subresource.clone(),
                namespace: target.namespace.clone(),
                name: target.name.clone(),
                ..AccessCheck::default()
            };
            bindings = bindings.authorizer(&authorize, request);
        }
        work(bindings)
    }

    /// Takes the object that a mutator made, and fills in its defaults.
    pub(super) fn replace(&mut self, changed: Value) -> Result<(), String> {
        if changed["kind"] != self.object["kind"]
            || changed["apiVersion"] != self.object["apiVersion"]
        {
            return Err("the patch must not change kind or apiVersion".to_owned());
        }
        // What a client could not have sent, by size or by depth, must not come in this way.
        let encoded = changed.to_string();
        if encoded.len() > BODY_BYTES {
            return Err(format!(
                "the patched object has more than {BODY_BYTES} bytes"
            ));
        }
        let mut changed: Value =
            serde_json::from_str(&encoded).map_err(|error| error.to_string())?;
        if changed["kind"] == self.kind.descriptor().kind {
            let defaulted = self.kind.defaulted(changed);
            changed =
                defaulted.map_err(|refusal| self.review.target.refused(refusal).to_string())?;
        }
        self.object = Cow::Owned(changed);
        Ok(())
    }

    /// The mutated object in the form of `original`, which the subject was made from.
    pub(super) fn finish(self, original: &Value) -> Result<Mutated, Stop> {
        let (review, target) = (self.review, self.review.target);
        let Cow::Owned(object) = self.object else {
            return Ok(Mutated::Unchanged);
        };
        Ok(Mutated::Changed(if target.subresource == "scale" {
            let mut scaled = original.clone();
            scale::apply(target, &mut scaled, &object)?;
            scaled
        } else if object["kind"] == target.descriptor().kind {
            in_version(review, &target.kind, &object)?.into_owned()
        } else {
            object
        }))
    }
}

/// The namespace of the request's object, or null. One that comes in the same apply does not have
/// the label with its name yet.
pub(super) fn namespace_of(review: &Review<'_>) -> Arc<Value> {
    let key = namespace_key(&review.target.namespace);
    match review
        .view
        .stored(&key)
        .map(Stored::summary::<NamespaceObject>)
    {
        Some(Ok(stored)) => stored.0.clone(),
        // An expression fails on null, and its failure policy decides.
        Some(Err(_)) => Arc::default(),
        None => review
            .find(&key)
            .map(defaulted_namespace)
            .unwrap_or_default(),
    }
}

fn defaulted_namespace(namespace: Value) -> Arc<Value> {
    let kind =
        pontoon_api::kinds::by_plural("", "v1", Namespace::RESOURCE).expect("the kind is built in");
    Arc::new(kind.defaulted(namespace).unwrap_or_default())
}

/// An object in another version of its kind.
pub(super) fn in_version<'v>(
    review: &Review<'_>,
    kind: &KindRef,
    object: &'v Value,
) -> Result<Cow<'v, Value>, Stop> {
    let version = kind.descriptor().api_version();
    if object["apiVersion"] == version {
        return Ok(Cow::Borrowed(object));
    }
    let converted = show::convert(review.request, kind, object, &version)?;
    Ok(converted.map_or(Cow::Borrowed(object), |(_, object)| Cow::Owned(object)))
}

/// A refusal that has its reason once more as its only cause, as in Kubernetes.
pub(super) fn refusal(code: u16, reason: &str, whole: &VerbError, message: String) -> Stop {
    let causes = vec![crate::Cause {
        message,
        ..crate::Cause::default()
    }];
    VerbError::Status {
        code,
        reason: reason.to_owned(),
        message: whole.to_string(),
        causes,
    }
    .into()
}

/// The kind of what is sent to a resource or its subresource, and the resource.
fn names(kind: &KindRef, subresource: &str) -> (Value, Value) {
    let own = kind.descriptor();
    let part = own
        .subresources
        .iter()
        .find(|part| part.name == subresource);
    let kind = json!({
        "group": part.and_then(|part| part.group).unwrap_or(own.group),
        "version": part.and_then(|part| part.version).unwrap_or(own.version),
        "kind": part.map_or(own.kind, |part| part.kind),
    });
    (
        kind,
        json!({"group": own.group, "version": own.version, "resource": own.plural}),
    )
}

fn options(review: &Review<'_>) -> Value {
    let kind = match review.operation {
        Operation::Create => "CreateOptions",
        Operation::Update => "UpdateOptions",
        Operation::Delete => "DeleteOptions",
        Operation::Connect => return Value::Null,
    };
    let mut options = json!({"apiVersion": "meta.k8s.io/v1", "kind": kind});
    if review.dry_run {
        options["dryRun"] = json!(["All"]);
    }
    options
}

/// Leaves out empty strings and maps, as Kubernetes does. Expressions ask `has(request.name)`.
fn without_empty(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| *value != "" && *value != json!({}));
    }
    object
}

fn authorize(review: &Review<'_>, check: &AccessCheck) -> Result<(), String> {
    let account = check
        .service_account
        .as_ref()
        .map(|(namespace, name)| User {
            name: format!("system:serviceaccount:{namespace}:{name}"),
            groups: vec![
                "system:serviceaccounts".to_owned(),
                format!("system:serviceaccounts:{namespace}"),
            ],
            ..User::default()
        });
    let request = rbac::Request {
        verb: &check.verb,
        group: &check.group,
        resource: &check.resource,
        subresource: &check.subresource,
        namespace: &check.namespace,
        name: &check.name,
        path: &check.path,
        ..rbac::Request::default()
    };
    Access::of(review.view)
        .decide(account.as_ref().unwrap_or(review.user), &request)
        .map(drop)
}
