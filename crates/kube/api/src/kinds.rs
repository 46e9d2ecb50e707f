//! The built-in kinds. To add one:
//! - write its `Definition` in a file under `kinds/`, and add it to the list here and in
//!   `resource.rs` of `pontoon_types`;
//! - say in its `BEHAVIOUR` where the verbs treat it differently from most kinds.

use crate::kind::Kind;
use typed::Typed;

pub mod admission;
mod api_service;
mod autoscaler;
mod certificate_request;
mod conditions;
mod config_map;
mod controller_revision;
mod cron_job;
mod csi;
mod daemon_set;
mod deployment;
mod devices;
mod disruption_budget;
pub mod duration;
mod endpoint_slice;
mod endpoints;
mod event;
mod events_v1;
mod flow_schema;
mod in_tree;
mod ingress;
mod ingress_class;
mod ip_address;
mod job;
mod label_selector;
mod lease;
mod limit_range;
mod metadata;
mod namespace;
mod network_policy;
mod node;
mod persistent_volume;
mod pod;
mod pod_template;
mod priority_class;
mod priority_level;
mod reader;
mod replica_set;
mod replication_controller;
mod resource_quota;
mod role;
mod role_binding;
mod runtime_class;
mod secret;
mod service;
mod service_account;
mod service_cidr;
mod stateful_set;
mod storage;
mod storage_class;
mod typed;
pub mod untyped;
mod volume_claim;
mod without_effect;
mod workload;

#[doc(hidden)]
pub(crate) mod checks;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod mutations;
#[cfg(test)]
mod registry_tests;
#[cfg(test)]
mod tests;

pub use namespace::added_finalizers;
pub use pod::reported::{read_pod_status, reported_pod_status};

static ALL: &[&dyn Kind] = &[
    &Typed::<config_map::ConfigMaps>::new(),
    &Typed::<endpoints::EndpointsKind>::new(),
    &Typed::<event::Events>::new(),
    &Typed::<namespace::Namespaces>::new(),
    &Typed::<node::Nodes>::new(),
    &Typed::<volume_claim::VolumeClaims>::new(),
    &Typed::<persistent_volume::PersistentVolumes>::new(),
    &Typed::<pod::Pods>::new(),
    &Typed::<pod_template::PodTemplates>::new(),
    &Typed::<replication_controller::ReplicationControllers>::new(),
    &Typed::<secret::Secrets>::new(),
    &Typed::<service_account::ServiceAccounts>::new(),
    &Typed::<service::Services>::new(),
    &Typed::<controller_revision::ControllerRevisions>::new(),
    &Typed::<daemon_set::DaemonSets>::new(),
    &Typed::<api_service::ApiServices>::new(),
    &Typed::<deployment::Deployments>::new(),
    &Typed::<replica_set::ReplicaSets>::new(),
    &Typed::<stateful_set::StatefulSets>::new(),
    &Typed::<cron_job::CronJobs>::new(),
    &Typed::<job::Jobs>::new(),
    &Typed::<events_v1::EventsV1>::new(),
    &Typed::<autoscaler::Autoscalers>::new(),
    &Typed::<autoscaler::v1::AutoscalersV1>::new(),
    &Typed::<csi::Drivers>::new(),
    &Typed::<csi::DriverNodes>::new(),
    &Typed::<csi::Capacities>::new(),
    &Typed::<storage_class::StorageClasses>::new(),
    &Typed::<csi::Attachments>::new(),
    &Typed::<storage_class::AttributesClasses>::new(),
    &Typed::<certificate_request::CertificateRequests>::new(),
    &Typed::<role_binding::ClusterRoleBindings>::new(),
    &Typed::<role::ClusterRoles>::new(),
    &Typed::<role_binding::RoleBindings>::new(),
    &Typed::<role::Roles>::new(),
    &Typed::<resource_quota::ResourceQuotas>::new(),
    &Typed::<limit_range::LimitRanges>::new(),
    &Typed::<priority_class::PriorityClasses>::new(),
    &Typed::<disruption_budget::DisruptionBudgets>::new(),
    &Typed::<ingress::Ingresses>::new(),
    &Typed::<ingress_class::IngressClasses>::new(),
    &Typed::<ip_address::IpAddresses>::new(),
    &Typed::<network_policy::NetworkPolicies>::new(),
    &Typed::<service_cidr::ServiceCidrs>::new(),
    &Typed::<lease::Leases>::new(),
    &Typed::<admission::MutatingPolicies>::new(),
    &Typed::<admission::MutatingBindings>::new(),
    &Typed::<admission::MutatingWebhooks>::new(),
    &Typed::<admission::ValidatingPolicies>::new(),
    &Typed::<admission::ValidatingBindings>::new(),
    &Typed::<admission::ValidatingWebhooks>::new(),
    &Typed::<runtime_class::RuntimeClasses>::new(),
    &Typed::<endpoint_slice::EndpointSlices>::new(),
    &Typed::<flow_schema::FlowSchemas>::new(),
    &Typed::<priority_level::PriorityLevels>::new(),
    &Typed::<devices::Classes>::new(),
    &Typed::<devices::Claims>::new(),
    &Typed::<devices::ClaimTemplates>::new(),
    &Typed::<devices::Slices>::new(),
];

/// Every built-in kind, in discovery order.
#[must_use]
pub fn all() -> &'static [&'static dyn Kind] {
    ALL
}

/// By group, version and plural, as URLs name it.
#[must_use]
pub fn by_plural(group: &str, version: &str, plural: &str) -> Option<&'static dyn Kind> {
    all().iter().copied().find(|kind| {
        let found = kind.descriptor();
        found.group == group && found.version == version && found.plural == plural
    })
}

/// By `apiVersion` and `kind`, as bodies name it.
#[must_use]
pub fn by_kind(api_version: &str, kind: &str) -> Option<&'static dyn Kind> {
    all().iter().copied().find(|found| {
        found.descriptor().kind == kind && found.descriptor().api_version() == api_version
    })
}
