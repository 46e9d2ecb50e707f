//! Connecting to the streams of a container's own program, through its logger.

use bytes::Bytes;
use pontoon_runtime::limits::EXEC_QUEUE_CHUNKS;
use pontoon_runtime::{ExecExit, ExecOutput, ExecSession, RuntimeError};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot};

use super::container::{Container, ContainerRecord};
use super::streams::{self, Target};
use super::{Inner, unavailable};
use crate::layout;
use crate::limits::FRAME_BYTES;
use crate::logger::attached::{END, WATCH};

/// Connects to the logger and says what is wanted.
async fn connect(container: &Container, wish: u8) -> io::Result<UnixStream> {
    // The whole path may be longer than an address can be.
    let directory = File::open(container.directory.path())?;
    let path = format!("/proc/self/fd/{}/attach", directory.as_raw_fd());
    let mut stream = UnixStream::connect(path).await?;
    stream.write_all(&[wish]).await?;
    Ok(stream)
}

/// Tells the logger of a container with fifos that nothing more will come.
pub(super) async fn tell_end(container: &Container) {
    if let Err(error) = connect(container, END).await {
        tracing::debug!(container = %container.id, %error, "the logger has gone before");
    }
}

/// Attaches a caller. Its leaving changes nothing for the program.
pub(super) async fn attach(
    inner: &Arc<Inner>,
    container: &Arc<Container>,
) -> Result<ExecSession, RuntimeError> {
    let failed = |error: io::Error| unavailable("attach", error);
    let record = layout::read_record::<ContainerRecord>(&container.directory.plan());
    let record = record
        .map_err(failed)?
        .ok_or_else(|| unavailable("attach", "no record"))?;
    let mut stream = connect(container, WATCH).await.map_err(failed)?;
    // The answer says that nothing is missed from here on.
    if stream.read_u8().await.map_err(failed)? != WATCH {
        return Err(unavailable("attach", "the logger speaks another language"));
    }
    let stdin = match record.stdin {
        true => Some(streams::outgoing(&container.directory.stdin()).map_err(failed)?),
        false => None,
    };
    let (sender, output) = mpsc::channel(EXEC_QUEUE_CHUNKS);
    let (input, mut received) = mpsc::channel(EXEC_QUEUE_CHUNKS);
    let (done, exit) = oneshot::channel();
    let target = Target {
        container: container.id.to_string(),
        exec: String::new(),
        terminal: record.tty,
        ends_with_caller: record.stdin_once,
    };
    let carried = {
        let inner = inner.clone();
        tokio::spawn(async move { target.carry_input(&inner, stdin, &mut received).await })
    };
    let container = container.clone();
    tokio::spawn(async move {
        let complete = carry(stream, &sender).await.is_ok();
        if complete {
            container.ended().await;
        }
        drop(sender);
        if container.has_ended() {
            carried.abort();
        }
        let outcome = container
            .exit_code()
            .map(|exit_code| ExecExit { exit_code });
        let outcome =
            outcome.ok_or_else(|| unavailable("attach", "the output was not read fast enough"));
        // An error means that the caller has left.
        let _ = done.send(outcome);
    });
    Ok(ExecSession {
        input,
        output,
        exit,
    })
}

/// Hands on frames until the logger ends; an error when the connection ends within one or the caller
/// leaves.
async fn carry(mut stream: UnixStream, sender: &mpsc::Sender<ExecOutput>) -> io::Result<()> {
    loop {
        let kind = tokio::select! {
            kind = stream.read_u8() => kind,
            () = sender.closed() => return Err(io::ErrorKind::BrokenPipe.into()),
        };
        let kind = match kind {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            kind => kind?,
        };
        let length = stream.read_u32().await? as usize;
        if length > FRAME_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut bytes = vec![0; length];
        stream.read_exact(&mut bytes).await?;
        let bytes = Bytes::from(bytes);
        let chunk = match kind {
            1 => ExecOutput::Stdout(bytes),
            _ => ExecOutput::Stderr(bytes),
        };
        let sent = sender.send(chunk).await;
        sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
    }
}
