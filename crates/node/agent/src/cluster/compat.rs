//! Servers up to 0.2.0 take calls only as notes.

use super::{Cluster, Servers as _};
use pontoon_wire::internal::compat::{NoteBody, NoteCall};
use tonic::{Code, Response, Status};

/// The answer to a call, or to its note if the server lacks the method.
pub(super) async fn or_as_note<R: NoteCall, A: NoteBody>(
    cluster: &Cluster,
    request: R,
    answer: Result<Response<A>, Status>,
) -> Result<A, Status> {
    match answer {
        Err(status) if status.code() == Code::Unimplemented => {
            A::from_body(&cluster.send(R::TOPIC, request.into_body()).await?)
        }
        answer => answer.map(Response::into_inner),
    }
}
