//! The topic `sleep`: orders for gateways, and their reports (ADR 40).

use super::Inner;
use super::topics::{Entries, Kind, Topic};
use crate::limits::{SLEEP_NOTE_BYTES, SLEEP_WRITES_AT_ONCE};
use futures::future::join_all;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Service;
use pontoon_api::sleep::{Stage, State, internal::write_state};
use pontoon_api::{Resource as _, kinds};
use pontoon_objects::sleep::Sleeper;
use pontoon_objects::{Start, Target, VerbError};
use pontoon_routes::sleep::{Mode, Order, TOPIC};
use pontoon_state::{Change, ChangeSet, Key, View};
use pontoon_wire::internal::node::v1::{SleepReport, deployment_activity::Activity};
use prost::Message as _;
use serde_json::json;
use std::sync::Arc;
use tonic::Status;

pub(super) const KIND: Kind = Kind {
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

/// `None` if the report changes nothing. `now` is Unix time in seconds.
fn reported(view: &View, key: &Key, node: &str, report: Activity, now: i64) -> Option<State> {
    let sleeper = Sleeper::of(view, view.get(key)?)?;
    let state = sleeper.state.as_ref()?;
    match report {
        Activity::IdleInRound(round) => state.confirmed(node, round),
        Activity::UsedSecondsAgo(ago) => state.used(now - i64::from(ago), sleeper.after_seconds),
    }
}

impl Inner {
    /// An agent repeats its reports until its orders change, so one that an old view drops is not lost.
    pub(super) async fn take_sleep_report(
        &self,
        node: &str,
        report: &SleepReport,
    ) -> Result<(), Status> {
        if report.encoded_len() > SLEEP_NOTE_BYTES {
            return Err(Status::invalid_argument("a report of sleep is too large"));
        }
        let mut failure = None;
        for some in report.deployments.chunks(SLEEP_WRITES_AT_ONCE) {
            let mut writes = Vec::new();
            for one in some {
                let write = |activity| Box::pin(self.write_sleep_report(node, &one.key, activity));
                writes.extend(one.activity.map(write));
            }
            let results = join_all(writes).await;
            failure = failure.or(results.into_iter().find_map(Result::err));
        }
        failure.map_or(Ok(()), |error| Err(error.into()))
    }

    async fn write_sleep_report(
        &self,
        node: &str,
        path: &str,
        report: Activity,
    ) -> Result<(), VerbError> {
        let (namespace, name) = path.split_once('/').unwrap_or_default();
        let kind = kinds::by_plural("apps", "v1", "deployments").expect("it is a built-in kind");
        let target = Target::new(kind, namespace, name).part("status");
        let (writer, mut request) = (self.host.writer(), self.own_request());
        request.manager = "kube-controller-manager".into();
        let now = self.world.now().as_second();
        let written = writer.write(request, Start::Local, |draft| {
            if let Some(state) = reported(draft.view, &target.key(), node, report, now) {
                let current = draft.current(&target)?;
                let mut object = current.value.clone();
                let stored = current.object.content::<Deployment>();
                let mut status = stored.map_err(VerbError::from)?.status.unwrap_or_default();
                write_state(status.conditions.get_or_insert_default(), Some(&state));
                object["status"] = json!(status);
                draft.amend(&target, &current, object)?;
            }
            Ok(())
        });
        written.await.map(|_| ())
    }
}
