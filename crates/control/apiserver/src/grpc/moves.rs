//! `pontoon.v1.VolumeMoves`.

use super::convert::caller;
use crate::server::ApiServer;
use pontoon_wire::pontoon::v1::volume_moves_server::VolumeMoves;
use pontoon_wire::pontoon::v1::{
    GetMoveRequest, StartMovesRequest, StartMovesResponse, VolumeMove,
};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(super) struct MovesFront(pub(super) Arc<ApiServer>);

impl MovesFront {
    async fn permit<T>(&self, request: Request<T>) -> Result<T, Status> {
        let identity = caller(&request)?.identity;
        let verbs = &self.0.verbs;
        verbs.permit_administration(&identity, "moves").await?;
        Ok(request.into_inner())
    }
}

#[tonic::async_trait]
impl VolumeMoves for MovesFront {
    async fn start(
        &self,
        request: Request<StartMovesRequest>,
    ) -> Result<Response<StartMovesResponse>, Status> {
        let order = self.permit(request).await?;
        let moves = self.0.nodes.start_moves(&order).await?;
        Ok(Response::new(StartMovesResponse { moves }))
    }

    async fn get(&self, request: Request<GetMoveRequest>) -> Result<Response<VolumeMove>, Status> {
        let asked = self.permit(request).await?;
        let nodes = &self.0.nodes;
        let found = nodes.await_move(&asked.name, asked.after_revision).await?;
        let gone = || Status::not_found("the move is gone: its node was uncordoned");
        found.map(Response::new).ok_or_else(gone)
    }
}
