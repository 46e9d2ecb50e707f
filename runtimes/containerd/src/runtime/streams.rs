//! Streams between a caller and a command: fifos on containerd's side, bounded queues on the other.

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use pontoon_runtime::{ExecInput, TerminalSize};
use std::io;
use std::path::Path;
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::sync::mpsc;

use super::{CallError, Inner, STEP_WAIT};
use crate::limits::LOOK_PAUSE;
use crate::proto::services::tasks::v1::{CloseIoRequest, ResizePtyRequest};

/// End-of-file as typed on a terminal.
const EOT: &[u8] = b"\x04";

/// A fifo whose other end containerd's shim opens.
#[derive(Debug)]
pub(super) struct Incoming {
    reader: pipe::Receiver,
    /// A writer of ours, so that the fifo does not end before the shim has opened it.
    _held: pipe::Sender,
}

impl Incoming {
    pub(super) fn make(path: &Path) -> io::Result<Self> {
        mkfifo(path, Mode::S_IRUSR | Mode::S_IWUSR)?;
        Ok(Self {
            reader: pipe::OpenOptions::new().open_receiver(path)?,
            _held: outgoing(path)?,
        })
    }

    /// The reading end, once the shim has opened the other one.
    pub(super) fn opened(self) -> pipe::Receiver {
        self.reader
    }
}

/// The writing end of a fifo, which does not break when there is no reader.
pub(super) fn outgoing(path: &Path) -> io::Result<pipe::Sender> {
    pipe::OpenOptions::new().read_write(true).open_sender(path)
}

/// The writing end of a fifo, as soon as it has a reader. The shim opens a command's input in the
/// background, also after it has answered `Start`. If the last writer has gone by then, the input is
/// lost, and the command waits for ever.
pub(super) async fn outgoing_once_read(path: &Path) -> pipe::Sender {
    loop {
        // Without a reader, the error is ENXIO. Others pass too, or end with the container.
        if let Ok(sender) = pipe::OpenOptions::new().open_sender(path) {
            return sender;
        }
        tokio::time::sleep(LOOK_PAUSE).await;
    }
}

/// The process in containerd that input is for.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub container: String,
    /// Empty for the container's own program.
    pub exec: String,
    pub terminal: bool,
    /// Whether its input ends with the caller's.
    pub ends_with_caller: bool,
}

impl Target {
    pub(super) async fn resize(&self, inner: &Inner, size: TerminalSize) -> Result<(), CallError> {
        let request = ResizePtyRequest {
            container_id: self.container.clone(),
            exec_id: self.exec.clone(),
            width: size.columns.into(),
            height: size.rows.into(),
        };
        let mut client = inner.daemon.tasks_client();
        inner
            .daemon
            .call(STEP_WAIT, client.resize_pty(request))
            .await
    }

    async fn close(&self, inner: &Inner) -> Result<(), CallError> {
        let request = CloseIoRequest {
            container_id: self.container.clone(),
            exec_id: self.exec.clone(),
            stdin: true,
        };
        let mut client = inner.daemon.tasks_client();
        inner.daemon.call(STEP_WAIT, client.close_io(request)).await
    }

    /// Hands on input until the caller goes.
    pub(super) async fn carry_input(
        &self,
        inner: &Inner,
        stdin: Option<pipe::Sender>,
        received: &mut mpsc::Receiver<ExecInput>,
    ) {
        let mut stdin = stdin;
        // One who attaches only to watch leaves the input to others.
        let mut had_some = !self.exec.is_empty();
        while let Some(event) = received.recv().await {
            // Errors mean that the program has gone, which its end tells.
            match event {
                ExecInput::Stdin(bytes) => {
                    had_some = true;
                    if let Some(pipe) = &mut stdin {
                        drop(pipe.write_all(&bytes).await);
                    }
                }
                ExecInput::StdinClosed if self.ends_with_caller => {
                    self.end_input(inner, stdin.take()).await;
                }
                ExecInput::Resize(size) if self.terminal => {
                    drop(self.resize(inner, size).await);
                }
                ExecInput::StdinClosed | ExecInput::Resize(_) => {}
            }
        }
        if self.ends_with_caller && had_some {
            self.end_input(inner, stdin.take()).await;
        }
    }

    /// Types end-of-file on a terminal, or closes a pipe. The shim holds a writer of its own, so
    /// closing ours is not enough.
    pub(super) async fn end_input(&self, inner: &Inner, stdin: Option<pipe::Sender>) {
        let Some(mut stdin) = stdin else { return };
        if self.terminal {
            drop(stdin.write_all(EOT).await);
            return;
        }
        drop(stdin);
        if let Err(error) = self.close(inner).await {
            tracing::debug!(container = %self.container, %error, "standard input is not closed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use tokio::io::AsyncReadExt as _;

    #[tokio::test]
    async fn input_and_its_end_reach_a_shim_that_opens_late() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("stdin");
        mkfifo(&path, Mode::S_IRWXU)?;
        let mut ours = std::pin::pin!(outgoing_once_read(&path));
        assert!(ours.as_mut().now_or_never().is_none());

        let mut shim = pipe::OpenOptions::new().open_receiver(&path)?;
        ours.await.write_all(b"input").await?;
        let mut read = String::new();
        shim.read_to_string(&mut read).await?;
        assert_eq!(read, "input");
        Ok(())
    }
}
