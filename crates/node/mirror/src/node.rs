//! The life of a replica: it follows the config, and serves each term for which it is promoted.

use crate::control::{Orders, Timing};
use crate::disk::{Disk, Files, Promotion};
use crate::kernel::{self, Owner};
use crate::lease::Lease;
use crate::limits::{CHECKPOINT_PERIOD, TICK};
use crate::primary::{self, TermError};
use crate::shared::TermStatus;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

/// What all tasks of the process use. They run on one thread, which never waits for a disk.
pub(crate) struct Context {
    pub(crate) timing: Timing,
    pub(crate) disk: Disk,
    pub(crate) owner: Owner,
    pub(crate) orders: watch::Sender<Arc<Orders>>,
    /// When the process was told to end.
    pub(crate) dismissed: Cell<Option<Instant>>,
}

impl Context {
    pub(crate) fn orders(&self) -> Arc<Orders> {
        self.orders.borrow().clone()
    }
}

/// Returns when the process may end.
pub(crate) async fn run(context: &Context) {
    dismantle(context).await;
    while let Some(promotion) = follow(context).await {
        // Its watchdog runs until the array is gone.
        let lease = Lease::unlimited();
        let ended = Box::pin(primary::serve(context, promotion, &lease)).await;
        {
            let mut shared = context.disk.shared.lock();
            shared.term = Some(TermStatus::default());
            if let Err(error @ (TermError::Local(_) | TermError::Stalled)) = &ended {
                shared.fail(error.to_string());
            }
            shared.fenced = ended.err().map(|error| error.to_string());
        }
        dismantle(context).await;
    }
}

/// Syncs each config, until one promotes this process. Errors show as the replica's fault.
async fn follow(context: &Context) -> Option<Promotion> {
    let (disk, mut orders) = (&context.disk, context.orders.subscribe());
    while context.dismissed.get().is_none() {
        let failed = disk.shared.lock().fault.as_ref().map(|it| it.0);
        let should_probe = failed.is_some_and(|it| it.elapsed() > context.timing.expiry);
        let config = orders.borrow_and_update().config.clone();
        let step = disk.run(move |files: &mut Files| {
            files.require_image()?;
            if should_probe {
                files.probe()?;
            }
            files.measure()?;
            files.accept(config)
        });
        if let Ok(Some(promotion)) = step.await {
            return Some(promotion);
        }
        drop(timeout(CHECKPOINT_PERIOD, orders.changed()).await);
    }
    None
}

/// Returns when nothing in the kernel can write the image any more.
async fn dismantle(context: &Context) {
    let (began, shared) = (Instant::now(), &context.disk.shared);
    loop {
        let owner = context.owner.clone();
        let done = spawn_blocking(move || kernel::dismantle(&owner)).await;
        let Err(error) = done.unwrap_or_else(|panic| Err(panic.into())) else {
            break;
        };
        if began.elapsed() > context.timing.stall {
            shared
                .lock()
                .fail(format!("its image is still in use: {error}"));
            sleep(context.timing.silence).await;
        }
        sleep(TICK).await;
    }
    shared.lock().term = None;
}
