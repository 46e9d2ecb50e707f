//! Floating addresses: several machines on a link claim an address, and one of them has it.
//!
//! The holder has the address on its interface, so its kernel answers ARP and NDP. The others ask
//! for the address in the same way, and one takes it when nobody answers. This needs no server and
//! no open port. The kernel removes an address that its holder does not renew.

mod election;
mod frames;
#[doc(hidden)]
pub mod fuzz;
mod links;
#[doc(hidden)]
pub(crate) mod precedence;

use crate::limits::{FLOAT_SURVEY_TICKS, FLOAT_TICK, MACHINE_LEASE_SECONDS, PROCESS_LEASE_SECONDS};
use crate::linux::netlink::{self, Netlink};
use election::Seat;
use links::{Interface, Links, Wire};
use parking_lot::Mutex;
use precedence::Precedences;
use std::collections::{BTreeMap, btree_map::Entry};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// What must live for an address to stay where it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tenure {
    /// The machine. The process may be away for [`MACHINE_LEASE_SECONDS`].
    Machine,
    /// The process, which announces the address at each tick.
    Process,
}

/// For each address, this machine's rank: the lowest takes a free address first. With `None` the
/// machine must not have the address.
pub type Claims = BTreeMap<IpAddr, Option<u32>>;

/// Takes part in the elections of some addresses. It has a thread only while it claims one.
/// Dropping it leaves the addresses until their leases end.
#[derive(Debug)]
pub struct Announcer(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    tenure: Tenure,
    home: Option<IpAddr>,
    claims: Claims,
    precedences: Precedences,
    floats: BTreeMap<IpAddr, Float>,
    /// By [`Interface::wire`].
    wires: BTreeMap<(u32, bool), Wire>,
    own_macs: Vec<frames::Mac>,
    unplaced: Vec<IpAddr>,
    is_ticking: bool,
}

#[derive(Debug)]
struct Float {
    place: Interface,
    seat: Seat,
    renewed: Option<Instant>,
}

impl Announcer {
    /// An address goes to the interface whose network contains it, or else to the one with `home`.
    #[must_use]
    pub fn new(tenure: Tenure, home: Option<IpAddr>) -> Self {
        Self(Arc::new(Mutex::new(State {
            tenure,
            home,
            claims: Claims::new(),
            precedences: Precedences::new(),
            floats: BTreeMap::new(),
            wires: BTreeMap::new(),
            own_macs: Vec::new(),
            unplaced: Vec::new(),
            is_ticking: false,
        })))
    }

    /// Replaces the claims. Addresses that are not claimed any more are given up at once.
    ///
    /// # Errors
    /// What the kernel said. The call may be repeated.
    pub fn claim(&self, claims: Claims) -> io::Result<()> {
        let mut state = self.0.lock();
        if claims.is_empty() && state.claims.is_empty() && state.floats.is_empty() {
            return Ok(());
        }
        let links = Links::read()?;
        for address in claims
            .keys()
            .filter(|address| !state.claims.contains_key(address))
        {
            if let Err(why) = links.place(*address, state.home) {
                tracing::warn!(%address, why, "this machine cannot announce an address");
            }
        }
        state.claims = claims;
        state.survey(&links)?;
        if state.wants_any() && !state.is_ticking {
            let weak = Arc::downgrade(&self.0);
            std::thread::Builder::new()
                .name("announcer".into())
                .spawn(move || run(&weak))?;
            state.is_ticking = true;
        }
        Ok(())
    }

    /// Whether this machine or another one is known to have a claimed address.
    #[must_use]
    pub fn is_served(&self, address: IpAddr) -> bool {
        self.0
            .lock()
            .floats
            .get(&address)
            .is_some_and(|float| float.seat.is_served())
    }

    pub(crate) fn set_precedences(&self, precedences: Precedences) {
        self.0.lock().precedences = precedences;
    }

    /// The claimed addresses that this machine has on an interface, or is to take over.
    pub(crate) fn held(&self) -> Vec<IpAddr> {
        let state = self.0.lock();
        let floats = state.floats.iter();
        let held = floats.filter(|(_, float)| {
            (float.seat.holds() && float.renewed.is_some()) || float.seat.is_successor()
        });
        held.map(|(address, _)| *address).collect()
    }

    /// The addresses that this machine may take, and has no interface for.
    pub(crate) fn unplaced(&self) -> Vec<IpAddr> {
        self.0.lock().unplaced.clone()
    }

    /// Checks that this machine could hold an address.
    ///
    /// # Errors
    /// Why it could not.
    pub fn check(&self, address: IpAddr) -> io::Result<()> {
        let place = Links::read()?
            .place(address, self.0.lock().home)
            .map_err(io::Error::other)?;
        Wire::open(&place)?;
        // The kernel checks the right before it finds that loopback has no such address.
        give_up(crate::linux::plumbing::LOOPBACK, address)
    }
}

/// A node's rank for an address, by rendezvous hashing: all nodes compute the same order, and
/// addresses spread over them. `None` when it is not one of `nodes`.
#[must_use]
pub fn rank(address: IpAddr, node: &str, nodes: &[&str]) -> Option<u32> {
    use crate::linux::hash;
    let seed = hash(&address.to_string());
    // The finalizer of SplitMix64: FNV alone keeps similar names close together.
    let weight = |name: &str| {
        let mixed = hash(name) ^ seed;
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb)
    };
    let own = nodes.contains(&node).then(|| weight(node))?;
    nodes
        .iter()
        .filter(|other| weight(other) > own)
        .count()
        .try_into()
        .ok()
}

