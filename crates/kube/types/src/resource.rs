//! Ties the Rust type of each built-in kind to the name that its objects are stored under.

use k8s_openapi::kube_aggregator::pkg::apis::apiregistration;
use k8s_openapi::{Resource as _, api};
use serde::de::DeserializeOwned;

/// A kind in the version that is stored.
pub trait Resource: DeserializeOwned + Send + Sync + 'static {
    /// Plural and group: `pods`, `deployments.apps`.
    const RESOURCE: &'static str;
}

macro_rules! resources {
    ($($kind:ty => $name:literal,)*) => {
        $(impl Resource for $kind {
            const RESOURCE: &'static str = $name;
        })*

        /// The `apiVersion`, kind and stored name of each [`Resource`].
        pub const STORED_NAMES: &[(&str, &str, &str)] =
            &[$((<$kind>::API_VERSION, <$kind>::KIND, $name),)*];
    };
}

resources! {
    api::admissionregistration::v1::MutatingAdmissionPolicy => "mutatingadmissionpolicies.admissionregistration.k8s.io",
    api::admissionregistration::v1::MutatingAdmissionPolicyBinding => "mutatingadmissionpolicybindings.admissionregistration.k8s.io",
    api::admissionregistration::v1::MutatingWebhookConfiguration => "mutatingwebhookconfigurations.admissionregistration.k8s.io",
    api::admissionregistration::v1::ValidatingAdmissionPolicy => "validatingadmissionpolicies.admissionregistration.k8s.io",
    api::admissionregistration::v1::ValidatingAdmissionPolicyBinding => "validatingadmissionpolicybindings.admissionregistration.k8s.io",
    api::admissionregistration::v1::ValidatingWebhookConfiguration => "validatingwebhookconfigurations.admissionregistration.k8s.io",
    api::apps::v1::ControllerRevision => "controllerrevisions.apps",
    api::apps::v1::DaemonSet => "daemonsets.apps",
    api::apps::v1::Deployment => "deployments.apps",
    api::apps::v1::ReplicaSet => "replicasets.apps",
    api::apps::v1::StatefulSet => "statefulsets.apps",
    api::autoscaling::v2::HorizontalPodAutoscaler => "horizontalpodautoscalers.autoscaling",
    api::batch::v1::CronJob => "cronjobs.batch",
    api::batch::v1::Job => "jobs.batch",
    api::certificates::v1::CertificateSigningRequest => "certificatesigningrequests.certificates.k8s.io",
    api::coordination::v1::Lease => "leases.coordination.k8s.io",
    api::core::v1::ConfigMap => "configmaps",
    api::core::v1::Endpoints => "endpoints",
    api::core::v1::Event => "events",
    api::core::v1::LimitRange => "limitranges",
    api::core::v1::Namespace => "namespaces",
    api::core::v1::Node => "nodes",
    api::core::v1::PersistentVolume => "persistentvolumes",
    api::core::v1::PersistentVolumeClaim => "persistentvolumeclaims",
    api::core::v1::Pod => "pods",
    api::core::v1::PodTemplate => "podtemplates",
    api::core::v1::ReplicationController => "replicationcontrollers",
    api::core::v1::ResourceQuota => "resourcequotas",
    api::core::v1::Secret => "secrets",
    api::core::v1::Service => "services",
    api::core::v1::ServiceAccount => "serviceaccounts",
    api::discovery::v1::EndpointSlice => "endpointslices.discovery.k8s.io",
    api::flowcontrol::v1::FlowSchema => "flowschemas.flowcontrol.apiserver.k8s.io",
    api::flowcontrol::v1::PriorityLevelConfiguration => "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io",
    api::networking::v1::IPAddress => "ipaddresses.networking.k8s.io",
    api::networking::v1::Ingress => "ingresses.networking.k8s.io",
    api::networking::v1::IngressClass => "ingressclasses.networking.k8s.io",
    api::networking::v1::NetworkPolicy => "networkpolicies.networking.k8s.io",
    api::networking::v1::ServiceCIDR => "servicecidrs.networking.k8s.io",
    api::node::v1::RuntimeClass => "runtimeclasses.node.k8s.io",
    api::policy::v1::PodDisruptionBudget => "poddisruptionbudgets.policy",
    api::rbac::v1::ClusterRole => "clusterroles.rbac.authorization.k8s.io",
    api::rbac::v1::ClusterRoleBinding => "clusterrolebindings.rbac.authorization.k8s.io",
    api::rbac::v1::Role => "roles.rbac.authorization.k8s.io",
    api::rbac::v1::RoleBinding => "rolebindings.rbac.authorization.k8s.io",
    api::resource::v1::DeviceClass => "deviceclasses.resource.k8s.io",
    api::resource::v1::ResourceClaim => "resourceclaims.resource.k8s.io",
    api::resource::v1::ResourceClaimTemplate => "resourceclaimtemplates.resource.k8s.io",
    api::resource::v1::ResourceSlice => "resourceslices.resource.k8s.io",
    api::scheduling::v1::PriorityClass => "priorityclasses.scheduling.k8s.io",
    api::storage::v1::CSIDriver => "csidrivers.storage.k8s.io",
    api::storage::v1::CSINode => "csinodes.storage.k8s.io",
    api::storage::v1::CSIStorageCapacity => "csistoragecapacities.storage.k8s.io",
    api::storage::v1::StorageClass => "storageclasses.storage.k8s.io",
    api::storage::v1::VolumeAttachment => "volumeattachments.storage.k8s.io",
    api::storage::v1::VolumeAttributesClass => "volumeattributesclasses.storage.k8s.io",
    apiregistration::v1::APIService => "apiservices.apiregistration.k8s.io",
}
