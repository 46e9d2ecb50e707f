//! What a plan reads of a Service that is a load balancer, or was one.

use crate::summaries::Exposure;
use k8s_openapi::api::core::v1::{LoadBalancerIngress, Service, ServiceSpec};
use pontoon_api::pool;
use pontoon_objects::pools;
use pontoon_state::{DecodeError, Object, Stored};
use pontoon_types::internal::conditions::Conditions as _;
use serde_json::Value;
use std::net::IpAddr;
use std::sync::Arc;

pub(super) struct Balancer {
    pub(super) base: Arc<Object>,
    pub(super) typed: Arc<Service>,
    pub(super) exposure: Arc<Exposure>,
    /// For the write, and for the rules that admission applies to requests too.
    pub(super) json: Value,
}

impl Balancer {
    pub(super) fn read(service: Stored<'_, Service>) -> Result<Self, DecodeError> {
        let base = service.object();
        Ok(Self {
            typed: service.shared()?,
            exposure: service.summary()?,
            json: base.value()?,
            base,
        })
    }

    /// Number and protocol of each port.
    pub(super) fn ports(&self) -> Vec<(i32, String)> {
        let ports = self.spec().and_then(|it| it.ports.as_ref());
        let ports = ports.into_iter().flatten();
        ports
            .filter_map(|it| Some((it.port, it.protocol.clone()?)))
            .collect()
    }

    /// Whether the status gives it just the ports of the nodes that it asks for.
    pub(super) fn has_its_ports(&self) -> bool {
        let given = self.ingress().first().and_then(|it| it.ports.clone());
        let given = given.into_iter().flatten();
        given.map(|it| (it.port, it.protocol)).eq(self.ports())
    }

    pub(super) fn ingress(&self) -> &[LoadBalancerIngress] {
        let status = self.typed.status.as_ref();
        let entries = status.and_then(|it| it.load_balancer.as_ref()?.ingress.as_deref());
        entries.unwrap_or_default()
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = &str> {
        self.ingress().iter().filter_map(|it| it.ip.as_deref())
    }

    /// The message of a condition. That of [`pool::CONDITION`] has the addresses, with commas.
    pub(super) fn message(&self, condition: &str) -> Option<&str> {
        Some(&self.typed.condition(condition)?.message)
    }

    pub(super) fn annotation(&self, name: &str) -> Option<&str> {
        Some(self.typed.metadata.annotations.as_ref()?.get(name)?)
    }

    /// The address in `loadBalancerIP`, which Kubernetes' validation does not check.
    pub(super) fn asked(&self) -> Result<Option<IpAddr>, String> {
        let text = self.spec().and_then(|it| it.load_balancer_ip.as_deref());
        let parse = |text: &str| {
            text.parse()
                .map_err(|_| format!("loadBalancerIP {text:.63} is not an IP address"))
        };
        text.filter(|text| !text.is_empty()).map(parse).transpose()
    }

    pub(super) fn has_class(&self) -> bool {
        self.spec()
            .is_some_and(|it| it.load_balancer_class.is_some())
    }

    pub(super) fn is_gateway(&self) -> bool {
        pools::holds_for_gateway(&self.json)
    }

    pub(super) fn restricts_clients(&self) -> bool {
        let range = self
            .spec()
            .and_then(|it| it.load_balancer_source_ranges.as_ref()?.first());
        range.is_some() || self.annotation(pool::SOURCE_RANGES).is_some()
    }

    fn spec(&self) -> Option<&ServiceSpec> {
        self.typed.spec.as_ref()
    }
}
