//! The table as 0.1.0 and 0.2.0 have it, and its conversions.
//!
//! In that form, the steps of a rule are JSON in a backend with the weight 0, which gateways leave
//! out. A relay is a site with a host that no client can name, under a tag that 0.1.0 does not know.

pub(crate) mod kinds;
#[cfg(test)]
mod tests;

use crate::steps::{self, Step};
use crate::{Backend, Certificate, Challenge, Filter, Match, Options, Port, Target, Tls, entry};
use crate::{Compiled, Store, compile};
use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::json;
use std::collections::BTreeMap;
use std::net::IpAddr;

const TCP_HOST: &str = ":TCP";
const UDP_HOST: &str = ":UDP";

/// One entry of the table. A node listens on the ports that its sites name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    /// What one port does for one pattern of host names, or a [relay](Site::relay).
    #[serde(alias = "Relay")]
    Site(Site),
    /// A certificate that sites name by the key of this entry.
    Certificate(Certificate),
    /// A proof for an ACME authority. It goes before all sites.
    Challenge(Challenge),
}

/// The most specific site of a port gets the connection or request, and no other is tried.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Site {
    /// The address that clients dial. `None` is every address that no other site names.
    pub address: Option<IpAddr>,
    /// The port on the node.
    pub port: u16,
    /// A name in lower case, `*.SUFFIX` for one or more labels, or empty for all names.
    pub host: String,
    /// What happens to TLS.
    pub tls: Tls,
    /// Rules by pattern of host names, tried from the most specific pattern to the least, each list in order.
    pub hosts: BTreeMap<String, Vec<Rule>>,
}

/// Requests of one form, and what is done with them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rule {
    /// `KIND/NAMESPACE/NAME` of the object that it comes from, for logs and metrics.
    pub source: String,
    /// The requests.
    pub matches: Match,
    /// Done in order.
    pub filters: Vec<Filter>,
    /// One is chosen by weight. Without any the answer is 500.
    pub backends: Vec<Backend>,
    /// Limits and manners.
    pub options: Options,
}

impl Site {
    /// The target of each backend. A target can come several times.
    pub fn targets(&self) -> impl Iterator<Item = &Target> {
        let passed = match &self.tls {
            Tls::Pass(backends) => backends.as_slice(),
            Tls::None | Tls::Terminate(_) => &[],
        };
        let rules = self.hosts.values().flatten();
        let backends = rules.flat_map(|rule| &rule.backends).chain(passed);
        backends.filter_map(|backend| backend.target.as_ref())
    }

    /// The site that gives a whole port to these backends.
    #[must_use]
    pub fn relay(address: Option<IpAddr>, port: Port, backends: Vec<Backend>) -> Self {
        let host = match port {
            Port::Tcp(_) => TCP_HOST,
            Port::Udp(_) => UDP_HOST,
        };
        Self {
            address,
            port: port.number(),
            host: host.to_owned(),
            tls: Tls::Pass(backends),
            ..Self::default()
        }
    }

    /// The port of a [`Site::relay`].
    #[must_use]
    pub fn relayed(&self) -> Option<Port> {
        match &*self.host {
            TCP_HOST => Some(Port::Tcp(self.port)),
            UDP_HOST => Some(Port::Udp(self.port)),
            _ => None,
        }
    }
}

impl Entry {
    /// The JSON that nodes are sent.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Site(site) if site.relayed().is_some() => {
                json!({"Relay": site}).to_string().into_bytes()
            }
            _ => serde_json::to_vec(self).expect("the maps of an entry have text as keys"),
        }
    }
}

impl Rule {
    /// Replaces the filters. Call it once, when the backends are complete.
    pub fn set_steps(&mut self, steps: &[Step]) {
        let (filters, carried) = steps::split(steps);
        self.filters = filters;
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
        let carried = self.backends.iter().find_map(carried_steps);
        steps::replace_stand_ins(&mut steps, carried.unwrap_or_default());
        steps
    }
}

fn carried_steps(backend: &Backend) -> Option<Vec<(usize, Step)>> {
    match &backend.filters[..] {
        [Filter::DenySources(texts)] if backend.weight == 0 => {
            serde_json::from_str(texts.first()?).ok()
        }
        _ => None,
    }
}

