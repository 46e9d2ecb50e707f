//! Keeps a namespace's open rules from the requests that it guards elsewhere.

use super::closing::stem;
use super::{ClosedPaths, SiteAddress, Sites};
use crate::object::Name;
use crate::tenancy::{Author, Tenancy, names};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;

/// Guarded paths of an object that has no listener, or no right to its host.
pub(crate) struct RefusedPaths {
    pub(crate) by: Name,
    pub(crate) address: MeantAddress,
    pub(crate) host: String,
    pub(crate) paths: Rc<ClosedPaths>,
}

/// Where an object was meant to be served.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MeantAddress {
    /// `None` stands for the addresses of the nodes.
    Known(Option<IpAddr>),
    /// Its Gateway is missing, so it may be any.
    Unknown,
}

impl Sites {
    /// Closes refused paths where their namespace serves the host by another object, and with the
    /// right of that object. Call it before [`Self::close_unserved`].
    pub(crate) fn close_refused(&mut self, tenancy: &Tenancy) {
        let (refused, mut closed) = (std::mem::take(&mut self.refused), Vec::new());
        if refused.is_empty() {
            return;
        }
        // By namespace and host: the sites with such rules, and their listeners.
        let mut served = BTreeMap::<(&str, String), BTreeSet<(&SiteAddress, &String)>>::new();
        for (site, draft) in &self.drafts {
            for (host, authors) in &draft.authors {
                for by in authors {
                    let key = (by.name.namespace.as_str(), host.clone());
                    served.entry(key).or_default().insert((site, &by.listener));
                }
            }
        }
        for one in &refused {
            let hosts = names::matching(&one.host).into_iter();
            let own = hosts.filter_map(|host| served.get(&(one.by.namespace.as_str(), host)));
            for &(site, listener) in own.flatten() {
                let place = site.with_host(&one.host);
                let by = Author {
                    name: one.by.clone(),
                    listener: listener.clone(),
                };
                if [MeantAddress::Unknown, MeantAddress::Known(site.address)].contains(&one.address)
                    && self.nearest(&place).as_ref() == Some(site)
                    && tenancy.allows(&by, &place)
                {
                    closed.push((place, one.paths.clone(), by));
                }
            }
        }
        self.unserved.extend(closed);
    }

    /// Puts a guarded rule before the equal open one of an older object of its namespace.
    pub(crate) fn prefer_guarded(&mut self) {
        for rules in self
            .drafts
            .values_mut()
            .flat_map(|it| it.hosts.values_mut())
        {
            let mut oldest = BTreeMap::new();
            for (rank, rule) in rules.iter_mut().map(|it| (&mut it.0, &it.1)) {
                let rival = *oldest.entry((*rank, stem(&rule.matches))).or_insert(rule);
                rank.wins_ties = rival.source != rule.source
                    && rival.source.split('/').nth(1) == rule.source.split('/').nth(1)
                    && rule.is_guarded()
                    && !rival.is_guarded()
                    && !rival.backends.is_empty();
            }
        }
    }
}
