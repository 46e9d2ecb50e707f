//! What a token may be asked for, and the claims that come of it. Pure.

use super::account_key;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{
    Node, Pod, PodSpec, Secret, ServiceAccount, ServiceAccountTokenProjection,
};
use pontoon_api::validation::Path;
use pontoon_api::{FieldError, Resource as _, kinds};
use pontoon_identity::account_token::{Binding, Claims, Named};
use pontoon_identity::users::ACCOUNT_PREFIX;
use pontoon_objects::{ResourceName, VerbError};
use pontoon_state::{Key, Object, View};
use pontoon_wire::internal::node::v1::AccountTokenRequest;
use serde::Deserialize;
use serde_json::{Value, json};

/// How long a token lasts that is asked no other time for, in seconds.
const SECONDS: i64 = 3_600;

/// The least that can be asked for, in seconds, as in Kubernetes.
const SECONDS_MIN: i64 = 600;

/// The most that can be asked for, in seconds, as in Kubernetes.
pub(super) const SECONDS_MAX: i64 = 1 << 32;

/// The spec of a `TokenRequest`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Wanted {
    audiences: Option<Vec<String>>,
    expiration_seconds: Option<i64>,
    bound_object_ref: Option<Reference>,
}

impl Wanted {
    /// What a node asks for with this spec. `None` unless it names a pod with its uid, and at most
    /// one audience.
    pub(super) fn of_pod(&self, namespace: &str) -> Option<OfPod> {
        let pod = self.bound_object_ref.as_ref();
        let pod = pod.filter(|pod| pod.kind.as_deref() == Some("Pod"))?;
        let audience = match self.audiences.as_deref().unwrap_or_default() {
            [] => String::new(),
            [only] => only.clone(),
            _ => return None,
        };
        Some(OfPod {
            namespace: namespace.to_owned(),
            name: pod.name.clone()?,
            uid: pod.uid.clone()?,
            audience,
            seconds: self.expiration_seconds.unwrap_or(SECONDS),
        })
    }

    /// A token that lasts as long as a Secret.
    pub(super) fn of_secret(name: &str) -> Self {
        Self {
            audiences: None,
            expiration_seconds: Some(SECONDS_MAX),
            bound_object_ref: Some(Reference {
                kind: Some("Secret".into()),
                api_version: Some("v1".into()),
                name: Some(name.into()),
                uid: None,
            }),
        }
    }
}

/// The object that a token is bound to.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Reference {
    kind: Option<String>,
    api_version: Option<String>,
    name: Option<String>,
    uid: Option<String>,
}

/// An issued token.
#[derive(Debug)]
#[non_exhaustive]
pub struct Granted {
    /// As it is shown.
    pub token: String,
    /// What it says.
    pub claims: Claims,
}

impl Granted {
    /// The answer to a `TokenRequest`.
    pub fn answer(&self, wanted: &Wanted) -> Value {
        let time = |seconds: i64| {
            let time = Timestamp::from_second(seconds).unwrap_or_default();
            pontoon_objects::json::timestamp(time)
        };
        let Claims {
            kubernetes: bound,
            iat,
            exp,
            aud,
            ..
        } = &self.claims;
        let reference = wanted.bound_object_ref.as_ref().map(|reference| {
            let parts = [
                ("kind", &reference.kind),
                ("apiVersion", &reference.api_version),
                ("name", &reference.name),
                ("uid", &reference.uid),
            ];
            let given = parts
                .into_iter()
                .filter_map(|(name, value)| Some((name.to_owned(), Value::from(value.clone()?))));
            Value::Object(given.collect())
        });
        json!({
            "kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1",
            "metadata": {
                "name": bound.serviceaccount.name, "namespace": bound.namespace, "creationTimestamp": time(*iat),
            },
            "spec": {"audiences": aud, "expirationSeconds": exp - iat, "boundObjectRef": reference},
            "status": {"token": self.token, "expirationTimestamp": time(*exp)},
        })
    }
}

/// What an agent asks for: a token that a volume of a pod says.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct OfPod {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    /// Empty for the API itself.
    pub(crate) audience: String,
    pub(crate) seconds: i64,
}

impl From<AccountTokenRequest> for OfPod {
    fn from(sent: AccountTokenRequest) -> Self {
        Self {
            namespace: sent.namespace,
            name: sent.pod,
            uid: sent.uid,
            audience: sent.audience,
            seconds: sent.expiration_seconds,
        }
    }
}

impl OfPod {
    /// The account of the pod, if the node has the pod and the pod asks for such a token.
    pub(super) fn account(&self, view: &View, node: &str) -> Result<String, VerbError> {
        let pod = view.of::<Pod>().find(&self.namespace, &self.name);
        let pod = pod.filter(|pod| *pod.meta().uid == *self.uid);
        let pod = pod.filter(|pod| pod.meta().node.as_deref() == Some(node));
        let pod = pod.ok_or_else(|| not_found(Pod::RESOURCE, &self.name))?;
        let spec = pod.content()?.spec.unwrap_or_default();
        let asks = |token: &ServiceAccountTokenProjection| {
            token.audience.as_deref().unwrap_or("") == self.audience
                && token.expiration_seconds.unwrap_or(SECONDS) == self.seconds
        };
        let volumes = spec.volumes.iter().flatten();
        let sources = volumes.filter_map(|it| it.projected.as_ref()?.sources.as_ref());
        let mut tokens = sources.flatten().flat_map(|it| &it.service_account_token);
        if !tokens.any(asks) {
            return Err(VerbError::Forbidden {
                resource: name_of(Pod::RESOURCE),
                name: self.name.clone(),
                detail: "no volume of the pod asks for such a token".into(),
                cause: None,
            });
        }
        Ok(account_of(&spec).to_owned())
    }

