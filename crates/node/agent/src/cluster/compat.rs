//! Servers up to 0.2.0 take calls only as notes, and its agents read an older form of routes.

use super::{Cluster, Servers as _};
use pontoon_wire::internal::compat::{NoteBody, NoteCall};
use serde_json::value::RawValue;
use std::borrow::Cow;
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

/// An entry of a topic as the ledger keeps it. Routes have the form of 0.2.0 there, so that a
/// downgraded agent serves them with all their steps (ADR 36).
pub(super) fn stored_form<'a>(topic: &str, json: &'a str) -> Option<Cow<'a, RawValue>> {
    // All other entries are the same in both forms, and need no parsing.
    let may_differ = || json.contains(r#""steps""#) || json.contains(r#""Relay""#);
    if topic == pontoon_routes::TOPIC
        && may_differ()
        && let Ok(entry) = serde_json::from_str::<pontoon_routes::internal::Entry>(json)
    {
        let released = pontoon_routes::Entry::from(&entry).encode();
        return serde_json::from_slice(&released).ok().map(Cow::Owned);
    }
    serde_json::from_str(json).ok().map(Cow::Borrowed)
}
