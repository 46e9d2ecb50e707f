//! A finding while rules put it together.

use crate::{
    Health, Subject,
    command::Command,
    finding::{Finding, Level, Next},
    object::Head,
    wording::{Evidence, State},
};
use jiff::Timestamp;

/// A state, what it rests on, and what to do next.
#[derive(Debug, Clone)]
pub(crate) struct Verdict {
    pub(crate) health: Health,
    pub(crate) level: Option<Level>,
    pub(crate) since: Option<Timestamp>,
    pub(crate) involved: Vec<Subject>,
    failing_backends: Vec<(String, State)>,
    pub(crate) state: State,
    pub(crate) evidence: Vec<Evidence>,
    next: Vec<Next>,
    pub(crate) cause: Option<Subject>,
}

impl Verdict {
    fn new(health: Health, state: State) -> Self {
        Self {
            health,
            level: (health == Health::Ill).then_some(Level::Failing),
            since: None,
            involved: Vec::new(),
            failing_backends: Vec::new(),
            state,
            evidence: Vec::new(),
            next: Vec::new(),
            cause: None,
        }
    }

    pub(crate) fn healthy(state: State) -> Self {
        Self::new(Health::Well, state)
    }

    pub(crate) fn unknown(state: State) -> Self {
        Self::new(Health::Unknown, state)
    }

    pub(crate) fn unhealthy(state: State) -> Self {
        Self::new(Health::Ill, state)
    }

    /// Nothing is known yet.
    pub(crate) fn open() -> Self {
        Self::unknown(State::Exists)
    }

    pub(crate) fn is_unhealthy(&self) -> bool {
        self.health == Health::Ill
    }

    pub(crate) fn fault(self) -> Option<Self> {
        self.is_unhealthy().then_some(self)
    }

    /// Makes it failing. One that is failing already keeps its state.
    pub(crate) fn but(self, state: State) -> Self {
        self.raise(Level::Failing, state)
    }

    /// Gives it this level and state, unless it is as urgent already. A notice keeps the health.
    pub(crate) fn raise(mut self, level: Level, state: State) -> Self {
        if self.level.is_none_or(|own| level < own) {
            (self.level, self.state) = (Some(level), state);
            if level != Level::Notice {
                self.health = Health::Ill;
            }
        }
        self
    }

    /// Says when it began. The first time that is given stays.
    pub(crate) fn began(mut self, time: impl Into<Option<Timestamp>>) -> Self {
        self.since = self.since.or(time.into());
        self
    }

    /// Names an object that the evidence points at. A change of it may be the cause.
    pub(crate) fn involving(mut self, object: Subject) -> Self {
        if !self.involved.contains(&object) {
            self.involved.push(object);
        }
        self
    }

    /// Notes that a route fails at one Service, given as `namespace/name`.
    pub(crate) fn failing_at(mut self, service: &str, state: State) -> Self {
        self.failing_backends.push((service.to_owned(), state));
        self
    }

    /// Notes that what a route fails at so far, if anything, concerns all its backends.
    pub(crate) fn for_all_backends(self) -> Self {
        if self.level != Some(Level::Failing) {
            return self;
        }
        let state = self.state.clone();
        self.failing_at("", state)
    }

    pub(crate) fn because(mut self, evidence: impl Into<Option<Evidence>>) -> Self {
        let new = evidence.into().filter(|it| !self.evidence.contains(it));
        self.evidence.extend(new);
        self
    }

    /// Adds the words of a node or a controller, if there are any.
    pub(crate) fn quoting(self, message: &str) -> Self {
        let message = message.trim();
        self.because((!message.is_empty()).then(|| Evidence::message(message)))
    }

    /// Adds the verdict on another object, in short.
    pub(crate) fn citing(self, other: &Head, own: &Self) -> Self {
        let reason = own.evidence.first().cloned().map(Box::new);
        self.because(Evidence::related(
            other.subject(),
            own.state.clone(),
            reason,
        ))
    }

    pub(crate) fn next(self, command: impl Into<Option<Command>>) -> Self {
        self.step(command.into().map(Next::Command))
    }

    /// Adds what a node or a server advises, if anything.
    pub(crate) fn advising(self, advice: &str) -> Self {
        self.step(match crate::command::parse(advice) {
            Some(command) => Some(Next::Command(command)),
            None => (!advice.is_empty()).then(|| Next::Advice(advice.to_owned())),
        })
    }

    /// Suggests `why` for another object.
    pub(crate) fn see(self, other: &Head) -> Self {
        self.next(other.verb("why"))
    }

    /// Names the object whose fault this is. The first one stays.
    pub(crate) fn caused_by(mut self, object: &Head) -> Self {
        self.cause.get_or_insert_with(|| object.subject());
        self
    }

    /// The same, unless it has a fault of its own.
    pub(crate) fn or_caused_by(self, object: &Head) -> Self {
        match self.is_unhealthy() {
            true => self,
            false => self.caused_by(object),
        }
    }

    pub(crate) fn about(self, subject: Subject) -> Finding {
        Finding {
            subject,
            health: self.health,
            level: self.level,
            acknowledged: None,
            since: self.since,
            sites: Vec::new(),
            failing_backends: self.failing_backends,
            involved: self.involved,
            state: self.state,
            evidence: self.evidence,
            warnings: Vec::new(),
            next: self.next,
            unchecked: [].into(),
            cause: self.cause,
            workload: None,
            similar_pods: 0,
            is_on_trial: false,
        }
    }

    fn step(mut self, next: Option<Next>) -> Self {
        self.next.extend(next.filter(|it| !self.next.contains(it)));
        self
    }
}
