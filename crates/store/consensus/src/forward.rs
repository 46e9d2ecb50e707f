//! Proposals on their way from here to the leader, many in one message.
//!
//! What waits when a message can go, goes with it. A few messages are under way at once, so that a proposal need not wait
//! for the answer to another; when they are, the next one gathers what comes meanwhile. A proposal that was not sent when
//! the leadership it is meant for is over was certainly not done.

use crate::consensus::Consensus;
use crate::limits::{APPEND_BYTES, FORWARD_PROPOSALS, FORWARDS, PROPOSE_DEADLINE, SLOW_WAIT};
use crate::messages::{Answer, Propose, Request};
use crate::peers::Lane;
use crate::propose::AskError;
use crate::types::Proposal;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use pontoon_state::Leadership;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// Whose a proposal is to be: the leader, and the term it leads in.
pub(crate) type Destination = (u64, u64);

/// A proposal for the leader, and who waits for its answer.
#[derive(Debug)]
pub(crate) struct Parcel {
    pub to: Destination,
    pub proposal: Proposal,
    pub answer: oneshot::Sender<Result<Answer, AskError>>,
}

/// Carries proposals to leaders.
struct Courier {
    replica: Weak<Consensus>,
    waiting: VecDeque<Parcel>,
    calls: FuturesUnordered<BoxFuture<'static, Destination>>,
    /// Where the last message went, and how many are under way to there.
    to: Destination,
    under_way: usize,
}

/// Carries what comes to the leader. Ends with the replica.
pub(crate) async fn carry(replica: Weak<Consensus>, mut parcels: mpsc::Receiver<Parcel>) {
    let Some(mut leadership) = replica.upgrade().map(|replica| replica.leadership.clone()) else {
        return;
    };
    let mut courier = Courier {
        replica,
        waiting: VecDeque::new(),
        calls: FuturesUnordered::new(),
        to: (0, 0),
        under_way: 0,
    };
    loop {
        let known = *leadership.borrow_and_update();
        if courier.send(known).is_none() {
            return;
        }
        tokio::select! {
            Some(to) = courier.calls.next() => courier.done(to),
            parcel = parcels.recv(), if courier.waiting.len() < FORWARD_PROPOSALS => {
                let Some(parcel) = parcel else { return };
                courier.waiting.push_back(parcel);
                // Requests that are ready to run share the message.
                tokio::task::yield_now().await;
                while courier.waiting.len() < FORWARD_PROPOSALS && let Ok(parcel) = parcels.try_recv() {
                    courier.waiting.push_back(parcel);
                }
            }
            changed = leadership.changed(), if !courier.waiting.is_empty() => if changed.is_err() {
                return;
            }
        }
    }
}

impl Courier {
    /// Sends what may go; `None` when the replica is gone.
    fn send(&mut self, known: Leadership) -> Option<()> {
        while let Some(first) = self.waiting.front() {
            let to = first.to;
            if (known.leader, known.term.0) != (Some(to.0), to.1) {
                if let Some(late) = self.waiting.pop_front() {
                    let reason = AskError::NotSent("the leader changed".into());
                    // Whoever proposed may have given up meanwhile.
                    let _ = late.answer.send(Err(reason));
                }
                continue;
            }
            if to != self.to {
                (self.to, self.under_way) = (to, 0);
            }
            if self.under_way >= FORWARDS {
                break;
            }
            let load = load(&mut self.waiting, to);
            if load.is_empty() {
                continue;
            }
            let call = deliver(self.replica.upgrade()?, to, load);
            self.under_way += 1;
            self.calls.push(call.map(move |()| to).boxed());
        }
        Some(())
    }

    fn done(&mut self, to: Destination) {
        if to == self.to {
            self.under_way -= 1;
        }
    }
}

/// What goes with one message: at most so many bytes, but one parcel whatever it has. Those nobody waits for stay behind.
fn load(waiting: &mut VecDeque<Parcel>, to: Destination) -> Vec<Parcel> {
    let (mut load, mut bytes) = (Vec::new(), 0);
    while let Some(next) = waiting.pop_front_if(|next| {
        next.to == to && (bytes == 0 || bytes + next.proposal.command.len() <= APPEND_BYTES)
    }) {
        if !next.answer.is_closed() {
            bytes += next.proposal.command.len();
            load.push(next);
        }
    }
    load
}

