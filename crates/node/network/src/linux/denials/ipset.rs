//! The addresses that an ipset matches, as ranges that do not overlap. Pure.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// Reads the output of `ipset save NAME`. `None` unless it is a set of IPv4 addresses or networks.
pub(super) fn ranges(saved: &str) -> Option<Vec<String>> {
    let mut lines = saved.lines();
    let default_length = prefix_length(lines.next()?)?;
    let entries = lines.map(|line| Entry::parse(line, default_length));
    let mut entries = entries.collect::<Option<Vec<_>>>()?;
    // The longest prefix decides, so it is applied last.
    entries.sort_unstable_by_key(|it| it.length);
    // Whether the addresses from one boundary to the next match.
    let mut boundaries = BTreeMap::from([(0, false)]);
    for entry in entries {
        let size = 1_u64 << (32 - entry.length);
        let start = u64::from(entry.address.to_bits()) & !(size - 1);
        let after = *boundaries.range(..=start + size).next_back()?.1;
        boundaries.extend([(start, entry.matches), (start + size, after)]);
    }
    let mut changes = Vec::from_iter(boundaries);
    changes.dedup_by_key(|it| it.1);
    let address = |number: u64| u32::try_from(number).ok().map(Ipv4Addr::from_bits);
    let matching = changes.windows(2).filter(|pair| pair[0].1);
    let ranges = matching.map(|pair| {
        let (first, last) = (address(pair[0].0)?, address(pair[1].0 - 1)?);
        Some(match first == last {
            true => first.to_string(),
            false => format!("{first}-{last}"),
        })
    });
    ranges.collect()
}

/// The prefix length of entries that state none, from the line `create NAME TYPE OPTIONS`.
fn prefix_length(header: &str) -> Option<u8> {
    let words: Vec<&str> = header.split_whitespace().skip(2).collect();
    let is_known = matches!(*words.first()?, "hash:ip" | "hash:net" | "bitmap:ip");
    if !is_known || words.contains(&"inet6") || words.contains(&"bitmask") {
        return None;
    }
    let netmask = words.windows(2).find(|pair| pair[0] == "netmask");
    netmask.map_or(Some(32), |pair| pair[1].parse().ok())
}

struct Entry {
    address: Ipv4Addr,
    length: u8,
    matches: bool,
}

impl Entry {
    /// Reads `add NAME ADDRESS[/LENGTH] OPTIONS`. The kernel lists no entry that has timed out.
    fn parse(line: &str, default_length: u8) -> Option<Self> {
        let mut words = line.strip_prefix("add ")?.split_whitespace();
        let network = words.nth(1)?;
        let (address, length) = match network.split_once('/') {
            Some((address, length)) => (address, length.parse().ok()?),
            None => (network, default_length),
        };
        let mut options = words.take_while(|it| *it != "comment");
        (length <= 32).then_some(Self {
            address: address.parse().ok()?,
            length,
            matches: !options.any(|it| it == "nomatch"),
        })
    }
}

#[cfg(test)]
mod tests {
    fn ranges(header: &str, entries: &[&str]) -> Option<String> {
        let mut saved = format!("create s {header}\n");
        saved.extend(entries.iter().map(|it| format!("add s {it}\n")));
        super::ranges(&saved).map(|it| it.join(" "))
    }

    #[test]
    fn the_longest_prefix_decides() {
        let entries = [
            "10.1.0.0/16 timeout 599 nomatch packets 0 bytes 0",
            "10.1.1.1 timeout 599",
            "10.0.0.0/8 comment \"a nomatch b\"",
            "10.9.0.0/16",
        ];
        assert_eq!(
            ranges("hash:net family inet", &entries).as_deref(),
            Some("10.0.0.0-10.0.255.255 10.1.1.1 10.2.0.0-10.255.255.255")
        );
    }

    #[test]
    fn a_set_may_be_empty_full_or_masked() {
        assert_eq!(ranges("hash:ip", &[]).as_deref(), Some(""));
        let full = ranges("hash:net", &["128.0.0.0/1", "0.0.0.0/1"]);
        assert_eq!(full.as_deref(), Some("0.0.0.0-255.255.255.255"));
        let masked = ranges("hash:ip netmask 24", &["1.2.3.0"]);
        assert_eq!(masked.as_deref(), Some("1.2.3.0-1.2.3.255"));
    }

    #[test]
    fn a_set_is_copied_whole_or_not_at_all() {
        for header in ["hash:ip,port", "list:set", "hash:ip bitmask 255.0.255.0"] {
            assert_eq!(ranges(header, &[]), None, "{header}");
        }
        assert_eq!(ranges("hash:net", &["1.1.1.1", "1.1.1.1/33"]), None);
    }
}
