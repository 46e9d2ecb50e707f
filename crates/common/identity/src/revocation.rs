//! What is not believed any more although it was signed and has not expired.
//!
//! The API server keeps a [`Revoked`] from the cluster's records and puts it where every handshake
//! looks ([`Revocations`]): a look-up, whatever the number of revocations.
//!
//! Invariant: a revocation of a node or user ends what was issued up to its moment and nothing that
//! is issued later, so that whoever was revoked can be given another certificate.

use crate::{authority::NODE_PREFIX, certificate_summary::CertificateSummary};
use arc_swap::ArcSwap;
use jiff::Timestamp;
use std::collections::{HashMap, HashSet};
use std::{fmt, sync::Arc};

/// The reason of a revocation that also tells the node to end its pods.
#[doc(hidden)]
pub const MACHINE_REMOVED: &str = "the machine was removed";

/// What a revocation is of.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Target {
    /// One certificate, by its serial number in lower case hexadecimal without leading zeros.
    Serial(String),
    /// One certificate, by its SHA-256 in lower case hexadecimal.
    Fingerprint(String),
    /// Every certificate of a node.
    Node(String),
    /// Every certificate of a user.
    User(String),
}

/// Nothing that could be revoked.
#[derive(Debug, thiserror::Error)]
#[error(
    "{0:?} cannot be revoked: use node/NAME, user/NAME, serial/HEX or sha256/HEX (colons between digits do not matter)"
)]
pub struct BadTarget(String);

impl Target {
    /// Reads its [`Display`](fmt::Display) form. Serials and fingerprints may be in upper case and
    /// have colons, as other programs print them.
    ///
    /// # Errors
    /// [`BadTarget`].
    pub fn parse(text: &str) -> Result<Self, BadTarget> {
        let wrong = || BadTarget(text.to_owned());
        let (kind, value) = text.split_once('/').ok_or_else(wrong)?;
        let target = match kind {
            "serial" => Self::Serial(hexadecimal(value).ok_or_else(wrong)?),
            "sha256" => {
                let digits = digits(value).filter(|digits| digits.len() == 64);
                Self::Fingerprint(digits.ok_or_else(wrong)?)
            }
            "node" => Self::Node(value.to_owned()),
            "user" => match value.strip_prefix(NODE_PREFIX) {
                Some(node) => Self::Node(node.to_owned()),
                None => Self::User(value.to_owned()),
            },
            _ => return Err(wrong()),
        };
        let fine = !value.is_empty() && value.len() <= 253 && !value.chars().any(char::is_control);
        fine.then_some(target).ok_or_else(wrong)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Serial(serial) => write!(f, "serial/{serial}"),
            Self::Fingerprint(fingerprint) => write!(f, "sha256/{fingerprint}"),
            Self::Node(name) => write!(f, "node/{name}"),
            Self::User(name) => write!(f, "user/{name}"),
        }
    }
}

fn digits(text: &str) -> Option<String> {
    let digits: String = text.chars().filter(|c| *c != ':').collect();
    let hexadecimal = !digits.is_empty() && digits.chars().all(|c| c.is_ascii_hexdigit());
    hexadecimal.then(|| digits.to_ascii_lowercase())
}

fn hexadecimal(text: &str) -> Option<String> {
    // RFC 5280, 4.1.2.2: 20 bytes at most.
    let digits = digits(text).filter(|digits| digits.len() <= 42)?;
    let digits = digits.trim_start_matches('0').to_owned();
    (!digits.is_empty()).then_some(digits)
}

/// Everything that is revoked at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Revoked {
    /// Up to which moment of issue; a single certificate is revoked whatever it says.
    targets: HashMap<Target, Timestamp>,
    /// Nodes whose revocation came from the join of another machine.
    replaced: HashSet<String>,
}

impl Revoked {
    /// Each target with the moment of its revocation.
    #[must_use]
    pub fn new(targets: impl IntoIterator<Item = (Target, Timestamp)>) -> Self {
        Self {
            targets: targets.into_iter().collect(),
            replaced: HashSet::new(),
        }
    }

    /// Notes that the revocations of these nodes came from the join of another machine.
    #[must_use]
    pub fn with_replaced(mut self, nodes: impl IntoIterator<Item = String>) -> Self {
        self.replaced.extend(nodes);
        self
    }

    /// Whether it is the certificate of a machine whose node name another machine has taken.
    #[must_use]
    pub fn is_replaced(&self, summary: &CertificateSummary) -> bool {
        let node = summary.node().filter(|node| self.replaced.contains(*node));
        node.and_then(|node| self.targets.get(&Target::Node(node.to_owned())))
            .is_some_and(|moment| summary.issued() <= *moment)
    }