/// Asks the leader, and tells each what it answered.
async fn deliver(replica: Arc<Consensus>, to: Destination, mut load: Vec<Parcel>) {
    let (leader, term) = to;
    let proposals = load.iter().map(|parcel| (&parcel.proposal).into());
    let request = Request::Propose(Propose {
        proposals: proposals.collect(),
        term,
    });
    let lane = Lane::of_request(request.encoded_len());
    let overdue = Instant::now() + PROPOSE_DEADLINE;
    // Each proposer waits while bytes move, and the call lasts while one of them waits.
    let abandoned = async {
        tokio::time::sleep_until(overdue).await;
        for parcel in &mut load {
            parcel.answer.closed().await;
        }
    };
    let answered = tokio::select! {
        biased;
        answered = replica.ask(leader, request, overdue + SLOW_WAIT) => answered,
        () = abandoned => {
            replica.peers.forget(leader, lane);
            return;
        }
    };
    let mut answers = each(answered, load.len()).into_iter();
    for parcel in load {
        let missing = || Err(AskError::Lost("the leader answered for others only".into()));
        let _ = parcel.answer.send(answers.next().unwrap_or_else(missing));
    }
}

/// The answers to `count` proposals, as one message has them.
fn each(answered: Result<Answer, AskError>, count: usize) -> Vec<Result<Answer, AskError>> {
    match answered {
        Ok(Answer::Each(each)) => {
            let one = |answer: Option<Answer>| {
                answer.ok_or_else(|| AskError::Lost("the leader's answer is empty".into()))
            };
            each.answers
                .into_iter()
                .map(|one_of| one(one_of.answer))
                .collect()
        }
        // What is true of all: that nothing was done, or that nobody knows.
        Ok(all @ (Answer::Refused(_) | Answer::DiskFull(_) | Answer::Unknown(_))) => {
            vec![Ok(all); count]
        }
        Ok(answer) => vec![Ok(answer)],
        Err(error) => vec![Err(error); count],
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::durable::At;
    use crate::messages::{Answers, Forwarded};
    use crate::types::Origin;

    fn parcel(
        to: Destination,
        bytes: usize,
    ) -> (Parcel, oneshot::Receiver<Result<Answer, AskError>>) {
        let (answer, answered) = oneshot::channel();
        let origin = Origin { node: 1, token: 1 };
        let proposal = Proposal {
            origin,
            command: vec![0; bytes].into(),
        };
        let parcel = Parcel {
            to,
            proposal,
            answer,
        };
        (parcel, answered)
    }

    #[test]
    fn a_load_is_for_one_leadership_bounded_in_bytes_and_without_what_nobody_waits_for() {
        let half = APPEND_BYTES / 2;
        let sizes = [((1, 1), half), ((1, 1), 10), ((1, 1), half), ((2, 3), 10)];
        let (parcels, mut answers): (Vec<_>, Vec<_>) = sizes
            .into_iter()
            .map(|(to, bytes)| parcel(to, bytes))
            .unzip();
        let mut waiting = VecDeque::from(parcels);
        drop(answers.remove(1));
        assert_eq!(
            load(&mut waiting, (1, 1)).len(),
            2,
            "the one given up has no weight"
        );
        assert!(load(&mut waiting, (1, 1)).is_empty());
        assert_eq!(load(&mut waiting, (2, 3)).len(), 1);
        let (large, _answered) = parcel((1, 1), 2 * APPEND_BYTES);
        assert_eq!(load(&mut VecDeque::from([large]), (1, 1)).len(), 1);
    }

    #[test]
    fn an_answer_for_all_is_each_ones_and_one_that_is_missing_leaves_the_outcome_unknown() {
        let refused = each(Ok(Answer::Refused("full".into())), 2);
        assert!(matches!(
            &refused[..],
            [Ok(Answer::Refused(_)), Ok(Answer::Refused(_))]
        ));
        let lost = each(Err(AskError::Lost("gone".into())), 2);
        assert!(matches!(
            &lost[..],
            [Err(AskError::Lost(_)), Err(AskError::Lost(_))]
        ));
        let committed = Answer::Committed(At { term: 1, index: 2 });
        assert_eq!(
            each(Ok(committed.clone()), 2).len(),
            1,
            "one was asked, or one is told"
        );
        let answers = [Some(committed), None].map(|answer| Forwarded { answer });
        let told = each(
            Ok(Answer::Each(Answers {
                answers: answers.into(),
            })),
            2,
        );
        assert!(matches!(
            &told[..],
            [Ok(Answer::Committed(_)), Err(AskError::Lost(_))]
        ));
    }
}
