//! Closes the guarded paths that are not served, so that no open rule gets their requests.
//!
//! Closing never fails. It gets coarser as its space runs out:
//! 1. each path gets a rule that answers 403;
//! 2. a namespace gets one such rule for a host, with the common prefix of its paths;
//! 3. that rule gets a site of its own, so that a shared site stays within its limit.
//!
//! These rules have an author like any other, so [`Sites::separate`] keeps them from others' hosts.
//! They use only what every version of a node understands.

use super::{Draft, Rank, SiteAddress, Sites};
use crate::entry::Rule;
use crate::guards::{ANY_CASE, covering};
use crate::limits::{CLOSING_BYTES, OBJECT_BYTES, SITE_CLOSING_BYTES};
use crate::steps::Step;
use crate::tenancy::{Author, names};
use crate::{Match, Text, Tls, compat};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Requests to refuse. Hosts and ports share one copy.
pub(crate) struct ClosedPaths {
    each: Vec<(Rank, Match)>,
    all: (Rank, Match),
}

/// The closing rules of one site.
#[derive(Default)]
pub(super) struct ClosingRules {
    bytes: usize,
    bytes_by_namespace: BTreeMap<String, usize>,
    /// The position of each rule with a common prefix, by host and namespace.
    merged: BTreeMap<(String, String), usize>,
}

impl ClosedPaths {
    /// `None` if there are none.
    pub(crate) fn new(each: Vec<(Rank, Match)>) -> Option<Rc<Self>> {
        let rank = each.iter().map(|it| it.0).max()?;
        let all = (rank, covering(each.iter().map(|it| &it.1)));
        Some(Rc::new(Self { each, all }))
    }
}

impl ClosingRules {
    /// Whether less than one part in so many of the space is used.
    fn is_below(&self, parts: usize, by: &Author) -> bool {
        let own = self.bytes_by_namespace.get(&by.name.namespace);
        self.bytes < SITE_CLOSING_BYTES / parts && own.is_none_or(|it| *it < CLOSING_BYTES / parts)
    }
}

impl Sites {
    /// Notes paths of the host of `place`. The caller has checked that `by` may use that host.
    pub(crate) fn close_later(&mut self, place: SiteAddress, paths: Rc<ClosedPaths>, by: &Author) {
        self.unserved.push((place, paths, by.clone()));
    }

    /// Closes each noted path in the site that gets its requests. Call it when all sites are open.
    pub(crate) fn close_unserved(&mut self) {
        for (place, paths, by) in std::mem::take(&mut self.unserved) {
            if let Some(site) = self.nearest(&place) {
                self.close(&site, &place.host, &paths, &by);
            }
        }
    }

    /// The site that gets the requests for a host.
    pub(crate) fn nearest(&self, place: &SiteAddress) -> Option<SiteAddress> {
        let patterns = names::matching(&place.host);
        let mut sites = patterns.iter().map(|it| place.with_host(it));
        sites.find(|it| self.drafts.contains_key(it))
    }

    pub(super) fn close(
        &mut self,
        site: &SiteAddress,
        host: &str,
        paths: &ClosedPaths,
        by: &Author,
    ) {
        let Some(site) = self.site_for_closing(site, host, by) else {
            return;
        };
        let Some(draft) = self.drafts.get_mut(&site) else {
            return;
        };
        let spent = self
            .closing_bytes_by_source
            .entry(by.name.source())
            .or_default();
        for (rank, matches) in &paths.each {
            if *spent > OBJECT_BYTES || !draft.closing.is_below(2, by) {
                return draft.close_prefix(host, &paths.all, by);
            }
            let rank = draft.rank_beside_rival(host, *rank, matches, by);
            *spent += draft.refuse(host, rank, matches, by);
        }
    }

    /// `None` if the connections go to the pods of another namespace, which `by` cannot guard.
    fn site_for_closing(
        &mut self,
        site: &SiteAddress,
        host: &str,
        by: &Author,
    ) -> Option<SiteAddress> {
        let draft = self.drafts.get_mut(site)?;
        let passes = matches!(draft.tls, Tls::Pass(_));
        if passes && draft.opener.namespace != by.name.namespace {
            return None;
        }
        // A node sees no paths in TLS that it passes on.
        let tls = if passes {
            Tls::Terminate(Vec::new())
        } else {
            draft.tls.clone()
        };
        let covers_site = names::matching(&site.host).iter().any(|it| it == host);
        if covers_site || (!passes && draft.closing.is_below(1, by)) {
            draft.tls = tls;
            return Some(site.clone());
        }
        let own = site.with_host(host);
        self.drafts
            .entry(own.clone())
            .or_insert_with(|| Draft::new(&by.name, tls));
        Some(own)
    }
}

impl Draft {
    /// A closing rule goes before an open rule of its own namespace for the same path. It goes
    /// behind any other rule for that path.
    fn rank_beside_rival(&self, host: &str, rank: Rank, matches: &Match, by: &Author) -> Rank {
        let shape = |it: Rank| (it.exact, it.regex, it.method, it.headers, it.query);
        let mut rules = self.hosts.get(host).into_iter().flatten();
        let same =
            rules.find(|it| shape(it.0) == shape(rank) && stem(&it.1.matches) == stem(matches));
        let Some((other, rival)) = same else {
            return rank.winning_ties();
        };
        let is_open = !rival.backends.is_empty() && !rival.steps.iter().any(Step::is_guard);
        if is_open && rival.source.split('/').nth(1) == Some(by.name.namespace.as_str()) {
            rank.max(*other).winning_ties()
        } else {
            rank.min(*other)
        }
    }

    fn close_prefix(&mut self, host: &str, (rank, matches): &(Rank, Match), by: &Author) {
        let rules = self.hosts.entry(host.to_owned()).or_default();
        let key = (host.to_owned(), by.name.namespace.clone());
        let position = *self.closing.merged.entry(key).or_insert(rules.len());
        if let Some((known, rule)) = rules.get_mut(position) {
            *known = rank.winning_ties().max(*known);
            rule.matches = covering([&rule.matches, matches]);
        } else {
            self.refuse(host, rank.winning_ties(), matches, by);
        }
    }

    /// Gives the bytes of the rule.
    fn refuse(&mut self, host: &str, rank: Rank, matches: &Match, by: &Author) -> usize {
        let rule = Rule::refusing(by.name.source(), matches.clone());
        let bytes = host.len() + compat::encoded_bytes(&rule);
        self.closing.bytes += bytes;
        *self
            .closing
            .bytes_by_namespace
            .entry(by.name.namespace.clone())
            .or_default() += bytes;
        self.push(host, rank, rule, by);
        bytes
    }
}

impl Rank {
    fn winning_ties(self) -> Self {
        Self {
            wins_ties: true,
            ..self
        }
    }
}

/// A path without what its type adds.
pub(super) fn stem(matches: &Match) -> Option<&str> {
    Some(match matches.path.as_ref()? {
        Text::Exact(text) => text.as_str(),
        Text::Segments(text) | Text::Prefix(text) | Text::Regex(text) => text
            .strip_prefix(ANY_CASE)
            .unwrap_or(text)
            .trim_end_matches('/'),
    })
}
