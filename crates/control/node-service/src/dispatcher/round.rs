//! What all nodes share, at one revision.

use crate::limits::{FLOOD_PAUSES, FLOOD_SERVICES};
use crate::pod_routes;
use crate::pod_routes::{NODES, Routes};
use crate::services;
use crate::services::{Published, SERVICES};
use pontoon_services::Name;
use pontoon_state::records::{Wish, members};
use pontoon_state::{Change, Key, View};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A session keeps the last one that it sent, and sends the difference to the next that it sees.
#[derive(Default)]
pub(crate) struct Round {
    /// Where every server is reached. Empty in a cluster that keeps no members.
    pub(crate) servers: Vec<String>,
    pub(crate) routes: Arc<Routes>,
    pub(crate) services: Arc<Published>,
}

/// What has changed since the last round.
#[derive(Default)]
pub(super) struct Pending {
    /// Whether it is more than added endpoints.
    pub(super) is_urgent: bool,
    services: BTreeSet<Name>,
    with_new_service: BTreeSet<Arc<str>>,
    nodes: BTreeSet<Key>,
}

impl Pending {
    pub(super) fn everything(view: &View) -> Self {
        let keys = |resource| view.list(resource, None).map(|object| &object.key);
        let name = |key: &Key| Name::new(&key.namespace, &key.name);
        Self {
            is_urgent: true,
            services: keys(SERVICES).map(name).collect(),
            with_new_service: BTreeSet::new(),
            nodes: keys(NODES).cloned().collect(),
        }
    }

    /// Takes a change of a service or of a slice.
    pub(super) fn add_service(&mut self, change: &Change, view: &View) {
        let key = &change.object().key;
        if change.before.is_none() && &*key.resource == SERVICES {
            self.with_new_service.insert(key.namespace.clone());
        }
        self.services.extend(services::concerned_by(change));
        self.is_urgent = self.is_urgent || (self.is_due() && !services::only_adds(change, view));
    }

    pub(super) fn is_due(&self) -> bool {
        self.is_urgent || !self.services.is_empty()
    }

    /// How many usual pauses it may wait after the last round.
    pub(super) fn pauses(&self) -> u32 {
        if self.is_urgent || self.services.len() < FLOOD_SERVICES {
            1
        } else {
            FLOOD_PAUSES
        }
    }

    pub(super) fn has_new_service(&self, namespace: &str) -> bool {
        self.with_new_service.contains(namespace)
    }

    pub(super) fn add_node(&mut self, change: &Change, view: &View) {
        let [before, after] =
            [&change.before, &change.after].map(|node| pod_routes::of(view, node.as_ref()?));
        if before != after {
            self.nodes.insert(change.object().key.clone());
            self.is_urgent = true;
        }
    }

    pub(super) fn into_round(self, last: &Round, view: &View) -> Round {
        let routes = last.routes.next(self.nodes.into_iter().map(|key| {
            let route = view.get(&key).and_then(|node| pod_routes::of(view, node));
            (key.name, route)
        }));
        let present = members(view).into_iter().map(|(_, member)| member);
        let present = present.filter(|it| it.wish != Wish::Removed && !it.api_address.is_empty());
        let servers = present.map(|member| format!("https://{}", member.api_address));
        Round {
            servers: servers.collect(),
            routes,
            services: last.services.next(view, &self.services),
        }
    }
}
