//! Sites while they are built. Ingresses and Gateways with the same address share them.

mod separate;

use crate::limits::{OBJECT_BYTES, SITE_BYTES};
use crate::object::Name;
use crate::tenancy::Author;
use crate::{Entry, Rule, Site, Text, Tls};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Where a site is.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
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
}

struct Draft {
    opener: Name,
    tls: Tls,
    hosts: BTreeMap<String, Vec<(Rank, Rule)>>,
    bytes: usize,
    /// All who opened it, each with the certificates that it brought.
    openers: Vec<(Author, Vec<String>)>,
    /// Who added the rules of each host.
    authors: BTreeMap<String, BTreeSet<Author>>,
}

#[derive(Default)]
pub(crate) struct Sites {
    drafts: BTreeMap<SiteAddress, Draft>,
    /// Whether a port has TLS, and who decided that.
    ports: BTreeMap<(Option<IpAddr>, u16), (bool, Name)>,
    bytes_by_source: BTreeMap<String, usize>,
}

impl Draft {
    fn new(opener: &Name, tls: Tls) -> Self {
        Self {
            opener: opener.clone(),
            tls,
            hosts: BTreeMap::new(),
            bytes: 0,
            openers: Vec::new(),
            authors: BTreeMap::new(),
        }
    }
}

impl Sites {
    /// A port has TLS for all hosts or for none.
    pub(crate) fn claim_port(
        &mut self,
        place: &SiteAddress,
        encrypted: bool,
        by: &Name,
    ) -> Result<(), String> {
        let entry = self.ports.entry((place.address, place.port));
        match entry.or_insert_with(|| (encrypted, by.clone())) {
            (given, _) if *given == encrypted => Ok(()),
            (_, other) => Err(format!(
                "{other} uses port {} with another protocol",
                place.port
            )),
        }
    }

    /// Makes a site, or joins one that treats TLS in the same way.
    pub(crate) fn open(
        &mut self,
        place: &SiteAddress,
        tls: Tls,
        by: &Author,
    ) -> Result<(), String> {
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

    pub(crate) fn shared_ports(&self) -> BTreeSet<u16> {
        let shared = self.ports.keys().filter(|(address, _)| address.is_none());
        shared.map(|(_, port)| *port).collect()
    }

    pub(crate) fn opener(&self, place: &SiteAddress) -> Option<&Name> {
        self.drafts.get(place).map(|draft| &draft.opener)
    }

    /// Adds a rule to a site, if that is open.
    pub(crate) fn add(
        &mut self,
        place: &SiteAddress,
        host: &str,
        rank: Rank,
        rule: &Rule,
        by: &Author,
    ) -> Result<(), String> {
        let Some(draft) = self.drafts.get_mut(place) else {
            return Ok(());
        };
        let spent = self.bytes_by_source.entry(rule.source.clone()).or_default();
        if *spent > OBJECT_BYTES {
            return Err(
                "it has too many rules for its hosts, and some are not served: split it".to_owned(),
            );
        }
        let bytes = host.len() + serde_json::to_vec(rule).map_or(0, |json| json.len());
        *spent += bytes;
        if draft.bytes + bytes > SITE_BYTES {
            return Err(format!(
                "{place} has too many rules, and some are not served: spread them over hosts or listeners"
            ));
        }
        draft.bytes += bytes;
        let authors = draft.authors.entry(host.to_owned()).or_default();
        if !authors.contains(by) {
            authors.insert(by.clone());
        }
        draft
            .hosts
            .entry(host.to_owned())
            .or_default()
            .push((rank, rule.clone()));
        Ok(())
    }

    pub(crate) fn into_entries(self) -> impl Iterator<Item = (String, Entry)> {
        self.drafts.into_iter().map(
            |(
                SiteAddress {
                    address,
                    port,
                    host,
                },
                draft,
            )| {
                let hosts = draft.hosts.into_iter().map(|(host, mut rules)| {
                    rules.sort_by_key(|(rank, _)| Reverse(*rank));
                    (host, rules.into_iter().map(|(_, rule)| rule).collect())
                });
                let at = address
                    .map(|address| address.to_string())
                    .unwrap_or_default();
                let key = format!("site/{at}/{port}/{host}");
                (
                    key,
                    Entry::Site(Site {
                        address,
                        port,
                        host,
                        tls: draft.tls,
                        hosts: hosts.collect(),
                    }),
                )
            },
        )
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

    pub(crate) fn taken_by(&self, other: &Name) -> String {
        format!("{other} gets the traffic for {self}")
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
