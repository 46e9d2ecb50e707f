//! The single calls of `Nodes`. Each is made once, and fails at once without a session.

use super::{Cluster, compat};
use pontoon_wire::internal::node::v1 as wire;
use tonic::Status;

macro_rules! calls {
    ($($method:ident($request:ident) -> $answer:ident;)*) => {
        impl Cluster {
            $(pub(crate) async fn $method(&self, request: wire::$request) -> Result<wire::$answer, Status> {
                // Boxed, because long-lived tasks hold this future.
                let answer = Box::pin(self.nodes()?.$method(request.clone())).await;
                compat::or_as_note(self, request, answer).await
            })*
        }
    };
}

impl Cluster {
    pub(crate) async fn get_spares(&self) -> Result<wire::SpareProgress, Status> {
        let answer = Box::pin(self.nodes()?.get_spares(wire::ShutdownRequest {})).await;
        Ok(answer?.into_inner())
    }

    pub(crate) async fn get_replaceable_pods(&self) -> Result<Vec<String>, Status> {
        let answer = Box::pin(self.nodes()?.get_replaceable_pods(wire::ShutdownRequest {})).await;
        Ok(answer?.into_inner().uids)
    }
}

calls! {
    compare_clocks(ClockReport) -> ServerTime;
    confirm_trust(TrustReport) -> Accepted;
    get_origins(OriginsRequest) -> PodOrigins;
    report_devices(DeviceReport) -> Accepted;
    report_paths(PathReport) -> Accepted;
    report_sleep(SleepReport) -> Accepted;
    review_access(AccessReview) -> AccessDecision;
}
