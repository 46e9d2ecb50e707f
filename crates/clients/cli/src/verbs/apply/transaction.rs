//! Sends manifests as one transaction, and reads what became of them.

use super::compat::is_one_object_too_large;
use crate::{
    console::Console,
    error::CliError,
    limits,
    manifests::{Manifest, Set},
    verbs::written,
};
use bytes::Bytes;
use pontoon_client::messages::{
    ApplySetRequest, ApplySetResponse, PlanResponse, WriteOptions, applied::Action,
};
use pontoon_client::sets::ApplyError;
use pontoon_operations::internal::{Found, Session, Subject, found};

/// The reason with which a server refuses a transaction of too many objects or bytes (413).
const TOO_LARGE: &str = "RequestEntityTooLarge";

/// What an apply did, or would do.
#[derive(Default)]
pub(in crate::verbs) struct Outcome {
    /// In the order of the manifests.
    pub(in crate::verbs) applied: Vec<(Found, Action)>,
    /// Deleted because they have left the set.
    pub(in crate::verbs) pruned: Vec<Subject>,
    pub(in crate::verbs) forecast: PlanResponse,
}

/// Applies a set in one transaction, and other manifests as [`send`] does.
pub(in crate::verbs) async fn apply(
    session: &Session,
    console: &mut Console,
    manifests: &[Manifest],
    set: Option<&Set>,
    options: WriteOptions,
) -> Result<Outcome, CliError> {
    if set.is_none() {
        return Ok(Outcome {
            applied: send(session, console, manifests, options).await?,
            ..Outcome::default()
        });
    }
    let request = request(session, bodies(manifests), set, options);
    whole(session, console, manifests, request).await
}

/// What [`apply`] would do, with the forecast of pods.
pub(in crate::verbs) async fn plan(
    session: &Session,
    console: &mut Console,
    manifests: &[Manifest],
    set: Option<&Set>,
) -> Result<Outcome, CliError> {
    let mut request = request(session, bodies(manifests), set, session.write_options(true));
    request.plan = true;
    whole(session, console, manifests, request).await
}

/// Sends everything as one transaction, or in as few as the server takes where they are too many
/// for one.
pub(in crate::verbs) async fn send(
    session: &Session,
    console: &mut Console,
    manifests: &[Manifest],
    options: WriteOptions,
) -> Result<Vec<(Found, Action)>, CliError> {
    let mut written = Vec::with_capacity(manifests.len());
    let mut most = manifests.len();
    while written.len() < manifests.len() {
        let rest = &manifests[written.len()..];
        let mut bodies = bodies(&rest[..most.min(rest.len())]);
        let count = fitting(&bodies);
        bodies.truncate(count);
        let request = request(session, bodies, None, options.clone());
        match Box::pin(session.client.apply_set(request)).await {
            Ok(response) => {
                if written.is_empty() && count < manifests.len() && !options.dry_run {
                    console.note(&format!(
                        "{} objects are too many for one transaction: they are applied in several, {count} at a \
                         time. If one fails, those before it stay applied.",
                        manifests.len()
                    ));
                }
                written.extend(
                    outcome(session, console, &rest[..count], response)
                        .await?
                        .applied,
                );
            }
            Err(refusal) if count > 1 && are_too_many(&refusal) => most = count / 2,
            Err(refusal) => {
                if !written.is_empty() {
                    console.note(&format!(
                        "{} of {} objects were applied, and the others were not.",
                        written.len(),
                        manifests.len()
                    ));
                }
                return Err(failed(&rest[..count], refusal));
            }
        }
    }
    Ok(written)
}

async fn whole(
    session: &Session,
    console: &mut Console,
    manifests: &[Manifest],
    request: ApplySetRequest,
) -> Result<Outcome, CliError> {
    let is_set = !request.name.is_empty();
    let too_large = || {
        CliError::hinted(
            "the set is too large for one transaction, and nothing was applied",
            "divide the files into several sets, each with a name of its own",
        )
    };
    if is_set && fitting(&request.objects) < manifests.len() {
        return Err(too_large());
    }
    match Box::pin(session.client.apply_set(request)).await {
        Ok(response) => outcome(session, console, manifests, response).await,
        Err(refusal) if is_set && are_too_many(&refusal) => Err(too_large()),
        Err(refusal) => Err(failed(manifests, refusal)),
    }
}

fn request(
    session: &Session,
    objects: Vec<Bytes>,
    set: Option<&Set>,
    options: WriteOptions,
) -> ApplySetRequest {
    ApplySetRequest {
        objects,
        namespace: set.map_or(&session.namespace, |it| &it.namespace).clone(),
        options: Some(options),
        name: set.map(|it| it.name.clone()).unwrap_or_default(),
        prune: set.is_some_and(|it| it.prune),
        plan: false,
    }
}

/// Not so if one object is too large: smaller transactions would only apply a part.
fn are_too_many(refusal: &ApplyError) -> bool {
    refusal.error.reason() == Some(TOO_LARGE)
        && refusal.object.is_none()
        && !is_one_object_too_large(&refusal.error)
}

/// How many of the bodies one request carries: at least one.
fn fitting(bodies: &[Bytes]) -> usize {
    let mut bytes = 0;
    let fits = |body: &&Bytes| {
        bytes += body.len();
        bytes <= limits::APPLY_BYTES
    };
    bodies.iter().take_while(fits).count().max(1)
}

fn bodies(manifests: &[Manifest]) -> Vec<Bytes> {
    manifests
        .iter()
        .map(|manifest| Bytes::from(manifest.value.to_string()))
        .collect()
}

/// An older server does not say which object it refused.
fn failed(manifests: &[Manifest], refusal: ApplyError) -> CliError {
    let only = (manifests.len() == 1).then_some(0);
    match refusal
        .object
        .or(only)
        .and_then(|index| manifests.get(index))
    {
        Some(manifest) => manifest.refused("applying", refusal.error),
        None => CliError::Server(refusal.error),
    }
}

/// Warnings, and what pruning spares, are told at once.
async fn outcome(
    session: &Session,
    console: &mut Console,
    manifests: &[Manifest],
    response: ApplySetResponse,
) -> Result<Outcome, CliError> {
    let mut forecast = response.outcome.unwrap_or_default();
    let (mut applied, mut pruned) = (Vec::new(), Vec::new());
    for (manifest, result) in manifests.iter().zip(std::mem::take(&mut forecast.results)) {
        written::warn(console, &result.warnings);
        let action = result.action();
        applied.push((
            found(&manifest.resource, &result.object.unwrap_or_default())?,
            action,
        ));
    }
    for leftover in response.leftovers {
        written::warn(console, &leftover.warnings);
        let (kind, name) = (&leftover.kind, &leftover.name);
        let resource = Box::pin(session.of_kind(&leftover.api_version, kind)).await?;
        let resource = resource.ok_or_else(|| {
            CliError::usage(format!(
                "{kind} {name:?} has left the set, and its kind is no longer served"
            ))
        })?;
        let left = Subject::new(&resource, &leftover.namespace, name);
        if leftover.kept_because.is_empty() {
            pruned.push(left);
        } else {
            written::kept(session, console, &left, &leftover.kept_because);
        }
    }
    Ok(Outcome {
        applied,
        pruned,
        forecast,
    })
}
