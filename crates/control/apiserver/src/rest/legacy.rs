//! Two resources of the core group that are not stored, and that older programs still use:
//! `bindings` and `componentstatuses`.

use super::answer::Answer;
use super::{Asked, body, negotiate, options};
use crate::error::VerbError;
use crate::request::{ResourceName, Target};
use crate::server::ApiServer;
use crate::verbs::meta_text;
use http::Method;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::{Descriptor, Resource as _, Scope, Verb, kinds};
use pontoon_objects::rbac::Request;
use pontoon_telemetry::health::Probe;
use serde_json::json;

const BINDINGS: Descriptor = Descriptor {
    group: "",
    version: "v1",
    kind: "Binding",
    plural: "bindings",
    singular: "binding",
    short_names: &[],
    categories: &[],
    scope: Scope::Namespaced,
    verbs: &[Verb::Create],
    subresources: &[],
    columns: &[],
};

const COMPONENTS: Descriptor = Descriptor {
    kind: "ComponentStatus",
    plural: "componentstatuses",
    singular: "componentstatus",
    short_names: &["cs"],
    scope: Scope::Cluster,
    verbs: &[Verb::Get, Verb::List],
    ..BINDINGS
};

/// For discovery.
pub(super) static KINDS: [Descriptor; 2] = [BINDINGS, COMPONENTS];

/// The one component: a server is store, controllers and scheduler.
const SERVER: &str = "server";

/// Binds the pod that the body names, with the rights and rules of `pods/binding`.
pub(super) async fn bind(
    server: &ApiServer,
    mut asked: Asked,
    namespace: &str,
) -> Result<Answer, VerbError> {
    if asked.method != Method::POST {
        return Err(VerbError::MethodNotAllowed);
    }
    let _permit = server.gates.request(&asked.caller.identity)?;
    let encoding = negotiate::form(&asked.parts.headers)?.encoding;
    let options = options::write(&asked.query()?, "CreateOptions")?;
    // The right is for a pod, which only the body names.
    let binding = body::document_up_to(&mut asked, crate::limits::SMALL_BODY_BYTES)
        .await?
        .value;
    let pods = kinds::by_plural("", "v1", Pod::RESOURCE).ok_or(VerbError::NoSuchResource)?;
    let target = Target::new(pods, namespace, meta_text(&binding, "name")).part("binding");
    server
        .verbs
        .bind(&asked.caller, &target, &binding, &options)
        .await?;
    Answer::success(encoding)
}

/// What `/readyz` says, as a component or as the list of components.
pub(super) async fn components(
    server: &ApiServer,
    asked: Asked,
    name: &str,
) -> Result<Answer, VerbError> {
    if asked.method != Method::GET {
        return Err(VerbError::MethodNotAllowed);
    }
    let verb = if name.is_empty() { "list" } else { "get" };
    let right = Request {
        verb,
        resource: COMPONENTS.plural,
        name,
        ..Request::default()
    };
    server.verbs.permit(&asked.caller.identity, &right).await?;
    let report = server.health.report(Probe::Ready, &[], false);
    let status = if report.healthy { "True" } else { "False" };
    let component = json!({
        "apiVersion": "v1", "kind": COMPONENTS.kind, "metadata": {"name": SERVER},
        "conditions": [{"type": "Healthy", "status": status, "message": report.text}],
    });
    let answer = match name {
        "" => {
            json!({"apiVersion": "v1", "kind": "ComponentStatusList", "metadata": {}, "items": [component]})
        }
        SERVER => component,
        _ => return Err(VerbError::not_found(&ResourceName::of(&COMPONENTS), name)),
    };
    Answer::value(&answer, negotiate::form(&asked.parts.headers)?.encoding)
}
