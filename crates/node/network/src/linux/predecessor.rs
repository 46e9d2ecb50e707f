//! Finds what a node of another data directory has left on this machine. Its pods may still run, and
//! a node that took its place would start them a second time.
//!
//! Its table of rules tells of it too, but any reload of a firewall removes that.

use super::names::Names;
use super::netlink::Survey;
use super::plumbing::failed;
use super::{Config, LEDGER};
use crate::dataplane::DataplaneError;
use crate::interfaces::is_ours;

/// To be called before the state directory is written to. `has_table` says whether this instance
/// has its table of rules.
pub(super) fn refuse(
    config: &Config,
    names: &Names,
    has_table: bool,
) -> Result<(), DataplaneError> {
    let survey = Survey::take().map_err(|error| failed("list links and routes", error))?;
    let is_own = |link: &str| {
        link.starts_with(names.link_prefix()) || link == names.tunnel() || link == names.wireguard()
    };
    let leads_to_pod = |index: u32| {
        let mut routes = survey.routes.iter();
        routes.any(|(link, to)| *link == index && config.pods.contains(to))
    };
    let mut links = survey.links.values();
    let foreign = links.find(|it| is_ours(&it.name) && !is_own(&it.name) && leads_to_pod(it.index));
    // The runtimes end what their own instance has left, also when its directory was emptied.
    let has_run_here = has_table
        || names.netns_dir().exists()
        || config.state_dir.join(LEDGER).exists()
        || survey.links.keys().any(|link| is_own(link));
    let services = config.services.trunc();
    let left = match foreign {
        Some(link) => format!("the link {} of a pod in {}", link.name, config.pods),
        // Pods with `hostNetwork` have no link.
        None if !has_run_here && survey.local.contains(&services) => {
            format!("its route of {services}")
        }
        None => return Ok(()),
    };
    let detail = format!(
        "a node of another or a lost data directory has left {left} on this machine. Its pods may \
         still run, and would then run twice: restart the machine, or start that node again"
    );
    Err(DataplaneError::Config { detail })
}
