//! What every cluster has from its first moment: the namespaces, the `kubernetes` service, and keys for the tokens of service
//! accounts.

use crate::authenticate::administrator;
use crate::error::VerbError;
use crate::limits::{BOOTSTRAP_PERIOD, SILENT_MS};
use crate::request::{Caller, FieldValidation, Target, WriteOptions};
use crate::server::ApiServer;
use crate::verbs::{Verbs, meta_text};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_api::decode::Document;
use pontoon_api::kinds;
use pontoon_leader::internal::{Next, StepError, Task, async_trait};
use pontoon_objects::admission::cluster_defaults;
use pontoon_state::records::{self, Wish};
use pontoon_state::{Key, ObjectRef, Progress, level};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

/// Kubernetes' initial namespaces, beside the one with the cluster's defaults.
const NAMESPACES: [&str; 3] = ["default", "kube-public", "kube-node-lease"];

/// The runtimes that nodes can have. A pod chooses one by the RuntimeClass of the same name.
const RUNTIMES: [&str; 3] = ["process", "containerd", "docker"];

/// Creates what is missing. Idempotent; safe on every server at every start.
///
/// # Errors
/// What the store says when it takes no writes.
pub async fn bootstrap(server: &ApiServer) -> Result<(), VerbError> {
    make(server, &server.verbs, &BTreeSet::new()).await
}

/// Creates what is missing. The `kubernetes` service does not lead to the servers in `silent`.
async fn make(server: &ApiServer, verbs: &Verbs, silent: &BTreeSet<u64>) -> Result<(), VerbError> {
    let caller = Caller {
        identity: administrator("system:apiserver"),
        request: None,
    };
    // It comes first: a store counts as new only while no namespace has objects.
    let labels = cluster_defaults::first_labels(&server.verbs.replica.view());
    let metadata = json!({"name": cluster_defaults::NAMESPACE, "labels": labels});
    let body = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
    create(verbs, &caller, body).await?;
    for name in NAMESPACES {
        let body = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        create(verbs, &caller, body).await?;
    }
    for handler in RUNTIMES {
        let body = json!({
            "apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": handler},
            "handler": handler,
        });
        create(verbs, &caller, body).await?;
    }
    let address = server.verbs.addresses.api_address().to_string();
    let port = server.advertise.map_or(6443, |advertise| advertise.port());
    let service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {
            "name": "kubernetes", "namespace": "default",
            "labels": {"component": "apiserver", "provider": "kubernetes"},
        },
        "spec": {
            "type": "ClusterIP", "clusterIP": address, "clusterIPs": [address], "sessionAffinity": "None",
            "ports": [{"name": "https", "port": 443, "protocol": "TCP", "targetPort": port}],
        },
    });
    create(verbs, &caller, service).await?;
    if level::of(&server.verbs.replica.view()) >= level::ACCOUNT_TOKENS {
        server.accounts.keys().await?;
    }
    match reachable(server, silent) {
        addresses if addresses.is_empty() => Ok(()),
        addresses => endpoints(verbs, &caller, &addresses, port).await,
    }
}

/// Where pods reach the servers that share this one's port: an EndpointSlice has one port for all. Pods could not reach a
/// loopback address, and Kubernetes allows none in endpoints. Servers in `silent` are left out.
fn reachable(server: &ApiServer, silent: &BTreeSet<u64>) -> BTreeSet<IpAddr> {
    let Some(own) = server.advertise else {
        return BTreeSet::new();
    };
    let members = records::members(&server.verbs.replica.view()).into_iter();
    let others = members
        .filter(|(id, member)| member.wish != Wish::Removed && !silent.contains(id))
        .filter_map(|(_, member)| member.api_address.parse().ok());
    others
        .chain([own])
        .filter(|address: &SocketAddr| address.port() == own.port())
        .map(|address| address.ip())
        .filter(|address| address.is_ipv4() == own.is_ipv4())
        .filter(|address| !address.is_loopback() && !address.is_unspecified())
        .collect()
}

/// Whether the `kubernetes` service leads to all servers, and to no others.
fn leads_right(server: &ApiServer, silent: &BTreeSet<u64>) -> bool {
    let view = server.verbs.replica.view();
    let Ok(slice) = view.read(&ObjectRef::<EndpointSlice>::new("default", "kubernetes")) else {
        return false;
    };
    let listed = slice
        .and_then(|slice| slice.endpoints)
        .into_iter()
        .flatten();
    let addresses = listed.filter_map(|endpoint| endpoint.addresses.first()?.parse().ok());
    addresses.collect::<BTreeSet<IpAddr>>() == reachable(server, silent)
}

