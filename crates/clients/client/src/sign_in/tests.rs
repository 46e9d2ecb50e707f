#![allow(clippy::unwrap_used)]
use super::*;
use serde_json::{Value, json};

const VERSION: &str = "client.authentication.k8s.io/v1";

fn sign_in(user: Value) -> Result<Arc<SignIn>, ConfigError> {
    let file = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
        "clusters": [{"name": "k", "cluster": {"server": "https://cluster.invalid"}}],
        "users": [{"name": "u", "user": user}],
    });
    let text = format!("{file:#}");
    SignIn::new(&Profile::parse(Path::new("config"), text.as_bytes(), None).unwrap())
}

fn script(text: &str) -> Arc<SignIn> {
    sign_in(json!({"exec": {"apiVersion": VERSION, "command": "sh", "args": ["-c", text]}}))
        .unwrap()
}

/// A plug-in whose token is its process id.
fn expiring(time: &str) -> Arc<SignIn> {
    let status = json!({"token": "%s", "expirationTimestamp": time});
    let answer = json!({"apiVersion": VERSION, "status": status});
    script(&format!("printf '{answer}' $$"))
}

async fn headers(user: &SignIn) -> HeaderMap {
    let mut headers = HeaderMap::new();
    user.refresh().await.unwrap();
    user.sign(&mut headers);
    headers
}

#[tokio::test]
async fn a_plugin_runs_again_only_after_expiry_or_a_refusal() {
    let expired = expiring("2001-01-01T00:00:00Z");
    assert_ne!(headers(&expired).await, headers(&expired).await);
    let user = expiring("2999-01-01T00:00:00Z");
    let first = headers(&user).await;
    user.refused(user.generation() - 1);
    assert_eq!(headers(&user).await, first);
    user.refused(user.generation());
    assert_ne!(headers(&user).await, first);
}

#[tokio::test]
async fn a_plugin_that_fails_is_named_without_its_output() {
    for (text, why) in [
        ("echo secret; exit 3", "the plug-in sh failed"),
        ("echo secret", "printed no ExecCredential"),
        ("exec yes secret", "bytes or more"),
        (
            "echo 'apiVersion: v0\nstatus: {token: secret}'",
            "did not answer in",
        ),
    ] {
        let told = script(text).refresh().await.unwrap_err().to_string();
        assert!(told.contains(why) && !told.contains("secret"), "{told}");
    }
}

#[tokio::test]
async fn a_token_file_is_read_as_windows_saves_it() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, b"\xff\xfea\0\r\0\n\0").unwrap();
    let user = sign_in(json!({"tokenFile": file.path()})).unwrap();
    assert_eq!(headers(&user).await[AUTHORIZATION], "Bearer a");
}

#[tokio::test]
async fn an_impersonation_is_sent_whole_or_refused() {
    let user = json!({"as": "zoë", "as-uid": "7", "as-groups": ["a", "b"], "as-user-extra": {"x/y": ["z"]}});
    let user = sign_in(user).unwrap();
    let sent = headers(&user).await;
    assert_eq!(user.impersonated(), Some("zoë"));
    assert_eq!(sent["impersonate-uid"], "7");
    assert_eq!(sent.get_all("impersonate-group").iter().count(), 2);
    assert_eq!(sent["impersonate-extra-x%2fy"], "z");
    assert!(sign_in(json!({"as-groups": ["a"]})).is_err());
    assert!(sign_in(json!({"as": "a\nb"})).is_err());
}
