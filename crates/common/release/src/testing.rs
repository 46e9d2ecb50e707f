//! Makes signed releases for tests.

use crate::format::FORMAT;
use crate::format::{Manifest, architecture};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::{Compression, write::GzEncoder};
use pontoon_files::{Durability, PUBLIC};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use sha2::{Digest as _, Sha256};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::{fs, io};

/// A signing key that exists only in memory.
#[derive(Debug)]
pub struct Publisher {
    key: Ed25519KeyPair,
}

impl Publisher {
    /// Makes a random key.
    #[must_use]
    pub fn generate() -> Self {
        let seed = Sha256::digest(uuid::Uuid::new_v4().as_bytes());
        Self {
            key: Ed25519KeyPair::from_seed_unchecked(&seed).expect("a seed has 32 bytes"),
        }
    }

    /// Writes the public key into an updater's `--keys` directory.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn trust(&self, keys: &Path) -> io::Result<()> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o755)
            .create(keys)?;
        let key = self.encode(self.key.public_key().as_ref());
        let text = format!("untrusted comment: test\n{key}\n");
        pontoon_files::replace(
            &keys.join("test.pub"),
            text.as_bytes(),
            PUBLIC,
            Durability::Synced,
        )
    }

    /// A release file for this machine's architecture. `program` may be a script.
    #[must_use]
    pub fn release(&self, version: &str, program: &[u8]) -> Vec<u8> {
        self.release_for(architecture(), version, program)
    }

    /// A release file for any architecture.
    #[must_use]
    pub fn release_for(&self, architecture: &str, version: &str, program: &[u8]) -> Vec<u8> {
        let archive = archive(version, program).expect("it is written to memory");
        let manifest = Manifest {
            format: FORMAT.to_owned(),
            version: version.to_owned(),
            architecture: architecture.to_owned(),
            size: archive.len() as u64,
            digest: hex::encode(Sha256::digest(&archive)),
        };
        let line = serde_json::to_string(&manifest).expect("it has only text and numbers") + "\n";
        let signature = self.key.sign(line.as_bytes());
        let global = self
            .key
            .sign(&[signature.as_ref(), b"test".as_slice()].concat());
        let (signature, global) = (self.encode(signature.as_ref()), STANDARD.encode(global));
        let header = format!(
            "{line}untrusted comment: test\n{signature}\ntrusted comment: test\n{global}\n"
        );
        [header.into_bytes(), archive].concat()
    }

    /// minisign puts the algorithm and the key's id before keys and signatures.
    fn encode(&self, bytes: &[u8]) -> String {
        let id = &self.key.public_key().as_ref()[..8];
        STANDARD.encode([b"Ed".as_slice(), id, bytes].concat())
    }
}

/// A small program that runs `real`. Each `build` gives a different one, and sets `TEST_BUILD`.
#[must_use]
pub fn wrapper(real: &Path, build: &str) -> Vec<u8> {
    format!(
        "#!/bin/sh\nexport TEST_BUILD='{build}'\nexec '{}' \"$@\"\n",
        real.display()
    )
    .into_bytes()
}

fn archive(version: &str, program: &[u8]) -> io::Result<Vec<u8>> {
    let mut builder = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::none()));
    for (path, content) in [("bin/pontoon", program), ("version", version.as_bytes())] {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o755);
        builder.append_data(&mut header, path, content)?;
    }
    builder.into_inner()?.finish()
}
