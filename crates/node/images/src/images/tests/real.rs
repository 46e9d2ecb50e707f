//! Docker's own registry, with TLS and logins.

use pontoon_fixtures::KillOnDrop;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::*;

struct Registry {
    _process: KillOnDrop,
    address: String,
}

fn run(program: &str, arguments: &[&str]) -> Vec<u8> {
    let output = Command::new(program).args(arguments).output();
    let output =
        output.unwrap_or_else(|error| panic!("{program}: {error}; run deploy/packages.sh"));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program} {arguments:?}: {errors}");
    output.stdout
}

/// Starts a registry that only Ann may use. Its certificate lies in `certificate.pem`.
fn start(place: &Path) -> Registry {
    // It is marked as an authority, as `openssl req -x509` does.
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let key = rcgen::KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate");
    let file = |name: &str| place.join(name).display().to_string();
    std::fs::write(file("certificate.pem"), certificate.pem()).expect("written");
    std::fs::write(file("key.pem"), key.serialize_pem()).expect("written");
    std::fs::write(file("users"), run("htpasswd", &["-Bbn", "ann", "secret"])).expect("written");
    let config = serde_json::json!({
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": file("stored")}},
        "http": {
            "addr": "127.0.0.1:0",
            "tls": {"certificate": file("certificate.pem"), "key": file("key.pem")},
        },
        "auth": {"htpasswd": {"realm": "test", "path": file("users")}},
    });
    std::fs::write(file("config.yml"), config.to_string()).expect("written");
    let mut process = Command::new("docker-registry")
        .args(["serve", &file("config.yml")])
        .stderr(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .expect("docker-registry; run deploy/packages.sh");
    let mut log = BufReader::new(process.stderr.take().expect("piped")).lines();
    let address = log.by_ref().find_map(|line| {
        let line = line.expect("text");
        let (_, rest) = line.split_once("listening on ")?;
        rest.split([',', '"']).next().map(ToOwned::to_owned)
    });
    std::thread::spawn(move || log.for_each(drop));
    Registry {
        _process: KillOnDrop(process),
        address: address.expect("it says where it listens"),
    }
}

#[tokio::test]
async fn images_come_from_dockers_registry_with_tls_and_a_login() {
    let node = Node::new();
    let registry = start(node.path());
    let archive = node.path().join("sample.tar");
    std::fs::write(&archive, sample_image().layout("sample")).expect("written");
    let image = format!("{}/team/app:1", registry.address);
    let source = format!("oci-archive:{}", archive.display());
    let target = format!("docker://{image}");
    let options = ["copy", "--dest-tls-verify=false", "--dest-creds=ann:secret"];
    run("skopeo", &[&options[..], &[&source, &target]].concat());

    let message = node.pull(&image).await.expect_err("an unknown authority");
    assert!(message.contains("certificate"), "{message}");
    node.set(&registry.address, "skip_verify = true");
    let message = node.pull(&image).await.expect_err("no login");
    assert!(message.contains("authentication required"), "{message}");
    let certificate = node.path().join("certificate.pem");
    node.set(&registry.address, &format!("ca = {certificate:?}"));
    let message = node.pull(&image).await.expect_err("no login");
    assert!(message.contains("pull access denied"), "{message}");
    let login = format!(
        r#"{{"auths": {{"{}/team": {{"username": "ann", "password": "secret"}}}}}}"#,
        registry.address
    );
    let ensured = node.ensure(&image, PullPolicy::Always, Some(&login)).await;
    let (pulled, _) = ensured.expect("pulled");
    assert_eq!(node.file(&pulled), "contents");
    let missing = image.replace("app:1", "app:2");
    let refused = node
        .ensure(&missing, PullPolicy::Always, Some(&login))
        .await;
    let refused = refused.expect_err("no such tag");
    assert!(
        matches!(refused, RuntimeError::ImageNotFound { .. }),
        "{refused}"
    );
}
