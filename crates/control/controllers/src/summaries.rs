//! The few facts by which controllers see that an object is none of their business. A view reads
//! them once for each version.

use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Service};
use pontoon_api::quantity::Quantity;
use pontoon_api::{pool, rollout};
use pontoon_objects::summaries::NodeSummary;
use pontoon_objects::traffic::ports;
use pontoon_state::{Change, DecodeError, Object, Stored, Summary, View};
use pontoon_types::internal::conditions::Conditions as _;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Whether an object passes a test. One that cannot be read passes too: whoever goes on to decode
/// it meets the error, and reports it.
pub(crate) fn may<T: Summary>(
    view: &View,
    object: &Arc<Object>,
    test: impl FnOnce(&T) -> bool,
) -> bool {
    view.summary(object).map_or(true, |summary| test(&summary))
}

/// [`may`] for a handle. A packed object stays packed.
pub(crate) trait May {
    fn may<T: Summary>(self, test: impl FnOnce(&T) -> bool) -> bool;
}

impl<K> May for Stored<'_, K> {
    fn may<T: Summary>(self, test: impl FnOnce(&T) -> bool) -> bool {
        self.summary().map_or(true, |summary| test(&summary))
    }
}

/// Whether a change gives an object another summary. As in [`may`], one that cannot be read does.
pub(crate) fn may_differ<T: Summary + PartialEq>(view: &View, change: &Change) -> bool {
    let both = change.before.as_ref().zip(change.after.as_ref());
    both.is_none_or(|(before, after)| {
        may(view, before, |was: &T| may(view, after, |is: &T| was != is))
    })
}

/// Where clients reach a node.
pub(crate) struct NodeEntrance {
    pub(crate) internal: Option<String>,
    pub(crate) external: Option<String>,
    /// The address of an IPv6 node. Only its gateway answers there.
    pub(crate) ipv6: Option<String>,
    pub(crate) is_ready: bool,
    has_agent: bool,
}

impl Summary for NodeEntrance {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let status = object.content::<Node>()?.status.unwrap_or_default();
        let address = |kind: &str| {
            let mut addresses = status.addresses.iter().flatten();
            Some(addresses.find(|it| it.type_ == kind)?.address.clone())
        };

        let ipv6 = NodeSummary::of(object)?.ipv6;
        let version = status.node_info.map(|it| it.kubelet_version);
        Ok(Self {
            internal: address("InternalIP"),
            external: address("ExternalIP"),
            ipv6: ipv6.map(|it| it.to_string()),
            is_ready: status.conditions.is_true("Ready"),
            has_agent: version.is_some_and(|it| it.contains("-pontoon")),
        })
    }
}

impl NodeEntrance {
    /// `None` unless the node runs Pontoon's agent. One that cannot be read gets no traffic, and does
    /// not hold up the plans for the others.
    pub(crate) fn of_agent(view: &View, node: &Arc<Object>) -> Option<Arc<Self>> {
        view.summary::<Self>(node).ok().filter(|it| it.has_agent)
    }
}

/// A claim or a volume.
#[derive(Debug, Deserialize)]
pub(crate) struct Binding {
    #[serde(default)]
    spec: BindingSpec,
    #[serde(default)]
    status: BindingStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct BindingSpec {
    claim_ref: Option<IgnoredAny>,
    csi: Option<IgnoredAny>,
    volume_attributes_class_name: Option<Box<str>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct BindingStatus {
    phase: Option<Box<str>>,
    current_volume_attributes_class_name: Option<Box<str>>,
    modify_volume_status: Option<Modification>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Modification {
    target_volume_attributes_class_name: Option<Box<str>>,
}

impl Summary for Binding {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        object.decode()
    }
}

impl Binding {
    pub(crate) fn is_bound(&self) -> bool {
        self.status.phase.as_deref() == Some("Bound")
    }

    pub(crate) fn is_released(&self) -> bool {
        self.status.phase.as_deref() == Some("Released")
    }

    /// Whether a volume names a claim.
    pub(crate) const fn is_reserved(&self) -> bool {
        self.spec.claim_ref.is_some()
    }

    /// Whether a volume is that of a CSI driver.
    pub(crate) const fn is_csi(&self) -> bool {
        self.spec.csi.is_some()
    }

    /// Whether it has, wants or is getting this VolumeAttributesClass.
    pub(crate) fn uses_attributes(&self, class: &str) -> bool {
        let modification = self.status.modify_volume_status.iter();
        let target = modification.map(|it| &it.target_volume_attributes_class_name);
        let wanted = &self.spec.volume_attributes_class_name;
        let names = target.chain([wanted, &self.status.current_volume_attributes_class_name]);
        names.flatten().any(|name| **name == *class)
    }
}

/// The storage that a claim requests.
pub(crate) struct Requested(pub(crate) Option<Quantity>);

impl Summary for Requested {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let claim: PersistentVolumeClaim = object.content()?;
        let requests = claim.spec.and_then(|spec| spec.resources?.requests);
        let amounts = pontoon_api::pod::amounts(requests.as_ref());
        Ok(Self(amounts.get("storage").copied()))
    }
}

#[derive(Deserialize)]
struct Metadata {
    annotations: Option<BTreeMap<String, IgnoredAny>>,
}

impl Metadata {
    fn annotations(&self) -> impl Iterator<Item = &String> {
        self.annotations.iter().flat_map(BTreeMap::keys)
    }
}

/// Whether a workload has annotations that steer its rollouts.
pub(crate) struct RolloutAnnotations(bool);

impl Summary for RolloutAnnotations {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        #[derive(Deserialize)]
        struct Workload {
            metadata: Metadata,
        }
        let metadata = object.select::<Workload>()?.metadata;
        let exist = metadata
            .annotations()
            .any(|name| name.starts_with(rollout::PREFIX));
        Ok(Self(exist))
    }
}

impl RolloutAnnotations {
    pub(crate) const fn exist(&self) -> bool {
        self.0
    }
}

/// What a Service has to do with load balancers.
pub(crate) struct Exposure {
    pub(crate) is_load_balancer: bool,
    /// Whether its `externalTrafficPolicy` is `Local`.
    pub(crate) is_local: bool,
    /// Whether it still has what Pontoon gives a load balancer.
    pub(crate) was_served: bool,
}

impl Summary for Exposure {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let service: Service = object.content()?;
        let spec = service.spec.unwrap_or_default();
        let conditions = service.status.and_then(|it| it.conditions);
        let is_told = |kind| conditions.condition(kind).is_some();
        let annotations = service.metadata.annotations.unwrap_or_default();
        Ok(Self {
            is_load_balancer: spec.type_.as_deref() == Some("LoadBalancer"),
            is_local: spec.external_traffic_policy.as_deref() == Some("Local"),
            was_served: annotations.contains_key(ports::GIVEN)
                || [pool::CONDITION, ports::CONDITION].into_iter().any(is_told),
        })
    }
}

/// The `type` of a Secret.
#[derive(Deserialize)]
pub(crate) struct SecretType {
    #[serde(rename = "type")]
    pub(crate) name: Option<Box<str>>,
}

impl Summary for SecretType {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        object.decode()
    }
}
