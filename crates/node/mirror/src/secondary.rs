//! Serves the connections of primaries.

use crate::digest::digests;
use crate::disk::Files;
use crate::limits::CONNECTIONS_COUNT;
use crate::node::Context;
use crate::relay;
use crate::shared::Session;
use crate::transport::{self, Greeting, Rejection, Welcome};
use crate::wire::{Answer, Request};
use bytes::Bytes;
use futures::future::{LocalBoxFuture, ready};
use futures::{FutureExt as _, StreamExt as _, stream};
use pontoon_replication::internal::Admission;
use std::io;
use std::net::TcpStream;
use std::time::Instant;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

pub(crate) async fn serve(context: &Context, mut connections: mpsc::Receiver<TcpStream>) {
    let connections = stream::poll_fn(|task| connections.poll_recv(task));
    // The primary reports why a connection has failed.
    let serve = |stream| Box::pin(connection(context, stream)).map(drop);
    connections
        .for_each_concurrent(CONNECTIONS_COUNT, serve)
        .await;
}

async fn connection(context: &Context, stream: TcpStream) -> io::Result<()> {
    let (session, stream) =
        timeout(context.timing.silence, Box::pin(admit(context, stream))).await??;
    // A primary that has lost power never closes its end.
    let superseded = async {
        while context.disk.shared.lock().obeys(session) {
            sleep(context.timing.silence).await;
        }
    };
    tokio::select! {
        ended = relay::serve(stream, |request| Ok(begin(context, session, request))) => ended,
        () = superseded => Ok(()),
    }
}

async fn admit(
    context: &Context,
    stream: TcpStream,
) -> io::Result<(Session, impl AsyncRead + AsyncWrite)> {
    let orders = context.orders();
    let (caller, mut stream) = transport::accept(&orders.keys, stream).await?;
    let greeting: Greeting = transport::receive(&mut stream).await?;
    if greeting.volume != orders.volume {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let confirmed = orders.is_confirmed.then_some(orders.config.epoch);
    let admitted = if let Some(asked) = greeting.resumes {
        let term = greeting.hello.position.term;
        let session = context.disk.shared.lock().resume(&caller, term, asked);
        let welcome = Welcome::Plain(Admission::InSync);
        session.map(|it| (it, welcome)).ok_or(Rejection::NotResumed)
    } else {
        let admit = move |files: &mut Files| files.admit(&caller, &greeting, confirmed);
        context.disk.run(admit).await?
    };
    let session = admitted.as_ref().ok().map(|it| it.0);
    let welcome = admitted.map(|it| it.1);
    transport::send(&mut stream, &welcome).await?;
    Ok((session.ok_or(io::ErrorKind::PermissionDenied)?, stream))
}

/// Each success renews the primary's lease, so each request is noted first.
fn begin(context: &Context, session: Session, request: Request) -> LocalBoxFuture<'static, Answer> {
    let disk = &context.disk;
    {
        let mut shared = disk.shared.lock();
        if !shared.obeys(session) {
            return ready(None).boxed_local();
        }
        shared.heard = Instant::now();
    }
    match request {
        Request::Ping => ready(Some(Bytes::new())).boxed_local(),
        Request::Digests { offset, length } => digests(disk.image.clone(), offset, length)
            .map(Result::ok)
            .boxed_local(),
        request => {
            let done = disk.run(move |it| it.obey(session, request));
            done.map(|answer| answer.ok()?).boxed_local()
        }
    }
}
