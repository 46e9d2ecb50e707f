//! A refusal names an outage by its code, whatever the store's words are. A failed read is an error.

use crate::exchange::{create, said};
use crate::suite::front::{Collection, Front as _, Query};
use crate::suite::grpc::channel;
use crate::suite::rest::{MAPS, Rest};
use crate::suite::{admin, grpc::Grpc, parts, server_on};
use futures::StreamExt as _;
use pontoon_api::Revision;
use pontoon_apiserver::{ApiServer, LocalServer, Parts};
use pontoon_state::apply::{History, PastError};
use pontoon_state::feed::{Watch, WatchEnd};
use pontoon_state::replica::MemberStatus;
use pontoon_state::{
    ChangeSet, Command, Key, Leadership, Object, Outcome, ProposeError, ReadError, Replica, Solo,
    View,
};
use pontoon_wire::internal::Outage;
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::timeout;
use tonic::Status;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

struct PanickingHistory;

impl History for PanickingHistory {
    fn changes_after(&self, _: Revision, _: usize) -> Result<Vec<Arc<ChangeSet>>, PastError> {
        panic!("unreadable")
    }
    fn list_at(
        &self,
        _: &str,
        _: Option<&str>,
        _: Option<&Key>,
        _: usize,
        _: Revision,
    ) -> Result<Vec<Arc<Object>>, PastError> {
        panic!("unreadable")
    }
    fn get_at(&self, _: &Key, _: Revision) -> Result<Option<Arc<Object>>, PastError> {
        panic!("unreadable")
    }
}

/// While the flag is set, it is cut off and refuses reads too.
struct RefusesWrites(Arc<Solo>, Option<Outage>, AtomicBool);

#[tonic::async_trait]
impl Replica for RefusesWrites {
    async fn submit(&self, _: Command) -> Result<Outcome, ProposeError> {
        Err(ProposeError::Unavailable("reworded".into()))
    }
    async fn read(&self) -> Result<Arc<View>, ReadError> {
        if self.is_alone() {
            return Err(ReadError("cut off".into()));
        }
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
        Arc::new(PanickingHistory)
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
        self.2.load(Ordering::SeqCst)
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
        let (server, _) = refusing(&solo, outage);
        let (rest, mut grpc) = (
            Rest::new(server.clone(), admin()),
            Grpc::new(server, admin()),
        );
        let (maps, map) = (
            Collection::new("configmaps", "default"),
            json!({"metadata": {"name": "a"}}),
        );

        let answer = rest.post(MAPS, &map).await;
        assert_eq!(answer.headers("retry-after").is_empty(), outage.is_some());
        let single = grpc.create(&maps, "", &map, false).await.unwrap_err();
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
        let missing = grpc.get(&maps, "a").await.unwrap_err();
        assert_eq!(missing.status["details"]["causes"], Value::Null);
    }
}

/// Only a runtime with several threads reads the past in a task.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_list_of_the_past_fails_with_its_task() {
    let store = Solo::new();
    let healthy = Rest::new(server_on(store.clone()).await, admin());
    let (path, revision) = ("/api/v1/namespaces", store.view().revision());
    let later = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "x"}});
    assert_eq!(healthy.post(path, &later).await.code, 201);
    let broken = Parts {
        replica: Arc::new(RefusesWrites(store.clone(), None, false.into())),
        ..parts(store)
    };
    let broken = Rest::new(ApiServer::new(broken).unwrap(), admin());
    let path = format!("{path}?resourceVersion={revision}&resourceVersionMatch=Exact");
    assert_eq!(healthy.get(&path).await.code, 200);
    assert_eq!(broken.get(&path).await.code, 500);
}

async fn server_to_cut_off() -> (Arc<ApiServer>, Arc<RefusesWrites>) {
    let solo = Solo::new();
    server_on(solo.clone()).await;
    refusing(&solo, Some(Outage::NoQuorum))
}

/// A second server over a bootstrapped store, whose writes fail.
fn refusing(solo: &Arc<Solo>, outage: Option<Outage>) -> (Arc<ApiServer>, Arc<RefusesWrites>) {
    let store = Arc::new(RefusesWrites(solo.clone(), outage, false.into()));
    let mut parts = parts(solo.clone());
    parts.replica = store.clone();
    let server = ApiServer::new(parts).unwrap();
    server.recover_with(store.clone());
    (server, store)
}

#[tokio::test(start_paused = true)]
async fn watches_end_and_are_refused_while_the_server_is_cut_off() {
    let (server, store) = server_to_cut_off().await;
    let (rest, grpc) = (
        Rest::new(server.clone(), admin()),
        Grpc::new(server, admin()),
    );
    let (maps, all) = (Collection::new("configmaps", "default"), Query::default());
    let (from, wait) = (store.view().revision().0, Duration::from_secs(5));
    for _ in 0..2 {
        store.2.store(false, Ordering::SeqCst);
        let mut lines = rest.watch(&maps, &all, from).await;
        let mut events = grpc.watch(&maps, &all, from).await;
        assert!(timeout(wait, lines.next()).await.is_err());
        assert!(timeout(wait, events.next()).await.is_err());

        store.2.store(true, Ordering::SeqCst);
        assert!(timeout(wait, lines.next()).await.unwrap().is_none());
        // The client may have seen a later revision at another server.
        for mut watch in [
            events,
            grpc.watch(&maps, &all, from + 1).await,
            rest.watch(&maps, &all, from).await,
        ] {
            let Ok(Some(Err(failure))) = timeout(wait, watch.next()).await else {
                panic!("the watch did not fail")
            };
            assert_eq!(failure.status["code"], 503);
            assert_eq!(failure.status["details"]["causes"][0]["reason"], "NoQuorum");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn grpc_health_follows_the_quorum() {
    let (server, store) = server_to_cut_off().await;
    let mut health = HealthClient::new(channel(server, None));
    let named = |name: &str| HealthCheckRequest {
        service: name.into(),
    };
    let mut changes = health.watch(named("")).await.unwrap().into_inner();
    for expected in [
        ServingStatus::Serving,
        ServingStatus::NotServing,
        ServingStatus::Serving,
    ] {
        store
            .2
            .store(expected == ServingStatus::NotServing, Ordering::SeqCst);
        let checked = health.check(named("pontoon.v1.Objects")).await.unwrap();
        assert_eq!(checked.get_ref().status(), expected);
        let change = timeout(Duration::from_secs(5), changes.message()).await;
        assert_eq!(change.unwrap().unwrap().unwrap().status(), expected);
    }
    let unknown = health.check(named("other")).await.unwrap_err();
    assert_eq!(unknown.code(), tonic::Code::NotFound);
}