/// An address of this machine that does not float: the given one, or one of the same interface.
/// The kernel chooses a floating address as the source of packets to that address.
#[must_use]
pub fn fixed(address: IpAddr) -> IpAddr {
    stable_address(address).unwrap_or(address)
}

/// The address to tell other machines, for a source that the routes chose. It is never a floating
/// or an IPv6 link-local one, and a temporary one only if its network has no other.
#[must_use]
#[doc(hidden)]
pub fn stable_address(source: IpAddr) -> Option<IpAddr> {
    Links::read().map_or(Some(source), |links| links.stable(source))
}

fn run(state: &Weak<Mutex<State>>) {
    let mut told = String::new();
    for tick in (1..=FLOAT_SURVEY_TICKS).cycle() {
        let Some(shared) = state.upgrade() else {
            return;
        };
        let mut state = shared.lock();
        state.is_ticking = state.wants_any();
        if !state.is_ticking {
            return;
        }
        let surveyed = if tick == FLOAT_SURVEY_TICKS {
            Links::read().and_then(|links| state.survey(&links))
        } else {
            Ok(())
        };
        if let Err(error) = surveyed.and(state.tick())
            && told != error.to_string()
        {
            tracing::warn!(%error, "an address cannot be announced");
            told = error.to_string();
        }
        drop(state);
        drop(shared);
        std::thread::sleep(FLOAT_TICK);
    }
}

impl State {
    fn wants_any(&self) -> bool {
        self.claims.values().any(Option::is_some)
    }

    /// Makes the elections fit the claims and the machine's interfaces.
    fn survey(&mut self, links: &Links) -> io::Result<()> {
        self.own_macs = links.macs();
        self.unplaced = self
            .claims
            .iter()
            .filter(|(address, rank)| rank.is_some() && links.lacks_place(**address, self.home))
            .map(|(address, _)| *address)
            .collect();
        let dropped = self
            .floats
            .keys()
            .filter(|address| !self.claims.contains_key(address));
        let all: Claims = dropped
            .map(|address| (*address, None))
            .chain(self.claims.clone())
            .collect();
        for (address, rank) in all {
            // Without a carrier nobody is heard, and every address would seem free.
            let wanted = rank.zip(
                links
                    .place(address, self.home)
                    .ok()
                    .filter(|place| place.has_carrier),
            );
            let present = links.floats_on(address);
            let is_held = present.is_some() && present == wanted.map(|(_, place)| place.index);
            if let Some(index) = present.filter(|_| !is_held) {
                give_up(index, address)?;
                tracing::info!(%address, "this machine gives an address up");
            }
            let known = self.floats.remove(&address);
            let Some((rank, place)) = wanted else {
                continue;
            };
            if let Entry::Vacant(entry) = self.wires.entry(place.wire()) {
                entry.insert(Wire::open(&place)?);
            }
            let known = known.filter(|float| float.place == place && float.seat.holds() == is_held);
            let mut float = known.unwrap_or_else(|| Float {
                place,
                seat: Seat::new(self.tenure, place.mac, is_held),
                renewed: None,
            });
            float.seat.rank = rank;
            self.floats.insert(address, float);
        }
        self.wires
            .retain(|key, _| self.floats.values().any(|float| float.place.wire() == *key));
        self.count();
        Ok(())
    }

    fn tick(&mut self) -> io::Result<()> {
        for (key, wire) in &self.wires {
            // Another interface of this machine on the same link answers too.
            for sign in wire
                .signs()
                .filter(|sign| !self.own_macs.contains(&sign.holder))
            {
                if let Some(float) = self
                    .floats
                    .get_mut(&sign.address)
                    .filter(|float| float.place.wire() == *key)
                {
                    float.seat.hear(&sign);
                }
            }
        }
        let mut result = Ok(());
        for (address, float) in &mut self.floats {
            let precedence = self.precedences.get(address).copied();
            float.seat.precedence = precedence.unwrap_or_default();
            result =
                result.and(float.tick(*address, &self.wires[&float.place.wire()], self.tenure));
        }
        result
    }

    fn count(&self) {
        crate::metrics::addresses_count(
            self.floats
                .values()
                .filter(|float| float.seat.holds())
                .count(),
        );
    }
}

impl Float {
    fn tick(&mut self, address: IpAddr, wire: &Wire, tenure: Tenure) -> io::Result<()> {
        let (held, steps) = (self.seat.holds(), self.seat.tick());
        let seconds = match tenure {
            Tenure::Machine => MACHINE_LEASE_SECONDS,
            Tenure::Process => PROCESS_LEASE_SECONDS,
        };
        let is_due = self
            .renewed
            .is_none_or(|at| at.elapsed() > Duration::from_secs(seconds.into()) / 6);
        if self.seat.holds() && is_due {
            change(netlink::lease_address(self.place.index, address, seconds))?;
            self.renewed = Some(Instant::now());
        }
        if held && !self.seat.holds() {
            self.renewed = None;
            give_up(self.place.index, address)?;
            tracing::warn!(%address, "another machine has or takes over this address; this one gives it up");
        } else if !held && self.seat.holds() {
            tracing::info!(%address, "this machine takes an address");
        }
        steps.into_iter().try_for_each(|step| {
            wire.send(&frames::write(
                step,
                address,
                self.place.mac,
                self.place.source,
            ))
        })
    }
}

fn give_up(index: u32, address: IpAddr) -> io::Result<()> {
    change(netlink::end_lease(index, address))
}

fn change(request: netlink::Request) -> io::Result<()> {
    Netlink::open()?
        .change(vec![request])
        .map_err(|refused| refused.source)
}
