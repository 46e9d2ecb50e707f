//! The settings for nodes that fail.

use super::ConfigError;
use crate::limits::{NODE_GRACE_SECONDS, NODE_SPARE_SECONDS, NODE_SUSPECT_SECONDS};
use pontoon_controllers::node_health::Timing;
use std::ops::RangeInclusive;
use std::time::Duration;

pub(super) fn read(
    text: impl Fn(&'static str) -> String,
    wrong: impl Fn(&'static str, &str) -> ConfigError,
) -> Result<Timing, ConfigError> {
    let seconds = |name, range: RangeInclusive<u64>, or: &str| {
        let (least, most) = (range.start(), range.end());
        let number = text(name).parse().ok().filter(|it| range.contains(it));
        let problem = format!("is not a number from {least} to {most}{or}");
        number
            .map(Duration::from_secs)
            .ok_or_else(|| wrong(name, &problem))
    };
    let mut timing = Timing::STANDARD;
    timing.grace = seconds("node-grace-seconds", NODE_GRACE_SECONDS, "")?;
    timing.spare = seconds("node-spare-seconds", NODE_SPARE_SECONDS, "")?;
    timing.suspect = (text("node-suspect-seconds") != "off")
        .then(|| seconds("node-suspect-seconds", NODE_SUSPECT_SECONDS, ", or off"))
        .transpose()?;
    Ok(timing)
}
