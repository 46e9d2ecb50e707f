//! Who may use an image that is on this node already.
//!
//! A private image was fetched with a login. Another pod may use it without asking the registry
//! only if it has the same login. This is what kubelet does with `NeverVerifyPreloadedImages`, its
//! default: an image that nobody fetched, such as one from an archive, is for all.
//!
//! A grant is written before the image gets its name, so there is no moment at which it is for all.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::image::Digest;
use crate::limits::REMEMBERED_LOGINS;
use crate::logins::{Login, Owner};

/// The grants of this node, one file for an image of a repository.
#[derive(Debug)]
pub struct Grants {
    directory: PathBuf,
    writes: Mutex<()>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Grant {
    /// For whoever reads the file.
    image: String,
    everybody: bool,
    /// Digests of logins.
    logins: Vec<String>,
}

impl Grants {
    pub fn new(state: &Path) -> Self {
        Self {
            directory: state.join("grants"),
            writes: Mutex::new(()),
        }
    }

    fn file(&self, place: &str, target: &Digest) -> PathBuf {
        let sum = Sha256::digest(format!("{place}@{target}"));
        self.directory.join(hex::encode(sum))
    }

    fn read(&self, place: &str, target: &Digest) -> io::Result<Option<Grant>> {
        match fs::read(self.file(place, target)) {
            // What cannot be read grants nothing, so that the registry is asked.
            Ok(text) => Ok(Some(serde_json::from_slice(&text).unwrap_or_default())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether anything is remembered of an image.
    pub fn knows(&self, place: &str, target: &Digest) -> bool {
        self.file(place, target).exists()
    }

    /// Whether a pod with these logins may use an image of a repository without asking.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn permits<'a>(
        &self,
        place: &str,
        target: &Digest,
        logins: impl Iterator<Item = &'a Login>,
    ) -> io::Result<bool> {
        let Some(grant) = self.read(place, target)? else {
            return Ok(true);
        };
        let own: BTreeSet<String> = logins.map(Login::fingerprint).collect();
        Ok(grant.everybody || grant.logins.iter().any(|login| own.contains(login)))
    }

    /// Remembers that a registry gave the image to this login, or to everybody.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn add(&self, place: &str, target: &Digest, login: Option<&Login>) -> io::Result<()> {
        let _write = self.writes.lock();
        let before: Option<Grant> = self.read(place, target)?;
        let mut grant: Grant = before.clone().unwrap_or_default();
        grant.image = format!("{place}@{target}");
        match login {
            Some(login) if login.owner == Owner::Pod => {
                let login: String = login.fingerprint();
                if !grant.logins.contains(&login) {
                    grant.logins.push(login);
                }
                let surplus = grant.logins.len().saturating_sub(REMEMBERED_LOGINS);
                grant.logins.drain(..surplus);
            }
            _ => grant.everybody = true,
        }
        if before.as_ref() == Some(&grant) {
            return Ok(());
        }
        fs::create_dir_all(&self.directory)?;
        let json = serde_json::to_vec(&grant)?;
        pontoon_files::replace_shared(&self.file(place, target), &json, pontoon_files::PRIVATE)
    }

    /// Forgets who may use an image that is gone.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn remove(&self, place: &str, target: &Digest) -> io::Result<()> {
        let _write = self.writes.lock();
        match fs::remove_file(self.file(place, target)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(user: &str, owner: Owner) -> Login {
        Login {
            owner,
            user: user.to_owned(),
            password: "secret".to_owned(),
            identity_token: None,
        }
    }

    #[test]
    fn a_private_image_is_for_those_who_were_given_it() {
        let place = tempfile::tempdir().expect("a directory");
        let target = Digest::of(b"an image");
        let (ann, bob) = (login("ann", Owner::Pod), login("bob", Owner::Pod));
        let permits = |login: Option<&Login>| {
            let grants = Grants::new(place.path());
            let permitted = grants.permits("ex.org/a", &target, login.into_iter());
            permitted.expect("readable")
        };
        assert!(permits(None), "nobody fetched it");
        let grants = Grants::new(place.path());
        grants
            .add("ex.org/a", &target, Some(&ann))
            .expect("written");
        assert!(permits(Some(&ann)) && !permits(Some(&bob)) && !permits(None));
        grants
            .add("ex.org/a", &target, Some(&login("node", Owner::Node)))
            .expect("written");
        assert!(permits(None));
        grants.remove("ex.org/a", &target).expect("removed");
        assert!(permits(Some(&bob)));
    }
}
