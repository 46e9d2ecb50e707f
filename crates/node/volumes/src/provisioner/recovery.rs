//! Brings back a volume whose file system has met an error: its containers are killed, it is
//! checked and mounted again, and their pods start them as after any other end.

use crate::context::Context;
use crate::pods::Pods;
use crate::report::PodRef;
use crate::view::Stage;
use crate::volumes::local::look::{Listed, Seen};
use pontoon_csi::local::DAMAGED;
use pontoon_lifecycle::{Event, EventType};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The repairs that are under way. A check of a large volume must not delay the others.
#[derive(Default)]
pub(super) struct Repairs {
    tasks: JoinSet<(String, bool)>,
    names: BTreeSet<String>,
}

impl Repairs {
    pub(super) fn begin(&mut self, pods: &Arc<Pods>, listed: &Listed, seen: &Seen) {
        for (name, said) in &seen.repaired {
            let message = format!(
                "had errors in its file system. It was checked, and takes writes again. Writes that were not synced before the error may be lost, and so may files that e2fsck names: {said}"
            );
            tell(pods, listed, name, "VolumeRepaired", &message);
        }
        for name in &seen.damaged {
            if self.names.insert(name.clone()) {
                let message =
                    "has met an error and takes no writes. Its containers are stopped for a check";
                tell(pods, listed, name, DAMAGED, message);
                self.tasks.spawn(repair(Arc::clone(pods), name.clone()));
            }
        }
    }

    /// Resolves when a repair has succeeded. One that has failed waits for the next look.
    pub(super) async fn ended(&mut self) {
        while let Some(ended) = self.tasks.join_next().await {
            let Ok((name, has_succeeded)) = ended else {
                return self.names.clear();
            };
            self.names.remove(&name);
            if has_succeeded {
                return;
            }
        }
        std::future::pending().await
    }
}

async fn repair(pods: Arc<Pods>, name: String) -> (String, bool) {
    for driver in [Stage::Live, Stage::Ending]
        .map(|it| pods.drivers(it))
        .concat()
    {
        for (container, attempt) in driver.view.attempts() {
            if attempt.running && driver.local_volumes_of(&container).contains(&name) {
                // It can save nothing, and an orderly end could count as the success of a Job.
                let runtime = &driver.view.runtime;
                if let Err(error) = runtime.stop_container(&attempt.id, Duration::ZERO).await {
                    tracing::warn!(container = %attempt.id, %error, "a container could not be stopped");
                }
            }
        }
    }
    let copy = name.clone();
    let mounted = pods.context().with_volumes(move |volumes| {
        let mounted = volumes.mount(&copy);
        volumes.release_unused();
        mounted
    });
    let mounted = mounted.await;
    if let Err(error) = &mounted {
        tracing::error!(volume = name, %error, "a volume with errors is not back");
    }
    (name, mounted.is_ok())
}

/// Writes a warning at a volume's claim, and at the pods that have it.
fn tell(pods: &Pods, listed: &Listed, name: &str, reason: &'static str, what: &str) {
    let context: &Context = pods.context();
    let event = Event {
        kind: EventType::Warning,
        reason,
        message: format!("volume {name} on node {} {what}", context.node),
        field_path: None,
    };
    tracing::warn!(volume = name, reason, what);
    if let Some(entry) = listed.get(name).filter(|it| !it.names.claim.is_empty()) {
        let claim = PodRef {
            namespace: entry.names.namespace.clone(),
            name: entry.names.claim.clone(),
            uid: entry.names.claim_uid.clone(),
        };
        let reporter = &context.reporter;
        reporter.event_about("PersistentVolumeClaim", &claim, &event);
    }
    for driver in pods.drivers(Stage::Live) {
        if driver.snapshot().references.volumes.contains_key(name) {
            context.reporter.event(&driver.view.pod, &event);
        }
    }
}
