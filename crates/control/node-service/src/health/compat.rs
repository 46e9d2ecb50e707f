//! Reports of paths between servers of any release.

use pontoon_wire::internal::compat::NoteBody;
use pontoon_wire::internal::node::v1 as wire;
use tonic::Status;

/// A request that a leader of any release reads.
pub(crate) fn paths_request(node: &str, paths: wire::PathReport) -> wire::PathsRequest {
    wire::PathsRequest {
        node: node.to_owned(),
        report: paths.clone().into_body(),
        paths: Some(paths),
    }
}

/// The report in a request of any release.
pub(crate) fn relayed_paths(request: &wire::PathsRequest) -> Result<wire::PathReport, Status> {
    (request.paths.clone()).map_or_else(|| NoteBody::from_body(&request.report), Ok)
}
