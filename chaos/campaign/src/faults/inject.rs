//! How each kind of fault is done. What was done is taken back by [`Cluster::heal`].

use super::{Injected, Kind, large, lasting};
use crate::cluster::Cluster;
use crate::limits::{
    INSTALL_PATIENCE, LOOK, NODES_SPEAK, ROLLBACK_WRITES, SNAPSHOT_ENTRIES, STORMS, TRANSFERS,
};
use anyhow::{Context as _, Result};
use pontoon_launcher::run;
use pontoon_nemesis::damage::{Damage, damage};
use pontoon_nemesis::disk::Cut;
use pontoon_nemesis::switch::Rule;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use std::process::Command;
use std::time::{Duration, Instant};

const CUT: Rule = Rule {
    cut: true,
    hold: false,
    loss_percent: 0.0,
    duplicate_percent: 0.0,
    delay: Duration::ZERO,
    jitter: Duration::ZERO,
};

/// What a server writes to its log when it was sent a snapshot.
const INSTALLED: &str = "a snapshot took the place of the state";

/// A fault with this story, done to these.
pub(super) fn injected(story: String, hit: &[usize]) -> Injected {
    Injected {
        story,
        hit: hit.to_vec(),
        done: true,
        cut: Cut::default(),
    }
}

/// Does it, and says what it did.
pub(crate) fn inject(kind: Kind, cluster: &mut Cluster, random: &mut StdRng) -> Result<Injected> {
    let count = cluster.machines.count();
    let mut order: Vec<usize> = (0..count).collect();
    order.shuffle(random);
    // The leader is the one whose trouble matters most: it is hit every second time.
    let leader = cluster.leader();
    if let Some(leader) = leader.filter(|_| random.random_ratio(1, 2)) {
        order.retain(|number| *number != leader);
        order.insert(0, leader);
    }
    let majority = &order[..count / 2 + 1];
    let minority = &order[..(count / 2).max(1)];
    let one = order[0];
    let of =
        |what: &str, hit: &[usize]| injected(format!("{what} {hit:?}, leader {leader:?}"), hit);
    match kind {
        Kind::Kill => end(cluster, minority),
        Kind::KillMajority => end(cluster, majority),
        Kind::KillAll => end(cluster, &order),
        Kind::PowerCut => cut_power(cluster, minority),
        Kind::PowerCutAll => cut_power(cluster, &order),
        Kind::Pause | Kind::PauseMajority => {
            let hit = if kind == Kind::Pause {
                minority
            } else {
                majority
            };
            for number in hit {
                cluster.machines.machine(*number).pause();
            }
            Ok(of("paused", hit))
        }
        Kind::Halves | Kind::OneWay | Kind::Ring | Kind::Bridge | Kind::IsolateLeader => {
            let story = partition(kind, cluster, &order, leader.unwrap_or(one));
            Ok(injected(story, &order))
        }
        Kind::NodesCut => Ok(cut_nodes(cluster, &order)),
        Kind::NodesKill => {
            cluster.nodes.kill();
            Ok(Injected {
                done: cluster.nodes.pid().is_none(),
                ..injected("killed all nodes and what was on them".to_owned(), &[])
            })
        }
        Kind::Loss | Kind::Delay => Ok(injected(disturb(kind, cluster, random), &order)),
        Kind::Hold => Ok(hold(cluster, one)),
        Kind::ClockJump | Kind::ClockRate => clock(kind, cluster, random, minority),
        Kind::WriteError | Kind::SyncError | Kind::SlowSync | Kind::DiskFull => {
            for number in minority {
                let wishes = cluster.machines.machine(*number).disk().wishes();
                match kind {
                    Kind::WriteError => wishes.fail_writes(true),
                    Kind::SyncError => wishes.fail_syncs(true),
                    Kind::SlowSync => {
                        wishes.slow_syncs(Duration::from_millis(random.random_range(50..1_500)));
                    }
                    _ => wishes.full(true),
                }
            }
            Ok(of("disks of", minority))
        }
        Kind::BitFlip | Kind::Truncate => spoil(kind, cluster, random, one),
        Kind::Rollback => roll_back(cluster, one),
        Kind::Transfer => transfer(cluster),
        Kind::Replace => {
            let before = cluster.members.get(&one).copied();
            cluster.replace(one)?;
            let after = cluster.members.get(&one).copied();
            let story = format!("member {before:?} on {one} gave way to member {after:?}");
            Ok(Injected {
                done: after > before,
                ..injected(story, &[one])
            })
        }
        Kind::SnapshotStorm => storm(cluster, &order, leader),
        Kind::RotateKey => lasting::rotate(cluster, &order),
        Kind::Distance => Ok(lasting::distance(cluster, random)),
        Kind::IdleReaders => lasting::idle_readers(cluster, &order),
        Kind::Narrow => large::narrow(cluster, random, one),
        Kind::LargeWrites => Ok(large::writes(cluster, random, one)),
    }
}

