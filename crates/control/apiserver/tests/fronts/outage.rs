//! A refusal names an outage by its code, whatever the store's words are.

use crate::exchange::{create, said};
use crate::suite::front::{Collection, Front as _};
use crate::suite::{admin, grpc::Grpc, parts, rest::Rest, server_on};
use pontoon_api::Revision;
use pontoon_apiserver::{ApiServer, LocalServer, Parts};
use pontoon_state::apply::History;
use pontoon_state::feed::{Watch, WatchEnd};
use pontoon_state::replica::MemberStatus;
use pontoon_state::{Command, Leadership, Outcome, ProposeError, ReadError, Replica, Solo, View};
use pontoon_wire::internal::Outage;
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;
use tonic::Status;

struct RefusesWrites(Arc<Solo>, Option<Outage>);

#[tonic::async_trait]
impl Replica for RefusesWrites {
    async fn submit(&self, _: Command) -> Result<Outcome, ProposeError> {
        Err(ProposeError::Unavailable("reworded".into()))
    }
    async fn read(&self) -> Result<Arc<View>, ReadError> {
        self.0.read().await
    }
    fn view(&self) -> Arc<View> {
        self.0.view()
    }
    async fn reached(&self, revision: Revision) -> Option<Arc<View>> {
        self.0.reached(revision).await
    }
    fn watch(&self, after: Revision) -> Result<Watch, WatchEnd> {
        self.0.watch(after)
    }
    fn history(&self) -> Arc<dyn History> {
        self.0.history()
    }
    fn leadership(&self) -> Leadership {
        self.0.leadership()
    }
    async fn leadership_changed(&self, known: Leadership) -> Leadership {
        self.0.leadership_changed(known).await
    }
    fn members(&self) -> Vec<MemberStatus> {
        self.0.members()
    }
    fn applied_index(&self) -> u64 {
        self.0.applied_index()
    }
}

#[tonic::async_trait]
impl LocalServer for RefusesWrites {
    fn outage(&self) -> Option<Outage> {
        self.1
    }
    fn is_alone(&self) -> bool {
        false
    }
    fn condition(&self) -> wire::ServerCondition {
        unreachable!()
    }
    async fn conditions_of_others(&self) -> Vec<wire::ServerCondition> {
        unreachable!()
    }
    async fn held(&self) -> Result<Arc<View>, Status> {
        unreachable!()
    }
    async fn recover(&self, _: wire::RecoverRequest) -> Result<wire::RecoveryPlan, Status> {
        unreachable!()
    }
    fn meet(&self, _: wire::MeetRequest) -> wire::MeetResponse {
        unreachable!()
    }
    fn hear_of_epoch(&self, _: &str, _: Option<std::net::IpAddr>) {}
}

#[tokio::test]
async fn rest_grpc_and_the_exchange_give_the_cause() {
    let solo = Solo::new();
    server_on(solo.clone()).await;
    for (outage, causes) in [
        (None, Value::Null),
        (Some(Outage::NoQuorum), json!([{"reason": "NoQuorum"}])),
        (Some(Outage::DiskFull), json!([{"reason": "DiskFull"}])),
    ] {
        let store = Arc::new(RefusesWrites(solo.clone(), outage));
        let server = ApiServer::new(Parts {
            replica: store.clone(),
            ..parts(solo.clone())
        })
        .unwrap();
        server.recover_with(store);
        let (rest, mut grpc) = (
            Rest::new(server.clone(), admin()),
            Grpc::new(server, admin()),
        );
        let (maps, map) = (
            Collection::core("configmaps", "default"),
            json!({"metadata": {"name": "a"}}),
        );

        let answer = rest
            .post("/api/v1/namespaces/default/configmaps", &map)
            .await;
        assert_eq!(answer.headers("retry-after").is_empty(), outage.is_some());
        let single = grpc.create(&maps, "", "", &map, false).await.unwrap_err();
        let calls = tokio_stream::once(wire::Calls {
            calls: vec![create(1, "", "a")],
        });
        let mut answers = grpc.objects.exchange(calls).await.unwrap().into_inner();
        let wire::answer::Said::Failure(shared) = &said(&mut answers, 1).await[&1] else {
            panic!("it was written")
        };
        for status in [
            answer.json(),
            single.status,
            serde_json::from_slice(&shared.status).unwrap(),
        ] {
            assert_eq!(status["code"], 503);
            assert_eq!(status["details"]["causes"], causes);
            // By this, clients know that nothing was done.
            assert_eq!(status["details"]["retryAfterSeconds"], 1);
        }
        let missing = grpc.get(&maps, "a", "").await.unwrap_err();
        assert_eq!(missing.status["details"]["causes"], Value::Null);
    }
}
