//! Tokens of service accounts: JSON Web Tokens (RFC 7519), signed with ES256 (RFC 7518, section 3.4),
//! with the claims that Kubernetes gives them.
//!
//! This module signs and verifies. It does not know which accounts and pods exist, and does not
//! compare times: whoever has the objects does.
//!
//! Invariants:
//! - only ES256 is accepted, whatever the header of a token says;
//! - a key is known by its thumbprint (RFC 7638), so two keys never have one id.

use crate::limits::ACCOUNT_TOKEN_BYTES;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _,
    UnparsedPublicKey,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The algorithm, by its registered name.
pub const ALGORITHM: &str = "ES256";

/// Bytes of one coordinate of a public key.
const COORDINATE: usize = 32;

/// A key could not be made or read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenKeyError {
    /// The system gave no random numbers.
    #[error("a key for tokens cannot be made")]
    Make,
    /// The text is not PKCS #8 in Base64, or not a key for ES256.
    #[error("the key for tokens cannot be read: it is not a P-256 key in PKCS #8")]
    Read,
}

/// A token could not be signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the token cannot be signed")]
pub struct SignError;

/// A text is not a token that this cluster signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BadToken {
    /// It does not have the form of one.
    #[error("it is not a token of a service account")]
    Malformed,
    /// No key of this cluster has the id in its header.
    #[error("the token was signed with a key that this cluster does not know")]
    UnknownKey,
    /// The signature is wrong.
    #[error("the token's signature is wrong")]
    Signature,
}

/// What a token says. The names are those of RFC 7519 and of Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// For whom it is.
    pub aud: Vec<String>,
    /// When it expires, in seconds since 1970.
    pub exp: i64,
    /// When it was issued.
    pub iat: i64,
    /// Who issued it.
    pub iss: String,
    /// Its id.
    pub jti: String,
    /// The account, and what the token is bound to.
    #[serde(rename = "kubernetes.io")]
    pub kubernetes: Binding,
    /// Before this time it is not valid.
    pub nbf: i64,
    /// The user name of the account.
    pub sub: String,
}

/// The account of a token and the objects that it ends with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// The account's namespace.
    pub namespace: String,
    /// The node, or the node of the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Named>,
    /// The pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<Named>,
    /// The secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<Named>,
    /// The account.
    pub serviceaccount: Named,
}

/// An object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Named {
    /// Its name.
    pub name: String,
    /// Its uid. Empty for a node that had no object when the token was issued.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
}

#[derive(Serialize, Deserialize)]
struct Header {
    alg: String,
    #[serde(default)]
    kid: String,
}

/// One key.
struct TokenKey {
    id: String,
    pair: EcdsaKeyPair,
}

impl TokenKey {
    fn read(text: &str) -> Option<Self> {
        let der = STANDARD.decode(text).ok()?;
        let random = SystemRandom::new();
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der, &random);
        let pair = pair.ok()?;
        let (x, y) = coordinates(&pair);
        // The members of RFC 7638 in its order: that is what the thumbprint is made of.
        let members = format!("{{\"crv\":\"P-256\",\"kty\":\"EC\",\"x\":\"{x}\",\"y\":\"{y}\"}}");
        let id = URL_SAFE_NO_PAD.encode(Sha256::digest(members));
        Some(Self { id, pair })
    }

    fn public(&self) -> Value {
        let (x, y) = coordinates(&self.pair);
        json!({
            "use": "sig", "kty": "EC", "kid": self.id, "crv": "P-256", "alg": ALGORITHM, "x": x, "y": y,
        })
    }
}

/// Both coordinates of the public key. Before them stands a byte that says that they are not compressed.
fn coordinates(pair: &EcdsaKeyPair) -> (String, String) {
    let point = &pair.public_key().as_ref()[1..];
    let (x, y) = point.split_at(COORDINATE);
    (URL_SAFE_NO_PAD.encode(x), URL_SAFE_NO_PAD.encode(y))
}

