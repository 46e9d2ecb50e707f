//! One machine's part in the election for one address. Pure.
//!
//! It counts unanswered questions and not time, so a process that was paused takes nothing.
//! A holder keeps its address when a machine of a better rank appears: a move breaks connections.
//! An appointed machine has it give way. No machine takes an address for which another answers.

use super::Tenure;
use super::frames::{Mac, Sign};
use crate::floating::precedence::Precedence;
use crate::limits::{
    FLOAT_APPOINTED_TICKS, FLOAT_CHECK_TICKS, FLOAT_DISPUTE_TICKS, FLOAT_LOUD_TICKS,
    FLOAT_MISSES_COUNT, FLOAT_QUICK_RANK, FLOAT_REMINDER_TICKS, FLOAT_SPEAKER_TICKS,
    FLOAT_SPEAKERS_COUNT,
};
use std::collections::BTreeMap;

/// A frame to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Asks one machine, or all, who has the address.
    Ask(Option<Mac>),
    /// Tells all that this machine has it.
    Announce(Mac),
    /// Announces only to the holder, so that it gives way. Neighbours keep using it until then.
    Preempt(Mac),
}

#[derive(Debug)]
pub(super) struct Seat {
    pub(super) rank: u32,
    pub(super) precedence: Precedence,
    tenure: Tenure,
    own: Mac,
    role: Role,
    ticks: u64,
    /// Another holder that was heard since the last tick.
    heard: Option<Mac>,
    /// When processes last announced the address. Their kernels answer for a while after they die.
    speakers: BTreeMap<Mac, u64>,
}

#[derive(Debug, Clone, Copy)]
enum Role {
    Standby {
        holder: Option<Mac>,
        missed: u32,
    },
    /// It announces for `loud` more ticks, and has heard a rival in `disputed` ticks of these.
    Holder {
        loud: u32,
        disputed: u32,
    },
}

impl Seat {
    pub(super) fn new(tenure: Tenure, own: Mac, holds: bool) -> Self {
        let role = if holds {
            Role::Holder {
                loud: 0,
                disputed: 0,
            }
        } else {
            Role::Standby {
                holder: None,
                missed: 0,
            }
        };
        Self {
            rank: 0,
            precedence: Precedence::Equal,
            tenure,
            own,
            role,
            ticks: 0,
            heard: None,
            speakers: BTreeMap::new(),
        }
    }

    /// Whether it waits for a holder that it is to replace.
    pub(super) fn is_successor(&self) -> bool {
        matches!(
            self.precedence,
            Precedence::Incoming | Precedence::Appointed
        ) && self.is_served()
            && !self.holds()
    }

    pub(super) fn holds(&self) -> bool {
        matches!(self.role, Role::Holder { .. })
    }

    pub(super) fn is_served(&self) -> bool {
        !matches!(self.role, Role::Standby { holder: None, .. })
    }

    pub(super) fn hear(&mut self, sign: &Sign) {
        // Two machines are appointed until one notices that its session has ended. They would
        // preempt each other in turn, so they believe only the answers of kernels.
        if sign.unasked && self.precedence == Precedence::Appointed {
            return;
        }
        if sign.unasked
            && self.tenure == Tenure::Process
            && self.speakers.len() < FLOAT_SPEAKERS_COUNT
        {
            self.speakers.insert(sign.holder, self.ticks);
        }
        if sign.unasked || !self.speakers.contains_key(&sign.holder) {
            self.heard = Some(
                self.heard
                    .map_or(sign.holder, |other| other.min(sign.holder)),
            );
        }
    }

    pub(super) fn tick(&mut self) -> Vec<Step> {
        self.ticks += 1;
        self.speakers
            .retain(|_, at| self.ticks - *at < FLOAT_SPEAKER_TICKS);
        let is_outgoing = self.precedence == Precedence::Outgoing;
        match (self.role, self.heard.take()) {
            (Role::Standby { .. }, _) | (_, None) if is_outgoing => Vec::new(),
            (Role::Standby { holder, missed }, None) => self.stand_by(holder, missed),
            (Role::Standby { .. }, holder) => self.stand_by(holder, 0),
            (Role::Holder { loud: 0, .. }, None) => self.hold(0, 0),
            (Role::Holder { loud, disputed }, None) => self.hold(loud - 1, disputed),
            (Role::Holder { disputed, .. }, Some(rival)) if disputed < self.patience(rival) => {
                self.hold(FLOAT_LOUD_TICKS, disputed + 1)
            }
            // The rival may have no process that would correct the neighbours' tables.
            (Role::Holder { .. }, Some(rival)) => {
                self.role = Role::Standby {
                    holder: Some(rival),
                    missed: 0,
                };
                vec![Step::Announce(rival)]
            }
        }
    }

