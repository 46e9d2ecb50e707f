//! gRPC probes: the health checking protocol, grpc.health.v1, in clear text as kubelet speaks it.

use super::ProbeError;
use k8s_openapi::api::core::v1::GRPCAction;
use std::net::{IpAddr, SocketAddr};
use tonic::Code;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// Asks the server in the pod for its health. Every answer except `SERVING` is a failure, which is
/// reported in kubelet's words.
pub(super) async fn check(action: &GRPCAction, ip: Option<IpAddr>) -> Result<(), ProbeError> {
    let port = u16::try_from(action.port).map_err(|_| ProbeError::InvalidPort)?;
    let ip = ip.ok_or(ProbeError::NoAddress)?;
    let address = SocketAddr::new(ip, port);
    let service = action.service.clone().unwrap_or_default();
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .and_then(|endpoint| endpoint.user_agent("kube-probe/1.36"))?;
    let channel = endpoint
        .connect()
        .await
        .map_err(|error| ProbeError::GrpcConnect { address, error })?;
    let request = HealthCheckRequest {
        service: service.clone(),
    };
    let status = HealthClient::new(channel)
        .check(request)
        .await
        .map_err(|status| refused(&service, &status))?
        .into_inner()
        .status();
    if status == ServingStatus::Serving {
        return Ok(());
    }
    Err(ProbeError::Unhealthy {
        status: status.as_str_name(),
    })
}

fn refused(service: &str, status: &tonic::Status) -> ProbeError {
    match status.code() {
        Code::Unimplemented => ProbeError::NoHealthProtocol {
            message: status.message().to_owned(),
        },
        Code::NotFound => ProbeError::UnknownService {
            service: service.to_owned(),
        },
        _ => ProbeError::HealthCall {
            message: status.message().to_owned(),
        },
    }
}

/// The operating system's own words, which the transport wraps several times.
pub(super) fn innermost(error: &(dyn std::error::Error + 'static)) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    match error.downcast_ref::<std::io::Error>() {
        Some(error) => super::words(error),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::transport::Server;

    async fn listener() -> (tokio::net::TcpListener, u16) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        (listener, port)
    }

    async fn probe(port: u16, service: &str) -> Result<(), String> {
        let action = serde_json::from_value(json!({"port": port, "service": service})).unwrap();
        check(&action, Some("127.0.0.1".parse().unwrap()))
            .await
            .map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn a_service_is_good_while_it_says_that_it_serves() {
        let (listener, port) = listener().await;
        let (reporter, service) = tonic_health::server::health_reporter();
        let server = Server::builder().add_service(service);
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        assert_eq!(probe(port, "").await, Ok(()));
        let status = tonic_health::ServingStatus::NotServing;
        reporter.set_service_status("shop", status).await;
        assert_eq!(
            probe(port, "shop").await,
            Err("service unhealthy (responded with \"NOT_SERVING\")".to_owned())
        );
        assert_eq!(
            probe(port, "unknown").await,
            Err("error: the server does not know the service \"unknown\"".to_owned())
        );
    }

    #[tokio::test]
    async fn a_port_that_nobody_listens_on_is_refused_in_the_known_words() {
        let (listener, port) = listener().await;
        drop(listener);
        assert_eq!(
            probe(port, "").await,
            Err(format!(
                "dial tcp 127.0.0.1:{port}: connect: connection refused"
            ))
        );
    }
}
