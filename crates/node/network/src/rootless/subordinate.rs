//! The ranges of ids that a machine lends to its users: subuid(5) and subgid(5). Pure.

use std::ops::Range;

use crate::id_map::Extent;
use crate::limits::{ID_EXTENTS_COUNT, SUBORDINATE_IDS_COUNT};

/// Where `useradd` begins to give out ranges (`SUB_UID_MIN` in login.defs(5)).
const FIRST_SUBORDINATE_ID: u32 = 100_000;

/// A user as both files name one: `/etc/subgid` has names and numbers of users, not of groups.
#[derive(Debug, Clone)]
pub(super) struct Owner {
    pub(super) uid: u32,
    pub(super) name: Option<String>,
}

impl Owner {
    fn is(&self, name: &str) -> bool {
        name == self.uid.to_string() || Some(name) == self.name.as_deref()
    }
}

/// The map in which `own` is 0 and the owner's ranges follow from 1 on, the lowest first.
///
/// The kernel refuses a map that has an id twice. So what ranges repeat is left out, and so is
/// `own`.
pub(super) fn map(file: &str, owner: &Owner, own: u32) -> Vec<Extent> {
    let mut ranges: Vec<Range<u32>> = entries(file)
        .filter(|(name, _)| owner.is(name))
        .flat_map(|(_, Range { start, end })| {
            [start..end.min(own), start.max(own.saturating_add(1))..end]
        })
        .collect();
    ranges.sort_by_key(|range| range.start);
    let mut extents = vec![Extent {
        inside: 0,
        outside: own,
        count: 1,
    }];
    let (mut inside, mut unused) = (1, 0);
    for range in ranges {
        let outside = range.start.max(unused);
        if outside < range.end && extents.len() < ID_EXTENTS_COUNT {
            let count = range.end - outside;
            extents.push(Extent {
                inside,
                outside,
                count,
            });
            (inside, unused) = (inside + count, range.end);
        }
    }
    extents
}

/// A range of the usual size that none of these files gives to anybody. It lies above the owner's
/// ranges, so that their ids stay what they are inside.
pub(super) fn free_range(files: &[&str], owner: &Owner) -> Range<u32> {
    let mut taken: Vec<_> = files.iter().flat_map(|file| entries(file)).collect();
    taken.sort_by_key(|(_, range)| range.start);
    let from = |start: u32| start..start.saturating_add(SUBORDINATE_IDS_COUNT);
    let mut free = from(FIRST_SUBORDINATE_ID);
    for (name, range) in taken {
        if free.start < range.end && (range.start < free.end || owner.is(name)) {
            free = from(range.end);
        }
    }
    free
}

/// The lines `OWNER:FIRST:COUNT`. Others are passed over, as `newuidmap` does.
fn entries(file: &str) -> impl Iterator<Item = (&str, Range<u32>)> {
    file.lines().filter_map(|line| {
        let mut fields = line.trim_end().split(':');
        let owner = fields.next()?;
        let first: u32 = fields.next()?.parse().ok()?;
        let count: u32 = fields.next()?.parse().ok()?;
        Some((owner, first..first.saturating_add(count)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id_map::parse;
    use proptest::prelude::*;

    fn ada() -> Owner {
        Owner {
            uid: 1000,
            name: Some("ada".to_owned()),
        }
    }

    #[test]
    fn ranges_are_found_by_name_and_by_number_and_follow_each_other() {
        let file = "adam:100000:65536\nada:500000:10\n# ada:1:2\n1000:300000:65536\r\n10000:7:7\n";
        assert_eq!(
            map(file, &ada(), 100),
            parse("0 100 1\n1 300000 65536\n65537 500000 10")
        );
    }

    #[test]
    fn lines_that_are_no_range_leave_the_user_alone_in_the_map() {
        let file = "ada\nada:\nada:5\nada:x:5\nada:5:0\nada:-1:5\nada:99999999999:5\n:5:5\n";
        assert_eq!(map(file, &ada(), 1000), parse("0 1000 1"));
    }

    #[test]
    fn repeated_ids_and_the_own_id_are_mapped_once() {
        let file = "ada:990:20\n1000:990:20\nada:1005:10\n";
        assert_eq!(
            map(file, &ada(), 1000),
            parse("0 1000 1\n1 990 10\n11 1001 9\n20 1010 5")
        );
    }

    #[test]
    fn the_range_that_is_proposed_belongs_to_nobody() {
        assert_eq!(free_range(&["", ""], &ada()), 100_000..165_536);
        let (users, groups) = ("b:900000:5\na:100000:65536\n", "c:200000:65536\n");
        assert_eq!(free_range(&[users, groups], &ada()), 265_536..331_072);
        assert_eq!(free_range(&["ada:500000:9"], &ada()), 500_009..565_545);
    }

    proptest! {
        #[test]
        fn the_kernel_takes_every_map(
            ranges in prop::collection::vec((any::<u32>(), any::<u32>(), 0..32_u32), 0..300),
            own in 0..u32::MAX,
        ) {
            let line = |(first, count, shift): &(u32, u32, u32)| {
                format!("ada:{first}:{}\n", count >> shift)
            };
            let file: String = ranges.iter().map(line).collect();
            let mut extents = map(&file, &ada(), own);
            prop_assert!(extents.len() <= ID_EXTENTS_COUNT);
            prop_assert!(extents.is_sorted_by(|a, b| a.inside + a.count == b.inside));
            extents.sort_by_key(|extent| extent.outside);
            prop_assert!(extents.is_sorted_by(|a, b| a.outside + a.count <= b.outside));
        }
    }
}
