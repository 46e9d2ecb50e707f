//! The shape every controller has.

use crate::limits::LONGEST_TIMER;
use crate::node_health::{Reach, Survey, Timing};
use jiff::{SignedDuration, Timestamp};
use pontoon_api::Part;
use pontoon_api::deletion::{Options, Propagation};
use pontoon_objects::internal::memory;
use pontoon_objects::notes::{Edit, Topic};
use pontoon_state::{Change, DecodeError, Key, Object, View};
use serde::Serialize;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// A control decision maker. Stateless: everything it knows is in the view and the context.
pub trait Controller: Send + Sync + 'static {
    /// Its name in logs, metrics and the `reportingComponent` of events, such as
    /// `deployment-controller`.
    fn name(&self) -> &'static str;

    /// The keys to look at again because of `change`; `view` is the present that has it. Costs must
    /// be in the size of the answer. Waking too much is waste, waking too little is a bug that the
    /// full pass reports.
    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key));

    /// Whether no change of this resource in this namespace wakes a key in `view`. The loop asks once
    /// for a run of such changes. It is for a controller whose [`Self::wakes`] searches the view.
    #[doc(hidden)]
    fn ignores(&self, _view: &View, _resource: &str, _namespace: &str) -> bool {
        false
    }

    /// Every key it is responsible for: what the full pass looks at.
    fn keys(&self, view: &View) -> Vec<Key>;

    /// What to do about `key`. Must be empty when the world is as it should be.
    ///
    /// # Errors
    /// [`PlanError`] when the view holds something that cannot be read; the key is parked with
    /// back-off.
    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError>;

    /// What the loop adds to [`Context::successes`], for a key that need not start slowly.
    fn head_start(&self, _view: &View, _key: &Key) -> u32 {
        0
    }

    /// Whether nothing is left to do once the plan is committed. Then its writes do not wake its key.
    fn is_final(&self, _plan: &Plan) -> bool {
        false
    }

    /// The pods that a key asks for, if nothing has been made for it yet. While nodes are behind with
    /// other pods, the loop lets it wait. It must cost less than a plan.
    fn first_pods(&self, _view: &View, _key: &Key) -> usize {
        0
    }

    /// Whether a plan would only tell that there are no pods. Such a key waits while workloads do,
    /// unless there is other news.
    fn has_no_pods(&self, _view: &View, _key: &Key) -> bool {
        false
    }

    /// Whether a plan would only tell of pods that are still starting. In a flood the loop then waits
    /// for them, unless there is other news. It must cost less than a plan.
    fn awaits_pods(&self, _view: &View, _key: &Key) -> bool {
        false
    }

    /// What to do when admission has refused the plan for `key`, such as a condition that says so.
    /// The key is planned again with back-off. The message may hold a generated name, so it can
    /// differ each time.
    fn refused(&self, view: &View, key: &Key, _context: &Context<'_>, message: &str) -> Plan {
        let mut plan = Plan::default();
        if let Some(about) = view.get(key) {
            plan.warn(about, "FailedUpdate", message.into());
        }
        plan
    }
}

/// The keys of all objects of a resource.
pub(crate) fn keys_of(view: &View, resource: &str) -> Vec<Key> {
    let all = view.of_resource(resource).list(None);
    all.map(|it| it.key().clone()).collect()
}

/// Whether the object exists and is not being deleted.
pub(crate) fn is_live(view: &View, key: &Key) -> bool {
    view.get(key).is_some_and(|it| !it.meta.deleting)
}

/// What a plan may know beside the view.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The time, chosen once for the plan.
    pub now: Timestamp,
    /// How many plans for this key in a row were committed: lets creation start slowly (1, 2, 4,
    /// ...).
    pub successes: u32,
    /// When nodes were last heard of.
    pub liveness: &'a dyn Liveness,
    /// What is found out once for all plans of this view.
    pub survey: &'a Survey,
}

/// Soft state of the leader: when nodes were last heard of.
pub trait Liveness: Send + Sync {
    /// When a node was last heard of by this leadership; `None` when not yet: its grace starts with
    /// the leadership.
    fn last_heard(&self, node: &str) -> Option<Timestamp>;

    /// As [`Liveness::last_heard`], for signs of life in the session of Pontoon's agent alone.
    fn last_in_session(&self, _node: &str) -> Option<Timestamp> {
        None
    }

    /// When this leadership began.
    fn leading_since(&self) -> Timestamp;