/// The keys of a cluster: the last one signs, and all of them verify.
pub struct TokenKeys(Vec<TokenKey>);

impl std::fmt::Debug for TokenKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ids = self.0.iter().map(|key| &key.id);
        f.debug_list().entries(ids).finish()
    }
}

impl TokenKeys {
    /// Makes a key, as text for [`TokenKeys::read`]. Whoever has it can be every service account.
    ///
    /// # Errors
    /// [`TokenKeyError::Make`].
    pub fn generate() -> Result<String, TokenKeyError> {
        let random = SystemRandom::new();
        EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random)
            .map(|document| STANDARD.encode(document.as_ref()))
            .map_err(|_| TokenKeyError::Make)
    }

    /// Reads keys. There must be one at least.
    ///
    /// # Errors
    /// [`TokenKeyError::Read`].
    pub fn read<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Self, TokenKeyError> {
        let keys: Option<Vec<TokenKey>> = texts.into_iter().map(TokenKey::read).collect();
        keys.filter(|keys| !keys.is_empty())
            .map(Self)
            .ok_or(TokenKeyError::Read)
    }

    /// Signs a token.
    ///
    /// # Errors
    /// [`SignError`] when the system gives no random numbers.
    pub fn sign(&self, claims: &Claims) -> Result<String, SignError> {
        let key = self.0.last().ok_or(SignError)?;
        let header = Header {
            alg: ALGORITHM.to_owned(),
            kid: key.id.clone(),
        };
        let part = |json: Result<Vec<u8>, serde_json::Error>| {
            json.map(|json| URL_SAFE_NO_PAD.encode(json))
        };
        let header = part(serde_json::to_vec(&header)).map_err(|_| SignError)?;
        let claims = part(serde_json::to_vec(claims)).map_err(|_| SignError)?;
        let mut token = format!("{header}.{claims}");
        let signature = key.pair.sign(&SystemRandom::new(), token.as_bytes());
        let signature = signature.map_err(|_| SignError)?;
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut token);
        Ok(token)
    }

    /// Gives the claims of a token that one of the keys signed. Times, audiences and objects are not
    /// looked at.
    ///
    /// # Errors
    /// See [`BadToken`].
    pub fn verify(&self, token: &str) -> Result<Claims, BadToken> {
        if token.len() > ACCOUNT_TOKEN_BYTES {
            return Err(BadToken::Malformed);
        }
        let (signed, signature) = token.rsplit_once('.').ok_or(BadToken::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(BadToken::Malformed)?;
        let decode = |part: &str| {
            URL_SAFE_NO_PAD
                .decode(part)
                .map_err(|_| BadToken::Malformed)
        };
        let header: Header =
            serde_json::from_slice(&decode(header)?).map_err(|_| BadToken::Malformed)?;
        let (signature, claims) = (decode(signature)?, decode(claims)?);
        if header.alg != ALGORITHM {
            return Err(BadToken::UnknownKey);
        }
        let key = self.0.iter().find(|key| key.id == header.kid);
        let key = key.ok_or(BadToken::UnknownKey)?;
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, key.pair.public_key())
            .verify(signed.as_bytes(), &signature)
            .map_err(|_| BadToken::Signature)?;
        serde_json::from_slice(&claims).map_err(|_| BadToken::Malformed)
    }

    /// The id of the key that signs.
    #[must_use]
    pub fn signing_id(&self) -> Option<&str> {
        self.0.last().map(|key| key.id.as_str())
    }

    /// The public keys as a JSON Web Key Set (RFC 7517).
    #[must_use]
    pub fn public(&self) -> Value {
        json!({"keys": self.0.iter().map(TokenKey::public).collect::<Vec<_>>()})
    }
}

