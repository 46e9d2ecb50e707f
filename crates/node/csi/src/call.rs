//! One call over a Unix socket. Each has its own connection, so drivers can restart in between.

use prost::Message;
use std::error::Error;
use std::path::Path;
use std::time::Duration;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;
use tonic::{Code, Request, Status};

/// A call has failed.
#[derive(Debug, thiserror::Error)]
#[error("{method}: {code:?}: {message}")]
pub struct CallError {
    method: &'static str,
    code: Code,
    message: String,
}

impl CallError {
    /// Whether the driver has given the operation up. Otherwise it may be done, or still going on.
    #[must_use]
    pub fn is_final(&self) -> bool {
        use Code::{Aborted, Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable};
        !matches!(
            self.code,
            Aborted | Cancelled | DeadlineExceeded | ResourceExhausted | Unavailable
        )
    }

    /// Whether the same request can never succeed.
    #[must_use]
    pub fn is_infeasible(&self) -> bool {
        matches!(
            self.code,
            Code::InvalidArgument | Code::OutOfRange | Code::NotFound
        )
    }

    pub(crate) fn unless_not_found(self) -> Result<(), Self> {
        if self.code == Code::NotFound {
            Ok(())
        } else {
            Err(self)
        }
    }
}

pub(crate) async fn call<A: Message + Default + 'static>(
    socket: &Path,
    path: &'static str,
    timeout: Duration,
    message: impl Message + 'static,
) -> Result<A, CallError> {
    let broken = |error: &dyn Error| {
        let cause = std::iter::successors(Some(error), |&error| error.source()).last();
        Status::unavailable(format!("{}: {}", socket.display(), cause.unwrap_or(error)))
    };
    let exchange = async {
        let endpoint = Endpoint::from_shared(format!("unix://{}", socket.display()));
        let channel = endpoint.map_err(|error| broken(&error))?.connect().await;
        let mut client = tonic::client::Grpc::new(channel.map_err(|error| broken(&error))?);
        client.ready().await.map_err(|error| broken(&error))?;
        let mut request = Request::new(message);
        request.set_timeout(timeout);
        let codec = tonic_prost::ProstCodec::default();
        let answer = client
            .unary(request, PathAndQuery::from_static(path), codec)
            .await;
        // A status with a source comes from the connection, not from the driver.
        answer.map_err(|status| status.source().map(broken).unwrap_or(status))
    };
    let late = |_| {
        Err(Status::deadline_exceeded(format!(
            "no answer in {timeout:?}"
        )))
    };
    let answer = tokio::time::timeout(timeout, Box::pin(exchange))
        .await
        .unwrap_or_else(late);
    answer
        .map(tonic::Response::into_inner)
        .map_err(|status| CallError {
            method: path.rsplit('/').next().unwrap_or(path),
            code: status.code(),
            message: status.message().to_owned(),
        })
}