    /// For how many ticks it keeps the address against a rival.
    fn patience(&self, rival: Mac) -> u32 {
        let tie_break = if self.own < rival {
            FLOAT_DISPUTE_TICKS
        } else {
            0
        };
        match self.precedence {
            Precedence::Outgoing => 0,
            Precedence::Equal | Precedence::Incoming => tie_break,
            Precedence::Appointed => FLOAT_APPOINTED_TICKS + tie_break,
        }
    }

    fn stand_by(&mut self, holder: Option<Mac>, missed: u32) -> Vec<Step> {
        if missed >= FLOAT_MISSES_COUNT + self.rank.min(FLOAT_QUICK_RANK) {
            return self.hold(FLOAT_LOUD_TICKS, 0);
        }
        // So the questions of all machines grow with the logarithm of their number.
        let asks = self.rank <= FLOAT_QUICK_RANK || self.ticks.is_multiple_of(self.rank.into());
        self.role = Role::Standby {
            holder,
            missed: missed + u32::from(asks),
        };
        // It goes on after the holder is silent, or that one would take the address back.
        let preempted = holder.filter(|_| self.precedence == Precedence::Appointed);
        let steps = [
            preempted.map(Step::Preempt),
            asks.then_some(Step::Ask(holder.filter(|_| missed == 0))),
        ];
        steps.into_iter().flatten().collect()
    }

