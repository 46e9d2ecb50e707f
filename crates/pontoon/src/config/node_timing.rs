//! The settings for nodes that fail.

use super::{ConfigError, Values};
use crate::limits::{NODE_GRACE_SECONDS, NODE_SPARE_SECONDS, NODE_SUSPECT_SECONDS};
use pontoon_controllers::node_health::Timing;

pub(super) fn read(values: &Values) -> Result<Timing, ConfigError> {
    let mut timing = Timing::STANDARD;
    timing.grace = values.duration("node-grace-seconds", NODE_GRACE_SECONDS, "")?;
    timing.spare = values.duration("node-spare-seconds", NODE_SPARE_SECONDS, "")?;
    timing.suspect = (values.text("node-suspect-seconds") != "off")
        .then(|| values.duration("node-suspect-seconds", NODE_SUSPECT_SECONDS, ", or off"))
        .transpose()?;
    Ok(timing)
}
