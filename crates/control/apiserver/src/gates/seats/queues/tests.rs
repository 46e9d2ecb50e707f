#![allow(clippy::unwrap_used)]

use super::*;
use proptest::prelude::*;

const MILLISECOND: Duration = Duration::from_millis(1);

const fn flow(id: u64, level: u64, shares: u32) -> Flow {
    Flow {
        id,
        level,
        shares,
        standing: Standing::Limited,
    }
}

struct Client {
    flow: Flow,
    lane: Lane,
    /// Milliseconds of each of its polls.
    cost: u32,
    waiting: Option<u64>,
    running: Option<Seat>,
}

impl Client {
    fn new(flow: Flow, user: u64, cost: u32) -> Self {
        Self {
            flow,
            lane: Lane::Requests(user),
            cost,
            waiting: None,
            running: None,
        }
    }

    fn ask(&mut self, queues: &mut Queues, now: Duration) -> bool {
        if self.running.is_none() {
            self.running = queues.ask(self.flow, self.lane, &mut self.waiting, Waker::noop(), now);
        }
        self.running.is_some()
    }
}

/// Groups of clients that ask without pause for ten seconds: flow, clients and cost. Gives the
/// percent of a processor that each group got. Each group is one user.
fn percent<const N: usize>(processors: usize, groups: [(Flow, usize, u32); N]) -> [u32; N] {
    let mut queues = Queues::new(processors);
    let mut clients = Vec::new();
    for (user, (flow, count, cost)) in (0..).zip(groups) {
        clients.extend((0..count).map(|_| (user, Client::new(flow, user, cost))));
    }
    let mut used = [0; N];
    for now in (0..10_000).map(|tick| MILLISECOND * tick) {
        for (_, client) in &mut clients {
            let cost = MILLISECOND * client.cost;
            if let Some(seat) = client.running.take_if(|seat| seat.since + cost <= now) {
                queues.give_back(seat, now);
            }
        }
        for (user, client) in &mut clients {
            used[usize::try_from(*user).unwrap()] += u32::from(client.ask(&mut queues, now));
        }
    }
    used.map(|ticks| (ticks + 50) / 100)
}

#[test]
fn a_flow_that_is_alone_has_every_processor() {
    assert_eq!(percent(4, [(flow(1, 1, 10), 9, 1)]), [400]);
}

#[test]
fn flows_get_equal_time_whatever_their_clients_and_costs() {
    let [many, few] = percent(2, [(flow(1, 1, 10), 30, 20), (flow(2, 1, 10), 3, 1)]);
    assert!(
        many.abs_diff(few) <= 10 && many + few <= 115,
        "{many} {few}"
    );
}

#[test]
fn levels_get_time_by_their_shares_and_their_flows_divide_it() {
    let groups = [
        (flow(1, 1, 30), 9, 1),
        (flow(2, 2, 10), 9, 1),
        (flow(3, 2, 10), 9, 1),
    ];
    let [high, one, other] = percent(8, groups);
    assert!(
        high.abs_diff(300) <= 10 && one.abs_diff(other) <= 2,
        "{high} {one} {other}"
    );
}

#[test]
fn the_users_of_a_flow_take_turns() {
    let [many, few] = percent(1, [(flow(1, 1, 10), 30, 1), (flow(1, 1, 10), 2, 1)]);
    assert!(many.abs_diff(few) <= 2, "{many} {few}");
}

#[test]
fn a_quiet_flow_does_not_wait_behind_a_flood_and_an_offer_that_nobody_takes_expires() {
    let (mut queues, now) = (Queues::new(2), Duration::ZERO);
    let mut flood: Vec<Client> = (0..9).map(|_| Client::new(flow(1, 1, 100), 1, 1)).collect();
    let seated = flood.iter_mut().map(|client| client.ask(&mut queues, now));
    assert_eq!(seated.filter(|is_seated| *is_seated).count(), 2);
    let mut quiet = Client::new(flow(2, 1, 100), 2, 1);
    assert!(quiet.ask(&mut queues, now));
    let now = 100 * MILLISECOND;
    for seat in flood
        .iter_mut()
        .chain([&mut quiet])
        .filter_map(|it| it.running.take())
    {
        queues.give_back(seat, now);
    }
    assert!(!flood[3].ask(&mut queues, now), "one processor stays free");
    assert!(queues.expire(now + SEAT_OFFER));
    assert!(flood[3].ask(&mut queues, now + SEAT_OFFER));
}

proptest! {
    #[test]
    fn nobody_waits_while_no_seat_is_taken(steps in proptest::collection::vec((0..12_usize, 0..4_u8, 0..9_u32), 0..300)) {
        let (mut queues, mut now) = (Queues::new(2), Duration::ZERO);
        let mut clients: Vec<_> = (0..12).map(|n| Client::new(flow(n % 3, n % 3 / 2, 10), n % 2, 1)).collect();
        for (client, action, time) in steps {
            now += MILLISECOND * time;
            let client = &mut clients[client];
            match action {
                0 => client.running.take().into_iter().for_each(|seat| queues.give_back(seat, now)),
                1 => client.waiting.take().into_iter().for_each(|number| queues.leave(number, now)),
                2 => _ = queues.expire(now),
                _ => _ = client.ask(&mut queues, now),
            }
            let running = clients.iter().filter(|it| it.running.is_some()).count();
            prop_assert_eq!(queues.taken, running + queues.offers.len());
            prop_assert!(queues.waiting.is_empty() || queues.taken > 0);
            let queued: usize = queues.flows.values().map(|it| it.queued_requests).sum();
            prop_assert_eq!(queued, queues.waiting.len());
        }
    }
}

#[test]
fn only_a_busy_flow_beside_another_is_held_back_and_it_counts_as_waiting() {
    let (mut queues, busy, quiet) = (Queues::new(2), flow(1, 1, 10), flow(2, 1, 10));
    let work = |queues: &mut Queues, flow, from: u32, until: u32| {
        let mut client = Client::new(flow, 0, 0);
        assert!(client.ask(queues, MILLISECOND * from));
        queues.give_back(client.running.unwrap(), MILLISECOND * until);
    };
    work(&mut queues, busy, 0, 50);
    assert!(!queues.hold_back(busy, MILLISECOND * 50));
    work(&mut queues, quiet, 50, 51);
    assert!(!queues.hold_back(quiet, MILLISECOND * 51));
    assert!(queues.hold_back(busy, MILLISECOND * 51));
    assert_eq!(queues.queued(busy), 1);
    queues.let_go(busy);
    assert_eq!(queues.queued(busy), 0);
}
