//! One connection to the API's port. It is a stranger's until a certificate or a token names a user,
//! and counts for that user's team from then on.

use super::{Gates, Holder, Place, Ticket};
use crate::authenticate::Identity;
use crate::error::VerbError;
use crate::gates::Take as _;
use crate::limits::STRANGER_IDLE;
use crate::metrics::refused;
use crate::server::ApiServer;
use http::{Extensions, HeaderMap};
use parking_lot::Mutex;
use pontoon_identity::strangers::Stranger;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

/// See the module. Each request of the connection has it in its extensions.
pub(crate) struct Visitor {
    address: IpAddr,
    stranger: Mutex<Option<Stranger>>,
    place: OnceLock<Place>,
    asked: Notify,
}

impl Visitor {
    /// The future ends when the connection must be closed: it is still a stranger's, and it is idle
    /// or another needs its room.
    pub(crate) fn arrive(
        gates: &Gates,
        address: IpAddr,
    ) -> (Arc<Self>, impl Future<Output = ()> + use<>) {
        let (stranger, evicted) = gates.strangers.enter(address);
        let visitor = Arc::new(Self {
            address,
            stranger: Mutex::new(Some(stranger)),
            place: OnceLock::new(),
            asked: Notify::new(),
        });
        let watched = visitor.clone();
        let dismissed = async move {
            let idle = async {
                while tokio::time::timeout(STRANGER_IDLE, watched.asked.notified())
                    .await
                    .is_ok()
                {}
            };
            tokio::select! {
                () = evicted => refused("strangers"),
                () = idle => {}
            }
            if watched.is_known() {
                std::future::pending::<()>().await;
            }
        };
        (visitor, dismissed)
    }

    /// Notes that a request has come.
    pub(crate) fn asks(&self) {
        if !self.is_known() {
            self.asked.notify_one();
        }
    }

    /// Counts the connection for this user, unless it counts for one already.
    ///
    /// # Errors
    /// 429 when the team has its share of connections.
    pub(crate) fn recognize(&self, gates: &Gates, identity: &Identity) -> Result<(), VerbError> {
        if !self.is_known() {
            // Of two requests at once, one place is kept.
            let _ = self
                .place
                .set(gates.connections.take(Holder::of(identity))?);
            *self.stranger.lock() = None;
        }
        Ok(())
    }

    /// Whom the request of these extensions counts for, if it has no credentials.
    pub(crate) fn holder(extensions: &Extensions) -> Holder {
        Holder::stranger(extensions.get::<Arc<Self>>().map(|visitor| visitor.address))
    }

    fn is_known(&self) -> bool {
        self.place.get().is_some()
    }
}

impl ApiServer {
    /// [`ApiServer::sender`] of a request that has come over a connection. A stranger's token is
    /// checked on the strangers' seats, because false ones cost as much as true ones.
    ///
    /// # Errors
    /// As that, and 429 when the sender's team has its share of connections.
    pub(crate) async fn identify(
        &self,
        extensions: &Extensions,
        headers: &mut HeaderMap,
    ) -> Result<Option<Identity>, VerbError> {
        let visitor = extensions.get::<Arc<Visitor>>();
        let Some(visitor) = visitor.filter(|visitor| !visitor.is_known()) else {
            return self.sender(extensions.get(), headers).await;
        };
        let ticket = Ticket::of_stranger(&self.gates, Visitor::holder(extensions));
        let identity = ticket
            .run(Box::pin(self.sender(extensions.get(), headers)))
            .await?;
        if let Some(identity) = &identity {
            visitor.recognize(&self.gates, identity)?;
        }
        Ok(identity)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::authenticate::account;
    use crate::limits::STRANGER_CONNECTIONS;
    use pontoon_world::World;
    use tokio::time::{Instant, timeout};

    #[tokio::test(start_paused = true)]
    async fn strangers_go_when_they_are_idle_or_too_many_and_users_stay() {
        let (gates, address) = (Gates::new(World::real()), [192, 0, 2, 1].into());
        let (user, stays) = Visitor::arrive(&gates, address);
        user.recognize(&gates, &account("a", "x")).unwrap();
        let mut all: Vec<_> = (0..=STRANGER_CONNECTIONS)
            .map(|_| Visitor::arrive(&gates, address))
            .collect();
        let began = Instant::now();
        all.remove(0).1.await;
        assert!(began.elapsed().is_zero());
        all.remove(0).1.await;
        assert_eq!(began.elapsed(), STRANGER_IDLE);
        assert!(timeout(9 * STRANGER_IDLE, stays).await.is_err());
    }
}
