//! The agent's copy of the names, and what of it the server has not been told yet.

use crate::entry::Entry;
use crate::handler::Dns;
use crate::handler::confined::ConfinedPod;
use crate::lookups::{LookupReport, WatchedPod};
use crate::networks::{Membership, NetworkNames, NetworkPod};
use crate::packed::PackedEntry;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Instant;
use tokio::sync::Notify;

/// A service's namespace and name.
type Key = (String, String);

/// Takes changes without blocking. A [`super::Supervisor`] passes them on.
#[derive(Debug, Default)]
pub struct Feed {
    state: Mutex<State>,
    changed: Notify,
    confirmed: Notify,
    /// The server's last report, and when it came.
    lookups: Mutex<Option<(Instant, LookupReport)>>,
}

#[derive(Debug, Default)]
struct State {
    services: Tracked<Key, PackedEntry>,
    /// The search domains of each pod.
    clients: Tracked<IpAddr, Vec<String>>,
    confined: Tracked<String, ConfinedPod>,
    memberships: Tracked<Key, Membership>,
    /// By uid.
    containers: Tracked<String, NetworkPod>,
    watched: Tracked<String, WatchedPod>,
    position: u64,
    /// The last position that the server is known to have.
    confirmed: u64,
    /// Until then, a server that runs already may know more.
    is_complete: bool,
    is_all_due: bool,
}

/// A map that knows which of its keys have changed.
#[derive(Debug)]
struct Tracked<K, V> {
    values: BTreeMap<K, V>,
    dirty: BTreeSet<K>,
}

/// What a server is told. `None` removes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Change {
    services: Vec<(Key, Option<PackedEntry>)>,
    clients: Vec<(IpAddr, Option<Vec<String>>)>,
    confined: Vec<(String, Option<ConfinedPod>)>,
    memberships: Vec<(Key, Option<Membership>)>,
    containers: Vec<(String, Option<NetworkPod>)>,
    watched: Vec<(String, Option<WatchedPod>)>,
    /// Whether all that it does not name is gone.
    is_all: bool,
}

impl Feed {
    /// As [`Dns::observe`].
    pub fn observe(&self, service: &Service, slices: &[EndpointSlice]) {
        let metadata = &service.metadata;
        if let Some(key) = metadata.namespace.clone().zip(metadata.name.clone()) {
            let entry = Entry::read(service, slices).map(PackedEntry::from);
            let membership = Membership::of_service(metadata);
            self.change(|state| {
                state.memberships.update(key.clone(), membership) | state.services.set(key, entry)
            });
        }
    }

    /// As [`Dns::remove`].
    pub fn remove(&self, namespace: &str, name: &str) {
        let key = (namespace.to_owned(), name.to_owned());
        self.change(|state| {
            state.memberships.update(key.clone(), None) | state.services.set(key, None)
        });
    }

    /// As [`Dns::set_client`], and with `None` as [`Dns::remove_client`].
    pub fn set_client(&self, ip: IpAddr, searches: Option<&[String]>) {
        self.change(|state| state.clients.set(ip, searches.map(Vec::from)));
    }

    /// As [`Dns::confine`].
    #[doc(hidden)]
    pub fn confine(&self, uid: &str, pod: Option<ConfinedPod>) {
        self.change(|state| {
            state.position += 1;
            state.confined.set(uid.to_owned(), pod);
            true
        });
    }

    /// Gives the pod with this uid the names of its networks, or with `None` forgets it.
    #[doc(hidden)]
    pub fn set_container(&self, uid: &str, pod: Option<NetworkPod>) {
        self.change(|state| {
            let is_news = state.containers.update(uid.to_owned(), pod);
            state.position += u64::from(is_news);
            is_news
        });
    }

    /// As [`Dns::watch_lookups`].
    #[doc(hidden)]
    pub fn watch_lookups(&self, uid: &str, pod: Option<WatchedPod>) {
        self.change(|state| state.watched.update(uid.to_owned(), pod));
    }

    /// The names that watched pods fail to resolve, the most frequent first.
    #[doc(hidden)]
    pub fn failed_lookups(&self) -> LookupReport {
        let Some((received, mut report)) = self.lookups.lock().clone() else {
            return LookupReport::default();
        };
        let held = u32::try_from(received.elapsed().as_secs()).unwrap_or(u32::MAX);
        report.lookups.iter_mut().for_each(|it| it.tally.age(held));
        report.lookups.retain(|it| !it.tally.is_empty());
        report
    }

    pub(super) fn keep_lookups(&self, report: Option<LookupReport>) {
        if let Some(lookups) = report {
            *self.lookups.lock() = Some((Instant::now(), lookups));
        }
    }

    /// Counts the changes by [`Feed::confine`] and [`Feed::set_container`].
    #[doc(hidden)]
    pub fn position(&self) -> u64 {
        self.state.lock().position
    }

    /// Says that the server has all changes up to a position.
    #[doc(hidden)]
    pub fn confirm(&self, position: u64) {
        self.state.lock().confirmed = position;
        self.confirmed.notify_waiters();
    }

