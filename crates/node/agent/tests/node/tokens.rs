//! Tokens of service accounts in pods' volumes.

use crate::stage::{Session, Stage, is_ready, pod, uid};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A pod whose volume `v` has a token that lasts a thousand seconds.
fn with_token() -> Value {
    let source = json!({"serviceAccountToken": {"path": "token", "expirationSeconds": 1000}});
    let volume = json!({"name": "v", "projected": {"sources": [source]}});
    pod("web", json!({"volumes": [volume]}))
}

fn file(stage: &Stage) -> PathBuf {
    let pods = stage.directory.path().join("pods");
    pods.join(uid("web")).join("volumes/v/token")
}

fn read(stage: &Stage) -> String {
    std::fs::read_to_string(file(stage)).unwrap()
}

/// Lets the agent go on for a while.
async fn pass(session: &mut Session, stage: &Stage, seconds: i64) {
    let end = stage.world.now() + Duration::from_secs(seconds.try_into().unwrap());
    while stage.world.now() < end {
        session.beat().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_has_its_token_when_it_starts_and_another_before_it_expires() {
    let mut stage = Stage::new();
    let _agent = stage.agent().await;
    let mut session = stage.session().await;
    assert!(session.hello.tokens);
    session.assign(&with_token(), &[]).await;
    session.until("web", is_ready).await;
    let first = read(&stage);
    {
        let requests = stage.issued.requests.lock();
        let [asked] = requests.as_slice() else {
            panic!("{requests:?}");
        };
        let of = (
            asked.namespace.as_str(),
            asked.pod.as_str(),
            asked.uid.as_str(),
        );
        assert_eq!(of, ("default", "web", uid("web").as_str()));
        assert_eq!(
            (asked.audience.as_str(), asked.expiration_seconds),
            ("", 1000)
        );
    }
    pass(&mut session, &stage, 700).await;
    assert_eq!(read(&stage), first);
    // A server that issues none leaves the pod with what it has.
    stage.issued.refuses.store(true, Ordering::SeqCst);
    pass(&mut session, &stage, 150).await;
    assert_eq!(read(&stage), first);
    stage.issued.refuses.store(false, Ordering::SeqCst);
    pass(&mut session, &stage, 60).await;
    assert_ne!(read(&stage), first);
    assert_eq!(stage.issued.requests.lock().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_pod_waits_for_its_token() {
    let mut stage = Stage::new();
    stage.issued.refuses.store(true, Ordering::SeqCst);
    let _agent = stage.agent().await;
    let mut session = stage.session().await;
    session.assign(&with_token(), &[]).await;
    pass(&mut session, &stage, 60).await;
    assert!(!file(&stage).exists());
    stage.issued.refuses.store(false, Ordering::SeqCst);
    session.until("web", is_ready).await;
    assert!(file(&stage).exists());
}
