//! Durations, sizes and names.

use crate::limits::NAME_BYTES;
use crate::node::{Node, Result};
use pontoon_types::internal::duration;
use sha2::{Digest, Sha256};
use std::time::Duration;

fn is_digit(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

fn split_number(text: &str) -> Option<(f64, &str)> {
    let (number, rest) = text.split_at(text.find(|c| !is_digit(c)).unwrap_or(text.len()));
    Some((number.parse().ok()?, rest))
}

/// A duration of the Compose Specification such as `1m30s`, rounded up.
pub(crate) fn seconds(node: &Node) -> Result<i32> {
    rounded(node, |text| duration::parse_go(text, duration::UNITS))
}

/// A duration below `x-pontoon`, rounded up.
pub(crate) fn own_seconds(node: &Node) -> Result<i32> {
    rounded(node, duration::parse)
}

fn rounded(node: &Node, parse: fn(&str) -> Option<Duration>) -> Result<i32> {
    let text = node.text()?;
    match parse(text) {
        Some(duration) => Ok(duration.as_secs_f64().ceil() as i32),
        None if text.is_empty() => Ok(0),
        None => node.refuse(format!("{text:?} is not a duration such as 1m30s")),
    }
}

/// A size such as `1.5g`, as a quantity. All units are powers of 1024.
pub(crate) fn size(node: &Node) -> Result<String> {
    let text = node.text()?.to_lowercase();
    let wrong = || node.at.says(format!("{text:?} is not a size such as 512m"));
    let (number, unit) = split_number(&text).ok_or_else(wrong)?;
    let unit = unit.trim().trim_end_matches('b').trim_end_matches('i');
    let power = ["", "k", "m", "g", "t"]
        .iter()
        .position(|it| *it == unit)
        .ok_or_else(wrong)?;
    let bytes = (number * (1_u64 << (10 * power)) as f64) as u64;
    let power = if bytes == 0 {
        0
    } else {
        (bytes.trailing_zeros() as usize / 10).min(4)
    };
    Ok(format!(
        "{}{}",
        bytes >> (10 * power),
        ["", "Ki", "Mi", "Gi", "Ti"][power]
    ))
}

pub(crate) fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..4])
}

/// A name as a DNS label.
pub(crate) fn label(name: &str) -> String {
    let dashed = name
        .to_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    match dashed.trim_matches('-') {
        "" => digest(name),
        long if long.len() > NAME_BYTES => format!("{}-{}", &long[..NAME_BYTES - 9], digest(name)),
        short => short.to_owned(),
    }
}

/// A label that differs also for `a/b` and `a-b`.
pub(crate) fn unique_label(name: &str) -> String {
    format!("{}-{}", label(name), digest(name))
}
