//! Calls to Docker. Each has a deadline, and ends as soon as Docker is known to be away.

use bollard::Docker;
use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, ContainerCreateResponse, ContainerInspectResponse};
use bollard::query_parameters::{CreateContainerOptions, RemoveContainerOptions};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::upgrade::Upgraded;
use hyper::{Request, Response, http};
use hyper_util::rt::TokioIo;
use pontoon_runtime::RuntimeError;
use serde_json::Value;
use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::limits::{
    CONFLICT_ATTEMPTS, FRAME_BYTES, LOAD_WAIT, NETWORK_HOOK_API, OLDEST_API, PULSE_WAIT,
    READY_WAIT, RETRY_PAUSE, STEP_WAIT,
};

/// The bit of `CAP_SYS_RESOURCE` (capabilities(7)).
const SYS_RESOURCE: u64 = 1 << 24;

/// Why a call has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallError {
    /// Docker has no such thing.
    #[error("{0}")]
    Absent(String),
    /// The name is taken, or the container is in another state.
    #[error("{0}")]
    Conflict(String),
    #[error("{0}")]
    Refused(String),
    /// No answer came, so the call may have had its effect.
    #[error("{0}")]
    Gone(String),
}

/// What is known of a Docker that answers.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub version: String,
    /// Whether it may give a process an `oom_score_adj` below 0.
    pub may_protect: bool,
    /// Whether it runs its own program again for each new network namespace.
    pub has_network_hook: bool,
}

/// Whether a removal ends a container that runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    Forced,
    UnlessRunning,
}

/// A connection that carries the streams of a program.
pub(crate) type Connection = TokioIo<Upgraded>;

#[derive(Debug)]
pub(crate) struct Daemon {
    socket: PathBuf,
    health: watch::Sender<Result<Facts, CallError>>,
}

impl CallError {
    pub(crate) fn gone(cause: impl Display) -> Self {
        Self::Gone(cause.to_string())
    }

    fn of(status: u16, message: String) -> Self {
        match status {
            404 => Self::Absent(message),
            409 => Self::Conflict(message),
            _ => Self::Refused(message),
        }
    }
}

impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        match error {
            Error::DockerResponseServerError {
                status_code,
                message,
            } => Self::of(status_code, message),
            Error::DockerStreamError { error } => Self::Refused(error),
            error => Self::gone(error),
        }
    }
}

impl From<CallError> for RuntimeError {
    fn from(error: CallError) -> Self {
        let message = format!("Docker: {error}");
        Self::Unavailable { message }
    }
}

/// Gives a call a deadline.
pub(crate) async fn within<T, E: Into<CallError>>(
    limit: Duration,
    call: impl Future<Output = Result<T, E>>,
) -> Result<T, CallError> {
    match timeout(limit, call).await {
        Ok(answer) => answer.map_err(Into::into),
        Err(_) => Err(CallError::Gone(format!("no answer in {limit:?}"))),
    }
}

impl Daemon {
    pub(crate) fn new(socket: PathBuf) -> Self {
        let why = CallError::Gone(format!("{} has not answered yet", socket.display()));
        Self {
            socket,
            health: watch::Sender::new(Err(why)),
        }
    }

    /// Asks Docker what it is. Calls are let through from then on.
    pub(crate) async fn greet(&self) -> Result<(), CallError> {
        let peer = self
            .connect()
            .await?
            .peer_cred()
            .ok()
            .and_then(|peer| peer.pid());
        let told = within(PULSE_WAIT, self.client()?.version()).await?;
        let version = told.version.unwrap_or_default();
        let api = told.api_version.and_then(|api| {
            let (major, minor) = api.split_once('.')?;
            Some((major.parse().ok()?, minor.parse().ok()?))
        });
        if api < Some(OLDEST_API) {
            let message = format!("version {version} is too old; install Docker 20.10 or later");
            return Err(CallError::Refused(message));
        }
        let may_protect = peer
            .and_then(bounding_set)
            .is_some_and(|set| set & SYS_RESOURCE != 0);
        self.health.send_modify(|health| {
            *health = Ok(Facts {
                version,
                may_protect,
                has_network_hook: api <= Some(NETWORK_HOOK_API),
            })
        });
        Ok(())
    }

    /// Ends all calls, and refuses the next ones.
    pub(crate) fn set_away(&self, cause: &CallError) {
        let why = CallError::Gone(format!("{}: {cause}", self.socket.display()));
        if self.health.send_replace(Err(why)).is_ok() {
            tracing::warn!(%cause, "Docker does not answer; its containers count as unchanged");
        }
    }

    pub(crate) fn facts(&self) -> Result<Facts, CallError> {
        self.health.borrow().clone()
    }

    /// A client, once Docker answers.
    pub(crate) async fn ready(&self) -> Result<Docker, CallError> {
        let mut health = self.health.subscribe();
        // The facts say whether the wait was in vain.
        drop(timeout(READY_WAIT, health.wait_for(Result::is_ok)).await);
        self.facts()?;
        self.client()
    }

