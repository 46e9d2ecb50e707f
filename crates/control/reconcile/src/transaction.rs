//! A plan as a transaction. Controllers write through the same [`Draft`] as clients.

use k8s_openapi::api::networking::v1::ServiceCIDR;
use pontoon_api::Term;
use pontoon_controllers::Intent;
use pontoon_objects::internal::{memory, prefetch};
use pontoon_objects::json::{meta_text, timestamp};
use pontoon_objects::services::ServiceAddresses;
use pontoon_objects::write::Current;
use pontoon_objects::{Catalogue, Draft, Origin, Request, Stop, Target, VerbError, traffic};
use pontoon_state::{Key, Object, ObjectRef, Transaction, View, Write};
use pontoon_world::World;
use serde_json::Value;

pub(crate) use pontoon_objects::json::set_condition;

/// A transaction, and for each intent the key of its object.
pub(crate) type Built = (Transaction, Vec<Key>);

/// The request of a controller that planned in `term`.
pub(crate) fn request(controller: &str, term: Term, world: &World) -> Request {
    let mut request = Request::of_controller(controller, Origin::Controller, world);
    request.fence = Some(term);
    request
}

/// The range for the services that a plan creates, if it creates any.
pub(crate) fn addresses(
    intents: &[Intent],
    view: &View,
) -> Result<Option<ServiceAddresses>, VerbError> {
    let is_service =
        |intent: &Intent| matches!(intent, Intent::Create(object) if object["kind"] == "Service");
    if !intents.iter().any(is_service) {
        return Ok(None);
    }
    view.read(&ObjectRef::<ServiceCIDR>::new("", "kubernetes"))?
        .and_then(|cidr| ServiceAddresses::parse(cidr.spec?.cidrs?.first()?).ok())
        .map(Some)
        .ok_or_else(|| VerbError::Unavailable("the ServiceCIDR kubernetes is missing".into()))
}

/// Builds a transaction without policies and webhooks: for placements and forecasts.
pub(crate) fn build(
    intents: Vec<Intent>,
    term: Term,
    view: &View,
    world: &World,
) -> Result<Transaction, VerbError> {
    let mut request = request(crate::placing::SCHEDULER, term, world);
    request.origin = Origin::Server;
    request.manager = "kube-scheduler".into();
    match draft(&intents, &request, view) {
        Ok((transaction, _)) => Ok(transaction),
        Err(Stop::Refused(error)) => Err(error),
        Err(Stop::Ask(_)) => Err(VerbError::Unavailable("the write needs a webhook".into())),
    }
}

/// Builds the transaction of a plan at once, unless webhooks must answer first.
pub(crate) fn draft(intents: &[Intent], request: &Request, view: &View) -> Result<Built, Stop> {
    let mut draft = Draft::new(view, request);
    let mut keys = Vec::with_capacity(intents.len());
    for intent in intents {
        keys.extend(draft.step(|draft| step(draft, intent))?);
    }
    Ok((draft.finish()?, keys))
}

/// Drafts one intent, and gives the key of its object.
pub(crate) fn step(draft: &mut Draft<'_>, intent: &Intent) -> Result<Key, Stop> {
    let view = draft.view;
    let drafted = match intent {
        Intent::Create(object) if traffic::is_record(object) => {
            return Ok(draft.put_traffic_record(object)?);
        }
        Intent::Create(object) | Intent::Update { object, .. } if memory::is_record(object) => {
            return Ok(memory::put(draft, object)?);
        }
        Intent::Create(object) | Intent::Update { object, .. } if prefetch::is_record(object) => {
            return Ok(prefetch::put(draft, object)?);
        }
        Intent::Create(object) => return draft.create_replica(&target(view, object)?, object),
        Intent::Update { base, object, part } => {
            memory::migration::fence(draft, &base.key);
            let target = stored_target(view, base, object)?.part(part.subresource());
            let (current, body) = (
                draft.read(&target, base)?,
                draft.presented(&target, object.clone())?,
            );
            // The spec of a namespace changes only through `finalize`.
            if target.is("", "namespaces")
                && base.meta.deleting
                && body["spec"] != current.value["spec"]
            {
                draft.amend(&target.part("finalize"), &current, body)?
            } else {
                draft.update(&target, &current, body, *part)?
            }
        }
        Intent::Condition { base, condition } => {
            let (target, current) = stored(view, base)?;
            let mut object = current.value.clone();
            set_condition(&mut object, condition.clone());
            draft.amend(&target.part("status"), &current, object)?
        }
        // Nobody can reach an object whose definition was removed by force, or its finalizers.
        Intent::Delete { base, .. } if Catalogue::of(view).is_undefined(&base.key.resource) => {
            draft.remove(base);
            return Ok(base.key.clone());
        }
        Intent::Delete { base, options } => {
            let (target, current) = stored(view, base)?;
            draft.delete(&target, &current, *options, None)?
        }
        Intent::Evict {
            base,
            condition,
            options,
        } => {
            let (target, current) = stored(view, base)?;
            draft.delete(&target, &current, *options, Some(condition))?
        }
        Intent::Bind { base, node } => {
            let pods = Catalogue::of(view).by_kind("v1", "Pod");
            let pods = pods.ok_or(VerbError::NoSuchResource)?;
            let target = Target::new(pods, &base.key.namespace, &base.key.name);
            draft.bind(&target.part("binding"), base, node)?;
            return Ok(base.key.clone());
        }
        Intent::Unchanged(base) => {
            draft.require(base);
            return Ok(base.key.clone());
        }
        Intent::Remove(base) => {
            draft.remove(base);
            return Ok(base.key.clone());
        }
    };
    Ok(drafted.key)
}

fn stored<'a>(view: &View, base: &'a Object) -> Result<(Target, Current<'a>), VerbError> {
    let current = Current::of(base)?;
    Ok((stored_target(view, base, &current.value)?, current))
}

fn stored_target(view: &View, base: &Object, object: &Value) -> Result<Target, VerbError> {
    let version = object["apiVersion"].as_str().unwrap_or("");
    match Catalogue::of(view).by_storage(&base.key.resource, version) {
        Some(kind) => Ok(Target::new(kind, &base.key.namespace, &base.key.name)),
        None => target(view, object),
    }
}

pub(crate) fn target(view: &View, object: &Value) -> Result<Target, VerbError> {
    let [version, name] =
        ["apiVersion", "kind"].map(|member| object[member].as_str().unwrap_or(""));
    let kind = Catalogue::of(view).by_kind(version, name);
    let kind = kind
        .ok_or_else(|| VerbError::BadRequest(format!("no kind {name} in {version} is served")))?;
    Ok(Target::new(
        kind,
        meta_text(object, "namespace"),
        meta_text(object, "name"),
    ))
}

/// Whether a write was refused because its namespace is gone, or is being deleted.
pub(crate) fn is_closed(error: &VerbError) -> bool {
    match error {
        VerbError::NotFound { resource, .. } => resource.plural == "namespaces",
        VerbError::Forbidden {
            cause: Some((reason, ..)),
            ..
        } => reason == "NamespaceTerminating",
        _ => false,
    }
}

/// The present time as `metadata` has it: whole seconds, UTC.
pub(crate) fn seconds(world: &World) -> String {
    timestamp(world.now())
}

/// The size of the objects that it puts.
pub(crate) fn bytes(transaction: &Transaction) -> usize {
    let sizes = transaction.writes.iter().map(|write| match write {
        Write::Put(_, object) => object.json.len(),
        Write::Delete(_) | Write::Add(..) => 0,
    });
    sizes.sum()
}
