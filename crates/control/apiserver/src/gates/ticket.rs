//! One request on its way through seats and budgets.

use super::levels::{self, Limit, Schema};
use super::seats::{Flow, Lane, Turn};
use super::{Gates, Holder, Place, full, too_many};
use crate::authenticate::Identity;
use crate::error::VerbError;
use crate::gates::Take as _;
use crate::limits::{BODY_TIMEOUT, SMALL_BODY_BYTES, SMALL_DECODED_BYTES, UNDER_WAY};
use crate::server::ApiServer;
use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, HeaderName};
use hyper::body::{Body as _, Frame, SizeHint};
use parking_lot::Mutex;
use pontoon_objects::rbac::Request;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::OwnedSemaphorePermit;

/// Where Kubernetes tells a client how its request was classified.
static UIDS: [HeaderName; 2] = [
    HeaderName::from_static("x-kubernetes-pf-flowschema-uid"),
    HeaderName::from_static("x-kubernetes-pf-prioritylevel-uid"),
];

/// A clone is the same ticket. What it has taken is given back with the last one.
#[derive(Clone)]
pub(crate) struct Ticket(Arc<Inner>);

struct Inner {
    gates: Arc<Gates>,
    holder: Holder,
    flow: Flow,
    schema: Option<Arc<Schema>>,
    is_large: AtomicBool,
    body: Mutex<Option<OwnedSemaphorePermit>>,
    /// Of the team's budget, and of the server's.
    decoded: Mutex<[Option<OwnedSemaphorePermit>; 2]>,
}

impl Ticket {
    pub(crate) fn new(server: &ApiServer, identity: &Identity, request: &Request<'_>) -> Self {
        let schema = levels::classify(&server.verbs.replica.view(), identity, request);
        let holder = Holder::of(identity);
        Self::with(
            &server.gates,
            holder,
            schema.flow(holder, request),
            Some(schema),
        )
    }

    /// For somebody whose credentials are not checked yet, or who has none.
    pub(crate) fn of_stranger(gates: &Arc<Gates>, holder: Holder) -> Self {
        Self::with(gates, holder, Flow::STRANGERS, None)
    }

    fn with(gates: &Arc<Gates>, holder: Holder, flow: Flow, schema: Option<Arc<Schema>>) -> Self {
        Self(Arc::new(Inner {
            gates: gates.clone(),
            holder,
            flow,
            schema,
            is_large: AtomicBool::new(false),
            body: Mutex::default(),
            decoded: Mutex::default(),
        }))
    }

    pub(crate) fn holder(&self) -> Holder {
        self.0.holder
    }

    /// Asks the priority level. The result is kept until the answer begins.
    ///
    /// # Errors
    /// 429 when the flow has as many requests as its level allows.
    pub(crate) fn admit(&self) -> Result<Option<Place>, VerbError> {
        let Inner { gates, flow, .. } = &*self.0;
        let Some(schema) = &self.0.schema else {
            return Ok(None);
        };
        let admitted = match schema.limit {
            Limit::None => Some(None),
            Limit::Queued(most) => (gates.seats.queued(*flow) < most).then_some(None),
            Limit::Open(most) => gates.rejecting.count_up_to(flow.level, most).map(Some),
        };
        admitted.ok_or_else(|| {
            let level = &schema.level;
            too_many(
                "level",
                format!(
                    "the priority level {level:?} has too many requests, please try again later"
                ),
            )
        })
    }

    /// Does `work` on the seats of the request's flow. `work` must not run another ticket.
    pub(crate) async fn run<F: Future + Unpin>(&self, mut work: F) -> F::Output {
        let Inner { gates, flow, .. } = &*self.0;
        let mut turn = Turn::new(&gates.seats, *flow, Lane::Requests(self.0.holder.user));
        let mut seated = std::future::poll_fn(move |context| {
            turn.poll(context, self.0.is_large.load(Relaxed), |context| {
                Pin::new(&mut work).poll(context)
            })
        });
        if let Some(_under_way) = gates.seats.begin(*flow).await
            && let Ok(done) = tokio::time::timeout(UNDER_WAY, &mut seated).await
        {
            return done;
        }
        seated.await
    }

