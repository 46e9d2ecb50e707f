//! Docker fetches from a real registry, with the logins of pods.

use pontoon_runtime::conformance::{Subject, sample};
use pontoon_runtime::progress::{Progress, observe};
use pontoon_runtime::{ImageRequest, PullPolicy, RuntimeError};
use serde_json::json;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

use crate::DockerSubject;

/// In the network namespace of the test's dockerd, where no port is taken.
const REGISTRY: &str = "127.0.0.1:5000";

/// Its Base64 has the characters in which the two alphabets differ.
const PASSWORD: &str = "secret???>>>~~~";

/// Starts a registry that only Ann may use.
async fn registry(place: &Path, dockerd: i32) -> Child {
    let users = Command::new("htpasswd")
        .args(["-Bbn", "ann", PASSWORD])
        .output()
        .await;
    std::fs::write(place.join("users"), users.unwrap().stdout).unwrap();
    let config = json!({
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": place.join("stored")}},
        "http": {"addr": REGISTRY},
        "auth": {"htpasswd": {"realm": "test", "path": place.join("users")}},
    });
    std::fs::write(place.join("registry.yml"), config.to_string()).unwrap();
    let mut registry = Command::new("nsenter")
        .arg(format!("--net=/proc/{dockerd}/ns/net"))
        .args(["docker-registry", "serve"])
        .arg(place.join("registry.yml"))
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut log = BufReader::new(registry.stderr.take().unwrap()).lines();
    while !log
        .next_line()
        .await
        .unwrap()
        .expect("docker-registry runs")
        .contains("listening on")
    {}
    tokio::spawn(async move { while let Ok(Some(_)) = log.next_line().await {} });
    registry
}

fn request(image: &str, policy: PullPolicy, passwords: &[&str]) -> ImageRequest {
    let login = |password| json!({"auths": {REGISTRY: {"username": "ann", "password": password}}});
    ImageRequest {
        image: image.to_owned(),
        policy,
        logins: passwords
            .iter()
            .map(|password| login(password).to_string().into())
            .collect(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_private_image_is_fetched_with_the_pods_login_and_stays_private() {
    let mut subject = DockerSubject::new().await;
    let dockerd = subject.engines().dockerd();
    let _registry = registry(subject.directory(), dockerd).await;
    let image = format!("{REGISTRY}/team/app:1");
    for words in [
        format!("login --username ann --password {PASSWORD} {REGISTRY}"),
        format!("tag {} {image}", sample::PLAIN),
        format!("push {image}"),
        format!("rmi {image}"),
    ] {
        subject.engines().docker(&words);
    }
    let runtime = subject.runtime();
    let pull = async |image: &str, policy, passwords: &[&str]| {
        runtime.pull_image(&request(image, policy, passwords)).await
    };
    let (pulled, progress) = observe(pull(&image, PullPolicy::IfNotPresent, &["wrong", PASSWORD]));
    let exact = pulled.await.unwrap().id;
    let last = *progress.borrow();
    assert!(
        matches!(last, Some(Progress::Pulled { size_bytes: 1.. })),
        "{last:?}"
    );
    for name in [&image, &exact] {
        assert_eq!(
            pull(name, PullPolicy::Never, &[PASSWORD]).await.unwrap().id,
            exact
        );
        let refused = pull(name, PullPolicy::IfNotPresent, &[]).await;
        assert!(
            matches!(refused, Err(RuntimeError::ImageNotFound { .. })),
            "{refused:?}"
        );
    }
    pull(&exact, PullPolicy::Always, &[PASSWORD]).await.unwrap();
    let missing = pull(&format!("{image}0"), PullPolicy::Always, &[PASSWORD]).await;
    assert!(
        missing
            .unwrap_err()
            .to_string()
            .contains("manifest unknown")
    );
    let host = pull("host", PullPolicy::Never, &[]).await.unwrap_err();
    assert!(
        host.to_string().contains("runtimeClassName: process"),
        "{host}"
    );

    // To make room, only a name that our own pull brought goes, and not while a pod needs it.
    let remove = async |needed: &[String]| {
        runtime
            .remove_unused_image(needed, Duration::ZERO)
            .await
            .unwrap()
    };
    assert_eq!(remove(&[exact]).await, None);
    assert_eq!(remove(&[]).await.as_ref(), Some(&image));
    subject.engines().docker(&format!("pull {image}"));
    pull(&image, PullPolicy::Always, &[PASSWORD]).await.unwrap();
    assert_eq!(remove(&[]).await, None);
}
