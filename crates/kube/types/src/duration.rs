//! Reads durations: Pontoon's own, and those of formats that follow Go.

use jiff::{SignedDuration, Span, SpanRelativeTo};
use std::time::Duration;

/// The units of Go's `time.ParseDuration`.
pub const GO_UNITS: &[&str] = &["ns", "us", "µs", "ms", "s", "m", "h"];

/// Those of Go, with days and weeks.
pub const UNITS: &[&str] = &["ns", "us", "µs", "ms", "s", "m", "h", "d", "w"];

/// A duration of Pontoon's own: `90s`, `1.5h`, `1d12h`, `2 weeks`, `PT30M` or `0`. A day has 24
/// hours. `None` for months, years and negative durations.
#[must_use]
pub fn parse(text: &str) -> Option<Duration> {
    let text = text.trim();
    with_jiff(text).or_else(|| parse_go(text, UNITS))
}

/// As [`parse`], but a whole number alone is seconds, as in kubectl's `--request-timeout`.
#[must_use]
pub fn parse_or_seconds(text: &str) -> Option<Duration> {
    let seconds = text.trim().parse().ok();
    seconds.map(Duration::from_secs).or_else(|| parse(text))
}

/// Go's grammar without a sign: `0`, or decimal numbers that each have one of `units`. Unlike jiff,
/// Go takes units in any order, and a fraction before each.
#[must_use]
pub fn parse_go(text: &str, units: &[&str]) -> Option<Duration> {
    let is_digit = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut total) = (text, Duration::ZERO);
    while !rest.is_empty() && text != "0" {
        let (number, after) = rest.split_at(rest.find(|c| !is_digit(c))?);
        let (unit, after) = after.split_at(after.find(is_digit).unwrap_or(after.len()));
        let one = with_jiff(&format!("1{unit}")).filter(|_| units.contains(&unit))?;
        let seconds = number.parse::<f64>().ok()? * one.as_secs_f64();
        total = total.checked_add(Duration::try_from_secs_f64(seconds).ok()?)?;
        rest = after;
    }
    (!text.is_empty()).then_some(total)
}

fn with_jiff(text: &str) -> Option<Duration> {
    let duration = text.parse::<SignedDuration>().or_else(|_| {
        let span = text.parse::<Span>()?;
        span.to_duration(SpanRelativeTo::days_are_24_hours())
    });
    Duration::try_from(duration.ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_of_go_of_jiff_and_of_iso_8601_are_read() {
        for (texts, millis) in [
            ("0|0s|0d", 0),
            ("500ms|.5s|0.5000000000s|500000µs", 500),
            ("90s|1m30s|30s1m|1.m30s|45s45s|1m 30s| 90s |PT90S", 90_000),
            ("1.5h|0.5h60m|1 hour, 30 minutes|01:30:00", 5_400_000),
            ("36h|1d12h|1.5d|P1DT12H", 129_600_000),
            ("1w|7 days", 604_800_000),
        ] {
            for text in texts.split('|') {
                assert_eq!(parse(text), Some(Duration::from_millis(millis)), "{text}");
            }
        }
    }

    #[test]
    fn what_is_vague_negative_or_too_long_is_refused() {
        for text in "|s|.s|1m30|1e5s|1M|1mo|1y|-1s|1h ago|99999999999999999999h".split('|') {
            assert_eq!(parse_or_seconds(text), None, "{text}");
        }
        assert_eq!(parse("5"), None);
        assert_eq!(parse_or_seconds("5"), Some(Duration::from_secs(5)));
    }

    #[test]
    fn formats_that_follow_go_take_only_its_grammar() {
        for text in ["", "5", "1d", "1 h", "1min", "PT1H"] {
            assert_eq!(parse_go(text, GO_UNITS), None, "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_duration_of_go_means_the_same_to_pontoon(
            text in r"([0-9]{1,2}(\.[0-9]{0,3})?(us|ms|s|m|h)){1,4}",
        ) {
            assert!(parse(&text).is_some());
            assert_eq!(parse(&text), parse_go(&text, GO_UNITS));
        }

        #[test]
        fn no_text_causes_a_panic(text in r"[0-9.wdhmsµPT: -]{0,30}|\PC{0,20}") {
            let _ = parse_or_seconds(&text);
        }
    }
}
