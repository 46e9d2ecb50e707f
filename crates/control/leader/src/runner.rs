//! The loop that follows leadership.

use crate::fenced::Fenced;
use crate::limits::{FIRST_BACKOFF, LONGEST_BACKOFF};
use crate::metrics;
use crate::task::{Next, Task};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use pontoon_objects::{NoWebhooks, Writer};
use pontoon_state::{Leadership, Replica};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

type Factory<'a> = Box<dyn FnMut(Fenced) -> Box<dyn Task + 'a> + Send + 'a>;

/// Runs tasks while its replica leads.
#[derive(Clone)]
pub struct Runner {
    pub(crate) replica: Arc<dyn Replica>,
    pub(crate) writer: Writer,
}

impl Runner {
    /// For tasks whose writes need no admission webhook.
    pub fn new(replica: Arc<dyn Replica>) -> Self {
        Self::with_writer(replica.clone(), Writer::new(replica, Arc::new(NoWebhooks)))
    }

    /// `writer` writes to `replica`.
    pub fn with_writer(replica: Arc<dyn Replica>, writer: Writer) -> Self {
        Self { replica, writer }
    }

    /// Makes a task for each term in which this server leads, and takes its steps. It runs until it
    /// is dropped. `name` labels its logs and metrics.
    pub fn run<'a, T: Task + 'a>(
        &self,
        name: &'static str,
        mut make: impl FnMut(Fenced) -> T + Send + 'a,
    ) -> BoxFuture<'a, ()> {
        (self.clone()).follow(name, Box::new(move |store| Box::new(make(store))))
    }

    /// The store for a single step outside of [`Self::run`], if this server leads.
    pub fn current_term(&self) -> Option<Fenced> {
        self.fenced(self.replica.leadership())
    }

    fn fenced(&self, leadership: Leadership) -> Option<Fenced> {
        (leadership.ready).then(|| Fenced::new(self.clone(), leadership.term))
    }

    fn follow<'a>(self, name: &'static str, mut make: Factory<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            loop {
                let leadership = self.replica.leadership();
                let changed = self.replica.leadership_changed(leadership);
                match self.fenced(leadership) {
                    None => _ = changed.await,
                    Some(store) => tokio::select! {
                        // A task must not go on once the end of its term is known.
                        biased;
                        _ = changed => {}
                        () = lead(name, &mut make, store) => {}
                    },
                }
            }
        })
    }
}

/// Keeps a task alive for one term. A panic may have broken its memory, so another takes its place.
async fn lead(name: &'static str, make: &mut Factory<'_>, store: Fenced) {
    let _active = metrics::Active::new(name);
    let mut backoff = FIRST_BACKOFF;
    loop {
        let life = async {
            let mut task = make(store.clone());
            let outdated = task.outdated();
            tokio::select! {
                biased;
                () = outdated => {}
                () = take_steps(name, &mut *task, &mut backoff) => {}
            }
        };
        if AssertUnwindSafe(life).catch_unwind().await.is_err() {
            tracing::error!(
                task = name,
                "a task of the leader panicked and starts again"
            );
            metrics::step(name, "panic");
            back_off(&mut backoff).await;
        }
    }
}

async fn take_steps(name: &'static str, task: &mut (dyn Task + '_), backoff: &mut Duration) {
    loop {
        match task.step().await {
            Ok(next) => {
                metrics::step(name, "ok");
                *backoff = FIRST_BACKOFF;
                wait(task, next).await;
            }
            Err(error) => {
                tracing::warn!(task = name, %error, "a step of the leader failed and is tried again");
                metrics::step(name, "error");
                back_off(backoff).await;
            }
        }
    }
}

async fn wait(task: &mut (dyn Task + '_), next: Next) {
    if next.pause.is_zero() {
        // Steps that never wait could not be cancelled.
        tokio::task::yield_now().await;
    } else {
        sleep(next.pause).await;
    }
    if next.timeout > next.pause {
        let _ = timeout(next.timeout - next.pause, task.changed()).await;
    }
}

async fn back_off(backoff: &mut Duration) {
    sleep(*backoff).await;
    *backoff = LONGEST_BACKOFF.min(*backoff * 2);
}
