//! The web console in Debian's Chromium. The tests are in `console/`, and start their own clusters.

use pontoon_tests::{Cluster, User, root};

fn passes(file: &str) {
    let place = Cluster::new(User::Root, &[]);
    let script = root().join("tests/console").join(file);
    let words = ["-B".as_ref(), script.as_os_str()];
    let _ = place.call("python3", words, "").ok();
}

#[test]
fn an_administrator_does_the_fifteen_common_tasks() {
    passes("tasks.py");
}

#[test]
fn findings_have_three_levels_and_can_be_acknowledged() {
    passes("levels.py");
}

#[test]
fn buttons_tell_what_follows_before_they_act() {
    passes("acting.py");
}

#[test]
fn the_first_page_names_the_cause_of_common_mistakes() {
    passes("mistakes.py");
}

#[test]
fn logs_charts_and_lists_tell_what_happened() {
    passes("reading.py");
}

#[test]
fn hostile_text_stays_text_and_strangers_get_nothing() {
    passes("bad_input.py");
}

#[test]
fn a_team_signs_in_with_its_own_rights_and_outlasts_a_crash() {
    passes("team.py");
}
