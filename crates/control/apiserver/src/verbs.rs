//! The verb layer: what each request does, whichever front it came through.
//!
//! A verb authorizes its caller, and then reads a view or drafts a write
//! ([`pontoon_objects::write`]). Reads are linearizable unless the client asks for less.

pub(crate) mod apply;
mod attempts;
mod binding;
mod connect;
mod costly;
mod create;
mod delete;
mod delete_collection;
pub(crate) mod drain;
mod get;
pub(crate) mod history;
mod items;
mod kinds;
mod list;
pub(crate) mod manager;
mod node_host;
mod pages;
mod patch;
mod pin;
mod repeat;
mod scale;
mod server_side;
mod update;
mod usage;
mod watch;

use crate::admit::{Admission, Plugin};
use crate::authorize::Authorizer;
use crate::error::{VerbError, bad_request};
use crate::fanout::Fanout;
use crate::gates::{Memory, memory_of_json};
use crate::limits::{FORECASTS, REVISION_WAIT, SMALL_DECODED_BYTES, SMALL_STORED_BYTES};
use crate::planner::Planner;
use crate::request::{Caller, FieldValidation, Freshness, Target, Verb, user_of};
use crate::services::ServiceAddresses;
use crate::tool::Tool;
use pontoon_api::kind::Refusal;
use pontoon_api::{Body, Revision};
use pontoon_leader::internal::{Fenced, Runner};
use pontoon_objects::{NoWebhooks, Origin, Request, Webhooks, Writer};
use pontoon_state::seeded::{self, Bug};
use pontoon_state::{Replica, View};
use pontoon_world::World;
use repeat::Tag;
use serde_json::Value;
use std::sync::{Arc, OnceLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub use apply::{Action, Applied, Folder, Planned};
pub use delete::Deleted;
pub(crate) use items::Items;
pub(crate) use kinds::Purpose;
pub use list::Listed;
pub(crate) use list::Listing;
pub use manager::managed_by;
pub(crate) use pontoon_objects::json::{fit_type, meta_mut, meta_text};
pub(crate) use watch::Protocol;
pub use watch::{Event, EventKind, WatchStream};

/// The verb layer over one replica.
pub struct Verbs {
    pub(crate) replica: Arc<dyn Replica>,
    pub(crate) world: World,
    pub(crate) authorizer: Arc<dyn Authorizer>,
    pub(crate) plugins: Vec<Arc<dyn Plugin>>,
    pub(crate) addresses: ServiceAddresses,
    /// Where nodes get their pod ranges.
    pub(crate) pod_network: Option<ipnet::Ipv4Net>,
    pub(crate) fanout: Fanout,
    /// What nodes have reported of their usage.
    pub(crate) usage: Arc<pontoon_node_service::Readings>,
    /// Set after the sessions of nodes exist, through which services are reached.
    pub(crate) webhooks: OnceLock<Arc<dyn Webhooks>>,
    /// Unset where the size of the memory is not known.
    pub(crate) memory: OnceLock<Arc<Memory>>,
    planner: Arc<dyn Planner>,
    /// Turns of [`Verbs::plan`]: a forecast takes a processor for as long as it lasts.
    forecasts: Semaphore,
    /// The turn of applies that need much memory.
    large_applies: Semaphore,
    pages: pages::Pages,
    costly: costly::Costly,
    history: history::State,
}

impl std::fmt::Debug for Verbs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Verbs")
            .field("revision", &self.replica.view().revision())
            .finish_non_exhaustive()
    }
}

impl Verbs {
    /// Made of its parts.
    #[must_use]
    pub fn new(
        replica: Arc<dyn Replica>,
        world: World,
        authorizer: Arc<dyn Authorizer>,
        plugins: Vec<Arc<dyn Plugin>>,
        addresses: ServiceAddresses,
        planner: Arc<dyn Planner>,
    ) -> Self {
        let fanout = Fanout::default();
        Self {
            replica,
            world,
            authorizer,
            plugins,
            addresses,
            pod_network: None,
            fanout,
            usage: Arc::default(),
            webhooks: OnceLock::new(),
            memory: OnceLock::new(),
            planner,
            forecasts: Semaphore::new(FORECASTS),
            large_applies: Semaphore::new(1),
            pages: pages::Pages::default(),
            costly: costly::Costly::default(),
            history: history::State::default(),
        }
    }

