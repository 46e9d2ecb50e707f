//! How an object is connected with others, and where it answers.

use super::Row;
use crate::references;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use k8s_openapi::api::core::v1::{
    Node, ObjectReference, PersistentVolumeClaim, Pod, PodSpec, Service,
};
use k8s_openapi::api::{apps::v1::StatefulSet, networking::v1::Ingress};
use k8s_openapi::apimachinery::pkg::{api::resource, apis::meta::v1::ObjectMeta};
use pontoon_api::{decode::typed, quantity::Quantity, selector::LabelSelector};
use pontoon_cli::embed::Resource;
use pontoon_diagnosis::{
    fields,
    internal::{Object, Rollout},
};
use pontoon_identity::{CertificateSummary, pem};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

pub const INGRESSES: &str = "ingresses.networking.k8s.io";
pub const HTTP_ROUTES: &str = "httproutes.gateway.networking.k8s.io";
pub const APPLICATIONS: [&str; 3] = ["deployments.apps", "statefulsets.apps", "daemonsets.apps"];

#[derive(Debug, Default)]
pub struct Links {
    /// Of a pod, or of a workload's pods.
    pub labels: BTreeMap<String, String>,
    /// The pods of a service or workload.
    pub selector: Option<LabelSelector>,
    /// The services of a route, each with its URL or nothing.
    pub backends: Vec<(String, String)>,
    /// Of a service.
    pub addresses: Vec<String>,
    /// Names of claims. One that ends in `-` lacks the ordinal of a StatefulSet's pod.
    pub claims: Vec<String>,
    pub owner: String,
    /// What a rollout waits for.
    pub rollout: String,
    /// Cores and bytes of a node.
    pub allocatable: [f64; 2],
    /// The bytes of a PVC.
    pub capacity: f64,
    /// When each container of a pod last ended, in Unix seconds.
    pub restarts: Vec<i64>,
    /// The host names of a route.
    pub hosts: Vec<String>,
    /// Of a TLS Secret.
    pub certificate: Option<Box<CertificateSummary>>,
    /// An estimate of its memory.
    pub bytes: usize,
}

/// The parts of an HTTPRoute that lead to services.
#[derive(Default, Deserialize)]
#[serde(default)]
struct RouteSpec {
    hostnames: Option<Vec<String>>,
    rules: Option<Vec<RouteRule>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RouteRule {
    backend_refs: Option<Vec<ObjectReference>>,
    matches: Option<Vec<RouteMatch>>,
}

#[derive(Deserialize)]
struct RouteMatch {
    path: Option<PathMatch>,
}

#[derive(Deserialize)]
struct PathMatch {
    value: Option<String>,
}

/// A pod itself, or a workload's template.
pub fn template(object: &Value) -> &Value {
    let places = ["/spec/template", "/spec/jobTemplate/spec/template"];
    places
        .iter()
        .find_map(|it| object.pointer(it))
        .unwrap_or(object)
}

/// The selector of an object's pods. An empty one selects none.
pub fn selector(object: &Value) -> Option<LabelSelector> {
    LabelSelector::of_spec(object).filter(|it| !it.is_empty())
}

/// The quantity of a resource in its unit, or zero.
pub fn amount(amounts: &Option<BTreeMap<String, resource::Quantity>>, resource: &str) -> f64 {
    let amount = amounts
        .as_ref()
        .and_then(|all| all.get(resource)?.0.parse::<Quantity>().ok());
    amount.map_or(0.0, |it| it.nanos() as f64 / 1e9)
}

fn certificate(secret: &Value) -> Option<CertificateSummary> {
    let text = STANDARD
        .decode(fields::text(secret, "/data/tls.crt"))
        .ok()?;
    CertificateSummary::of(pem::certificates("tls.crt", &text).ok()?.first()?).ok()
}

impl Links {
    pub fn of(resource: &Resource, object: &Value) -> Option<Self> {
        let mut links = Self::default();
        match resource.qualified_plural().as_str() {
            INGRESSES => links.read_ingress(typed(object).unwrap_or_default()),
            HTTP_ROUTES => links.read_route(object),
            "services" => {
                links.selector = selector(object);
                links.read_service(typed(object).unwrap_or_default());
            }
            "secrets" => links.certificate = Some(Box::new(certificate(object)?)),
            "persistentvolumeclaims" => {
                let claim: PersistentVolumeClaim = typed(object).unwrap_or_default();
                links.capacity = amount(&claim.status.and_then(|it| it.capacity), "storage");
            }
            "nodes" => {
                let node: Node = typed(object).unwrap_or_default();
                let allocatable = node.status.and_then(|it| it.allocatable);
                links.allocatable = ["cpu", "memory"].map(|it| amount(&allocatable, it));
            }
            "pods" => links.read_pod(typed(object).unwrap_or_default()),
            "jobs.batch" => links.read_workload(object),
            plural if APPLICATIONS.contains(&plural) => {
                links.read_workload(object);
                let workload = Object::decode_value(("apps/v1", &resource.kind), object);
                links.rollout = match Rollout::of(&workload) {
                    it if it.is_done() => workload.rolled_back().unwrap_or("").to_owned(),
                    it => it.to_string(),
                };
            }
            _ => return None,
        }
        links.bytes = size_of::<Self>() + 3 * format!("{links:?}").len();
        Some(links)
    }

