//! ID tokens of an OpenID Connect provider (OpenID Connect Core 1.0, 3.1.3.7), and the user in one.
//!
//! Invariants:
//! - only signatures with the provider's public keys count, never `none` or a shared secret;
//! - a provider cannot name a user or a group that begins with `system:`.

use crate::Identity;
use crate::peer::AUTHENTICATED;
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use jiff::Timestamp;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde_json::Value;
use std::collections::BTreeMap;

/// How far the provider's clock may be ahead, in seconds.
const LEEWAY_SECONDS: f64 = 60.0;

const RESERVED: &str = "system:";

/// Which tokens count, and how their claims become a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Provider {
    /// The provider's URL, as its tokens have it.
    pub issuer: String,
    /// The audience that tokens must have.
    pub client: String,
    /// The claim with the user's name.
    pub user_claim: String,
    /// What is put before the user's name.
    pub user_prefix: String,
    /// The claim with the user's groups. Empty for none.
    pub groups_claim: String,
    /// What is put before each group.
    pub groups_prefix: String,
}

/// An ID token does not count.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadIdToken {
    /// Newer keys of the provider may change this.
    #[error("the token is not signed with a key of the provider")]
    Signature,
    /// A claim is missing or wrong.
    #[error("{0}")]
    Claim(String),
}

/// A token that claims to come from the provider. Nothing in it is verified.
pub struct IdToken<'a> {
    header: Value,
    claims: Value,
    signed: &'a str,
    signature: Vec<u8>,
}

impl Provider {
    /// Reads a token. `None` when it does not name this provider.
    #[must_use]
    pub fn read<'a>(&self, token: &'a str) -> Option<IdToken<'a>> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let json = |part| serde_json::from_slice::<Value>(&decode(part)?).ok();
        Some(IdToken {
            claims: json(claims).filter(|claims| claims["iss"] == self.issuer)?,
            header: json(header)?,
            signed,
            signature: decode(signature)?,
        })
    }

    /// The user of a token that one of these JSON Web Keys (RFC 7517) signed.
    ///
    /// # Errors
    /// See [`BadIdToken`].
    pub fn user(
        &self,
        token: &IdToken<'_>,
        keys: &[Value],
        now: Timestamp,
    ) -> Result<Identity, BadIdToken> {
        if !keys.iter().any(|key| token.verify(key).is_some()) {
            return Err(BadIdToken::Signature);
        }
        self.identity(&token.claims, now).map_err(BadIdToken::Claim)
    }

    fn identity(&self, claims: &Value, now: Timestamp) -> Result<Identity, String> {
        let now = now.as_duration().as_secs_f64();
        if !texts(&claims["aud"]).any(|audience| audience == self.client) {
            return Err(format!("the token is not for the client {:?}", self.client));
        }
        if claims["exp"].as_f64().is_none_or(|end| end <= now) {
            return Err("the token has expired".into());
        }
        if claims["nbf"]
            .as_f64()
            .is_some_and(|start| start > now + LEEWAY_SECONDS)
        {
            return Err("the token is not valid yet".into());
        }
        if self.user_claim == "email" && claims.get("email_verified").is_some_and(|is| is != true) {
            return Err("the email address is not verified".into());
        }
        let name = claims[&self.user_claim]
            .as_str()
            .filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| format!("the token has no claim {:?}", self.user_claim))?;
        let user = format!("{}{name}", self.user_prefix);
        if user.starts_with(RESERVED) {
            return Err(format!(
                "names that begin with {RESERVED} are the cluster's own"
            ));
        }
        let groups = texts(&claims[&self.groups_claim])
            .map(|group| format!("{}{group}", self.groups_prefix))
            .filter(|group| !group.starts_with(RESERVED));
        Ok(Identity {
            user,
            groups: groups.chain([AUTHENTICATED.to_owned()]).collect(),
            uid: String::new(),
            extra: BTreeMap::new(),
        })
    }
}

