//! Refuses a server of a cluster that a restore or a recovery has superseded (ADR 28).

use crate::http_proxy::Socket;
use crate::limits::CONNECT_TIMEOUT;
use pontoon_identity::{Epoch, EpochFile, Refusal};
use std::io;
use tokio_rustls::client::TlsStream;

/// What a transport remembers of epochs.
#[derive(Debug)]
pub(crate) struct Epochs {
    pub file: EpochFile,
    /// Whether a superseded server is shown the newer epoch. Enough nodes stop it that way.
    pub stops_servers: bool,
}

impl Epochs {
    /// Gives the connection back, unless its server is superseded.
    pub(crate) fn admit(&self, stream: TlsStream<Socket>) -> io::Result<TlsStream<Socket>> {
        let shown = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(<[_]>::first);
        let shown = shown.ok_or_else(|| io::Error::other("the server showed no certificate"))?;
        let newer = self.file.meet(shown).unwrap_or_else(|error| {
            // A full disk must not keep a node from the right cluster.
            tracing::error!(%error, "the cluster's epoch cannot be saved; after a restart older servers are not refused");
            None
        });
        let Some(newer) = newer else {
            return Ok(stream);
        };
        let detail = format!(
            "this server belongs to a cluster that was replaced: a restore or a recovery made cluster {} of it. To use the \
             old cluster nevertheless, remove {}",
            newer.cluster(),
            self.file.path().display()
        );
        if self.stops_servers {
            static TOLD: std::sync::Once = std::sync::Once::new();
            TOLD.call_once(|| {
                tracing::error!(
                    "this node belongs to the restored cluster {}, and refuses a server of an older one; its data is unchanged. If \
                     the restored cluster was only a copy, restart the machine and join with an empty --data-dir. A former node of \
                     the older cluster returns with its data: remove {} and restart the agent",
                    newer.cluster(),
                    self.file.path().display()
                );
            });
            tokio::spawn(tokio::time::timeout(CONNECT_TIMEOUT, show(stream, newer)));
        }
        let label = "superseded";
        Err(Refusal { label, detail }.into())
    }
}

/// Shows a server the newer epoch. A server of 0.1.0 ignores it.
async fn show(stream: TlsStream<Socket>, newer: Epoch) -> Option<()> {
    let (client, connection) = h2::client::handshake(stream).await.ok()?;
    let request = http::Request::get("https://pontoon/livez");
    let request = request.header(pontoon_wire::NEWER_EPOCH, newer.to_string());
    let exchange = async {
        let mut client = client.ready().await.ok()?;
        let (answer, _) = client.send_request(request.body(()).ok()?, true).ok()?;
        answer.await.ok().map(drop)
    };
    tokio::select! {
        answered = exchange => answered,
        _ = connection => None,
    }
}
