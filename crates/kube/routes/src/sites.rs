//! Sites while they are built. Ingresses and Gateways with the same address share them.

mod closing;
mod own_rules;
mod separate;

pub(crate) use closing::ClosedPaths;
pub(crate) use own_rules::{MeantAddress, RefusedPaths};

use crate::entry::{self, Entry, Rule, Site};
use crate::limits::{OBJECT_BYTES, SITE_BYTES, SITE_SPARE_BYTES, SPARE_BYTES};
use crate::object::Name;
use crate::tenancy::Author;
use crate::{Backend, Port, Text, Tls, compat};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;

/// Why a port, a site or a rule is not served.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum SiteError {
    #[error("{other} uses port {number} with another protocol")]
    OtherProtocol { other: Name, number: u16 },
    #[error("{older} gets the traffic for port {port}")]
    RelayTaken { older: Name, port: Port },
    #[error("{opener} has all of port {port}")]
    Relayed { opener: Name, port: Port },
    #[error("it has too many rules for its hosts, and some are not served: split it")]
    ObjectTooLarge,
    #[error(
        "{place} has too many rules, and some are not served: spread them over hosts or listeners"
    )]
    SiteTooLarge { place: SiteAddress },
    #[error("{other} gets the traffic for {place}")]
    Taken { other: Name, place: SiteAddress },
}

/// Where a site is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SiteAddress {
    pub(crate) address: Option<IpAddr>,
    pub(crate) port: u16,
    pub(crate) host: String,
}

/// The precedence of a rule. The greater is tried first, and of equals the one that came first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) exact: bool,
    pub(crate) regex: bool,
    pub(crate) path: usize,
    pub(crate) method: usize,
    pub(crate) headers: usize,
    pub(crate) query: usize,
    pub(crate) wins_ties: bool,
}

struct Draft {
    opener: Name,
    tls: Tls,
    hosts: BTreeMap<String, Vec<(Rank, Rule)>>,
    bytes: usize,
    bytes_by_namespace: BTreeMap<String, usize>,
    closing: closing::ClosingRules,
    /// All who opened it, each with the certificates that it brought.
    openers: Vec<(Author, Vec<String>)>,
    /// Who added the rules of each host.
    authors: BTreeMap<String, BTreeSet<Author>>,
}

/// The port of a TCP or UDP listener.
struct Relay {
    opener: Name,
    route: Option<Name>,
    backends: Vec<Backend>,
}

#[derive(Default)]
pub(crate) struct Sites {
    drafts: BTreeMap<SiteAddress, Draft>,
    /// Whether a port has TLS, and who decided that.
    ports: BTreeMap<(Option<IpAddr>, u16), (bool, Name)>,
    relays: BTreeMap<(Option<IpAddr>, Port), Relay>,
    bytes_by_source: BTreeMap<String, usize>,
    closing_bytes_by_source: BTreeMap<String, usize>,
    unserved: Vec<(SiteAddress, Rc<ClosedPaths>, Author)>,
    pub(crate) refused: Vec<RefusedPaths>,
}

impl Draft {
    fn new(opener: &Name, tls: Tls) -> Self {
        Self {
            opener: opener.clone(),
            tls,
            hosts: BTreeMap::new(),
            bytes: 0,
            bytes_by_namespace: BTreeMap::new(),
            closing: closing::ClosingRules::default(),
            openers: Vec::new(),
            authors: BTreeMap::new(),
        }
    }

    fn push(&mut self, host: &str, rank: Rank, rule: Rule, by: &Author) {
        let authors = self.authors.entry(host.to_owned()).or_default();
        if !authors.contains(by) {
            authors.insert(by.clone());
        }
        self.hosts
            .entry(host.to_owned())
            .or_default()
            .push((rank, rule));
    }
}

impl Sites {
    /// A port has TLS for all hosts or for none.
    pub(crate) fn claim_port(
        &mut self,
        place: &SiteAddress,
        encrypted: bool,
        by: &Name,
    ) -> Result<(), SiteError> {
        self.check_unrelayed(place.address, Port::Tcp(place.port))?;
        let entry = self.ports.entry((place.address, place.port));
        match entry.or_insert_with(|| (encrypted, by.clone())) {
            (given, _) if *given == encrypted => Ok(()),
            (_, other) => Err(SiteError::OtherProtocol {
                other: other.clone(),
                number: place.port,
            }),
        }
    }

    /// Gives a whole port to one listener.
    pub(crate) fn open_relay(
        &mut self,
        address: Option<IpAddr>,
        port: Port,
        by: &Name,
    ) -> Result<(), SiteError> {
        self.check_unrelayed(address, port)?;
        if let Port::Tcp(number) = port
            && let Some((_, other)) = self.ports.get(&(address, number))
        {
            return Err(SiteError::OtherProtocol {
                other: other.clone(),
                number,
            });
        }
        let relay = Relay {
            opener: by.clone(),
            route: None,
            backends: Vec::new(),
        };
        self.relays.insert((address, port), relay);
        Ok(())
    }

    /// The first route gets all traffic of a relay.
    pub(crate) fn relay_to(
        &mut self,
        address: Option<IpAddr>,
        port: Port,
        route: &Name,
        backends: Vec<Backend>,
    ) -> Result<(), SiteError> {
        let Some(relay) = self.relays.get_mut(&(address, port)) else {
            return Ok(());
        };
        if let Some(older) = &relay.route {
            return Err(SiteError::RelayTaken {
                older: older.clone(),
                port,
            });
        }
        (relay.route, relay.backends) = (Some(route.clone()), backends);
        Ok(())
    }

