//! Probes: a command in the container, or a look at the pod's address from the node.

use crate::limits::{PROBE_ANSWER_BYTES, PROBE_WARNING_BYTES, REDIRECTS_COUNT};
use bytes::Bytes;
pub(crate) use error::ProbeError;
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::{Container, ExecAction, HTTPGetAction, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_lifecycle::internal::expand;
use pontoon_lifecycle::{ProbeKind, ProbeOutcome};
use pontoon_runtime::internal::PROBE_VARIABLE;
use pontoon_runtime::{ContainerId, ExecOutput, ExecSpec, Runtime};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;

mod error;
mod grpc;
mod tls;

/// What is probed.
pub(crate) struct Target<'a> {
    pub(crate) runtime: &'a Arc<dyn Runtime>,
    pub(crate) id: &'a ContainerId,
    pub(crate) container: &'a Container,
    pub(crate) ip: Option<IpAddr>,
    /// Gets the warning of a probe that succeeds without proving health.
    pub(crate) warn: &'a (dyn Fn(String) + Sync),
}

/// The answer to one request.
struct Answer {
    status: u16,
    /// Where it redirects to.
    location: Option<String>,
    /// The first part.
    body: Vec<u8>,
}

/// Makes one probe within its timeout.
pub(crate) async fn probe(target: &Target<'_>, kind: ProbeKind, timeout: Duration) -> ProbeOutcome {
    let spec = match kind {
        ProbeKind::Startup => target.container.startup_probe.as_ref(),
        ProbeKind::Liveness => target.container.liveness_probe.as_ref(),
        ProbeKind::Readiness => target.container.readiness_probe.as_ref(),
    };
    let Some(spec) = spec else {
        return ProbeOutcome::Unknown("no such probe".to_owned());
    };
    match tokio::time::timeout(timeout, once(target, spec)).await {
        Ok(outcome) => outcome,
        Err(_) => ProbeOutcome::Failure(timed_out(target, spec, timeout)),
    }
}

async fn once(target: &Target<'_>, spec: &Probe) -> ProbeOutcome {
    if let Some(action) = &spec.exec {
        let command = expanded(action, target.container);
        let env = vec![(PROBE_VARIABLE.to_owned(), "1".to_owned())];
        return match exec_with(target.runtime, target.id, command, env).await {
            Ok((0, _)) => ProbeOutcome::Success,
            Ok((_, output)) => ProbeOutcome::Failure(output),
            Err(error) => ProbeOutcome::Unknown(error.to_string()),
        };
    }
    let over_network = spec.http_get.is_some() || spec.tcp_socket.is_some() || spec.grpc.is_some();
    if over_network && !target.runtime.listens() {
        return ProbeOutcome::Success;
    }
    let answer = if let Some(action) = &spec.http_get {
        let answer = http_get(action, Some(target.container), target.ip).await;
        answer.map(|warning| warning.into_iter().for_each(target.warn))
    } else if let Some(action) = &spec.tcp_socket {
        let port = port_of(&action.port, Some(target.container));
        match address(action.host.as_deref(), target.ip, port).await {
            Ok(address) => connect(address).await.map(drop),
            Err(error) => Err(error),
        }
    } else if let Some(action) = &spec.grpc {
        grpc::check(action, target.ip).await
    } else {
        return ProbeOutcome::Unknown("the probe names no action".to_owned());
    };
    answer.map_or_else(
        |error| ProbeOutcome::Failure(error.to_string()),
        |()| ProbeOutcome::Success,
    )
}

/// A probe's command with the variables that the container's spec gives a value, as for kubelet.
fn expanded(action: &ExecAction, container: &Container) -> Vec<String> {
    let variables = container.env.iter().flatten();
    let variables: Vec<(String, String)> = variables
        .map(|v| (v.name.clone(), v.value.clone().unwrap_or_default()))
        .collect();
    let words = action.command.iter().flatten();
    words.map(|word| expand(word, &variables)).collect()
}

fn timed_out(target: &Target<'_>, spec: &Probe, timeout: Duration) -> String {
    let seconds = timeout.as_secs();
    if let Some(action) = &spec.exec {
        let command = expanded(action, target.container).join(" ");
        return format!("command timed out: {command:?} timed out after {seconds}s");
    }
    if let Some(action) = &spec.http_get {
        let url = url(action, Some(target.container), target.ip);
        return format!(
            "Get {url:?}: context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
        );
    }
    if let Some(action) = &spec.grpc {
        let service = action.service.as_deref().unwrap_or_default();
        return format!(
            "timeout: health rpc for service {service:?} did not complete within {seconds}s"
        );
    }
    let port = spec
        .tcp_socket
        .as_ref()
        .and_then(|a| port_of(&a.port, Some(target.container)));
    let ip = target.ip.map(|ip| ip.to_string()).unwrap_or_default();
    format!("dial tcp {ip}:{}: i/o timeout", port.unwrap_or(0))
}

