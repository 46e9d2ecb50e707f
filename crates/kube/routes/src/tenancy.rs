//! Whose traffic is whose (ADR 30).
//!
//! Objects state [`Wish`]es for host names. Stored [`Record`]s say in which order namespaces got
//! them. From both follow the owners, and the compiler asks before each use of a name.
//!
//! Until the store has [`Record::Enforced`], nothing is refused. What would be refused becomes an
//! [`Excuse`] instead, so the excuses are exactly what worked before the rules began.

mod error;
mod excuses;
mod external_names;
pub(crate) mod names;
mod owners;
mod records;
mod servers;
mod wishes;

pub use external_names::{
    Alias, EXTERNAL_NAMES_ENFORCED, EXTERNAL_NAMES_LABEL, EXTERNAL_NAMES_TOPIC, Permit,
};
pub use names::is_grant;
pub use records::{Claim, Excuse, RESOURCE, Record};
pub(crate) use servers::OwnHosts;
pub use wishes::Wish;
pub(crate) use wishes::Wishes;

use crate::Target;
use crate::object::Name;
use crate::sites::SiteAddress;
use crate::store::Reader;
pub(crate) use error::TenancyError;
use excuses::Excuses;
use owners::Owners;
use records::Stored;
pub(crate) use servers::ServerError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// On an Ingress, a Gateway or a route: the namespaces that may use its host names too, or `*`.
pub const SHARE_ANNOTATION: &str = "pontoon/share-hosts";

/// On a Namespace, from an administrator: the host names that it may use, whoever has them.
pub const GRANT_ANNOTATION: &str = "pontoon/hosts";

/// The use of a name in an order to an ACME authority.
const CERTIFICATE: &str = "certificate";

/// Who uses a host name, and by which way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Author {
    pub(crate) name: Name,
    /// `NAMESPACE/GATEWAY/LISTENER`, with the namespace of the Gateway or ListenerSet that has the
    /// listener. `GATEWAY` is `NAMESPACE:NAME`. Empty for an Ingress.
    pub(crate) listener: String,
}

/// What a compilation has found out about owners.
pub struct Tenancy {
    stored: Vec<Arc<Stored>>,
    owners: Owners,
    excuses: Excuses,
    permits: BTreeMap<Target, Permit>,
}

impl Author {
    pub(crate) fn of(name: &Name) -> Self {
        Self {
            name: name.clone(),
            listener: String::new(),
        }
    }

    pub(crate) fn at(name: &Name, gateway: &Name, parent: &Name, listener: &str) -> Self {
        Self {
            name: name.clone(),
            listener: format!(
                "{}/{}:{}/{:?}:{}:{listener}",
                parent.namespace, gateway.namespace, gateway.name, parent.kind, parent.name
            ),
        }
    }

    /// The namespace that needs the name. Requests without a name are the listener's to hand out.
    fn claimant(&self, claim: &str) -> &str {
        match self.listener.split_once('/') {
            Some((namespace, _)) if names::is_nameless(claim) => namespace,
            _ => &self.name.namespace,
        }
    }
}

impl Tenancy {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Self {
        let stored = reader.list::<Stored>(RESOURCE);
        let records = || stored.iter().map(|stored| &stored.record);
        let enforced = records().any(|record| *record == Record::Enforced);
        let mut wishes = wishes::all(reader);
        let claims: Vec<&Claim> = records().filter_map(Record::claim).collect();
        wishes.drop_late_ports(&claims);
        let mut tenancy = Self {
            owners: Owners::decide(reader, &wishes.list, &claims, enforced),
            excuses: Excuses::new(records(), wishes.uids, enforced),
            permits: BTreeMap::new(),
            stored,
        };
        for wish in wishes.list.iter().filter(|wish| wish.certified) {
            let Wish { by, claim, .. } = wish;
            if let Some(objection) = tenancy.owners.against_key(&by.name.namespace, claim) {
                let what = || format!("gets certificates for {claim}, but {objection}");
                tenancy.excuses.cover(&by.name, claim, CERTIFICATE, what);
            }
        }
        tenancy
    }

    /// Whether the rules are in force.
    #[must_use]
    pub fn is_enforced(&self) -> bool {
        self.excuses.enforced
    }

    /// Why an object gets no certificate for a host name.
    #[must_use]
    pub fn certificate_refusal(&self, asker: &Name, host: &str) -> Option<String> {
        let claim = names::claim_of(host, 443);
        let is_excused = !self.is_enforced() || self.excuses.has(asker, &claim, CERTIFICATE);
        let objection = self.owners.against_key(&asker.namespace, &claim);
        objection.filter(|_| !is_excused).map(|it| it.to_string())
    }

    /// What the author of an object is told when it is written.
    #[must_use]
    pub fn warning(&self, wish: &Wish) -> Option<String> {
        let objection = self.owners.against(&wish.by, &wish.claim)?;
        let is_excused = !self.is_enforced()
            || self.excuses.knows(&wish.by.name)
            || self.owners.is_open_to_elder(wish.namespace(), &wish.claim);
        (!is_excused).then(|| format!("{objection}; until then it is not served here"))
    }

