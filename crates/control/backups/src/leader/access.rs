//! A backup or a check passes only if the passphrase alone opens its repositories.

use super::Leader;
use crate::records::{self, ONLY, Series, State};
use crate::repositories::Repository;
use crate::{Error, catalog};
use pontoon_repository::internal::Access;

impl Leader<'_> {
    /// Opens the repository of a series, after it has repaired what the passphrase needs.
    pub(super) async fn open_series(
        &self,
        path: &str,
        master_key: &str,
    ) -> Result<Box<dyn Repository>, Error> {
        let name = catalog::repository_of(path);
        let series: Series = records::get(&self.view(), path).unwrap_or_default();
        let proof = self
            .ensure_access(&name, master_key, &series.key_proof)
            .await?;
        if proof != series.key_proof {
            let written = Box::pin(self.write(|draft| {
                if let Some(mut series) = records::get::<Series>(draft.view, path) {
                    series.key_proof.clone_from(&proof);
                    records::put(draft, path, &series);
                }
                Ok(())
            }));
            written.await?;
        }
        self.open(&name, master_key).await
    }

    /// Repairs what the passphrase needs in the repository of the objects.
    pub(super) async fn ensure_access_to_objects(&self) -> Result<(), Error> {
        let known = records::state(&self.view()).key_proof;
        let proof = self
            .ensure_access(catalog::OBJECTS, &self.setting.master_key, &known)
            .await?;
        if proof == known {
            return Ok(());
        }
        let written = Box::pin(self.write(|draft| {
            records::change(draft, ONLY, |it: &mut State| {
                it.key_proof.clone_from(&proof)
            });
            Ok(())
        }));
        written.await
    }

    async fn ensure_access(&self, name: &str, key: &str, proof: &str) -> Result<String, Error> {
        let access = Access {
            master_key: key.to_owned(),
            passphrase: self.setting.passphrase.clone(),
            proof: proof.to_owned(),
            // Who opens the objects has the master keys of the others anyway.
            joins_other_keys: name != catalog::OBJECTS,
        };
        self.repositories
            .ensure_access(&self.target(), name, access)
            .await
    }
}
