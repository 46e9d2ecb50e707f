//! How a primary reaches a secondary. It connects to the agent's port, and names the volume in
//! plain text. The agent passes the socket on, so the connection outlives it. Then come mTLS with
//! node certificates, a greeting and its answer in JSON, and NBD.

use crate::bitmap::Bitmap;
use crate::control::{Keys, Orders};
use crate::limits::PREAMBLE_TIMEOUT;
use crate::wire::read_bytes;
use pontoon_identity::internal::{NODE_PROTOCOL, node_client};
use pontoon_identity::tls::{self, ClientCertificate};
use pontoon_identity::{Credentials, Identity, Presented, Roots};
use pontoon_replication::internal::{Admission, Hello, Incarnation, Node, Refusal};
use pontoon_world::World;
use rustls_pki_types::CertificateDer;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::io::{self, Error};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

/// No TLS record and no HTTP request begins with it.
pub const PREAMBLE_FIRST_BYTE: u8 = 0xB1;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Greeting {
    /// The preamble is not authenticated.
    pub(crate) volume: String,
    pub(crate) bytes: u64,
    pub(crate) hello: Hello,
    /// Whether the caller knows [`Welcome::Full`].
    #[serde(default)]
    pub(crate) takes_tickets: bool,
    /// The bitmap that [`Hello::former`] tells of.
    pub(crate) bitmap: Option<Bitmap>,
    /// With this, it is no new admission: the caller repeats its unanswered requests.
    pub(crate) resumes: Option<Resumption>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Resumption {
    pub(crate) ticket: Ticket,
    /// An attempt that arrives late must not replace a later one.
    pub(crate) attempt: u64,
}

/// Names one admission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    pub(crate) incarnation: Incarnation,
    /// How many faults the process has had.
    pub(crate) faults: u64,
    pub(crate) admissions: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Welcome {
    Full {
        admission: Admission,
        ticket: Ticket,
        /// The union of both bitmaps, if the admission rests on them.
        bitmap: Option<Bitmap>,
    },
    /// The form of 0.3.0, whose processes run until their machine restarts.
    Plain(Admission),
}

pub(crate) type Outgoing = client::TlsStream<TcpStream>;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Rejection {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("its image is smaller than the volume")]
    TooSmall,
    #[error("its image is still in use")]
    InUse,
    #[error("{0}")]
    Fault(String),
    #[error("it has restarted, or has had a fault")]
    NotResumed,
}

impl Greeting {
    pub(crate) async fn ask(
        &self,
        stream: &mut Outgoing,
    ) -> io::Result<Result<Welcome, Rejection>> {
        send(stream, self).await?;
        receive(stream).await
    }
}

impl Ticket {
    /// Whether the replica still has every write that it has answered with an earlier ticket.
    pub(crate) fn continues(self, earlier: Self) -> bool {
        (self.incarnation, self.faults) == (earlier.incarnation, earlier.faults)
    }
}

/// Reads the preamble and nothing more, and gives the name of the volume. Anybody can send any name.
///
/// # Errors
/// It is malformed, or does not come in time.
pub async fn read_preamble(stream: &mut TcpStream) -> io::Result<String> {
    let reading = async {
        let [first, length] = stream.read_u16().await?.to_be_bytes();
        if first != PREAMBLE_FIRST_BYTE {
            return Err(io::ErrorKind::InvalidData.into());
        }
        String::from_utf8(read_bytes(stream, length.into()).await?.into()).map_err(Error::other)
    };
    tokio::time::timeout(PREAMBLE_TIMEOUT, reading).await?
}

/// `patience` is for TCP's handshake alone.
pub(crate) async fn connect(
    orders: &Orders,
    node: &str,
    patience: Duration,
) -> io::Result<Outgoing> {
    let address = orders.addresses.get(node);
    let address = address.ok_or_else(|| Error::other("its address is not known"))?;
    let length = u8::try_from(orders.volume.len()).map_err(Error::other)?;
    let mut stream = tokio::time::timeout(patience, TcpStream::connect(address)).await??;
    stream.set_nodelay(true)?;
    let preamble = [&[PREAMBLE_FIRST_BYTE, length], orders.volume.as_bytes()];
    stream.write_all(&preamble.concat()).await?;
    let config = node_client(&identity(&orders.keys)?, node).map_err(Error::other)?;
    TlsConnector::from(config)
        .connect(address.ip().into(), stream)
        .await
}

/// Gives the name of the calling node too.
pub(crate) async fn accept(
    keys: &Keys,
    stream: std::net::TcpStream,
) -> io::Result<(Node, server::TlsStream<TcpStream>)> {
    stream.set_nonblocking(true)?;
    stream.set_nodelay(true)?;
    let acceptor = TlsAcceptor::from(identity(keys)?.handshake().config);
    let stream = acceptor.accept(TcpStream::from_std(stream)?).await?;
    let certificate = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(<[_]>::first);
    let node = certificate.and_then(|it| Identity::of_certificate(it).ok()?.node());
    Ok((
        node.ok_or(io::ErrorKind::PermissionDenied)?.to_string(),
        stream,
    ))
}

fn identity(keys: &Keys) -> io::Result<tls::Server> {
    let (certificate, key) = (keys.certificate_pem.clone(), keys.key_pem.clone());
    let credentials = Credentials::from_pem("the node", certificate, key).map_err(Error::other)?;
    let authorities = Vec::from_iter(keys.authorities.iter().cloned().map(CertificateDer::from));
    tls::server(
        Presented::new(&credentials).map_err(Error::other)?,
        &Roots::new(&authorities).map_err(Error::other)?,
        ClientCertificate::Required,
        &[NODE_PROTOCOL],
        &World::real(),
    )
    .map_err(Error::other)
}

pub(crate) async fn send(
    to: &mut (impl AsyncWrite + Unpin),
    message: &impl Serialize,
) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    let length = u16::try_from(json.len()).map_err(Error::other)?;
    to.write_all(&[&length.to_be_bytes(), &*json].concat())
        .await?;
    to.flush().await
}

pub(crate) async fn receive<T: DeserializeOwned>(
    from: &mut (impl AsyncRead + Unpin),
) -> io::Result<T> {
    let length = from.read_u16().await?;
    Ok(serde_json::from_slice(
        &read_bytes(from, length.into()).await?,
    )?)
}
