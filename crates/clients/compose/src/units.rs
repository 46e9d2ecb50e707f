//! Durations, sizes and names.

use crate::limits::NAME_BYTES;
use crate::node::{Node, Result};
use sha2::{Digest, Sha256};

fn is_digit(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

fn split_number(text: &str) -> Option<(f64, &str)> {
    let (number, rest) = text.split_at(text.find(|c| !is_digit(c)).unwrap_or(text.len()));
    Some((number.parse().ok()?, rest))
}

/// A duration such as `1m30s`, rounded up.
pub(crate) fn seconds(node: &Node) -> Result<i32> {
    let text = node.text()?;
    let wrong = || {
        node.at
            .says(format!("{text:?} is not a duration such as 1m30s"))
    };
    let (mut rest, mut total) = (text, 0.0);
    while !rest.is_empty() && text != "0" {
        let (number, after) = split_number(rest).ok_or_else(wrong)?;
        let unit;
        (unit, rest) = after.split_at(after.find(is_digit).unwrap_or(after.len()));
        let units = [
            ("ns", 1e-9),
            ("us", 1e-6),
            ("ms", 1e-3),
            ("s", 1.0),
            ("m", 60.0),
            ("h", 3600.0),
            ("d", 86400.0),
        ];
        total += number * units.iter().find(|it| it.0 == unit).ok_or_else(wrong)?.1;
    }
    Ok(total.ceil() as i32)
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
    format!("{:.8x}", Sha256::digest(text))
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
