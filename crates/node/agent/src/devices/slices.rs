//! Has the ResourceSlices of a driver that left the node deleted, so that no pod comes for its
//! devices. The names of drivers are on the disk, because one can leave while no agent runs.

use super::Plugins;
use super::claims::tell;
use crate::limits::{DRA_DRIVER_GRACE, DRA_LOOK_PERIOD};
use pontoon_runtime::records;
use pontoon_types::reservations::Note;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::{Instant, sleep};

pub(super) async fn watch(plugins: Arc<Plugins>) {
    let Some(claims) = &plugins.claims else {
        return;
    };
    let file = plugins.host.directory.join("dra-drivers.json");
    let warn = |error: &std::io::Error| tracing::warn!(file = %file.display(), %error, "the slices of a DRA driver may outlast it");
    let kept = records::read_record(&file).inspect_err(warn);
    let mut kept: Vec<String> = kept.ok().flatten().unwrap_or_default();
    let mut last_seen: BTreeMap<_, _> =
        kept.iter().map(|it| (it.clone(), Instant::now())).collect();
    let mut registered = claims.drivers.subscribe();
    loop {
        let (drivers, now) = (registered.borrow_and_update().clone(), Instant::now());
        for driver in &drivers {
            if driver.listens().await {
                last_seen.insert(driver.name.clone(), now);
            }
        }
        for (driver, seen) in last_seen.clone() {
            if now > seen + DRA_DRIVER_GRACE {
                match tell(&plugins, &Note::Gone(driver.clone())).await {
                    Ok(()) => _ = last_seen.remove(&driver),
                    Err(error) => tracing::warn!(
                        driver,
                        error = error.to_string(),
                        "a DRA driver is gone, and its slices are not deleted yet"
                    ),
                }
            }
        }
        let names: Vec<String> = last_seen.keys().cloned().collect();
        if names != kept
            && records::write_record(&file, &names)
                .inspect_err(warn)
                .is_ok()
        {
            kept = names;
        }
        tokio::select! {
            _ = registered.changed() => {}
            () = sleep(DRA_LOOK_PERIOD), if !drivers.is_empty() || !last_seen.is_empty() => {}
        }
    }
}