/// Runs a command in a container to its end; exit code and the beginning of its output.
pub(crate) async fn exec(
    runtime: &Arc<dyn Runtime>,
    id: &ContainerId,
    command: Vec<String>,
) -> Result<(i32, String), ProbeError> {
    exec_with(runtime, id, command, Vec::new()).await
}

async fn exec_with(
    runtime: &Arc<dyn Runtime>,
    id: &ContainerId,
    command: Vec<String>,
    env: Vec<(String, String)>,
) -> Result<(i32, String), ProbeError> {
    let spec = ExecSpec {
        command,
        terminal: None,
        stdin: false,
        env,
    };
    let mut session = runtime.exec(id, &spec).await?;
    let mut output = Vec::new();
    while let Some(chunk) = session.output.recv().await {
        let (ExecOutput::Stdout(bytes) | ExecOutput::Stderr(bytes)) = chunk;
        let left = PROBE_ANSWER_BYTES.saturating_sub(output.len());
        output.extend_from_slice(&bytes[..bytes.len().min(left)]);
    }
    let exit = session.exit.await.map_err(|_| ProbeError::EndNotSeen)??;
    Ok((
        exit.exit_code,
        String::from_utf8_lossy(&output).into_owned(),
    ))
}

/// A port by number, or by the name that the container gives it.
fn port_of(port: &IntOrString, container: Option<&Container>) -> Option<u16> {
    match port {
        IntOrString::Int(number) => u16::try_from(*number).ok(),
        IntOrString::String(name) => {
            let ports = container.into_iter().flat_map(|c| c.ports.iter().flatten());
            let named = ports
                .filter(|port| port.name.as_deref() == Some(name))
                .find_map(|port| u16::try_from(port.container_port).ok());
            named.or_else(|| name.parse().ok())
        }
    }
}

async fn address(
    host: Option<&str>,
    ip: Option<IpAddr>,
    port: Option<u16>,
) -> Result<SocketAddr, ProbeError> {
    let port = port.ok_or(ProbeError::UnknownPort)?;
    match host.filter(|host| !host.is_empty()) {
        None => {
            let ip = ip.ok_or(ProbeError::NoAddress)?;
            Ok(SocketAddr::new(ip, port))
        }
        Some(host) => {
            let mut found = tokio::net::lookup_host((host, port))
                .await
                .map_err(|error| ProbeError::Lookup {
                    host: host.to_owned(),
                    error,
                })?;
            found.next().ok_or_else(|| ProbeError::NoSuchHost {
                host: host.to_owned(),
            })
        }
    }
}

async fn connect(address: SocketAddr) -> Result<TcpStream, ProbeError> {
    TcpStream::connect(address)
        .await
        .map_err(|error| ProbeError::Connect { address, error })
}

/// The text of an error as Go writes it, which people know from kubelet.
fn words(error: &std::io::Error) -> String {
    match error.kind() {
        std::io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        std::io::ErrorKind::HostUnreachable => "no route to host".to_owned(),
        _ => error.to_string(),
    }
}

fn is_https(action: &HTTPGetAction) -> bool {
    action.scheme.as_deref() == Some("HTTPS")
}

fn url(action: &HTTPGetAction, container: Option<&Container>, ip: Option<IpAddr>) -> String {
    let scheme = if is_https(action) { "https" } else { "http" };
    let host = action.host.clone().filter(|host| !host.is_empty());
    let host = host.unwrap_or_else(|| match ip {
        Some(IpAddr::V6(ip)) => format!("[{ip}]"),
        Some(IpAddr::V4(ip)) => ip.to_string(),
        None => String::new(),
    });
    let port = port_of(&action.port, container).unwrap_or(0);
    format!("{scheme}://{host}:{port}{}", path(action))
}

fn path(action: &HTTPGetAction) -> String {
    let path = action.path.as_deref().unwrap_or("/");
    if path.starts_with('/') {
        path.to_owned()
    } else {
        format!("/{path}")
    }
}