    /// Waits for one step.
    pub(crate) async fn call<T, E: Into<CallError>>(
        &self,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, CallError> {
        self.call_within(STEP_WAIT, Box::pin(call)).await
    }

    pub(crate) async fn call_within<T, E: Into<CallError>>(
        &self,
        limit: Duration,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, CallError> {
        let mut health = self.health.subscribe();
        let away = async {
            let health = health.wait_for(Result::is_err).await;
            health.ok().and_then(|health| health.clone().err())
        };
        tokio::select! {
            answer = within(limit, call) => answer,
            Some(why) = away => Err(why),
        }
    }

    pub(crate) async fn inspect(
        &self,
        name: &str,
    ) -> Result<Option<Box<ContainerInspectResponse>>, CallError> {
        let client = self.ready().await?;
        let asked = async { client.inspect_container(name, None).await.map(Box::new) };
        match self.call(asked).await {
            Err(CallError::Absent(_)) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Makes a container, in place of what an interrupted attempt has left under its name.
    pub(crate) async fn create(
        &self,
        name: &str,
        body: &Value,
        removal: Removal,
    ) -> Result<ContainerCreateResponse, CallError> {
        let client = self.ready().await?;
        for _ in 0..CONFLICT_ATTEMPTS {
            let options = CreateContainerOptions {
                name: Some(name.to_owned()),
                ..Default::default()
            };
            let asked = Box::pin(async {
                let body: ContainerCreateBody = serde_json::from_value(body.clone())?;
                client.create_container(Some(options), body).await
            });
            match self.call(asked).await {
                Err(CallError::Conflict(_)) => self.remove(name, removal).await?,
                answer => return answer,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Err(CallError::Conflict(format!("the name {name} stays in use")))
    }

    /// Removes a container with its anonymous volumes. Absence is success.
    pub(crate) async fn remove(&self, name: &str, removal: Removal) -> Result<(), CallError> {
        let client = self.ready().await?;
        let force = removal == Removal::Forced;
        for _ in 0..CONFLICT_ATTEMPTS {
            let options = RemoveContainerOptions {
                v: true,
                force,
                link: false,
            };
            match self
                .call(client.remove_container(name, Some(options)))
                .await
            {
                Err(CallError::Absent(_)) => return Ok(()),
                // Another removal is on its way.
                Err(CallError::Conflict(_)) if force => tokio::time::sleep(RETRY_PAUSE).await,
                answer => return answer,
            }
        }
        Err(CallError::Conflict(format!(
            "the removal of {name} does not end"
        )))
    }

    /// Asks for a stream of bytes; `frames.rs` says why bollard is not used for it.
    pub(crate) async fn download(&self, path: &str) -> Result<Incoming, CallError> {
        let answer = self.call(self.send(Request::get(path), String::new()));
        Ok(answer.await?.into_body())
    }

    /// Asks for the archive of an image. Docker copies all layers before it answers.
    pub(crate) async fn download_image(&self, name: &str) -> Result<Incoming, CallError> {
        let sent = self.send(Request::get(format!("/images/{name}/get")), String::new());
        Ok(self
            .call_within(LOAD_WAIT, Box::pin(sent))
            .await?
            .into_body())
    }

    /// Asks for the streams of a program.
    pub(crate) async fn upgrade(&self, path: &str, body: String) -> Result<Connection, CallError> {
        let request = Request::post(path)
            .header("connection", "Upgrade")
            .header("upgrade", "tcp")
            .header("content-type", "application/json");
        let upgraded = async {
            let answer = self.send(request, body).await?;
            hyper::upgrade::on(answer).await.map_err(CallError::gone)
        };
        self.call(upgraded).await.map(TokioIo::new)
    }

    async fn send(
        &self,
        request: http::request::Builder,
        body: String,
    ) -> Result<Response<Incoming>, CallError> {
        let request = request
            .header("host", "docker")
            .body(Full::new(Bytes::from(body)));
        let shaken = hyper::client::conn::http1::handshake(TokioIo::new(self.connect().await?));
        let (mut sender, connection) = shaken.await.map_err(CallError::gone)?;
        tokio::spawn(connection.with_upgrades());
        let answer = sender.send_request(request.map_err(CallError::gone)?).await;
        let answer = answer.map_err(CallError::gone)?;
        let status = answer.status().as_u16();
        if status < 400 {
            return Ok(answer);
        }
        let told = Limited::new(answer.into_body(), FRAME_BYTES)
            .collect()
            .await;
        let told = told.map_err(CallError::gone)?.to_bytes();
        Err(CallError::of(
            status,
            String::from_utf8_lossy(&told).trim().to_owned(),
        ))
    }

    async fn connect(&self) -> Result<UnixStream, CallError> {
        UnixStream::connect(&self.socket)
            .await
            .map_err(CallError::gone)
    }

    /// bollard keeps no connections. Made from a URL, it names no version in its paths: Docker uses its own.
    fn client(&self) -> Result<Docker, CallError> {
        let host = format!("unix://{}", self.socket.display());
        Ok(Docker::connect_with_host(&host)?.with_timeout(LOAD_WAIT))
    }
}

/// The capabilities that a process may pass on.
fn bounding_set(pid: i32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let digits = status
        .lines()
        .find_map(|line| line.strip_prefix("CapBnd:"))?;
    u64::from_str_radix(digits.trim(), 16).ok()
}
