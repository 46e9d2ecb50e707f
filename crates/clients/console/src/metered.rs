//! Stops reading a message that grows large, unless its tab may send one.

use crate::{limits, problem::Problem};
use std::cell::Cell;
use std::task::{Context, Poll, ready};
use std::{io, pin::Pin};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;

#[derive(Default)]
pub struct Meter {
    /// The reader of messages resets it after each one.
    pub bytes: Cell<usize>,
    /// Why reading has failed.
    pub refusal: Cell<Option<Problem>>,
}

pub struct Metered<'a, R> {
    reader: R,
    meter: &'a Meter,
    allow: &'a dyn Fn() -> Result<OwnedSemaphorePermit, Problem>,
    permit: Option<OwnedSemaphorePermit>,
}

impl<'a, R> Metered<'a, R> {
    /// `allow` is asked at the first large message.
    pub fn new(
        reader: R,
        meter: &'a Meter,
        allow: &'a dyn Fn() -> Result<OwnedSemaphorePermit, Problem>,
    ) -> Self {
        Self {
            reader,
            meter,
            allow,
            permit: None,
        }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for Metered<'_, R> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let (bytes, before) = (this.meter.bytes.get(), buffer.filled().len());
        if bytes > limits::SMALL_MESSAGE_BYTES && this.permit.is_none() {
            match (this.allow)() {
                Ok(permit) => this.permit = Some(permit),
                Err(problem) => {
                    this.meter.refusal.set(Some(problem));
                    return Poll::Ready(Err(io::ErrorKind::QuotaExceeded.into()));
                }
            }
        }
        ready!(Pin::new(&mut this.reader).poll_read(context, buffer))?;
        this.meter.bytes.set(bytes + buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt as _, copy, repeat, sink};

    #[tokio::test]
    async fn a_large_message_is_read_only_with_a_permit_that_the_socket_keeps() {
        let permits = Arc::new(tokio::sync::Semaphore::new(1));
        let allow = || {
            permits
                .clone()
                .try_acquire_owned()
                .map_err(|_| Problem::from("no"))
        };
        let meters = [Meter::default(), Meter::default()];
        let bytes = 2 * limits::SMALL_MESSAGE_BYTES;
        let mut first = Metered::new(repeat(0).take(bytes as u64), &meters[0], &allow);
        let mut second = Metered::new(repeat(0).take(bytes as u64), &meters[1], &allow);
        assert!(copy(&mut first, &mut sink()).await.is_ok());
        assert!(copy(&mut second, &mut sink()).await.is_err());
        assert!(meters[1].bytes.get() < bytes && meters[1].refusal.take().is_some());
    }
}
