//! The topic `sleep`: orders for gateways (ADR 40).

use super::{Entries, Kind, Topic};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use pontoon_api::Resource as _;
use pontoon_api::sleep::Stage;
use pontoon_objects::sleep::Sleeper;
use pontoon_routes::sleep::{Mode, Order, TOPIC};
use pontoon_state::{Change, ChangeSet, View};
use serde_json::json;
use std::sync::Arc;

pub(crate) const KIND: Kind = Kind {
    name: TOPIC,
    open: |_| Box::new(Orders(Entries::new())),
    concerns,
};

/// They are equal for all nodes.
struct Orders(Entries);

fn concerns(change: &Change, view: &View) -> bool {
    let [was, is] = [&change.before, &change.after].map(|it| Sleeper::of(view, it.as_ref()?));
    was != is || change.object().key.is::<Service>()
}

impl Topic for Orders {
    fn present(&mut self, view: &View) -> Entries {
        let shared = view.derived(&[Deployment::RESOURCE, Service::RESOURCE], Self::of);
        self.0.clone_from(&shared.0);
        self.0.clone()
    }

    fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        let mut changes = sets.iter().flat_map(|set| &set.changes);
        let is_touched = !self.0.is_empty() || changes.any(|it| it.object().key.is::<Deployment>());
        is_touched.then(|| self.present(view))
    }
}

impl Orders {
    fn of(view: &View, _: Option<&Self>) -> Self {
        let mut entries = Entries::new();
        for object in view.list(Deployment::RESOURCE, None) {
            if let Some(sleeper) = Sleeper::of(view, object) {
                let services = sleeper
                    .fronts(view)
                    .iter()
                    .map(|it| it.name.to_string())
                    .collect();
                let order = Order::new(object.key.namespace.to_string(), services, mode(&sleeper));
                entries.insert(object.key.path(), json!(order).to_string().into());
            }
        }
        Self(entries)
    }
}

fn mode(sleeper: &Sleeper) -> Mode {
    match sleeper.state.as_ref().map(|it| (&it.stage, it.since)) {
        Some((Stage::Asking(_), round)) => Mode::Asked {
            round,
            idle_seconds: sleeper.after_seconds,
        },
        Some((Stage::Asleep, _)) => Mode::Asleep,
        Some((Stage::Waking, _)) => Mode::Waking,
        _ => Mode::Open,
    }
}
