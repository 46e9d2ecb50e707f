//! `Cluster.Backup`: an archive as a stream, as fast as the client takes it.

use crate::limits::{BACKUP_MESSAGE_BYTES, BACKUP_MESSAGES, BACKUP_PATIENCE};
use crate::server::ApiServer;
use bytes::Bytes;
use futures::Stream;
use pontoon_administration::Backup;
use pontoon_wire::internal::pontoon::v1 as wire;
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::mpsc;
use tonic::Status;

pub(super) type Chunks = Pin<Box<dyn Stream<Item = Result<wire::BackupChunk, Status>> + Send>>;

/// Begins a backup, and sends it. A backup that stops before its end ends with an error, however
/// slowly it is read.
///
/// # Errors
/// 429 when others are being sent, 503 when the view cannot be confirmed.
pub(super) async fn send(
    server: &Arc<ApiServer>,
    begin: impl Future<Output = Result<Backup, Status>>,
) -> Result<Chunks, Status> {
    let permit = server.gates.backup()?;
    let backup = begin.await?;
    let (sender, mut receiver) = mpsc::channel(BACKUP_MESSAGES);
    let stopping = server.stopping.clone();
    let sending = tokio::spawn(async move {
        let _permit = permit;
        tokio::select! {
            done = pieces(backup, &sender) => done,
            () = stopping.cancelled() => Err(Status::unavailable("the server is stopping")),
        }
    });
    Ok(Box::pin(async_stream::stream! {
        while let Some(data) = receiver.recv().await {
            yield Ok(wire::BackupChunk { data });
        }
        match sending.await {
            Ok(Ok(())) => {}
            Ok(Err(status)) => yield Err(status),
            Err(_) => yield Err(Status::internal("the backup failed with an internal error; see the server's log")),
        }
    }))
}

async fn pieces(mut backup: Backup, sender: &mpsc::Sender<Bytes>) -> Result<(), Status> {
    while !backup.is_done() {
        match backup.advance()? {
            Some(piece) => send_piece(piece, sender).await?,
            None => tokio::task::yield_now().await,
        }
    }
    Ok(())
}

async fn send_piece(mut piece: Bytes, sender: &mpsc::Sender<Bytes>) -> Result<(), Status> {
    while !piece.is_empty() {
        let data = piece.split_to(piece.len().min(BACKUP_MESSAGE_BYTES));
        let sent = tokio::time::timeout(BACKUP_PATIENCE, sender.send(data)).await;
        if !matches!(sent, Ok(Ok(()))) {
            tracing::warn!("a backup is given up: nobody reads it");
            return Err(Status::aborted(format!(
                "the backup was given up: nobody read it for {} seconds",
                BACKUP_PATIENCE.as_secs()
            )));
        }
    }
    Ok(())
}