fn end(cluster: &mut Cluster, numbers: &[usize]) -> Result<Injected> {
    for number in numbers {
        cluster.machines.machine_mut(*number).kill()?;
    }
    Ok(injected(format!("killed {numbers:?}"), numbers))
}

fn cut_power(cluster: &mut Cluster, numbers: &[usize]) -> Result<Injected> {
    let cut = cluster.machines.cut_power(numbers)?;
    let story = format!(
        "power of {numbers:?}: {} changes lost, {} torn",
        cut.lost, cut.torn
    );
    Ok(Injected {
        cut,
        ..injected(story, numbers)
    })
}

fn partition(kind: Kind, cluster: &Cluster, order: &[usize], leader: usize) -> String {
    let switch = cluster.machines.switch();
    let middle = order.len() / 2;
    let (few, many) = order.split_at(middle);
    let pairs_of = |&one: &usize| many.iter().map(move |&other| (one, other));
    let pairs = few.iter().flat_map(pairs_of);
    match kind {
        Kind::IsolateLeader => {
            for other in order.iter().filter(|other| **other != leader) {
                switch.set_both(leader, *other, CUT);
            }
            return format!("leader {leader} from all others");
        }
        Kind::OneWay => {
            for (from, to) in pairs {
                switch.set(from, to, CUT);
            }
            return format!("nothing from {few:?} to {many:?}");
        }
        Kind::Ring => {
            for (place, number) in order.iter().enumerate() {
                for (other_place, other) in order.iter().enumerate() {
                    let apart = place.abs_diff(other_place);
                    if apart > 1 && apart < order.len() - 1 {
                        switch.set_both(*number, *other, CUT);
                    }
                }
            }
            return format!("each hears its neighbours only, in order {order:?}");
        }
        _ => {}
    }
    // Of a bridge one hears both sides; of halves none does.
    let bridge = (kind == Kind::Bridge).then(|| many[0]);
    for (one, other) in pairs.filter(|(_, other)| Some(*other) != bridge) {
        switch.set_both(one, other, CUT);
    }
    match bridge {
        Some(bridge) => format!("{few:?} from {many:?}, but for {bridge}"),
        None => format!("{few:?} from {many:?}"),
    }
}

fn cut_nodes(cluster: &Cluster, order: &[usize]) -> Injected {
    let (switch, nodes) = (cluster.machines.switch(), cluster.machines.nodes_port());
    let before = switch.stopped();
    for number in order {
        switch.set_both(nodes, *number, CUT);
    }
    // Whoever they speak to, they lose it; then one server is there again for them, or none: they
    // move to it, or go on alone.
    let since = Instant::now();
    while switch.stopped() == before && since.elapsed() < NODES_SPEAK {
        std::thread::sleep(LOOK);
    }
    let spared = order.first().filter(|spared| *spared % 2 == 0);
    if let Some(spared) = spared {
        switch.set_both(nodes, *spared, Rule::default());
    }
    let story = format!("nodes from {order:?}, then not from {spared:?}");
    injected(story, order)
}

fn disturb(kind: Kind, cluster: &Cluster, random: &mut StdRng) -> String {
    let switch = cluster.machines.switch();
    let rule = match kind {
        Kind::Loss => Rule {
            loss_percent: random.random_range(2.0..30.0),
            duplicate_percent: 5.0,
            ..Rule::default()
        },
        _ => Rule {
            delay: Duration::from_millis(random.random_range(10..150)),
            jitter: Duration::from_millis(50),
            ..Rule::default()
        },
    };
    // Clients and nodes suffer, too.
    for from in 0..switch.ports() {
        for to in (0..switch.ports()).filter(|to| *to != from) {
            switch.set(from, to, rule);
        }
    }
    match kind {
        Kind::Loss => format!("{:.0} % of all frames lost, 5 % doubled", rule.loss_percent),
        _ => format!("all frames {:?} later, with 50 ms of jitter", rule.delay),
    }
}

fn hold(cluster: &Cluster, one: usize) -> Injected {
    let rule = Rule {
        hold: true,
        ..Rule::default()
    };
    for other in (0..cluster.machines.count()).filter(|other| *other != one) {
        cluster.machines.switch().set(one, other, rule);
    }
    let story = format!("frames from {one} to the others are held and come late");
    injected(story, &[one])
}

