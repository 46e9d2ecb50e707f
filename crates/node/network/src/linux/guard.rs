//! The table that says who may send what, with or without network policies.
//!
//! Each change replaces all of it in one transaction.

mod outsiders;
mod rules;
mod sealed;

pub(super) use self::outsiders::{CLOSED_CHAIN, Denials, mark_as_denied};
pub(super) use self::rules::{Rules, elements};
pub(super) use self::sealed::{ENCRYPT_MARK, Sealed};
use super::journal::Changed;
use super::openings::Firewall;
use super::programs::Nft;
use crate::dataplane::DataplaneError;

#[derive(Debug)]
pub(super) struct Guard {
    nft: Nft,
    rules: Rules,
    /// What the kernel has, if that is known.
    written: Option<Rules>,
}

impl Guard {
    pub(super) const fn new(rules: Rules, nft: Nft) -> Self {
        Self {
            nft,
            rules,
            written: None,
        }
    }

    /// Changes the rules.
    ///
    /// # Errors
    /// What `nft` said. The change is remembered, and the next call or repair writes it.
    pub(super) async fn change(
        &mut self,
        change: impl FnOnce(&mut Rules),
    ) -> Result<(), DataplaneError> {
        change(&mut self.rules);
        if self.written.as_ref() != Some(&self.rules) {
            self.written = None;
            self.nft.run(&self.rules.script()).await?;
            self.written = Some(self.rules.clone());
        }
        Ok(())
    }

    /// Takes a firewall's denials for the next change.
    ///
    /// # Errors
    /// `nft` refuses them. They are left out then, so that the other rules can still be written.
    pub(super) async fn stage(
        &mut self,
        firewall: Firewall,
        denials: Denials,
    ) -> Result<(), DataplaneError> {
        if denials == Denials::default() {
            self.rules.denials.remove(&firewall);
        } else if self.rules.denials.get(&firewall) != Some(&denials) {
            let mut rules = self.rules.clone();
            rules.denials.insert(firewall, denials);
            self.nft.check(&rules.script()).await?;
            self.rules = rules;
        }
        Ok(())
    }

    pub(super) fn denials(&self, firewall: Firewall) -> Option<&Denials> {
        self.rules.denials.get(&firewall)
    }

    /// Writes the table anew if it is missing or may have been changed. Returns whether that was
    /// certainly needed.
    pub(super) async fn repair(&mut self, changed: Changed) -> Result<bool, DataplaneError> {
        let is_needed =
            changed == Changed::Yes || !self.nft.tables().await?.contains(&self.rules.table());
        if is_needed || changed == Changed::Perhaps {
            self.written = None;
        }
        self.change(|_| {}).await.map(|()| is_needed)
    }

    pub(super) async fn delete(&mut self) -> Result<(), DataplaneError> {
        self.written = None;
        self.nft.run(&self.rules.removal()).await
    }
}
