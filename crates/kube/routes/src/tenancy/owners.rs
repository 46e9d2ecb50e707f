//! Which namespace owns which name. Claims are decided one after the other, the stored ones first.

use super::wishes::Origin;
use super::{Author, Claim, GRANT_ANNOTATION, TenancyError, Wish, names};
use crate::limits::HELD_PER_NAMESPACE;
use crate::object::Kind;
use crate::store::{Object, Reader};
use pontoon_types::internal::suggest;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Owners {
    holdings: BTreeMap<String, Holding>,
    /// What administrators have written on each namespace. It has all namespaces.
    grants: BTreeMap<String, BTreeSet<String>>,
    /// The owned names under each wildcard that somebody asks for.
    beneath: BTreeMap<String, Vec<String>>,
    /// Each claim, and whether it is in use.
    decided: Vec<(Claim, bool)>,
}

/// One name and its owner.
#[derive(Default)]
struct Holding {
    owner: String,
    /// The owner has no object with the name, and may come back.
    vacant: bool,
    /// The owner's objects that share it.
    sharers: Vec<Arc<Origin>>,
    /// The listeners at which the owner serves it.
    listeners: BTreeSet<String>,
    /// Who else may use it: the namespaces of those listeners, and the lender of the name.
    trusted: BTreeSet<String>,
    /// Who had a name under this wildcard before it. They may take more.
    elders: BTreeSet<String>,
}

/// All reasons of one namespace to have one name.
#[derive(Default)]
struct Contender<'a> {
    stored: Option<&'a Claim>,
    wishes: Vec<&'a Wish>,
    /// An administrator has named exactly this.
    reserved: bool,
}

type Contenders<'a> = BTreeMap<(String, String), Contender<'a>>;

impl Owners {
    pub(super) fn decide(
        reader: &mut Reader<'_>,
        wishes: &[Wish],
        stored: &[&Claim],
        enforced: bool,
    ) -> Self {
        let mut owners = Self::default();
        // A cluster without routes does not compile for each change of a namespace.
        if wishes.is_empty() && stored.is_empty() {
            return owners;
        }
        owners.read_grants(reader);
        let contenders = owners.contenders(wishes, stored);
        let reserved = contenders
            .iter()
            .filter(|(_, it)| it.reserved && it.stored.is_none());
        let reserved: BTreeSet<String> = reserved.map(|((name, _), _)| name.clone()).collect();
        let wildcards = contenders.keys().filter(|(name, _)| name.starts_with('*'));
        owners.beneath = wildcards.map(|(it, _)| (it.clone(), Vec::new())).collect();
        let mut queue: Vec<_> = contenders.into_iter().collect();
        queue.sort_by_cached_key(|((name, _), it)| it.place_in_queue(name, enforced));
        let mut next_rank = stored.iter().map(|it| it.rank + 1).max().unwrap_or(0);
        for ((name, namespace), contender) in queue {
            // An administrator ends the wait for an owner by deleting its namespace, or by a grant.
            let is_gone = !owners.grants.contains_key(&namespace) || reserved.contains(&name);
            if !contender.is_live() && is_gone {
                continue;
            }
            let lent = owners.admit(&name, &namespace, &contender);
            let mut claim = match (contender.stored, lent) {
                (Some(stored), _) => stored.clone(),
                (None, None) => continue,
                (None, Some(lent)) => Claim {
                    name,
                    namespace,
                    rank: next_rank,
                    lent,
                    released: None,
                },
            };
            next_rank = next_rank.max(claim.rank + 1);
            let in_use = lent.filter(|_| contender.is_live());
            claim.lent = in_use.unwrap_or(claim.lent);
            owners.decided.push((claim, in_use.is_some()));
        }
        owners
    }

    /// The claims that should be stored at this time.
    pub(super) fn claims(&self, now: i64) -> Vec<Claim> {
        let mut held: BTreeMap<&str, usize> = BTreeMap::new();
        let kept = self.decided.iter().filter_map(|(claim, in_use)| {
            let next = Claim {
                released: (!in_use).then(|| claim.released.unwrap_or(now)),
                ..claim.clone()
            };
            let Some(end) = next.end() else {
                return Some(next);
            };
            let count = held.entry(&claim.namespace).or_default();
            *count += 1;
            (now < end && *count <= HELD_PER_NAMESPACE).then_some(next)
        });
        kept.collect()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.holdings.keys().map(String::as_str)
    }

    pub(super) fn is_owned(&self, claim: &str) -> bool {
        self.holdings.contains_key(claim)
    }