    /// Whether a certificate is revoked.
    #[must_use]
    pub fn has(&self, summary: &CertificateSummary) -> bool {
        if self.targets.is_empty() {
            return false;
        }
        let one = [
            Target::Serial(summary.serial.clone()),
            Target::Fingerprint(summary.fingerprint.clone()),
        ];
        let whose = match summary.node() {
            Some(node) => Target::Node(node.to_owned()),
            None => Target::User(summary.user.clone()),
        };
        one.iter().any(|target| self.targets.contains_key(target))
            || self
                .targets
                .get(&whose)
                .is_some_and(|moment| summary.issued() <= *moment)
    }

    /// How many revocations there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.targets.len()
    }

    /// Whether nothing is revoked.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }
}

/// What is revoked at present, as every handshake of a server sees it. A clone shares it.
#[derive(Debug, Clone, Default)]
pub struct Revocations(Arc<ArcSwap<Revoked>>);

impl Revocations {
    /// Holds from the next handshake on.
    pub fn replace(&self, revoked: Revoked) {
        self.0.store(Arc::new(revoked));
    }

    /// Whether a certificate is revoked.
    #[must_use]
    pub fn has(&self, summary: &CertificateSummary) -> bool {
        self.0.load().has(summary)
    }

    /// Whether the revocation of the certificate's node is dated after this Unix time.
    pub(crate) fn is_dated_after(&self, summary: &CertificateSummary, seconds: u64) -> bool {
        let target = summary.node().map(|node| Target::Node(node.to_owned()));
        let moment = target.and_then(|it| self.0.load().targets.get(&it).copied());
        moment.is_some_and(|it| u64::try_from(it.as_second()).is_ok_and(|it| it > seconds))
    }

    /// See [`Revoked::is_replaced`].
    #[must_use]
    pub fn is_replaced(&self, summary: &CertificateSummary) -> bool {
        self.0.load().is_replaced(summary)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Authorities, lifetime};
    use pontoon_types::NodeName;
    use pontoon_world::manual;
    use std::time::Duration;

    fn start() -> Timestamp {
        "2026-11-23T12:00:00Z".parse().unwrap()
    }

    fn summary(
        issue: impl FnOnce(&Authorities, Timestamp) -> crate::Credentials,
    ) -> CertificateSummary {
        let authorities = Authorities::generate(&manual::world(start(), 1).0).unwrap();
        CertificateSummary::of(&issue(&authorities, start()).chain()[0]).unwrap()
    }

    fn node() -> CertificateSummary {
        summary(|authorities, now| {
            let name = NodeName::new("edge-1");
            authorities.cluster.node(&name, now).unwrap()
        })
    }

    fn admin() -> CertificateSummary {
        summary(|authorities, now| authorities.cluster.administrator(now).unwrap())
    }

    fn revoked(target: &str, moment: Timestamp) -> Revoked {
        Revoked::new([(Target::parse(target).unwrap(), moment)])
    }

    #[test]
    fn one_certificate_is_revoked_whatever_its_dates_and_no_other() {
        let (admin, node) = (admin(), node());
        let long_ago = Timestamp::UNIX_EPOCH;
        for target in [
            format!("serial/{}", admin.serial),
            format!("serial/00{}", admin.serial.to_uppercase()),
            format!("sha256/{}", admin.fingerprint),
        ] {
            let revoked = revoked(&target, long_ago);
            assert!(revoked.has(&admin) && !revoked.has(&node), "{target}");
        }
    }

    #[test]
    fn a_node_or_user_is_revoked_up_to_a_moment_and_may_get_another_certificate() {
        let (admin, node) = (admin(), node());
        assert_eq!(node.issued(), start());
        for (target, one, other) in [
            ("node/edge-1", &node, &admin),
            ("user/system:node:edge-1", &node, &admin),
            ("user/pontoon-admin", &admin, &node),
        ] {
            assert!(revoked(target, start()).has(one), "{target}");
            assert!(!revoked(target, start()).has(other), "{target}");
            let before = start() - Duration::from_secs(1);
            assert!(!revoked(target, before).has(one), "{target}");
        }
        assert!(!Revoked::default().has(&node));
        let since = node.validity.not_before;
        assert_eq!(node.issued() - lifetime::BACKDATE, since);
    }

    #[test]
    fn what_cannot_be_revoked_is_told_with_what_can() {
        for wrong in [
            "",
            "edge-1",
            "node/",
            "serial/",
            "serial/xyz",
            "serial/0",
            "sha256/ab",
            "pod/x",
            "user/a\nb",
        ] {
            let error = Target::parse(wrong).unwrap_err().to_string();
            assert!(error.contains("node/NAME"), "{error}");
        }
        let shown = Target::parse("serial/01:AB").unwrap().to_string();
        assert_eq!(shown, "serial/1ab");
    }

    #[test]
    fn what_is_replaced_holds_for_everyone_who_shares_it() {
        let (ours, node) = (Revocations::default(), node());
        let theirs = ours.clone();
        assert!(!theirs.has(&node));
        ours.replace(revoked("node/edge-1", start()));
        assert!(theirs.has(&node));
    }
}
