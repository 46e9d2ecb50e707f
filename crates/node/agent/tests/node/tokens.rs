//! Tokens of service accounts in pods' volumes.

use crate::stage::{Session, Stage, is_ready, pod, uid};
use pontoon_runtime::fake::FakeCall;
use serde_json::{Value, json};
use std::os::unix::fs::MetadataExt;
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
    stage.pod_directory("web").join("volumes/v/token")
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
    let (stage, _agent, mut session) = Stage::start().await;
    assert!(session.hello.tokens);
    session.run(&with_token()).await;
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
async fn a_token_is_renewed_in_time_after_the_clock_was_set_back() {
    let (stage, _agent, mut session) = Stage::running(&with_token()).await;
    let first = read(&stage);
    stage.clock_ahead.store(-3_600, Ordering::SeqCst);
    pass(&mut session, &stage, 900).await;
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

fn unmount_volume(stage: &Stage) {
    let volume = file(stage).with_file_name("");
    let unmounted = rustix::mount::unmount(volume, rustix::mount::UnmountFlags::DETACH);
    unmounted.expect("the volume is in memory, which needs root");
}

#[tokio::test(start_paused = true)]
async fn after_a_reboot_a_pod_starts_with_its_token_while_no_server_answers() {
    let (stage, agent, session) = Stage::running(&with_token()).await;
    let first = read(&stage);
    stage.server_away.store(true, Ordering::SeqCst);
    drop(session);
    agent.leave().await;
    stage.runtime.exit(&uid("web"), "web", 1);
    unmount_volume(&stage);
    assert!(!file(&stage).exists());
    let _agent = stage.agent().await;
    stage.until_started(2).await;
    assert_eq!(read(&stage), first);
}

#[tokio::test(start_paused = true)]
async fn a_running_pod_with_its_token_on_the_disk_gets_the_next_one_in_the_same_directory() {
    let (mut stage, agent, session) = Stage::running(&with_token()).await;
    let first = read(&stage);
    drop(session);
    agent.leave().await;
    // What an agent leaves that mounts no tmpfs.
    unmount_volume(&stage);
    let at = |name: &str| file(&stage).with_file_name(name);
    std::fs::create_dir(at("..version_0")).unwrap();
    std::fs::write(at("..version_0/token"), &first).unwrap();
    std::os::unix::fs::symlink("..version_0", at("..data")).unwrap();
    std::os::unix::fs::symlink("..data/token", at("token")).unwrap();
    let (volume, held) = (at(""), std::fs::File::open(at("")).unwrap());
    let _agent = stage.agent().await;
    let mut session = stage.session().await;
    session.assign(&with_token(), &[]).await;
    pass(&mut session, &stage, 900).await;
    assert_ne!(read(&stage), first);
    let identity = |it: std::fs::Metadata| (it.dev(), it.ino());
    assert_eq!(
        identity(volume.metadata().unwrap()),
        identity(held.metadata().unwrap())
    );
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 1);
}
