//! Logs, exec and port-forward: a server asks on the session, the agent opens a stream of its own
//! and carries the bytes.
//!
//! Tunnels share a connection that the session does not use, so that their bytes never delay a
//! heartbeat. Each tunnel ends with a frame that says how: an exit code, or an error. A server that
//! gets neither knows that the stream broke.

mod exec_with;
mod listeners;
mod node;
mod past;
mod updater;

use crate::cluster::dial::{Connection, Dial};
use crate::host::Host;
use crate::limits::{
    ATTACH_LINGER, FORWARD_CONNECT_TIMEOUT, LOG_CHUNK_BYTES, PULL_FRAME_PAUSE, TUNNEL_END_TIMEOUT,
    TUNNEL_FRAMES_COUNT, TUNNELS_COUNT,
};
use crate::metrics;
use crate::past::Past;
use crate::pods::Pods;
use crate::pods::view::PodView;
use crate::session::images;
use crate::session::logs;
use crate::sharing::Sharing;
use crate::usage::Meter;
use bytes::Bytes;
use pontoon_lifecycle::internal::container_spec;
use pontoon_network::dataplane::Dataplane;
use pontoon_runtime::{ExecInput, ExecOutput, ExecSession, ExecSpec, TerminalSize, progress};
use pontoon_volumes::internal::Storage;
use pontoon_wire::internal::compat;
use pontoon_wire::internal::node::v1::nodes_client::NodesClient;
use pontoon_wire::internal::node::v1::{
    Capabilities, ExecTunnel, ForwardTunnel, ImagesTunnel, InspectTunnel, LogsTunnel, OpenTunnel,
    TunnelFrame, open_tunnel, tunnel_frame::Frame,
};
use prost::Message as _;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Streaming};

/// A new terminal's size until the other side tells its own.
const TERMINAL: TerminalSize = TerminalSize {
    columns: 80,
    rows: 24,
};

/// Why a port of a pod cannot be reached.
#[derive(Debug, thiserror::Error)]
enum ForwardError {
    #[error(transparent)]
    Socket(#[from] io::Error),
    #[error("the pod has no address yet")]
    NoAddress,
    #[error("failed to connect to {address} inside the pod: {error}")]
    Connect {
        address: SocketAddr,
        error: io::Error,
    },
}

/// The tunnels of one node.
pub(crate) struct Tunnels {
    pub(crate) host: Arc<Host>,
    pub(crate) pods: Arc<Pods>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) images: Arc<Sharing>,
    pub(crate) past: Arc<Past>,
    pub(crate) meter: Arc<Meter>,
    pub(crate) dataplane: Arc<dyn Dataplane>,
    pub(crate) updater_dir: Option<std::path::PathBuf>,
    /// [`TUNNELS_COUNT`] permits.
    pub(crate) room: Semaphore,
}

/// The connections of one session, as tunnels use them.
pub(crate) struct Lines {
    session: Connection,
    server: Capabilities,
    dial: Arc<dyn Dial>,
    tunnels: OnceLock<Connection>,
}

impl Lines {
    pub(crate) fn new(session: Connection, server: Capabilities, dial: Arc<dyn Dial>) -> Self {
        Self {
            session,
            server,
            dial,
            tunnels: OnceLock::new(),
        }
    }

    /// Opens the tunnel that a server waits for.
    async fn open(&self, id: &str) -> Result<Tunnel, tonic::Status> {
        let apart = self.tunnels.get_or_init(|| self.dial.connection());
        match connect(id, apart.clone(), self.server).await {
            Ok(tunnel) => Ok(tunnel),
            // A load balancer may have led to another server than the session's. The session's own
            // connection cannot miss it.
            Err(status) => {
                tracing::debug!(%status, "a tunnel is opened on the session's connection");
                connect(id, self.session.clone(), self.server).await
            }
        }
    }
}

/// The agent's end of one tunnel.
struct Tunnel {
    up: mpsc::Sender<TunnelFrame>,
    down: Streaming<TunnelFrame>,
}

/// The other side went away: nobody is there to be told.
struct Gone;

/// What the end of the caller's input does to a session.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AfterInput {
    /// The program reads the end, and the session lasts as long as the program.
    AwaitExit,
    /// The program's input stays open for the next caller, and the session ends.
    Detach,
}

