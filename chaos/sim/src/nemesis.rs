//! What goes wrong: one fault after the other, several at once.

mod replace;
mod rollback;

use crate::chance::Chance;
use crate::disk::{DiskCopy, Loss};
use crate::member::{Member, Setting};
use crate::trace::Trace;
use pontoon_identity::{KeyId, Keyring, Secret};
use pontoon_state::keys::Keys as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// How long everything takes in one direction between members that are far from each other, at
/// most: half of the longest round trip that servers adapt to.
const MOST_DISTANT_MILLIS: u64 = 150;

/// How far apart the directions of a partition come back, at most: a few elections.
const MENDED_APART_MILLIS: u64 = 300;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A process is killed; its peers are told.
    Kill,
    /// A machine loses power, and what it had not synced.
    PowerLoss,
    /// So do all at once.
    PowerLossOfAll,
    /// Two sides do not hear each other.
    Split,
    /// One direction between two members is cut.
    OneWay,
    /// Two halves know each other through one member alone.
    Bridge,
    /// The leader hears nobody, or nobody hears it.
    IsolateLeader,
    /// A member's links get slow.
    Slow,
    /// Segments are lost now and then.
    Lossy,
    /// A connection is reset.
    Reset,
    /// A member stands still.
    Pause,
    /// Its time of day jumps.
    ClockJump,
    /// Its clock runs fast or slow.
    ClockRate,
    /// Its syncs take long.
    SlowDisk,
    /// Its next sync fails.
    SyncError,
    /// Its disk is full.
    FullDisk,
    /// Its disk is almost full.
    AlmostFullDisk,
    /// Everyone makes a snapshot.
    Snapshots,
    /// A spare member joins, learns, and votes.
    Join,
    /// Leadership is handed over.
    Transfer,
    /// A member is removed for good.
    Remove,
    /// A bit of a member's log turns. The member may go on, and be replaced when it does not.
    BitRot,
    /// The key that stored data is sealed with is replaced, and keys that nothing on a member's
    /// disk needs are forgotten.
    Rotate,
    /// All members are far from each other.
    Distance,
    /// Who watches at a member stops reading for a while.
    IdleReaders,
    /// A member comes back from an older copy of its disk.
    Rollback,
    /// For a while, a member's connections break in the middle of a write.
    Tear,
}

impl Kind {
    /// The kinds that every seed chooses from. Rollbacks and tears have their own sorts of runs.
    pub const ALL: [Self; 25] = [
        Self::Kill,
        Self::PowerLoss,
        Self::PowerLossOfAll,
        Self::Split,
        Self::OneWay,
        Self::Bridge,
        Self::IsolateLeader,
        Self::Slow,
        Self::Lossy,
        Self::Reset,
        Self::Pause,
        Self::ClockJump,
        Self::ClockRate,
        Self::SlowDisk,
        Self::SyncError,
        Self::FullDisk,
        Self::AlmostFullDisk,
        Self::Snapshots,
        Self::Join,
        Self::Transfer,
        Self::Remove,
        Self::BitRot,
        Self::Rotate,
        Self::Distance,
        Self::IdleReaders,
    ];
}

/// What ends a fault.
#[derive(Debug, Clone)]
enum Cure {
    Start(u64),
    Mend(Vec<(u64, u64)>),
    Quicken(u64),
    Steady(u64),
    Heal(u64),
    Near,
    Whole,
    Read(u64),
}

/// The faults of a run.
#[derive(Debug)]
pub struct Nemesis {
    chance: Chance,
    trace: Trace,
    kinds: Vec<Kind>,
    between_millis: (u64, u64),
    lasting_millis: u64,
    seed: u64,
    next: Duration,
    cures: Vec<(Duration, Cure)>,
    /// Members whose log is damaged, and when to ask next that they be replaced.
    damaged: BTreeMap<u64, Duration>,
    /// Removals that may still be on their way.
    removals: Arc<AtomicU64>,
    /// Disks that members may go back to.
    copies: BTreeMap<u64, DiskCopy>,
    /// A member that went back, and the last index of the log that it lost.
    catching_up: Option<(u64, u64)>,
    /// How often each kind happened.
    pub happened: BTreeMap<String, u64>,
}