fn clock(
    kind: Kind,
    cluster: &mut Cluster,
    random: &mut StdRng,
    numbers: &[usize],
) -> Result<Injected> {
    let mut story = String::from("started with another clock:");
    for number in numbers {
        let clock = if kind == Kind::ClockJump {
            ["+3600s", "-1800s", "+90s", "-20s"][random.random_range(0..4_usize)]
        } else {
            ["+0 x3", "+0 x0.5"][random.random_range(0..2_usize)]
        };
        let machine = cluster.machines.machine_mut(*number);
        machine.kill()?;
        machine.clock = clock.to_owned();
        machine.monotonic_too = kind == Kind::ClockRate;
        cluster.start(*number)?;
        story.push_str(&format!(" {number} {clock}"));
    }
    Ok(injected(story, numbers))
}

/// Damages one stopped server and starts it. Whether it then serves or refuses, it must not tell
/// anything wrong.
fn spoil(
    kind: Kind,
    cluster: &mut Cluster,
    random: &mut StdRng,
    number: usize,
) -> Result<Injected> {
    cluster.machines.machine_mut(number).kill()?;
    let backing = cluster.machines.machine(number).disk().backing().to_owned();
    let damage_kind = match (kind, random.random_ratio(1, 2)) {
        (Kind::Truncate, _) => Damage::Truncate,
        (_, true) => Damage::FlipBit,
        (_, false) => Damage::ZeroBlock,
    };
    let done = damage(&backing, &["/server/"], damage_kind, random)?;
    cluster.machines.machine_mut(number).remount_disk()?;
    cluster.start(number)?;
    let story = done.as_deref().unwrap_or("nothing to damage");
    Ok(Injected {
        done: done.is_some(),
        ..injected(format!("server {number}: {story}"), &[number])
    })
}

/// Copies one server's disk, lets the server acknowledge more, and starts it on the copy.
fn roll_back(cluster: &mut Cluster, number: usize) -> Result<Injected> {
    cluster.machines.machine_mut(number).kill()?;
    let backing = cluster.machines.machine(number).disk().backing().to_owned();
    let copy = backing.with_extension("older");
    run(Command::new("cp").arg("-aT").arg(&backing).arg(&copy))?;
    cluster.start(number)?;
    cluster.eventually("the copied server reads", |cluster| cluster.reads(number))?;
    let written = cluster.burst(number, ROLLBACK_WRITES)?;
    // The cut empties the disk's journal, which a later cut would otherwise undo in the copy.
    cluster.machines.cut_power(&[number])?;
    std::fs::remove_dir_all(&backing)?;
    std::fs::rename(&copy, &backing)?;
    cluster.machines.machine_mut(number).remount_disk()?;
    cluster.start(number)?;
    let story = format!("server {number} went back by at least {written} writes");
    Ok(Injected {
        done: written > 0,
        ..injected(story, &[number])
    })
}

fn transfer(cluster: &mut Cluster) -> Result<Injected> {
    let mut story = String::from("asked for another leader:");
    for _ in 0..TRANSFERS {
        let leader = cluster.leader();
        cluster.administer(&["cluster", "transfer"])?;
        let next = cluster.leader();
        story.push_str(&format!(" {leader:?}, then {next:?};"));
        if next.is_some() && next != leader {
            return Ok(injected(story, &[]));
        }
    }
    Ok(Injected {
        done: false,
        ..injected(story, &[])
    })
}

/// One follower is cut off until the others have no log for it any more: it must be sent a
/// snapshot.
fn storm(cluster: &mut Cluster, order: &[usize], leader: Option<usize>) -> Result<Injected> {
    let number = *order
        .iter()
        .find(|number| Some(**number) != leader)
        .context("no follower")?;
    let others: Vec<usize> = order
        .iter()
        .copied()
        .filter(|other| *other != number)
        .collect();
    let by = leader.or(others.first().copied()).unwrap_or(0);
    let installed = |cluster: &Cluster| cluster.log(number).matches(INSTALLED).count();
    let before = installed(cluster);
    let mut written = 0;
    let mut done = false;
    for round in 0..STORMS {
        for other in &others {
            cluster.machines.switch().set_both(number, *other, CUT);
        }
        // Writes at the same time share an entry, the more the slower the machine is.
        written += cluster.burst(by, (2 * SNAPSHOT_ENTRIES + SNAPSHOT_ENTRIES / 2) << round)?;
        cluster.machines.switch().heal();
        let since = Instant::now();
        let mut caught_up = false;
        while !caught_up && since.elapsed() < INSTALL_PATIENCE {
            std::thread::sleep(LOOK);
            caught_up = cluster.reads(number).is_ok();
        }
        done = installed(cluster) > before;
        if done || !caught_up {
            break;
        }
    }
    let sent = if done { "sent" } else { "not sent" };
    let story = format!("{written} writes without {number}, which was {sent} a snapshot");
    Ok(Injected {
        done,
        ..injected(story, &[number])
    })
}
