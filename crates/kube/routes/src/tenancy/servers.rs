//! Where an Ingress may have its requests authenticated.
//!
//! The rule is that of ExternalName services, without excuses. A name is not looked up in the
//! gateway's table just because some namespace has claimed it: that namespace would then decide who
//! gets in. The name must be the Ingress's own, or DNS must lead it to the gateway.

use super::{Alias, Author, EXTERNAL_NAMES_LABEL, Permit};
use crate::Target;
use crate::compile::Compiler;
use crate::object::{Kind, Name};
use crate::services::{BackendError, PortName};
use crate::sites::SiteAddress;
use crate::steps::ForwardAuth;
use crate::store::Object;
use pontoon_types::internal::suggest;
use serde::de::IgnoredAny;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// Why an Ingress may not ask an authentication server.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServerError {
    #[error(transparent)]
    Backend(#[from] BackendError),
    #[error("Service {namespace}/{name} is a second ExternalName")]
    SecondAlias { namespace: String, name: String },
    #[error(
        "NetworkPolicy {policy} keeps namespace {from} from the authentication server {namespace}/{name}: admit all pods of that namespace in a policy, or have an administrator run `{command}`",
        command = suggest!("kubectl label namespace {} {}=anywhere", from, EXTERNAL_NAMES_LABEL)
    )]
    Isolated {
        policy: String,
        from: String,
        namespace: String,
        name: String,
    },
    #[error("the authentication server {host} is a loopback or link-local address")]
    PrivateAddress { host: String },
    #[error("name the authentication server as {host}.NAMESPACE.svc")]
    ShortName { host: String },
}

/// The namespace and the host of each rule of the Ingresses that are served.
pub(crate) type OwnHosts = BTreeSet<(String, String)>;

impl Compiler<'_> {
    /// The [`ForwardAuth::server`] for the URL in `auth`.
    pub(crate) fn authentication_server(
        &mut self,
        by: &Name,
        auth: &ForwardAuth,
        own_hosts: &OwnHosts,
    ) -> Result<Option<Target>, ServerError> {
        let Some(host) = &auth.host else {
            return Ok(None);
        };
        let port = auth
            .port
            .unwrap_or(if auth.tls == Some(true) { 443 } else { 80 });
        let from = &by.namespace;
        if let Some((namespace, name)) = self.service_named(host) {
            let wanted = crate::services::backend(namespace, name, port.to_string()).target;
            return match wanted.and_then(|it| self.external_name(&it)) {
                Some((alias, _)) => self.follow_alias(from, alias.trim_end_matches('.'), port),
                None => self.reach_service(from, namespace, name, port),
            }
            .map(Some);
        }
        let place = SiteAddress::shared(port, host);
        if matches!(port, 80 | 443)
            && own_hosts.contains(&(from.clone(), host.clone()))
            && (self
                .tenancy
                .check(&Author::of(by), &place, || "authentication".to_owned()))
            .is_ok()
        {
            return Ok(None);
        }
        self.reach_host(from, host, port).map(Some)
    }

    fn follow_alias(&mut self, from: &str, alias: &str, port: u16) -> Result<Target, ServerError> {
        match self.service_named(alias) {
            Some((namespace, name)) => self.reach_service(from, namespace, name, port),
            None => self.reach_host(from, alias, port),
        }
    }

    /// Namespace and name of the service that a pod would find under this host name.
    fn service_named<'h>(&mut self, host: &'h str) -> Option<(&'h str, &'h str)> {
        match host.split('.').collect::<Vec<_>>()[..] {
            [name, namespace, "svc", ..] => Some((namespace, name)),
            [name, namespace] => {
                let found = self
                    .reader
                    .one::<IgnoredAny>(Kind::Namespace, "", namespace);
                found.map(|_| (namespace, name))
            }
            _ => None,
        }
    }

    fn reach_service(
        &mut self,
        from: &str,
        namespace: &str,
        name: &str,
        port: u16,
    ) -> Result<Target, ServerError> {
        let wanted = PortName {
            name: String::new(),
            number: port,
        };
        let target = self
            .backend(Kind::Ingress, namespace, name, &wanted)?
            .target;
        let target = target.filter(|it| self.external_name(it).is_none());
        let target = target.ok_or_else(|| ServerError::SecondAlias {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })?;
        let alias = Alias {
            from: from.to_owned(),
            namespace: namespace.to_owned(),
            service: name.to_owned(),
            port,
        };
        if namespace != from
            && !self.may_reach_all(from)
            && let Some(policy) = self.reader.isolation(alias)
        {
            return Err(ServerError::Isolated {
                policy,
                from: from.to_owned(),
                namespace: namespace.to_owned(),
                name: name.to_owned(),
            });
        }
        Ok(target)
    }

    /// Nodes check the addresses of the name. What is plainly wrong is told here, to the author.
    fn reach_host(&mut self, from: &str, host: &str, port: u16) -> Result<Target, ServerError> {
        let is_private =
            |it: Ipv4Addr| it.is_loopback() || it.is_unspecified() || it.is_link_local();
        if host == "localhost" || host.parse().is_ok_and(is_private) {
            return Err(ServerError::PrivateAddress {
                host: host.to_owned(),
            });
        }
        if !host.contains('.') {
            return Err(ServerError::ShortName {
                host: host.to_owned(),
            });
        }
        let target = Target::of_host(from, host, port);
        let permit = Permit {
            name: host.to_owned(),
            inside: self.may_reach_all(from),
        };
        self.tenancy.permits.insert(target.clone(), permit);
        Ok(target)
    }

    fn may_reach_all(&mut self, namespace: &str) -> bool {
        let found = (self.reader).one::<Object<IgnoredAny>>(Kind::Namespace, "", namespace);
        found.is_some_and(|it| {
            (it.metadata.labels.get(EXTERNAL_NAMES_LABEL)).is_some_and(|it| it == "anywhere")
        })
    }
}
