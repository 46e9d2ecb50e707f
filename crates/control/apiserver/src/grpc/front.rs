//! What the services of `pontoon.v1` share.

use super::convert::caller;
use crate::error::VerbError;
use crate::metrics::Finished;
use crate::request::Caller;
use crate::respond;
use crate::server::ApiServer;
use crate::verbs::Verbs;
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(super) type Answer<T> = Result<Response<T>, Status>;

/// Implements each service.
pub(super) struct Front {
    pub(super) server: Arc<ApiServer>,
    pub(super) verbs: Arc<Verbs>,
}

impl Front {
    pub(super) fn of(server: &Arc<ApiServer>) -> Self {
        let (server, verbs) = (server.clone(), server.verbs.clone());
        Self { server, verbs }
    }

    /// Runs one request within the limits, and counts it.
    pub(super) async fn run<T, F>(&self, caller: &Caller, work: F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, VerbError>> + Send,
    {
        let finished = Finished::start("grpc");
        let result = match self.server.gates.request(&caller.identity) {
            Ok(_place) => work.await,
            Err(error) => Err(error),
        };
        finished.with(result.as_ref().map_or_else(respond::http_code, |_| 200));
        result.map_err(Status::from)
    }

    /// The message of a caller who may administer this part of the cluster.
    pub(super) async fn permitted<T>(&self, request: Request<T>, part: &str) -> Result<T, Status> {
        let identity = caller(&request)?.identity;
        self.server.permit_administration(&identity, part).await?;
        Ok(request.into_inner())
    }
}