impl Nemesis {
    /// For a plan's faults.
    pub fn new(plan: &crate::plan::Plan, seed: u64, trace: Trace) -> Self {
        Self {
            chance: Chance::new(seed, "nemesis"),
            trace,
            kinds: plan.faults.clone(),
            between_millis: plan.between_millis,
            lasting_millis: plan.lasting_millis,
            seed,
            // The first leader may be elected in peace.
            next: Duration::from_millis(500),
            cures: Vec::new(),
            damaged: BTreeMap::new(),
            removals: Arc::default(),
            copies: BTreeMap::new(),
            catching_up: None,
            happened: BTreeMap::new(),
        }
    }

    /// What is due happens.
    pub fn step(
        &mut self,
        now: Duration,
        members: &mut BTreeMap<u64, Member>,
        setting: &Setting,
    ) -> std::io::Result<()> {
        let (due, later) = std::mem::take(&mut self.cures)
            .into_iter()
            .partition(|(when, _)| *when <= now);
        self.cures = later;
        let due: Vec<(Duration, Cure)> = due;
        for (_, cure) in due {
            self.cure(&cure, now, members, setting)?;
        }
        self.bury(now, members, setting);
        self.replace(now, members, setting);
        if now >= self.next && self.has_caught_up(members) {
            self.next = now
                + self
                    .chance
                    .millis(self.between_millis.0, self.between_millis.1);
            if let Some(kind) = self.chance.pick(&self.kinds).copied()
                && self.happen(kind, now, members, setting)
            {
                *self.happened.entry(format!("{kind:?}")).or_default() += 1;
            }
        }
        Ok(())
    }

    /// Members that have failed end, as their processes would, and are started again.
    fn bury(&mut self, now: Duration, members: &mut BTreeMap<u64, Member>, setting: &Setting) {
        for member in members.values_mut() {
            if let Some(reason) = member.failed() {
                self.trace
                    .event(&format!("member {} has failed: {reason}", member.id));
                member.die(&setting.net, false, Loss::Nothing);
                member.left = reason.contains("was removed from this cluster");
                if member.disk.is_damaged() {
                    self.damaged.entry(member.id).or_insert(now);
                } else if !member.left {
                    let back = now + self.chance.millis(50, self.lasting_millis);
                    self.cures.push((back, Cure::Start(member.id)));
                }
            }
        }
    }

    /// A member ran into what ends its life only here.
    pub fn fell(&mut self, now: Duration, member: &mut Member, setting: &Setting) {
        self.trace
            .event(&format!("member {} fell over an assertion", member.id));
        *self.happened.entry("Assertion".into()).or_default() += 1;
        member.die(&setting.net, false, Loss::Nothing);
        self.last(now, Cure::Start(member.id));
    }

    /// Ends all faults.
    pub fn heal(
        &mut self,
        now: Duration,
        members: &mut BTreeMap<u64, Member>,
        setting: &Setting,
    ) -> std::io::Result<()> {
        self.kinds.clear();
        setting.net.mend();
        for member in members.values_mut() {
            member.disk.ail(|health| *health = Default::default());
            member.paused_until = None;
            member.rate_percent = 100;
            member.idle_readers.store(false, Ordering::Relaxed);
        }
        for (_, cure) in std::mem::take(&mut self.cures) {
            self.cure(&cure, now, members, setting)?;
        }
        Ok(())
    }

    fn cure(
        &mut self,
        cure: &Cure,
        now: Duration,
        members: &mut BTreeMap<u64, Member>,
        setting: &Setting,
    ) -> std::io::Result<()> {
        self.trace.event(&format!("ends: {cure:?}"));
        match cure {
            Cure::Start(id) => {
                if let Some(member) = members.get_mut(id)
                    && member.life.is_none()
                    && !member.left
                {
                    member.start(now, setting, self.seed)?;
                }
            }
            Cure::Mend(links) => {
                for (from, to) in links {
                    setting.net.cut(*from, *to, false);
                    // What was held up arrives, or the connection had been given up.
                    if self.chance.percent(30) {
                        setting.net.reset(*from, *to);
                    }
                }
            }
            Cure::Quicken(id) => {
                for other in members.keys() {
                    setting.net.slow(*id, *other, Duration::ZERO);
                    setting.net.slow(*other, *id, Duration::ZERO);
                }
            }
            Cure::Near => far(members, setting, Duration::ZERO),
            Cure::Whole => setting.net.tear(None),
            Cure::Read(id) => {
                if let Some(member) = members.get(id) {
                    member.idle_readers.store(false, Ordering::Relaxed);
                }
            }
            Cure::Steady(id) => {
                if let Some(member) = members.get_mut(id) {
                    member.rate_percent = 100;
                }
            }
            Cure::Heal(id) => {
                if let Some(member) = members.get_mut(id) {
                    member.disk.ail(|health| *health = Default::default());
                }
            }
        }
        Ok(())
    }

