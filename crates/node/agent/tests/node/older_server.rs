//! The agent at a server that has only the messages and methods of 0.2.0.

use crate::stage::{Stage, send};
use pontoon_wire::node::v1::{
    self as wire, open_tunnel::Request, past_question::Question, tunnel_frame::Frame,
};
use prost::Message as _;
use std::sync::atomic::Ordering;
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn a_call_that_the_server_lacks_is_sent_as_a_note() {
    let mut stage = Stage::new();
    stage.clock_ahead.store(3_600, Ordering::SeqCst);
    let _agent = stage.agent().await;
    let _session = stage.session().await;
    let mut notes = stage.issued.clock_notes.subscribe();
    let both = notes.wait_for(|all| all.len() >= 2);
    let both = tokio::time::timeout(Duration::from_secs(10), both).await;
    assert_eq!(*both.unwrap().unwrap(), ["null", "3600"]);
}

#[tokio::test(start_paused = true)]
async fn a_question_that_comes_as_a_uid_is_answered() {
    let (mut stage, _agent, session) = Stage::start().await;
    let request = Request::Forward(wire::ForwardTunnel {
        pod_uid: "/past".into(),
        port: 0,
    });
    let mut tunnel = stage.tunnel(&session, request).await;
    let question = Some(Question::Usage(wire::UsageQuestion::default()));
    let question = wire::PastQuestion { question }.encode_to_vec();
    send(&tunnel.down, Frame::Stdin(question.into())).await;
    assert_eq!(tunnel.text().await.1, Some(Frame::ExitCode(0)));
}
