//! What an image consists of.

use sha2::{Digest as _, Sha256};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// The name of a blob by its contents: `sha256:` and 64 hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(String);

/// A text is not a digest that this crate can check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a digest: it must be \"sha256:\" and 64 hexadecimal digits in lower case")]
pub struct BadDigest(pub String);

impl Digest {
    /// The digest of contents.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self(format!("sha256:{}", hex::encode(Sha256::digest(bytes))))
    }

    /// The whole text, with its algorithm.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The hexadecimal digits alone, which are a safe file name.
    #[must_use]
    pub fn hex(&self) -> &str {
        self.0.rsplit(':').next().unwrap_or_default()
    }
}

impl FromStr for Digest {
    type Err = BadDigest;

    fn from_str(text: &str) -> Result<Self, BadDigest> {
        let hex = text.strip_prefix("sha256:").unwrap_or_default();
        let digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if hex.len() == 64 && hex.bytes().all(digit) {
            Ok(Self(text.to_owned()))
        } else {
            Err(BadDigest(text.to_owned()))
        }
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An image for this node's platform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// Its manifest: the one of this platform, not an index.
    pub manifest: Digest,
    /// What its name leads to: the index, or the manifest itself. `imageID` names this digest.
    pub target: Digest,
    /// Its configuration file.
    pub config_digest: Digest,
    /// What the configuration says of its programs.
    pub config: ImageConfig,
    /// Its layers, the lowest first.
    pub layers: Vec<Layer>,
}

/// One layer of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layer {
    /// The blob, compressed as it came.
    pub blob: Digest,
    /// The digest of its uncompressed contents.
    pub diff_id: Digest,
    /// The type of the blob, which says how it is compressed.
    pub media_type: String,
    /// The size of the blob in bytes.
    pub size: u64,
}

/// What an image says of its programs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImageConfig {
    /// The program and its first arguments.
    pub entrypoint: Vec<String>,
    /// The program, where there is no entry point, or its further arguments.
    pub cmd: Vec<String>,
    /// Its environment.
    pub env: Vec<(String, String)>,
    /// The directory in which it starts; `None` is `/`.
    pub working_dir: Option<PathBuf>,
    /// `USER`, `USER:GROUP` with names or numbers, or nothing for root.
    pub user: String,
    /// The signal that asks it to end, such as `SIGQUIT`; `None` is TERM.
    pub stop_signal: Option<String>,
}

impl ImageConfig {
    /// The program with its arguments for a container with this `command` and these `args`. A
    /// command replaces all that the image says; arguments replace the image's arguments.
    #[must_use]
    pub fn program(&self, command: &[String], args: &[String]) -> Vec<String> {
        let (first, rest): (&[String], &[String]) = match (command, args) {
            ([], []) => (&self.entrypoint, &self.cmd),
            ([], args) => (&self.entrypoint, args),
            (command, args) => (command, args),
        };
        first.iter().chain(rest).cloned().collect()
    }
}
