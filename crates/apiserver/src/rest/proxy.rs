//! The `proxy` part of pods and services: an HTTP request that a program in a pod answers.
//!
//! The request goes through the tunnel of the pod's node, as port-forward does. The caller's
//! credentials stay here.

use super::Asked;
use super::query::decode;
use crate::error::VerbError;
use crate::node_service::Tunnel;
use crate::request::{Freshness, Target, Verb};
use crate::server::ApiServer;
use axum::body::Body;
use http::header::{
    AUTHORIZATION, CONNECTION, HOST, LOCATION, PROXY_AUTHORIZATION, TE, TRAILER, TRANSFER_ENCODING,
    UPGRADE,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use pontoon_api::kinds;
use pontoon_state::{Key, Object, View};
use pontoon_wire::node::v1 as wire;
use serde_json::Value;
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use wire::tunnel_frame::Frame;

const SLICES: &str = "endpointslices.discovery.k8s.io";
const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// Bytes of a connection on their way between the server and the tunnel.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;

/// Headers that concern one connection (RFC 9110, 7.6.1).
const HOP_BY_HOP: [HeaderName; 6] = [
    CONNECTION,
    PROXY_AUTHORIZATION,
    TE,
    TRAILER,
    TRANSFER_ENCODING,
    UPGRADE,
];

/// Where a request is to go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Way {
    plural: &'static str,
    namespace: String,
    name: String,
    /// A number or a name; empty for the only port.
    port: String,
    tls: bool,
    /// The part of the path that ends with `proxy`.
    prefix: String,
    /// The path for the program. `None` when not even a slash follows `proxy`.
    rest: Option<String>,
}

/// Reads `/api/v1/namespaces/NAMESPACE/pods/[SCHEME:]NAME[:PORT]/proxy/PATH`, and the same of services.
/// Other paths are `None`.
pub(super) fn way(path: &str) -> Option<Way> {
    let inner = path.strip_prefix("/api/v1/namespaces/")?;
    let mut parts = inner.splitn(5, '/');
    let (namespace, plural, id) = (parts.next()?, parts.next()?, parts.next()?);
    let plural = ["pods", "services"]
        .into_iter()
        .find(|known| *known == plural)?;
    if parts.next()? != "proxy" {
        return None;
    }
    let rest = parts.next().map(|rest| format!("/{rest}"));
    let id = decode(id, false)?;
    let words: Vec<&str> = id.split(':').collect();
    let (scheme, name, port) = match words.as_slice() {
        [name] => ("", *name, ""),
        [name, port] => ("", *name, *port),
        [scheme, name, port] => (*scheme, *name, *port),
        _ => return None,
    };
    let end = path.len() - rest.as_ref().map_or(0, String::len);
    Some(Way {
        plural,
        namespace: decode(namespace, false)?,
        name: name.to_owned(),
        port: port.to_owned(),
        tls: scheme == "https",
        prefix: path[..end].to_owned(),
        rest,
    })
}

/// Has a program in a pod answer a request.
///
/// # Errors
/// 404 for what does not exist, 403, and 503 when the program is not reached.
pub(super) async fn answer(
    server: &Arc<ApiServer>,
    asked: Asked,
    way: Way,
) -> Result<Response<Body>, VerbError> {
    let kind = kinds::by_plural("", "v1", way.plural).ok_or(VerbError::NoSuchResource)?;
    let mut target = Target::new(kind, &way.namespace, &way.name);
    target.subresource = "proxy".to_owned();
    let verb = verb(&asked.method);
    server
        .verbs
        .permit_verb(&asked.caller, verb, &target)
        .await?;
    let Some(path) = &way.rest else {
        return redirect(&way, asked.parts.uri.query());
    };
    if way.tls {
        return Err(VerbError::BadRequest(
            "the proxy speaks HTTP with pods, not HTTPS: use port-forward".into(),
        ));
    }
    let found = server
        .verbs
        .get_unchecked(&target, Freshness::Newest)
        .await?;
    let options = serde_json::json!({"path": way.rest});
    server
        .verbs
        .admit_connection(&asked.caller, &target, options)
        .await?;
    let (pod, port) = if way.plural == "pods" {
        let port = port_of_pod(&found, &way.port)?;
        (found, port)
    } else {
        endpoint(server, &found, &way.port)?
    };
    let tunnel = server.nodes.forward(&pod, port).await?;
    let query = asked.parts.uri.query();
    let uri = query.map_or_else(|| path.clone(), |query| format!("{path}?{query}"));
    let mut request = Request::builder()
        .method(asked.method)
        .uri(uri)
        .body(asked.body)
        .map_err(|error| VerbError::BadRequest(error.to_string()))?;
    *request.headers_mut() = passed_on(asked.parts.headers);
    let host = HeaderValue::from_str(&format!("{}:{port}", way.name));
    request
        .headers_mut()
        .insert(HOST, host.unwrap_or(HeaderValue::from_static("localhost")));
    let mut response = exchange(tunnel, request).await?;
    *response.headers_mut() = passed_on(std::mem::take(response.headers_mut()));
    keep_inside(response.headers_mut(), &way.prefix);
    Ok(response)
}

