//! The fields of the Gateway API that rules read. `k8s-openapi` does not have its kinds.

use super::{Condition, Head};
use serde::Deserialize;

pub(crate) const VERSION: &str = "gateway.networking.k8s.io/v1";

macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* })*) => {$(
        #[derive(Debug, Default, Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        pub(crate) struct $name {
            $(pub(crate) $field: $type,)*
        }
    )*};
}

structs! {
    ClassSpec { controller_name: String }
    GatewaySpec { gateway_class_name: String, parent_ref: Reference, listeners: Vec<Listener> }
    Listener { hostname: Option<String>, port: i32, protocol: String, tls: Tls }
    Tls { certificate_refs: Vec<Reference> }
    GatewayStatus { addresses: Vec<Address>, listeners: Vec<ListenerStatus> }
    Address { value: String }
    ListenerStatus { name: String, attached_routes: usize, conditions: Vec<Condition> }
    RouteSpec { hostnames: Vec<String>, parent_refs: Vec<Reference>, rules: Vec<Rule> }
    Rule { backend_refs: Vec<Reference> }
    RouteStatus { parents: Vec<ParentStatus> }
    PolicyStatus { ancestors: Vec<ParentStatus> }
    ParentStatus { parent_ref: Reference, conditions: Vec<Condition> }
    Reference { kind: String, port: Option<i32>, namespace: Option<String>, name: String, weight: Option<i32> }
}

impl Reference {
    /// The namespace and name that an object means by it.
    pub(crate) fn resolve<'a>(&'a self, from: &'a Head) -> (&'a str, &'a str) {
        (
            self.namespace.as_ref().unwrap_or(&from.namespace),
            &self.name,
        )
    }
}
