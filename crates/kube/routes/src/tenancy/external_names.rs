//! Where an Ingress may lead through an ExternalName service.
//!
//! Network policies see the gateway as one peer, whoever wrote the route. So a name may not lead to
//! pods that keep the Ingress's own namespace out. Servers judge the names of services. Only nodes
//! know what other names resolve to, and they resolve none without a [`Permit`].

use super::TenancyError;
use crate::Target;
use crate::compile::Compiler;
use crate::object::{Kind, Name};
use crate::store::Object;
use pontoon_types::internal::suggest;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// The topic of a node's session that carries the permits, each under its [`Permit::key`].
pub const EXTERNAL_NAMES_TOPIC: &str = "external-names";

/// The topic has this key once the rules are in force.
pub const EXTERNAL_NAMES_ENFORCED: &str = "enforced";

/// On a Namespace, from an administrator. `anywhere` lifts the rule, and `checked` ends its excuses.
pub const EXTERNAL_NAMES_LABEL: &str = "pontoon/external-names";

/// A node may resolve the name of one ExternalName service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Permit {
    /// The name that was judged.
    pub name: String,
    /// Whether it may resolve to addresses of pods, services and nodes.
    pub inside: bool,
}

/// An ExternalName that names a service of another namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Alias {
    /// The namespace of the Ingress.
    pub from: String,
    /// The namespace of the service.
    pub namespace: String,
    /// Its name.
    pub service: String,
    /// Its port.
    pub port: u16,
}

impl Permit {
    /// Its key in the topic.
    #[must_use]
    pub fn key(target: &Target) -> String {
        format!("{}/{}/{}", target.namespace, target.service, target.port)
    }
}

impl Compiler<'_> {
    /// Judges the backend of an Ingress, and gives it a permit if it is an ExternalName service.
    pub(crate) fn check_external_name(
        &mut self,
        by: &Name,
        target: &Target,
    ) -> Result<(), TenancyError> {
        let Some((name, port)) = self.external_name(target) else {
            return Ok(());
        };
        let from = &target.namespace;
        let namespace = (self.reader).one::<Object<IgnoredAny>>(Kind::Namespace, "", from);
        let label =
            (namespace.as_ref()).and_then(|it| it.metadata.labels.get(EXTERNAL_NAMES_LABEL));
        let label = label.map(String::as_str);
        let command = |value: &str| {
            format!(
                "`{command}`",
                command = suggest!(
                    "kubectl label namespace {} {}={}",
                    from,
                    EXTERNAL_NAMES_LABEL,
                    value
                )
            )
        };
        let subject = format!("service {}", target.service);
        let mut is_allowed = |what: String| match label {
            Some(value) => value == "anywhere",
            None => (self.tenancy.excuses).cover(by, &subject, &format!("{port} {name}"), || what),
        };
        let inside = match name.split('.').collect::<Vec<_>>()[..] {
            [_, namespace, "svc", ..] if namespace == from => false,
            [service, namespace, "svc", ..] => {
                let alias = Alias {
                    from: from.clone(),
                    namespace: namespace.to_owned(),
                    service: service.to_owned(),
                    port,
                };
                if let Some(policy) = self.reader.isolation(alias) {
                    let objection = TenancyError::Isolated {
                        from: from.clone(),
                        alias: target.service.clone(),
                        namespace: namespace.to_owned(),
                        service: service.to_owned(),
                        policy,
                    };
                    if !is_allowed(format!("is served, but {objection}")) {
                        return Err(objection);
                    }
                }
                label == Some("anywhere")
            }
            _ => is_allowed(format!(
                "follows the externalName {name} also to pods, services and nodes: end that with {}, or allow it with {}",
                command("checked"),
                command("anywhere")
            )),
        };
        let permits = &mut self.tenancy.permits;
        let permit = permits.entry(target.clone());
        permit.or_insert(Permit { name, inside }).inside |= inside;
        Ok(())
    }
}