    /// Why an object may not use a name.
    pub(super) fn against(&self, by: &Author, claim: &str) -> Option<TenancyError> {
        self.objection(by.claimant(claim), &by.listener, claim)
    }

    /// Whether a name has no owner yet, and this namespace may take it from under a wildcard.
    pub(super) fn is_open_to_elder(&self, namespace: &str, claim: &str) -> bool {
        let wider = self
            .cover(claim)
            .filter(|_| !self.holdings.contains_key(claim));
        wider.is_some_and(|wider| wider.elders.contains(namespace))
    }

    /// Why a namespace may not have the key of a certificate. That of a wildcard opens all names
    /// under it.
    pub(super) fn against_key(&self, namespace: &str, claim: &str) -> Option<TenancyError> {
        if claim.starts_with('*') && !self.beneath.contains_key(claim) {
            return Some(TenancyError::TooManyHosts);
        }
        let beneath = self.beneath.get(claim).into_iter().flatten();
        let opened = beneath
            .map(String::as_str)
            .filter(|it| !it.starts_with('*'));
        let mut all = std::iter::once(claim).chain(opened);
        all.find_map(|name| self.objection(namespace, "", name))
    }

    /// Whether the owner of a name serves it at the Gateway of this author.
    pub(super) fn is_served_beside(&self, by: &Author, claim: &str) -> bool {
        self.holding(claim).is_some_and(|holding| {
            let mut listeners = holding.listeners.iter();
            listeners.any(|listener| gateway(listener) == gateway(&by.listener))
        })
    }

    fn objection(&self, namespace: &str, listener: &str, claim: &str) -> Option<TenancyError> {
        let holding = self.holding(claim)?;
        if holding.admits(namespace, listener) || self.is_granted(namespace, claim) {
            return None;
        }
        let (what, owner) = (names::shown(claim), holding.owner.clone());
        let present = self.grants.get(namespace).into_iter().flatten();
        let present: String = present.flat_map(|name| [name, ","]).collect();
        let mut command = suggest!("kubectl annotate namespace {}", namespace);
        if !present.is_empty() {
            command = suggest!(command => "--overwrite");
        }
        let claimed = names::written(claim);
        let command = suggest!(command => "'{}={}{}'", GRANT_ANNOTATION, present, claimed);
        let grant = format!("`{command}`");
        Some(if holding.vacant {
            TenancyError::Vacant { what, owner, grant }
        } else {
            TenancyError::Owned {
                what,
                owner,
                namespace: namespace.to_owned(),
                grant,
            }
        })
    }

    fn holding(&self, claim: &str) -> Option<&Holding> {
        self.holdings.get(claim).or_else(|| self.cover(claim))
    }

    fn cover(&self, claim: &str) -> Option<&Holding> {
        names::covering(claim).find_map(|wider| self.holdings.get(&wider))
    }

    fn is_granted(&self, namespace: &str, claim: &str) -> bool {
        let Some(granted) = self.grants.get(namespace).filter(|all| !all.is_empty()) else {
            return false;
        };
        let patterns = names::matching(names::written(claim));
        granted.contains("*") || patterns.iter().any(|pattern| granted.contains(pattern))
    }

    fn read_grants(&mut self, reader: &mut Reader<'_>) {
        for namespace in reader.list::<Object<IgnoredAny>>(Kind::Namespace.resource()) {
            let metadata = &namespace.metadata;
            let granted = names::list(metadata.annotation(GRANT_ANNOTATION).unwrap_or_default());
            let granted = granted.map(|name| name.trim_end_matches('.').to_ascii_lowercase());
            self.grants.insert(metadata.name.clone(), granted.collect());
        }
    }

