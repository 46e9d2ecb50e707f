//! During an outage of the store, each 503 of this server names it as a cause, so that clients do not
//! retry in vain. The fronts add it, because the released errors of the store hold only text.

use crate::respond::STATUS_TRAILER;
use crate::server::ApiServer;
use axum::body::Body;
use bytes::Bytes;
use http::Response;
use http::header::RETRY_AFTER;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Status, StatusCause};
use pontoon_wire::internal::compat;
use tonic::Code;
use tonic::metadata::MetadataValue;

/// Marks a 503 of REST as this server's own, and holds its `Status`.
#[derive(Clone)]
pub(crate) struct Unavailable(pub(crate) Bytes);

impl ApiServer {
    /// The JSON of a `Status` with the cause added. `None` without an outage.
    fn with_outage(&self, json: &[u8]) -> Option<Vec<u8>> {
        let mut status: Status = serde_json::from_slice(json).ok()?;
        let outage = match self.local.get() {
            Some(local) => local.outage(),
            None => compat::outage_in_words(status.message.as_deref()?),
        }?;
        let details = status.details.get_or_insert_default();
        details.causes.get_or_insert_default().push(StatusCause {
            reason: Some(outage.code().to_owned()),
            ..StatusCause::default()
        });
        serde_json::to_vec(&status).ok()
    }

    pub(crate) fn add_outage_to_rest(&self, response: &mut Response<Body>, is_head: bool) {
        if let Some(Unavailable(json)) = response.extensions_mut().remove()
            && let Some(json) = self.with_outage(&json)
        {
            // With this header, kubectl asks ten times before it shows the reason.
            response.headers_mut().remove(RETRY_AFTER);
            if !is_head {
                *response.body_mut() = json.into();
            }
        }
    }

    /// The status with the cause added. `None` if it stays as it is.
    pub(crate) fn grpc_with_outage(&self, status: &tonic::Status) -> Option<tonic::Status> {
        let sent = status.metadata().get_bin(STATUS_TRAILER);
        let sent = sent.filter(|_| status.code() == Code::Unavailable)?;
        let json = MetadataValue::from_bytes(&self.with_outage(&sent.to_bytes().ok()?)?);
        let mut status = status.clone();
        status.metadata_mut().insert_bin(STATUS_TRAILER, json);
        Some(status)
    }
}
