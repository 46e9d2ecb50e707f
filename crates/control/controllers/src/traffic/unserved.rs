//! A condition names the external IPs that are not granted, because clients cannot read grants.

use crate::controller::{Intent, Plan, PlanError};
use crate::limits::EXTERNAL_IP_PERIOD;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use pontoon_objects::internal::external_ips::{conflict, ungranted};
use pontoon_state::{DecodeError, Key, Object, Summary, View};
use pontoon_types::internal::conditions::{self, Conditions as _};
use pontoon_types::internal::traffic::{EXTERNAL_IP_CONFLICT, EXTERNAL_IPS};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Whether a Service has external IPs or the condition.
pub(super) struct IsConcerned(pub(super) bool);

impl Summary for IsConcerned {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let service: Service = object.content()?;
        let is_noted = service.condition(EXTERNAL_IPS).is_some();
        Ok(Self(
            is_noted || service.spec.is_some_and(|it| it.external_ips.is_some()),
        ))
    }
}

/// Why nodes do not serve an external IP.
#[derive(Debug, thiserror::Error)]
enum Cause {
    #[error("{0} is not served, because external IPs have only IPv4")]
    Ipv6(Ipv6Addr),
    #[error("{0} cannot be granted: {1}")]
    Conflict(Ipv4Addr, String),
    #[error("{0} is not granted with all ports of the Service")]
    NotGranted(String),
}

impl Cause {
    /// That of a Service's first unserved address.
    fn of(view: &View, object: &Object, spec: ServiceSpec) -> Result<Option<Self>, DecodeError> {
        let addresses = ungranted(view, &object.meta.uid, spec.clone());
        let Some(address) = addresses.into_iter().next() else {
            return Ok(None);
        };
        let cause = match address.parse::<IpAddr>() {
            Ok(IpAddr::V4(ip)) => {
                conflict(view, &object.key, spec, ip)?.map(|why| Self::Conflict(ip, why))
            }
            Ok(IpAddr::V6(ip)) => Some(Self::Ipv6(ip)),
            Err(_) => None,
        };
        Ok(Some(cause.unwrap_or(Self::NotGranted(address))))
    }

    fn condition(&self, now: Timestamp) -> Condition {
        let reason = match self {
            Self::Conflict(..) => EXTERNAL_IP_CONFLICT,
            Self::Ipv6(_) | Self::NotGranted(_) => "NotGranted",
        };
        conditions::new(EXTERNAL_IPS, "False", reason, &self.to_string(), now)
    }
}

pub(super) fn plan(view: &View, key: &Key, now: Timestamp) -> Result<Plan, PlanError> {
    let mut plan = Plan::default();
    let Some(object) = view.get(key) else {
        return Ok(plan);
    };
    let mut service: Service = object.decode()?;
    let cause = Cause::of(view, object, service.spec.clone().unwrap_or_default())?;
    let wanted = cause.map(|it| it.condition(now));
    if wanted.is_some() {
        plan.look_again(EXTERNAL_IP_PERIOD);
    }
    let status = service.status.get_or_insert_default();
    let conditions = status.conditions.get_or_insert_default();
    let noted = conditions.condition(EXTERNAL_IPS);
    if noted.map(|it| &it.message) == wanted.as_ref().map(|it| &it.message) {
        return Ok(plan);
    }
    conditions::remove(conditions, EXTERNAL_IPS);
    conditions.extend(wanted);
    plan.writes.push(Intent::update_status(
        object,
        serde_json::to_value(service)?,
    ));
    Ok(plan)
}