    /// The token that it asks for.
    pub fn wanted(&self) -> Wanted {
        let text = |text: &str| Some(text.to_owned());
        Wanted {
            audiences: (!self.audience.is_empty()).then(|| vec![self.audience.clone()]),
            expiration_seconds: Some(self.seconds),
            bound_object_ref: Some(Reference {
                kind: text("Pod"),
                api_version: text("v1"),
                name: text(&self.name),
                uid: text(&self.uid),
            }),
        }
    }
}

fn account_of(pod: &PodSpec) -> &str {
    pod.service_account_name.as_deref().unwrap_or("default")
}

fn name_of(plural: &str) -> ResourceName {
    let kind = kinds::by_plural("", "v1", plural);
    ResourceName::of(
        kind.expect("accounts, pods, secrets and nodes are kinds")
            .descriptor(),
    )
}

fn not_found(plural: &str, name: &str) -> VerbError {
    VerbError::not_found(&name_of(plural), name)
}

/// The claims of a token for an account, if it may have one.
pub(super) fn claims(
    view: &View,
    (namespace, name): (&str, &str),
    wanted: &Wanted,
    issuer: &str,
    (now, id): (Timestamp, String),
) -> Result<Claims, VerbError> {
    let account = view.get(&account_key(namespace, name));
    let account = account.ok_or_else(|| not_found(ServiceAccount::RESOURCE, name))?;
    let seconds = wanted.expiration_seconds.unwrap_or(SECONDS);
    check_seconds(seconds)?;
    let mut binding = Binding {
        namespace: namespace.to_owned(),
        node: None,
        pod: None,
        secret: None,
        serviceaccount: named(account),
    };
    if let Some(reference) = &wanted.bound_object_ref {
        bind(view, &mut binding, reference)?;
    }
    let audiences = wanted.audiences.clone().filter(|given| !given.is_empty());
    let iat = now.as_second();
    Ok(Claims {
        aud: audiences.unwrap_or_else(|| vec![issuer.to_owned()]),
        exp: iat + seconds,
        iat,
        iss: issuer.to_owned(),
        jti: id,
        kubernetes: binding,
        nbf: iat,
        sub: format!("{ACCOUNT_PREFIX}{namespace}:{name}"),
    })
}

fn check_seconds(seconds: i64) -> Result<(), VerbError> {
    let why = match seconds {
        ..SECONDS_MIN => "may not specify a duration less than 10 minutes",
        SECONDS_MIN..=SECONDS_MAX => return Ok(()),
        _ => "may not specify a duration larger than 2^32 seconds",
    };
    let spec = Path::new("spec");
    let error = FieldError::invalid(&spec.child("expirationSeconds"), seconds, why);
    Err(VerbError::Invalid {
        group: "authentication.k8s.io".into(),
        kind: "TokenRequest".into(),
        name: String::new(),
        errors: vec![error],
    })
}

fn named(object: &Object) -> Named {
    Named {
        name: object.key.name.to_string(),
        uid: object.meta.uid.to_string(),
    }
}

/// Binds a token to the object that was asked for.
fn bind(view: &View, binding: &mut Binding, reference: &Reference) -> Result<(), VerbError> {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let (version, kind) = (text(&reference.api_version), text(&reference.kind));
    let (name, uid) = (text(&reference.name), text(&reference.uid));
    let (plural, namespace) = match (version.as_str(), kind.as_str()) {
        ("v1", "Pod") => (Pod::RESOURCE, binding.namespace.as_str()),
        ("v1", "Secret") => (Secret::RESOURCE, binding.namespace.as_str()),
        ("v1", "Node") => (Node::RESOURCE, ""),
        _ => {
            return Err(VerbError::BadRequest(format!(
                "cannot bind token to object of type {version}, Kind={kind}: it must be a Pod, Secret or Node of v1"
            )));
        }
    };
    let object = view.of_resource(plural).find(namespace, &name);
    let object = &object.ok_or_else(|| not_found(plural, &name))?.object();
    if !uid.is_empty() && *object.meta.uid != *uid {
        return Err(VerbError::conflict(
            &name_of(plural),
            &name,
            format!(
                "the UID in the bound object reference ({uid}) does not match the UID in record. The object might have been deleted and then recreated"
            ),
        ));
    }
    let bound = Some(named(object));
    match plural {
        Pod::RESOURCE => {
            let account = &binding.serviceaccount.name;
            if account_of(&object.content::<Pod>()?.spec.unwrap_or_default()) != account {
                return Err(VerbError::BadRequest(format!(
                    "cannot bind token for serviceaccount {account:?} to pod running with different serviceaccount name."
                )));
            }
            binding.pod = bound;
            binding.node = object.meta.node.as_deref().map(|node| {
                let known = view.get(&Key::of::<Node>("", node));
                Named {
                    name: node.to_owned(),
                    uid: known.map(|it| it.meta.uid.to_string()).unwrap_or_default(),
                }
            });
        }
        Secret::RESOURCE => binding.secret = bound,
        _ => binding.node = bound,
    }
    Ok(())
}
