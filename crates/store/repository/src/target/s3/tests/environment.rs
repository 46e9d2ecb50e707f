//! Credentials that a server renews. No test reads the real environment or a default address.

use super::*;

const DISABLED: &str = "AWS_EC2_METADATA_DISABLED";

fn of(variables: &[(&str, &str)]) -> Result<Credentials, String> {
    let variable = |name: &str| match variables.iter().find(|it| it.0 == name) {
        Some(found) => Some(found.1.to_owned()),
        None => (name == DISABLED).then(|| "true".to_owned()),
    };
    Credentials::of_environment(&variable, &Trust::system())
}

fn role(key: &str, expires: u32) -> String {
    let keys = serde_json::json!({
        "AccessKeyId": key, "SecretAccessKey": "s", "Token": "t",
        "Expiration": format!("{expires}-01-01T00:00:00Z"),
    });
    answer("200 OK", &keys.to_string())
}

#[test]
fn missing_keys_and_an_incomplete_source_lead_to_no_other_source() {
    let mut keyless = access("s3.test");
    (keyless.access_key_id, keyless.secret_access_key) = Default::default();
    assert!(checked("b", keyless).is_err());
    for name in [
        "AWS_ACCESS_KEY_ID",
        "AWS_SECRET_ACCESS_KEY",
        "AWS_WEB_IDENTITY_TOKEN_FILE",
        "AWS_ROLE_ARN",
        "AWS_PROFILE",
    ] {
        assert!(of(&[(name, "x")]).is_err_and(|why| why.contains(name)));
    }
}

#[test]
fn each_request_has_the_keys_that_the_file_has_then() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let (mut s3, heads) = serve(vec![answer("200 OK", ""); 2]);
    s3.credentials = of(&[("AWS_SHARED_CREDENTIALS_FILE", path)]).unwrap();
    assert!(matches!(s3.delete("a"), Err(StoreError::Unavailable(_))));
    for key in ["old", "new"] {
        let text = format!(
            "[default]\naws_access_key_id = {key}\naws_secret_access_key=s\n[b]\naws_access_key_id=b"
        );
        std::fs::write(path, text).unwrap();
        s3.delete("a").unwrap();
        assert!(
            heads
                .recv()
                .unwrap()
                .contains(&format!("Credential={key}/"))
        );
    }
}

#[test]
fn the_role_of_a_container_is_renewed_when_it_expires() {
    let (url, heads) = listen(vec![role("old", 2000), role("new", 2200)]);
    let credentials = of(&[
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", url.as_str()),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "word"),
    ]);
    let credentials = credentials.unwrap();
    for key in ["old", "new", "new"] {
        assert_eq!(credentials.current().unwrap().key_id, key);
    }
    assert!(heads.recv().unwrap().contains("authorization: word"));
}

#[test]
fn the_role_of_an_instance_comes_from_the_address_that_is_named() {
    let ok = |body| answer("200 OK", body);
    let (url, _) = listen(vec![ok("session"), ok("name"), role("key", 2200)]);
    let address = ("AWS_EC2_METADATA_SERVICE_ENDPOINT", url.as_str());
    let credentials = of(&[address, (DISABLED, "false")]).unwrap();
    assert_eq!(credentials.current().unwrap().key_id, "key");
}

#[test]
fn a_refused_web_identity_is_told_with_its_reason() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (url, heads) = listen(vec![error("400 No", "InvalidIdentityToken")]);
    let credentials = of(&[
        ("AWS_WEB_IDENTITY_TOKEN_FILE", file.path().to_str().unwrap()),
        ("AWS_ROLE_ARN", "role"),
        ("AWS_ENDPOINT_URL_STS", url.as_str()),
    ]);
    let failure = credentials.unwrap().current().unwrap_err();
    assert!(failure.detail.contains("InvalidIdentityToken"), "{failure}");
    assert!(heads.recv().unwrap().contains("RoleArn=role"));
}
