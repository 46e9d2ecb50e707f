//! A finding while it is put together, and the phrases that all kinds share.

use crate::{Health, Subject, fields};
use serde_json::Value;

/// How a headline begins that calls its subject well.
pub(crate) const WELL: &str = "is well: ";

/// One sentence, what it rests on, and what to type next.
#[derive(Debug, Clone)]
pub(crate) struct Story {
    pub(crate) health: Health,
    pub(crate) headline: String,
    pub(crate) because: Vec<String>,
    pub(crate) next: Vec<String>,
    pub(crate) cause: Option<Subject>,
}

impl Story {
    pub(crate) fn ill(headline: impl Into<String>) -> Self {
        Self {
            health: Health::Ill,
            headline: headline.into(),
            because: Vec::new(),
            next: Vec::new(),
            cause: None,
        }
    }

    pub(crate) fn well(headline: impl Into<String>) -> Self {
        Self {
            health: Health::Well,
            ..Self::ill(headline)
        }
    }

    pub(crate) fn unknown(headline: impl Into<String>) -> Self {
        Self {
            health: Health::Unknown,
            ..Self::ill(headline)
        }
    }

    pub(crate) fn is_ill(&self) -> bool {
        self.health == Health::Ill
    }

    /// Makes it ill. A story that is ill already keeps its headline.
    pub(crate) fn but(mut self, headline: impl Into<String>) -> Self {
        if !self.is_ill() {
            (self.health, self.headline) = (Health::Ill, headline.into());
        }
        self
    }

    pub(crate) fn because(mut self, reason: impl Into<String>) -> Self {
        let reason = reason.into().trim().to_owned();
        if !reason.is_empty() && !self.because.contains(&reason) {
            self.because.push(reason);
        }
        self
    }

    pub(crate) fn next(mut self, command: impl Into<String>) -> Self {
        let command = command.into();
        if !command.is_empty() && !self.next.contains(&command) {
            self.next.push(command);
        }
        self
    }

    /// Names the object whose fault this is. The first one stays.
    pub(crate) fn caused_by(mut self, object: &Value) -> Self {
        self.cause.get_or_insert_with(|| Subject::of(object));
        self
    }

    /// The headline and its first reason, for the story of another object.
    pub(crate) fn in_short(&self) -> String {
        match self.because.first() {
            Some(reason) => format!("{} {reason}", self.headline),
            None => self.headline.clone(),
        }
    }
}

/// `pontoon` with these words, in the namespace of an object.
pub(crate) fn command(object: &Value, words: impl AsRef<str>) -> String {
    match fields::namespace(object) {
        "" => format!("pontoon {}", words.as_ref()),
        namespace => format!("pontoon {} -n {namespace}", words.as_ref()),
    }
}

/// A verb for one object, such as `pontoon why pod/web -n shop`.
pub(crate) fn verb(verb: &str, object: &Value) -> String {
    let mut kind = fields::text(object, "/kind").to_lowercase();
    if let ("", Some((group, _))) = (
        fields::built_in_kind(object),
        fields::text(object, "/apiVersion").split_once('/'),
    ) {
        kind = format!("{kind}.{group}");
    }
    command(object, format!("{verb} {kind}/{}", fields::name(object)))
}

/// A condition's message, or else its reason.
pub(crate) fn said(condition: &Value) -> &str {
    ["/message", "/reason"]
        .into_iter()
        .map(|pointer| fields::text(condition, pointer))
        .find(|text| !text.is_empty())
        .unwrap_or("no reason is given")
}

/// `1 pod is` or `3 pods are`.
pub(crate) fn counted(number: impl ToString, one: &str, many: &str) -> String {
    let number = number.to_string();
    format!("{number} {}", if number == "1" { one } else { many })
}

/// The condition of this type, if it is true.
pub(crate) fn holds<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    fields::condition(object, kind).filter(|condition| condition["status"] == "True")
}

pub(crate) fn is_deleted(object: &Value) -> bool {
    !fields::text(object, "/metadata/deletionTimestamp").is_empty()
}