    /// Whether its selector matches a pod, or the pods of a workload.
    pub fn selects(&self, other: &Row) -> bool {
        let both = self.selector.as_ref().zip(other.links.as_ref());
        both.is_some_and(|(selector, other)| selector.matches_map(&other.labels))
    }

    pub fn mounts(&self, claim: &str) -> bool {
        let stem = claim.trim_end_matches(|it: char| it.is_ascii_digit());
        self.claims
            .iter()
            .any(|it| it == claim || (it == stem && stem.ends_with('-')))
    }

    fn read_pod(&mut self, pod: Pod) {
        let mut owners = pod.metadata.owner_references.iter().flatten();
        let owner = owners.find(|it| it.controller == Some(true));
        self.owner = owner.map(|it| it.name.clone()).unwrap_or_default();
        self.read_labels_and_claims(pod.metadata, pod.spec);
        let status = pod.status.unwrap_or_default();
        let lists = [status.init_container_statuses, status.container_statuses];
        let containers = lists.into_iter().flatten().flatten();
        let ends = containers.filter_map(|it| it.last_state?.terminated?.finished_at);
        self.restarts.extend(ends.map(|it| it.0.as_second()));
    }

    fn read_workload(&mut self, workload: &Value) {
        self.selector = selector(workload);
        self.owner = fields::controller(workload)
            .map_or("", |it| fields::text(it, "/name"))
            .to_owned();
        let template = references::template(workload);
        self.read_labels_and_claims(template.metadata.unwrap_or_default(), template.spec);
        let set = typed::<StatefulSet>(workload).ok();
        for claim in set
            .and_then(|it| it.spec?.volume_claim_templates)
            .unwrap_or_default()
        {
            let claim = claim.metadata.name.unwrap_or_default();
            self.claims
                .push(format!("{claim}-{}-", fields::name(workload)));
        }
    }

    fn read_labels_and_claims(&mut self, metadata: ObjectMeta, spec: Option<PodSpec>) {
        self.labels = metadata.labels.unwrap_or_default();
        let volumes = spec.and_then(|it| it.volumes).into_iter().flatten();
        let claims = volumes.filter_map(|it| it.persistent_volume_claim);
        self.claims.extend(claims.map(|it| it.claim_name));
    }

    fn read_service(&mut self, service: Service) {
        let name = service.metadata.name.unwrap_or_default();
        let namespace = service.metadata.namespace.unwrap_or_default();
        let outside = service
            .status
            .and_then(|it| it.load_balancer?.ingress?.into_iter().next()?.ip);
        let outside = outside.unwrap_or_default();
        for port in service.spec.and_then(|it| it.ports).unwrap_or_default() {
            let number = port.port;
            self.addresses
                .push(match (outside.as_str(), port.node_port) {
                    ("", Some(port)) => format!("node port {port}"),
                    ("", None) => format!("{name}.{namespace}:{number}"),
                    _ => format!("{outside}:{number}"),
                });
        }
    }

    fn read_ingress(&mut self, ingress: Ingress) {
        let spec = ingress.spec.unwrap_or_default();
        let outside = ingress
            .status
            .and_then(|it| it.load_balancer?.ingress?.into_iter().next()?.ip);
        let outside = outside.unwrap_or_default();
        let secured = spec.tls.into_iter().flatten().filter_map(|it| it.hosts);
        let secured: Vec<String> = secured.flatten().collect();
        for rule in spec.rules.unwrap_or_default() {
            let host = rule.host.unwrap_or_else(|| outside.clone());
            let is_secured = secured.contains(&host);
            let scheme = if is_secured { "https" } else { "http" };
            for path in rule.http.unwrap_or_default().paths {
                let service = path.backend.service.unwrap_or_default();
                self.lead(&service.name, scheme, &host, &path.path.unwrap_or_default());
            }
            self.hosts.push(host);
        }
        if let Some(service) = spec.default_backend.and_then(|it| it.service) {
            self.lead(&service.name, "http", &outside, "");
        }
    }

    fn read_route(&mut self, route: &Value) {
        let spec = RouteSpec::deserialize(&route["spec"]).unwrap_or_default();
        self.hosts = spec.hostnames.unwrap_or_default();
        let host = self.hosts.first().cloned().unwrap_or_default();
        for rule in spec.rules.unwrap_or_default() {
            let path = rule
                .matches
                .and_then(|it| it.into_iter().next()?.path?.value);
            let path = path.unwrap_or_default();
            for backend in rule.backend_refs.unwrap_or_default() {
                let namespace = backend.namespace.unwrap_or_default();
                if namespace.is_empty() || namespace == fields::namespace(route) {
                    self.lead(&backend.name.unwrap_or_default(), "http", &host, &path);
                }
            }
        }
    }

    fn lead(&mut self, service: &str, scheme: &str, host: &str, path: &str) {
        let url = match host {
            "" => String::new(),
            _ => format!("{scheme}://{host}/{}", path.trim_start_matches('/')),
        };
        if !service.is_empty() {
            self.backends.push((service.to_owned(), url));
        }
    }
}
