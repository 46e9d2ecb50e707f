//! The passwords in a file of `htpasswd`.

use crate::limits::{BCRYPT_COST, SHA_CRYPT_ROUNDS};
use serde::{Deserialize, Serialize};

/// A password as it is stored. Salts and hashes are in the base64 of their format.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are the parts of each format")]
pub enum Password {
    /// `{PLAIN}`.
    Plain(String),
    /// `{SHA}` and `{SSHA}`: the digest, and then the salt.
    Sha1(String),
    /// `$apr1$` and `$1$`.
    Md5 {
        magic: String,
        salt: String,
        hash: String,
    },
    /// `$5$` and `$6$`.
    Sha2 {
        bits: u16,
        rounds: u32,
        salt: String,
        hash: String,
    },
    /// `$2a$`, `$2b$` and `$2y$`.
    Bcrypt {
        cost: u32,
        salt: String,
        hash: String,
    },
}

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Password").finish_non_exhaustive()
    }
}

impl Password {
    /// `None` for another format, and for a hash that costs too much to check.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if let Some(plain) = text.strip_prefix("{PLAIN}") {
            return Some(Self::Plain(plain.to_owned()));
        }
        if let Some(hash) = text.strip_prefix("{SHA}").or(text.strip_prefix("{SSHA}")) {
            return (hash.len() >= 28).then(|| Self::Sha1(hash.to_owned()));
        }
        match text.strip_prefix('$')?.split('$').collect::<Vec<_>>()[..] {
            [magic @ ("apr1" | "1"), salt, hash] if salt.len() <= 8 && hash.len() == 22 => {
                Some(Self::Md5 {
                    magic: format!("${magic}$"),
                    salt: salt.to_owned(),
                    hash: hash.to_owned(),
                })
            }
            ["2a" | "2b" | "2y", cost, rest] if rest.len() == 53 => {
                let (salt, hash) = rest.split_at_checked(22)?;
                Some(Self::Bcrypt {
                    cost: cost
                        .parse()
                        .ok()
                        .filter(|it| (4..=BCRYPT_COST).contains(it))?,
                    salt: salt.to_owned(),
                    hash: hash.to_owned(),
                })
            }
            [id, salt, hash] => Self::sha2(id, 5_000, salt, hash),
            [id, rounds, salt, hash] => Self::sha2(
                id,
                rounds.strip_prefix("rounds=")?.parse().ok()?,
                salt,
                hash,
            ),
            _ => None,
        }
    }

    fn sha2(id: &str, rounds: u32, salt: &str, hash: &str) -> Option<Self> {
        let bits = match (id, hash.len()) {
            ("5", 43) => 256,
            ("6", 86) => 512,
            _ => return None,
        };
        (salt.len() <= 16 && (1_000..=SHA_CRYPT_ROUNDS).contains(&rounds)).then(|| Self::Sha2 {
            bits,
            rounds,
            salt: salt.to_owned(),
            hash: hash.to_owned(),
        })
    }
}
