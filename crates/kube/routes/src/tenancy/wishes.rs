//! The host names that objects ask for. The class does not matter for a name: an object of another
//! controller has it too, and may order certificates.

use super::{Author, Claim, SHARE_ANNOTATION, names};
use crate::limits::WISHES;
use crate::object::{Kind, Name};
use crate::store::{Metadata, Reader};
use crate::{Store, gateway, ingress};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// With one of these annotations an object asks Pontoon or cert-manager for certificates.
const ORDERS: [&str; 4] = [
    "acme.pontoon/authority",
    "kubernetes.io/tls-acme",
    "cert-manager.io/cluster-issuer",
    "cert-manager.io/issuer",
];

/// One host name that one object asks for.
pub struct Wish {
    pub(super) by: Author,
    pub(super) claim: String,
    /// Whether it also orders a certificate for the name.
    pub(super) certified: bool,
    pub(super) origin: Arc<Origin>,
}

/// What all wishes of an object have in common.
pub(super) struct Origin {
    pub(super) created: String,
    pub(super) revision: u64,
    pub(super) shares: BTreeSet<String>,
    orders: bool,
}

/// Wishes while they are collected.
#[derive(Default)]
pub(crate) struct Wishes {
    pub(super) list: Vec<Wish>,
    pub(super) uids: BTreeMap<Name, String>,
    /// By the claim on a whole port: the namespaces whose listeners serve hosts there.
    port_users: BTreeMap<String, BTreeSet<String>>,
}

/// Collects the wishes of one object.
pub(crate) struct Asker<'a> {
    list: &'a mut Vec<Wish>,
    origin: Arc<Origin>,
    seen: BTreeSet<(String, String, bool)>,
}

pub(super) fn all(reader: &mut Reader<'_>) -> Wishes {
    let mut wishes = Wishes::default();
    gateway::wishes::of_all(reader, &mut wishes);
    ingress::wishes::of_all(reader, &mut wishes);
    wishes
}

impl Wish {
    /// The wishes of an Ingress, a Gateway, a ListenerSet or a route that is being written.
    #[must_use]
    pub fn of(store: &dyn Store, kind: Kind, object: &Value) -> Vec<Self> {
        let (mut reader, mut wishes) = (Reader::new(store, None), Wishes::default());
        match kind {
            Kind::Ingress => ingress::wishes::of_value(&mut reader, object, &mut wishes),
            _ => gateway::wishes::of_value(&mut reader, kind, object, &mut wishes),
        }
        wishes.list
    }

    /// The namespace that would get the name.
    #[must_use]
    pub fn namespace(&self) -> &str {
        self.by.claimant(&self.claim)
    }

    /// A record that can stand against the wish has one of these texts and a namespace as its name.
    pub fn rivals(&self) -> impl Iterator<Item = String> {
        let all = std::iter::once(self.claim.clone()).chain(names::covering(&self.claim));
        all.map(|name| Claim::prefix(&name))
    }
}

impl Wishes {
    /// Notes a listener for HTTP or TLS.
    pub(crate) fn share_port(&mut self, namespace: &str, claim: String) {
        let users = self.port_users.entry(claim).or_default();
        users.insert(namespace.to_owned());
    }

    /// Where others serve hosts, only who had the whole port before them may ask for it.
    pub(super) fn drop_late_ports(&mut self, stored: &[&Claim]) {
        self.list.retain(|wish| {
            let mut users = self.port_users.get(&wish.claim).into_iter().flatten();
            users.all(|user| user == wish.namespace())
                || stored
                    .iter()
                    .any(|it| it.name == wish.claim && it.namespace == wish.namespace())
        });
    }

    pub(crate) fn asker(&mut self, name: &Name, metadata: &Metadata) -> Asker<'_> {
        self.uids.insert(name.clone(), metadata.uid.clone());
        let shares = names::list(metadata.annotation(SHARE_ANNOTATION).unwrap_or_default());
        let origin = Origin {
            created: metadata.creation_timestamp.clone(),
            revision: metadata.resource_version.parse().unwrap_or(0),
            shares: shares.map(str::to_owned).collect(),
            orders: ORDERS.iter().any(|key| metadata.annotation(key).is_some()),
        };
        Asker {
            list: &mut self.list,
            origin: Arc::new(origin),
            seen: BTreeSet::new(),
        }
    }
}

impl Asker<'_> {
    /// Asks for the requests to a host. The port matters only without a name.
    pub(crate) fn serve(&mut self, by: &Author, host: &str, port: u16) {
        let claim = names::claim_of(host, port);
        let deep = names::deep(&claim).filter(|_| by.name.kind != Kind::Ingress);
        for claim in std::iter::once(claim).chain(deep) {
            self.add(by, claim, false);
        }
    }

    /// Asks to show a certificate for a host. Many teams have copies of one wildcard certificate, so
    /// that claims the domain only when it is ordered.
    pub(crate) fn secure(&mut self, by: &Author, host: &str) {
        let claim = names::claim_of(host, 443);
        if !names::is_nameless(&claim) && (self.origin.orders || !claim.starts_with('*')) {
            self.add(by, claim, self.origin.orders);
        }
    }

    /// Asks for all traffic of a port.
    pub(crate) fn take_port(&mut self, by: &Author, claim: String) {
        self.add(by, claim, false);
    }

    fn add(&mut self, by: &Author, claim: String, certified: bool) {
        // Only a changed definition admits another text, and it could not be the name of a record.
        if !names::is_nameless(&claim) && !names::is_pattern(names::written(&claim)) {
            return;
        }
        let key = (by.listener.clone(), claim.clone(), certified);
        if self.seen.len() < WISHES && self.seen.insert(key) {
            self.list.push(Wish {
                by: by.clone(),
                claim,
                certified,
                origin: self.origin.clone(),
            });
        }
    }
}
