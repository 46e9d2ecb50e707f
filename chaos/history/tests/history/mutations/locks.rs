//! Locks, and pods that users need.

use super::finds;
use pontoon_history::availability::{self, Expectation, Run, Sight};
use pontoon_history::lock::{self, Deed};
use pontoon_history::{Moment, Verdict};

#[test]
fn a_write_of_a_holder_that_lost_the_lock_is_found() {
    let write = |holder, token| Deed::Write { holder, token };
    let good = [
        (10, Deed::Take { holder: 1 }),
        (11, write(1, 10)),
        (12, Deed::Take { holder: 2 }),
        (13, write(2, 12)),
        (14, Deed::Release { token: 12 }),
    ];
    assert_eq!(lock::check(&good), Verdict::Valid);
    for (more, kind) in [
        ((15, write(2, 12)), "unfenced-write"),
        ((16, Deed::Release { token: 10 }), "released-by-another"),
        ((13, Deed::Take { holder: 3 }), "revision-given-twice"),
    ] {
        finds(&lock::check(&[&good[..], &[more]].concat()), kind);
    }
    let paused = lock::check(&[&good[..4], &[(20, write(1, 10))]].concat());
    finds(&paused, "unfenced-write");
}

fn sight(revision: u64, pod: &str, uid: &str, serves: bool, gone: bool) -> Sight {
    Sight {
        revision,
        at: Moment(revision * 10),
        owner: "web".to_owned(),
        pod: pod.to_owned(),
        uid: uid.to_owned(),
        node: "node-1".to_owned(),
        serves,
        leaving: !serves,
        ended: false,
        gone,
    }
}

#[test]
fn too_few_too_many_and_two_of_one_are_found() {
    let expected = |identity| Expectation {
        owner: "web".to_owned(),
        at_least: 2,
        at_most: 3,
        counts_leaving: true,
        identity,
        excused: Vec::new(),
    };
    let judged = |sights: &[Sight]| availability::check(&[expected(false)], sights, &[]);
    let rolled = [
        sight(1, "a", "1", true, false),
        sight(2, "b", "2", true, false),
        sight(3, "c", "3", true, false),
        sight(4, "a", "1", false, false),
        sight(5, "a", "1", false, true),
        sight(6, "d", "4", true, false),
    ];
    assert_eq!(judged(&rolled), Verdict::Valid);
    let with = |more: &[Sight]| [&rolled[..], more].concat();
    let fewer = with(&[
        sight(7, "b", "2", false, false),
        sight(8, "c", "3", false, false),
    ]);
    finds(&judged(&fewer), "below-minimum");
    let mut excused = expected(false);
    excused.excused.push((Moment(70), Moment(80)));
    assert_eq!(availability::check(&[excused], &fewer, &[]), Verdict::Valid);
    let more = with(&[sight(7, "e", "5", true, false)]);
    finds(&judged(&more), "above-maximum");
    // One that leaves counts where never more may run, and not where the next may begin beside it.
    let beside = with(&[
        sight(7, "b", "2", false, false),
        sight(7, "e", "5", true, false),
    ]);
    finds(&judged(&beside), "above-maximum");
    let mut rolling = expected(false);
    rolling.counts_leaving = false;
    assert_eq!(
        availability::check(&[rolling], &beside, &[]),
        Verdict::Valid
    );
    let mut ended = beside.clone();
    ended[6].ended = true;
    assert_eq!(judged(&ended), Verdict::Valid);
    let mut moved = rolled.clone();
    moved[3].node = "node-2".to_owned();
    finds(&judged(&moved), "moved");
    let twice = with(&[sight(7, "b", "9", false, false)]);
    finds(
        &availability::check(&[expected(true)], &twice, &[]),
        "identity-twice",
    );
    let with_runs = |runs: &[Run]| availability::check(&[expected(true)], &rolled, runs);
    let run = |uid: &str, from, to| Run {
        pod: "b".to_owned(),
        uid: uid.to_owned(),
        from: Moment(from),
        to: Moment(to),
    };
    assert_eq!(
        with_runs(&[run("2", 1, 9), run("8", 9, 20)]),
        Verdict::Valid
    );
    finds(
        &with_runs(&[run("2", 1, 10), run("8", 9, 20)]),
        "two-processes",
    );
    assert!(matches!(
        availability::check(&[expected(true)], &[], &[]),
        Verdict::Unknown(_)
    ));
}

#[test]
fn an_owner_that_is_not_as_asked_at_the_end_is_found() {
    let found = |wrong: Option<&str>| availability::Settled {
        owner: "web".to_owned(),
        wrong: wrong.map(str::to_owned),
    };
    assert_eq!(availability::settled(&[found(None)]), Verdict::Valid);
    finds(
        &availability::settled(&[found(None), found(Some("3 pods, 4 asked for"))]),
        "not-converged",
    );
    assert!(matches!(availability::settled(&[]), Verdict::Unknown(_)));
}