/// Moves the steps that a 0.2.0 server has put into a backend to their place.
pub(crate) fn unpack_steps(rule: &mut entry::Rule) {
    let mut backends = rule.backends.iter().enumerate();
    if let Some((at, placed)) = backends.find_map(|(at, it)| Some((at, carried_steps(it)?))) {
        steps::replace_stand_ins(&mut rule.steps, placed);
        // The backends behind it only name the servers of the steps.
        let behind = rule.backends.split_off(at).into_iter();
        rule.backends.extend(behind.filter(|it| it.weight > 0));
    }
}

/// Reads a relay of a current server, or of a 0.2.0 one.
pub(crate) fn read_relay<'de, D: Deserializer<'de>>(from: D) -> Result<entry::Relay, D::Error> {
    let json = serde_json::Value::deserialize(from)?;
    entry::Relay::deserialize(&json).or_else(|error| {
        match Site::deserialize(&json).map(|site| Entry::Site(site).into()) {
            Ok(entry::Entry::Relay(relay)) => Ok(relay),
            _ => Err(de::Error::custom(error)),
        }
    })
}

/// The bytes of a rule in the released form. That is the larger one, so limits count it.
pub(crate) fn encoded_bytes(rule: &entry::Rule) -> usize {
    serde_json::to_vec(&Rule::from(rule)).map_or(0, |json| json.len())
}

impl Compiled {
    /// Compiles all objects. It parses and checks only what `earlier` has not seen.
    #[must_use]
    pub fn of(store: &dyn Store, earlier: Option<&Self>) -> Self {
        let mut compiled = Self::without_entries(store, earlier);
        let table = compile::table(&compiled).iter();
        compiled.entries = table.map(|(key, it)| (key.clone(), it.into())).collect();
        compiled.reports = (compiled.all_reports.iter())
            .filter_map(|(name, report)| Some((name.fixed()?, report.clone())))
            .collect();
        compiled
    }
}

impl From<&entry::Rule> for Rule {
    fn from(rule: &entry::Rule) -> Self {
        let mut released = Self {
            source: rule.source.clone(),
            matches: rule.matches.clone(),
            filters: Vec::new(),
            backends: rule.backends.clone(),
            options: rule.options.clone(),
        };
        released.set_steps(&rule.steps);
        released
    }
}

impl From<Rule> for entry::Rule {
    fn from(released: Rule) -> Self {
        let mut rule = Self {
            source: released.source,
            matches: released.matches,
            steps: released.filters.into_iter().map(Step::Filter).collect(),
            backends: released.backends,
            options: released.options,
        };
        unpack_steps(&mut rule);
        rule
    }
}

impl From<&entry::Entry> for Entry {
    fn from(entry: &entry::Entry) -> Self {
        match entry {
            entry::Entry::Site(site) => Self::Site(Site {
                address: site.address,
                port: site.port,
                host: site.host.clone(),
                tls: site.tls.clone(),
                hosts: (site.hosts.iter())
                    .map(|(host, rules)| (host.clone(), rules.iter().map(Rule::from).collect()))
                    .collect(),
            }),
            entry::Entry::Relay(it) => {
                Self::Site(Site::relay(it.address, it.port, it.backends.clone()))
            }
            entry::Entry::Certificate(it) => Self::Certificate(it.clone()),
            entry::Entry::Challenge(it) => Self::Challenge(it.clone()),
        }
    }
}

impl From<Entry> for entry::Entry {
    fn from(released: Entry) -> Self {
        match released {
            Entry::Site(site) if let Some(port) = site.relayed() => Self::Relay(entry::Relay {
                address: site.address,
                port,
                backends: match site.tls {
                    Tls::Pass(backends) => backends,
                    Tls::None | Tls::Terminate(_) => Vec::new(),
                },
            }),
            Entry::Site(site) => Self::Site(entry::Site {
                address: site.address,
                port: site.port,
                host: site.host,
                tls: site.tls,
                hosts: (site.hosts.into_iter())
                    .map(|(host, rules)| (host, rules.into_iter().map(Into::into).collect()))
                    .collect(),
            }),
            Entry::Certificate(it) => Self::Certificate(it),
            Entry::Challenge(it) => Self::Challenge(it),
        }
    }
}
