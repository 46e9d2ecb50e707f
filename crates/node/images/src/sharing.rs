//! What a runtime keeps for sharing images with other nodes (ADR 50).
//!
//! Its grants are stricter than those of `grants`: a node's own login opens an image to all pods of
//! that node, but only to other nodes that have the same login.

use parking_lot::Mutex;
use pontoon_runtime::internal::LoadedImages;
use pontoon_runtime::internal::sharing::{ANONYMOUS, ImagePeers, PulledImage};
use pontoon_runtime::{PullPolicy, records};
use ring::pbkdf2;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use crate::image::Digest;
use crate::limits::{GRANT_ROUNDS, IMPORT_QUEUE_TIME, SHARED_GRANTS};
use crate::logins::Login;
use crate::reference::Reference;
use crate::turns::Turns;

#[derive(Debug)]
pub struct Sharing {
    /// One file for each pulled name.
    directory: PathBuf,
    writes: Mutex<()>,
    /// Weak, because the agent owns the runtime.
    peers: Mutex<Option<Weak<dyn ImagePeers>>>,
    imports: Turns,
}

/// What stands for a login outside this node. It is valid for one repository. The hash is slow,
/// because servers store it, and they do not have the passwords of nodes.
pub async fn grant_of(name: &Reference, login: Option<&Login>) -> Option<String> {
    let Some(login) = login else {
        return Some(ANONYMOUS.to_owned());
    };
    let (salt, secret) = (
        format!("{} {}", name.place(), login.user),
        login.fingerprint(),
    );
    let hashed = tokio::task::spawn_blocking(move || {
        let mut key = [0_u8; 32];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            GRANT_ROUNDS,
            salt.as_bytes(),
            secret.as_bytes(),
            &mut key,
        );
        Digest::of(&key).hex().to_owned()
    });
    hashed.await.ok()
}

impl Sharing {
    pub fn new(state: &Path) -> Self {
        Self {
            directory: state.join("shared"),
            writes: Mutex::default(),
            peers: Mutex::default(),
            imports: Turns::default(),
        }
    }

    pub fn attach(&self, peers: Weak<dyn ImagePeers>) {
        *self.peers.lock() = Some(peers);
    }

    pub fn peers(&self) -> Option<Arc<dyn ImagePeers>> {
        self.peers.lock().as_ref()?.upgrade()
    }

    /// Gets a missing name from the cluster's loaded images. The replicas of a pod share one download.
    pub async fn fetch_loaded(
        &self,
        into: &dyn LoadedImages,
        name: &Reference,
        policy: PullPolicy,
    ) {
        let name = name.to_string();
        // The pull that follows reports an error of the runtime.
        if policy != PullPolicy::Always
            && let Some(peers) = self.peers()
            && !into.has(&name).await.unwrap_or(true)
        {
            let asked = tokio::time::Instant::now();
            let _turn = self.imports.take(&name).await;
            // Pods that waited for a slow failure do not repeat it one after the other.
            let has_waited = asked.elapsed() >= IMPORT_QUEUE_TIME;
            if !has_waited && !into.has(&name).await.unwrap_or(true) {
                peers.fetch_loaded(into, &name).await;
            }
        }
    }

    pub fn find(&self, name: &str, digest: &Digest) -> Option<PulledImage> {
        let found: PulledImage = records::read_record(&self.file(name)).ok()??;
        (found.digest == digest.as_str()).then_some(found)
    }

    /// Records a pull. Without a grant, servers learn its digest, but no node gets it from here.
    pub fn add(&self, name: &str, digest: &Digest, grant: Option<String>, is_resolved: bool) {
        let _write = self.writes.lock();
        let before = self.find(name, digest);
        let mut image = before.clone().unwrap_or_else(|| PulledImage {
            name: name.to_owned(),
            digest: digest.to_string(),
            grants: Vec::new(),
            is_resolved,
        });
        image.is_resolved |= is_resolved;
        if let Some(grant) = grant
            && !image.grants.contains(&grant)
        {
            image.grants.insert(0, grant);
            image.grants.truncate(SHARED_GRANTS);
        }
        if before.as_ref() != Some(&image)
            && let Err(error) = fs::create_dir_all(&self.directory)
                .and_then(|()| records::write_record(&self.file(name), &image))
        {
            tracing::warn!(image = name, %error, "other nodes will not get this image from here");
        }
    }

    pub fn offer(&self, name: &Reference, digest: &Digest) {
        if let Some(peers) = self.peers()
            && let Some(image) = self.find(&name.to_string(), digest)
        {
            peers.offer(image);
        }
    }

    pub fn forget(&self, name: &str) {
        // Most loaded images have no file, and a file without its image has no effect.
        let _ = fs::remove_file(self.file(name));
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.join(Digest::of(name.as_bytes()).hex())
    }
}
