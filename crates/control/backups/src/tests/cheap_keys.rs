//! Repositories whose key files cost no time. With the real parameters, scrypt would take four
//! fifths of these tests. The crate `repository` and the stories use those.

use crate::Error;
use crate::repositories::{Repositories, Repository, Restic};
use aes256ctr_poly1305aes::aead::Aead as _;
use aes256ctr_poly1305aes::{Aes256CtrPoly1305Aes, Key, Nonce};
use pontoon_repository::internal::Access;
use pontoon_repository::{FileKind, Target};
use rustic_core::repofile::{KeyFile, MasterKey};
use sha2::{Digest as _, Sha256};

/// [`Restic`], with a cheap key in each repository that it creates.
pub(super) struct CheapKeys;

/// Puts a key file where a repository is about to be created. Its creation adopts the file, as it
/// does after an interruption. A repository that has files stays as it is.
pub(super) async fn prepare(at: &Target, name: &str, passphrase: &str) {
    let (store, file) = (at.store(name).unwrap(), key_file(passphrase));
    // The leader's store waits for the test's thread before it writes.
    let write = tokio::task::spawn_blocking(move || {
        let lacks = |kind| store.list(kind).is_ok_and(|files| files.is_empty());
        let kinds = [FileKind::Key, FileKind::Config, FileKind::Snapshot];
        if kinds.into_iter().all(lacks) {
            let name = hex::encode(Sha256::digest(&file));
            // The creation meets the same fault, and reports it.
            let _ = store.write(FileKind::Key, &name, file.into());
        }
    });
    write.await.unwrap();
}

fn key_file(passphrase: &str) -> Vec<u8> {
    let master_key = serde_json::to_vec(&MasterKey::new()).unwrap();
    let mut file = KeyFile {
        hostname: None,
        username: None,
        created: None,
        kdf: "scrypt".to_owned(),
        n: 16,
        r: 8,
        p: 1,
        data: vec![0; 16],
        salt: Sha256::digest(&master_key).to_vec(),
    };
    let (encrypt, k, r) = file.kdf_key(&passphrase).unwrap().to_keys();
    let cipher = Aes256CtrPoly1305Aes::new(&Key::from_iter([encrypt, k, r].concat()));
    // The data begins with its nonce.
    let sealed = cipher.encrypt(&Nonce::from([0; 16]), &*master_key);
    file.data.extend(sealed.unwrap());
    serde_json::to_vec(&file).unwrap()
}

#[tonic::async_trait]
impl Repositories for CheapKeys {
    async fn open(&self, at: &Target, name: &str, key: &str) -> Result<Box<dyn Repository>, Error> {
        Restic.open(at, name, key).await
    }

    async fn create(&self, at: &Target, name: &str, passphrase: &str) -> Result<String, Error> {
        prepare(at, name, passphrase).await;
        Restic.create(at, name, passphrase).await
    }

    async fn ensure_access(
        &self,
        at: &Target,
        name: &str,
        access: Access,
    ) -> Result<String, Error> {
        Restic.ensure_access(at, name, access).await
    }

    async fn empty(&self, at: &Target, name: &str) -> Result<(), Error> {
        Restic.empty(at, name).await
    }
}