impl IdToken<'_> {
    /// `Some` when this key signed it. The algorithms are those of RFC 7518, 3.1.
    fn verify(&self, key: &Value) -> Option<()> {
        let differs = |name| {
            key.get(name)
                .zip(self.header.get(name))
                .is_some_and(|(a, b)| a != b)
        };
        if differs("kid")
            || differs("alg")
            || key["use"] == "enc"
            || self.header.get("crit").is_some()
        {
            return None;
        }
        let (message, signature) = (self.signed.as_bytes(), &self.signature);
        let part = |name: &str| decode(key[name].as_str()?);
        let rsa = |how| {
            // Some providers write a leading zero, which ring refuses.
            let n: Vec<u8> = part("n")?
                .into_iter()
                .skip_while(|byte| *byte == 0)
                .collect();
            RsaPublicKeyComponents { n, e: part("e")? }
                .verify(how, message, signature)
                .ok()
        };
        let curve = |how: &'static dyn VerificationAlgorithm| {
            let uncompressed = [vec![4], part("x")?, part("y")?].concat();
            UnparsedPublicKey::new(how, uncompressed)
                .verify(message, signature)
                .ok()
        };
        match self.header["alg"].as_str()? {
            "RS256" => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => rsa(&signature::RSA_PSS_2048_8192_SHA256),
            "ES256" => curve(&signature::ECDSA_P256_SHA256_FIXED),
            "ES384" => curve(&signature::ECDSA_P384_SHA384_FIXED),
            _ => None,
        }
    }
}

fn decode(part: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(part).ok()
}

/// A claim that is one text or a list of them.
fn texts(claim: &Value) -> impl Iterator<Item = &str> {
    claim
        .as_array()
        .into_iter()
        .flatten()
        .chain([claim])
        .filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::TokenKeys;
    use serde_json::json;

    fn provider(user_claim: &str) -> Provider {
        Provider {
            issuer: "https://id.example".into(),
            client: "pontoon".into(),
            user_claim: user_claim.into(),
            user_prefix: String::new(),
            groups_claim: "groups".into(),
            groups_prefix: "id:".into(),
        }
    }

    fn now() -> Timestamp {
        Timestamp::from_second(1_000).unwrap()
    }

    #[test]
    fn each_wrong_claim_is_refused_in_words() {
        let good = json!({"aud": "pontoon", "exp": 1_001, "email": "a@b", "groups": "dev"});
        let user = provider("email").identity(&good, now()).unwrap();
        assert_eq!(user.groups, ["id:dev", AUTHENTICATED]);
        for (claim, value, words) in [
            ("aud", json!(["other"]), "not for the client"),
            ("exp", json!(1_000), "expired"),
            ("exp", Value::Null, "expired"),
            ("nbf", json!(1_061), "not valid yet"),
            ("email_verified", json!(false), "not verified"),
            ("email", json!(7), "no claim"),
            ("email", json!("system:node:a"), "the cluster's own"),
        ] {
            let mut claims = good.clone();
            claims[claim] = value;
            let why = provider("email").identity(&claims, now()).unwrap_err();
            assert!(why.contains(words), "{claim}: {why}");
        }
    }

    #[test]
    fn only_the_key_that_signed_verifies_whatever_its_id() {
        let [signer, other] =
            [(); 2].map(|()| TokenKeys::read([&*TokenKeys::generate().unwrap()]).unwrap());
        let claims = json!({
            "iss": "https://id.example", "aud": ["pontoon"], "sub": "ann", "exp": 2_000, "iat": 0, "nbf": 0,
            "jti": "", "kubernetes.io": {"namespace": "", "serviceaccount": {"name": ""}},
        });
        let token = signer
            .sign(&serde_json::from_value(claims).unwrap())
            .unwrap();
        let provider = provider("sub");
        let user = |key| provider.user(&provider.read(&token).unwrap(), &[key], now());
        let [right, mut wrong] = [signer, other].map(|keys| keys.public()["keys"][0].take());
        wrong["kid"] = right["kid"].clone();
        assert_eq!(user(right).unwrap().user, "ann");
        assert_eq!(user(wrong), Err(BadIdToken::Signature));
    }
}
