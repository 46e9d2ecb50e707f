use tempfile::TempDir;

use super::*;

const HELPER: &str = r#"
: >"$0.ran"; read -r server; [ "$1" = get ] || exit 9
case $server in
  token.test) echo '{"Username": "<token>", "Secret": "long-lived"}' ;;
  none.test) echo 'credentials not found in native keychain'; exit 1 ;;
  locked.test) echo 'the store is locked {"Secret": "hidden"}'; exit 1 ;;
  odd.test) echo 'hidden' ;;
  *) echo "{\"ServerURL\": \"$server\", \"Username\": \"${0##*-} at $server\", \"Secret\": \"s\"}" ;;
esac"#;

/// A keyring with one file, on a node with the helpers `one` and `two`.
fn keyring(file: &str, owner: Owner) -> (Keyring, TempDir) {
    let place = tempfile::tempdir().expect("a directory");
    for name in ["one", "two"] {
        let program = place.path().join(format!("docker-credential-{name}"));
        program::write_script(&program, HELPER);
    }
    let keyring = Keyring {
        search_path: Some(place.path().into()),
        providers: None,
        ..Keyring::new(vec![Logins::parse(file.as_bytes(), owner).expect("logins")])
    };
    (keyring, place)
}

#[tokio::test]
async fn the_helper_of_a_host_comes_before_the_store() {
    let file = r#"{"credsStore": "one", "credHelpers": {"b.test:5000": "two", "c.test": ""},
        "auths": {"a.test": {}, "c.test": {"username": "written", "password": "x"}}}"#;
    let (mut keyring, _place) = keyring(file, Owner::Node);
    for (place, expected) in [
        ("a.test/app", vec!["one at a.test"]),
        ("b.test:5000/team/app", vec!["two at b.test:5000"]),
        ("c.test/app", vec!["written"]),
        ("docker.io/a/b", vec!["one at https://index.docker.io/v1/"]),
        ("none.test/app", vec![]),
    ] {
        let logins = keyring.logins(place).await;
        let users = Vec::from_iter(logins.iter().map(|login| login.user.as_str()));
        assert_eq!(users, expected);
    }
    let login = keyring.logins("token.test/app").await.remove(0);
    assert_eq!(login.identity_token.as_deref(), Some("long-lived"));
    assert_eq!(keyring.failures(), [""; 0]);
}

#[tokio::test]
async fn a_helper_that_fails_is_named_without_its_secrets() {
    let file = r#"{"credsStore": "one", "credHelpers": {"a.test": "absent", "b.test": "../x"}}"#;
    let (mut keyring, _place) = keyring(file, Owner::Node);
    for (place, cause) in [
        ("locked.test/a", "the store is locked"),
        ("odd.test/a", "JSON"),
        ("a.test/a", "\"absent\" cannot be started"),
        ("b.test/a", "is a path"),
    ] {
        assert_eq!(keyring.logins(place).await, []);
        let failure = keyring.failures().last().expect("a failure");
        assert!(
            failure.contains(cause) && !failure.contains("hidden"),
            "{failure}"
        );
    }
}

#[tokio::test]
async fn the_helper_of_a_pull_secret_is_not_run() {
    let file = r#"{"credsStore": "one", "credHelpers": {"b.test": "one"}}"#;
    let (mut keyring, place) = keyring(file, Owner::Pod);
    assert_eq!(keyring.logins("a.test/app").await, []);
    assert_eq!(keyring.logins("b.test/app").await, []);
    assert!(!place.path().join("docker-credential-one.ran").exists());
    assert!(keyring.failures()[0].contains("a pull secret names"));
}
