//! The addresses at which a service takes traffic.

use k8s_openapi::api::core::v1::Service;
use pontoon_state::{DecodeError, Object, Summary};
use std::net::IpAddr;

/// Each address is in its canonical form.
pub(crate) struct ServiceAddresses {
    /// Its cluster IP, and those of its load balancer.
    pub(crate) assigned: Box<[IpAddr]>,
    /// `spec.externalIPs` and `spec.clusterIPs`.
    listed: Box<[IpAddr]>,
}

impl ServiceAddresses {
    pub(crate) fn has(&self, address: IpAddr) -> bool {
        self.assigned.contains(&address) || self.listed.contains(&address)
    }
}

impl Summary for ServiceAddresses {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let service = object.content::<Service>()?;
        let spec = service.spec.unwrap_or_default();
        let ingress = service.status.and_then(|it| it.load_balancer?.ingress);
        let balanced = ingress.into_iter().flatten().filter_map(|it| it.ip);
        let listed = spec
            .external_ips
            .into_iter()
            .chain(spec.cluster_ips)
            .flatten();
        let parse = |text: String| Some(text.parse::<IpAddr>().ok()?.to_canonical());
        Ok(Self {
            assigned: balanced.chain(spec.cluster_ip).filter_map(parse).collect(),
            listed: listed.filter_map(parse).collect(),
        })
    }
}
