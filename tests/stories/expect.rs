//! What a story expects to see, at once or after a wait. A failure shows what was seen instead.

use pontoon_fixtures::eventually;
use pontoon_tests::Output;
use std::fmt::Debug;

#[track_caller]
pub(crate) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

#[track_caller]
pub(crate) fn assert_has_all(text: &str, parts: &[&str]) {
    for part in parts {
        assert_has(text, part);
    }
}

/// Looks until what it sees passes `holds`, and gives that.
#[track_caller]
pub(crate) fn until_holds<T: Debug>(
    what: &str,
    mut look: impl FnMut() -> T,
    holds: impl Fn(&T) -> bool,
) -> T {
    eventually(what, || match look() {
        seen if holds(&seen) => Ok(seen),
        seen => Err(format!("{seen:?}")),
    })
}

#[track_caller]
pub(crate) fn until_has(part: &str, mut look: impl FnMut() -> String) -> String {
    eventually(part, || match look() {
        seen if seen.contains(part) => Ok(seen),
        seen => Err(seen),
    })
}

#[track_caller]
pub(crate) fn until_equals<T: Debug + PartialEq<W>, W: Debug>(
    what: &str,
    wanted: W,
    look: impl FnMut() -> T,
) {
    until_holds(&format!("{what}: {wanted:?}"), look, |seen| *seen == wanted);
}

#[track_caller]
pub(crate) fn until_empty<T: Debug>(what: &str, look: impl FnMut() -> Vec<T>) {
    until_holds(what, look, Vec::is_empty);
}

/// Repeats a program until it succeeds, and gives its standard output.
#[track_caller]
pub(crate) fn until_succeeds(what: &str, run: impl FnMut() -> Output) -> String {
    until_holds(what, run, |output| output.code == 0).stdout
}
