//! Passes a server's release and order to the machine's updater, which trusts neither.

use super::{Frame, Gone, Tunnel, send};
use pontoon_release::internal::{Mailbox, Order};
use pontoon_wire::internal::node::v1::UpdaterTunnel;
use std::io::{self, Write as _};
use std::path::Path;
use tokio::task::spawn_blocking;

pub(super) async fn serve(
    directory: Option<&Path>,
    request: UpdaterTunnel,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    let status = match directory {
        Some(directory) => pass_on(Mailbox::new(directory), request, tunnel).await,
        None => Ok(b"null".to_vec()),
    };
    let answer = match status {
        Ok(status) => Frame::Stdout(status.into()),
        Err(error) => Frame::Stderr(error.to_string().into()),
    };
    send(&tunnel.up, answer).await?;
    Ok(Frame::ExitCode(0))
}

async fn pass_on(
    mailbox: Mailbox,
    request: UpdaterTunnel,
    tunnel: &mut Tunnel,
) -> io::Result<Vec<u8>> {
    if request.has_release {
        receive(mailbox.clone(), tunnel).await?;
    }
    spawn_blocking(move || -> io::Result<Vec<u8>> {
        if !request.order.is_empty() {
            mailbox.order(&serde_json::from_slice::<Order>(&request.order)?)?;
        }
        Ok(serde_json::to_vec(&mailbox.status()?)?)
    })
    .await?
}

async fn receive(mailbox: Mailbox, tunnel: &mut Tunnel) -> io::Result<()> {
    let mut upload = spawn_blocking(move || mailbox.upload()).await??;
    loop {
        let message = tunnel.down.message().await.map_err(io::Error::other)?;
        match message.and_then(|it| it.frame) {
            Some(Frame::Stdin(piece)) => {
                upload =
                    spawn_blocking(move || upload.write_all(&piece).map(|()| upload)).await??;
            }
            Some(Frame::StdinClosed(_)) => return spawn_blocking(move || upload.commit()).await?,
            _ => return Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}
