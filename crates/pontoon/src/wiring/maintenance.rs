//! Joins upgrades and reboots to the API server, `why` and backups.

use super::{ControlPlane, VERSION};
use crate::limits::WAIT_PAUSE;
use pontoon_apiserver::{ApiServer, VerbError};
use pontoon_client::{Client, internal::Backups};
use pontoon_diagnosis::Health;
use pontoon_diagnosis::internal::{Finding, State, Survey};
use pontoon_identity::Identity;
use pontoon_leader::internal::{StepError, async_trait};
use pontoon_maintenance::internal::{
    Authorizer, Backup, ClusterApi, EXTENDED_CHECK, Faults, MaintenanceTask, Updaters, api_routes,
    holds_formats,
};
use pontoon_operations::internal::findings::survey;
use pontoon_state::level::LEVEL;
use pontoon_state::{Replica as _, View};
use pontoon_types::internal::reports::MAINTENANCE_KIND;
use pontoon_world::World;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

/// The API server holds the service, which holds this.
struct Administrators(Weak<ApiServer>);

/// This server's API, asked with the administrator's kubeconfig.
#[derive(Clone)]
struct OwnApi {
    address: SocketAddr,
    kubeconfig: PathBuf,
}

pub(super) fn routes(api: &Arc<ApiServer>, updaters: Updaters, world: World) -> Routes {
    api_routes(
        updaters,
        Box::new(Administrators(Arc::downgrade(api))),
        world,
    )
}

impl ControlPlane {
    pub(super) fn start_maintenance(&mut self) {
        let api = OwnApi {
            address: self.inside.unwrap_or(self.address()),
            kubeconfig: self.kubeconfig(),
        };
        let (world, updaters) = (self.world.clone(), self.updaters.clone());
        let task = self.runner.run("maintenance", move |store| {
            MaintenanceTask::new(
                store,
                world.clone(),
                updaters.clone(),
                Box::new(api.clone()),
            )
        });
        self.spawn_until_stop(task);
        self.spawn_until_stop(self.updaters.clone().expire_releases());
    }

    /// Registers this program's level once the upgrade is finished, without a restart.
    pub(super) fn raise_level_later(&mut self, peer: String, address: String) {
        let (api, store) = (self.api.clone(), self.consensus.clone());
        self.spawn_until_stop(Box::pin(async move {
            loop {
                tokio::time::sleep(WAIT_PAUSE).await;
                if holds_formats(&store.view()) {
                    continue;
                }
                match api
                    .registrar()
                    .register(&peer, &address, VERSION, LEVEL)
                    .await
                {
                    Ok(()) => return,
                    Err(error) => tracing::warn!(%error, "new formats cannot be allowed yet"),
                }
            }
        }));
    }

    fn spawn_until_stop(&mut self, work: impl Future<Output = ()> + Send + 'static) {
        let work = self.stop.clone().run_until_cancelled_owned(work);
        self.tasks.spawn(async { work.await.unwrap_or_default() });
    }
}

#[async_trait]
impl Authorizer for Administrators {
    async fn permit(&self, identity: &Identity) -> Result<(), VerbError> {
        let stops = || VerbError::Unavailable("the server is stopping".into());
        let api = self.0.upgrade().ok_or_else(stops)?;
        api.permit_administration(identity, "machines").await
    }
}

#[async_trait]
impl ClusterApi for OwnApi {
    async fn faults(&self, ignored: BTreeSet<String>) -> Result<Faults, StepError> {
        self.ask(move |client| faults(client, ignored)).await
    }

    fn visitors(&self, view: &View, node: &str) -> Option<String> {
        super::public_address::reboot_holdup(view, node)
    }

    async fn backup(&self, ticket: Option<u64>) -> Result<Backup, StepError> {
        self.ask(move |client| backup(client, ticket)).await
    }
}

impl OwnApi {
    /// It takes a thread, because a survey of a large cluster computes for seconds.
    async fn ask<T, F>(
        &self,
        work: impl FnOnce(Client) -> F + Send + 'static,
    ) -> Result<T, StepError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, StepError>>,
    {
        let client = crate::alerts::connect(self.address, &self.kubeconfig, "maintenance")?;
        let (cancelled, runtime) = (CancellationToken::new(), tokio::runtime::Handle::current());
        let _ends_the_work = cancelled.clone().drop_guard();
        let thread = tokio::task::spawn_blocking(move || {
            runtime.block_on(cancelled.run_until_cancelled(Box::pin(work(client))))
        });
        thread
            .await?
            .expect("the work is cancelled only when nobody waits for it")
    }
}

async fn faults(client: Client, ignored: BTreeSet<String>) -> Result<Faults, StepError> {
    let survey = Box::pin(survey(&client, "")).await?;
    Ok(obstacles(&survey, &ignored))
}

fn obstacles(survey: &Survey, ignored: &BTreeSet<String>) -> Faults {
    let caused = survey.causes.iter().flat_map(|(cause, effects)| {
        [cause]
            .into_iter()
            .chain(effects)
            .map(move |it| (it, cause))
    });
    // An acknowledgement silences alerts. It does not allow maintenance to cause that fault again.
    let others = survey.acknowledged.iter().chain(&survey.notices);
    let mut faults = Faults::new();
    for (it, cause) in caused.chain(others.map(|it| (it, it))) {
        let is_fault =
            it.health == Health::Ill && !it.is_on_trial && !is_beside_readiness(&it.state);
        // A pod that starts is no fault, but the next machine may have its last replica.
        if (is_fault || it.awaits_pods())
            && it.subject.kind != MAINTENANCE_KIND
            && !ignored.contains(&it.subject.namespace)
        {
            faults
                .entry(key(it))
                .or_insert_with(|| format!("{} {}", cause.subject, cause.state));
        }
    }
    faults
}

