//! Attaching to a program's own streams, which its shim keeps.

use bytes::Bytes;
use pontoon_runtime::limits::EXEC_QUEUE_CHUNKS;
use pontoon_runtime::{ExecExit, ExecInput, ExecOutput, ExecSession, RuntimeError};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{mpsc, oneshot};

use super::container::Container;
use super::unavailable;
use crate::attached::{self, HEADER_BYTES, RESIZE, STDERR, STDIN, STDIN_CLOSED, STDOUT};
use crate::limits::ATTACH_FRAME_BYTES;

/// Connects to the shim. The session ends with the container, and dropping it leaves the program
/// alone.
pub(super) async fn attach(container: &Arc<Container>) -> Result<ExecSession, RuntimeError> {
    let connected = connect(container).await;
    let (source, sink) = connected
        .map_err(|error| unavailable(format!("attach to container {}", container.id), error))?
        .into_split();
    let (sender, output) = mpsc::channel(EXEC_QUEUE_CHUNKS);
    let (input, received) = mpsc::channel(EXEC_QUEUE_CHUNKS);
    let (done, exit) = oneshot::channel();
    let container = container.clone();
    tokio::spawn(async move {
        let typing = tokio::spawn(carry_input(sink, received));
        let carried = tokio::select! {
            carried = carry_output(source, &sender) => carried,
            () = sender.closed() => Ok(()),
        };
        typing.abort();
        if let Err(error) = carried {
            tracing::debug!(container = %container.id, %error, "an attached stream has ended");
        }
        if !sender.is_closed() {
            container.ended().await;
        }
        drop(sender);
        // An error means that the caller has dropped the session.
        let _ = done.send(end_of(&container));
    });
    Ok(ExecSession {
        input,
        output,
        exit,
    })
}

async fn connect(container: &Container) -> io::Result<UnixStream> {
    let (_directory, name) = attached::short_name(&container.directory.attach())?;
    UnixStream::connect(name).await
}

fn end_of(container: &Container) -> Result<ExecExit, RuntimeError> {
    let exit = container
        .exit_code()
        .map(|exit_code| ExecExit { exit_code });
    exit.ok_or_else(|| unavailable(&container.id, "the caller has left"))
}

async fn carry_output(
    mut source: OwnedReadHalf,
    sender: &mpsc::Sender<ExecOutput>,
) -> io::Result<()> {
    loop {
        let mut first = [0; HEADER_BYTES];
        match source.read_exact(&mut first).await {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            read => read?,
        };
        let (kind, length) = attached::header(first)?;
        let mut contents = vec![0; length];
        source.read_exact(&mut contents).await?;
        let contents = Bytes::from(contents);
        let output = match kind {
            STDOUT => ExecOutput::Stdout(contents),
            STDERR => ExecOutput::Stderr(contents),
            _ => continue,
        };
        if sender.send(output).await.is_err() {
            return Ok(());
        }
    }
}

async fn carry_input(mut sink: OwnedWriteHalf, mut received: mpsc::Receiver<ExecInput>) {
    while let Some(event) = received.recv().await {
        let mut frames = Vec::new();
        match event {
            ExecInput::Stdin(bytes) => {
                for piece in bytes.chunks(ATTACH_FRAME_BYTES) {
                    attached::write(&mut frames, STDIN, piece);
                }
            }
            ExecInput::StdinClosed => attached::write(&mut frames, STDIN_CLOSED, b""),
            ExecInput::Resize(size) => {
                let [a, b] = size.columns.to_le_bytes();
                let [c, d] = size.rows.to_le_bytes();
                attached::write(&mut frames, RESIZE, &[a, b, c, d]);
            }
        }
        if sink.write_all(&frames).await.is_err() {
            return;
        }
    }
    let mut last = Vec::new();
    attached::write(&mut last, STDIN_CLOSED, b"");
    // A shim that has gone needs no word.
    let _ = sink.write_all(&last).await;
    // The caller keeps its output; only the program's input is not its business any longer.
    std::future::pending::<()>().await;
}
