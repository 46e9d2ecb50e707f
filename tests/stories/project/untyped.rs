//! No crate gets more look-ups in untyped JSON, or more errors that are only a sentence.

use super::layers::crates;
use super::sources::sources;
use regex::Regex;
use std::fmt::Write as _;

const COUNTS: &str = include_str!("untyped.txt");

/// The untyped look-ups of some code, and its `Result<_, String>`. A chain of indexes counts once.
fn counter() -> impl Fn(&str) -> [usize; 2] {
    let look_up = r#"[\w\])?](?:\["[^"\n]*"\])+|\.pointer(?:_mut)?\(|\bfields::(?:text|integer|is_true|list|entries|time)\("#;
    let nested = (0..3).fold("[^<>;{}]".to_owned(), |inner, _| {
        format!("(?:[^<>;{{}}]|<{inner}*>)")
    });
    let error = format!(r"Result<{nested}*?,\s*String,?\s*>");
    let patterns = [look_up, &error].map(|it| Regex::new(it).unwrap());
    move |code| patterns.each_ref().map(|it| it.find_iter(code).count())
}

#[test]
fn no_count_rises() {
    let (count, mut present) = (counter(), String::new());
    for name in crates().keys() {
        let [look_ups, errors] = count(&String::from_iter(sources(name).into_values()));
        let line = COUNTS
            .lines()
            .find_map(|it| it.strip_prefix(&format!("{name} ")));
        let (most_look_ups, most_errors) = line.unwrap_or("0 0").split_once(' ').unwrap();
        assert!(
            look_ups <= most_look_ups.parse().unwrap(),
            "{name} has {look_ups} untyped look-ups, and may have {most_look_ups}: use typed objects"
        );
        assert!(
            errors <= most_errors.parse().unwrap(),
            "{name} has {errors} errors of type String, and may have {most_errors}: use an enum"
        );
        if look_ups + errors > 0 {
            writeln!(present, "{name} {look_ups} {errors}").unwrap();
        }
    }
    assert!(
        present == COUNTS,
        "a count has fallen. Write this into tests/stories/project/untyped.txt:\n{present}"
    );
}

#[test]
fn each_form_is_counted() {
    let count = counter();
    assert_eq!(
        count(r#"a["b"]["c"] + a.pointer("/b") + fields::text(a, "/b")"#),
        [3, 0]
    );
    assert_eq!(
        count("Result<Map<A, Vec<B>>, String> Result<\n(),\nString,\n>"),
        [0, 2]
    );
    assert_eq!(
        count(r#"f(["a"]) -> Result<Map<A, String>, Error>"#),
        [0, 0]
    );
}