    fn hold(&mut self, loud: u32, disputed: u32) -> Vec<Step> {
        self.role = Role::Holder { loud, disputed };
        let announces = loud > 0
            || self.tenure == Tenure::Process
            || self.ticks.is_multiple_of(FLOAT_REMINDER_TICKS);
        let asks = disputed > 0 || self.ticks.is_multiple_of(FLOAT_CHECK_TICKS);
        let steps = [
            announces.then_some(Step::Announce(self.own)),
            asks.then_some(Step::Ask(None)),
        ];
        steps.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Runs the processes of the machines in `running`. Only those in `linked` hear each other.
    /// Returns the linked holders.
    fn run(seats: &mut [Seat], linked: &[usize], running: &[usize], ticks: u32) -> Vec<usize> {
        let sign = |holder, unasked| Sign {
            address: [192, 0, 2, 1].into(),
            holder,
            unasked,
        };
        for from in (0..ticks).flat_map(|_| running) {
            for step in seats[*from].tick() {
                for to in linked
                    .iter()
                    .filter(|to| *to != from && linked.contains(from))
                {
                    let (mac, holds) = (seats[*to].own, seats[*to].holds());
                    match step {
                        Step::Ask(whom) if holds && whom.is_none_or(|whom| whom == mac) => {
                            seats[*from].hear(&sign(mac, false))
                        }
                        Step::Announce(holder) if holder != mac => {
                            seats[*to].hear(&sign(holder, true))
                        }
                        Step::Preempt(whom) if whom == mac => {
                            let sender = seats[*from].own;
                            seats[*to].hear(&sign(sender, true))
                        }
                        _ => {}
                    }
                }
            }
        }
        linked
            .iter()
            .copied()
            .filter(|at| seats[*at].holds())
            .collect()
    }

    const ALL: &[usize] = &[0, 1, 2];
    const BOTH: &[usize] = &[0, 1];

    fn seats(tenure: Tenure, ranks: [u32; 3]) -> [Seat; 3] {
        [0, 1, 2].map(|at: u8| Seat {
            rank: ranks[usize::from(at)],
            ..Seat::new(tenure, [at; 6], false)
        })
    }

    #[test]
    fn an_address_stays_with_a_machine_until_the_machine_is_silent() {
        let mut seats = seats(Tenure::Machine, [0, 40, 4]);
        assert_eq!(run(&mut seats, ALL, ALL, 20), [0]);
        assert_eq!(run(&mut seats, ALL, &[1, 2], 500), [0]);
        assert_eq!(run(&mut seats, &[1, 2], &[1, 2], 9), [2]);
        seats[0] = Seat::new(Tenure::Machine, [0; 6], false);
        assert_eq!(run(&mut seats, ALL, ALL, 500), [2]);
        assert_eq!(run(&mut seats, &[1], &[1], 400), [1]);
    }

    #[test]
    fn the_kernel_of_a_dead_process_does_not_keep_its_address() {
        let mut seats = seats(Tenure::Process, [0, 1, 2]);
        assert_eq!(run(&mut seats, ALL, ALL, 20), [0]);
        assert_eq!(run(&mut seats, ALL, &[1, 2], 6), [0, 1]);
        assert_eq!(run(&mut seats, ALL, &[1, 2], 25), [0, 1]);
    }

    #[test]
    fn a_holder_gives_way_to_a_machine_that_does_not() {
        let mut seats = [0, 1].map(|at| Seat::new(Tenure::Machine, [at; 6], true));
        assert_eq!(run(&mut seats, &[0, 1], &[0], 30), [1]);
    }

    /// The holders of 200 ticks in turn. No moment may have two.
    fn succession(seats: &mut [Seat; 2]) -> Vec<usize> {
        let mut all = Vec::new();
        for turn in 0..400 {
            let holders = run(seats, BOTH, &[turn % 2], 1);
            assert!(holders.len() < 2, "turn {turn}");
            all.extend(holders);
        }
        all.dedup();
        all
    }

    fn pair(holder: usize) -> [Seat; 2] {
        [0, 1].map(|at: u8| Seat::new(Tenure::Machine, [at; 6], usize::from(at) == holder))
    }

    #[test]
    fn a_holder_gives_way_before_an_appointed_machine_takes_the_address() {
        use Precedence::{Appointed, Equal, Incoming, Outgoing};
        for (old, new) in [(0, 1), (1, 0)] {
            for (of_old, of_new, expected) in [
                // All servers are down.
                (Equal, Equal, vec![old]),
                (Outgoing, Equal, vec![old]),
                // The holder is cut off, before and after it has noticed.
                (Appointed, Appointed, vec![old]),
                (Equal, Appointed, vec![old, new]),
                // A planned move.
                (Outgoing, Incoming, vec![old]),
                (Outgoing, Appointed, vec![old, new]),
            ] {
                let mut seats = pair(old);
                (seats[old].precedence, seats[new].precedence) = (of_old, of_new);
                assert_eq!(succession(&mut seats), expected, "{of_old:?} {of_new:?}");
                let waits = of_new != Equal && expected == [old];
                assert_eq!(seats[new].is_successor(), waits);
            }
        }
    }

    #[test]
    fn an_appointed_machine_takes_nothing_from_a_kernel_without_an_agent() {
        let mut seats = pair(0);
        seats[1].precedence = Precedence::Appointed;
        assert_eq!(run(&mut seats, BOTH, &[1], 200), [0]);
    }

    #[test]
    fn one_appointed_holder_is_left_after_a_split() {
        for (other, left) in [
            (Precedence::Equal, 1),
            (Precedence::Outgoing, 1),
            (Precedence::Appointed, 0),
        ] {
            let mut seats = pair(0);
            (seats[0].precedence, seats[1].precedence) = (other, Precedence::Appointed);
            run(&mut seats, &[], BOTH, 30);
            assert!(seats.iter().all(Seat::holds));
            run(&mut seats, BOTH, BOTH, 30);
            assert_eq!(succession(&mut seats), [left], "{other:?}");
        }
    }

    proptest! {
        #[test]
        fn one_holder_is_left_after_any_partitions_and_pauses(
            ranks in prop::array::uniform3(0u32..5), of_process: bool,
            faults in prop::collection::vec((prop::sample::subsequence(ALL, 0..=3), prop::sample::subsequence(ALL, 0..=3), 1u32..30), 0..8),
        ) {
            let mut seats = seats(if of_process { Tenure::Process } else { Tenure::Machine }, ranks);
            for (linked, running, ticks) in faults {
                run(&mut seats, &linked, &running, ticks);
            }
            let holders = run(&mut seats, ALL, ALL, 60);
            prop_assert_eq!(holders.len(), 1);
            prop_assert_eq!(run(&mut seats, ALL, ALL, 120), holders);
        }
    }
}
