//! Asks the programs of a firewall for its rules, and for the ipsets that they name.

use super::listing::Listing;
use super::{ipset, set_match};
use crate::dataplane::DataplaneError;
use crate::limits::FIREWALL_READS_COUNT;
use crate::linux::guard::elements;
use crate::linux::programs::{Nft, find, run};
use std::collections::BTreeMap;

/// One reading of a firewall. Each ipset is copied once, however many rules name it.
#[derive(Debug)]
pub(super) struct Reader {
    prefix: &'static str,
    /// The name and the ranges of each ipset's copy. `None` if it cannot be copied.
    copies: BTreeMap<String, Option<(String, Vec<String>)>>,
    pub(super) has_ipsets: bool,
    /// Why an ipset could not be read.
    pub(super) error: Option<DataplaneError>,
}

impl Reader {
    /// The names of the copies begin with `prefix`.
    pub(super) const fn new(prefix: &'static str) -> Self {
        Self {
            prefix,
            copies: BTreeMap::new(),
            has_ipsets: false,
            error: None,
        }
    }

    /// Reads a table of nftables, such as `ip filter`.
    pub(super) async fn table(
        &mut self,
        nft: &Nft,
        table: &str,
    ) -> Result<Listing, DataplaneError> {
        let mut listing = Listing::of_nft(&nft.table_text(table).await?);
        let Some(name) = table
            .strip_prefix("ip ")
            .filter(|_| set_match::is_in(&listing))
        else {
            return Ok(listing);
        };
        self.has_ipsets = true;
        // Both programs must have seen the same rules, or a rule could get the ipset of another.
        for _ in 0..FIREWALL_READS_COUNT {
            let saved = output("iptables-nft-save", "iptables", &["-t", name], "").await;
            let Some(saved) = self.note(saved) else { break };
            let again = Listing::of_nft(&nft.table_text(table).await?);
            if set_match::rules(&again).eq(set_match::rules(&listing)) {
                self.add_ipsets(&mut listing, &saved).await;
                break;
            }
            listing = again;
        }
        Ok(listing)
    }

    /// Translates the output of `iptables-legacy-save`, unless none of its rules denies.
    pub(super) async fn legacy(&mut self, saved: &str) -> Result<Listing, DataplaneError> {
        if !saved.contains("-j DROP") && !saved.contains("-j REJECT") {
            return Ok(Listing::default());
        }
        let (words, input) = (["-f", "/dev/stdin"], set_match::with_placeholders(saved));
        let text = output("iptables-restore-translate", "iptables", &words, &input).await?;
        let mut listing = Listing::of_translation(&set_match::without_placeholders(&text));
        self.has_ipsets |= set_match::is_in(&listing);
        self.add_ipsets(&mut listing, saved).await;
        Ok(listing)
    }

    /// The declarations of the copies that `chains` name.
    pub(super) fn declarations(&self, chains: &str) -> String {
        let mut script = String::new();
        for (copy, ranges) in self.copies.values().flatten() {
            if chains.contains(&format!("@{copy} ")) {
                let ranges = elements(ranges);
                script += &format!("  set {copy} {{ type ipv4_addr; flags interval; {ranges}}}\n");
            }
        }
        script
    }

    /// Whether an earlier reading has declared a copy in `script`.
    pub(super) fn has_copies_in(&self, script: &str) -> bool {
        script.contains(&format!("set {}_ipset", self.prefix))
    }

    async fn add_ipsets(&mut self, listing: &mut Listing, saved: &str) {
        for name in set_match::rewrite(listing, saved) {
            if !self.copies.contains_key(&name) {
                let text = output("ipset", "ipset", &["save", &name], "").await;
                let ranges = self.note(text).and_then(|it| ipset::ranges(&it));
                let copy = format!("{}_ipset{}", self.prefix, self.copies.len());
                self.copies
                    .insert(name.clone(), ranges.map(|it| (copy, it)));
            }
            if let Some((copy, _)) = &self.copies[&name] {
                let key = format!("{}{name}", set_match::PREFIX);
                listing.sets.insert(key, format!("@{copy}"));
            }
        }
    }

    fn note(&mut self, result: Result<String, DataplaneError>) -> Option<String> {
        result.map_err(|error| self.error = Some(error)).ok()
    }
}

async fn output(
    program: &'static str,
    package: &'static str,
    words: &[&str],
    input: &str,
) -> Result<String, DataplaneError> {
    let path = find(program).ok_or(DataplaneError::ProgramMissing { program, package })?;
    let text = run(&path, words, input.as_bytes()).await?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}
