//! Proposals share appends, and a slow append holds up no later one.

use crate::members::{Members, commit, patient, put};
use futures::future::BoxFuture;
use pontoon_consensus::Consensus;
use pontoon_consensus::limits::PROPOSE_DEADLINE;
use pontoon_fixtures::until;
use pontoon_state::Replica as _;
use std::sync::Arc;

/// Each task starts the next and then proposes, so Raft could run between any two.
fn chain(replica: Arc<Consensus>, left: usize) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let next = (left > 1).then(|| tokio::spawn(chain(replica.clone(), left - 1)));
        commit(&replica, put(&format!("k{left}"), "v")).await;
        if let Some(next) = next {
            next.await.unwrap();
        }
    })
}

#[tokio::test]
async fn proposals_of_tasks_that_are_ready_together_share_an_append() {
    let members = Members::founded(&[1], patient()).await;
    members.leader().await;
    let before = members.weather(1).appends();
    tokio::spawn(chain(members.at(1).clone(), 30))
        .await
        .unwrap();
    // Tokio also resumes a task that has yielded after every 61 others.
    let appends = members.weather(1).appends() - before;
    assert!(appends <= 3, "{appends} appends");
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proposals_reach_the_log_while_earlier_ones_are_not_committed() {
    let members = Members::founded(&[1], patient()).await;
    members.leader().await;
    let (weather, mut proposals) = (members.weather(1), Vec::new());
    weather.stall(true);
    let appended = tokio::time::timeout(PROPOSE_DEADLINE / 2, async {
        for n in 0..6 {
            let (before, replica) = (weather.appends(), members.at(1).clone());
            let transaction = put(&format!("k{n}"), "v");
            proposals.push(tokio::spawn(
                async move { replica.propose(transaction).await },
            ));
            until("it is appended", async || weather.appends() > before).await;
        }
    });
    let appended = appended.await;
    let is_any_answered = proposals.iter().any(tokio::task::JoinHandle::is_finished);
    weather.stall(false);
    assert!(appended.is_ok() && !is_any_answered);
    for proposal in proposals {
        proposal.await.unwrap().unwrap().committed().unwrap();
    }
    members.stop().await;
}
