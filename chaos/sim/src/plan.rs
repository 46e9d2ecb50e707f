//! What a seed decides: the cluster, its settings, and a swarm of faults. Each seed has some kinds of faults and not
//! others: a fault that always happens hides what only shows without it (Groce et al., "Swarm testing", 2012).

use crate::chance::Chance;
use crate::nemesis::Kind;
use crate::net::Delay;
use crate::storage::Flaw;
use clap::ValueEnum;
use pontoon_consensus::Tuning;
use std::time::Duration;

/// Runs of one sort only, to look for what is rare in a swarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Sort {
    /// Without the verb layer's callers and controllers: what seeds were before there were any.
    Bare,
    /// Next to nothing is kept of the log, and somebody always lags.
    Lean,
    /// Restores, drains, undos and deletions at the same time, with changes of leader.
    Mistakes,
    /// Each member sends 1 to 10 Mbit/s, also after the repair, and some entries have megabytes.
    Narrow,
    /// The leader is cut off again and again, while many read and write.
    Parted,
    /// Without backups and moves.
    Plain,
    /// Backups, pruning and moves, with few other clients and many changes of leader.
    Storage,
    /// Members come back from older disks, while others lag.
    Rollback,
    /// Connections break in the middle of a write, while leaders change and little of the log is kept.
    Torn,
}

/// Narrow links, and the entries that are large for them.
#[derive(Debug, Clone, Copy)]
pub struct Narrow {
    /// What each member can send.
    pub bytes_per_second: u64,
    /// The size of a large entry.
    pub entry_bytes: u64,
    /// When one is written among the faults.
    pub entry_at: Duration,
}

impl Narrow {
    /// How long one copy of a large entry needs on a link.
    pub const fn wire_time(&self) -> Duration {
        Duration::from_millis(self.entry_bytes * 1_000 / self.bytes_per_second)
    }
}

/// The plan of one run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Founding members.
    pub founders: u64,
    /// Members that may join.
    pub spares: u64,
    /// How long a turn is: less than anything takes on the network.
    pub turn: Duration,
    /// What the network is like.
    pub delay: Delay,
    /// How narrow it is, if it is.
    pub narrow: Option<Narrow>,
    /// Settings of the members.
    pub tuning: Tuning,
    /// The faults of this run.
    pub faults: Vec<Kind>,
    /// Shortest and longest time between two faults, in milliseconds.
    pub between_millis: (u64, u64),
    /// How long faults last at most.
    pub lasting_millis: u64,
    /// How long faults go on.
    pub unsafe_time: Duration,
    /// Clients.
    pub clients: u64,
    /// Longest rest of a client.
    pub rest_millis: u64,
    /// Clients of the verb layer.
    pub callers: u64,
    /// Whether controllers and the scheduler run.
    pub control: bool,
    /// Whether backups, pruning and moves run.
    pub storage: bool,
    /// Whether people make mistakes with databases.
    pub mistakes: bool,
    /// A mistake of the simulated target or nodes.
    pub flaw: Option<Flaw>,
}

impl Plan {
    /// The plan of a seed.
    pub fn of(seed: u64) -> Self {
        match Chance::new(seed, "with storage").below(4) {
            0 => Self::sorted(seed, Sort::Storage),
            1 => Self {
                storage: true,
                ..Self::plain(seed)
            },
            _ if Chance::new(seed, "narrow").percent(20) => Self::sorted(seed, Sort::Narrow),
            _ => Self::plain(seed),
        }
    }

    fn plain(seed: u64) -> Self {
        let chance = Chance::new(seed, "plan");
        let founders = *chance.pick(&[1, 3, 3, 3, 3, 5, 5]).unwrap_or(&3);
        let turn = *chance.pick(&[1, 2, 2, 5]).unwrap_or(&2);
        let heartbeat = 20 + chance.below(80);
        let election_min = heartbeat * (3 + chance.below(3));
        let snapshot_entries = *chance.pick(&[8, 20, 60, 500]).unwrap_or(&60);
        let kept_entries = *chance.pick(&[0, 4, 20, 200]).unwrap_or(&20);
        let millis = Duration::from_millis;
        Self {
            founders,
            spares: if founders > 1 { chance.below(3) } else { 0 },
            turn: millis(turn),
            delay: Delay {
                least: millis(turn),
                most: millis(turn + chance.below(15)),
                lost_percent: 0,
            },
            narrow: None,
            tuning: Tuning {
                heartbeat: millis(heartbeat),
                election_min: millis(election_min),
                election_max: millis(election_min * 2),
                snapshot_entries,
                kept_entries,
                ..Tuning::standard()
            },
            faults: Kind::ALL
                .into_iter()
                .filter(|_| chance.percent(40))
                .collect(),
            between_millis: (10, 200 + chance.below(1_500)),
            lasting_millis: 300 + chance.below(4_000),
            unsafe_time: Duration::from_secs(6 + chance.below(10)),
            clients: 2 + chance.below(6),
            rest_millis: 10 + chance.below(150),
            callers: *chance.pick(&[0, 2, 3, 4]).unwrap_or(&0),
            control: false,
            storage: false,
            mistakes: false,
            flaw: None,
        }
        .controlled(&chance)
        .sometimes_lean(&chance)
    }

