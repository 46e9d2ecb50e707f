//! When a connection is asked to end: its running requests are answered, and its client takes the
//! next ones to a new connection.

use crate::server::ApiServer;
use hyper_util::server::graceful::{GracefulConnection, Watcher};
use std::pin::Pin;
use std::sync::Arc;

/// Serves a connection to its end. It is asked to end when the server stops, and when the old
/// authorities are forgotten: a connection that rests on them is cut a moment later, and a busy
/// client would lose a request then. The server's shutdown waits for as long as `_watcher` lives.
pub(super) async fn serve<C: GracefulConnection>(
    server: Arc<ApiServer>,
    _watcher: Watcher,
    mut connection: Pin<Box<C>>,
) -> Result<(), C::Error> {
    tokio::select! {
        biased;
        () = server.stopping.cancelled() => {}
        () = server.registrar.authorities_retired() => {}
        ended = &mut connection => return ended,
    }
    connection.as_mut().graceful_shutdown();
    connection.await
}
