//! The formats of names, keys and numbers (apimachinery's `util/validation`). Each function
//! returns what is wrong, in Kubernetes' words; an empty answer is a good value.

use ipnet::IpNet;
use std::net::{IpAddr, Ipv4Addr};

/// Longest DNS label, in bytes (RFC 1123).
pub const LABEL_BYTES: usize = 63;
/// Longest DNS subdomain, in bytes (RFC 1123).
pub const SUBDOMAIN_BYTES: usize = 253;

const LABEL_FORMAT: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
const SUBDOMAIN_FORMAT: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*";

/// Kubernetes says characters of names and bytes of labels; it counts bytes of both.
fn too_long(most: usize) -> String {
    format!("must be no more than {most} characters")
}

fn too_many_bytes(most: usize) -> String {
    format!("must be no more than {most} bytes")
}

fn lower(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

fn is_label(text: &[u8]) -> bool {
    matches!((text.first(), text.last()), (Some(&first), Some(&last)) if lower(first) && lower(last))
        && text.iter().all(|&byte| lower(byte) || byte == b'-')
}

fn is_subdomain(text: &str) -> bool {
    text.split('.').all(|label| is_label(label.as_bytes()))
}

/// A lower-case RFC 1123 label: what namespaces, containers and volumes are named by.
#[must_use]
pub fn dns_label(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if text.len() > LABEL_BYTES {
        problems.push(too_long(LABEL_BYTES));
    }
    if is_label(text.as_bytes()) {
        return problems;
    }
    if is_subdomain(text) {
        problems.push("must not contain dots".to_owned());
    } else {
        problems.push(format!(
            "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start \
             and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is \
             '{LABEL_FORMAT}')"
        ));
    }
    problems
}

/// A lower-case RFC 1123 subdomain: what most objects are named by.
#[must_use]
pub fn dns_subdomain(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if text.len() > SUBDOMAIN_BYTES {
        problems.push(too_long(SUBDOMAIN_BYTES));
    }
    if !is_subdomain(text) {
        problems.push(format!(
            "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must \
             start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is \
             '{SUBDOMAIN_FORMAT}')"
        ));
    }
    problems
}

const SEARCH_FORMAT: &str =
    "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?(\\._?[a-z0-9]([-_a-z0-9]*[a-z0-9])?)*";

/// A domain that resolvers search: a subdomain whose labels may hold underscores, as those of
/// services do (RFC 2782).
#[must_use]
pub fn search_domain(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if text.len() > SUBDOMAIN_BYTES {
        problems.push(too_long(SUBDOMAIN_BYTES));
    }
    let is_good = |label: &str| {
        let word = label.strip_prefix('_').unwrap_or(label);
        is_label(word.replace('_', "-").as_bytes())
            && !word.starts_with('_')
            && !word.ends_with('_')
    };
    if !text.split('.').all(is_good) {
        problems.push(format!(
            "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', and \
             must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is \
             '{SEARCH_FORMAT}')"
        ));
    }
    problems
}

/// An RFC 1035 label, which starts with a letter: the older form of a service's name.
#[must_use]
pub fn dns1035_label(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if text.len() > LABEL_BYTES {
        problems.push(too_long(LABEL_BYTES));
    }
    let bytes = text.as_bytes();
    if !is_label(bytes) || !bytes.first().is_some_and(u8::is_ascii_lowercase) {
        problems.push(
            "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic \
             character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for \
             validation is '[a-z]([-a-z0-9]*[a-z0-9])?')"
                .to_owned(),
        );
    }
    problems
}

fn is_qualified_part(text: &[u8]) -> bool {
    matches!((text.first(), text.last()), (Some(first), Some(last))
        if first.is_ascii_alphanumeric() && last.is_ascii_alphanumeric())
        && text
            .iter()
            .all(|&byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

const QUALIFIED_TEXT: &str = "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an \
     alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is \
     '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')";

/// A key of labels, annotations, taints or resources: `[PREFIX/]NAME`.
#[must_use]
pub fn qualified_name(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    let parts: Vec<&str> = text.split('/').collect();
    let name = match parts[..] {
        [name] => name,
        [prefix, name] => {
            if prefix.is_empty() {
                problems.push("prefix part must be non-empty".to_owned());
            } else {
                problems.extend(
                    dns_subdomain(prefix)
                        .into_iter()
                        .map(|text| format!("prefix part {text}")),
                );
            }
            name
        }
        _ => {
            return vec![format!(
                "a valid label key {QUALIFIED_TEXT} with an optional DNS subdomain prefix and '/' (e.g. \
                 'example.com/MyName')"
            )];
        }
    };
    if name.is_empty() {
        problems.push("name part must be non-empty".to_owned());
    } else if name.len() > LABEL_BYTES {
        problems.push(format!("name part {}", too_many_bytes(LABEL_BYTES)));
    }
    if !is_qualified_part(name.as_bytes()) {
        problems.push(format!("name part {QUALIFIED_TEXT}"));
    }
    problems
}

/// A label's value: empty, or like the name part of a qualified name.
#[must_use]
pub fn label_value(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if text.len() > LABEL_BYTES {
        problems.push(too_many_bytes(LABEL_BYTES));
    }
    if !text.is_empty() && !is_qualified_part(text.as_bytes()) {
        problems.push(
            "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must \
             start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used \
             for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')"
                .to_owned(),
        );
    }
    problems
}

/// The last segment of a resource path: what may stand in a URL.
#[must_use]
pub fn path_segment(text: &str) -> Vec<String> {
    if text == "." || text == ".." {
        return vec![format!("may not be '{text}'")];
    }
    ["/", "%"]
        .into_iter()
        .filter(|bad| text.contains(bad))
        .map(|bad| format!("may not contain '{bad}'"))
        .collect()
}

/// A key of a ConfigMap's or Secret's data: it becomes a file name.
#[must_use]
pub fn data_key(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if text.len() > SUBDOMAIN_BYTES {
        problems.push(too_long(SUBDOMAIN_BYTES));
    }
    let good = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if text.is_empty() || !text.bytes().all(good) {
        problems.push(
            "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or \
             'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')"
                .to_owned(),
        );
    }
    if text == "." {
        problems.push("must not be '.'".to_owned());
    } else if text == ".." {
        problems.push("must not be '..'".to_owned());
    } else if text.starts_with("..") {
        problems.push("must not start with '..'".to_owned());
    }
    problems
}

/// The name of an environment variable: any printable ASCII but `=` (relaxed since Kubernetes
/// 1.32).
#[must_use]
pub fn env_name(text: &str) -> Vec<String> {
    if !text.is_empty()
        && text
            .bytes()
            .all(|byte| (b' '..=b'~').contains(&byte) && byte != b'=')
    {
        return Vec::new();
    }
    vec!["a valid environment variable name must consist only of printable ASCII characters other than '='".to_owned()]
}

/// A port's number.
#[must_use]
pub fn port_number(port: i64) -> Vec<String> {
    if (1..=65535).contains(&port) {
        Vec::new()
    } else {
        vec!["must be between 1 and 65535, inclusive".to_owned()]
    }
}

/// Longest name of a port, in bytes (RFC 6335).
const PORT_NAME_BYTES: usize = 15;

/// A port's name (RFC 6335 service name, in lower case).
#[must_use]
pub fn port_name(text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    if text.len() > PORT_NAME_BYTES {
        problems.push(too_long(PORT_NAME_BYTES));
    }
    if !text.bytes().all(|byte| lower(byte) || byte == b'-') || text.is_empty() {
        problems.push(
            "must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)".to_owned(),
        );
    }
    if !text.bytes().any(|byte| byte.is_ascii_lowercase()) {
        problems.push("must contain at least one letter (a-z)".to_owned());
    }
    if text.contains("--") {
        problems.push("must not contain consecutive hyphens".to_owned());
    }
    if text.starts_with('-') || text.ends_with('-') {
        problems.push("must not begin or end with a hyphen".to_owned());
    }
    problems
}

/// An IPv4 or IPv6 address. Forms that programs read in different ways are refused.
#[must_use]
pub fn ip_address(text: &str) -> Vec<String> {
    let problem = match text.parse::<IpAddr>() {
        Ok(IpAddr::V6(address)) if address.to_ipv4_mapped().is_some() => {
            "must not be an IPv4-mapped IPv6 address"
        }
        Ok(_) => return Vec::new(),
        Err(_) if has_leading_zeros(text) => "must not have leading 0s",
        Err(_) => "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)",
    };
    vec![problem.to_owned()]
}

/// Whether a text would be an IPv4 address if its numbers had no zeros before them.
fn has_leading_zeros(text: &str) -> bool {
    let numbers = text.split('.').map(|part| {
        let bare = part.trim_start_matches('0');
        if bare.is_empty() && !part.is_empty() {
            "0"
        } else {
            bare
        }
    });
    let bare: Vec<&str> = numbers.collect();
    bare.join(".").parse::<Ipv4Addr>().is_ok()
}

/// A block of addresses such as `10.9.8.0/24`, named by its first one.
#[must_use]
pub fn cidr(text: &str) -> Vec<String> {
    let (address, length) = text.split_once('/').unwrap_or((text, ""));
    let bare = length.trim_start_matches('0');
    let problem = match text.parse::<IpNet>() {
        Ok(_) if (!bare.is_empty() && bare != length) || address.parse::<IpAddr>().is_err() => {
            "must not have leading 0s in IP or prefix length"
        }
        Ok(IpNet::V6(block)) if block.addr().to_ipv4_mapped().is_some() => {
            "must not have an IPv4-mapped IPv6 address"
        }
        Ok(block) if block.addr() != block.network() => {
            "must not have bits set beyond the prefix length"
        }
        Ok(_) => return Vec::new(),
        Err(_) if has_leading_zeros(address) && bare.parse::<u8>().is_ok_and(|bits| bits <= 32) => {
            "must not have leading 0s in IP or prefix length"
        }
        Err(_) => "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)",
    };
    vec![problem.to_owned()]
}

/// An address that can be an endpoint's: not one that means another host to every reader. Says
/// nothing of what is not an address.
#[must_use]
pub fn endpoint_address(text: &str) -> Vec<String> {
    let Ok(address) = text.parse::<IpAddr>() else {
        return Vec::new();
    };
    let (local, multicast) = match address {
        IpAddr::V4(address) => (
            address.is_link_local(),
            address.octets()[..3] == [224, 0, 0],
        ),
        IpAddr::V6(address) => (
            address.is_unicast_link_local(),
            address.segments()[0] & 0xff0f == 0xff02,
        ),
    };
    let problem = if address.is_unspecified() {
        format!("may not be unspecified ({text})")
    } else if address.is_loopback() {
        "may not be in the loopback range (127.0.0.0/8, ::1/128)".to_owned()
    } else if local {
        "may not be in the link-local range (169.254.0.0/16, fe80::/10)".to_owned()
    } else if multicast {
        "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)".to_owned()
    } else {
        return Vec::new();
    };
    vec![problem]
}

/// Longest name of a kernel parameter, in bytes.
const SYSCTL_BYTES: usize = 253;

/// The name of a kernel parameter, its parts separated by dots or slashes.
#[must_use]
pub fn sysctl_name(text: &str) -> Vec<String> {
    let is_part = |part: &[u8]| {
        matches!((part.first(), part.last()), (Some(&first), Some(&last)) if lower(first) && lower(last))
            && part
                .iter()
                .all(|&byte| lower(byte) || b"-_".contains(&byte))
    };
    if text.len() <= SYSCTL_BYTES && text.split(['.', '/']).all(|part| is_part(part.as_bytes())) {
        return Vec::new();
    }
    vec![format!(
        "must have at most {SYSCTL_BYTES} characters and match regex \
         ^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?$"
    )]
}

/// A percentage such as `25%`.
#[must_use]
pub fn percent(text: &str) -> Vec<String> {
    let digits = text.strip_suffix('%').unwrap_or("");
    if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Vec::new();
    }
    vec![
        "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  or '93%', regex used \
         for validation is '[0-9]+%')"
            .to_owned(),
    ]
}

/// The name of a controller, such as `example.com/ingress`. Its path has the characters of RFC 3986.
#[must_use]
#[doc(hidden)]
pub fn domain_and_path(text: &str) -> Vec<String> {
    let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"/-._~%!$&'()*+,;=:".contains(&it);
    match text.split_once('/') {
        Some((domain, path)) if !path.is_empty() && path.bytes().all(is_allowed) => {
            dns_subdomain(domain)
        }
        _ => vec!["must be a domain-prefixed path (such as \"acme.io/foo\")".to_owned()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_their_rfc() {
        for good in ["a", "a-b", "1a", "a.b"] {
            assert_eq!(dns_subdomain(good), Vec::<String>::new(), "{good}");
        }
        for bad in ["", "A", "-a", "a-", "a..b", "a_b"] {
            assert_eq!(dns_subdomain(bad).len(), 1, "{bad}");
        }
        assert_eq!(dns_label("a.b"), ["must not contain dots"]);
        assert!(dns_label("a..b")[0].starts_with("a lowercase RFC 1123 label must"));
        assert_eq!(
            dns_label(&"a".repeat(64)),
            ["must be no more than 63 characters"]
        );
        assert_eq!(dns1035_label("1a").len(), 1);
    }

    #[test]
    fn keys_may_carry_a_prefix() {
        assert!(qualified_name("app.kubernetes.io/name").is_empty());
        assert!(qualified_name("a_b").is_empty());
        for bad in ["", "a b", "/a", "a/", "a/b/c", "A_/x"] {
            assert!(!qualified_name(bad).is_empty(), "{bad}");
        }
    }

    #[test]
    fn port_names_are_short_and_have_a_letter() {
        assert!(port_name("http-2").is_empty());
        for bad in ["", "80", "HTTP", "a--b", "-a", "abcdefghijklmnop"] {
            assert!(!port_name(bad).is_empty(), "{bad}");
        }
    }
    #[test]
    fn addresses_that_programs_read_in_different_ways_are_refused() {
        for good in ["10.9.8.7", "::1", "2001:DB8:0::1"] {
            assert!(ip_address(good).is_empty(), "{good}");
        }
        for (bad, problem) in [
            ("010.9.8.7", "must not have leading 0s"),
            ("::ffff:10.9.8.7", "must not be an IPv4-mapped IPv6 address"),
            (
                "10.9.8",
                "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)",
            ),
            (
                "",
                "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)",
            ),
        ] {
            assert_eq!(ip_address(bad), [problem], "{bad}");
        }
    }

    #[test]
    fn a_block_of_addresses_is_named_by_its_first() {
        for good in ["10.0.0.0/8", "0.0.0.0/0", "2001:db8::/64", "10.0.0.1/32"] {
            assert!(cidr(good).is_empty(), "{good}");
        }
        for (bad, problem) in [
            (
                "10.0.0.1/8",
                "must not have bits set beyond the prefix length",
            ),
            (
                "10.0.0.0/08",
                "must not have leading 0s in IP or prefix length",
            ),
            (
                "010.0.0.0/8",
                "must not have leading 0s in IP or prefix length",
            ),
            (
                "10.0.0.0",
                "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)",
            ),
            (
                "10.0.0.0/33",
                "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)",
            ),
        ] {
            assert_eq!(cidr(bad), [problem], "{bad}");
        }
    }

    #[test]
    fn an_endpoint_is_no_special_address() {
        for good in ["10.9.8.7", "2001:db8::1", "239.1.1.1", "not an address"] {
            assert!(endpoint_address(good).is_empty(), "{good}");
        }
        for bad in [
            "0.0.0.0",
            "127.0.0.1",
            "::1",
            "169.254.1.1",
            "fe80::1",
            "224.0.0.9",
            "ff02::1",
        ] {
            assert_eq!(endpoint_address(bad).len(), 1, "{bad}");
        }
    }

    #[test]
    fn kernel_parameters_are_named_in_lower_case() {
        for good in [
            "net.ipv4.ip_unprivileged_port_start",
            "kernel/shm_rmid_forced",
        ] {
            assert!(sysctl_name(good).is_empty(), "{good}");
        }
        for bad in ["", "Bad Name", "net..a", "net.a_", "net.A"] {
            assert_eq!(sysctl_name(bad).len(), 1, "{bad}");
        }
    }
}