    /// The plan of a seed, made one of a sort.
    pub fn sorted(seed: u64, sort: Sort) -> Self {
        let (plan, chance) = (Self::plain(seed), Chance::new(seed, "sort"));
        match sort {
            Sort::Bare => plan.bare(),
            Sort::Lean => plan.lean(&chance),
            Sort::Mistakes => plan.for_mistakes(&chance),
            Sort::Narrow => plan.narrow(&chance),
            Sort::Parted => plan.bare().parted(&chance),
            Sort::Plain => plan,
            Sort::Rollback => plan.bare().with_rollbacks(),
            Sort::Storage => plan.for_storage(&chance),
            Sort::Torn => plan.bare().lean(&chance).torn(),
        }
    }

    fn bare(self) -> Self {
        Self {
            callers: 0,
            control: false,
            ..self
        }
    }

    /// Controllers work where there are callers, who make the namespace.
    fn controlled(mut self, chance: &Chance) -> Self {
        self.control = self.callers > 0 && chance.percent(40);
        self
    }

    fn sometimes_lean(self, chance: &Chance) -> Self {
        if self.founders < 3 || !chance.percent(15) {
            return self;
        }
        self.lean(chance)
    }

    /// Next to nothing is kept of the log, many write to it, and somebody always lags: purges overtake what is being sent, and
    /// snapshots take the place of what somebody waits for.
    fn lean(mut self, chance: &Chance) -> Self {
        self.tuning.snapshot_entries = 2 + chance.below(6);
        self.tuning.kept_entries = 0;
        self.clients = 5 + chance.below(4);
        self.rest_millis = 10 + chance.below(30);
        self.between_millis = (10, 400);
        for kind in [Kind::IsolateLeader, Kind::OneWay, Kind::Pause, Kind::Reset] {
            if !self.faults.contains(&kind) {
                self.faults.push(kind);
            }
        }
        self
    }

    /// An entry needs at least three seconds for each follower. Timeouts are those of real servers, which a full queue must not
    /// exceed. Long turns and a short phase of faults pay for the time on the wire.
    fn narrow(mut self, chance: &Chance) -> Self {
        let bytes_per_second = 125_000 * (1 + chance.below(10));
        let (turn, unsafe_millis) = (Duration::from_millis(5), 5_000);
        self.faults.retain(|_| chance.percent(50));
        Self {
            founders: 3,
            turn,
            delay: Delay {
                least: turn,
                most: self.delay.most.max(turn),
                ..self.delay
            },
            narrow: Some(Narrow {
                bytes_per_second,
                entry_bytes: (3 * bytes_per_second).max(1 << 20),
                entry_at: chance.millis(1_500, unsafe_millis - 500),
            }),
            tuning: Tuning {
                snapshot_entries: self.tuning.snapshot_entries.max(60),
                kept_entries: self.tuning.kept_entries,
                ..Tuning::standard()
            },
            unsafe_time: Duration::from_millis(unsafe_millis),
            control: false,
            ..self
        }
    }

    /// Leaders change often, but work gets on between the changes.
    fn for_storage(mut self, chance: &Chance) -> Self {
        self.faults.retain(|_| chance.percent(25));
        self.faults.extend([Kind::IsolateLeader; 3]);
        self.faults
            .extend([Kind::Transfer, Kind::Kill, Kind::ClockJump]);
        Self {
            founders: 3,
            storage: true,
            between_millis: (300, 3_000),
            lasting_millis: 4_000,
            unsafe_time: Duration::from_secs(15),
            clients: 1,
            callers: 0,
            rest_millis: 500,
            ..self
        }
    }

    /// Long turns pay for the time that operations take.
    fn for_mistakes(self, chance: &Chance) -> Self {
        let (turn, heartbeat) = (Duration::from_millis(10), Duration::from_millis(200));
        Self {
            founders: 3,
            spares: 0,
            turn,
            delay: Delay {
                least: turn,
                most: turn * 2,
                ..self.delay
            },
            tuning: Tuning {
                heartbeat,
                election_min: heartbeat * 3,
                election_max: heartbeat * 6,
                ..Tuning::standard()
            },
            faults: vec![Kind::IsolateLeader, Kind::Transfer, Kind::Kill],
            between_millis: (2_000, 4_000 + chance.below(10_000)),
            lasting_millis: 3_000,
            unsafe_time: Duration::from_secs(30),
            clients: 1,
            callers: 0,
            rest_millis: 2_000,
            control: true,
            mistakes: true,
            ..self
        }
    }

    /// No fault here keeps a running member from answering.
    fn with_rollbacks(self) -> Self {
        let mut faults = vec![Kind::Rollback; 5];
        faults.extend([Kind::Kill, Kind::Transfer, Kind::Snapshots]);
        Self {
            founders: self.founders.max(3),
            spares: 0,
            faults,
            between_millis: (100, 500),
            lasting_millis: 2_000,
            ..self
        }
    }

    /// The run is short, because a later fault would end a stream that is stuck.
    fn torn(self) -> Self {
        Self {
            founders: 3,
            spares: 0,
            faults: vec![Kind::Tear, Kind::Transfer],
            between_millis: (10, 300),
            lasting_millis: 600,
            unsafe_time: Duration::from_millis(1_200),
            ..self
        }
    }

    /// Nothing but partitions with the leader on the wrong side: what was held up arrives when somebody else leads.
    fn parted(self, chance: &Chance) -> Self {
        Self {
            founders: 3,
            faults: vec![Kind::IsolateLeader, Kind::OneWay],
            between_millis: (10, 400),
            lasting_millis: 300 + chance.below(1_000),
            clients: 5 + chance.below(4),
            rest_millis: 10 + chance.below(30),
            ..self
        }
    }
}
