//! The one way from a wish to a transaction: admission, defaults, validation, addresses, quotas.
//!
//! A [`Draft`] is a pure function of a view and a [`Request`]. It ends in a transaction, in a
//! refusal, or in questions for webhooks. The [`Writer`](crate::Writer) does the rest.

mod allocation;
mod create;
mod inherited;
mod managed;
pub(crate) mod own;
#[cfg(test)]
mod races;
mod replicas;
mod restore;
#[cfg(test)]
mod shortcuts;
mod source;
mod status;
mod versions;

use crate::admission::with_selectors;
use crate::devices::Usage;
use crate::fields::Recorded;
use crate::history::Recording;
use crate::json::{encoded_to_fit, items, meta_mut, meta_text, set_condition};
use crate::quota::{Charges, rules::Quota};
use crate::services::ServiceAddresses;
use crate::{Operation, Origin, Question, Request, Review, Target, VerbError};
use k8s_openapi::api::core::v1::{Namespace, ResourceQuota, Service};
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_api::deletion::{self, Deletion};
use pontoon_api::{Admitted, Body, Part, Validated, decode};
use pontoon_state::encoding::Encoded;
use pontoon_state::seeded::{self, Bug};
use pontoon_state::{DecodeError, Key, Object, Precondition, Transaction, View, Write};
use serde_json::Value;

pub(crate) use source::Source;
pub use status::{StoredStatus, bound};

/// Why a write did not become a transaction.
#[derive(Debug)]
pub enum Stop {
    /// It must not be done.
    Refused(VerbError),
    /// Webhooks must answer first.
    Ask(Vec<Question>),
}

/// What a write does to its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The object is new.
    Created,
    /// The object is changed, or marked for deletion.
    Changed,
    /// The object is already as it should be.
    Unchanged,
    /// The object goes.
    Removed,
}

/// One write of a draft.
#[derive(Debug, Clone)]
pub struct Drafted {
    /// Where the object is stored, with its generated name.
    pub key: Key,
    /// The object as it will be stored, or in its last state if it goes.
    pub object: Value,
    /// What happens to it.
    pub effect: Effect,
    /// What the writer should be told.
    pub warnings: Vec<String>,
}

/// A stored object, decoded once for all who look at it during a write.
#[derive(Debug)]
pub struct Current<'a> {
    /// The version that the write replaces.
    pub object: &'a Object,
    /// Its JSON.
    pub value: Value,
}

/// A transaction in the making.
pub struct Draft<'a> {
    /// What the writes are made from.
    pub view: &'a View,
    /// Who writes, and how.
    pub request: &'a Request,
    /// The writes so far. Callers may add preconditions and records of the cluster.
    pub transaction: Transaction,
    charges: Charges,
    /// Only for a dry run of a creation.
    pub(crate) ignores_quotas: bool,
    devices: Option<Box<Usage>>,
    recording: Recording,
    questions: Vec<Question>,
    steps: usize,
    template: Option<replicas::Template>,
}

impl From<VerbError> for Stop {
    fn from(error: VerbError) -> Self {
        Self::Refused(error)
    }
}

impl From<DecodeError> for Stop {
    fn from(error: DecodeError) -> Self {
        Self::Refused(error.into())
    }
}

impl<'a> Current<'a> {
    /// Decodes a stored object.
    ///
    /// # Errors
    /// [`DecodeError`] when it is not JSON.
    pub fn of(object: &'a Object) -> Result<Self, DecodeError> {
        Ok(Self {
            object,
            value: object.value()?,
        })
    }
}

impl<'a> Draft<'a> {
    /// A draft without writes.
    #[must_use]
    pub fn new(view: &'a View, request: &'a Request) -> Self {
        let transaction = Transaction {
            fence: request.fence,
            trace: request.trace.clone(),
            request: request.tag,
            ..Transaction::default()
        };
        Self {
            view,
            request,
            transaction,
            charges: Charges::default(),
            ignores_quotas: false,
            devices: None,
            recording: Recording::default(),
            questions: Vec::new(),
            steps: 0,
            template: None,
        }
    }

    /// Does one of several writes. `None` when it waits for webhooks: then the next steps go on, so
    /// that the questions of all steps are asked together.
    ///
    /// # Errors
    /// The step's refusal.
    pub fn step<T>(
        &mut self,
        write: impl FnOnce(&mut Self) -> Result<T, Stop>,
    ) -> Result<Option<T>, VerbError> {
        self.request.choices.rewind(self.steps);
        self.steps += 1;
        match write(self) {
            Ok(done) => Ok(Some(done)),
            Err(Stop::Refused(error)) => Err(error),
            Err(Stop::Ask(questions)) => {
                assert!(!questions.is_empty(), "a write that waits has a question");
                self.questions.extend(questions);
                Ok(None)
            }
        }
    }

