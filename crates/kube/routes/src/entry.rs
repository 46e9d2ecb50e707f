//! The entries of the table. Their JSON goes to agents and to their gateways.

use crate::steps::{self, Step};
use crate::{Backend, Certificate, Challenge, Filter, Match, Options, Port, Target, Tls, compat};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// One entry of the table. A node listens on the ports that its entries name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    /// What one port does for one pattern of host names.
    Site(Site),
    /// The port of a TCP or UDP listener.
    #[serde(deserialize_with = "compat::read_relay")]
    Relay(Relay),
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

/// A port whose connections or datagrams go to pods unread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relay {
    /// As in a [`Site`].
    pub address: Option<IpAddr>,
    /// The port on the node.
    pub port: Port,
    /// One is chosen by weight.
    pub backends: Vec<Backend>,
}

/// Requests of one form, and what is done with them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// `KIND/NAMESPACE/NAME` of the object that it comes from, for logs and metrics.
    pub source: String,
    /// The requests.
    pub matches: Match,
    /// Done in order.
    pub steps: Vec<Step>,
    /// One is chosen by weight. Without any the answer is 500.
    pub backends: Vec<Backend>,
    /// Limits and manners.
    pub options: Options,
}

/// The JSON of a [`Rule`]. A reader that skips `steps` is left with their stand-ins in `filters`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct RuleJson<'a> {
    source: Cow<'a, str>,
    matches: Cow<'a, Match>,
    filters: Vec<Filter>,
    /// Read in a second pass, so that an unknown step does not make the whole site unreadable.
    #[serde(skip_serializing_if = "Option::is_none")]
    steps: Option<serde_json::Value>,
    backends: Cow<'a, [Backend]>,
    options: Cow<'a, Options>,
}

impl Entry {
    /// The targets whose endpoints a node must follow.
    #[must_use]
    pub fn targets(&self) -> BTreeSet<&Target> {
        fn of(backends: &[Backend]) -> impl Iterator<Item = &Target> {
            backends.iter().filter_map(|it| it.target.as_ref())
        }
        let mut targets = BTreeSet::new();
        match self {
            Self::Site(site) => {
                if let Tls::Pass(backends) = &site.tls {
                    targets.extend(of(backends));
                }
                for rule in site.hosts.values().flatten() {
                    targets.extend(of(&rule.backends));
                    targets.extend(rule.steps.iter().filter_map(|step| match step {
                        Step::ForwardAuth(auth) => auth.server.as_ref(),
                        _ => None,
                    }));
                }
            }
            Self::Relay(relay) => targets.extend(of(&relay.backends)),
            Self::Certificate(_) | Self::Challenge(_) => {}
        }
        targets
    }
}

impl Serialize for Rule {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let (filters, placed) = steps::split(&self.steps);
        let json = RuleJson {
            source: Cow::Borrowed(&self.source),
            matches: Cow::Borrowed(&self.matches),
            filters,
            steps: (!placed.is_empty()).then(|| serde_json::json!(placed)),
            backends: Cow::Borrowed(&self.backends),
            options: Cow::Borrowed(&self.options),
        };
        json.serialize(to)
    }
}

impl<'de> Deserialize<'de> for Rule {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let json = RuleJson::deserialize(from)?;
        let mut rule = Self {
            source: json.source.into_owned(),
            matches: json.matches.into_owned(),
            steps: json.filters.into_iter().map(Step::Filter).collect(),
            backends: json.backends.into_owned(),
            options: json.options.into_owned(),
        };
        match json.steps.map(serde_json::from_value) {
            Some(placed) => steps::replace_stand_ins(&mut rule.steps, placed.unwrap_or_default()),
            None => compat::unpack_steps(&mut rule),
        }
        Ok(rule)
    }
}
