//! The annotation by which pods start after other workloads.

use crate::Resource as _;
use crate::validation::format::dns_subdomain;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Service;
use std::fmt;

/// Objects that one start order names. Each is judged whenever a workload beside a waiting pod changes.
const DEPENDENCIES: usize = 64;

/// On a pod, a pod template or a workload: a comma-separated list of `KIND/NAME[=CONDITION]`.
pub const START_AFTER: &str = "pontoon/start-after";

/// The scheduling gate of a pod that waits. Such a pod also has this label, with the value `true`.
pub const GATE: &str = "pontoon/start-order";

const KINDS: [(&str, &str); 5] = [
    ("deployment", Deployment::RESOURCE),
    ("statefulset", StatefulSet::RESOURCE),
    ("daemonset", DaemonSet::RESOURCE),
    ("job", Job::RESOURCE),
    ("service", Service::RESOURCE),
];

/// What a dependency must have reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Condition {
    /// A pod of its present template runs.
    Started,
    /// A pod of its present template is ready.
    Ready,
    /// The Job has succeeded.
    Completed,
}

/// An object in the pod's namespace that the pod waits for. It is displayed as `KIND/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Dependency {
    kind: &'static str,
    /// Such as `deployments.apps`.
    pub resource: &'static str,
    /// Its name.
    pub name: String,
    /// What it must have reached.
    pub condition: Condition,
}

/// Reads the value of [`START_AFTER`].
///
/// # Errors
/// What is wrong, for the author.
pub fn parse(text: &str) -> Result<Vec<Dependency>, String> {
    let items = text.split(',').map(str::trim).filter(|it| !it.is_empty());
    if items.clone().count() > DEPENDENCIES {
        return Err(format!("may name at most {DEPENDENCIES} objects"));
    }
    items
        .map(|item| Dependency::parse(item).map_err(|why| format!("{item:?}: {why}")))
        .collect()
}

impl Dependency {
    /// Reads `KIND/NAME[=CONDITION]`.
    ///
    /// # Errors
    /// What is wrong, for the author.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (kind, rest) = text
            .split_once('/')
            .ok_or("must be KIND/NAME or KIND/NAME=CONDITION, such as deployment/db")?;
        let (kind, resource) = KINDS
            .into_iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(kind))
            .ok_or("the kind must be deployment, statefulset, daemonset, job or service")?;
        let is_job = resource == Job::RESOURCE;
        let default = if is_job { "completed" } else { "ready" };
        let (name, condition) = rest.split_once('=').unwrap_or((rest, default));
        if !dns_subdomain(name).is_empty() {
            return Err("must name one object of the same namespace; separate several by commas");
        }
        let condition = match condition {
            "started" => Condition::Started,
            "ready" => Condition::Ready,
            "completed" if is_job => Condition::Completed,
            "completed" => return Err("only a job completes; use started or ready"),
            _ => return Err("the condition must be started, ready or completed"),
        };
        Ok(Self {
            kind,
            resource,
            name: name.to_owned(),
            condition,
        })
    }
}

impl fmt::Display for Dependency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_its_default_and_a_mistake_is_named() {
        let all = parse("Deployment/db,\n job/migrate, service/cache=started,");
        assert_eq!(
            all.map(|all| Vec::from_iter(all.iter().map(|it| it.condition))),
            Ok(vec![
                Condition::Ready,
                Condition::Completed,
                Condition::Started
            ])
        );
        for (text, part) in [
            ("db", "KIND/NAME"),
            ("deploy/db", "the kind"),
            ("job/", "one object"),
            ("job/a job/b", "commas"),
            ("service/db=healthy", "the condition"),
            ("deployment/db=completed", "only a job"),
        ] {
            assert!(parse(text).is_err_and(|why| why.contains(part)), "{text}");
        }
    }
}
