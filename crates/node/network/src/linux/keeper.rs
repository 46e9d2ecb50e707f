//! Keeps the machine as the data plane has set it up. A round compares, repairs, and remembers what
//! it could not repair.
//!
//! The kernel announces changes of rules, links, addresses and routes. A round lists only what was
//! announced, so a quiet one costs a few system calls and one more for each pod. A full round lists
//! regardless, for the changes that the kernel does not announce.

mod detours;
mod links;

use super::journal::{Changed, Changes};
use super::netlink::Notices;
use super::openings::{Firewall, Opened};
use super::sysctls::Sysctl;
use super::{LinuxDataplane, conntrack_limit};
use crate::dataplane::DataplaneError;
use crate::limits::{
    FAILED_ROUNDS_COUNT, LEGACY_ROUNDS_COUNT, UNTOLD_REPAIRS_COUNT, WIREGUARD_ROUNDS_COUNT,
};
use crate::metrics;
use crate::upkeep::{Faults, Upkeep};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as _;

/// How much a round lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Announced,
    Full,
}

/// What one round leaves to the next.
#[derive(Debug)]
pub(super) struct Keeper {
    notices: Notices,
    rounds: u64,
    /// The last round repaired links. One damage may have hidden another.
    has_repaired: bool,
    /// Changes of our tables that are not repaired yet.
    owed: Changes,
    /// For how many rounds in a row each area has failed, and why.
    failures: BTreeMap<Area, (u32, String)>,
    untold: Upkeep,
    /// The firewalls whose copied denials are right until a change of rules is announced.
    copied: BTreeSet<Firewall>,
}

/// What is repaired, and fails, on its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Area {
    Forwarding,
    Addresses,
    Guard,
    Encryption,
    Policies,
    Services,
    Survey,
    Pods,
    Routes,
    Tracking,
    Keys,
    Detours,
    ConntrackLimit,
    Denials(Firewall),
    Firewall(Firewall),
}

/// Sentences about what was repaired.
type Repaired = Result<Vec<String>, DataplaneError>;

impl Area {
    /// Whether pods have no network, or no protection, while it fails.
    fn is_vital(self) -> bool {
        self <= Self::Services
    }

    fn subject(self) -> &'static str {
        match self {
            Self::Forwarding => "Forwarding",
            Self::Addresses => "The node's address for pods and services",
            Self::Guard => "The table that checks the sources of packets",
            Self::Encryption => "Encryption between nodes",
            Self::Keys => "The file with the node's key",
            Self::Policies => "The table of network policies",
            Self::Services => "The table of service rules",
            Self::Survey => "The machine's network",
            Self::Pods => "The link of a pod",
            Self::Routes => "The way to other nodes' pods",
            Self::Detours => "The way to pods",
            Self::Tracking | Self::ConntrackLimit => "Connection tracking",
            Self::Denials(_) => "The copy of the firewall's denials for published ports",
            Self::Firewall(_) => "A firewall",
        }
    }
}

impl Keeper {
    pub(super) fn new(notices: Notices) -> Self {
        Self {
            notices,
            rounds: 0,
            has_repaired: false,
            owed: Changes::default(),
            failures: BTreeMap::new(),
            untold: Upkeep::default(),
            copied: BTreeSet::new(),
        }
    }

    pub(super) fn take(&mut self) -> Upkeep {
        std::mem::take(&mut self.untold)
    }

    fn note(&mut self, area: Area, result: Repaired) {
        match result {
            Ok(repairs) => {
                self.failures.remove(&area);
                self.tell(repairs);
            }
            Err(error) => {
                let (subject, cause) = (area.subject(), error.source());
                let cause = cause.map(|it| format!(": {it}")).unwrap_or_default();
                let words = format!("{error}{cause}");
                let line = words.lines().next().unwrap_or_default();
                self.fail(area, format!("{subject} cannot be repaired: {line}."));
            }
        }
    }