/// The id of the key that signed a token, as its own text says. Nothing is verified.
#[must_use]
pub fn key_id(token: &str) -> Option<String> {
    let header = URL_SAFE_NO_PAD.decode(token.split('.').next()?).ok()?;
    Some(serde_json::from_slice::<Header>(&header).ok()?.kid)
}

/// When a token was issued and when it expires, in seconds since 1970, as its own text says. Nothing is
/// verified: this is for who was given the token and has to renew it in time.
#[must_use]
pub fn lifetime(token: &str) -> Option<(i64, i64)> {
    #[derive(Deserialize)]
    struct Times {
        iat: i64,
        exp: i64,
    }
    let claims = token.split('.').nth(1)?;
    let claims = URL_SAFE_NO_PAD.decode(claims).ok()?;
    let Times { iat, exp } = serde_json::from_slice(&claims).ok()?;
    Some((iat, exp))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn claims() -> Claims {
        let named = |name: &str| Named {
            name: name.to_owned(),
            uid: format!("uid-{name}"),
        };
        Claims {
            aud: vec!["api".into()],
            exp: 4_600,
            iat: 1_000,
            iss: "https://kubernetes.default.svc.cluster.local".into(),
            jti: "id".into(),
            kubernetes: Binding {
                namespace: "shop".into(),
                node: None,
                pod: Some(named("web")),
                secret: None,
                serviceaccount: named("robot"),
            },
            nbf: 1_000,
            sub: "system:serviceaccount:shop:robot".into(),
        }
    }

    fn keys() -> TokenKeys {
        TokenKeys::read([TokenKeys::generate().unwrap().as_str()]).unwrap()
    }

    #[test]
    fn a_signed_token_is_read_and_tells_its_lifetime() {
        let keys = keys();
        let token = keys.sign(&claims()).unwrap();
        assert_eq!(keys.verify(&token), Ok(claims()));
        assert_eq!(lifetime(&token), Some((1_000, 4_600)));
        assert_eq!(lifetime("gibberish"), None);
    }

    #[test]
    fn older_keys_verify_and_the_last_one_signs() {
        let [old, new] = [(); 2].map(|()| TokenKeys::generate().unwrap());
        let before = TokenKeys::read([old.as_str()]).unwrap();
        let both = TokenKeys::read([old.as_str(), new.as_str()]).unwrap();
        let token = before.sign(&claims()).unwrap();
        assert_eq!(both.verify(&token), Ok(claims()));
        let token = both.sign(&claims()).unwrap();
        assert_eq!(before.verify(&token), Err(BadToken::UnknownKey));
        assert_eq!(both.public()["keys"].as_array().unwrap().len(), 2);
    }

    #[test]
    fn a_changed_token_is_refused() {
        let keys = keys();
        let token = keys.sign(&claims()).unwrap();
        let parts: Vec<&str> = token.split('.').collect();
        let other = URL_SAFE_NO_PAD.encode(
            serde_json::to_vec(&Claims {
                sub: "system:serviceaccount:kube-system:admin".into(),
                ..claims()
            })
            .unwrap(),
        );
        let forged = format!("{}.{other}.{}", parts[0], parts[2]);
        assert_eq!(keys.verify(&forged), Err(BadToken::Signature));
        let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
        let unsigned = format!("{header}.{}.", parts[1]);
        assert_eq!(keys.verify(&unsigned), Err(BadToken::UnknownKey));
        assert_eq!(
            keys.verify(&"a".repeat(ACCOUNT_TOKEN_BYTES + 1)),
            Err(BadToken::Malformed)
        );
    }

    #[test]
    fn what_is_no_key_is_refused() {
        assert_eq!(TokenKeys::read(["?"]).unwrap_err(), TokenKeyError::Read);
        assert_eq!(TokenKeys::read([]).unwrap_err(), TokenKeyError::Read);
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_refused_and_never_panics(text in "\\PC*(\\.\\PC*){0,3}") {
            proptest::prop_assert!(keys().verify(&text).is_err());
            let _ = lifetime(&text);
        }
    }
}
