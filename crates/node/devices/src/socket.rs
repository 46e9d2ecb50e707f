//! `kubelet.sock`, where plugins register.

use crate::Devices;
use crate::limits::{CALL_TIMEOUT, CONNECTIONS_COUNT, DIAL_PAUSE, FRAME_BYTES};
use crate::proto::registration_server::{Registration, RegistrationServer};
use crate::proto::{Empty, Offer};
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use std::convert::Infallible;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tonic::{Request, Response, Status};

const SOCKET: &str = "kubelet.sock";

// Of HTTP/2: RFC 9113, sections 3.4 and 6.
const PREFACE_BYTES: usize = 24;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// POST, http, the path, the authority and the content type, without indexing (RFC 7541).
const REGISTER: &[u8] =
    b"\x83\x86\x04\x1e/v1beta1.Registration/Register\x01\x09localhost\x0f\x10\x10application/grpc";

struct Registrar {
    devices: Arc<Devices>,
    directory: PathBuf,
}

#[tonic::async_trait]
impl Registration for Registrar {
    async fn register(&self, request: Request<Offer>) -> Result<Response<Empty>, Status> {
        let offer = request.into_inner();
        if offer.version != "v1beta1" {
            return Err(Status::invalid_argument("version must be v1beta1"));
        }
        if offer.endpoint.contains('/') || ["", ".", "..", SOCKET].contains(&&*offer.endpoint) {
            return Err(Status::invalid_argument(
                "endpoint must be the name of the plugin's socket beside kubelet.sock",
            ));
        }
        self.devices
            .register(&offer.resource, self.directory.join(offer.endpoint))?;
        Ok(Response::new(Empty {}))
    }
}

impl Devices {
    /// Takes registrations in `directory`. It removes the sockets there first, which tells the
    /// plugins of an earlier agent to register again.
    ///
    /// # Errors
    /// When the socket cannot be made, or another program serves it.
    pub async fn serve(self: Arc<Self>, directory: PathBuf) -> io::Result<Infallible> {
        let path = directory.join(SOCKET);
        if UnixStream::connect(&path).await.is_ok() {
            return Err(io::Error::other("a kubelet or another agent serves it"));
        }
        fs::create_dir_all(&directory)?;
        // A plugin can give containers any file of the node.
        fs::set_permissions(&directory, fs::Permissions::from_mode(0o750))?;
        for entry in fs::read_dir(&directory)?.flatten().collect::<Vec<_>>() {
            if entry.file_type().is_ok_and(|kind| kind.is_socket()) {
                // Its plugin may have removed it meanwhile.
                let _ = fs::remove_file(entry.path());
            }
        }
        let listener = UnixListener::bind(path)?;
        let service = RegistrationServer::new(Registrar {
            devices: self,
            directory,
        });
        let mut connections = JoinSet::new();
        loop {
            if connections.len() >= CONNECTIONS_COUNT {
                connections.join_next().await;
            }
            let Ok((stream, _)) = listener.accept().await else {
                tokio::time::sleep(DIAL_PAUSE).await;
                continue;
            };
            connections.spawn(tokio::time::timeout(
                CALL_TIMEOUT,
                answer(stream, service.clone()),
            ));
        }
    }
}

async fn answer(stream: UnixStream, service: RegistrationServer<Registrar>) {
    let (from_plugin, to_plugin) = stream.into_split();
    let (mended, requests) = tokio::io::duplex(FRAME_BYTES);
    let io = TokioIo::new(tokio::io::join(requests, to_plugin));
    let serve = http2::Builder::new(TokioExecutor::new())
        .serve_connection(io, TowerToHyperService::new(service));
    // Both end with an error when the plugin hangs up.
    let _ = tokio::join!(serve, replace_headers(from_plugin, mended));
}

/// Many gRPC clients send the path of a socket as `:authority`, and hyper refuses such a request.
/// This socket has one method and needs no metadata, so every request gets the same headers.
async fn replace_headers(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut buffer = vec![0; FRAME_BYTES];
    from.read_exact(&mut buffer[..PREFACE_BYTES]).await?;
    to.write_all(&buffer[..PREFACE_BYTES]).await?;
    loop {
        let mut head = [0; 9];
        from.read_exact(&mut head).await?;
        let [high, middle, low, kind, flags, ..] = head;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        let payload = buffer.get_mut(..length).ok_or(io::ErrorKind::InvalidData)?;
        from.read_exact(payload).await?;
        let payload = match kind {
            CONTINUATION => continue,
            HEADERS => {
                let flags = (flags & END_STREAM) | END_HEADERS;
                head[..5].copy_from_slice(&[0, 0, REGISTER.len() as u8, HEADERS, flags]);
                REGISTER
            }
            _ => &*payload,
        };
        to.write_all(&head).await?;
        to.write_all(payload).await?;
    }
}