    fn last(&mut self, now: Duration, cure: Cure) {
        let until = now + self.chance.millis(20, self.lasting_millis);
        self.cures.push((until, cure));
    }

    /// A partition ends at once, or each direction on its own: then one hears what was held up
    /// while nobody hears it yet.
    fn mend(&mut self, now: Duration, links: Vec<(u64, u64)>) {
        if self.chance.percent(50) {
            return self.last(now, Cure::Mend(links));
        }
        let first = now + self.chance.millis(20, self.lasting_millis);
        for link in links {
            let when = first + self.chance.millis(0, MENDED_APART_MILLIS);
            self.cures.push((when, Cure::Mend(vec![link])));
        }
    }

    /// A fault begins; `false` when there is nobody for it to happen to.
    fn happen(
        &mut self,
        kind: Kind,
        now: Duration,
        members: &mut BTreeMap<u64, Member>,
        setting: &Setting,
    ) -> bool {
        let alive: Vec<u64> = members
            .values()
            .filter(|member| member.life.is_some())
            .map(|member| member.id)
            .collect();
        let Some(victim) = self.chance.pick(&alive).copied() else {
            return false;
        };
        self.trace.event(&format!("fault {kind:?} at {victim}"));
        match kind {
            Kind::Kill | Kind::PowerLoss | Kind::PowerLossOfAll => {
                self.stop(kind, victim, &alive, now, members, setting);
            }
            Kind::Split | Kind::OneWay | Kind::Bridge | Kind::IsolateLeader => {
                let links = self.links(kind, victim, members);
                for (from, to) in &links {
                    setting.net.cut(*from, *to, true);
                }
                if links.is_empty() {
                    return false;
                }
                self.mend(now, links);
            }
            Kind::Slow => {
                let by = self.chance.millis(10, 400);
                for other in members.keys() {
                    setting.net.slow(victim, *other, by);
                    if self.chance.percent(50) {
                        setting.net.slow(*other, victim, by);
                    }
                }
                self.last(now, Cure::Quicken(victim));
            }
            Kind::Distance => {
                far(
                    members,
                    setting,
                    self.chance.millis(10, MOST_DISTANT_MILLIS),
                );
                self.last(now, Cure::Near);
            }
            Kind::IdleReaders => {
                members[&victim].idle_readers.store(true, Ordering::Relaxed);
                self.last(now, Cure::Read(victim));
            }
            Kind::Rotate => rotate(&members[&victim], members),
            Kind::Lossy => setting.net.lose(self.chance.below(12)),
            Kind::Tear => {
                setting.net.tear(Some(victim));
                self.last(now, Cure::Whole);
            }
            Kind::Reset => {
                for other in &alive {
                    setting.net.reset(victim, *other);
                }
            }
            Kind::Snapshots => {
                for id in alive {
                    snapshot(&members[&id]);
                }
            }
            Kind::Join => return self.join(now, members, setting),
            Kind::Transfer => return self.transfer(victim, members),
            Kind::Remove => return self.remove(victim, members),
            Kind::Rollback => return self.roll_back(victim, now, members, setting),
            Kind::BitRot => return self.rot(victim, now, members, setting),
            _ => self.ail(kind, victim, now, members),
        }
        true
    }

    fn stop(
        &mut self,
        kind: Kind,
        victim: u64,
        alive: &[u64],
        now: Duration,
        members: &mut BTreeMap<u64, Member>,
        setting: &Setting,
    ) {
        let (who, loss) = match kind {
            Kind::Kill => (vec![victim], Loss::Nothing),
            Kind::PowerLoss => (vec![victim], Loss::Unsynced),
            _ => (alive.to_vec(), Loss::Unsynced),
        };
        for id in who {
            if let Some(member) = members.get_mut(&id) {
                member.die(&setting.net, loss == Loss::Unsynced, loss);
                self.last(now, Cure::Start(id));
            }
        }
    }

