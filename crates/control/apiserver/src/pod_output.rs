//! The end of what a container or a command has written, for the server's own tasks.

use crate::server::ApiServer;
use futures::StreamExt as _;
use pontoon_node_service::{ExecOptions, LogOptions};
use pontoon_objects::VerbError;
use pontoon_state::Object;
use pontoon_wire::internal::node::v1::tunnel_frame::Frame;

/// About a screen. It goes into a record.
const TAIL_BYTES: usize = 2_000;
const TAIL_LINES: i64 = 20;

impl ApiServer {
    /// Runs a command in a container. Gives its exit code and the end of both outputs.
    #[doc(hidden)]
    pub async fn run_in(
        &self,
        pod: &Object,
        container: &str,
        command: &[String],
    ) -> Result<(i32, Vec<u8>), VerbError> {
        let options = ExecOptions {
            container: container.to_owned(),
            command: command.to_vec(),
            ..ExecOptions::default()
        };
        let (mut tunnel, mut tail) = (Box::pin(self.nodes.exec(pod, options)).await?, Vec::new());
        while let Some(frame) = tunnel.receive.recv().await {
            match frame.frame {
                Some(Frame::Stdout(bytes) | Frame::Stderr(bytes)) => append(&mut tail, &bytes),
                Some(Frame::ExitCode(code)) => return Ok((code, tail)),
                Some(Frame::Error(error)) => return Err(VerbError::BadRequest(error)),
                Some(Frame::Lost(why)) => return Err(VerbError::Unavailable(why)),
                _ => {}
            }
        }
        Err(VerbError::Unavailable(
            "the stream ended before the command".into(),
        ))
    }

    /// The end of a container's log, or of the one before its restart.
    #[doc(hidden)]
    pub async fn log_tail(
        &self,
        pod: &Object,
        container: &str,
        previous: bool,
    ) -> Result<Vec<u8>, VerbError> {
        let options = LogOptions {
            container: container.to_owned(),
            previous,
            tail_lines: Some(TAIL_LINES),
            ..LogOptions::default()
        };
        let (mut log, mut tail) = (Box::pin(self.nodes.logs(pod, options)).await?, Vec::new());
        while let Some(bytes) = log.next().await {
            append(&mut tail, &bytes?);
        }
        Ok(tail)
    }
}

fn append(tail: &mut Vec<u8>, bytes: &[u8]) {
    tail.extend_from_slice(bytes);
    tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
}