    fn check_unrelayed(&self, address: Option<IpAddr>, port: Port) -> Result<(), SiteError> {
        match self.relays.get(&(address, port)) {
            Some(relay) => Err(SiteError::Relayed {
                opener: relay.opener.clone(),
                port,
            }),
            None => Ok(()),
        }
    }

    /// Makes a site, or joins one that treats TLS in the same way.
    pub(crate) fn open(
        &mut self,
        place: &SiteAddress,
        tls: Tls,
        by: &Author,
    ) -> Result<(), SiteError> {
        self.claim_port(place, tls != Tls::None, &by.name)?;
        let entry = self.drafts.entry(place.clone());
        let draft = entry.or_insert_with(|| Draft::new(&by.name, tls.clone()));
        let brought = match (&mut draft.tls, tls) {
            (Tls::Terminate(known), Tls::Terminate(brought)) => {
                let mut more = brought.clone();
                more.retain(|key| !known.contains(key));
                known.extend(more);
                brought
            }
            (known, tls) if *known == tls => Vec::new(),
            _ => return Err(place.taken_by(&draft.opener)),
        };
        draft.openers.push((by.clone(), brought));
        Ok(())
    }

    pub(crate) fn shared_ports(&self) -> BTreeSet<Port> {
        let of_hosts = self
            .ports
            .keys()
            .map(|(address, number)| (*address, Port::Tcp(*number)));
        let all = of_hosts.chain(self.relays.keys().copied());
        all.filter(|(address, _)| address.is_none())
            .map(|(_, port)| port)
            .collect()
    }

    pub(crate) fn opener(&self, place: &SiteAddress) -> Option<&Name> {
        self.drafts.get(place).map(|draft| &draft.opener)
    }

    /// Adds a rule to a site, if that is open. After an error, the caller closes a guarded one.
    pub(crate) fn add(
        &mut self,
        place: &SiteAddress,
        host: &str,
        rank: Rank,
        rule: &Rule,
        by: &Author,
    ) -> Result<(), SiteError> {
        let Some(draft) = self.drafts.get_mut(place) else {
            return Ok(());
        };
        let spent = self.bytes_by_source.entry(rule.source.clone()).or_default();
        if *spent > OBJECT_BYTES {
            return Err(SiteError::ObjectTooLarge);
        }
        let bytes = host.len() + compat::encoded_bytes(rule);
        *spent += bytes;
        let own = draft
            .bytes_by_namespace
            .entry(by.name.namespace.clone())
            .or_default();
        let spare = if *own + bytes <= SPARE_BYTES {
            SITE_SPARE_BYTES
        } else {
            0
        };
        if draft.bytes + bytes > SITE_BYTES + spare {
            return Err(SiteError::SiteTooLarge {
                place: place.clone(),
            });
        }
        draft.bytes += bytes;
        *own += bytes;
        draft.push(host, rank, rule.clone(), by);
        Ok(())
    }

    pub(crate) fn into_entries(self) -> impl Iterator<Item = (String, Entry)> {
        fn key(address: Option<IpAddr>, port: u16, name: &str) -> String {
            let at = address.map(|it| it.to_string()).unwrap_or_default();
            format!("site/{at}/{port}/{name}")
        }
        let sites = self.drafts.into_iter().map(|(place, draft)| {
            let hosts = draft.hosts.into_iter().map(|(host, mut rules)| {
                rules.sort_by_key(|(rank, _)| Reverse(*rank));
                (host, rules.into_iter().map(|(_, rule)| rule).collect())
            });
            let site = Site {
                address: place.address,
                port: place.port,
                host: place.host,
                tls: draft.tls,
                hosts: hosts.collect(),
            };
            (key(site.address, site.port, &site.host), Entry::Site(site))
        });
        sites.chain(self.relays.into_iter().map(|((address, port), relay)| {
            let key = key(address, port.number(), &format!(":{}", port.protocol()));
            let relay = entry::Relay {
                address,
                port,
                backends: relay.backends,
            };
            (key, Entry::Relay(relay))
        }))
    }
}

impl SiteAddress {
    pub(crate) fn shared(port: u16, host: &str) -> Self {
        Self {
            address: None,
            port,
            host: host.to_owned(),
        }
    }

    pub(crate) fn with_host(&self, host: &str) -> Self {
        Self {
            host: host.to_owned(),
            ..*self
        }
    }

    pub(crate) fn taken_by(&self, other: &Name) -> SiteError {
        SiteError::Taken {
            other: other.clone(),
            place: self.clone(),
        }
    }
}

impl std::fmt::Display for SiteAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let host = if self.host.is_empty() {
            "*"
        } else {
            &self.host
        };
        write!(f, "{host}:{}", self.port)
    }
}

/// A prefix of whole segments, and its rank. A slash at the end makes no difference.
pub(crate) fn segments(path: &str) -> (Text, Rank) {
    let path = Some(path.trim_end_matches('/'))
        .filter(|path| !path.is_empty())
        .unwrap_or("/");
    (
        Text::Segments(path.to_owned()),
        Rank {
            path: path.len(),
            ..Rank::default()
        },
    )
}

/// One path, and its rank.
pub(crate) fn exact(path: &str) -> (Text, Rank) {
    (
        Text::Exact(path.to_owned()),
        Rank {
            exact: true,
            ..Rank::default()
        },
    )
}
