//! Admission: the steps that change or refuse a write, around the kind's own validation.
//!
//! To add a step, write a function in a file under `admission/` and add it to one list here:
//!
//! ```text
//! pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
//!     if review.new_as::<Pod>()?.is_some_and(is_bad) {
//!         return review.forbid("the reason, and what to do");
//!     }
//!     Ok(())
//! }
//! ```
//!
//! Every step sees every write, so it returns at once from those that do not concern it.

mod annotations;
pub mod claims;
mod classes;
pub(crate) mod client_events;
pub mod cluster_defaults;
mod configured;
mod critical;
mod devices;
pub mod encryption;
#[doc(hidden)]
pub(crate) mod folder;
mod folders;
mod host_image;
mod lifecycle;
mod limit_ranges;
mod local_data;
mod network_policies;
mod node_paths;
mod pod_resize;
pub(crate) mod pod_security;
mod pod_view;
mod pods;
mod replicated;
mod runtimes;
mod scratch;
mod shared_networks;
mod traffic;
mod two_writers;

use crate::limits::{WARNING_BYTES, WARNINGS};
use crate::typed::Lazy;
use crate::write::Source;
use crate::{Answer, Origin, Question, Request, Stop, Target, User};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Event;
use pontoon_api::kind::Refusal;
use pontoon_api::{Body, FieldError};
use pontoon_state::{Key, View};
use serde_json::Value;
use std::cell::RefCell;

pub(crate) use configured::is_configured_for;
pub use configured::{VALIDATING_POLICIES, type_warnings};
pub(crate) use devices::with_selectors;
pub(crate) use lifecycle::living_namespace;

/// Changes a body before the kind validates it. A generated name and the uid are not there yet.
/// [`Review::edit`] encodes the body again, so a step calls that only for a change.
type Mutation = fn(&Review<'_>, &mut Body) -> Result<(), Stop>;

/// Looks at the object as it will be stored. A deletion has none.
type Validation = fn(&Review<'_>, Option<&Value>) -> Result<(), Stop>;

/// What every cluster does, in Kubernetes' order.
const MUTATIONS: &[Mutation] = &[
    limit_ranges::mutate,
    classes::mutate,
    // Accounts, priorities, runtime classes and tolerations of pods; taints of nodes.
    pods::mutate,
    crate::start_order::mutate,
    // The requester of a certificate.
    crate::access::certificates::mutate,
    // The default storage class.
    claims::mutate,
    devices::mutate,
    encryption::mutate,
    cluster_defaults::mutate,
    client_events::mutate,
    shared_networks::mutate,
];

/// What the cluster's users have set up: policies and webhooks.
const CONFIGURED_MUTATIONS: &[Mutation] = &[configured::mutate];

/// What every cluster checks, in Kubernetes' order. Quotas come after all lists.
const VALIDATIONS: &[Validation] = &[
    limit_ranges::validate,
    classes::validate,
    crate::routing::warn,
    crate::pools::validate,
    // Namespaces that must stay.
    lifecycle::validate,
    // Rights that depend on what is written.
    crate::access::nodes::validate,
    crate::access::escalation::validate,
    crate::access::certificates::validate,
    crate::notes::validate,
    folders::validate,
    scratch::validate,
    // Growth that a storage class does not allow.
    claims::validate,
    devices::validate,
    cluster_defaults::validate,
    annotations::validate,
    traffic::validate,
    shared_networks::validate,
    critical::validate,
    encryption::validate,
    pod_security::validate,
    host_image::validate,
    pod_resize::validate,
    local_data::validate,
    replicated::validate,
    // These only warn.
    network_policies::validate,
    node_paths::validate,
    runtimes::validate,
    two_writers::validate,
];

/// What the cluster's users have set up: policies and webhooks.
const CONFIGURED_VALIDATIONS: &[Validation] = &[configured::validate];

/// What a request does to its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// It makes an object, or posts one to a subresource such as `eviction`.
    Create,
    /// It changes an object.
    Update,
    /// It deletes an object.
    Delete,
    /// It opens a stream, such as `exec`.
    Connect,
}

/// A write as admission sees it.
pub struct Review<'a> {
    /// The store.
    pub view: &'a View,
    /// The request that the write belongs to.
    pub request: &'a Request,
    /// Who writes.
    pub user: &'a User,
    /// What is done.
    pub operation: Operation,
    /// To what.
    pub target: &'a Target,
    /// The object as it is stored. `None` for a creation.
    pub old: Option<&'a Value>,
    /// Nothing will be stored.
    pub dry_run: bool,
    /// The time of the request.
    pub now: Timestamp,
    pub(crate) source: Source<'a>,
    pub(crate) typed_new: Lazy<'a>,
    pub(crate) typed_old: Lazy<'a>,
    warnings: RefCell<Vec<String>>,
}