async fn send(up: &mpsc::Sender<TunnelFrame>, frame: Frame) -> Result<(), Gone> {
    let frame = TunnelFrame { frame: Some(frame) };
    up.send(frame).await.map_err(|_| Gone)
}

impl Tunnel {
    /// Ends this side and waits for the other's end: to drop the stream sooner would cancel it, and
    /// lose what is on its way.
    async fn finish(self) {
        let Self { up, mut down } = self;
        drop(up);
        let ended = async { while matches!(down.message().await, Ok(Some(_))) {} };
        // A side that does not end in time loses what it did not read.
        let _ = tokio::time::timeout(TUNNEL_END_TIMEOUT, ended).await;
    }
}

impl Tunnels {
    /// Serves a request on a stream of its own.
    pub(crate) fn open(self: Arc<Self>, open: OpenTunnel, lines: Arc<Lines>) {
        tokio::spawn(async move {
            let room = self.room.try_acquire();
            metrics::tunnels(1.0);
            match lines.open(&open.tunnel_id).await {
                Ok(mut tunnel) => {
                    let last = if room.is_ok() {
                        self.serve(open.request, &mut tunnel).await
                    } else {
                        Ok(Frame::Error(format!(
                            "{TUNNELS_COUNT} streams are open on this node already"
                        )))
                    };
                    if let Ok(last) = last {
                        // The other side may have gone meanwhile.
                        let _ = send(&tunnel.up, last).await;
                    }
                    tunnel.finish().await;
                }
                Err(status) => tracing::warn!(%status, "a tunnel could not be opened"),
            }
            metrics::tunnels(-1.0);
        });
    }

    /// Carries the bytes of a request; gives the frame that ends the tunnel.
    async fn serve(
        &self,
        request: Option<open_tunnel::Request>,
        tunnel: &mut Tunnel,
    ) -> Result<Frame, Gone> {
        let request = request.map(compat::upgrade_tunnel);
        let uid = match &request {
            Some(open_tunnel::Request::Logs(logs)) => &logs.pod_uid,
            Some(open_tunnel::Request::Exec(exec)) => &exec.pod_uid,
            Some(open_tunnel::Request::Forward(forward)) if forward.pod_uid.is_empty() => {
                return node::serve(self, forward.port, tunnel).await;
            }
            Some(open_tunnel::Request::Updater(order)) => {
                let directory = self.updater_dir.as_deref();
                return Box::pin(updater::serve(directory, order.clone(), tunnel)).await;
            }
            Some(open_tunnel::Request::ExecWith(order)) => {
                return match Box::pin(exec_with::start(&self.pods, order.clone())).await {
                    Ok(session) => carry_exec(session, AfterInput::AwaitExit, tunnel).await,
                    Err(error) => Ok(Frame::Error(error.to_string())),
                };
            }
            Some(open_tunnel::Request::Move(_)) => {
                let Tunnel { up, down } = tunnel;
                return Ok(self.storage.serve_move(up, down).await);
            }
            Some(open_tunnel::Request::Prefetch(order)) => {
                return tokio::select! {
                    pulled = Box::pin(self.pods.prefetch(order.clone())) => {
                        Ok(pulled.map_or_else(|error| Frame::Error(error.to_string()), |()| Frame::ExitCode(0)))
                    }
                    _ = tunnel.down.message() => Err(Gone),
                };
            }
            Some(open_tunnel::Request::Inspect(order)) => {
                return Box::pin(serve_inspection(&self.pods, order, tunnel)).await;
            }
            Some(open_tunnel::Request::Past(_)) => {
                return Box::pin(past::serve(self, tunnel)).await;
            }
            Some(open_tunnel::Request::Forward(forward)) => &forward.pod_uid,
            Some(open_tunnel::Request::Images(images)) => {
                return serve_images(&self.host, &self.images, images.clone(), tunnel).await;
            }
            None => return Ok(Frame::Error("the request is unknown to this node".into())),
        };
        let Some(view) = self.pods.view(uid) else {
            return Ok(Frame::Error(format!("pod {uid} is not on this node")));
        };
        match request {
            Some(open_tunnel::Request::Logs(request)) => serve_logs(&view, request, tunnel).await,
            Some(open_tunnel::Request::Exec(request)) => {
                self.pods.unpaused(&view.pod.uid).await;
                let after_input = after_input(&self.pods, &request);
                serve_exec(&view, request, after_input, tunnel).await
            }
            Some(open_tunnel::Request::Forward(request)) => {
                serve_forward(&view, &request, tunnel).await
            }
            // Answered above.
            _ => Ok(Frame::ExitCode(0)),
        }
    }
}

