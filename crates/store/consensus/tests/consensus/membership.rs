//! Members that come and go: the records wish, and whoever leads makes it so.

use crate::members::{Members, brisk, commit, in_time, retry};
use crate::records::wish;
use crate::single::config;
use pontoon_consensus::{Consensus, OpenError, Standing};
use pontoon_fixtures::{raise_level, until};
use pontoon_state::level::LEVEL;
use pontoon_state::records::Wish;
use pontoon_state::{Membership as _, MembershipError, Replica as _};

/// Waits until `at` knows exactly these members, all of them voters.
async fn voters(members: &Members, at: u64, ids: &[u64]) {
    until(&format!("{ids:?} vote"), async || {
        let known = members.at(at).members();
        let same = known.iter().map(|member| member.id).eq(ids.iter().copied());
        let fits = same && known.iter().all(|member| member.voter);
        fits.then_some(()).ok_or(format!("{known:?}"))
    })
    .await;
}

/// Waits until these members of three have the end of the change of membership: in its middle a majority of the former voters is asked
/// for as well, and of two that takes both.
async fn settled(members: &Members, ids: &[u64]) {
    let end = vec![std::collections::BTreeSet::from([1, 2, 3])];
    let has_end = |id: &u64| members.at(*id).inspect().voters == end;
    until("the change has ended", async || ids.iter().all(has_end)).await;
}

/// Waits until a member ends because it was removed.
async fn assert_ends_as_removed(members: &Members, id: u64) {
    let why = in_time(members.at(id).fatal()).await;
    assert!(why.contains(&format!("member {id} was removed")), "{why}");
}

/// Has leadership handed to `to`, or to whoever is furthest, as soon as that one is far enough.
async fn hand_over(members: &Members, at: u64, to: Option<u64>) -> u64 {
    retry(|| members.at(at).transfer(to)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_one_becomes_three_by_records_alone() {
    let mut members = Members::founded(&[1], brisk()).await;
    members.leader().await;
    wish(&members, 1, 1, Wish::Voter).await;
    for id in [2, 3] {
        members.add(id).await;
        wish(&members, 1, id, Wish::Voter).await;
    }
    voters(&members, 1, &[1, 2, 3]).await;
    settled(&members, &[2, 3]).await;
    members.kill(1).await;
    members.write(2, "after", "v").await;
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_goes_on_with_what_the_last_one_began() {
    let mut members = Members::founded(&[1, 2, 3], brisk()).await;
    let leader = members.leader().await;
    let other = [1, 2, 3].into_iter().find(|id| *id != leader).unwrap();
    members.add(4).await;
    wish(&members, other, 4, Wish::Voter).await;
    members.kill(leader).await;
    voters(&members, other, &[1, 2, 3, 4]).await;
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_removed_hands_over_and_ends_and_says_why() {
    let mut members = Members::founded(&[1, 2, 3], brisk()).await;
    let leader = members.leader().await;
    wish(&members, leader, leader, Wish::Removed).await;
    let rest: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != leader).collect();
    voters(&members, rest[0], &rest).await;
    assert_ends_as_removed(&members, leader).await;
    members.kill(leader).await;
    members.write(rest[0], "without", "v").await;
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_removed_while_it_was_away_is_told_so() {
    let mut members = Members::certified(&[1, 2, 3], brisk()).await;
    let leader = members.leader().await;
    let away = [1, 2, 3].into_iter().find(|id| *id != leader).unwrap();
    let rest: Vec<u64> = [1, 2, 3].into_iter().filter(|id| *id != away).collect();
    members.kill(away).await;
    wish(&members, leader, away, Wish::Removed).await;
    voters(&members, leader, &rest).await;
    members.start(away).await;
    assert_ends_as_removed(&members, away).await;
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_that_were_removed_while_they_were_away_do_not_count_on_each_other() {
    let mut members = Members::certified(&[1, 2, 3, 4, 5], brisk()).await;
    let leader = members.leader().await;
    let others: Vec<u64> = (1..=5).filter(|id| *id != leader).collect();
    let (away, rest) = others.split_at(2);
    for id in away {
        members.kill(*id).await;
        wish(&members, leader, *id, Wish::Removed).await;
    }
    let mut left = [rest, &[leader]].concat();
    left.sort_unstable();
    voters(&members, leader, &left).await;
    for id in away {
        members.start(*id).await;
    }
    for id in away {
        assert_ends_as_removed(&members, *id).await;
    }
    members.stop().await;
}

/// What a member without a log is told as soon as somebody can tell.
async fn standing(members: &Members, blank: &Consensus) -> Standing {
    let ask = async || match blank.standing(members.addresses()).await {
        Standing::Unknown(_) => None,
        known => Some(known),
    };
    until("somebody can tell", ask).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_comes_with_an_empty_log_may_take_part_if_it_never_voted() {
    let mut members = Members::founded(&[1, 2, 3], brisk()).await;
    let leader = members.leader().await;
    let newcomer = members.blank(4).await;
    assert_eq!(standing(&members, &newcomer).await, Standing::Admitted);
    let wiped = [1, 2, 3].into_iter().find(|id| *id != leader).unwrap();
    members.kill(wiped).await;
    let replica = members.blank(wiped).await;
    let told = standing(&members, &replica).await;
    assert!(
        matches!(&told, Standing::Expelled(why) if why.contains("its log is gone")),
        "{told:?}"
    );
    // One of three cannot know: the others may have removed either since.
    members.kill(leader).await;
    let told = newcomer.standing(members.addresses()).await;
    assert!(matches!(told, Standing::Unknown(_)), "{told:?}");
    newcomer.shutdown().await;
    replica.shutdown().await;
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_goes_to_who_is_named_and_only_to_who_can_lead() {
    let (mut members, [leader, other, _]) = Members::three(brisk()).await;
    members.allow_candidates(|id| id == other);
    // Asked at any member; done when it is answered.
    assert_eq!(hand_over(&members, other, Some(other)).await, other);
    assert_eq!(members.at(other).leadership().leader, Some(other));
    let term = members.at(other).leadership().term;
    members.unpin_leader();
    let chosen = hand_over(&members, leader, None).await;
    // Leadership returns only if a stall has caused an election in between.
    let elections = members.at(other).leadership().term.0 - term.0;
    assert!(chosen != other || elections > 1);
    let unknown = members.at(1).transfer(Some(9)).await.unwrap_err();
    assert!(
        matches!(&unknown, MembershipError::Refused(why) if why.contains("not a member")),
        "{unknown}"
    );
    let known = retry(|| members.at(other).progress()).await;
    assert!(
        known.len() == 3 && known.iter().all(|known| known.voter),
        "{known:?}"
    );
    let gone = [1, 2, 3].into_iter().find(|id| *id != chosen).unwrap();
    members.kill(gone).await;
    let refusal = async || match members.at(chosen).transfer(Some(gone)).await {
        Err(MembershipError::Refused(why)) => Some(why),
        _ => None,
    };
    let why = until("a refusal", refusal).await;
    assert!(why.contains("has not caught up"), "{why}");
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_is_too_old_for_its_cluster_does_not_open_what_it_has_stored() {
    let root = tempfile::tempdir().unwrap();
    let config = config(root.path(), brisk());
    let replica = Consensus::open(config.clone()).await.unwrap();
    commit(&replica, raise_level(LEVEL + 1)).await;
    replica.shutdown().await;
    drop(replica);
    let error = Consensus::open(config).await.unwrap_err();
    assert!(matches!(error, OpenError::TooOld(_)), "{error}");
    // It is no worse for that: nothing is replaced.
    assert_eq!(error.damage(), None);
}
