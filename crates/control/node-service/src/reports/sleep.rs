//! What gateways report of Deployments that may sleep (ADR 40).

use super::Reporter;
use crate::limits::{SLEEP_NOTE_BYTES, SLEEP_WRITES_AT_ONCE};
use futures::future::join_all;
use k8s_openapi::api::apps::v1::Deployment;
use pontoon_api::kinds;
use pontoon_api::sleep::{State, internal::write_state};
use pontoon_objects::sleep::Sleeper;
use pontoon_objects::{Start, Target, VerbError};
use pontoon_state::{Key, View};
use pontoon_wire::internal::node::v1::{SleepReport, deployment_activity::Activity};
use prost::Message as _;
use serde_json::json;
use tonic::Status;

/// `None` if the report changes nothing. `now` is Unix time in seconds.
fn reported(view: &View, key: &Key, node: &str, report: Activity, now: i64) -> Option<State> {
    let sleeper = Sleeper::of(view, view.get(key)?)?;
    let state = sleeper.state.as_ref()?;
    match report {
        Activity::IdleInRound(round) => state.confirmed(node, round),
        Activity::UsedSecondsAgo(ago) => state.used(now - i64::from(ago), sleeper.after_seconds),
    }
}

impl Reporter {
    /// An agent repeats its reports until its orders change, so one that an old view drops is not lost.
    pub(crate) async fn take_sleep_report(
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
