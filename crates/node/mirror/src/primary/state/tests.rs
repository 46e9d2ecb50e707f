#![allow(clippy::unwrap_used)]
use super::*;
use crate::limits::TICK;
use pontoon_replication::internal::{Epoch, Nodes, Phase};

const TIMING: Timing = Timing::PRODUCTION;

fn nodes(names: &str) -> Nodes {
    names.chars().map(String::from).collect()
}

fn config(epoch: u64, current: &str) -> Config {
    Config {
        term: Epoch(1),
        phase: Phase::Serving,
        replicas: nodes("ab"),
        current: nodes(current),
        ..Config::first("a", 2, Epoch(epoch))
    }
}

/// Of `a`, with `b` in sync.
fn connected(current: &str) -> (State, Instant) {
    let link = Rc::new(Link::new(Instant::now()));
    let promotion = Promotion {
        config: config(1, current),
        position: Position::default(),
        clean: None,
        former: None,
        predecessor: None,
    };
    let now = Instant::now();
    let mut state = State::new(promotion, TIMING, now);
    (state.peers[0].link, state.peers[0].stage) = (Some(link), Stage::InSync);
    state.settle(now);
    (state, now)
}

fn proposed(state: &mut State, now: Instant) -> Option<Nodes> {
    state.settle(now);
    Some(state.status(None, now).proposal?.current)
}

#[test]
fn a_silent_replica_holds_writes_and_the_lease_until_raft_drops_it() {
    let (mut state, began) = connected("ab");
    assert_eq!(proposed(&mut state, began), None);
    let (silent, late) = (began + TIMING.silence + TICK, began + TIMING.lease + TICK);
    assert_eq!(proposed(&mut state, silent), Some(nodes("a")));
    assert!(state.requires(0) && state.peers[0].link.is_some());
    state.tick(silent).unwrap();
    assert!(matches!(state.tick(late), Err(TermError::LeaseExpired(_))));

    state.follow(&config(2, "a")).unwrap();
    assert_eq!(proposed(&mut state, silent), None);
    assert!(!state.requires(0) && state.peers[0].link.is_none());
    state.tick(late).unwrap();
}

#[test]
fn a_replica_that_joins_while_the_volume_grows_is_not_proposed() {
    let (mut state, now) = connected("a");
    assert_eq!(proposed(&mut state, now), Some(nodes("ab")));
    state
        .follow(&Config {
            bytes: 1 << 30,
            ..config(2, "a")
        })
        .unwrap();
    assert_eq!(proposed(&mut state, now), Some(nodes("a")));
}

#[test]
fn a_current_replica_without_a_leg_ends_the_term() {
    let (mut state, _) = connected("ab");
    let wider = Config {
        replicas: nodes("abc"),
        ..config(2, "abc")
    };
    assert_eq!(state.follow(&wider), Err(Deposed));
}

/// Of `a`, after a failover from `b`. `c` is current too.
fn promoted() -> (State, Instant) {
    let position = Position::default();
    let intent = Intent {
        position,
        since: position,
    };
    let promotion = Promotion {
        config: three(1, "abc"),
        position,
        clean: None,
        former: Some((intent, Bitmap::new(position, &Chunks::default(), 0))),
        predecessor: Some("b".into()),
    };
    let now = Instant::now();
    (State::new(promotion, TIMING, now), now)
}

fn three(epoch: u64, current: &str) -> Config {
    Config {
        replicas: nodes("abc"),
        ..config(epoch, current)
    }
}

#[test]
fn a_failover_waits_for_the_reconciliation_of_a_survivor_and_not_for_the_dead() {
    let (mut state, now) = promoted();
    assert_eq!(proposed(&mut state, now), None);
    let peer = &mut state.peers[1];
    (peer.link, peer.is_reconciling) = (Some(Rc::new(Link::new(now))), true);
    peer.stage = Stage::Resyncing;
    assert_eq!(proposed(&mut state, now), Some(nodes("ac")));
    state.follow(&three(2, "ac")).unwrap();
    assert_eq!(proposed(&mut state, now), None);
    assert!(!state.is_offered);

    // An earlier proposal drops it, so pods must not write on top of its mixed image.
    state.follow(&three(3, "a")).unwrap();
    state.settle(now);
    assert!(state.is_offered && state.peers[1].link.is_none());
}

#[test]
fn one_replica_is_resynced_at_a_time_until_it_is_current_or_stays_away() {
    let (mut state, now) = promoted();
    state.follow(&three(2, "a")).unwrap();
    assert!(state.may_greet(0, now) && state.may_greet(1, now));
    state.take_turn("b", now);
    let late = now + TIMING.expiry + TICK;
    assert!(state.may_greet(0, now) && !state.may_greet(1, now) && state.may_greet(1, late));
    state.peers[0].error = Some(PeerError::Unreadable(0));
    assert!(!state.may_greet(1, late));
    state.follow(&three(3, "ab")).unwrap();
    assert!(state.may_greet(1, now));
}

#[test]
fn a_short_resync_does_not_wait_for_a_rebuild() {
    let (mut state, now) = promoted();
    state.follow(&three(2, "a")).unwrap();
    state.take_turn("b", now);
    state.peers[1].baseline = Some(state.begun);
    for is_full in [false, true] {
        state.peers[0].repair = Some(Repair {
            remaining: Chunks::default(),
            done_bytes: 0,
            is_full,
        });
        assert_eq!(state.may_greet(1, now), is_full);
    }
}
