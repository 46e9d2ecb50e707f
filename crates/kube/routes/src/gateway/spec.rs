//! The fields of Gateway API that the compiler reads. They are the same in all served versions.

use crate::Port;
use crate::object::Kind;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use std::collections::BTreeMap;

pub(super) const GROUP: &str = "gateway.networking.k8s.io";

pub(super) type Labels = BTreeMap<String, String>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ClassSpec {
    pub(super) controller_name: String,
    pub(super) parameters_ref: Option<IgnoredAny>,
}

/// A ListenerSet has `parent_ref` and `listeners`. A Gateway has all but `parent_ref`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct GatewaySpec {
    pub(super) parent_ref: Reference,
    pub(super) gateway_class_name: String,
    pub(super) listeners: Vec<ListenerSpec>,
    pub(super) addresses: Vec<Typed>,
    pub(super) infrastructure: Infrastructure,
    pub(super) tls: GatewayTls,
    pub(super) allowed_listeners: Option<AllowedListeners>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AllowedListeners {
    pub(super) namespaces: Namespaces,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Infrastructure {
    pub(super) labels: Labels,
    pub(super) annotations: Labels,
    pub(super) parameters_ref: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct GatewayTls {
    pub(super) frontend: Option<IgnoredAny>,
    pub(super) backend: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ListenerSpec {
    pub(super) name: String,
    pub(super) hostname: String,
    pub(super) port: u16,
    pub(super) protocol: String,
    pub(super) tls: ListenerTls,
    pub(super) allowed_routes: AllowedRoutes,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ListenerTls {
    pub(super) mode: String,
    pub(super) certificate_refs: Vec<Reference>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AllowedRoutes {
    pub(super) namespaces: Namespaces,
    pub(super) kinds: Vec<Reference>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Namespaces {
    pub(super) from: String,
    pub(super) selector: Option<Selector>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Selector {
    pub(super) match_labels: Labels,
    pub(super) match_expressions: Vec<Requirement>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Requirement {
    pub(super) key: String,
    pub(super) operator: String,
    pub(super) values: Vec<String>,
}

/// A reference to a parent, a backend, a Secret or a kind.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Reference {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) kind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) namespace: Option<String>,
    pub(super) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) section_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) port: Option<u16>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct GrantSpec {
    pub(super) from: Vec<Reference>,
    pub(super) to: Vec<Reference>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct TlsPolicySpec {
    pub(super) target_refs: Vec<Reference>,
    pub(super) validation: Validation,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Validation {
    pub(super) ca_certificate_refs: Vec<Reference>,
    pub(super) hostname: String,
    pub(super) subject_alt_names: Vec<AltName>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AltName {
    pub(super) r#type: String,
    pub(super) hostname: String,
}

/// A route of any kind.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct RouteSpec {
    pub(super) parent_refs: Vec<Reference>,
    pub(super) hostnames: Vec<String>,
    pub(super) rules: Vec<RuleSpec>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct RuleSpec {
    pub(super) matches: Vec<MatchSpec>,
    pub(super) filters: Vec<FilterSpec>,
    pub(super) backend_refs: Vec<BackendRef>,
    pub(super) timeouts: Timeouts,
    pub(super) retry: Option<IgnoredAny>,
    pub(super) session_persistence: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Timeouts {
    pub(super) request: String,
    pub(super) backend_request: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct BackendRef {
    #[serde(flatten)]
    pub(super) to: Reference,
    pub(super) weight: Option<u32>,
    pub(super) filters: Vec<FilterSpec>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct MatchSpec {
    pub(super) path: Typed,
    pub(super) method: Option<Method>,
    pub(super) headers: Vec<Typed>,
    pub(super) query_params: Vec<Typed>,
}

/// An address, a path, a header or a parameter.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Typed {
    pub(super) r#type: String,
    pub(super) name: String,
    pub(super) value: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct GrpcMethod {
    pub(super) r#type: String,
    pub(super) service: String,
    pub(super) method: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FilterSpec {
    pub(super) r#type: String,
    pub(super) request_header_modifier: HeaderChanges,
    pub(super) response_header_modifier: HeaderChanges,
    pub(super) request_redirect: UrlChange,
    pub(super) url_rewrite: UrlChange,
    pub(super) cors: CorsSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct HeaderChanges {
    pub(super) set: Vec<Typed>,
    pub(super) add: Vec<Typed>,
    pub(super) remove: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct UrlChange {
    pub(super) scheme: Option<String>,
    pub(super) hostname: Option<String>,
    pub(super) port: Option<u16>,
    pub(super) status_code: Option<u16>,
    pub(super) path: PathModifier,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PathModifier {
    pub(super) replace_full_path: Option<String>,
    pub(super) replace_prefix_match: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct CorsSpec {
    pub(super) allow_origins: Vec<String>,
    pub(super) allow_methods: Vec<String>,
    pub(super) allow_headers: Vec<String>,
    pub(super) expose_headers: Vec<String>,
    pub(super) allow_credentials: bool,
    pub(super) max_age: Option<u64>,
}

#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum Method {
    Http(String),
    Grpc(GrpcMethod),
}

impl ListenerSpec {
    /// Whether it passes on all traffic of its port.
    pub(super) fn is_relay(&self) -> bool {
        matches!(&*self.protocol, "TCP" | "UDP")
    }

    pub(super) fn transport_port(&self) -> Port {
        Port::of(&self.protocol, self.port).unwrap_or(Port::Tcp(self.port))
    }
}

impl Reference {
    /// Whether a reference to a parent means this listener of it.
    pub(super) fn selects(&self, listener: &ListenerSpec) -> bool {
        (self.section_name.as_ref()).is_none_or(|name| *name == listener.name)
            && self.port.is_none_or(|port| port == listener.port)
    }

    /// Whether it names this kind, which is also the default.
    pub(super) fn is(&self, group: &str, kind: Kind) -> bool {
        self.group.as_ref().is_none_or(|named| named == group)
            && self
                .kind
                .as_ref()
                .is_none_or(|named| *named == format!("{kind:?}"))
    }
}

impl Selector {
    pub(super) fn selects(&self, labels: &Labels) -> bool {
        let holds = |requirement: &Requirement| {
            let value = labels.get(&requirement.key);
            let listed = value.is_some_and(|value| requirement.values.contains(value));
            match &*requirement.operator {
                "In" => listed,
                "NotIn" => !listed,
                "Exists" => value.is_some(),
                "DoesNotExist" => value.is_none(),
                _ => false,
            }
        };
        self.match_labels
            .iter()
            .all(|(key, value)| labels.get(key) == Some(value))
            && self.match_expressions.iter().all(holds)
    }
}