    /// Returns when the present position is confirmed.
    #[doc(hidden)]
    pub async fn confirmed(&self) {
        let position = self.position();
        loop {
            let notified = self.confirmed.notified();
            if self.state.lock().confirmed >= position {
                return;
            }
            notified.await;
        }
    }

    /// Says that every service that exists has been named.
    pub fn complete(&self) {
        self.change(|state| {
            state.is_all_due |= !std::mem::replace(&mut state.is_complete, true);
            state.is_all_due
        });
    }

    /// Returns when there may be something to pass on.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    fn change(&self, edit: impl FnOnce(&mut State) -> bool) {
        if edit(&mut self.state.lock()) {
            self.changed.notify_one();
        }
    }

    /// What has changed since the last call, or with `all` everything.
    pub(crate) fn take(&self, all: bool) -> Change {
        let mut state = self.state.lock();
        let all = std::mem::take(&mut state.is_all_due) || all;
        Change {
            services: state.services.take(all),
            clients: state.clients.take(all),
            confined: state.confined.take(all),
            memberships: state.memberships.take(all),
            containers: state.containers.take(all),
            watched: state.watched.take(all),
            is_all: all && state.is_complete,
        }
    }
}

impl<K, V> Default for Tracked<K, V> {
    fn default() -> Self {
        Self {
            values: BTreeMap::new(),
            dirty: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone, V: PartialEq + Clone> Tracked<K, V> {
    /// Returns whether that is news. A removal always is: the server may have known the key earlier.
    fn set(&mut self, key: K, value: Option<V>) -> bool {
        match value {
            Some(value) if self.values.get(&key) == Some(&value) => return false,
            Some(value) => self.values.insert(key.clone(), value),
            None => self.values.remove(&key),
        };
        self.dirty.insert(key);
        true
    }

    /// As [`Tracked::set`], where most keys never have a value. The server loses those of an earlier
    /// agent when it is told all.
    fn update(&mut self, key: K, value: Option<V>) -> bool {
        (value.is_some() || self.values.contains_key(&key)) && self.set(key, value)
    }

    fn take(&mut self, all: bool) -> Vec<(K, Option<V>)> {
        let mut keys = std::mem::take(&mut self.dirty);
        if all {
            keys.extend(self.values.keys().cloned());
        }
        let entry = |key| {
            let value = self.values.get(&key).cloned();
            (key, value)
        };
        keys.into_iter().map(entry).collect()
    }
}

impl Change {
    pub(crate) fn apply(self, dns: &Dns) {
        if self.is_all {
            let keys = self.services.iter().map(|(key, _)| (&*key.0, &*key.1));
            dns.retain(&keys.collect());
            dns.retain_clients(&self.clients.iter().map(|(ip, _)| *ip).collect());
            dns.retain_confined(|uid| self.confined.iter().any(|it| it.0 == uid));
            dns.containers
                .retain(|uid| self.containers.iter().any(|it| it.0 == uid));
            dns.failures
                .retain(|uid| self.watched.iter().any(|it| it.0 == uid));
        }
        let mut names = dns.containers.names.write();
        if self.is_all {
            *names = NetworkNames::default();
        }
        for (key, membership) in self.memberships {
            names.set(key, membership);
        }
        drop(names);
        for (uid, pod) in self.containers {
            dns.set_container(uid, pod);
        }
        for (uid, pod) in self.watched {
            dns.watch_lookups(&uid, pod);
        }
        for (uid, pod) in self.confined {
            dns.confine(uid, pod);
        }
        for ((namespace, name), entry) in self.services {
            match entry.map(|entry| dns.upsert(&entry.unpack())) {
                Some(Ok(())) => {}
                Some(Err(error)) => eprintln!("service {namespace}/{name} has no names: {error}"),
                None => dns.remove(&namespace, &name),
            }
        }
        for (ip, searches) in self.clients {
            dns.set_client(ip, &searches.unwrap_or_default());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    fn observe(feed: &Feed, name: &str, address: &str) {
        let metadata = json!({"namespace": "shop", "name": name});
        let service = json!({"metadata": metadata, "spec": {"clusterIP": address}});
        feed.observe(&serde_json::from_value(service).unwrap(), &[]);
    }

    #[test]
    fn only_news_is_passed_on_and_unnamed_services_go_only_when_all_were_named() {
        let feed = Feed::default();
        let taken = |all| {
            let change = feed.take(all);
            let names = change.services.into_iter().map(|((_, name), _)| name);
            (names.collect::<String>(), change.is_all)
        };
        observe(&feed, "a", "10.96.0.2");
        observe(&feed, "b", "10.96.0.3");
        assert_eq!(taken(true), ("ab".into(), false));
        observe(&feed, "a", "10.96.0.2");
        observe(&feed, "b", "10.96.0.4");
        feed.remove("shop", "c");
        assert_eq!(taken(false), ("bc".into(), false));
        feed.complete();
        assert_eq!(taken(false), ("ab".into(), true));
        feed.complete();
        assert_eq!(taken(false), (String::new(), false));
    }
}