    fn note_failure(&mut self, area: Area, failure: Option<String>) {
        match failure {
            Some(message) => self.fail(area, message),
            None => self.note(area, Ok(Vec::new())),
        }
    }

    fn tell(&mut self, repairs: impl IntoIterator<Item = String>) {
        for repair in repairs {
            tracing::warn!("{repair}");
            metrics::repaired();
            if self.untold.repaired.len() < UNTOLD_REPAIRS_COUNT {
                self.untold.repaired.push(repair);
            }
        }
    }

    fn fail(&mut self, area: Area, message: String) {
        let (rounds, known) = self.failures.entry(area).or_default();
        *rounds = rounds.saturating_add(1);
        if *known != message {
            tracing::warn!("{message}");
            *known = message;
        }
    }

    fn failed_rounds(&self, area: Area) -> u32 {
        self.failures.get(&area).map_or(0, |(rounds, _)| *rounds)
    }

    fn faults(&self) -> Faults {
        // Firewalls come last, so that their "Next:" ends the message.
        let join = |vital: bool| {
            let lasting = self.failures.iter().filter(|(area, (rounds, _))| {
                area.is_vital() == vital && *rounds >= FAILED_ROUNDS_COUNT
            });
            let messages: Vec<&str> = lasting.map(|(_, (_, message))| message.as_str()).collect();
            (!messages.is_empty()).then(|| messages.join(" "))
        };
        Faults {
            unavailable: join(true),
            drifted: join(false),
            local_ports: None,
        }
    }
}

impl LinuxDataplane {
    /// One round. A failure in one area keeps no other from being repaired.
    pub(super) async fn round(&self, keeper: &mut Keeper, depth: Depth) {
        keeper.rounds += 1;
        // Nothing was announced of the time before this process.
        let depth = if keeper.rounds == 1 {
            Depth::Full
        } else {
            depth
        };
        keeper.note(Area::Forwarding, self.keep_forwarding());
        let is_announced = keeper.notices.take() || depth == Depth::Full;
        self.keep_wireguard(keeper, is_announced).await;
        self.keep_links(keeper, is_announced).await;
        let firewalls = self.keep_tables(keeper, depth).await;
        keeper.note(Area::Tracking, keep_tracking());
        keeper.note_failure(Area::ConntrackLimit, conntrack_limit::keep());
        // Legacy iptables announces nothing.
        let is_legacy_due = keeper.rounds.is_multiple_of(LEGACY_ROUNDS_COUNT);
        for (firewall, is_due) in [
            (Firewall::Nftables, firewalls),
            (Firewall::Legacy, is_legacy_due),
        ] {
            // Denials come first, so that an opening lets nothing past them.
            self.follow_denials(keeper, firewall, is_due, depth).await;
            let area = Area::Firewall(firewall);
            let is_unsure = (1..FAILED_ROUNDS_COUNT).contains(&keeper.failed_rounds(area));
            if is_due || is_unsure || depth == Depth::Full {
                let opened = self.open(firewall).await;
                keeper.tell(opened.changed.iter().map(|place| {
                    format!("A firewall was started or reloaded. {place} accepts pods again.")
                }));
                keeper.note_failure(area, opened.failure);
            }
        }
        // A failure that is too young to be told is no evidence of health either.
        let is_known = self.faults.lock().is_some();
        if is_known || keeper.failures.is_empty() || keeper.rounds >= FAILED_ROUNDS_COUNT.into() {
            *self.faults.lock() = Some(keeper.faults());
        }
    }

    /// Has a firewall accept what pods send and get.
    pub(super) async fn open(&self, firewall: Firewall) -> Opened {
        let opened = self.openings.ensure(firewall, &self.nft).await;
        self.opened.lock().insert(firewall, opened.clone());
        opened
    }