async fn connect(
    id: &str,
    server: Connection,
    capabilities: Capabilities,
) -> Result<Tunnel, tonic::Status> {
    let (up, frames) = mpsc::channel(TUNNEL_FRAMES_COUNT);
    // The channel is empty and has room.
    let _ = up.try_send(TunnelFrame {
        frame: Some(Frame::Open(id.to_owned())),
    });
    let mut request = Request::new(ReceiverStream::new(frames));
    compat::declare_tunnel_ends(request.metadata_mut(), capabilities);
    let down = NodesClient::new(server).tunnel(request).await?;
    Ok(Tunnel {
        up,
        down: down.into_inner(),
    })
}

async fn serve_logs(
    view: &PodView,
    request: LogsTunnel,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    let options = match logs::Options::of(&request) {
        Ok(options) => options,
        Err(error) => return Ok(Frame::Error(error.to_string())),
    };
    let mut reader = match logs::Reader::open(view, &request.container, options).await {
        Ok(reader) => reader,
        Err(error) => return Ok(Frame::Error(error.to_string())),
    };
    let Tunnel { up, down } = tunnel;
    let carried = async {
        loop {
            match reader.next().await {
                Ok(Some(chunk)) if reader.is_stderr => send(up, Frame::Stderr(chunk)).await?,
                Ok(Some(chunk)) => send(up, Frame::Stdout(chunk)).await?,
                Ok(None) => return Ok(Frame::ExitCode(0)),
                Err(error) => return Ok(Frame::Error(error.to_string())),
            }
        }
    };
    tokio::select! {
        last = carried => last,
        // The other side sends nothing: what arrives is its end.
        _ = down.message() => Err(Gone),
    }
}

fn after_input(pods: &Pods, request: &ExecTunnel) -> AfterInput {
    let pod = pods.pod_object(&request.pod_uid);
    let spec = pod
        .as_deref()
        .and_then(|pod| container_spec(pod, &request.container));
    let stays_open = spec.is_some_and(|spec| spec.stdin_once != Some(true));
    match request.attach && request.stdin && stays_open {
        true => AfterInput::Detach,
        false => AfterInput::AwaitExit,
    }
}

async fn serve_exec(
    view: &PodView,
    request: ExecTunnel,
    after_input: AfterInput,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    let Some(attempt) = view.attempt(&request.container) else {
        return Ok(Frame::Error(format!(
            "container {:?} has not started",
            request.container
        )));
    };
    let session = if request.attach {
        view.runtime.attach(&attempt.id).await
    } else {
        let spec = ExecSpec {
            command: request.command,
            terminal: request.tty.then_some(TERMINAL),
            stdin: request.stdin,
            env: Vec::new(),
        };
        view.runtime.exec(&attempt.id, &spec).await
    };
    match session {
        Ok(session) => carry_exec(session, after_input, tunnel).await,
        Err(error) => Ok(Frame::Error(error.to_string())),
    }
}

async fn serve_inspection(
    pods: &Pods,
    order: &InspectTunnel,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    let answer = tokio::select! {
        answer = Box::pin(pods.inspect_image(order)) => answer,
        _ = tunnel.down.message() => return Err(Gone),
    };
    match answer {
        Ok(image) => {
            send(&tunnel.up, Frame::Stdout(image.encode_to_vec().into())).await?;
            Ok(Frame::ExitCode(0))
        }
        Err(error) => Ok(Frame::Error(error.to_string())),
    }
}

