//! The end of all pods when the machine shuts down (KEP-2000).

use super::Pods;
use crate::limits::{SHUTDOWN_LAST_PRIORITY, SHUTDOWN_LOOK_PERIOD, SHUTDOWN_SLACK};
use crate::pods::task::Message;
use futures::future::join_all;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

impl Pods {
    /// Others need critical pods for their volumes and logs. So those end last, and get a third of
    /// the time.
    pub(crate) async fn shut_down(&self, grace: Duration) {
        self.node.admission.closed.send_replace(true);
        let (views, mut first, mut last) = (self.views(), Vec::new(), Vec::new());
        for driven in self.state.lock().driven.values() {
            let group = if driven.priority < Some(SHUTDOWN_LAST_PRIORITY) {
                &mut first
            } else {
                &mut last
            };
            group.push(driven.messages.clone());
        }
        let kept = if last.is_empty() {
            Duration::ZERO
        } else {
            grace / 3
        };
        for (group, grace) in [(first, grace - kept), (last, kept)] {
            let ends = group.into_iter().map(|pod| async move {
                let (done, rests) = oneshot::channel();
                // Either error means that there is nothing more to wait for.
                let _ = pod.send(Message::ShutDown { grace, done }).await;
                let _ = rests.await;
            });
            if timeout(grace + SHUTDOWN_SLACK, join_all(ends))
                .await
                .is_err()
            {
                tracing::warn!("some pods have not ended in time");
            }
        }
        let told = async {
            while views
                .iter()
                .any(|view| self.node.cluster.reporter.waits(&view.pod.uid))
            {
                sleep(SHUTDOWN_LOOK_PERIOD).await;
            }
        };
        if timeout(SHUTDOWN_SLACK, told).await.is_err() {
            tracing::warn!("no server knows that the pods have ended; the next agent tells one");
        }
    }
}
