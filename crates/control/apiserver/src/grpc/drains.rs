//! `pontoon.v1.Drains`.

use super::convert::caller;
use super::{Answer, Front};
use pontoon_node_service::internal::prefetch_for_drain;
use pontoon_wire::internal::pontoon::v1::drains_server::{Drains, DrainsServer};
use pontoon_wire::internal::pontoon::v1::{
    DrainProgress, DrainRequest, PrefetchRequest, PrefetchResponse,
};
use tonic::{Request, Response};

pub(super) fn service(front: Front) -> DrainsServer<Front> {
    DrainsServer::new(front)
}

#[tonic::async_trait]
impl Drains for Front {
    async fn drain(&self, request: Request<DrainRequest>) -> Answer<DrainProgress> {
        let caller = caller(&request)?;
        let work = Box::pin(self.verbs.drain(&caller, request.get_ref()));
        self.run(&caller, work).await.map(Response::new)
    }

    async fn prefetch(&self, request: Request<PrefetchRequest>) -> Answer<PrefetchResponse> {
        let asked = self.permitted(request, "moves").await?;
        let waiting = prefetch_for_drain(&self.server.nodes, asked).await?;
        Ok(Response::new(PrefetchResponse { waiting }))
    }
}