/// The members that the leader has not heard for so long that pods must not be sent to them. None while the leader does not
/// answer.
async fn silent(server: &ApiServer) -> BTreeSet<u64> {
    let known = server.registrar.membership.progress().await;
    let is_silent = |known: &Progress| known.heard_ms.is_none_or(|heard| heard > SILENT_MS);
    let silent = known.unwrap_or_default().into_iter().filter(is_silent);
    silent.map(|known| known.id).collect()
}

/// Puts back what a user deletes of it, while this replica leads: Kubernetes' control plane does the same. Runs until the
/// server stops.
pub(crate) async fn maintain(server: std::sync::Arc<ApiServer>) {
    let upkeep = server.verbs.runner().run("bootstrap", |store| Upkeep {
        server: &server,
        verbs: server.verbs.fenced(store),
        is_settled: false,
    });
    server.stopping.run_until_cancelled(upkeep).await;
}

struct Upkeep<'a> {
    server: &'a ApiServer,
    verbs: Verbs,
    /// A leader that has just begun has not heard anybody yet.
    is_settled: bool,
}

#[async_trait]
impl Task for Upkeep<'_> {
    async fn step(&mut self) -> Result<Next, StepError> {
        if std::mem::replace(&mut self.is_settled, true) {
            let silent = silent(self.server).await;
            let service = Key::of::<Service>("default", "kubernetes");
            let is_missing = self.verbs.replica.view().get(&service).is_none();
            if is_missing || !leads_right(self.server, &silent) {
                make(self.server, &self.verbs, &silent).await?;
            }
        }
        Ok(Next::within(BOOTSTRAP_PERIOD))
    }
}

/// Where the service leads: the servers.
async fn endpoints(
    verbs: &Verbs,
    caller: &Caller,
    addresses: &BTreeSet<IpAddr>,
    port: u16,
) -> Result<(), VerbError> {
    let is_v4 = addresses.iter().all(IpAddr::is_ipv4);
    let ready = |address: &IpAddr| json!({"addresses": [address.to_string()], "conditions": {"ready": true}});
    let whole_of = |address: &IpAddr| json!({"ip": address.to_string()});
    let metadata = json!({"name": "kubernetes", "namespace": "default", "labels": {"kubernetes.io/service-name": "kubernetes"}});
    let ports = json!([{"name": "https", "port": port, "protocol": "TCP"}]);
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
        "addressType": if is_v4 { "IPv4" } else { "IPv6" },
        "endpoints": addresses.iter().map(ready).collect::<Vec<_>>(), "ports": ports,
    });
    let whole = json!({
        "apiVersion": "v1", "kind": "Endpoints",
        "metadata": {"name": "kubernetes", "namespace": "default", "labels": {"endpointslice.kubernetes.io/skip-mirror": "true"}},
        "subsets": [{"addresses": addresses.iter().map(whole_of).collect::<Vec<_>>(), "ports": ports}],
    });
    let documents = [slice, whole].map(|value| Document {
        value,
        duplicates: Vec::new(),
    });
    verbs
        .apply(caller, documents.into(), "default", &options())
        .await
        .map(|_| ())
}

const fn options() -> WriteOptions {
    WriteOptions {
        dry_run: false,
        validation: FieldValidation::Strict,
    }
}

async fn create(verbs: &Verbs, caller: &Caller, value: Value) -> Result<(), VerbError> {
    let [version, kind] = ["apiVersion", "kind"].map(|it| value[it].as_str().unwrap_or(""));
    let kind = kinds::by_kind(version, kind)
        .ok_or_else(|| VerbError::Internal(format!("there is no kind {kind}")))?;
    // Asked first: a second `kubernetes` service would be refused for its address before its name.
    let (namespace, name) = (meta_text(&value, "namespace"), meta_text(&value, "name"));
    let key = Key::new(&kind.descriptor().resource(), namespace, name);
    if verbs.replica.view().get(&key).is_some() {
        return Ok(());
    }
    let target = Target::new(kind, namespace, "");
    let document = Document {
        value,
        duplicates: Vec::new(),
    };
    match verbs.create(caller, &target, document, &options()).await {
        Ok(_) | Err(VerbError::AlreadyExists { .. } | VerbError::Deleting { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