    fn contenders<'a>(&self, wishes: &'a [Wish], stored: &[&'a Claim]) -> Contenders<'a> {
        let mut all = Contenders::new();
        for claim in stored {
            let key = (claim.name.clone(), claim.namespace.clone());
            all.entry(key).or_default().stored = Some(claim);
        }
        for wish in wishes {
            let key = (wish.claim.clone(), wish.namespace().to_owned());
            all.entry(key).or_default().wishes.push(wish);
        }
        for (namespace, granted) in &self.grants {
            for name in granted.iter().filter(|it| names::is_pattern(it)) {
                for name in std::iter::once(name.clone()).chain(names::deep(name)) {
                    all.entry((name, namespace.clone())).or_default().reserved = true;
                }
            }
        }
        all
    }

    /// Gives a name to a namespace, or lets it join the owner, and says whether the name is only lent.
    /// `None` is a refusal.
    fn admit(&mut self, name: &str, namespace: &str, contender: &Contender<'_>) -> Option<bool> {
        let is_granted = self.is_granted(namespace, name);
        let stood = contender.stored.is_some_and(|it| it.released.is_none());
        // Those who had a share keep it while the owner is away.
        let stays = |holding: &Holding| holding.vacant && stood && contender.is_live();
        let consents = |holding: &Holding| {
            let mut listeners = contender.wishes.iter().map(|wish| &*wish.by.listener);
            is_granted
                || stays(holding)
                || holding.admits(namespace, "")
                || listeners.any(|listener| holding.admits(namespace, listener))
        };
        if let Some(holding) = self.holdings.get_mut(name) {
            if stays(holding) {
                holding.trusted.insert(namespace.to_owned());
            }
            return consents(holding).then_some(true);
        }
        let is_own = contender.stored.is_some_and(|it| !it.lent);
        let lender = self.cover(name).filter(|wider| {
            !is_own && wider.owner != namespace && !wider.elders.contains(namespace)
        });
        if contender.is_live() && lender.is_some_and(|lender| !consents(lender)) {
            return None;
        }
        let mut holding = Holding::of(namespace, contender);
        holding.trusted.extend(lender.map(|it| it.owner.clone()));
        let is_lent = lender.is_some();
        let beneath = self.beneath.get(name).into_iter().flatten();
        let elders = beneath.filter_map(|name| self.holdings.get(name));
        holding.elders = elders.map(|elder| elder.owner.clone()).collect();
        self.holdings.insert(name.to_owned(), holding);
        for wider in names::covering(name) {
            if let Some(beneath) = self.beneath.get_mut(&wider) {
                beneath.push(name.to_owned());
            }
        }
        Some(is_lent)
    }
}

impl Holding {
    fn of(owner: &str, contender: &Contender<'_>) -> Self {
        let mut holding = Self {
            owner: owner.to_owned(),
            vacant: !contender.is_live(),
            ..Self::default()
        };
        for Wish { by, origin, .. } in &contender.wishes {
            if by.name.namespace == owner && !origin.shares.is_empty() {
                holding.sharers.push(origin.clone());
            }
            // The owner of a Gateway sees the traffic of its routes anyway.
            if let Some((namespace, _)) = gateway(&by.listener).and_then(|it| it.split_once(':')) {
                holding.trusted.insert(namespace.to_owned());
            }
            if let Some((namespace, _)) = by.listener.split_once('/') {
                holding.trusted.insert(namespace.to_owned());
                holding.listeners.insert(by.listener.clone());
            }
        }
        holding
    }

    /// A listener is named only for routes that it admits.
    fn admits(&self, namespace: &str, listener: &str) -> bool {
        let is_owners = listener
            .split_once('/')
            .is_some_and(|it| it.0 == self.owner);
        let shares = |it: &Arc<Origin>| it.shares.contains(namespace) || it.shares.contains("*");
        namespace == self.owner
            || self.trusted.contains(namespace)
            || (is_owners && self.listeners.contains(listener))
            || self.sharers.iter().any(shares)
    }
}

impl Contender<'_> {
    fn is_live(&self) -> bool {
        self.reserved || !self.wishes.is_empty()
    }

    /// Stored claims keep their order. Then come an administrator's names, and then the others by their
    /// last write: an old object that names a host today has not had it for long. Only before the rules
    /// begin, age is all that is known.
    fn place_in_queue(&self, name: &str, enforced: bool) -> impl Ord + use<> {
        let written = self.wishes.iter().map(|Wish { by, origin, .. }| {
            let is_foreign =
                |it: Option<(&str, &str)>| it.is_some_and(|it| it.0 != by.name.namespace);
            let is_guest = (
                is_foreign(by.listener.split_once('/')),
                is_foreign(gateway(&by.listener).and_then(|it| it.split_once(':'))),
            );
            let created = (!enforced).then(|| origin.created.clone());
            // A route or ListenerSet comes after what admits it, also if it was written first.
            (enforced.then_some(is_guest), created, origin.revision)
        });
        (
            self.stored.map_or(u64::MAX, |claim| claim.rank),
            !(self.reserved && enforced),
            written.min().ok_or(()),
            name.starts_with("**"),
        )
    }
}

/// The part `GATEWAY` of an [`Author`]'s listener.
fn gateway(listener: &str) -> Option<&str> {
    listener.split('/').nth(1)
}
