//! The formats of strings that Kubernetes checks (the API reference of `JSONSchemaProps.format`).
//! Other formats hold for every string.

use pontoon_api::validation::format;
use regex::Regex;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::LazyLock;

macro_rules! matches_pattern {
    ($text:expr, $pattern:literal) => {{
        static PATTERN: LazyLock<Regex> =
            LazyLock::new(|| Regex::new($pattern).expect("a test compiles it"));
        PATTERN.is_match($text)
    }};
}

pub(super) fn holds(format: &str, text: &str) -> bool {
    match format.replace('-', "").as_str() {
        "bsonobjectid" => matches_pattern!(text, "^[[:xdigit:]]{24}$"),
        "uri" => matches_pattern!(text, r"^(/|\*$|[a-zA-Z][a-zA-Z0-9+.-]*:)[^[:cntrl:]]*$"),
        "email" => matches_pattern!(text, r#"^(.*<)?([^@ ]+|".+")@[^@ ]+$"#),
        "hostname" => text.len() <= 255 && text.split('.').all(is_host_label),
        "ipv4" => text.contains('.') && address_bits(text).is_some(),
        "ipv6" => text.parse::<Ipv6Addr>().is_ok(),
        "cidr" => text.split_once('/').is_some_and(|(address, length)| {
            length
                .parse::<u8>()
                .is_ok_and(|length| Some(length) <= address_bits(address))
        }),
        "mac" => {
            matches_pattern!(
                text,
                r"^([[:xdigit:]]{2}([:-][[:xdigit:]]{2})+|[[:xdigit:]]{4}(\.[[:xdigit:]]{4})+)$"
            ) && matches!(
                text.bytes().filter(u8::is_ascii_hexdigit).count(),
                12 | 16 | 40
            )
        }
        name @ ("uuid" | "uuid3" | "uuid4" | "uuid5") => {
            matches_pattern!(
                text,
                "^[[:xdigit:]]{8}(-?[[:xdigit:]]{4}){3}-?[[:xdigit:]]{12}$"
            ) && text.replace('-', "")[12..].starts_with(&name[4..])
        }
        "isbn" => holds("isbn10", text) || holds("isbn13", text),
        "isbn10" => checksum(text, 10..=10, 11, |place, digit| (place + 1) * digit),
        "isbn13" => checksum(text, 13..=13, 10, |place, digit| {
            (1 + place % 2 * 2) * digit
        }),
        // Luhn's algorithm.
        "creditcard" => checksum(text, 13..=16, 10, |place, digit| {
            digit + place % 2 * (digit + digit / 5)
        }),
        "ssn" => matches_pattern!(text, "^[0-9]{3}[- ]?[0-9]{2}[- ]?[0-9]{4}$"),
        "hexcolor" => matches_pattern!(text, "^#?([[:xdigit:]]{3}){1,2}$"),
        "rgbcolor" => text
            .strip_prefix("rgb(")
            .and_then(|rest| rest.strip_suffix(')'))
            .is_some_and(|parts| {
                parts
                    .split(',')
                    .map(|part| part.trim().parse::<u8>().is_ok())
                    .eq([true; 3])
            }),
        "byte" => text.len().is_multiple_of(4) && matches_pattern!(text, "^[A-Za-z0-9+/]*={0,2}$"),
        "date" => text.len() == 10 && text.parse::<jiff::civil::Date>().is_ok(),
        "datetime" => text.split_once(['T', 't']).is_some_and(|(date, time)| {
            holds("date", date)
                && matches_pattern!(
                    time,
                    "^([01][0-9]|2[0-3])(:[0-5][0-9]){2}(.[0-9]+)?([Zz]|[+-][0-9]{2}:[0-9]{2})$"
                )
        }),
        "duration" => matches_pattern!(text, r"(?i)^[+-]?0$|[0-9]\.? *(ns|nano|us|µs|[smhdw])"),
        "k8sshortname" => format::dns_label(text).is_empty(),
        "k8slongname" => format::dns_subdomain(text).is_empty(),
        _ => true,
    }
}

fn is_host_label(label: &str) -> bool {
    (1..=format::LABEL_BYTES).contains(&label.len())
        && label.trim_matches('-') == label
        && label
            .chars()
            .all(|letter| letter.is_alphanumeric() || letter == '-')
}

/// The length of an IP address in bits. Leading zeros are allowed, as in Kubernetes.
fn address_bits(text: &str) -> Option<u8> {
    if text
        .split('.')
        .map(|part| part.parse::<u8>().is_ok() && !part.starts_with('+'))
        .eq([true; 4])
    {
        return Some(32);
    }
    text.parse::<IpAddr>().ok().map(|_| 128)
}

/// Whether the weighted digits add up to a multiple of `modulus`. Places count from the right.
fn checksum(
    text: &str,
    lengths: std::ops::RangeInclusive<usize>,
    modulus: u32,
    weigh: fn(u32, u32) -> u32,
) -> bool {
    let digit = |letter: char| {
        if letter == 'X' && modulus == 11 {
            Some(10)
        } else {
            letter.to_digit(10)
        }
    };
    let digits: Option<Vec<u32>> = text
        .chars()
        .rev()
        .filter(|letter| !" -".contains(*letter))
        .map(digit)
        .collect();
    digits
        .filter(|digits| lengths.contains(&digits.len()))
        .is_some_and(|digits| {
            (0..)
                .zip(digits)
                .map(|(place, digit)| weigh(place, digit))
                .sum::<u32>()
                .is_multiple_of(modulus)
        })
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_format_takes_its_own_and_refuses_a_near_miss() {
        for (format, good, bad) in [
            ("bsonobjectid", "507f1f77bcf86cd799439011", "507f"),
            ("uri", "https://example.com/a", "example.com"),
            ("email", "a@example.com", "a"),
            ("hostname", "a-b.example.com", "-a.com"),
            ("ipv4", "10.0.0.01", "::1"),
            ("ipv6", "::1", "10.0.0.1"),
            ("cidr", "10.0.0.0/8", "10.0.0.0/33"),
            ("mac", "01:02:03:04:05:0a", "01:02:03"),
            (
                "uuid4",
                "025b0d74-00a2-4048-bf57-227c5111bb34",
                "025b0d74-00a2-3048-bf57-227c5111bb34",
            ),
            ("isbn", "0321751043", "0321751044"),
            ("isbn13", "978-0321751041", "978-0321751042"),
            ("creditcard", "5555 5555 5555 4444", "5555 5555 5555 4445"),
            ("ssn", "111-11-1111", "111"),
            ("hexcolor", "#fff", "#ffff"),
            ("rgbcolor", "rgb(1, 2,255)", "rgb(1,2,256)"),
            ("byte", "YQ==", "YQ"),
            (
                "date-time",
                "2024-02-29T19:30:20.5Z",
                "2023-02-29T19:30:20Z",
            ),
            ("duration", "1h30m", "soon"),
            ("k8s-short-name", "a-b", "a.b"),
        ] {
            assert!(super::holds(format, good), "{good}");
            assert!(!super::holds(format, bad), "{bad}");
        }
    }
}