/// Makes one GET request. As with kubelet, a status from 200 to 399 is good and certificates are
/// not verified. It follows redirects to the same host only, and returns a warning for others.
pub(crate) async fn http_get(
    action: &HTTPGetAction,
    container: Option<&Container>,
    ip: Option<IpAddr>,
) -> Result<Option<String>, ProbeError> {
    let mut action = action.clone();
    for _ in 0..REDIRECTS_COUNT {
        let failed = |error| ProbeError::Get {
            url: url(&action, container, ip),
            error: Box::new(error),
        };
        let Answer {
            status,
            location,
            body,
        } = try_get(&action, container, ip).await.map_err(failed)?;
        match location.and_then(|to| redirected(&action, ip, &to)) {
            Some(next) => action = next,
            None if (200..300).contains(&status) => return Ok(None),
            None if (300..400).contains(&status) => {
                // The node may reach hosts that the pod's owner must not read.
                let is_own = action.host.as_deref().is_none_or(str::is_empty);
                let shown = if is_own { PROBE_WARNING_BYTES } else { 0 };
                let body = String::from_utf8_lossy(&body[..body.len().min(shown)]);
                return Ok(Some(format!(
                    "Probe terminated redirects, Response body: {body}"
                )));
            }
            None => return Err(ProbeError::Status { status }),
        }
    }
    let url = url(&action, container, ip);
    Err(ProbeError::Redirects { url })
}

/// The target of a redirect. `None` if it is another host, which cannot know the state of this pod.
fn redirected(action: &HTTPGetAction, ip: Option<IpAddr>, to: &str) -> Option<HTTPGetAction> {
    let to: hyper::Uri = to.parse().ok()?;
    let mut next = action.clone();
    next.path = to.path_and_query().map(ToString::to_string);
    if let Some(host) = to.host() {
        let own = action.host.clone().filter(|host| !host.is_empty());
        let own = own.or_else(|| Some(ip?.to_string()))?;
        if host.trim_matches(['[', ']']) != own {
            return None;
        }
        next.scheme = to.scheme_str().map(str::to_uppercase);
        let default = if is_https(&next) { 443 } else { 80 };
        next.port = IntOrString::Int(to.port_u16().unwrap_or(default).into());
    }
    Some(next)
}

async fn try_get(
    action: &HTTPGetAction,
    container: Option<&Container>,
    ip: Option<IpAddr>,
) -> Result<Answer, ProbeError> {
    let port = port_of(&action.port, container);
    let address = address(action.host.as_deref(), ip, port).await?;
    let stream = connect(address).await?;
    let request = request(action, address)?;
    if is_https(action) {
        send(
            TokioIo::new(tls::connect(stream, address.ip()).await?),
            request,
        )
        .await
    } else {
        send(TokioIo::new(stream), request).await
    }
}

fn request(
    action: &HTTPGetAction,
    address: SocketAddr,
) -> Result<hyper::Request<Empty<Bytes>>, ProbeError> {
    let mut builder = hyper::Request::get(path(action));
    let mut has = (false, false);
    for header in action.http_headers.iter().flatten() {
        has.0 |= header.name.eq_ignore_ascii_case("host");
        has.1 |= header.name.eq_ignore_ascii_case("user-agent");
        builder = builder.header(header.name.as_str(), header.value.as_str());
    }
    if !has.0 {
        let host = action.host.clone().filter(|host| !host.is_empty());
        let host = host.map_or_else(
            || address.to_string(),
            |h| format!("{h}:{}", address.port()),
        );
        builder = builder.header("host", host);
    }
    if !has.1 {
        builder = builder.header("user-agent", "kube-probe/1.36");
    }
    let request = builder
        .header("accept", "*/*")
        .header("connection", "close")
        .body(Empty::new());
    Ok(request?)
}

async fn send<S>(
    stream: TokioIo<S>,
    request: hyper::Request<Empty<Bytes>>,
) -> Result<Answer, ProbeError>
where
    S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    let driver = tokio::spawn(connection);
    let answered = sender.send_request(request).await;
    let result = match answered {
        Ok(response) => {
            let status = response.status().as_u16();
            let location = response.headers().get("location");
            let location = location.filter(|_| matches!(status, 301..=303 | 307 | 308));
            let location = location.and_then(|to| Some(to.to_str().ok()?.to_owned()));
            let body = read_some(response.into_body()).await;
            Ok(Answer {
                status,
                location,
                body,
            })
        }
        Err(error) => Err(error.into()),
    };
    driver.abort();
    result
}

/// Reads the first part of the answer, so that the program can finish writing a short one.
async fn read_some(mut body: hyper::body::Incoming) -> Vec<u8> {
    let mut read = Vec::new();
    while read.len() < PROBE_ANSWER_BYTES
        && let Some(Ok(frame)) = body.frame().await
    {
        read.extend_from_slice(&frame.into_data().unwrap_or_default());
    }
    read
}

#[cfg(test)]
mod tests;
