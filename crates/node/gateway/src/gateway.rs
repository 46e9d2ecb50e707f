//! The gateway as a whole, and how its table changes.

use crate::access_log::AccessLog;
use crate::former::{FormerRules, RuleHistory};
use crate::limits::{ALL_GATHERED_COUNT, CONNECTIONS_COUNT, CONNECTIONS_PER_HELD_COUNT};
use crate::metrics::{Counts, Tally, UNROUTED};
use crate::ports::{Placement, Ports, Sockets, address_of};
use crate::rule::Compiler;
use crate::settings::{Settings, range};
use crate::sleep::{self, Bell, Orders};
use crate::table::{Entry, Table};
use crate::tls;
use arc_swap::ArcSwap;
use ipnet::IpNet;
use nix::sys::resource::{Resource, getrlimit};
use parking_lot::Mutex;
use pontoon_routes::sleep::Report;
use pontoon_routes::{self as routes, Target};
use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// A change of the table and of endpoints.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Change {
    /// Whether the entries that are not named go.
    pub all: bool,
    /// Entries by key. `None` removes one.
    pub entries: Vec<(String, Option<routes::internal::Entry>)>,
    /// All endpoints of these targets. A change of entries forgets the targets that no site names.
    pub endpoints: Vec<(Target, Vec<SocketAddr>)>,
}

/// Serves a table. When it is dropped, it stops accepting and its connections drain.
pub struct Gateway {
    pub(crate) shared: Arc<Shared>,
    state: Mutex<State>,
}

/// What all connections use.
pub(crate) struct Shared {
    pub(crate) table: ArcSwap<Table>,
    pub(crate) former_rules: ArcSwap<FormerRules>,
    pub(crate) workers: Vec<Handle>,
    pub(crate) tls: tls::Configs,
    pub(crate) trusted_proxies: Vec<IpNet>,
    /// See [`Settings::ports`].
    pub(crate) moved_ports: BTreeMap<u16, SocketAddr>,
    pub(crate) log: Option<AccessLog>,
    pub(crate) logs_all: bool,
    /// Without spans, the headers of a trace pass like any others.
    pub(crate) makes_spans: bool,
    /// One for each connection that may still come.
    pub(crate) places: Arc<Semaphore>,
    pub(crate) capacity: usize,
    /// One for each core that may hash a password.
    pub(crate) hashing: Arc<Semaphore>,
    /// One for each part of a body that may still be read ahead.
    pub(crate) gathering: Arc<Semaphore>,
    /// One for each request that may still wait for a sleeping service.
    pub(crate) holding: Semaphore,
    pub(crate) bell: Bell,
    /// Those under way.
    pub(crate) requests: AtomicUsize,
    pub(crate) retries: AtomicU64,
    pub(crate) unrouted: Counts,
    /// Only a benchmark turns it off.
    pub(crate) counts_traffic: AtomicBool,
}

struct State {
    entries: BTreeMap<String, Entry>,
    /// By the key of their entry.
    problems: BTreeMap<String, Vec<String>>,
    compiler: Compiler,
    history: RuleHistory,
    sleepers: Orders,
    ports: Ports,
}

impl Shared {
    pub(crate) fn new(
        settings: &Settings,
        workers: Vec<Handle>,
        to_pods: &ClientConfig,
        log: Option<AccessLog>,
    ) -> io::Result<Self> {
        // A client needs a descriptor, its pod another, and some are in pools.
        let (files, _) = getrlimit(Resource::RLIMIT_NOFILE)?;
        let capacity = (files / 3).min(CONNECTIONS_COUNT as u64) as usize;
        let trusted = settings.trusted_proxies.iter().map(|text| range(text));
        Ok(Self {
            table: ArcSwap::default(),
            former_rules: ArcSwap::default(),
            hashing: Arc::new(Semaphore::new(workers.len().div_ceil(2))),
            workers,
            tls: tls::Configs::new(to_pods)?,
            trusted_proxies: trusted
                .collect::<Result<_, _>>()
                .map_err(io::Error::other)?,
            moved_ports: settings.ports.clone(),
            log,
            logs_all: settings.access_log,
            makes_spans: false,
            places: Arc::new(Semaphore::new(capacity)),
            capacity,
            gathering: Arc::new(Semaphore::new(ALL_GATHERED_COUNT)),
            holding: Semaphore::new(capacity / CONNECTIONS_PER_HELD_COUNT),
            bell: Bell::new()?,
            requests: AtomicUsize::new(0),
            retries: AtomicU64::new(0),
            unrouted: Counts::default(),
            counts_traffic: AtomicBool::new(true),
        })
    }

    /// Whether idle connections have to make room.
    pub(crate) fn is_crowded(&self) -> bool {
        self.places.available_permits() < self.capacity / 4
    }
}

impl Gateway {
    /// A gateway for tests, on the current runtime. Each port of the table gets a free port of
    /// 127.0.0.1. It trusts no pod that speaks TLS.
    ///
    /// # Panics
    /// Outside a runtime of tokio, and if the system gives no random numbers.
    #[must_use]
    pub fn on_loopback() -> Self {
        let to_pods = trusting(RootCertStore::empty());
        let shared = Shared::new(
            &Settings::default(),
            vec![Handle::current()],
            &to_pods,
            None,
        );
        Self::new(
            shared.expect("a key can be made"),
            Ports::new(Placement::Loopback, Sockets::new()),
        )
    }

