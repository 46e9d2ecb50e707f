//! How the write of a Service changes its grant.
//!
//! An administrator grants only what the write adds, and an apply only what its manifest has. So a
//! change of something else never approves a tenant's fields. Whatever a write removes is revoked.

use super::{Grant, conflicts, parse, record};
use crate::json::meta_text;
use crate::traffic::{self, ports};
use crate::write::Source;
use crate::{Draft, Origin, Review, VerbError, outline, pools};
use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use pontoon_routes::Port;
use pontoon_routes::tenancy::Excuse;
use pontoon_state::{Write, level};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

const NOT_GRANTED: &str = "a cluster administrator must write the address and each later port. Use a LoadBalancer service, or have an administrator remove the address and add it again";

/// The external IPs and the ports of a Service or a manifest.
#[derive(Default)]
struct Fields {
    addresses: BTreeSet<Ipv4Addr>,
    ports: BTreeSet<Port>,
}

impl Fields {
    fn of(service: &Value) -> Self {
        let spec: ServiceSpec = outline::spec(service);
        let listed = spec.external_ips.iter().flatten();
        let addresses = listed.filter_map(|it| it.parse().ok()).collect();
        Self {
            addresses,
            ports: ports::listed(spec).collect(),
        }
    }

    /// Those that an administrator has sent. An undo brings back whatever a tenant once wrote.
    fn approved(review: &Review<'_>, service: &Value) -> Self {
        let view = review.view;
        let has_records = traffic::is_enforced(view) || level::of(view) >= level::TENANTS;
        if !has_records
            || review.request.origin != Origin::Client
            || !ports::is_administrator(view, review.user)
        {
            return Self::default();
        }
        match review.source {
            Source::Earlier(_) => Self::default(),
            Source::Manifest(manifest) => Self::of(manifest),
            Source::Writer => Self::of(
                ports::client_side_manifest(review, service)
                    .as_ref()
                    .unwrap_or(service),
            ),
        }
    }
}

impl Draft<'_> {
    /// Stores the grant that a write leaves, and warns of each address that is not served.
    pub(crate) fn grant_external_ips(
        &mut self,
        review: &Review<'_>,
        service: &Value,
    ) -> Result<(), VerbError> {
        if !review.writes_kind::<Service>() {
            return Ok(());
        }
        let key = super::key(meta_text(service, "uid"));
        let stored = self.view.get(&key).and_then(|it| Excuse::read(&it.json));
        let before = stored.as_ref().map(parse).unwrap_or_default();
        let after = next_grant(review, service, &before);
        if after == before {
            return Ok(());
        }
        if after.is_empty() {
            self.transaction.writes.push(Write::Delete(key));
            return Ok(());
        }
        let names = ["namespace", "name", "uid"].map(|it| meta_text(service, it));
        self.put_traffic_record(&record(names, &after).object())
            .map(drop)
    }
}

fn next_grant(review: &Review<'_>, service: &Value, before: &Grant) -> Grant {
    let (new, mut after) = (Fields::of(service), Grant::new());
    if new.addresses.is_empty() {
        return after;
    }
    if pools::holds_for_gateway(service) {
        review.warn(
            "spec.externalIPs is ignored for a service that holds an address for the gateway",
        );
        return after;
    }
    let old = review.old.map(Fields::of).unwrap_or_default();
    let approved = Fields::approved(review, service);
    for address in &new.addresses {
        // A server of an earlier release removes an address or a port without revoking it.
        let kept = before
            .get(address)
            .filter(|_| old.addresses.contains(address));
        let (mut held, added) = match kept {
            Some(held) => (
                &(held & &old.ports) & &new.ports,
                &(&new.ports - &old.ports) & &approved.ports,
            ),
            None if approved.addresses.contains(address) && !old.addresses.contains(address) => {
                (BTreeSet::new(), &new.ports & &approved.ports)
            }
            None => (BTreeSet::new(), BTreeSet::new()),
        };
        let conflict = if added.is_empty() {
            None
        } else {
            let (own, pod_network) = (review.target.key(), review.request.pod_network);
            conflicts::find(review.view, &own, pod_network, *address, &added)
                .unwrap_or_else(|error| Some(format!("it is not known to be free: {error}")))
        };
        if conflict.is_none() {
            held.extend(added);
        }
        if held != new.ports {
            let why = conflict.as_deref().unwrap_or(NOT_GRANTED);
            review.warn(format!("spec.externalIPs: {address} is not served: {why}"));
        }
        if !held.is_empty() {
            after.insert(*address, held);
        }
    }
    after
}
