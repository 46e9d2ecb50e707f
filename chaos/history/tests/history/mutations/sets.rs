//! Sets.

use super::finds;
use pontoon_history::{Moment, Operation, Outcome, Verdict, once, set};
use std::collections::BTreeSet;

fn operation<C, A>(call: C, at: u64, outcome: Outcome<A>) -> Operation<C, A> {
    Operation {
        process: 0,
        key: 0,
        call,
        invoked: Moment(at),
        ended: Moment(at + 5),
        outcome,
    }
}

pub fn sets() -> Vec<Operation<set::Call, set::Answer>> {
    let read = |at, held| operation(set::Call::Read, at, Outcome::Done(set::Answer::Holds(held)));
    let mut history = Vec::new();
    let mut held = BTreeSet::new();
    for number in 0..100_u64 {
        let outcome = match number % 10 {
            3 => Outcome::Indeterminate("deadline".to_owned()),
            4 => Outcome::Failed("refused".to_owned()),
            _ => Outcome::Done(set::Answer::Added),
        };
        if number % 10 != 4 && number % 20 != 3 {
            held.insert(number);
        }
        history.push(operation(set::Call::Add(number), number * 10, outcome));
        if number % 7 == 0 {
            history.push(read(number * 10 + 6, held.clone()));
        }
    }
    history.push(read(5_000, held));
    history
}

fn change_last_read(
    history: &mut [Operation<set::Call, set::Answer>],
    change: impl Fn(&mut BTreeSet<u64>),
) {
    let Some(Operation {
        outcome: Outcome::Done(set::Answer::Holds(held)),
        ..
    }) = history.last_mut()
    else {
        unreachable!()
    };
    change(held);
}

#[test]
fn a_set_that_loses_invents_or_forgets_is_found() {
    let (verdict, figures) = set::check(&sets());
    assert_eq!(verdict, Verdict::Valid);
    assert_eq!(
        (figures.acknowledged, figures.recovered, figures.vanished),
        (80, 5, 5)
    );
    for (element, kind) in [(10, "lost-element"), (13, "element-vanished")] {
        let mut history = sets();
        change_last_read(&mut history, |held| assert!(held.remove(&element)));
        finds(&set::check(&history).0, kind);
    }
    for (element, kind) in [(4, "failed-add-seen"), (1_000, "element-from-nowhere")] {
        let mut history = sets();
        change_last_read(&mut history, |held| assert!(held.insert(element)));
        finds(&set::check(&history).0, kind);
    }
    let unread: Vec<_> = sets()
        .into_iter()
        .filter(|one| one.call != set::Call::Read)
        .collect();
    assert!(matches!(set::check(&unread).0, Verdict::Unknown(_)));
}

#[test]
fn what_is_made_twice_or_not_at_all_is_found() {
    let made = |token, outcome| operation(once::Call::Make(token), token * 10, outcome);
    let asked = [
        made(1, Outcome::Done(once::Answer::Made)),
        made(2, Outcome::Indeterminate("deadline".to_owned())),
        made(3, Outcome::Failed("refused".to_owned())),
        made(4, Outcome::Done(once::Answer::Made)),
    ];
    let read = |tokens: &[u64]| {
        let holds = Outcome::Done(once::Answer::Holds(tokens.to_vec()));
        let history = [&asked[..], &[operation(once::Call::Read, 100, holds)]].concat();
        assert!(pontoon_history::edn::write(&history).contains(":f :add"));
        once::check(&history).0
    };
    assert_eq!(read(&[1, 4]), Verdict::Valid);
    assert_eq!(read(&[1, 2, 4]), Verdict::Valid);
    finds(&read(&[1, 1, 4]), "made-twice");
    finds(&read(&[1, 2, 2, 4]), "made-twice");
    finds(&read(&[1, 3, 4]), "failed-add-seen");
    finds(&read(&[1]), "lost-element");
}
