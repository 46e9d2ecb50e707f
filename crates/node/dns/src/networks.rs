//! Docker's names: which Services a name stands for depends on the networks of the pod that asks. Pure.
//!
//! A name of the pod's own namespace hides the same name of other namespaces.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_types::internal::container_dns::{
    self, ALL_PROJECTS, HOME_NAMESPACE, LINKS, NAMES, NETWORK_PREFIX, SERVERS, SERVICE_LABEL,
    SPELLING_PREFIX, THIS_NAMESPACE,
};
use pontoon_types::internal::scratch::is_scratch;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

/// A Service's namespace and name.
pub(crate) type ServiceKey = (String, String);

/// The networks of a pod or a Service, and its names in them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Membership {
    pub(crate) namespace: String,
    /// The scope of each network.
    networks: BTreeMap<String, String>,
    spellings: BTreeMap<String, String>,
    names: Vec<(String, Option<String>)>,
    crosses_namespaces: bool,
}

/// A pod that resolves names as a container of Docker does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkPod {
    pub(crate) ip: IpAddr,
    pub(crate) membership: Membership,
    pub(crate) service: Option<String>,
    pub(crate) links: BTreeMap<String, String>,
    pub(crate) servers: Vec<IpAddr>,
}

/// The Services that have names in networks.
#[derive(Debug, Default)]
pub(crate) struct NetworkNames {
    services: HashMap<ServiceKey, Membership>,
    by_name: HashMap<String, BTreeSet<ServiceKey>>,
}

fn annotation<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(key).map(String::as_str)
}

impl Membership {
    fn read(metadata: &ObjectMeta) -> Option<Self> {
        let names = container_dns::names(annotation(metadata, NAMES)?).ok()?;
        let namespace = metadata.namespace.clone()?;
        let labels = |prefix: &str| -> BTreeMap<String, String> {
            let all = metadata.labels.iter().flatten();
            all.filter_map(|(key, value)| {
                Some((key.strip_prefix(prefix)?.to_owned(), value.clone()))
            })
            .collect()
        };
        Some(Self {
            crosses_namespaces: !is_scratch(&namespace),
            namespace,
            networks: labels(NETWORK_PREFIX),
            spellings: labels(SPELLING_PREFIX),
            names,
        })
    }

    pub(crate) fn of_service(metadata: &ObjectMeta) -> Option<Self> {
        let mut own = Self::read(metadata)?;
        own.crosses_namespaces &=
            annotation(metadata, HOME_NAMESPACE) == Some(own.namespace.as_str());
        Some(own)
    }

    fn shares(&self, network: &str, other: &Self) -> bool {
        let (Some(own), Some(theirs)) = (self.networks.get(network), other.networks.get(network))
        else {
            return false;
        };
        let spellings = self
            .spellings
            .get(network)
            .zip(other.spellings.get(network));
        if spellings.is_some_and(|(a, b)| a != b) {
            return false;
        }
        if self.namespace == other.namespace {
            let is_open = |scope: &str| scope == ALL_PROJECTS || scope == THIS_NAMESPACE;
            return own == theirs || (is_open(own) && is_open(theirs));
        }
        self.crosses_namespaces && other.crosses_namespaces && own == ALL_PROJECTS && own == theirs
    }

    /// This member in only one network. A project's own name for a network does not count, so
    /// `db.default` stays a Service of the namespace `default`.
    pub(crate) fn only_in(&self, network: &str) -> Option<Self> {
        let scope = self.networks.get(network)?;
        (scope == ALL_PROJECTS || scope == THIS_NAMESPACE).then(|| Self {
            networks: [(network.to_owned(), scope.clone())].into(),
            ..self.clone()
        })
    }

    fn shows(&self, name: &str, client: &Self) -> bool {
        let mut entries = self.names.iter().filter(|it| it.0 == name);
        entries.any(|(_, network)| match network {
            Some(network) => self.shares(network, client),
            None => self.networks.keys().any(|it| self.shares(it, client)),
        })
    }
}

impl NetworkPod {
    /// `None` for a pod that resolves names as in Kubernetes.
    #[must_use]
    pub fn read(metadata: &ObjectMeta, ip: IpAddr) -> Option<Self> {
        let text = |key: &str| annotation(metadata, key).unwrap_or_default();
        let labels = metadata.labels.as_ref();
        Some(Self {
            ip,
            membership: Membership::read(metadata)?,
            service: labels.and_then(|it| it.get(SERVICE_LABEL)).cloned(),
            links: BTreeMap::from_iter(container_dns::links(text(LINKS)).ok()?),
            servers: container_dns::servers(text(SERVERS)).ok()?,
        })
    }

    /// A one-off pod has the annotations of a service, and is not behind it.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.service.is_some() && self.membership.names.iter().any(|it| it.0 == name)
    }
}

impl NetworkNames {
    pub(crate) fn set(&mut self, key: ServiceKey, membership: Option<Membership>) {
        for (name, _) in self
            .services
            .remove(&key)
            .into_iter()
            .flat_map(|it| it.names)
        {
            if let Some(holders) = self.by_name.get_mut(&name) {
                holders.remove(&key);
                if holders.is_empty() {
                    self.by_name.remove(&name);
                }
            }
        }
        if let Some(membership) = membership {
            for (name, _) in &membership.names {
                self.by_name
                    .entry(name.clone())
                    .or_default()
                    .insert(key.clone());
            }
            self.services.insert(key, membership);
        }
    }

    pub(crate) fn contains(&self, key: &ServiceKey) -> bool {
        self.services.contains_key(key)
    }

    /// Cost: the number of Services with this name.
    pub(crate) fn find(&self, name: &str, client: &Membership) -> Vec<&ServiceKey> {
        let holders = self.by_name.get(name).into_iter().flatten();
        let (own, others): (Vec<&ServiceKey>, Vec<&ServiceKey>) = holders
            .filter(|key| self.services[*key].shows(name, client))
            .partition(|key| key.0 == client.namespace);
        if own.is_empty() { others } else { own }
    }
}
