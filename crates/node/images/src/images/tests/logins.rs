//! Private images.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::mock::{Mock, Reply, Request, registry};
use super::*;

pub(super) fn config(host: &str, user: &str) -> String {
    let auth = STANDARD.encode(format!("{user}:secret"));
    format!(r#"{{"auths": {{"{host}": {{"auth": "{auth}"}}}}}}"#)
}

/// A registry that shows its images to Ann and to the node, who get a token for their login.
async fn private() -> (Mock, Node) {
    let usual = registry(&sample_image());
    served_by(move |request| {
        let host = request.header("host").to_owned();
        if request.path.starts_with("/token") {
            let known = ["ann", "node"]
                .map(|user| format!("Basic {}", STANDARD.encode(format!("{user}:secret"))));
            let renewed = request.body.contains("refresh_token=long-lived");
            return match renewed || known.contains(&request.header("authorization").to_owned()) {
                true => Reply::body(br#"{"token": "good"}"#),
                false => Reply::status(401),
            };
        }
        if request.header("authorization") == "Bearer good" {
            return usual(request);
        }
        let challenge = format!(
            r#"Bearer realm="http://{host}/token",service="{host}",scope="repository:a:pull""#
        );
        Reply::status(401).header("www-authenticate", challenge)
    })
    .await
}

#[tokio::test]
async fn backups_get_no_private_image_and_no_damaged_one() {
    use futures::TryStreamExt as _;
    use pontoon_runtime::internal::LoadedImages as _;

    let (_mock, node) = private().await;
    let ann = config("ex.org", "ann");
    let pulled = node.ensure("ex.org/a", PullPolicy::Always, Some(&ann));
    let (image, _) = pulled.await.expect("her login is good");
    for records in ["state/pulled", "state/grants"] {
        assert!(node.images.loaded().await.expect("a list").is_empty());
        std::fs::remove_dir_all(node.path().join(records)).expect("removed");
    }
    let loaded = node.images.loaded().await.expect("a list");
    let blobs = node.path().join("library/blobs");
    std::fs::write(blobs.join(image.layers[0].blob.hex()), "rot").expect("written");
    let archive = node.images.export(&loaded[0]).await.expect("it begins");
    let error = archive.try_collect::<Vec<_>>().await.expect_err("damaged");
    assert!(error.to_string().contains("is damaged"), "{error}");
}

#[tokio::test]
async fn a_private_image_is_for_pods_with_its_login() {
    let (mock, node) = private().await;
    let image = "ex.org/a";
    let (ann, bob) = (config("ex.org", "ann"), config("ex.org", "bob"));
    let (present, never) = (PullPolicy::IfNotPresent, PullPolicy::Never);
    let ensure = |policy, login| node.ensure(image, policy, login);
    ensure(present, Some(&*ann)).await.expect("hers is good");
    let asked = mock.requests().len();
    ensure(present, Some(&*ann)).await.expect("known");
    ensure(never, Some(&*ann)).await.expect("known");
    assert_eq!(mock.requests().len(), asked, "nobody is asked");
    for login in [None, Some(bob.as_str())] {
        let refused = ensure(present, login).await.expect_err("not for him");
        let message = refused.to_string();
        assert!(
            message.contains("pull access denied") && message.contains("imagePullSecrets"),
            "{message}"
        );
        assert!(!message.contains("secret\""), "{message}");
        let refused = ensure(never, login).await.expect_err("not for him");
        assert!(refused.to_string().contains("private"), "{refused}");
    }
    std::fs::write(node.path().join("config.json"), config("ex.org", "node")).expect("written");
    ensure(present, None).await.expect("the node has a login");
    ensure(never, None).await.expect("it is for all its pods");
}

#[tokio::test]
async fn the_login_of_the_node_goes_in_plain_text_only_where_a_file_says_so() {
    let (mock, node) = private().await;
    let (host, policy) = (&mock.address, PullPolicy::Always);
    let (image, ann) = (format!("{host}/a"), config(host, "ann"));
    std::fs::write(node.path().join("config.json"), config(host, "node")).expect("written");
    node.pull(&image).await.expect_err("it has no login");
    let hers = node.ensure(&image, policy, Some(&ann)).await;
    hers.expect("a pull secret is sent");
    node.set(host, &format!("server = \"http://{host}\""));
    node.ensure(&image, policy, None).await.expect("allowed");
}

#[tokio::test]
async fn a_local_registry_without_a_file_leads_to_no_other_plain_server() {
    let other = Mock::start(registry(&sample_image())).await;
    for status in [307, 401] {
        let url = format!("http://{}/token", other.address);
        let mock = Mock::start(move |_: &Request| {
            Reply::status(status)
                .header("location", url.as_str())
                .header("www-authenticate", format!("Bearer realm={url:?}"))
        })
        .await;
        let image = format!("{}/a", mock.address);
        let message = Node::new().pull(&image).await.expect_err("refused");
        assert!(message.contains("is not encrypted"), "{message}");
    }
    assert!(other.requests().is_empty());
}

#[tokio::test]
async fn identity_tokens_are_exchanged_and_the_helpers_of_pods_are_not_run() {
    let (mock, node) = private().await;
    let token = r#"{"auths": {"ex.org": {"identitytoken": "long-lived"}}}"#;
    let ensure = |login| node.ensure("ex.org/a", PullPolicy::Always, Some(login));
    ensure(token).await.expect("exchanged");
    assert_eq!(mock.count("POST", "/token"), 1);
    let helper = r#"{"credHelpers": {"ex.org": "vault"}}"#;
    for (login, part) in [(helper, "\"vault\""), ("{", "pull secret")] {
        let refused = ensure(login).await.expect_err(part);
        assert!(refused.to_string().contains(part), "{refused}");
    }
}

#[tokio::test]
async fn a_mirror_does_not_see_the_login_of_the_registry() {
    let (mirror, node) = private().await;
    let hosts = format!(
        "server = \"http://{0}\"\n[host.\"http://{0}\"]\n",
        mirror.address
    );
    node.set(
        "docker.io",
        &hosts.replace("server = \"http://", "server = \"https://"),
    );
    let ann = config("https://index.docker.io/v1/", "ann");
    node.ensure("a", PullPolicy::Always, Some(&ann))
        .await
        .expect_err("nobody gives it");
    let requests = mirror.requests();
    assert!(!requests.is_empty());
    assert!(
        requests
            .iter()
            .all(|request| request.header("authorization").is_empty())
    );
}

#[tokio::test]
async fn a_credential_provider_is_asked_only_for_a_pull_and_its_login_is_for_all_pods() {
    let (mock, node) = private().await;
    for registry in ["provided.test", "broken.test"] {
        node.set_server(registry, &mock);
    }
    let plugin = crate::providers::tests::Plugin::new(
        r#"case "$request" in *broken*) echo "no identity" >&2; exit 3;; esac
           answer Image '"0s"' provided.test"#,
    );
    let providers = plugin.providers("[provided.test, broken.test]", "1h");
    providers.install();
    node.pull("provided.test/a:1").await.expect("its login");
    node.pull("provided.test/a:1").await.expect("it is there");
    assert_eq!(plugin.images(), ["provided.test/a"]);
    let message = node.pull("broken.test/a").await.expect_err("no login");
    assert!(
        message.contains("pull access denied") && message.contains("no identity"),
        "{message}"
    );
}
