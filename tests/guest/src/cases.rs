//! Which cases of a test program run in a guest.

use std::path::Path;
use std::process::Command;

/// Words in the names of cases that no guest runs. Give each its reason.
const NOT_RUN: [&str; 1] = [
    // Each of these runs a whole suite again, as a user who may not make control groups.
    "ordinary_user",
];

/// The names of all cases of a test program.
pub fn list(program: &Path) -> Vec<String> {
    let output = Command::new(program)
        .args(["--list", "--format", "terse"])
        .output()
        .expect("the test program starts");
    assert!(output.status.success(), "no list of cases: {output:?}");
    let text = String::from_utf8_lossy(&output.stdout);
    let names = text.lines().filter_map(|line| line.strip_suffix(": test"));
    names.map(str::to_owned).collect()
}

/// The cases to run. `filter` is the value of `PONTOON_GUEST_CASES`.
pub fn choose<'a>(
    listed: &'a [String],
    filter: &str,
    only_in_complete_run: &[&str],
) -> Vec<&'a str> {
    let has_any = |name: &str, words: &[&str]| words.iter().any(|word| name.contains(word));
    let words: Vec<&str> = filter.split_whitespace().collect();
    let is_chosen = |name: &&str| match words[..] {
        [] => !has_any(name, only_in_complete_run),
        ["all"] => true,
        _ => has_any(name, &words),
    };
    let names = listed.iter().map(String::as_str);
    names
        .filter(|name| !has_any(name, &NOT_RUN))
        .filter(is_chosen)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_replaces_the_callers_choice() {
        let listed = ["logs::a", "stop::b", "stop::c", "an_ordinary_user"].map(str::to_owned);
        let chosen = |filter| choose(&listed, filter, &["logs::"]);
        assert_eq!(chosen(""), ["stop::b", "stop::c"]);
        assert_eq!(chosen("all"), ["logs::a", "stop::b", "stop::c"]);
        assert_eq!(chosen("logs ::c"), ["logs::a", "stop::c"]);
        assert_eq!(chosen("ordinary"), [""; 0]);
    }
}