/// Carries out an order for images. An archive comes as input; one that breaks off is an error of
/// its reader.
async fn serve_images(
    host: &Host,
    sharing: &Sharing,
    request: ImagesTunnel,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    let Tunnel { up, down } = tunnel;
    let (sender, archive) = mpsc::channel(TUNNEL_FRAMES_COUNT);
    let order = images::carry_out(host, sharing, &request.runtime, request.order, archive);
    let (order, mut observer) = progress::observe(order);
    let outward = async {
        while observer.changed().await.is_ok() {
            let latest = observer.borrow_and_update().map(images::for_client);
            let frame = Frame::Stderr(latest.unwrap_or_default().encode_to_vec().into());
            if send(up, frame).await.is_err() {
                return Gone;
            }
            tokio::time::sleep(PULL_FRAME_PAUSE).await;
        }
        std::future::pending().await
    };
    let inward = async {
        let mut sender = Some(sender);
        while let Ok(Some(frame)) = down.message().await {
            match (frame.frame, &sender) {
                (Some(Frame::Stdin(bytes)), Some(to)) => {
                    // A reader that has enough reads no more.
                    let _ = to.send(Ok(bytes)).await;
                }
                (Some(Frame::StdinClosed(true)), _) => sender = None,
                _ => {}
            }
        }
        if let Some(to) = sender {
            let broke_off = io::Error::new(io::ErrorKind::UnexpectedEof, "the archive broke off");
            let _ = to.send(Err(broke_off)).await;
        }
        Gone
    };
    let done = tokio::select! {
        done = order => done,
        gone = outward => return Err(gone),
        gone = inward => return Err(gone),
    };
    match done {
        Ok(answer) => {
            send(up, Frame::Stdout(answer.encode_to_vec().into())).await?;
            Ok(Frame::ExitCode(0))
        }
        Err(error) => Ok(Frame::Error(error.to_string())),
    }
}

/// Carries input down and output up, each at its own pace: a command may write before it reads on.
/// Dropping the session, when the other side is gone, kills the command.
async fn carry_exec(
    session: ExecSession,
    after_input: AfterInput,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    let ExecSession {
        input,
        mut output,
        exit,
    } = session;
    let Tunnel { up, down } = tunnel;
    let outward = async {
        while let Some(said) = output.recv().await {
            let frame = match said {
                ExecOutput::Stdout(bytes) => Frame::Stdout(bytes),
                ExecOutput::Stderr(bytes) => Frame::Stderr(bytes),
            };
            send(up, frame).await?;
        }
        Ok(match exit.await {
            Ok(Ok(exit)) => Frame::ExitCode(exit.exit_code),
            Ok(Err(error)) => Frame::Error(error.to_string()),
            Err(_) => Frame::Error("the command's end was not seen".to_owned()),
        })
    };
    let inward = async {
        let mut input = Some(input);
        // The other side ends its half only when it goes.
        while let Ok(Some(frame)) = down.message().await {
            let is_last = matches!(frame.frame, Some(Frame::StdinClosed(true)));
            pass_input(frame.frame, &mut input).await;
            if is_last
                && after_input == AfterInput::Detach
                && let Some(input) = &input
            {
                linger(input).await;
                return Ok(Frame::ExitCode(0));
            }
        }
        Err(Gone)
    };
    tokio::select! {
        last = outward => last,
        last = inward => last,
        // A command that does not read keeps its input waiting, and with it the end of the other
        // half.
        () = up.closed() => Err(Gone),
    }
}

/// Waits until the runtime has written all input, and the program had a moment to answer. Runtimes
/// take one message at a time, so the queue is empty only when they have reached the input's end.
async fn linger(input: &mpsc::Sender<ExecInput>) {
    // An error means that the runtime takes no more input.
    drop(input.reserve_many(input.max_capacity()).await);
    tokio::time::sleep(ATTACH_LINGER).await;
}

async fn pass_input(frame: Option<Frame>, input: &mut Option<mpsc::Sender<ExecInput>>) {
    let message = match frame {
        Some(Frame::Stdin(bytes)) => ExecInput::Stdin(bytes),
        Some(Frame::StdinClosed(true)) => ExecInput::StdinClosed,
        Some(Frame::Resize(size)) => ExecInput::Resize(TerminalSize {
            columns: u16::try_from(size.width).unwrap_or(u16::MAX),
            rows: u16::try_from(size.height).unwrap_or(u16::MAX),
        }),
        _ => return,
    };
    if let Some(sender) = input
        && sender.send(message).await.is_err()
    {
        // The command takes no more input.
        *input = None;
    }
}

async fn serve_forward(
    view: &PodView,
    request: &ForwardTunnel,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    let Ok(port) = u16::try_from(request.port) else {
        return Ok(Frame::Error(format!("{} is not a port", request.port)));
    };
    match tokio::time::timeout(FORWARD_CONNECT_TIMEOUT, dial_pod(view, port)).await {
        Ok(Ok(stream)) => carry_bytes(stream, tunnel).await,
        Ok(Err(error)) => Ok(Frame::Error(error.to_string())),
        Err(_) => Ok(Frame::Error(format!(
            "port {port} of the pod does not answer"
        ))),
    }
}

