//! The annotations `limit-*` of ingress-nginx.

use super::annotations::{Annotations, ranges};
use crate::steps::{Limit, Step};

/// The defaults are those of ingress-nginx.
const BURST_MULTIPLIER: u32 = 5;
const STATUS: u16 = 503;

pub(super) fn read(given: &mut Annotations<'_>) -> Vec<Step> {
    let mut exempt = Vec::new();
    for name in ["limit-allowlist", "limit-whitelist"] {
        exempt.extend(
            given
                .take(name, "a list of addresses or ranges", ranges)
                .unwrap_or_default(),
        );
    }
    let mut positive = |name: &str| given.number::<u32>(name).filter(|number| *number > 0);
    let multiplier = positive("limit-burst-multiplier").unwrap_or(BURST_MULTIPLIER);
    let mut limits = Vec::from_iter(positive("limit-connections").map(|count| (count, None)));
    for (name, period) in [("limit-rps", 1_000_000), ("limit-rpm", 60_000_000)] {
        limits.extend(positive(name).map(|rate| {
            let at_once = rate.saturating_mul(multiplier).saturating_add(1);
            (at_once, Some(period / u64::from(rate)))
        }));
    }
    let step = |(at_once, interval_micros)| {
        Step::Limit(Limit {
            at_once,
            interval_micros,
            status: STATUS,
            exempt: exempt.clone(),
        })
    };
    limits.into_iter().map(step).collect()
}