    pub(crate) fn new(shared: Shared, ports: Ports) -> Self {
        let state = State {
            entries: BTreeMap::new(),
            problems: BTreeMap::new(),
            compiler: Compiler::default(),
            history: RuleHistory::default(),
            sleepers: Orders::new(),
            ports,
        };
        Self {
            shared: Arc::new(shared),
            state: Mutex::new(state),
        }
    }

    /// Puts a change in force, and tries again to open ports. Returns all that is wrong with the
    /// table, a sentence each.
    pub(crate) fn update(&self, change: Change) -> Vec<String> {
        let mut state = self.state.lock();
        for (target, addresses) in change.endpoints {
            state
                .compiler
                .services
                .entry(target)
                .or_default()
                .set(&addresses);
        }
        if change.all {
            let named: BTreeSet<&String> = change.entries.iter().map(|(key, _)| key).collect();
            state.entries.retain(|key, _| named.contains(key));
            state.problems.clear();
        }
        if change.all || !change.entries.is_empty() {
            for (key, entry) in change.entries {
                state.put(key, entry);
            }
            // No request may find a sleeping service before its gate is closed.
            sleep::obey(&state.sleepers, &state.compiler.services);
            self.shared
                .table
                .store(Arc::new(Table::new(&state.entries)));
            let State {
                history, entries, ..
            } = &mut *state;
            self.shared
                .former_rules
                .store(Arc::new(history.update(entries)));
            state.forget_unused();
        }
        let mut problems = state.ports.set(&self.shared);
        problems.extend(state.problems.values().flatten().cloned());
        problems
    }

    pub(crate) fn unopened_ports(&self) -> BTreeMap<String, u16> {
        self.state.lock().ports.unopened.clone()
    }

    /// Puts the orders for all Deployments that may sleep in force.
    pub(crate) fn order_sleep(&self, orders: Orders) -> Vec<(String, Report)> {
        let mut state = self.state.lock();
        state.sleepers = orders;
        sleep::obey(&state.sleepers, &state.compiler.services)
    }

    /// Where a TCP port of the table is served.
    #[must_use]
    pub fn address(&self, port: u16) -> Option<SocketAddr> {
        address_of(self.state.lock().ports.sockets.get(&port)?)
    }

    pub(crate) fn with_ports<T>(&self, work: impl FnOnce(&mut Ports) -> T) -> T {
        work(&mut self.state.lock().ports)
    }

    pub(crate) fn connections(&self) -> usize {
        self.shared.capacity - self.shared.places.available_permits()
    }

    pub(crate) fn take_tally(&self) -> Tally {
        let mut routes = Vec::from_iter(
            self.shared
                .unrouted
                .take()
                .map(|taken| (UNROUTED.to_owned(), taken)),
        );
        self.state.lock().compiler.counts.retain(|route, counts| {
            let used = Arc::strong_count(counts) > 1;
            routes.extend(counts.take().map(|taken| (route.clone(), taken)));
            used
        });
        let mut requests = Vec::new();
        for (target, service) in &self.state.lock().compiler.services {
            let count = service.requests.swap(0, Relaxed);
            requests.extend((count > 0).then(|| (target.clone(), count)));
        }
        let existing = self.state.lock().compiler.counts.keys().cloned().collect();
        Tally {
            routes,
            existing,
            traffic: self.state.lock().compiler.traffic.take(),
            requests,
            retries: self.shared.retries.swap(0, Relaxed),
            lines_dropped: self.shared.log.as_ref().map_or(0, AccessLog::take_dropped),
            connections: self.connections(),
        }
    }
}

impl State {
    /// An entry that cannot be used leaves the one before it in force.
    fn put(&mut self, key: String, entry: Option<routes::internal::Entry>) {
        match entry.map(|entry| Entry::new(entry, &mut self.compiler)) {
            None => drop(self.entries.remove(&key)),
            Some(Ok(entry)) => drop(self.entries.insert(key.clone(), entry)),
            Some(Err(why)) => self
                .compiler
                .problems
                .push(format!("{key} is not used: {why}")),
        }
        match std::mem::take(&mut self.compiler.problems) {
            none if none.is_empty() => self.problems.remove(&key),
            problems => self.problems.insert(key, problems),
        };
    }

    fn forget_unused(&mut self) {
        let mut used = BTreeSet::<&Target>::new();
        for entry in self.entries.values() {
            match entry {
                Entry::Site(site) => used.extend(&site.targets),
                Entry::Relay(relay) => used.extend(&relay.targets),
                Entry::Certificate(_) | Entry::Challenge(..) => {}
            }
        }
        self.compiler
            .services
            .retain(|target, _| used.contains(&target));
        (self.compiler.usage).retain(|_, usage| Arc::strong_count(usage) > 1);
    }
}

pub(crate) fn trusting(roots: RootCertStore) -> ClientConfig {
    ClientConfig::builder_with_provider(Arc::new(tls::provider()))
        .with_safe_default_protocol_versions()
        .expect("ring has every version")
        .with_root_certificates(roots)
        .with_no_client_auth()
}

/// Turns the counting of traffic off or on, so that a benchmark can measure its cost.
pub fn set_counts_traffic(gateway: &Gateway, counts: bool) {
    gateway.shared.counts_traffic.store(counts, Relaxed);
}

/// The traffic of a gateway in this process since the last call.
pub fn take_traffic(gateway: &Gateway) -> crate::traffic::TrafficSamples {
    gateway.take_tally().traffic
}