fn verb(method: &Method) -> Verb {
    match *method {
        Method::POST => Verb::Create,
        Method::PUT => Verb::Update,
        Method::PATCH => Verb::Patch,
        Method::DELETE => Verb::Delete,
        _ => Verb::Get,
    }
}

/// Relative links of a page need the slash at the end.
fn redirect(way: &Way, query: Option<&str>) -> Result<Response<Body>, VerbError> {
    let query = query.map(|query| format!("?{query}")).unwrap_or_default();
    Response::builder()
        .status(StatusCode::MOVED_PERMANENTLY)
        .header(LOCATION, format!("{}/{query}", way.prefix))
        .body(Body::empty())
        .map_err(|error| VerbError::BadRequest(error.to_string()))
}

/// Headers without those of one connection, and without the caller's credentials.
fn passed_on(mut headers: HeaderMap) -> HeaderMap {
    for name in HOP_BY_HOP {
        headers.remove(name);
    }
    headers.remove(AUTHORIZATION);
    headers
}

/// A redirection to another path of the same program stays behind the proxy.
fn keep_inside(headers: &mut HeaderMap, prefix: &str) {
    let inside = headers
        .get(LOCATION)
        .and_then(|location| location.to_str().ok())
        .filter(|location| location.starts_with('/') && !location.starts_with("//"))
        .and_then(|location| HeaderValue::from_str(&format!("{prefix}{location}")).ok());
    if let Some(inside) = inside {
        headers.insert(LOCATION, inside);
    }
}

/// The port of a pod by number or by name; without either the first one that it names, or 80.
fn port_of_pod(pod: &Object, port: &str) -> Result<u32, VerbError> {
    if let Ok(number) = port.parse() {
        return Ok(number);
    }
    let value = pod
        .value()
        .map_err(|error| VerbError::Internal(error.to_string()))?;
    let containers = value["spec"]["containers"].as_array().into_iter().flatten();
    let mut ports = containers.flat_map(|c| c["ports"].as_array().into_iter().flatten());
    let found = ports.find(|known| port.is_empty() || known["name"] == port);
    match found.and_then(|found| found["containerPort"].as_u64()) {
        Some(number) => Ok(u32::try_from(number).unwrap_or(0)),
        None if port.is_empty() => Ok(80),
        None => Err(VerbError::Unavailable(format!(
            "no port {port:?} found for pod {}",
            pod.key.name
        ))),
    }
}

/// A pod that serves a port of a service, and the pod's own port.
pub(crate) fn endpoint(
    server: &ApiServer,
    service: &Object,
    port: &str,
) -> Result<(Arc<Object>, u32), VerbError> {
    let name = &service.key.name;
    let value = service
        .value()
        .map_err(|error| VerbError::Internal(error.to_string()))?;
    let number: Option<u64> = port.parse().ok();
    let ports = value["spec"]["ports"].as_array().into_iter().flatten();
    let mut matching = ports.filter(|known| {
        port.is_empty()
            || known["name"] == port
            || (number.is_some() && known["port"].as_u64() == number)
    });
    let chosen = matching.next().ok_or_else(|| {
        VerbError::Unavailable(format!(
            "no service port {port:?} found for service {name:?}"
        ))
    })?;
    let view = server.verbs.replica.view();
    let mut serving = serving(&view, service, &chosen["name"]);
    if serving.is_empty() {
        let message = format!("no endpoints available for service {name:?}");
        return Err(VerbError::Unavailable(message));
    }
    let draw = server.verbs.world.entropy().uuid().as_u128() % serving.len() as u128;
    Ok(serving.swap_remove(usize::try_from(draw).unwrap_or(0)))
}

