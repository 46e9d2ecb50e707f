//! What one line of the audit log has beyond the other lines of its request.

use super::policy::{Detail, Level};
use bytes::Bytes;
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;

/// One checked right, or a request that ended before any check.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) fields: Value,
    pub(super) detail: Detail,
    pub(super) request: Option<Body>,
    pub(super) response: Option<Body>,
}

/// The JSON of a request or an answer.
#[derive(Debug)]
pub(super) enum Body {
    Kept {
        json: Bytes,
        _room: OwnedSemaphorePermit,
    },
    /// Too many bodies wait for the disk.
    Dropped,
}

impl Record {
    pub(super) fn new(fields: Value, detail: Detail) -> Self {
        Self {
            fields,
            detail,
            request: None,
            response: None,
        }
    }

    /// The whole event, from what all lines of the request share.
    pub(super) fn event(&self, mut event: Value) -> Value {
        for (field, value) in self.fields.as_object().into_iter().flatten() {
            match (&mut event[field], value) {
                (Value::Object(shared), Value::Object(own)) => shared.extend(own.clone()),
                (shared, own) => *shared = own.clone(),
            }
        }
        event["level"] = json!(match self.detail.level {
            Level::None | Level::Metadata => "Metadata",
            Level::Request => "Request",
            Level::RequestResponse => "RequestResponse",
        });
        let bodies = [
            ("requestObject", &self.request),
            ("responseObject", &self.response),
        ];
        for (field, body) in bodies {
            match body {
                None => {}
                Some(Body::Kept { json, .. }) => event[field] = self.shown(json),
                Some(Body::Dropped) => {
                    event["annotations"]["audit.k8s.io/truncated"] = "true".into();
                }
            }
        }
        event
    }

    fn shown(&self, json: &[u8]) -> Value {
        let mut object: Value = serde_json::from_slice(json).unwrap_or_default();
        if self.detail.omit_managed_fields
            && let Some(Value::Object(metadata)) = object.get_mut("metadata")
        {
            metadata.remove("managedFields");
        }
        object
    }
}