    async fn follow_denials(
        &self,
        keeper: &mut Keeper,
        firewall: Firewall,
        is_due: bool,
        depth: Depth,
    ) {
        let area = Area::Denials(firewall);
        let is_unsure = (1..FAILED_ROUNDS_COUNT).contains(&keeper.failed_rounds(area));
        let may_be_stale = depth == Depth::Full && !keeper.copied.contains(&firewall);
        if !(is_due || is_unsure || may_be_stale) {
            return;
        }
        keeper.copied.remove(&firewall);
        match self.keep_denials(firewall).await {
            Ok(copied) => {
                if firewall == Firewall::Nftables && !copied.has_sets {
                    keeper.copied.insert(firewall);
                }
                keeper.note_failure(area, copied.failure);
            }
            Err(error) => keeper.note(area, Err(error)),
        }
    }

    async fn keep_wireguard(&self, keeper: &mut Keeper, is_announced: bool) {
        let is_failing = keeper.failed_rounds(Area::Encryption) > 0;
        if is_announced || is_failing || keeper.rounds.is_multiple_of(WIREGUARD_ROUNDS_COUNT) {
            let sentence = "The WireGuard interface, its peers or its routes were changed or removed. They are set again.";
            let told = |repaired: bool| Vec::from_iter(repaired.then(|| sentence.to_owned()));
            keeper.note(Area::Encryption, self.keep_encryption().await.map(told));
            keeper.note(Area::Keys, self.keep_keys().await.map(|()| Vec::new()));
        }
    }

    fn keep_forwarding(&self) -> Repaired {
        let was_off = self.turn_forwarding_on()?;
        let sentence = || "The sysctl net.ipv4.ip_forward was changed. It is 1 again.".to_owned();
        Ok(Vec::from_iter(was_off.then(sentence)))
    }

    /// Repairs our tables, and returns whether other programs' rules may have changed.
    async fn keep_tables(&self, keeper: &mut Keeper, depth: Depth) -> bool {
        let is_quiet = self.journal.lock().is_quiet();
        if is_quiet && keeper.owed == Changes::default() && depth == Depth::Announced {
            return false;
        }
        // The table of services can be busy for seconds. Policies do not wait meanwhile.
        let mut table = self.table.lock().await;
        let mut filter = self.filter.lock().await;
        let mut guard = self.guard.lock().await;
        let changes = self.journal.lock().take();
        let policies = keeper.owed.policies.max(changes.policies);
        let services = keeper.owed.services.max(changes.services);
        let sources = keeper.owed.guard.max(changes.guard);
        let look = |changed| changed != Changed::No || depth == Depth::Full;
        let sentence = |what: &str, repaired: bool| {
            let sentence = format!(
                "Another program changed or removed the rules of {what}. They are written again."
            );
            Vec::from_iter(repaired.then_some(sentence))
        };
        // What is owed stays owed when a repair fails.
        let owed = |result: &Result<bool, _>, changed: Changed| match result {
            Ok(_) => Changed::No,
            Err(_) => changed.max(Changed::Perhaps),
        };
        if look(sources) {
            let result = guard.repair(sources).await;
            keeper.owed.guard = owed(&result, sources);
            let result = result.map(|it| sentence("packets' sources", it));
            keeper.note(Area::Guard, result);
        }
        drop(guard);
        if look(policies) {
            let result = filter.repair(policies).await;
            keeper.owed.policies = owed(&result, policies);
            let result = result.map(|it| sentence("network policies", it));
            keeper.note(Area::Policies, result);
        }
        drop(filter);
        if look(services) {
            let result = table.repair(services).await;
            keeper.owed.services = owed(&result, services);
            keeper.note(Area::Services, result.map(|it| sentence("services", it)));
        }
        changes.firewalls
    }
}

pub(super) fn keep_tracking() -> Repaired {
    let settings = Sysctl::of_tracking();
    let raised = settings.iter().map(Sysctl::raise);
    raised.filter_map(Result::transpose).collect()
}
