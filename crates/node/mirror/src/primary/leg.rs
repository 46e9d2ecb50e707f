//! Answers the kernel's requests to one NBD device. A write or flush succeeds or waits: md would
//! ignore the failure of a flush.

use super::{Term, TermError};
use crate::relay;
use crate::wire::{Answer, Request};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::OptionFuture;
use std::io;
use std::os::unix::net::UnixStream;

pub(super) async fn serve(
    term: &Term<'_>,
    leg: usize,
    socket: UnixStream,
) -> Result<(), TermError> {
    socket.set_nonblocking(true)?;
    let socket = tokio::net::UnixStream::from_std(socket)?;
    let begin = |request| match request {
        Request::Read { offset, .. } => Ok(read(term, request, offset).boxed_local()),
        Request::Write { offset, data, .. } if term.state.borrow().intent.is_bitmap(offset) => {
            Ok(write_bitmap(term, leg, &data).boxed_local())
        }
        _ => Ok(write(term, leg, request)?.boxed_local()),
    };
    Ok(relay::serve(socket, begin).await?)
}

/// md reads from a leg to repair a sector that the local disk cannot read. Any replica that is in
/// sync will do: md reads its repair back through each leg, and fails one that does not answer.
fn read(term: &Term<'_>, request: Request, offset: u64) -> impl Future<Output = Answer> + use<> {
    let state = term.state.borrow();
    // The kernel searches a new device for partitions, and md reads its bitmap behind the volume.
    let is_blank = term.array.get().is_none() || offset >= state.bytes;
    let zeros = is_blank.then(|| Bytes::from(vec![0; request.answer_bytes()]));
    let link = state.synced_link().filter(|_| !is_blank);
    let call = link.map(|it| it.call(request));
    async {
        match call {
            Some(call) => call.await,
            None => zeros,
        }
    }
}

/// md writes to the new regions when this is answered. A replica gets their writes after the bitmap.
fn write_bitmap<'a>(
    term: &'a Term<'a>,
    leg: usize,
    bits: &[u8],
) -> impl Future<Output = Answer> + use<'a> {
    let mut state = term.state.borrow_mut();
    state.intent.read_bitmap(leg, bits);
    term.publish_bitmap(&mut state);
    let stored = term.context.disk.run(|it| it.require_health());
    async move {
        term.or_end(stored.await).await;
        Some(Bytes::new())
    }
}

fn write(
    term: &Term<'_>,
    leg: usize,
    request: Request,
) -> io::Result<impl Future<Output = Answer>> {
    let (array, promises_durability) = (term.array()?, request.promises_durability());
    // Every leg gets every request, so one of them answers for the local disk.
    let local = (promises_durability && leg == 0).then(|| {
        let (request, is_direct) = (request.clone(), array.is_direct);
        term.context
            .disk
            .run(move |it| it.repeat(&request, is_direct))
    });
    let mut state = term.state.borrow_mut();
    state.writes += 1;
    state.is_pristine = false;
    let written = match &request {
        Request::Write { offset, data, .. } => Some(*offset..offset + data.len() as u64),
        _ => None,
    };
    if let Some(bytes) = &written {
        state.peers[leg].mark(bytes.clone());
        state.intent.mark(leg, bytes.clone());
        term.publish_bitmap(&mut state);
    }
    let link = state.peers[leg].link.as_ref();
    let remote = OptionFuture::from(link.map(|it| it.call(request)));
    Ok(async move {
        if remote.await.flatten().is_none() {
            if let (Some(bytes), Some(repair)) =
                (written, &mut term.state.borrow_mut().peers[leg].repair)
            {
                repair.remaining.mark(bytes);
            }
            term.excused(leg).await;
        }
        if let Some(local) = local {
            term.or_end(local.await).await;
            term.or_end(array.check_members()).await;
        }
        Some(Bytes::new())
    })
}