impl Operation {
    /// Its name in rules and in reviews.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Create => "CREATE",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Connect => "CONNECT",
        }
    }
}

impl<'a> Review<'a> {
    /// The review of one write of a request.
    #[must_use]
    pub fn new(
        view: &'a View,
        request: &'a Request,
        operation: Operation,
        target: &'a Target,
        old: Option<&'a Value>,
    ) -> Self {
        Self {
            view,
            request,
            user: &request.user,
            operation,
            target,
            old,
            dry_run: request.dry_run,
            now: request.now,
            source: Source::Writer,
            typed_new: Lazy::new(None, None),
            typed_old: Lazy::new(old, None),
            warnings: RefCell::default(),
        }
    }

    /// Whether it makes an object of this group and plural.
    #[must_use]
    pub fn creates(&self, group: &str, plural: &str) -> bool {
        self.operation == Operation::Create && self.writes(group, plural)
    }

    /// Whether it is about an object of this group and plural, and not about a subresource.
    #[must_use]
    pub fn writes(&self, group: &str, plural: &str) -> bool {
        self.target.is(group, plural) && self.target.subresource.is_empty()
    }

    /// An object that is stored, or else one that the same apply brings.
    #[must_use]
    pub fn find(&self, key: &Key) -> Option<Value> {
        let stored = self.view.get(key).and_then(|found| found.value().ok());
        stored.or_else(|| self.request.brought.get(key).map(|sent| Value::clone(sent)))
    }

    /// Tells the writer something in a `Warning` header.
    pub fn warn(&self, text: impl Into<String>) {
        let (mut text, mut warnings) = (text.into(), self.warnings.borrow_mut());
        text.truncate(text.floor_char_boundary(WARNING_BYTES));
        if warnings.len() < WARNINGS && !warnings.contains(&text) {
            warnings.push(text);
        }
    }

    /// Adds an annotation to the request's entry in the audit log.
    pub fn audit(&self, key: String, value: String) {
        if let Some(audit) = self.request.audit {
            audit(key, value);
        }
    }

    /// See [`Request::ask`].
    ///
    /// # Errors
    /// [`Stop::Ask`] while there is no answer.
    pub fn ask(&self, question: Question) -> Result<Answer, Stop> {
        self.request.ask(question)
    }

    /// What the steps want the writer to know.
    #[must_use]
    pub fn into_warnings(self) -> Vec<String> {
        self.warnings.into_inner()
    }

    /// Refuses the write with 403.
    pub(crate) fn forbid<T>(&self, why: impl Into<String>) -> Result<T, Stop> {
        Err(self.target.forbidden(why).into())
    }

    /// Refuses the write with 422, unless there are no errors.
    pub(crate) fn refuse_if_any(
        &self,
        errors: impl IntoIterator<Item = FieldError>,
    ) -> Result<(), Stop> {
        let errors = Vec::from_iter(errors);
        if errors.is_empty() {
            return Ok(());
        }
        Err(self.target.refused(Refusal::Invalid(errors)).into())
    }

    pub(crate) fn mutate(&self, object: &mut Body) -> Result<(), Stop> {
        let mut steps = MUTATIONS
            .iter()
            .chain(self.configured(CONFIGURED_MUTATIONS));
        steps.try_for_each(|step| step(self, object))?;
        // It comes last, so that no webhook undoes it.
        scratch::mutate(self, object)
    }

    pub(crate) fn validate(&self, object: Option<&Value>) -> Result<(), Stop> {
        let mut steps = VALIDATIONS
            .iter()
            .chain(self.configured(CONFIGURED_VALIDATIONS));
        steps.try_for_each(|step| step(self, object))
    }

    pub(crate) fn plugin(&self, object: Option<&mut Body>) -> Result<(), Stop> {
        let plugin = self.request.plugin.as_ref();
        Ok(plugin.map_or(Ok(()), |plugin| plugin(self, object.map(Body::to_mut)))?)
    }

    fn configured<T>(&self, steps: &'static [T]) -> &'static [T] {
        match self.request.origin {
            Origin::Server => &[],
            // A refused note would take the rest of its controller's transaction with it.
            Origin::Controller if self.target.is_kind::<Event>() => &[],
            Origin::Controller | Origin::Client => steps,
        }
    }
}
