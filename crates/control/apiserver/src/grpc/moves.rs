//! `pontoon.v1.VolumeMoves`.

use super::convert::caller;
use super::{Answer, Front};
use pontoon_wire::internal::pontoon::v1::volume_moves_server::VolumeMoves;
use pontoon_wire::internal::pontoon::v1::{
    GetMoveRequest, ReturnVolumesRequest, ReturnVolumesResponse, StartMovesRequest,
    StartMovesResponse, VolumeMove,
};
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl VolumeMoves for Front {
    async fn start(&self, request: Request<StartMovesRequest>) -> Answer<StartMovesResponse> {
        let order = self.permitted(request, "moves").await?;
        let moves = self.server.nodes.start_moves(&order).await?;
        Ok(Response::new(StartMovesResponse { moves }))
    }

    async fn r#return(
        &self,
        request: Request<ReturnVolumesRequest>,
    ) -> Answer<ReturnVolumesResponse> {
        let caller = caller(&request)?;
        let work = Box::pin(self.verbs.return_volumes(&caller, request.get_ref()));
        Ok(Response::new(self.run(&caller, work).await?))
    }

    async fn get(&self, request: Request<GetMoveRequest>) -> Answer<VolumeMove> {
        let asked = self.permitted(request, "moves").await?;
        let nodes = &self.server.nodes;
        let found = nodes.await_move(&asked.name, asked.after_revision).await?;
        let gone = || Status::not_found("the move is gone: its node was uncordoned");
        found.map(Response::new).ok_or_else(gone)
    }
}
