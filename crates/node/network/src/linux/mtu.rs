//! The search for the largest packet that reaches the pods of another node. Pure.
//!
//! A network between nodes may drop large packets and tell nobody. So only an answered packet counts
//! (RFC 8899). The first round checks the MTU that the route has. More rounds follow only when it is
//! wrong.

use super::netlink::NodeRoute;
use super::trial::Probe;
use crate::limits::{MTU_FLOOR_BYTES, MTU_SIZES_COUNT};
use crate::ranges::first_host;
use std::collections::BTreeSet;
use std::io;

/// What is known of one route. Sizes are those of whole IP packets, in bytes.
#[derive(Debug)]
pub(super) struct Search {
    pub(super) route: NodeRoute,
    /// What the route's interface takes.
    pub(super) link_mtu: u16,
    /// The largest size that was answered.
    pub(super) found: Option<u16>,
    /// The largest size that may still be answered.
    ceiling: u16,
    /// What the next round tries, from small to large. Empty at the end.
    sizes: BTreeSet<u16>,
}

impl Search {
    pub(super) fn new(route: NodeRoute, link_mtu: u32) -> Self {
        let size = |mtu: u32| u16::try_from(mtu.min(link_mtu)).unwrap_or(u16::MAX);
        let present = route.way.mtu.unwrap_or(link_mtu);
        Self {
            route,
            link_mtu: size(link_mtu),
            found: None,
            ceiling: size(link_mtu),
            sizes: [MTU_FLOOR_BYTES.into(), present, present + 1]
                .map(size)
                .into(),
        }
    }

    fn probes(&self) -> impl Iterator<Item = Probe> {
        let to = first_host(self.route.to);
        self.sizes.iter().map(move |&bytes| Probe { to, bytes })
    }

    fn learn(&mut self, answered: &BTreeSet<Probe>) {
        let passed = self.probes().filter(|probe| answered.contains(probe));
        self.found = passed.map(|probe| probe.bytes).max().max(self.found);
        let tried = std::mem::take(&mut self.sizes);
        // A node that answers nothing tells nothing about sizes.
        let Some(found) = self.found else { return };
        if let Some(lost) = tried.into_iter().find(|size| *size > found) {
            self.ceiling = lost - 1;
        }
        if found < self.ceiling {
            let step = (self.ceiling - found).div_ceil(MTU_SIZES_COUNT);
            self.sizes = (found + 1..=self.ceiling)
                .rev()
                .step_by(step.into())
                .collect();
        }
    }
}

/// Brings all searches to their end, side by side. `send` says which probes were answered.
///
/// # Errors
/// Those of `send`.
pub(super) fn search(
    searches: &mut [Search],
    mut send: impl FnMut(&BTreeSet<Probe>) -> io::Result<BTreeSet<Probe>>,
) -> io::Result<()> {
    loop {
        let probes: BTreeSet<Probe> = searches.iter().flat_map(Search::probes).collect();
        if probes.is_empty() {
            return Ok(());
        }
        let answered = send(&probes)?;
        for search in &mut *searches {
            search.learn(&answered);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::linux::netlink::Way;

    /// What is found on a path, and in how many rounds.
    fn measured(link: u32, mtu: Option<u32>, path: u16) -> (Option<u16>, usize) {
        let way = Way {
            index: 2,
            gateway: None,
            local: false,
            mtu,
        };
        let to = "10.244.1.0/24".parse().unwrap();
        let mut searches = [Search::new(NodeRoute { to, way }, link)];
        let mut rounds = 0;
        let send = |probes: &BTreeSet<Probe>| {
            rounds += 1;
            Ok(probes.iter().copied().filter(|p| p.bytes <= path).collect())
        };
        search(&mut searches, send).unwrap();
        (searches[0].found, rounds)
    }

    #[test]
    fn every_mtu_is_found_exactly_in_a_few_rounds() {
        for path in 576..=1_600 {
            for before in [None, Some(1_280)] {
                let (found, rounds) = measured(1_500, before, path);
                assert_eq!(found, Some(path.min(1_500)));
                assert!(rounds <= 4, "{rounds} rounds for {path}");
            }
        }
        assert_eq!(measured(65_536, None, 9_001).0, Some(9_001));
    }

    #[test]
    fn a_right_mtu_and_a_silent_node_take_one_round() {
        assert_eq!(measured(1_500, None, 1_500), (Some(1_500), 1));
        assert_eq!(measured(1_500, Some(1_280), 1_280), (Some(1_280), 1));
        assert_eq!(measured(1_500, Some(1_280), 0), (None, 1));
    }
}