    /// What calls webhooks for this server.
    #[must_use]
    pub fn webhooks(&self) -> Arc<dyn Webhooks> {
        self.webhooks
            .get()
            .cloned()
            .unwrap_or_else(|| Arc::new(NoWebhooks))
    }

    /// The one way to write.
    pub(crate) fn writer(&self) -> Writer {
        Writer::new(self.replica.clone(), self.webhooks())
    }

    /// The turn of a write to these objects, which decodes them however small its request is.
    async fn turn_to_write<'a>(
        &self,
        targets: impl IntoIterator<Item = &'a Target>,
    ) -> Option<OwnedSemaphorePermit> {
        let memory = self.memory.get()?;
        let bytes = self.decoded_bytes(targets)?;
        Box::pin(memory.take_stored(bytes)).await
    }

    /// The turn of a read that decodes its object.
    pub(crate) async fn turn_to_read(&self, target: &Target) -> Option<OwnedSemaphorePermit> {
        let memory = self.memory.get()?;
        let bytes = self.decoded_bytes([target])?;
        Box::pin(memory.take_read(bytes)).await
    }

    /// The memory that these objects take when they are decoded, unless it is small.
    fn decoded_bytes<'a>(&self, targets: impl IntoIterator<Item = &'a Target>) -> Option<usize> {
        let view = self.replica.view();
        let stored = targets.into_iter().filter_map(|it| view.get(&it.key()));
        let large = stored.filter(|it| it.json.len() > SMALL_STORED_BYTES);
        let bytes: usize = large.map(|it| memory_of_json(&it.json)).sum();
        (bytes > SMALL_DECODED_BYTES).then_some(bytes)
    }

    pub(crate) fn runner(&self) -> Runner {
        Runner::with_writer(self.replica.clone(), self.writer())
    }

    /// The same verbs for a task of the leader.
    pub(crate) fn fenced(&self, store: Fenced) -> Self {
        Self {
            pod_network: self.pod_network,
            webhooks: self.webhooks.clone(),
            ..Self::new(
                Arc::new(store),
                self.world.clone(),
                self.authorizer.clone(),
                self.plugins.clone(),
                self.addresses,
                self.planner.clone(),
            )
        }
    }

    /// A caller's request to write. A dry run is not remembered, so it has no tag.
    pub(crate) fn request(
        &self,
        caller: &Caller,
        verb: Verb,
        tag: Option<Tag>,
        dry_run: bool,
    ) -> Request {
        let mut request = Request::new(user_of(&caller.identity), Origin::Client, &self.world);
        if let Some(manager) = manager::current() {
            request.manager = manager;
        }
        request.attribution = Tool::attribution(&request.user, request.now);
        request.dry_run = dry_run;
        request.tag = (tag.filter(|_| !dry_run)).map(|tag| tag.stored(&self.replica.view()));
        request.trace = pontoon_telemetry::trace::current().unwrap_or_default();
        request.addresses = Some(self.addresses);
        request.pod_network = self.pod_network;
        request.subject_of = Some(pontoon_administration::accounts::subject_of);
        request.audit = Some(crate::audit::annotate);
        if !self.plugins.is_empty() {
            let (plugins, identity) = (self.plugins.clone(), caller.identity.clone());
            request.plugin = Some(Box::new(move |review, object| {
                let mut admission = Admission {
                    identity: &identity,
                    verb: review.old.map_or(Verb::Create, |_| verb),
                    target: review.target,
                    object,
                    current: review.old,
                };
                plugins
                    .iter()
                    .try_for_each(|plugin| plugin.admit(&mut admission))
            }));
        }
        request
    }

    /// A view that is as new as asked for; `Exact` is the caller's to handle.
    ///
    /// # Errors
    /// 503 without a quorum, 504 when this replica has not come that far.
    pub(crate) async fn view(&self, freshness: Freshness) -> Result<Arc<View>, VerbError> {
        if let Some(trouble) = self.replica.trouble().filter(|trouble| trouble.withdrawn) {
            return Err(VerbError::Unavailable(trouble.detail));
        }
        match freshness {
            Freshness::Newest if seeded::makes(Bug::PresentAssumed) => Ok(self.replica.view()),
            Freshness::Newest => Ok(self.replica.read().await?),
            Freshness::Any => Ok(self.replica.view()),
            Freshness::NotOlderThan(revision) | Freshness::Exact(revision) => {
                self.reached(revision).await
            }
        }
    }

    async fn reached(&self, revision: Revision) -> Result<Arc<View>, VerbError> {
        if seeded::makes(Bug::RevisionNotAwaited) {
            return Ok(self.replica.view());
        }
        match tokio::time::timeout(REVISION_WAIT, self.replica.reached(revision)).await {
            Ok(Some(view)) => Ok(view),
            Ok(None) => Err(VerbError::Unavailable("the server is stopping".into())),
            Err(_) => {
                let current = self.replica.view().revision().0;
                Err(VerbError::FutureRevision {
                    wanted: revision.0,
                    current,
                })
            }
        }
    }
}

