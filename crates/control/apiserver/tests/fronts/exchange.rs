//! Calls that share one stream: each is answered as if it had come alone.

use crate::suite::grpc::{channel, core_target};
use crate::suite::{admin, server};
use futures::{StreamExt as _, stream};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tonic::Code;
use wire::objects_client::ObjectsClient;
use wire::{answer::Said, call::Verb};

pub fn create(number: u64, id: &str, name: &str) -> wire::Call {
    let object = json!({"metadata": {"name": name}, "data": {"n": "0"}});
    wire::Call {
        number,
        request_id: id.into(),
        trace: String::new(),
        verb: Some(Verb::Create(wire::CreateRequest {
            target: Some(core_target("configmaps", "default", "")),
            json: object.to_string().into(),
            options: None,
        })),
    }
}

fn get(number: u64, name: &str) -> wire::Call {
    wire::Call {
        number,
        verb: Some(Verb::Get(wire::GetRequest {
            target: Some(core_target("configmaps", "default", name)),
            at_revision: 0,
        })),
        ..Default::default()
    }
}

/// What is said to so many calls, by their numbers.
pub async fn said(
    answers: &mut tonic::Streaming<wire::Answers>,
    count: usize,
) -> BTreeMap<u64, Said> {
    let mut all = BTreeMap::new();
    while all.len() < count {
        let answers = answers.message().await.unwrap().unwrap().answers;
        all.extend(
            answers
                .into_iter()
                .map(|answer| (answer.number, answer.said.unwrap())),
        );
    }
    all
}

#[tokio::test]
async fn calls_are_answered_under_their_numbers_and_fail_alone() {
    let mut objects = ObjectsClient::new(channel(server().await, Some(admin())));
    let id = "0123456789abcdef0123456789abcdef";
    let first = wire::Calls {
        calls: vec![
            create(7, id, "a"),
            create(8, "", "Not A Name"),
            get(9, "missing"),
        ],
    };
    let (sender, calls) = tokio::sync::mpsc::channel(1);
    sender.send(first).await.unwrap();
    let calls = tokio_stream::wrappers::ReceiverStream::new(calls);
    let mut answers = objects.exchange(calls.boxed()).await.unwrap().into_inner();
    let first = said(&mut answers, 3).await;
    let Said::Written(made) = &first[&7] else {
        panic!("{first:?}")
    };
    for (number, code, status) in [(8, Code::InvalidArgument, 422), (9, Code::NotFound, 404)] {
        let Said::Failure(failure) = &first[&number] else {
            panic!("{first:?}")
        };
        let sent: Value = serde_json::from_slice(&failure.status).unwrap();
        assert_eq!(
            (Code::from(failure.code), &sent["code"]),
            (code, &json!(status))
        );
    }
    let second = wire::Calls {
        calls: vec![
            create(1, id, "a"),
            get(2, "a"),
            create(3, "no id", "b"),
            wire::Call::default(),
        ],
    };
    sender.send(second).await.unwrap();
    let second = said(&mut answers, 4).await;
    assert_eq!(second[&1], Said::Written(made.clone()), "done once");
    assert_eq!(
        Some(&second[&2]),
        made.object.clone().map(Said::Object).as_ref()
    );
    for number in [3, 0] {
        assert!(
            matches!(&second[&number], Said::Failure(failure) if failure.code == Code::InvalidArgument as i32)
        );
    }
    drop(sender);
    assert!(answers.message().await.unwrap().is_none());
}

#[tokio::test]
async fn a_server_that_stops_says_that_it_did_nothing_more() {
    let server = server().await;
    let mut objects = ObjectsClient::new(channel(server.clone(), Some(admin())));
    let calls = stream::iter([wire::Calls {
        calls: vec![get(1, "missing")],
    }]);
    let calls = calls.chain(stream::pending()).boxed();
    let mut answers = objects.exchange(calls).await.unwrap().into_inner();
    said(&mut answers, 1).await;
    server.end();
    let end = answers.message().await.unwrap_err();
    let status = crate::suite::grpc::failure(&end);
    assert_eq!((end.code(), status.code()), (Code::Unavailable, 503));
}

#[tokio::test]
async fn nobody_exchanges_without_a_certificate() {
    let mut objects = ObjectsClient::new(channel(server().await, None));
    let calls = stream::pending::<wire::Calls>();
    let refused = objects.exchange(calls).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unauthenticated);
}
