//! A release file: one line of JSON (the manifest), the four lines of that line's minisign signature,
//! and a `.tar.gz` with `bin/pontoon`. `deploy/release/sign.sh` writes it.
//!
//! The signature comes first, so a machine copies and unpacks nothing that a trusted key has not signed.

use crate::failure::Failure;
use crate::limits::{HEADER_BYTES, RELEASE_BYTES};
use minisign_verify::{PublicKey, Signature};
use semver::Version;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::io::{self, BufRead, Read, Write};
use std::path::Path;

/// Keeps other documents that the same key has signed from passing as a manifest.
pub(crate) const FORMAT: &str = "pontoon-release-1";

/// What the publisher signs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Always `pontoon-release-1`.
    pub format: String,
    /// A semantic version, such as `0.3.0+1a2b3c4d`.
    pub version: String,
    /// `amd64` or `arm64`.
    pub architecture: String,
    /// The bytes of the archive.
    pub size: u64,
    /// The archive's SHA-256, as 64 lower case hex digits. It identifies the release.
    pub digest: String,
}

/// The start of a release file.
pub struct Header {
    /// What the file says of itself. Only a machine's updater checks the signature.
    pub manifest: Manifest,
    signed: String,
    signature: Signature,
}

impl Header {
    /// Reads up to the first byte of the archive.
    ///
    /// # Errors
    /// The file is no release, or too large.
    pub fn read(file: &mut impl BufRead) -> Result<Self, Failure> {
        let mut start = Read::take(file, HEADER_BYTES);
        let mut line = || {
            let mut line = Vec::new();
            start
                .read_until(b'\n', &mut line)
                .map_err(Failure::io(Path::new("the release")))?;
            let text = String::from_utf8(line).ok();
            text.filter(|it| it.ends_with('\n'))
                .ok_or(Failure::NotARelease)
        };
        let signed = line()?;
        let signature = [line()?, line()?, line()?, line()?].concat();
        let signature = Signature::decode(&signature).map_err(|_| Failure::NotARelease)?;
        let manifest: Manifest = serde_json::from_str(&signed).map_err(|_| Failure::NotARelease)?;
        let is_digest = manifest.digest.len() == 64
            && manifest
                .digest
                .bytes()
                .all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
        if manifest.format != FORMAT || !is_digest || Version::parse(&manifest.version).is_err() {
            return Err(Failure::NotARelease);
        }
        if manifest.size > RELEASE_BYTES - HEADER_BYTES {
            return Err(Failure::TooLarge {
                limit: RELEASE_BYTES,
            });
        }
        Ok(Self {
            manifest,
            signed,
            signature,
        })
    }

    pub(crate) fn is_signed_by(&self, key: &PublicKey) -> bool {
        // minisign's legacy form is plain Ed25519, which is as strong for one line.
        key.verify(self.signed.as_bytes(), &self.signature, true)
            .is_ok()
    }
}

impl Manifest {
    /// Reads a whole release file and checks that it is complete. It does not check the signature.
    ///
    /// # Errors
    /// The file is no release, truncated, damaged or too large.
    pub fn inspect(file: impl Read) -> Result<Self, Failure> {
        let mut file = io::BufReader::new(file);
        let manifest = Header::read(&mut file)?.manifest;
        manifest.copy_archive(file, io::sink(), Path::new("the release"))?;
        Ok(manifest)
    }

    /// Checks that a machine with this architecture and version may install the release.
    ///
    /// # Errors
    /// It is older, or for another architecture.
    pub fn fits(&self, architecture: &str, installed: &str) -> Result<(), Failure> {
        if self.architecture != architecture {
            return Err(Failure::WrongArchitecture {
                release: self.architecture.clone(),
                machine: architecture.to_owned(),
            });
        }
        if is_older(&self.version, installed) {
            return Err(Failure::Older {
                release: self.version.clone(),
                installed: installed.to_owned(),
            });
        }
        Ok(())
    }

    /// Checks the very bytes that it writes, so a source that changes meanwhile does no harm.
    pub(crate) fn copy_archive(
        &self,
        from: impl Read,
        to: impl Write,
        place: &Path,
    ) -> Result<(), Failure> {
        let (found, digest) =
            copy_hashed(from.take(self.size + 1), to).map_err(Failure::io(place))?;
        if found < self.size {
            return Err(Failure::Truncated {
                expected: self.size,
                found,
            });
        }
        if digest != self.digest {
            return Err(Failure::Damaged);
        }
        Ok(())
    }
}

/// This program's architecture, as Debian and Kubernetes name it.
#[must_use]
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Whether `release` precedes `installed`. Builds of one version are equal. If either is no
/// semantic version, the release counts as older.
#[must_use]
pub fn is_older(release: &str, installed: &str) -> bool {
    match (Version::parse(release), Version::parse(installed)) {
        (Ok(release), Ok(installed)) => release.cmp_precedence(&installed).is_lt(),
        _ => true,
    }
}

/// Returns the number of bytes and their SHA-256.
pub(crate) fn copy_hashed(mut from: impl Read, mut to: impl Write) -> io::Result<(u64, String)> {
    let (mut hasher, mut size) = (Sha256::new(), 0);
    let mut buffer = vec![0; 1 << 16];
    loop {
        let count = match from.read(&mut buffer) {
            Ok(0) => return Ok((size, hex::encode(hasher.finalize()))),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        hasher.update(&buffer[..count]);
        to.write_all(&buffer[..count])?;
        size += count as u64;
    }
}
