//! Upgrades and reboots of the cluster's machines.

use crate::{Client, ClientError, failover::Call, sign_in::Signed};
use pontoon_wire::internal::pontoon::v1::{
    self as messages, maintenance_client::MaintenanceClient,
};

/// The calls of `pontoon.v1.Maintenance`.
#[derive(Clone, Copy)]
pub struct Maintenance<'a>(pub &'a Client);

macro_rules! calls {
    ($($(#[$doc:meta])* $call:ident $name:ident($request:ident) -> $answer:ident;)*) => {
        impl Maintenance<'_> {$(
            $(#[$doc])*
            pub async fn $name(self, request: messages::$request) -> Result<messages::$answer, ClientError> {
                let send = |connection: Signed, request| async move {
                    MaintenanceClient::new(connection).$name(request).await
                };
                Box::pin(self.0.call(Call::$call, request, send)).await
            }
        )*}
    };
}

calls! {
    /// Stores a piece of a release on all servers.
    Write upload(ReleasePiece) -> ReleasePieceStored;
    /// Plans a run, and starts it unless it has obstacles or is a dry run.
    Write start(StartMaintenanceRequest) -> MaintenancePlan;
    /// Resumes, cancels, undoes or finishes a run.
    Write control(ControlMaintenanceRequest) -> MaintenanceRun;
    /// The last run of a kind.
    Read get(GetMaintenanceRequest) -> MaintenanceRun;
}
