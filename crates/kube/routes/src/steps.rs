//! What a rule does beyond its [`Filter`]s, in a form that nodes of every version read.
//!
//! A node that cannot read a site keeps the one before it, which may lack a restriction. So the
//! table keeps its form. Each step has a filter that stands in for it, and that filter answers 403
//! if the step protects something. The steps travel in a backend with the weight 0, which gateways
//! leave out. A gateway that does not know all steps of a rule uses the stand-ins (ADR 36).
//!
//! To add a step, add a variant, choose its stand-in, and give it an arm in the gateway's `Filter`.

mod authentication;
mod password;
mod template;

pub use authentication::{BasicAuth, ForwardAuth};
pub use password::Password;
pub use template::{Part, Template};

use crate::{Backend, Certificate, Filter, Headers, Rule, Target};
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

impl Rule {
    /// Replaces the filters. Call it once, when the backends are complete.
    pub fn set_steps(&mut self, steps: &[Step]) {
        self.filters = steps.iter().map(Step::stand_in).collect();
        let carried = steps.iter().enumerate();
        let carried = Vec::from_iter(carried.filter(|(_, step)| !matches!(step, Step::Filter(_))));
        if carried.is_empty() {
            return;
        }
        let json = serde_json::to_string(&carried).expect("plain data can always be written");
        // No route can give this filter to a backend with the weight 0.
        self.backends.push(Backend {
            filters: vec![Filter::DenySources(vec![json])],
            ..Backend::default()
        });
        // Nodes follow the endpoints of every backend.
        for step in steps {
            if let Step::ForwardAuth(auth) = step {
                self.backends.push(Backend {
                    target: auth.server.clone(),
                    ..Backend::default()
                });
            }
        }
    }

    /// Takes the filters out, and puts each step in the place of its stand-in.
    pub fn take_steps(&mut self) -> Vec<Step> {
        let mut steps: Vec<Step> = self.filters.drain(..).map(Step::Filter).collect();
        let carried = self.backends.iter().find_map(|it| match &it.filters[..] {
            [Filter::DenySources(texts)] if it.weight == 0 => {
                serde_json::from_str::<Vec<(usize, Step)>>(texts.first()?).ok()
            }
            _ => None,
        });
        for (position, step) in carried.into_iter().flatten() {
            if let Some(stand_in) = steps.get_mut(position) {
                *stand_in = step;
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_rule_with_an_unknown_step_or_field_keeps_its_stand_ins() {
        let verified = Step::PodTls(PodTls {
            roots: Some("PEM".into()),
            ..PodTls::default()
        });
        let steps = [Step::Filter(Filter::RewriteHost("a".into())), verified];
        let mut rule = Rule::default();
        rule.set_steps(&steps);
        let json = serde_json::to_string(&rule).unwrap();
        let read = |json: &str| serde_json::from_str::<Rule>(json).unwrap().take_steps();
        assert_eq!(read(&json), steps);
        for known in ["PodTls", "sends_name"] {
            let closed = [steps[0].clone(), Step::Filter(Filter::Respond(403))];
            assert_eq!(read(&json.replace(known, "later")), closed);
        }
    }
}