    /// Faults of one member's clock and disk.
    fn ail(&mut self, kind: Kind, victim: u64, now: Duration, members: &mut BTreeMap<u64, Member>) {
        let Some(member) = members.get_mut(&victim) else {
            return;
        };
        match kind {
            Kind::Pause => {
                member.paused_until = Some(now + self.chance.millis(20, self.lasting_millis));
                return;
            }
            Kind::ClockJump => {
                let hours = self.chance.below(49);
                member.clock.set(hours.cast_signed() * 3_600 - 86_400);
                return;
            }
            Kind::ClockRate => {
                member.rate_percent = *self.chance.pick(&[50, 80, 120, 200]).unwrap_or(&100);
                self.last(now, Cure::Steady(victim));
                return;
            }
            Kind::SlowDisk => {
                let by = self.chance.millis(10, 600);
                member.disk.ail(|health| health.slow = by);
            }
            Kind::SyncError => member.disk.ail(|health| health.sync_fails = true),
            Kind::FullDisk => member.disk.ail(|health| health.full = true),
            _ => member.disk.ail(|health| health.almost_full = true),
        }
        self.last(now, Cure::Heal(victim));
    }

    /// The directions that a partition cuts.
    fn links(&self, kind: Kind, victim: u64, members: &BTreeMap<u64, Member>) -> Vec<(u64, u64)> {
        let mut ids: Vec<u64> = members.keys().copied().collect();
        self.chance.shuffle(&mut ids);
        let others = |id: u64| ids.iter().copied().filter(move |other| *other != id);
        let between = |one: &[u64], other: &[u64]| -> Vec<(u64, u64)> {
            let pairs = one
                .iter()
                .flat_map(|from| other.iter().map(move |to| (*from, *to)));
            pairs
                .flat_map(|(one, other)| [(one, other), (other, one)])
                .collect()
        };
        match kind {
            Kind::Split => {
                let border = self.chance.below(ids.len() as u64);
                let (one, other) = ids.split_at(usize::try_from(border).unwrap_or(0));
                between(one, other)
            }
            Kind::OneWay => {
                let to = others(victim).next();
                to.map(|to| (victim, to)).into_iter().collect()
            }
            Kind::Bridge => {
                let Some((_, rest)) = ids.split_first() else {
                    return Vec::new();
                };
                let (one, other) = rest.split_at(rest.len() / 2);
                between(one, other)
            }
            _ => {
                let leader = members.values().find(|member| leads(member));
                let leader = leader.map_or(victim, |member| member.id);
                let (deaf, mute) = *self
                    .chance
                    .pick(&[(true, true), (true, false), (false, true)])
                    .unwrap_or(&(true, true));
                let to = others(leader).filter(|_| deaf).map(|other| (other, leader));
                let from = others(leader).filter(|_| mute).map(|other| (leader, other));
                to.chain(from).collect()
            }
        }
    }
}

/// Whether a member believes that it leads.
pub fn leads(member: &Member) -> bool {
    member
        .replica()
        .is_some_and(|replica| replica.inspect().leads)
}

/// Everything that members say to each other arrives so much later.
fn far(members: &BTreeMap<u64, Member>, setting: &Setting, one_way: Duration) {
    for from in members.keys() {
        for to in members.keys().filter(|to| *to != from) {
            setting.net.slow(*from, *to, one_way);
        }
    }
}

/// Has a member rotate the key, when every member has forgotten those that it needs no more: ten
/// minutes after the last need in a server, which no run has.
fn rotate(member: &Member, members: &BTreeMap<u64, Member>) {
    for other in members.values() {
        other.disk.forget_keys();
    }
    if let Some(replica) = member.replica() {
        let vault = member.disk.vault();
        member.spawn(async move {
            // The key is made here: ring asks the kernel itself, and keys cross the network.
            let known = vault.newest().generation();
            let id = (u64::from(known + 1) << 32) | replica.node();
            let secret = Secret::new(std::array::from_fn(|at| id.to_le_bytes()[at % 8]));
            // A keyring may be full for a while.
            if vault
                .merge(&Keyring::single(KeyId::new(id), secret))
                .is_ok()
            {
                let _ = replica.rotate(Some(known)).await;
            }
        });
    }
}

fn snapshot(member: &Member) {
    if let Some(replica) = member.replica() {
        member.spawn(async move {
            // A replica that has failed makes none.
            let _ = replica.snapshot().await;
        });
    }
}