    /// Since when this leadership has seen its clock run without a step.
    #[doc(hidden)]
    fn clock_steady_since(&self) -> Timestamp {
        self.leading_since()
    }

    /// When this leadership saw a node's object go. `None` when it did not, or has forgotten it.
    fn gone_since(&self, _node: &str) -> Option<Timestamp> {
        None
    }

    /// The other nodes that probe this one and have reached it before, each with its last result.
    fn testimony(&self, _node: &str) -> Vec<(String, Reach)> {
        Vec::new()
    }

    /// How long this leader waits for silent nodes.
    fn timing(&self) -> Timing {
        Timing::STANDARD
    }
}

/// What is to be done, as one atomic transaction.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The writes.
    pub writes: Vec<Intent>,
    /// When to look again even if nothing changes.
    pub requeue: Requeue,
    /// What to tell the user.
    pub events: Vec<EventNote>,
}

impl Plan {
    pub(crate) fn of(writes: impl IntoIterator<Item = Intent>) -> Self {
        Self {
            writes: writes.into_iter().collect(),
            ..Self::default()
        }
    }

    pub(crate) fn create(&mut self, object: impl Serialize) -> Result<(), PlanError> {
        let object = serde_json::to_value(object)?;
        self.writes.push(Intent::Create(object));
        Ok(())
    }

    /// Replaces the whole status of an object.
    pub(crate) fn set_status(
        &mut self,
        base: &Arc<Object>,
        status: impl Serialize,
    ) -> Result<(), PlanError> {
        let mut object = base.value()?;
        object["status"] = serde_json::to_value(status)?;
        self.writes.push(Intent::update_status(base, object));
        Ok(())
    }

    pub(crate) fn set_condition(&mut self, base: &Arc<Object>, condition: Value) {
        let base = base.clone();
        self.writes.push(Intent::Condition { base, condition });
    }

    /// Deletes an object, and says what becomes of its dependents.
    pub(crate) fn delete_with(&mut self, base: &Arc<Object>, propagation: Propagation) {
        let options = Options {
            grace_seconds: None,
            propagation: Some(propagation),
        };
        let base = base.clone();
        self.writes.push(Intent::Delete { base, options });
    }

    /// Looks again after `wait`, or sooner if that is asked already.
    pub(crate) fn look_again(&mut self, wait: Duration) {
        self.requeue = match self.requeue {
            Requeue::After(sooner) if sooner <= wait => Requeue::After(sooner),
            _ => Requeue::After(wait),
        };
    }

    /// Whether so many seconds have passed since `since`. If not, it looks again when they have.
    pub(crate) fn has_waited(&mut self, since: Timestamp, seconds: i64, now: Timestamp) -> bool {
        let left = SignedDuration::from_secs(seconds).saturating_sub(now.duration_since(since));
        if left.is_positive() {
            self.look_again(left.unsigned_abs().min(LONGEST_TIMER));
        }
        !left.is_positive()
    }

    /// Changes an object, apart from its status.
    pub(crate) fn edit(
        &mut self,
        base: &Arc<Object>,
        change: impl FnOnce(&mut Value),
    ) -> Result<(), PlanError> {
        let mut object = base.value()?;
        change(&mut object);
        self.writes.push(Intent::update(base, object));
        Ok(())
    }

    /// Remembers a text about an object or forgets it, and tells clients in a note. The arguments are
    /// those of [`Topic::keep`]: the caller writes `value` if it changed.
    pub(crate) fn remember(
        &mut self,
        view: &View,
        topic: Topic,
        (subject, value): (&Object, &mut Value),
        note: Option<(&str, &str)>,
        now: Timestamp,
    ) {
        let record = memory::remember(view, topic, subject, note.map(|(text, _)| text));
        self.write_record(record);
        self.write_record(topic.keep(view, (subject, value), note, now));
    }

    /// Writes a record or a note, if there is a change.
    pub(crate) fn write_record(&mut self, edit: Option<Edit>) {
        let write = edit.and_then(|edit| match (edit.before, edit.after) {
            (None, after) => after.map(Intent::Create),
            (Some(base), None) => Some(Intent::Remove(base)),
            (Some(base), Some(object)) => Some(Intent::update(&base, object)),
        });
        self.writes.extend(write);
    }

    /// Adds a normal event.
    pub(crate) fn tell(&mut self, about: &Arc<Object>, reason: &str, message: String) {
        self.note(about, EventType::Normal, reason, message);
    }

    /// Adds a warning.
    pub(crate) fn warn(&mut self, about: &Arc<Object>, reason: &str, message: String) {
        self.note(about, EventType::Warning, reason, message);
    }

