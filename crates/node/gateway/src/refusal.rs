//! The errors that the gateway itself answers with.

use http::StatusCode;
use std::fmt;

/// A status, and the reason for the client and the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Refusal(pub(crate) StatusCode, pub(crate) &'static str);

macro_rules! refusals {
    ($($name:ident: $status:ident, $text:literal;)*) => {
        impl Refusal {
            $(pub(crate) const $name: Self = Self(StatusCode::$status, $text);)*
        }
    };
}

refusals! {
    BAD_HOST: BAD_REQUEST, "the request needs exactly one valid host";
    BAD_PATH: BAD_REQUEST, "the path is invalid or ambiguous";
    BAD_BODY: BAD_REQUEST, "the body of the request is invalid or incomplete";
    NEEDS_TLS: BAD_REQUEST, "this port serves HTTPS, but the request is plain HTTP";
    UNAUTHORIZED: UNAUTHORIZED, "the route needs authentication";
    DENIED: FORBIDDEN, "the authentication server refuses this request";
    SOURCE: FORBIDDEN, "the route does not allow this client address";
    NO_ROUTE: NOT_FOUND, "no route matches this request";
    CONNECT: METHOD_NOT_ALLOWED, "CONNECT is not supported";
    SLOW_CLIENT: REQUEST_TIMEOUT, "the body of the request did not arrive in time";
    LARGE_BODY: PAYLOAD_TOO_LARGE, "the body is larger than the route allows";
    MISDIRECTED: MISDIRECTED_REQUEST, "this host needs a TLS connection of its own";
    MANY_HEADERS: REQUEST_HEADER_FIELDS_TOO_LARGE, "the request has too many headers";
    BAD_ROUTE: INTERNAL_SERVER_ERROR, "the route has an invalid filter";
    NO_BACKEND: INTERNAL_SERVER_ERROR, "the route has no valid backend";
    NO_AUTH: INTERNAL_SERVER_ERROR, "the authentication server gives no usable answer";
    ENCODING: NOT_IMPLEMENTED, "the only supported transfer encoding is chunked";
    UNTRUSTED: BAD_GATEWAY, "the certificate of the pod does not pass the check";
    UNREACHABLE: BAD_GATEWAY, "no pod of the service accepts a connection";
    BROKEN: BAD_GATEWAY, "the answer of the pod is invalid or incomplete";
    NO_POD: SERVICE_UNAVAILABLE, "the service has no ready pod";
    FULL: SERVICE_UNAVAILABLE, "too many requests are under way";
    MANY_PASSWORDS: SERVICE_UNAVAILABLE, "too many passwords wait to be checked";
    MANY_HELD: SERVICE_UNAVAILABLE, "too many requests wait for the service to wake";
    NOT_AWAKE: GATEWAY_TIMEOUT, "no pod of the service became ready in time";
    SLOW_POD: GATEWAY_TIMEOUT, "the pod did not answer in time";
    LOOP: LOOP_DETECTED, "the route leads back to the gateway";
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.1)
    }
}

impl std::error::Error for Refusal {}
