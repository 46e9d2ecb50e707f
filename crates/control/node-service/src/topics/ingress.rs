//! The topic `routes`: sites and certificates. A node that does not serve gets none, and so no keys.

use super::{Entries, Kind, Topic};
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use pontoon_objects::routing;
use pontoon_routes::internal::{Entry, table};
use pontoon_routes::tenancy::{EXTERNAL_NAMES_ENFORCED, Permit};
use pontoon_routes::{Compiled, object};
use pontoon_state::{Change, ChangeSet, Key, Object, View};
use std::marker::PhantomData;
use std::sync::Arc;

pub(crate) const KIND: Kind = Kind {
    name: pontoon_routes::TOPIC,
    open: |node| Box::new(Sites::<CurrentTable>::new(node)),
    concerns,
};

pub(crate) const EXTERNAL_NAMES: Kind = Kind {
    name: pontoon_routes::tenancy::EXTERNAL_NAMES_TOPIC,
    open: |node| Box::new(ExternalNames(Sites::new(node))),
    concerns: KIND.concerns,
};

fn concerns(change: &Change, view: &View) -> bool {
    let key = &change.object().key;
    // Some ConfigMaps change every second, and only a policy of their namespace reads them.
    if key.is::<ConfigMap>() {
        let policies = object::Kind::BackendTLSPolicy.resource();
        return view.list(policies, Some(&*key.namespace)).next().is_some();
    }
    is_chosen_anew(change) || routing::may_touch(change)
}

/// Whether a node becomes a gateway by its label, or ceases to be one.
fn is_chosen_anew(change: &Change) -> bool {
    let is_chosen = |node: &Option<Arc<Object>>| node.as_deref().is_some_and(routing::is_chosen);
    change.object().key.is::<Node>() && is_chosen(&change.before) != is_chosen(&change.after)
}

/// How the entries of the table are written.
pub(crate) trait Form: Send + Sync + 'static {
    fn encode(entry: &Entry) -> Vec<u8>;
}

struct CurrentTable;

impl Form for CurrentTable {
    fn encode(entry: &Entry) -> Vec<u8> {
        serde_json::to_vec(entry).expect("the maps of an entry have text as keys")
    }
}

pub(crate) struct Sites<F> {
    form: PhantomData<F>,
    node: Key,
    /// `None` while the node does not serve.
    sent: Option<Arc<Compiled>>,
}

/// The topic `external-names`: which ExternalName services the node's gateway may follow.
struct ExternalNames(Sites<CurrentTable>);

/// The table as JSON, for all sessions.
struct Encoded<F> {
    form: PhantomData<F>,
    compiled: Arc<Compiled>,
    entries: Entries,
}

impl<F> Sites<F> {
    pub(crate) fn new(node: &str) -> Self {
        Self {
            form: PhantomData,
            node: Key::of::<Node>("", node),
            sent: None,
        }
    }

    fn is_touched(&self, change: &Change) -> bool {
        let touches = |sent: &Arc<Compiled>| routing::touches(change, sent);
        is_chosen_anew(change) || self.sent.as_ref().is_some_and(touches)
    }
}

impl<F: Form> Topic for Sites<F> {
    fn present(&mut self, view: &View) -> Entries {
        let serves = routing::all_serve(view)
            || view
                .get(&self.node)
                .is_some_and(|node| routing::is_chosen(node));
        let encoded = serves.then(|| view.derived(&routing::SOURCES, Encoded::<F>::of));
        self.sent = encoded.as_ref().map(|encoded| encoded.compiled.clone());
        encoded
            .map(|encoded| encoded.entries.clone())
            .unwrap_or_default()
    }

    fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        let mut changes = sets.iter().flat_map(|set| &set.changes);
        changes
            .any(|change| self.is_touched(change))
            .then(|| self.present(view))
    }
}

impl Topic for ExternalNames {
    fn present(&mut self, view: &View) -> Entries {
        self.0.present(view);
        let mut entries = Entries::new();
        let tenancy = self.0.sent.as_ref().map(|sent| &sent.tenancy);
        if let Some(tenancy) = tenancy.filter(|it| it.is_enforced()) {
            entries.insert(EXTERNAL_NAMES_ENFORCED.to_owned(), "true".into());
            for (target, permit) in tenancy.permits() {
                let json = serde_json::to_vec(permit).expect("plain data can always be written");
                entries.insert(Permit::key(target), json.into());
            }
        }
        entries
    }

    fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        self.0.changed(view, sets).map(|_| self.present(view))
    }
}

impl<F: Form> Encoded<F> {
    /// It shares unchanged entries with `other`, so that sessions find the difference quickly.
    fn of(view: &View, other: Option<&Self>) -> Self {
        let compiled = routing::compilation(view);
        let mut entries = other.map(|other| other.entries.clone()).unwrap_or_default();
        let before = other.map(|other| table(&other.compiled));
        for (key, _) in before.into_iter().flatten() {
            if !table(&compiled).contains_key(key) {
                entries.remove(key);
            }
        }
        for (key, entry) in table(&compiled) {
            if before.and_then(|before| before.get(key)) != Some(entry) {
                entries.insert(key.clone(), F::encode(entry).into());
            }
        }
        Self {
            form: PhantomData,
            compiled,
            entries,
        }
    }
}
