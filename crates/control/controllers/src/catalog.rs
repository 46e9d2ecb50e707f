//! The one list of controllers.

use crate::api_services::LocalApiServices;
use crate::config_rollout::ConfigRollout;
use crate::controller::Controller;
use crate::cron_job::CronJobController;
use crate::daemon_set::DaemonSetController;
use crate::definitions::DefinitionController;
use crate::deployment::DeploymentController;
use crate::devices;
use crate::disruption_budgets::DisruptionController;
use crate::endpoints::{EndpointSliceController, EndpointsController, MirrorController};
use crate::event_expiry::EventExpiry;
use crate::finished_pods::FinishedPods;
use crate::flow_control::FlowControl;
use crate::garbage_collector::GarbageCollector;
use crate::gateways::GatewayController;
use crate::job::JobController;
use crate::load_balancers::LoadBalancers;
use crate::memories::Memories;
use crate::name_server::NameServerService;
use crate::namespaces::NamespaceController;
use crate::node_health::{NodeHealthController, SilenceController, SuspicionController};
use crate::node_leases::NodeLeases;
use crate::pods::PodCleanup;
use crate::policy_status::PolicyStatus;
use crate::priority_classes::BuiltInPriorities;
use crate::quotas::QuotaController;
use crate::replica_set::{ReplicaSetController, ReplicationController};
use crate::root_ca::RootCaPublisher;
use crate::service_accounts::ServiceAccountController;
use crate::start_order::StartOrder;
use crate::successors::SuccessorController;
use crate::traffic::TrafficController;
use crate::trial_restore::TrialRestore;
use crate::volumes;

/// The controllers of roles and credentials, which a server runs beside those of [`of_cluster`].
#[must_use]
pub fn of_access(
    issuer: std::sync::Arc<dyn pontoon_objects::access::Issuer>,
    root_certificate: String,
) -> Vec<Box<dyn Controller>> {
    crate::access::controllers(issuer, root_certificate)
}
use crate::stateful_set::StatefulSetController;

/// Every controller of a cluster whose authority has this certificate, in PEM.
#[must_use]
pub fn of_cluster(root_certificate: String) -> Vec<Box<dyn Controller>> {
    let mut controllers = all();
    controllers.push(Box::new(LocalApiServices));
    controllers.push(Box::new(FlowControl));
    controllers.push(Box::new(NameServerService));
    controllers.push(Box::new(Memories));
    controllers.push(Box::new(NodeLeases));
    controllers.push(Box::new(TrafficController));
    controllers.push(Box::new(TrialRestore));
    controllers.push(Box::new(SuspicionController));
    controllers.push(Box::new(SilenceController));
    controllers.push(Box::new(RootCaPublisher::new(root_certificate)));
    controllers
}

/// Every controller that needs to know nothing but the store, in the order they are told of
/// changes.
#[must_use]
pub fn all() -> Vec<Box<dyn Controller>> {
    vec![
        Box::new(DeploymentController),
        Box::new(ReplicaSetController),
        Box::new(ReplicationController),
        Box::new(StatefulSetController),
        Box::new(DaemonSetController),
        Box::new(JobController),
        Box::new(CronJobController),
        Box::new(ConfigRollout),
        Box::new(EndpointSliceController),
        Box::new(EndpointsController),
        Box::new(MirrorController),
        Box::new(volumes::ClaimController),
        Box::new(volumes::VolumeController),
        Box::new(volumes::AttachController),
        Box::new(volumes::EphemeralClaims),
        Box::new(volumes::LocalClass),
        Box::new(volumes::AttributesProtection),
        Box::new(devices::PodClaims),
        Box::new(devices::ClaimRelease),
        Box::new(devices::TaintEviction),
        Box::new(LoadBalancers),
        Box::new(GarbageCollector),
        Box::new(DefinitionController),
        Box::new(NamespaceController),
        Box::new(ServiceAccountController),
        Box::new(NodeHealthController),
        Box::new(PodCleanup),
        Box::new(PolicyStatus),
        Box::new(GatewayController),
        Box::new(FinishedPods {
            kept: FinishedPods::KEPT,
        }),
        Box::new(EventExpiry),
        Box::new(QuotaController),
        Box::new(DisruptionController),
        Box::new(BuiltInPriorities),
        Box::new(SuccessorController),
        Box::new(StartOrder),
    ]
}