    /// Waits until the team may have so many more bytes of bodies. An earlier body is over.
    ///
    /// # Errors
    /// 429 when many wait already, or the wait is long.
    pub(crate) async fn expect_body(&self, bytes: usize) -> Result<(), VerbError> {
        let Inner { gates, holder, .. } = &*self.0;
        drop(self.take_body());
        if holder.is_administrator() {
            return Ok(());
        }
        let mut permit = gates.bodies.try_take(holder.team, bytes);
        if permit.is_none() {
            // HTTP/2 lets the client send a megabyte meanwhile.
            let _waiting = gates.waiting_bodies.take(*holder)?;
            let taken = tokio::time::timeout(BODY_TIMEOUT, gates.bodies.take(holder.team, bytes));
            permit = taken.await.map_err(|_| full("bodies"))?;
        }
        *self.0.body.lock() = permit;
        Ok(())
    }

    /// As [`Ticket::expect_body`], for the only body of a request. Administrators wait too: no stream
    /// keeps their budget.
    pub(crate) async fn expect_whole_body(&self, bytes: usize) -> Result<(), VerbError> {
        self.expect_body(bytes).await?;
        if let Some(memory) = self.0.gates.memory.get()
            && self.0.holder.is_administrator()
        {
            let permit = memory.take_body(bytes).await;
            *self.0.body.lock() = permit;
        }
        Ok(())
    }

    /// What [`Ticket::expect_body`] took, for whoever keeps the body longer or shorter than the
    /// request lasts.
    pub(crate) fn take_body(&self) -> Option<OwnedSemaphorePermit> {
        self.0.body.lock().take()
    }

    /// Before a body is decoded into so much memory. If that is much, it waits for the budgets of team
    /// and server, and the rest of the request leaves the runtime's workers.
    ///
    /// # Errors
    /// 413 when it is too much for the server.
    pub(crate) async fn expect_decoded(&self, bytes: usize) -> Result<(), VerbError> {
        let Inner { gates, holder, .. } = &*self.0;
        if bytes <= SMALL_DECODED_BYTES {
            return Ok(());
        }
        *self.0.decoded.lock() = [None, None];
        let of_team = match holder.is_administrator() {
            true => None,
            false => gates.decoded.take(holder.team, bytes).await,
        };
        let of_server = match gates.memory.get() {
            Some(memory) => memory.take_decoded(bytes).await?,
            None => None,
        };
        *self.0.decoded.lock() = [of_team, of_server];
        self.0.is_large.store(true, Relaxed);
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Says which schema and level the request had.
    pub(crate) fn label(&self, headers: &mut HeaderMap) {
        let uids = self.0.schema.iter().flat_map(|schema| &schema.uids);
        for (name, uid) in UIDS.iter().zip(uids) {
            if let Some(uid) = uid {
                headers.insert(name, uid.clone());
            }
        }
    }

    /// The body of the answer, made on the seats of the flow. It keeps `place` until its end.
    pub(crate) fn answer(&self, body: Body, place: Option<Place>) -> Body {
        let Inner { gates, holder, .. } = &*self.0;
        let is_small = body
            .size_hint()
            .upper()
            .is_some_and(|bytes| bytes <= SMALL_BODY_BYTES as u64);
        if place.is_none() && (is_small || holder.is_administrator()) {
            return body;
        }
        let turn = Turn::new(&gates.seats, self.0.flow, Lane::Answers(holder.user));
        Body::new(SeatedBody {
            body,
            turn,
            _place: place,
        })
    }
}

struct SeatedBody {
    body: Body,
    turn: Turn,
    _place: Option<Place>,
}

impl hyper::body::Body for SeatedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, turn, .. } = self.get_mut();
        turn.poll(context, false, |context| Pin::new(body).poll_frame(context))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Does long work while another thread takes over the tasks of this one.
pub(crate) fn aside<T>(work: impl FnOnce() -> T) -> T {
    if Handle::try_current()
        .is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
    {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

/// About the memory that JSON takes as a value: a node of a B-tree for each map, and a value for
/// each item.
pub(crate) fn memory_of_json(json: &[u8]) -> usize {
    let weight = |byte: &u8| match byte {
        b'{' => 640,
        b',' => 64,
        _ => 1,
    };
    json.iter().map(weight).sum()
}
