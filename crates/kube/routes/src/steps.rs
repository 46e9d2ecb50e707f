//! What a rule does with a request.
//!
//! A node that cannot read a site keeps the one before it, which may lack a restriction. So each step
//! has a [`Filter`] that stands in for it, and that filter answers 403 if the step protects something.
//! A node that does not know all steps of a rule uses the stand-ins (ADR 36).
//!
//! To add a step, add a variant, choose its stand-in, and give it an arm in the gateway's `Filter`.

mod authentication;
mod password;
mod template;

pub use authentication::{BasicAuth, ForwardAuth};
pub use password::Password;
pub use template::{Part, Template};

use crate::{Certificate, Filter, Headers, Target};
use serde::{Deserialize, Serialize};

/// One thing that a rule does with a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub enum Step {
    /// What every gateway can do.
    Filter(Filter),
    /// Answers with a redirect.
    Redirect {
        /// Such as 301.
        status: u16,
        /// The whole location.
        location: Template,
        /// Whether the query of the request is appended.
        keeps_query: bool,
    },
    /// Reads a body of unknown length first, so that the pod gets a `Content-Length`.
    BufferBody,
    /// How pods that speak TLS are greeted.
    PodTls(PodTls),
    /// The same for the pods of one backend.
    BackendTls(Target, PodTls),
    /// Redirects if the expression is found in the URL and its replacement changes that.
    ReplaceUrl {
        /// The expression.
        pattern: String,
        /// With groups such as `${1}`.
        replacement: String,
        /// 301 instead of 302. Other methods than `GET` get 308 instead of 307.
        permanent: bool,
    },
    /// Changes the path where the expression is found in it.
    ReplacePath {
        /// The expression.
        pattern: String,
        /// With groups such as `${1}`.
        replacement: String,
    },
    /// Moves the first of these that the path begins with into `X-Forwarded-Prefix`.
    StripPrefix(Vec<String>),
    /// Refuses a client address that sends too much.
    Limit(Limit),
    /// Asks for a password.
    BasicAuth(BasicAuth),
    /// Asks another server.
    ForwardAuth(Box<ForwardAuth>),
}

/// TLS from the gateway to a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct PodTls {
    /// The name of the pod's server.
    pub name: Option<String>,
    /// Whether the pod is told that name.
    pub sends_name: bool,
    /// PEM. With it, the pod must show a certificate for `name` from one of these authorities.
    pub roots: Option<String>,
    /// If there are any, the certificate must be for one of these instead of `name`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub alt_names: Vec<String>,
    /// What the gateway shows to a pod that asks.
    pub certificate: Option<Certificate>,
}

/// What one client address may send to all paths of an Ingress, at one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Limit {
    /// The requests that may come at once.
    pub at_once: u32,
    /// The time after which there is room for one more. `None` is the end of an earlier one.
    pub interval_micros: Option<u64>,
    /// The status for further requests.
    pub status: u16,
    /// Clients in these ranges have no limit.
    pub exempt: Vec<String>,
}

impl Step {
    fn stand_in(&self) -> Filter {
        match self {
            Self::Filter(filter) => filter.clone(),
            Self::Redirect { .. }
            | Self::BufferBody
            | Self::Limit(_)
            | Self::PodTls(PodTls { roots: None, .. }) => {
                Filter::RequestHeaders(Headers::default())
            }
            Self::BackendTls(..) => Filter::Respond(500),
            _ => Filter::Respond(403),
        }
    }
}

/// A filter for each step, and by position the steps for which that filter only stands in.
pub(crate) fn split(steps: &[Step]) -> (Vec<Filter>, Vec<(usize, &Step)>) {
    let placed = steps.iter().enumerate();
    let placed = placed.filter(|(_, step)| !matches!(step, Step::Filter(_)));
    (steps.iter().map(Step::stand_in).collect(), placed.collect())
}

/// Puts each step in the place of its stand-in.
pub(crate) fn replace_stand_ins(steps: &mut [Step], placed: Vec<(usize, Step)>) {
    for (position, step) in placed {
        if let Some(stand_in) = steps.get_mut(position) {
            *stand_in = step;
        }
    }
}