/// Checks that a body has the target's kind and namespace, and writes them into it where it names
/// none.
///
/// # Errors
/// 400 in Kubernetes' words.
pub(crate) fn fit_to_target(target: &Target, body: &mut Value) -> Result<(), VerbError> {
    fit_type(target, body)?;
    fit_namespace(target, body)
}

/// [`fit_to_target`] for the namespace alone.
///
/// # Errors
/// 400 in Kubernetes' words.
pub(crate) fn fit_namespace(target: &Target, body: &mut Value) -> Result<(), VerbError> {
    let metadata = meta_mut(body)?;
    let sent = metadata
        .get("namespace")
        .and_then(Value::as_str)
        .unwrap_or("");
    if !target.is_namespaced() {
        metadata.remove("namespace");
    } else if sent.is_empty() {
        metadata.insert("namespace".into(), target.namespace.clone().into());
    } else if sent != target.namespace {
        return Err(bad_request(
            "the namespace of the provided object does not match the namespace sent on the request",
        ));
    }
    Ok(())
}

/// Applies fieldValidation: warnings, or the refusal.
///
/// # Errors
/// 400 naming every unknown and duplicate field when strict.
pub(crate) fn check_fields(
    target: &Target,
    body: &Value,
    duplicates: &[String],
    validation: FieldValidation,
) -> Result<Vec<String>, VerbError> {
    report_fields(
        target,
        target.kind.unknown_fields(body),
        duplicates,
        validation,
    )
}

/// As [`check_fields`], for a body that is written as it was sent. It stays decoded.
fn check_body(
    target: &Target,
    body: &mut Body,
    duplicates: &[String],
    validation: FieldValidation,
) -> Result<Vec<String>, VerbError> {
    report_fields(target, target.kind.check_body(body), duplicates, validation)
}

fn report_fields(
    target: &Target,
    unknown: Result<Vec<String>, Refusal>,
    duplicates: &[String],
    validation: FieldValidation,
) -> Result<Vec<String>, VerbError> {
    let unknown = unknown.map_err(|refusal| target.refused(refusal))?;
    if validation == FieldValidation::Ignore {
        return Ok(Vec::new());
    }
    let resource = target.resource();
    let mut problems: Vec<String> = unknown
        .iter()
        .map(|path| format!("unknown field \"{path}\""))
        .collect();
    problems.extend(
        duplicates
            .iter()
            .map(|path| format!("duplicate field \"{path}\"")),
    );
    if validation == FieldValidation::Strict && !problems.is_empty() {
        return Err(bad_request(format!(
            "{} in version \"{}\" cannot be handled as a {}: strict decoding error: {}",
            resource.kind,
            resource.version,
            resource.kind,
            problems.join(", ")
        )));
    }
    Ok(problems)
}
