//! Calls to a Raft that may have stopped.
//!
//! After a stop, openraft 0.10.0-alpha.37 lets the first caller wait for the end of its task. If that
//! caller is cancelled meanwhile, every later call panics ("RaftCore should have already quit").
//! Reads and proposals are cancelled all the time.

use crate::types::Raft;
use futures::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;
use std::panic::AssertUnwindSafe;
use std::task::Poll;

/// The result of `call`, or why Raft has stopped. It does not poll `call` after the stop. A caller
/// can still slip through at that very moment, so the panic is caught too.
pub(crate) async fn unless_stopped<T>(
    raft: &Raft,
    call: impl IntoFuture<Output = T>,
) -> Result<T, String> {
    let metrics = raft.metrics();
    let mut call = std::pin::pin!(AssertUnwindSafe(call.into_future()).catch_unwind());
    std::future::poll_fn(|context| {
        if let Err(fatal) = &metrics.borrow_watched().running_state {
            return Poll::Ready(Err(fatal.to_string()));
        }
        call.poll_unpin(context)
            .map_err(|_| "Raft has stopped".to_owned())
    })
    .await
}