    /// The transaction.
    ///
    /// # Errors
    /// The questions that steps wait for; 403 by a quota that the transaction itself lowers.
    pub fn finish(mut self) -> Result<Transaction, Stop> {
        if !self.questions.is_empty() {
            return Err(Stop::Ask(self.questions));
        }
        self.charges.write(&mut self.transaction)?;
        self.recording
            .write(self.view, self.request, &mut self.transaction);
        Ok(self.transaction)
    }

    /// The target's object.
    ///
    /// # Errors
    /// 404.
    pub fn current(&self, target: &Target) -> Result<Current<'a>, Stop> {
        let object = self.view.get(&target.key());
        self.read(target, object.ok_or_else(|| target.not_found())?)
    }

    /// Replaces a part of an object. `body` is the whole object in the form of the target's kind.
    ///
    /// # Errors
    /// What admission and the kind say.
    pub fn update(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        body: Value,
        part: Part,
    ) -> Result<Drafted, Stop> {
        self.update_body(target, current, body.into(), part)
    }

    /// As [`Draft::update`], for a body that its kind may have decoded.
    ///
    /// # Errors
    /// As [`Draft::update`].
    pub fn update_body(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        body: Body,
        part: Part,
    ) -> Result<Drafted, Stop> {
        let (body, recorded) = self.record(target, Some(current), body)?;
        self.update_recorded(target, current, body, recorded, part, Source::Writer)
    }

    fn update_recorded(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        mut body: Body,
        recorded: Recorded,
        part: Part,
        source: Source<'_>,
    ) -> Result<Drafted, Stop> {
        let target = &*target.as_of(self.view)?;
        let version = current.object.revision.to_string();
        if meta_text(&body, "resourceVersion") != version {
            body.edit_metadata(|body| {
                meta_mut(body).map(|it| it.insert("resourceVersion".into(), version.into()))
            })?;
        }
        let old = Some(&current.value);
        let mut review = Review::new(self.view, self.request, Operation::Update, target, old);
        review.source = source;
        review.mutate(&mut body)?;
        review.plugin(Some(&mut body))?;
        let by_kind = |body| target.kind.update_body(body, &current.value, part);
        let mut validated = with_selectors(&review, body, by_kind)?;
        if !deletion::is_released(target.kind.built_in_name(), &validated.admitted.object) {
            self.permit_ports(&review, &validated.admitted.object)?;
            self.grant_external_ips(&review, &validated.admitted.object)?;
            self.allocate(target, &mut validated, old)?;
        }
        let Admitted {
            mut object,
            mut warnings,
        } = validated.admitted;
        recorded.attach(&mut object, old);
        let review = review.with_object(&object, validated.new, validated.old);
        review.validate(Some(&object))?;
        warnings.extend(review.into_warnings());
        let mut drafted = self.replace(target, current, object)?;
        drafted.warnings = warnings;
        Ok(drafted)
    }

    /// Stores a change that the server has made itself, such as a binding, without admission and
    /// validation. An object that nothing holds any more goes.
    ///
    /// # Errors
    /// 403 by a quota, 413.
    pub fn amend(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        mut object: Value,
    ) -> Result<Drafted, VerbError> {
        self.record_amendment(target, &current.value, &mut object);
        self.store(target, current, object)
    }

    fn store(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        mut object: Value,
    ) -> Result<Drafted, VerbError> {
        let (key, old) = (current.object.key.clone(), &current.value);
        if key.is::<ResourceClaim>() {
            self.guard_allocation(target, current, &mut object)?;
        }
        let effect = if deletion::is_released(target.kind.built_in_name(), &object) {
            self.remove(current.object);
            Effect::Removed
        } else if let Some(form) = changed(&mut object, old)? {
            self.charges.add(self.view, target, Some(old), &object)?;
            if !(seeded::makes(Bug::UpdateUnconditional) && self.request.origin == Origin::Client) {
                self.require(current.object);
            }
            let (change, write) = ((&key, old, &object), self.transaction.writes.len());
            self.recording
                .changed((self.view, self.request), target, change, write);
            self.transaction.writes.push(Write::Put(key.clone(), form));
            Effect::Changed
        } else {
            self.require(current.object);
            Effect::Unchanged
        };
        Ok(Drafted {
            key,
            object,
            effect,
            warnings: Vec::new(),
        })
    }

    /// Deletes an object, or marks it when something must happen first. While it stays, its status
    /// has the condition.
    ///
    /// # Errors
    /// What admission says.
    pub fn delete(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        options: deletion::Options,
        condition: Option<&Value>,
    ) -> Result<Drafted, Stop> {
        let (view, request, old) = (self.view, self.request, &current.value);
        let review = Review::new(view, request, Operation::Delete, target, Some(old));
        review.plugin(None)?;
        review.validate(None)?;
        let stored = current.unconverted(target)?;
        let current = stored.as_ref().unwrap_or(current);
        let (old, write) = (&current.value, self.transaction.writes.len());
        let mut drafted =
            match deletion::decide(target.kind.built_in_name(), old, options, self.request.now) {
                Deletion::Remove => {
                    self.remove(current.object);
                    Drafted {
                        key: target.key(),
                        object: old.clone(),
                        effect: Effect::Removed,
                        warnings: Vec::new(),
                    }
                }
                Deletion::Unchanged => self.store(target, current, old.clone())?,
                Deletion::Mark(mut marked) => {
                    if let Some(condition) = condition {
                        set_condition(&mut marked, condition.clone());
                    }
                    self.store(target, current, marked)?
                }
            };
        let mut finalizers = items(&drafted.object["metadata"]["finalizers"]);
        let orphans =
            drafted.effect == Effect::Changed && finalizers.any(|it| it == deletion::ORPHAN);
        self.recording
            .deleted((view, request), target, (current.object, orphans), write);
        drafted.warnings = review.into_warnings();
        Ok(drafted)
    }

    /// Removes an object, and frees what it holds. Grace and finalizers are not asked.
    pub fn remove(&mut self, object: &Object) {
        self.require(object);
        self.transaction
            .writes
            .push(Write::Delete(object.key.clone()));
        ServiceAddresses::release(self.view, object, &mut self.transaction);
        if object.key.is::<Namespace>() {
            self.free_hosts(&object.key.name);
        }
    }

    /// Has the history list the write of an object under the name of the user who asked for it.
    #[doc(hidden)]
    pub fn attribute(&mut self, key: &Key, author: pontoon_state::journal::Author) {
        let mut writes = self.transaction.writes.iter();
        if let Some(write) = writes.rposition(|it| it.key() == key) {
            self.recording.attribute(author, write);
        }
    }

    /// Keeps writes out of the history that only follow from the caller's own.
    #[doc(hidden)]
    pub fn unrecorded<T>(&mut self, write: impl FnOnce(&mut Self) -> T) -> T {
        let recording = std::mem::take(&mut self.recording);
        let result = write(self);
        self.recording = recording;
        result
    }

    /// Requires that an object has not changed.
    pub fn require(&mut self, object: &Object) {
        let unchanged = Precondition::Revision(object.key.clone(), object.revision);
        self.transaction.preconditions.push(unchanged);
    }

    /// Writes under a key, provided that it still holds what the view shows, or still nothing.
    pub(crate) fn put(&mut self, key: &Key, form: Encoded) {
        let unchanged = match self.view.get(key) {
            Some(stored) => Precondition::Revision(key.clone(), stored.revision),
            None => Precondition::Absent(key.clone()),
        };
        self.transaction.preconditions.push(unchanged);
        self.transaction.writes.push(Write::Put(key.clone(), form));
    }

    /// Admits a body that is not stored, such as an Eviction. Gives the warnings.
    ///
    /// # Errors
    /// What admission says.
    pub fn admit(
        &self,
        operation: Operation,
        target: &Target,
        body: &mut Value,
    ) -> Result<Vec<String>, Stop> {
        let mut review = Review::new(self.view, self.request, operation, target, None);
        let mut mutated = Body::from(body.take());
        let outcome = review.mutate(&mut mutated);
        *body = mutated.into_json();
        outcome?;
        if target.subresource.is_empty() {
            review = review.with_object(body, None, None);
        }
        review.validate(Some(body))?;
        Ok(review.into_warnings())
    }

    /// Fills in what depends on other objects: addresses of services, and the use of quotas.
    fn allocate(
        &mut self,
        target: &Target,
        validated: &mut Validated,
        old: Option<&Value>,
    ) -> Result<(), VerbError> {
        let object = &mut validated.admitted.object;
        if target.is_kind::<ResourceQuota>()
            && target.subresource.is_empty()
            && !self.request.dry_run
        {
            let quota: ResourceQuota =
                decode::typed(object).map_err(|error| VerbError::Internal(error.to_string()))?;
            object["status"] = Quota::from(quota).count(self.view, self.request.now).status;
            validated.new = None;
        }
        let is_service = target.is_kind::<Service>() && target.subresource != "status";
        let Some(addresses) = self.request.addresses.filter(|_| is_service) else {
            return Ok(());
        };
        validated.new = None;
        addresses.allocate(self, target, object, old)
    }
}

/// An object laid out for the store, unless it is stored already.
fn changed(object: &mut Value, stored: &Value) -> Result<Option<Encoded>, VerbError> {
    if object == stored {
        return Ok(None);
    }
    // The only difference may be managed fields that do not fit.
    let form = encoded_to_fit(object)?;
    let has_entries = object["metadata"].get("managedFields").is_some();
    Ok((has_entries || object != stored).then_some(form))
}
