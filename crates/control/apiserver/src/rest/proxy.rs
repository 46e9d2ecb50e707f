//! The `proxy` part of pods, services and nodes: an HTTP request that a program there answers.
//!
//! The request goes through the tunnel of the pod's node, as port-forward does. The caller's
//! credentials stay here.

pub(crate) mod exchange;
mod links;

use super::Asked;
use super::query::decode;
use super::websocket::listed;
use crate::authenticate::Identity;
use crate::authenticate::bearer;
use crate::error::VerbError;
use crate::request::{Freshness, Target, Verb};
use crate::server::ApiServer;
use axum::body::Body;
use http::header::{
    AUTHORIZATION, CONNECTION, HOST, LOCATION, PROXY_AUTHORIZATION, TRAILER, UPGRADE,
};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_api::{Resource as _, kinds};
use pontoon_node_service::Tunnel;
use pontoon_state::{DecodeError, Key, Object, Stored, View};
use pontoon_wire::AGENT_PORT;
use pontoon_wire::internal::node::v1 as wire;
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use wire::tunnel_frame::Frame;

const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// Bytes of a connection on their way between the server and the tunnel.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;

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

/// Reads `/api/v1/namespaces/NAMESPACE/pods/[SCHEME:]NAME[:PORT]/proxy/PATH`, and the same of
/// services and nodes. Other paths are `None`.
pub(super) fn way(path: &str) -> Option<Way> {
    let (namespace, inner) = match path.strip_prefix("/api/v1/namespaces/") {
        Some(inner) => inner.split_once('/')?,
        None => ("", path.strip_prefix("/api/v1/")?),
    };
    let mut parts = inner.splitn(4, '/');
    let plural = match (parts.next()?, namespace.is_empty()) {
        (Node::RESOURCE, true) => Node::RESOURCE,
        (Pod::RESOURCE, false) => Pod::RESOURCE,
        (Service::RESOURCE, false) => Service::RESOURCE,
        _ => return None,
    };
    let id = parts.next()?;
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
    let target = Target::new(kind, &way.namespace, &way.name).part("proxy");
    let verb = verb(&asked.method);
    server
        .verbs
        .permit_verb(&asked.caller, verb, &target)
        .await?;
    // Accounts that only collect metrics have `nodes/proxy`, and must not read the machine's logs.
    if is_node_log(&way) {
        let log = target.clone().part("log");
        server.verbs.permit_verb(&asked.caller, verb, &log).await?;
    }
    if way.rest.is_none() && asked.method == Method::GET && !upgrades(&asked.parts.headers) {
        return redirect(&way, asked.parts.uri.query());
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
    let (tunnel, port) = open(server, &asked.caller.identity, &found, &way).await?;
    let (path, query) = (way.rest.as_deref().unwrap_or("/"), asked.parts.uri.query());
    let uri = query.map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
    let mut request = Request::from_parts(*asked.parts, asked.body);
    *request.uri_mut() =
        http::Uri::try_from(uri).map_err(|error| VerbError::BadRequest(error.to_string()))?;
    *request.version_mut() = http::Version::HTTP_11;
    *request.headers_mut() = passed_on(std::mem::take(request.headers_mut()));
    let host = HeaderValue::from_str(&format!("{}:{port}", way.name));
    request
        .headers_mut()
        .insert(HOST, host.unwrap_or(HeaderValue::from_static("localhost")));
    let is_agent = way.plural == Node::RESOURCE && port == AGENT_PORT;
    let mut response = exchange::send(tunnel, request, way.tls && !is_agent).await?;
    *response.headers_mut() = passed_on(std::mem::take(response.headers_mut()));
    keep_inside(response.headers_mut(), &way.prefix);
    links::rewrite(response, &way.prefix).await
}

/// A tunnel to the program behind a pod, a service or a node, and the program's port.
async fn open(
    server: &ApiServer,
    identity: &Identity,
    found: &Arc<Object>,
    way: &Way,
) -> Result<(Tunnel, u32), VerbError> {
    let nodes = server.nodes.used_by(identity);
    let (pod, port) = match way.plural {
        Pod::RESOURCE => (found.clone(), port_of_pod(found, &way.port)?),
        Service::RESOURCE => endpoint(server, &found.key, &found.content()?, &way.port)?,
        _ => {
            let port = port_of_node(&way.port)?;
            return Ok((nodes.forward_to_node(&way.name, port).await?, port));
        }
    };
    Ok((nodes.forward(&pod, port).await?, port))
}

fn is_node_log(way: &Way) -> bool {
    let page = way.rest.as_deref().and_then(|rest| rest.split('/').nth(1));
    way.plural == Node::RESOURCE
        && page == Some("logs")
        && port_of_node(&way.port).is_ok_and(|port| port == AGENT_PORT)
}

fn port_of_node(port: &str) -> Result<u32, VerbError> {
    match port.parse() {
        Ok(number @ 1..=65_535) => Ok(number),
        _ if port.is_empty() => Ok(AGENT_PORT),
        _ => Err(VerbError::BadRequest(format!(
            "port {port:?} of a node must be a number from 1 to 65535"
        ))),
    }
}

/// Whether a message asks for another protocol, such as WebSocket, or agrees to it.
fn upgrades(headers: &HeaderMap) -> bool {
    headers.contains_key(UPGRADE)
        && listed(headers, CONNECTION).any(|option| option.eq_ignore_ascii_case("upgrade"))
}

pub(super) fn verb(method: &Method) -> Verb {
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
pub(super) fn passed_on(mut headers: HeaderMap) -> HeaderMap {
    let protocol = headers.get(UPGRADE).filter(|_| upgrades(&headers)).cloned();
    pontoon_routes::hop_by_hop::strip(&mut headers);
    for name in [AUTHORIZATION, PROXY_AUTHORIZATION, TRAILER] {
        headers.remove(name);
    }
    // A WebSocket can have a token among its subprotocols.
    if bearer::take(&mut headers).is_err() {
        headers.remove(http::header::SEC_WEBSOCKET_PROTOCOL);
    }
    if let Some(protocol) = protocol {
        headers.insert(UPGRADE, protocol);
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    }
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
    let containers = pod
        .content::<Pod>()?
        .spec
        .into_iter()
        .flat_map(|spec| spec.containers);
    let mut ports = containers.flat_map(|it| it.ports.unwrap_or_default());
    let found = ports.find(|known| port.is_empty() || known.name.as_deref() == Some(port));
    match found.map(|found| found.container_port) {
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
    key: &Key,
    service: &Service,
    port: &str,
) -> Result<(Arc<Object>, u32), VerbError> {
    let name = &key.name;
    let ports = service.spec.iter().flat_map(|spec| &spec.ports).flatten();
    let mut matching = ports.filter(|known| {
        port.is_empty() || known.name.as_deref() == Some(port) || port.parse() == Ok(known.port)
    });
    let chosen = matching.next().ok_or_else(|| {
        VerbError::Unavailable(format!(
            "no service port {port:?} found for service {name:?}"
        ))
    })?;
    let view = server.verbs.replica.view();
    let mut serving = serving(&view, key, chosen.name.as_deref().unwrap_or(""))?;
    if serving.is_empty() {
        let message = format!("no endpoints available for service {name:?}");
        return Err(VerbError::Unavailable(message));
    }
    let draw = server.verbs.world.entropy().uuid().as_u128() % serving.len() as u128;
    let (pod, port) = serving.swap_remove(usize::try_from(draw).unwrap_or(0));
    Ok((pod.object(), port))
}

/// The pods that are ready behind a port of a service.
fn serving<'a>(
    view: &'a View,
    service: &Key,
    port_name: &str,
) -> Result<Vec<(Stored<'a, Pod>, u32)>, DecodeError> {
    let (namespace, name) = (&service.namespace, &service.name);
    let mut found = Vec::new();
    for slice in view
        .of::<EndpointSlice>()
        .labelled(Some(namespace), SERVICE_LABEL, name)
    {
        let slice = slice.shared()?;
        let mut ports = slice.ports.iter().flatten();
        let port = ports.find(|port| port.name.as_deref().unwrap_or("") == port_name);
        let Some(port) = port.and_then(|port| port.port) else {
            continue;
        };
        let endpoints = slice.endpoints.iter().flatten();
        let ready =
            endpoints.filter(|it| it.conditions.as_ref().and_then(|it| it.ready) != Some(false));
        let pods = ready.filter_map(|endpoint| endpoint.target_ref.as_ref()?.name.as_ref());
        let pods = pods.filter_map(|pod| view.of::<Pod>().find(namespace, pod));
        found.extend(pods.map(|pod| (pod, u32::try_from(port).unwrap_or(0))));
    }
    Ok(found)
}

/// Carries a connection's bytes until either side ends it. Gives the node's reason if it broke.
pub(crate) async fn carry(tunnel: Tunnel, stream: DuplexStream) -> Option<String> {
    let (send, mut receive, _open) = tunnel.split();
    let (mut read, mut write) = tokio::io::split(stream);
    let up = async {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(count @ 1..) = read.read(&mut buffer).await {
            let bytes = bytes::Bytes::copy_from_slice(&buffer[..count]);
            let frame = Some(Frame::Stdin(bytes));
            // A node that takes no more may still have an answer or an error on its way.
            let _ = send.send(wire::TunnelFrame { frame }).await;
        }
    };
    let down = async {
        while let Some(frame) = receive.recv().await {
            match frame.frame {
                Some(Frame::Stdout(bytes)) => write.write_all(&bytes).await.ok()?,
                Some(Frame::Error(why) | Frame::Lost(why)) => return Some(why),
                Some(Frame::ExitCode(_)) => break,
                _ => {}
            }
        }
        None
    };
    tokio::select! {
        () = up => None,
        why = down => why,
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
        headers.insert(CONNECTION, HeaderValue::from_static("keep-alive, x-own"));
        headers.insert("keep-alive", HeaderValue::from_static("timeout=5"));
        headers.insert("x-own", HeaderValue::from_static("1"));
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