    /// The records of claims that differ from the stored ones, by name. `None` is one that goes.
    /// Before the rules begin, the excuses are among them. `now` is in seconds of Unix time.
    #[must_use]
    pub fn changes(&self, now: i64) -> Vec<(String, Option<Record>)> {
        let stored: BTreeMap<String, &Record> = (self.stored.iter())
            .map(|stored| (stored.record.name(), &stored.record))
            .collect();
        let claims = self.owners.claims(now).into_iter().map(Record::Claim);
        let wanted = claims.chain(self.excuses.fresh().map(Record::Excuse));
        let wanted: BTreeMap<String, Record> = wanted.map(|it| (it.name(), it)).collect();
        let gone = (stored.iter())
            .filter(|(name, record)| record.claim().is_some() && !wanted.contains_key(*name));
        let mut changes: Vec<_> = gone.map(|(name, _)| (name.clone(), None)).collect();
        let written = (wanted.into_iter()).filter(|(name, it)| stored.get(name) != Some(&it));
        changes.extend(written.map(|(name, record)| (name, Some(record))));
        // If only some are stored at once, those must be the first in the order of claims.
        changes.sort_by_key(|(_, record)| record.as_ref()?.claim().map(|claim| claim.rank));
        changes
    }

    /// When the first name that no object has any more becomes free, in seconds of Unix time.
    #[must_use]
    pub fn next_release(&self) -> Option<i64> {
        let claims = self.stored.iter().filter_map(|it| it.record.claim());
        claims.filter_map(Claim::end).min()
    }

    /// The stored excuses.
    pub fn excuses(&self) -> impl Iterator<Item = &Excuse> {
        self.stored.iter().filter_map(|it| it.record.excuse())
    }

    /// A sentence for each use that only an excuse allows, with the way to allow it explicitly.
    #[must_use]
    pub const fn notices(&self) -> &BTreeSet<String> {
        &self.excuses.notices
    }

    /// The ExternalName services and the hosts of authentication servers that nodes may resolve.
    #[must_use]
    pub const fn permits(&self) -> &BTreeMap<Target, Permit> {
        &self.permits
    }

    /// The names and patterns that have an owner.
    pub(crate) fn owned(&self) -> impl Iterator<Item = &str> {
        self.owners.names().filter(|name| names::is_host(name))
    }

    /// Whether an object may use the host of `place`. `detail` tells this use from its others, so
    /// that an excuse does not grow with its object.
    pub(crate) fn check(
        &mut self,
        by: &Author,
        place: &SiteAddress,
        detail: impl FnOnce() -> String,
    ) -> Result<(), TenancyError> {
        let claim = names::claim_of(&place.host, place.port);
        let Some(objection) = self.objection(by, place, &claim) else {
            return Ok(());
        };
        let what = || format!("serves {}, but {objection}", names::shown(&claim));
        let subject = place.to_string();
        if self.excuses.cover(&by.name, &subject, &detail(), what) {
            return Ok(());
        }
        Err(objection)
    }

    /// As [`Self::check`], but no excuse counts and none is made.
    pub(crate) fn allows(&self, by: &Author, place: &SiteAddress) -> bool {
        let claim = names::claim_of(&place.host, place.port);
        self.objection(by, place, &claim).is_none()
    }

    fn objection(&self, by: &Author, place: &SiteAddress, claim: &str) -> Option<TenancyError> {
        // A Gateway with its own address takes nothing from those who are served elsewhere.
        if place.address.is_some() && !self.owners.is_served_beside(by, claim) {
            return None;
        }
        self.owners.against(by, claim)
    }

    /// Refuses a port that another namespace has as a whole. No such use is older than the rules.
    pub(crate) fn check_port(&self, by: &Author, claim: &str) -> Result<(), TenancyError> {
        self.owners.against(by, claim).map_or(Ok(()), Err)
    }

    /// Whether a listener may have all traffic of a port.
    pub(crate) fn check_whole_port(&self, by: &Author, claim: &str) -> Result<(), TenancyError> {
        if self.owners.is_owned(claim) {
            return self.check_port(by, claim);
        }
        Err(TenancyError::SharedPort {
            what: names::shown(claim),
        })
    }

    /// Ports 80 and 443 of the nodes keep their protocols, or one listener would stop all Ingresses.
    pub(crate) fn check_protocol(
        &mut self,
        by: &Name,
        place: &SiteAddress,
        encrypted: bool,
    ) -> Result<(), TenancyError> {
        let usual = match (place.address, place.port, encrypted) {
            (None, 80, true) => "plain HTTP",
            (None, 443, false) => "TLS",
            _ => return Ok(()),
        };
        let objection = TenancyError::UsualProtocol {
            port: place.port,
            usual,
        };
        let what = || format!("uses another protocol, but {objection}");
        if self.excuses.cover(by, &place.to_string(), "protocol", what) {
            return Ok(());
        }
        Err(objection)
    }
}