    /// Adds an event.
    pub(crate) fn note(
        &mut self,
        about: &Arc<Object>,
        kind: EventType,
        reason: &str,
        message: String,
    ) {
        self.events.push(EventNote {
            about: about.clone(),
            kind,
            reason: reason.to_owned(),
            message,
            made: None,
        });
    }

    /// Has what the plan writes, if anything, written only while `base` is as it was: what the plan
    /// went by, and who it is for.
    #[must_use]
    pub(crate) fn only_while(mut self, base: &Arc<Object>) -> Self {
        if !self.writes.is_empty() {
            self.writes.push(Intent::Unchanged(base.clone()));
        }
        self
    }
}

/// When to look at a key again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Requeue {
    /// When something changes.
    #[default]
    OnChange,
    /// At the latest after this long.
    After(Duration),
}

/// One write of a plan.
#[derive(Debug, Clone)]
pub enum Intent {
    /// A new object. `metadata.name`, or `metadata.generateName` for a name chosen at proposal; uid
    /// and times are filled in at proposal, defaults too.
    Create(Value),
    /// A changed object, written only if it is still at `base`'s revision.
    Update {
        /// What it was planned from.
        base: Arc<Object>,
        /// The whole changed object.
        object: Value,
        /// Which part of it counts.
        part: Part,
    },
    /// One condition of an object's status, in the place of the one of its type, done only if the
    /// object is still at `base`'s revision. Nothing else of it changes.
    Condition {
        /// What it was planned from.
        base: Arc<Object>,
        /// The condition, as the status has it.
        condition: Value,
    },
    /// A deletion, done only if it is still at `base`'s revision.
    Delete {
        /// What it was planned from.
        base: Arc<Object>,
        /// Grace and propagation.
        options: Options,
    },
    /// A pod's deletion, told in a condition of it beforehand, done only if it is still at `base`'s
    /// revision.
    Evict {
        /// What it was planned from.
        base: Arc<Object>,
        /// The condition, as the status has it.
        condition: Value,
        /// Grace and propagation.
        options: Options,
    },
    /// Requires that an object has not changed since the plan, without writing it.
    Unchanged(Arc<Object>),
    /// The end of an object that nothing holds any more, done only if it is still at `base`'s
    /// revision. Grace and finalizers are not asked again.
    Remove(Arc<Object>),
    /// A pod's binding to a node: the one change of `spec` that the loop may make.
    Bind {
        /// The pod as it was planned.
        base: Arc<Object>,
        /// The node's name.
        node: String,
    },
}

impl Intent {
    /// Writes an object, apart from its status.
    pub(crate) fn update(base: &Arc<Object>, object: Value) -> Self {
        let (base, part) = (base.clone(), Part::Main);
        Self::Update { base, object, part }
    }

    /// Writes the status that `object` has.
    pub(crate) fn update_status(base: &Arc<Object>, object: Value) -> Self {
        let (base, part) = (base.clone(), Part::Status);
        Self::Update { base, object, part }
    }

    /// Deletes an object with its own grace and propagation.
    pub(crate) fn delete(base: &Arc<Object>) -> Self {
        let (base, options) = (base.clone(), Options::default());
        Self::Delete { base, options }
    }

    /// Evicts a pod with its own grace.
    pub(crate) fn evict(pod: &Arc<Object>, condition: Value) -> Self {
        Self::Evict {
            base: pod.clone(),
            condition,
            options: Options::default(),
        }
    }
}

/// An event for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventNote {
    /// What it is about.
    pub about: Arc<Object>,
    /// `Normal` or `Warning`.
    pub kind: EventType,
    /// One CamelCase word, such as `ScalingReplicaSet`.
    pub reason: String,
    /// A sentence.
    pub message: String,
    /// The write of the plan that makes an object whose name, known only once it is proposed, ends
    /// the message.
    pub made: Option<usize>,
}

/// How an event is meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventType {
    /// All is going as it should.
    Normal,
    /// Somebody should look.
    Warning,
}

impl EventType {
    /// The word in `Event.type`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Normal => "Normal",
            Self::Warning => "Warning",
        }
    }
}

/// A plan could not be made.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// An object in the view does not have its kind's shape.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// What the plan wants to write cannot be written as JSON.
    #[error("cannot encode a planned object")]
    Encode(#[from] serde_json::Error),
    /// The object asks for something impossible; the message is for its author.
    #[error("{0}")]
    Impossible(String),
}
