//! Errors as `Status` objects, HTTP codes and gRPC codes.

pub use crate::compat::registrar_status as registrar;
pub use pontoon_objects::respond::grpc::{STATUS_TRAILER, grpc, grpc_code};
pub use pontoon_objects::respond::{http_code, retry_after, status, success};

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::error::VerbError;
    use crate::limits::STATUS_TRAILER_BYTES;
    use crate::request::ResourceName;
    use pontoon_api::{FieldError, FieldErrorKind};
    use serde_json::{Value, json};

    fn pods() -> ResourceName {
        ResourceName {
            group: "".into(),
            version: "v1".into(),
            plural: "pods".into(),
            kind: "Pod".into(),
        }
    }

    #[test]
    fn a_missing_object_reads_as_in_kubernetes() {
        let error = VerbError::not_found(&pods(), "x");
        assert_eq!(
            status(&error),
            json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
                "message": "pods \"x\" not found", "reason": "NotFound",
                "details": {"name": "x", "kind": "pods"}, "code": 404})
        );
    }

    #[test]
    fn every_field_error_is_a_cause() {
        let error = |field: &str| FieldError {
            field: field.into(),
            kind: FieldErrorKind::Required,
            message: "Required value".into(),
        };
        let invalid = VerbError::Invalid {
            group: "apps".into(),
            kind: "Deployment".into(),
            name: "x".into(),
            errors: vec![error("spec.a"), error("spec.b")],
        };
        let status = status(&invalid);
        assert_eq!(
            status["message"],
            "Deployment.apps \"x\" is invalid: [spec.a: Required value, spec.b: Required value]"
        );
        assert_eq!(status["details"]["causes"][1]["field"], "spec.b");
        assert_eq!(status["details"]["group"], "apps");
        assert_eq!(status["code"], 422);
    }

    #[test]
    fn a_grpc_error_carries_the_status_and_stays_small() {
        let error = VerbError::BadRequest("é".repeat(100_000));
        let grpc = grpc(&error);
        assert_eq!(grpc.code(), tonic::Code::InvalidArgument);
        let bytes = grpc
            .metadata()
            .get_bin(STATUS_TRAILER)
            .unwrap()
            .to_bytes()
            .unwrap();
        let status: Value = serde_json::from_slice(&bytes).unwrap();
        assert_eq!(status["reason"], "BadRequest");
        assert!(bytes.len() <= STATUS_TRAILER_BYTES);
    }

    #[test]
    fn the_headers_of_a_grpc_error_fit_into_the_8_kib_that_clients_take() {
        for piece in ["a", "é", "\"", "\u{1}"] {
            for count in [500, 3_000, 100_000] {
                let text = piece.repeat(count);
                let missing = VerbError::not_found(&pods(), &text);
                for error in [missing, VerbError::BadRequest(text)] {
                    let mut headers = http::HeaderMap::new();
                    grpc(&error).add_header(&mut headers).unwrap();
                    // RFC 9113, 6.5.2.
                    let sizes = headers
                        .iter()
                        .map(|it| it.0.as_str().len() + it.1.len() + 32);
                    let size: usize = sizes.sum();
                    assert!(size < 8_000, "{count} of {piece:?}: {size}");
                }
            }
        }
    }
}
