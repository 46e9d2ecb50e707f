//! The flags by which a node protects itself. They have kubelet's names.

use clap::{Arg, ArgMatches};
use pontoon_agent::{Housekeeping, Reserve};
use pontoon_api::quantity::Quantity;
use pontoon_cli::globals::duration;
use pontoon_lifecycle::eviction::Thresholds;
use std::time::Duration;

/// The most that the kernel takes as a limit on processes.
const PIDS_MAX: i64 = 1 << 22;

pub(crate) fn arguments() -> [Arg; 5] {
    let flag = |name: &'static str, value: &'static str, help: &'static str| {
        let variable = format!("PONTOON_{}", name.to_uppercase().replace('-', "_"));
        Arg::new(name)
            .long(name)
            .value_name(value)
            .help(help)
            .env(variable)
    };
    [
        flag("eviction-hard", "SIGNAL<AMOUNT,...", "When pods are evicted, such as memory.available<500Mi,nodefs.available<10%")
            .value_parser(str::parse::<Thresholds>),
        flag("eviction-pressure-transition-period", "DURATION", "How long the node takes no pods after a shortage [default: 5m]")
            .value_parser(duration),
        flag("system-reserved", "NAME=AMOUNT,...", "Resources that are reserved for the system, such as cpu=200m,memory=512Mi,pid=1000")
            .value_parser(reserved),
        flag("pod-max-pids", "N", "Most processes and threads of one pod; -1 for no limit [default: a quarter of the machine's]")
            .allow_negative_numbers(true)
            .value_parser(clap::value_parser!(i64).range(-1..=PIDS_MAX)),
        flag("housekeeping-interval", "DURATION", "How often disks and the files of pods are measured [default: 10s]")
            .value_parser(period),
    ]
}

pub(super) fn read(matches: &ArgMatches) -> Housekeeping {
    let mut settings = Housekeeping::default();
    settings.thresholds = matches
        .get_one("eviction-hard")
        .cloned()
        .unwrap_or_default();
    settings.transition = *matches
        .get_one("eviction-pressure-transition-period")
        .unwrap_or(&settings.transition);
    settings.period = *matches
        .get_one("housekeeping-interval")
        .unwrap_or(&settings.period);
    settings.pod_pids = matches
        .get_one::<i64>("pod-max-pids")
        .map(|most| u64::try_from(*most).unwrap_or(0));
    if let Some(&(reserve, pids)) = matches.get_one::<(Reserve, u64)>("system-reserved") {
        (settings.reserve, settings.reserved_pids) = (Some(reserve), pids);
    }
    settings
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
