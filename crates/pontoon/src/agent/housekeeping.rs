//! The settings by which a node protects itself. They have kubelet's names.

use crate::config::{ConfigError, Values};
use pontoon_agent::{Housekeeping, Reserve};
use pontoon_api::quantity::Quantity;
use pontoon_cli::globals::duration;
use pontoon_lifecycle::eviction::Thresholds;
use std::time::Duration;

/// The most that the kernel takes as a limit on processes.
const PIDS_MAX: i64 = 1 << 22;

pub(super) fn read(values: &Values) -> Result<Housekeeping, ConfigError> {
    let mut settings = Housekeeping::default();
    let thresholds = values.parsed("eviction-hard", str::parse::<Thresholds>)?;
    settings.thresholds = thresholds.unwrap_or_default();
    let transition = values.parsed("eviction-pressure-transition-period", duration)?;
    settings.transition = transition.unwrap_or(settings.transition);
    let interval = values.parsed("housekeeping-interval", period)?;
    settings.period = interval.unwrap_or(settings.period);
    if values.given("pod-max-pids").is_some() {
        let most = values.number("pod-max-pids", -1..=PIDS_MAX)?;
        settings.pod_pids = Some(u64::try_from(most).unwrap_or(0));
    }
    if let Some((reserve, pids)) = values.parsed("system-reserved", reserved)? {
        (settings.reserve, settings.reserved_pids) = (Some(reserve), pids);
    }
    Ok(settings)
}

fn period(text: &str) -> Result<Duration, String> {
    let range = Duration::from_millis(100)..=Duration::from_secs(3600);
    Some(duration(text)?)
        .filter(|it| range.contains(it))
        .ok_or_else(|| "it must be from 100ms to 1h".to_owned())
}

fn reserved(text: &str) -> Result<(Reserve, u64), String> {
    let (mut cpu_millis, mut memory_bytes, mut pids) = (0, 0, 0);
    for entry in text.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let (name, amount) = entry.split_once('=').unwrap_or_default();
        match (
            name,
            amount
                .parse::<Quantity>()
                .ok()
                .filter(|it| !it.is_negative()),
        ) {
            ("cpu", Some(amount)) => cpu_millis = amount.millis(),
            ("memory", Some(amount)) if amount.is_whole() => memory_bytes = amount.units(),
            ("pid", Some(amount)) => pids = amount.units().unsigned_abs(),
            _ => {
                return Err(format!(
                    "{entry:?} must be like cpu=200m, memory=512Mi or pid=1000"
                ));
            }
        }
    }
    Ok((
        Reserve {
            cpu_millis,
            memory_bytes,
        },
        pids,
    ))
}
