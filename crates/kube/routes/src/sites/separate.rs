//! Keeps wildcards and rules without a host from the requests for other namespaces' hosts.
//!
//! A node gives a request to the most specific site of its port, and there falls back on wider rules.
//! Where that would lead to a stranger, the host gets a site of its own with only the allowed rules.

use super::{ClosedPaths, Draft, Rank, SiteAddress, SiteError, Sites};
use crate::object::Name;
use crate::tenancy::{Author, Tenancy, names};
use crate::{Match, Tls};
use std::collections::{BTreeMap, BTreeSet};

/// The use of a host that an object does not name.
const UNNAMED: &str = "by a wider pattern";

/// What a host may have of one wider site.
struct Share {
    site: SiteAddress,
    tls: Tls,
    /// For each pattern that matches the host, those whose rules stay.
    authors: BTreeMap<String, Vec<Author>>,
    is_whole: bool,
}

impl Sites {
    /// Gives the problems of objects whose rules did not fit.
    pub(crate) fn separate(&mut self, tenancy: &mut Tenancy) -> Vec<(Name, SiteError)> {
        let mut named: BTreeMap<SiteAddress, BTreeSet<String>> = BTreeMap::new();
        for (place, draft) in &self.drafts {
            if place.host.is_empty() || place.host.starts_with('*') {
                let hosts = named.entry(place.with_host("")).or_default();
                hosts.extend(draft.hosts.keys().cloned());
            }
        }
        let (mut made, mut problems) = (BTreeSet::new(), Vec::new());
        for (port, mut hosts) in named {
            hosts.extend(tenancy.owned().map(str::to_owned));
            let mut hosts = Vec::from_iter(hosts);
            // The site that a wildcard gets hides the names under it, so those come later.
            hosts.sort_by_key(|host| (host.matches('.').count(), !host.starts_with('*')));
            for host in hosts {
                let place = port.with_host(&host);
                if !self.drafts.contains_key(&place)
                    && let Some(share) = self.needed(tenancy, &place, &made)
                {
                    problems.extend(self.copy(&place, share));
                    made.insert(place);
                }
            }
        }
        problems
    }

    /// What the site of a host must have, if it needs one. `made` are such sites of other hosts.
    fn needed(
        &self,
        tenancy: &mut Tenancy,
        place: &SiteAddress,
        made: &BTreeSet<SiteAddress>,
    ) -> Option<Share> {
        let patterns = names::matching(&place.host);
        let sites = patterns.iter().map(|pattern| place.with_host(pattern));
        let sites: Vec<_> = sites
            .filter_map(|it| self.drafts.get_key_value(&it))
            .collect();
        let answers = |draft: &Draft| {
            matches!(draft.tls, Tls::Pass(_))
                || patterns.iter().any(|it| draft.hosts.contains_key(it))
        };
        if !sites.iter().any(|(_, draft)| answers(draft)) {
            return None;
        }
        let (nearest, draft) = sites[0];
        let mut given = sites.iter().filter(|(site, _)| !made.contains(*site));
        match given.find_map(|(site, draft)| draft.share(tenancy, site, place, &patterns)) {
            Some(share) => (!share.is_whole || share.site != *nearest).then_some(share),
            None => answers(draft).then(|| Share {
                site: nearest.clone(),
                tls: match draft.tls {
                    Tls::None => Tls::None,
                    _ => Tls::Terminate(Vec::new()),
                },
                authors: BTreeMap::new(),
                is_whole: false,
            }),
        }
    }

    fn copy(&mut self, place: &SiteAddress, share: Share) -> Vec<(Name, SiteError)> {
        let Some(source) = self.drafts.remove(&share.site) else {
            return Vec::new();
        };
        let draft = Draft::new(&source.opener, share.tls);
        self.drafts.insert(place.clone(), draft);
        let mut problems = Vec::new();
        for (pattern, authors) in &share.authors {
            let authors: BTreeMap<String, &Author> =
                authors.iter().map(|it| (it.name.source(), it)).collect();
            let mut lost = BTreeMap::<&Author, Vec<(Rank, Match)>>::new();
            for (rank, rule) in source.hosts.get(pattern).into_iter().flatten() {
                let Some(by) = authors.get(&rule.source).copied() else {
                    continue;
                };
                if !lost.contains_key(by) {
                    let Err(problem) = self.add(place, pattern, *rank, rule, by) else {
                        continue;
                    };
                    problems.push((by.name.clone(), problem));
                }
                let guarded = lost.entry(by).or_default();
                // On port 80, a redirect to HTTPS stands for a guarded rule.
                if rule.is_guarded() || rule.backends.is_empty() {
                    guarded.push((*rank, rule.matches.clone()));
                }
            }
            for (by, guarded) in lost {
                if let Some(paths) = ClosedPaths::new(guarded) {
                    self.close(place, pattern, &paths, by);
                }
            }
        }
        self.drafts.insert(share.site, source);
        problems
    }
}

impl Draft {
    /// `None` if the site is all strangers'.
    fn share(
        &self,
        tenancy: &mut Tenancy,
        site: &SiteAddress,
        place: &SiteAddress,
        patterns: &[String],
    ) -> Option<Share> {
        let mut allows = |by: &Author| tenancy.check(by, place, || UNNAMED.to_owned()).is_ok();
        let (mut authors, mut is_whole) = (BTreeMap::new(), true);
        for (pattern, all) in patterns
            .iter()
            .filter_map(|it| self.authors.get_key_value(it))
        {
            // Rules that name the host were checked when they were added.
            let kept = all.iter().filter(|by| *pattern == place.host || allows(by));
            let kept: Vec<Author> = kept.cloned().collect();
            is_whole &= kept.len() == all.len();
            if !kept.is_empty() {
                authors.insert(pattern.clone(), kept);
            }
        }
        let openers: Vec<_> = self.openers.iter().filter(|(by, _)| allows(by)).collect();
        if authors.is_empty() && openers.is_empty() {
            return None;
        }
        let mut tls = self.tls.clone();
        if let Tls::Terminate(keys) = &mut tls {
            let count = keys.len();
            keys.retain(|key| openers.iter().any(|(_, brought)| brought.contains(key)));
            is_whole &= keys.len() == count;
        }
        Some(Share {
            site: site.clone(),
            tls,
            authors,
            is_whole,
        })
    }
}