/// Forecasts and measurements come and go with the load, and outlast a restart. As faults from
/// before, they would also excuse the loss of their workload's pods.
fn is_beside_readiness(state: &State) -> bool {
    matches!(
        state,
        State::FailsUnlikePeers
            | State::DnsBlocked
            | State::FailsRequests { .. }
            | State::GatewayBlocked { .. }
            | State::RouteDeleted { .. }
            | State::RouteErrors { .. }
            | State::RouteRejects { .. }
            | State::RouteSlow { .. }
            | State::PodImpaired { .. }
            | State::NameUnresolved { .. }
            | State::ClusterDnsBypassed { .. }
            | State::HostAliasHidesService { .. }
            | State::ConnectionBlocked { .. }
            | State::ConnectionRefused { .. }
            | State::ConnectionUnanswered { .. }
            | State::CallerBlocked { .. }
            | State::ApiCallDenied { .. }
            | State::FileSystemFull { .. }
            | State::OutOfInodes { .. }
            | State::FileSystemFilling { .. }
            | State::FileSystemNearlyFull { .. }
            | State::CpuThrottled { .. }
            | State::MemoryGrowing { .. }
            | State::MemoryNearLimit { .. }
            | State::RecentOomKill { .. }
            | State::KeepsRestarting { .. }
            | State::PodsEvicted { .. }
            | State::NextStartFails { .. }
            | State::AtMaxReplicas { .. }
    )
}

/// Pods and their states come and go while one fault of a workload lasts. A machine's faults differ.
fn key(finding: &Finding) -> String {
    let subject = finding.workload.as_ref().unwrap_or(&finding.subject);
    let fault = match &finding.state {
        State::ServerFault { area, .. } => area.as_str(),
        State::NodeDegraded { condition } => condition.as_str(),
        state if subject.kind == "Node" => state.code(),
        _ => "",
    };
    let prefix = if finding.needs_extended_check() {
        EXTENDED_CHECK
    } else {
        ""
    };
    format!(
        "{prefix}{}/{}/{}/{fault}",
        subject.kind, subject.namespace, subject.name
    )
}

async fn backup(client: Client, ticket: Option<u64>) -> Result<Backup, StepError> {
    let backups = Backups(&client);
    let Some(ticket) = ticket else {
        if backups
            .backup_status(Default::default())
            .await?
            .target
            .is_none()
        {
            return Ok(Backup::Done);
        }
        return match backups.start_backup_task(Default::default()).await {
            Ok(started) => Ok(Backup::Running(started.ticket)),
            Err(error) if error.is_transient() => Err(error.into()),
            Err(error) => Ok(Backup::Failed(error.to_string())),
        };
    };
    let progress = backups.follow_backups(Default::default()).await?;
    Ok(match progress.backup.filter(|it| it.served >= ticket) {
        None => Backup::Running(ticket),
        Some(ended) if ended.error.is_empty() => Backup::Done,
        Some(ended) => Backup::Failed(ended.error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_diagnosis::internal::{Level, Object, Snapshot};

    fn finding(level: Level, state: State) -> Finding {
        let object =
            serde_json::json!({"kind": "Widget", "metadata": {"namespace": "shop", "name": "web"}});
        let plain = Snapshot::default().diagnose(&Object::from(&object), Default::default());
        Finding {
            health: if level == Level::Notice {
                Health::Unknown
            } else {
                Health::Ill
            },
            level: Some(level),
            state,
            ..plain.expect("an object without a status needs no lookup")
        }
    }

    #[test]
    fn faults_that_older_programs_miss_are_marked() {
        let of = |state| key(&finding(Level::Failing, state));
        assert_eq!(of(State::AdverseConditions), "+Widget/shop/web/");
        assert_eq!(of(State::PodNotReady), "Widget/shop/web/");
    }

    #[test]
    fn missing_pods_hold_maintenance_at_any_level_and_forecasts_do_not() {
        let lacks = State::PodsUnavailable {
            available: 1,
            desired: 2,
        };
        let starts = State::CreatingContainers { node: "one".into() };
        let forecast = State::NextStartFails {
            kind: "Secret".into(),
            name: "db".into(),
        };
        for (level, state, count) in [
            (Level::AtRisk, lacks.clone(), 1),
            (Level::Notice, lacks, 1),
            (Level::Notice, starts, 1),
            (Level::Notice, State::NodeCordoned, 0),
            (Level::AtRisk, forecast, 0),
        ] {
            let it = finding(level, state);
            let (mut open, mut known) = (Survey::default(), Survey::default());
            known.acknowledged.push(it.clone());
            match level {
                Level::Notice => open.notices.push(it),
                _ => open.causes.push((it, Vec::new())),
            }
            for survey in [open, known] {
                assert_eq!(
                    obstacles(&survey, &BTreeSet::new()).len(),
                    count,
                    "{survey:?}"
                );
                assert!(obstacles(&survey, &["shop".to_owned()].into()).is_empty());
            }
        }
    }
}
