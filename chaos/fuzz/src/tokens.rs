//! Join tokens, tokens of service accounts, and ID tokens with the keys of their provider.

use crate::texts;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use jiff::Timestamp;
use pontoon_identity::id_token::Provider;
use pontoon_identity::{JoinToken, Pin, Role, TokenKeys, account_token};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};
use std::sync::LazyLock;

const ISSUER: &str = "https://example.test";

static ACCOUNT_KEYS: LazyLock<TokenKeys> = LazyLock::new(|| {
    let key = TokenKeys::generate().expect("random numbers");
    TokenKeys::read([key.as_str()]).expect("it was generated")
});

static PROVIDER_KEY: LazyLock<EcdsaKeyPair> = LazyLock::new(|| {
    let random = SystemRandom::new();
    let key = EcdsaKeyPair::generate_pkcs8(&ES256, &random).expect("random numbers");
    EcdsaKeyPair::from_pkcs8(&ES256, key.as_ref(), &random).expect("it was generated")
});

/// The input is a token. Or it is an array of a header, claims and a further key of the provider, and
/// the provider signs it.
pub(crate) fn check(input: &[u8]) -> bool {
    match serde_json::from_slice::<[Value; 3]>(input) {
        Ok([header, claims, key]) => read(&signed(&header, &claims), key),
        Err(_) => str::from_utf8(input).is_ok_and(|token| read(token, Value::Null)),
    }
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

fn signed(header: &Value, claims: &Value) -> String {
    let text = [header, claims].map(|it| encode(it.to_string())).join(".");
    let signature = PROVIDER_KEY.sign(&SystemRandom::new(), text.as_bytes());
    format!("{text}.{}", encode(signature.expect("random numbers")))
}

fn read(token: &str, other_key: Value) -> bool {
    assert!(ACCOUNT_KEYS.verify(token).is_err(), "that key signed none");
    let _ = account_token::lifetime(token);
    if let Ok(join) = JoinToken::parse(token) {
        let again = JoinToken::parse(&join.reveal()).expect("it was printed");
        assert!(again.matches(&join.hash()));
        return true;
    }
    let provider = Provider {
        issuer: ISSUER.into(),
        client: "pontoon".into(),
        user_claim: "email".into(),
        user_prefix: String::new(),
        groups_claim: "groups".into(),
        groups_prefix: String::new(),
    };
    let (x, y) = PROVIDER_KEY.public_key().as_ref()[1..].split_at(32);
    let keys = [other_key, json!({"x": encode(x), "y": encode(y)})];
    let user = (provider.read(token))
        .and_then(|token| provider.user(&token, &keys, Timestamp::UNIX_EPOCH).ok());
    user.is_some_and(|user| {
        let mut names = user.groups.iter().chain([&user.user]);
        assert!(names.all(|name| !name.starts_with("system:") || name == "system:authenticated"));
        true
    })
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let header = |algorithm: &str| json!({"alg": algorithm, "kid": "a"});
    let claims = json!({
        "iss": ISSUER, "aud": ["pontoon"], "iat": 0, "nbf": 0, "exp": 60,
        "email": "ann@example.test", "email_verified": true, "groups": ["dev", "system:masters"],
    });
    let key = json!({"kid": "a", "use": "sig", "n": encode([0xc1; 256]), "e": "AQAB"});
    let join = JoinToken::generate(Role::Agent, Pin::of(&vec![1].into()));
    texts([
        json!([header("ES256"), claims, key]).to_string(),
        json!([header("RS256"), claims, key]).to_string(),
        signed(&header("ES256"), &claims),
        join.expect("random numbers").reveal(),
    ])
}