/// Where a program may listen that is reached from inside its pod alone.
const LOOPBACKS: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::LOCALHOST),
    IpAddr::V6(Ipv6Addr::LOCALHOST),
];

/// Connects to a port of the pod as seen from inside it: on either loopback address first, then on
/// the pod's own.
async fn dial_pod(view: &PodView, port: u16) -> Result<TcpStream, ForwardError> {
    let place = view.place.read().clone();
    if let Some(netns) = place.netns {
        let dialled = tokio::task::spawn_blocking(move || dial_inside(&netns, port)).await;
        if let Ok(Ok(stream)) = dialled {
            return Ok(TcpStream::from_std(stream)?);
        }
    }
    if place.host {
        for address in LOOPBACKS {
            if let Ok(stream) = TcpStream::connect((address, port)).await {
                return Ok(stream);
            }
        }
    }
    let ip = place.ips.first().ok_or(ForwardError::NoAddress)?;
    let address = SocketAddr::new(*ip, port);
    TcpStream::connect(address)
        .await
        .map_err(|error| ForwardError::Connect { address, error })
}

/// Dials from a thread that has entered the pod's network namespace and ends right after: no other
/// work may run in it.
fn dial_inside(netns: &std::path::Path, port: u16) -> io::Result<std::net::TcpStream> {
    let netns = std::fs::File::open(netns)?;
    let thread = std::thread::Builder::new().name("forward".to_owned());
    let dialled = thread.spawn(move || -> io::Result<std::net::TcpStream> {
        use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
        use std::os::fd::AsFd;
        move_into_link_name_space(netns.as_fd(), Some(LinkNameSpaceType::Network))?;
        let stream = dial_loopback(port)?;
        stream.set_nonblocking(true)?;
        Ok(stream)
    })?;
    dialled
        .join()
        .unwrap_or_else(|_| Err(io::Error::other("the dialling thread panicked")))
}

/// Connects to whichever loopback address a program listens on.
fn dial_loopback(port: u16) -> io::Result<std::net::TcpStream> {
    let mut refusal = io::Error::from(io::ErrorKind::ConnectionRefused);
    for address in LOOPBACKS {
        let address = SocketAddr::new(address, port);
        match std::net::TcpStream::connect_timeout(&address, FORWARD_CONNECT_TIMEOUT) {
            Ok(stream) => return Ok(stream),
            Err(error) => refusal = error,
        }
    }
    Err(refusal)
}

/// Carries a connection, each way at its own pace. One that breaks on either side is reset on the
/// other: a mere end would look as if everything had been said.
async fn carry_bytes(mut stream: TcpStream, tunnel: &mut Tunnel) -> Result<Frame, Gone> {
    let ended = carry_stream(&mut stream, tunnel).await;
    if ended.is_err() {
        // A socket that the pod has closed already cannot be reset, nor need it be.
        let _ = stream.set_zero_linger();
    }
    ended
}

async fn carry_stream(
    stream: impl AsyncRead + AsyncWrite,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    let Tunnel { up, down } = tunnel;
    let (mut read, mut write) = tokio::io::split(stream);
    let outward = async {
        let mut buffer = vec![0; LOG_CHUNK_BYTES];
        loop {
            match read.read(&mut buffer).await {
                Ok(0) => return Ok(Frame::ExitCode(0)),
                Ok(count) => {
                    let bytes = Bytes::copy_from_slice(&buffer[..count]);
                    send(up, Frame::Stdout(bytes)).await?;
                }
                Err(error) => {
                    return Ok(Frame::Error(format!("the pod's end broke off: {error}")));
                }
            }
        }
    };
    let inward = async {
        while let Ok(Some(frame)) = down.message().await {
            // A pod that takes no more may still have something to say, or an error: reading finds
            // either.
            let _ = match frame.frame {
                Some(Frame::Stdin(bytes)) => write.write_all(&bytes).await,
                Some(Frame::StdinClosed(true)) => write.shutdown().await,
                _ => Ok(()),
            };
        }
        Gone
    };
    tokio::select! {
        last = outward => last,
        gone = inward => Err(gone),
        () = up.closed() => Err(Gone),
    }
}

#[cfg(test)]
mod tests;
