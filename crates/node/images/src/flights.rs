//! The same work for several callers at once is done once, and all get its result.
//!
//! Whoever waits drives the work. It stops when the last one has gone. Each one that waits
//! gets its reports of progress.

use futures::FutureExt;
use futures::future::{BoxFuture, WeakShared};
use parking_lot::Mutex;
use pontoon_runtime::progress::{self, Observer};
use std::collections::HashMap;
use std::fmt;

type Work<T> = BoxFuture<'static, T>;
type Flight<T> = (WeakShared<Work<T>>, Observer);

/// What is being done, by a key that says all that makes a difference.
pub struct Flights<T: Clone>(Mutex<HashMap<String, Flight<T>>>);

impl<T: Clone> fmt::Debug for Flights<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Flights")
            .field(&self.0.lock().len())
            .finish()
    }
}

impl<T: Clone> Default for Flights<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone + Send + Sync + 'static> Flights<T> {
    /// Joins the work of a key, or begins it.
    pub fn join(&self, key: String, begin: impl FnOnce() -> Work<T>) -> Work<T> {
        let mut running = self.0.lock();
        if let Some((work, observer)) = running.get(&key)
            && let Some(work) = work.upgrade()
            && work.peek().is_none()
        {
            return progress::relay(work, observer.clone()).boxed();
        }
        running.retain(|_, (work, _)| work.upgrade().is_some_and(|work| work.peek().is_none()));
        let (work, observer) = progress::observe(begin());
        let work = work.boxed().shared();
        if let Some(weak) = work.downgrade() {
            running.insert(key, (weak, observer.clone()));
        }
        progress::relay(work, observer).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[tokio::test]
    async fn callers_at_the_same_time_share_and_later_ones_begin_anew() {
        let flights: Flights<u32> = Flights::default();
        let count = Arc::new(AtomicU32::new(0));
        let begin = || {
            let count = Arc::clone(&count);
            async move {
                tokio::task::yield_now().await;
                count.fetch_add(1, Ordering::Relaxed) + 1
            }
            .boxed()
        };
        let one = flights.join("a".into(), begin);
        let same = flights.join("a".into(), begin);
        let other = flights.join("b".into(), begin);
        let (one, same, other) = tokio::join!(one, same, other);
        assert_eq!((one, same, other), (1, 1, 2));
        assert_eq!(flights.join("a".into(), begin).await, 3);
    }
}