/// The pods that are ready behind a port of a service.
fn serving(view: &View, service: &Object, port_name: &Value) -> Vec<(Arc<Object>, u32)> {
    let (namespace, name) = (&service.key.namespace, &service.key.name);
    let port_name = port_name.as_str().unwrap_or("");
    let mut found = Vec::new();
    for slice in view.labelled(SLICES, Some(namespace), SERVICE_LABEL, name) {
        let Ok(slice) = slice.value() else { continue };
        let mut ports = slice["ports"].as_array().into_iter().flatten();
        let port = ports.find(|port| port["name"].as_str().unwrap_or("") == port_name);
        let Some(port) = port.and_then(|port| port["port"].as_u64()) else {
            continue;
        };
        let endpoints = slice["endpoints"].as_array().into_iter().flatten();
        let ready = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] != false);
        let pods = ready.filter_map(|endpoint| endpoint["targetRef"]["name"].as_str());
        let pods = pods.filter_map(|pod| view.get(&Key::new("pods", namespace, pod)).cloned());
        found.extend(pods.map(|pod| (pod, u32::try_from(port).unwrap_or(0))));
    }
    found
}

/// Speaks HTTP through a tunnel.
async fn exchange(tunnel: Tunnel, request: Request<Body>) -> Result<Response<Body>, VerbError> {
    let unreached = |error: hyper::Error| {
        VerbError::Unavailable(format!("error trying to reach service: {error}"))
    };
    let (ours, theirs) = tokio::io::duplex(BUFFER_BYTES);
    tokio::spawn(carry(tunnel, theirs));
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(ours))
        .await
        .map_err(unreached)?;
    // It ends with the answer's last byte, or when the client goes.
    tokio::spawn(connection);
    let response = sender.send_request(request).await.map_err(unreached)?;
    Ok(response.map(Body::new))
}

/// Carries a connection's bytes until either side ends it.
pub(crate) async fn carry(tunnel: Tunnel, stream: DuplexStream) {
    let (send, mut receive, _open) = tunnel.split();
    let (mut read, mut write) = tokio::io::split(stream);
    let up = async {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(count @ 1..) = read.read(&mut buffer).await {
            let bytes = bytes::Bytes::copy_from_slice(&buffer[..count]);
            let frame = Some(Frame::Stdin(bytes));
            if send.send(wire::TunnelFrame { frame }).await.is_err() {
                break;
            }
        }
    };
    let down = async {
        while let Some(frame) = receive.recv().await {
            match frame.frame {
                Some(Frame::Stdout(bytes)) => {
                    let written = write.write_all(&bytes).await;
                    if written.is_err() {
                        return;
                    }
                }
                Some(Frame::ExitCode(_) | Frame::Error(_) | Frame::Lost(_)) => return,
                _ => {}
            }
        }
    };
    tokio::select! {
        () = up => {}
        () = down => {}
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn paths_say_where_a_request_goes() {
        let pod = way("/api/v1/namespaces/shop/pods/web:8080/proxy/a/b").unwrap();
        assert_eq!(
            (pod.plural, &*pod.namespace, &*pod.name, &*pod.port, pod.tls),
            ("pods", "shop", "web", "8080", false)
        );
        assert_eq!(pod.rest.as_deref(), Some("/a/b"));
        assert_eq!(pod.prefix, "/api/v1/namespaces/shop/pods/web:8080/proxy");
        let service = way("/api/v1/namespaces/shop/services/https:web:http/proxy").unwrap();
        assert_eq!(
            (&*service.port, service.tls, service.rest),
            ("http", true, None)
        );
        for other in [
            "/api/v1/namespaces/shop/pods/web",
            "/api/v1/namespaces/shop/pods/web/log",
            "/api/v1/namespaces/shop/configmaps/proxy/proxy/",
            "/api/v1/pods",
        ] {
            assert_eq!(way(other), None, "{other}");
        }
    }

    #[test]
    fn credentials_stay_and_redirections_come_back() {
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, HeaderValue::from_static("Bearer secret"));
        headers.insert(CONNECTION, HeaderValue::from_static("keep-alive"));
        headers.insert(LOCATION, HeaderValue::from_static("/login?a=b"));
        let mut headers = passed_on(headers);
        assert_eq!(headers.len(), 1);
        keep_inside(&mut headers, "/prefix/proxy");
        assert_eq!(headers[LOCATION], "/prefix/proxy/login?a=b");
        headers.insert(LOCATION, HeaderValue::from_static("//elsewhere/"));
        keep_inside(&mut headers, "/prefix/proxy");
        assert_eq!(headers[LOCATION], "//elsewhere/");
    }
}
