//! What a program could not take on, found by looking at it, in words.

use pontoon_runtime::oci::capabilities::{self, CapabilitySet};

use crate::plan::LaunchPlan;

/// What the program itself could not take on, in words.
pub(super) fn unheeded(plan: &LaunchPlan, pid: i32) -> Vec<String> {
    let wanted = plan.spec.oom_score_adj;
    let have = std::fs::read_to_string(format!("/proc/{pid}/oom_score_adj"));
    let have: Option<i32> = have.ok().and_then(|text| text.trim().parse().ok());
    let score = have
        .filter(|have| *have != wanted && wanted != 0)
        .map(|have| {
            format!(
                "oom_score_adj is {have} instead of {wanted}: lowering it needs CAP_SYS_RESOURCE"
            )
        });
    let found = score.into_iter().chain(missing_groups(plan, pid));
    found.chain(other_capabilities(plan, pid)).collect()
}

fn missing_groups(plan: &LaunchPlan, pid: i32) -> Option<String> {
    let wanted = &plan.spec.run_as.as_ref()?.groups;
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let have = status
        .lines()
        .find_map(|line| line.strip_prefix("Groups:"))?;
    let have: Vec<u32> = have
        .split_whitespace()
        .filter_map(|group| group.parse().ok())
        .collect();
    let missing: Vec<String> = wanted
        .iter()
        .filter(|group| !have.contains(&plan.on_node(**group)))
        .map(ToString::to_string)
        .collect();
    (!missing.is_empty()).then(|| {
        let missing = missing.join(", ");
        format!("supplementary groups are not set ({missing}): the agent does not run as root")
    })
}

/// Capabilities that were asked for by name and that the agent has not got, or cannot take away.
fn other_capabilities(plan: &LaunchPlan, pid: i32) -> Vec<String> {
    let asked = &plan.spec.privileges;
    let added = capabilities::named("add", &asked.added);
    let wanted = capabilities::wanted_above(CapabilitySet::ALL, asked);
    let (Ok(added), Ok(wanted), Some(have)) = (added, wanted, CapabilitySet::of_process(pid))
    else {
        return Vec::new();
    };
    let (missing, left) = (added.without(have).names(), have.without(wanted).names());
    let words = [
        (missing, "are not given, because the agent has not got them"),
        (
            left,
            "are not dropped, because the agent does not run as root",
        ),
    ];
    let words = words.into_iter().filter(|(names, _)| !names.is_empty());
    words
        .map(|(names, why)| format!("capabilities {} {why}", names.join(", ")))
        .collect()
}
