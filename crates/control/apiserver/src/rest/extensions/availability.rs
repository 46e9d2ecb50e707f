//! Every server asks the extensions for their resources, for its own discovery. The leader also
//! writes the condition `Available`, and publishes how extensions recognize the cluster's servers.

use super::{Extension, Extensions, Failure, extensions, find};
use crate::authenticate::administrator;
use crate::limits::{
    DEFINITION_POLL, EXTENSION_ANNOUNCEMENT, EXTENSION_ANNOUNCEMENT_POLL, EXTENSION_CHECK,
    EXTENSION_CHECKS_AT_ONCE, EXTENSION_DISCOVERY_BYTES,
};
use crate::outbound::Destination;
use crate::request::Target;
use crate::rest::discovery::Remote;
use crate::server::ApiServer;
use axum::body::Body;
use futures::future::{join_all, join3};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::rbac::v1::RoleBinding;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResourceList;
use pontoon_api::{Part, Resource as _, kinds};
use pontoon_identity::authority::front_proxy;
use pontoon_leader::internal::{Fenced, Next, StepError, Task, async_trait};
use pontoon_objects::json::{meta_text, set_condition};
use pontoon_objects::{Origin, Request, Start, User};
use pontoon_state::Key;
use pontoon_types::internal::conditions::{self, Conditions as _};
use serde::Deserialize as _;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The ConfigMap in `kube-system` that the library of extension API servers reads.
const AUTHENTICATION: &str = "extension-apiserver-authentication";

/// The Role in `kube-system` that allows reading it.
const READER: &str = "extension-apiserver-authentication-reader";

/// The resources of an extension, or a reason and a message.
type Checked = Result<Vec<Value>, (&'static str, String)>;

/// The results of one round of checks.
type Round = Vec<(Arc<Extension>, Checked)>;

/// The leader's task that keeps the ConfigMap [`AUTHENTICATION`].
struct Authentication<'a> {
    server: &'a ApiServer,
    store: Fenced,
}

/// The leader's task that writes the condition `Available` after each round.
struct Conditions<'a> {
    server: &'a ApiServer,
    store: Fenced,
    rounds: watch::Receiver<Round>,
}

/// Runs until the server stops.
pub(crate) async fn keep(server: Arc<ApiServer>) {
    let (server, runner) = (&*server, server.verbs.runner());
    let rounds = watch::Sender::new(Round::new());
    let checks = async {
        loop {
            let known = extensions(server);
            rounds.send_replace(round(server, &known).await);
            let next = Instant::now() + EXTENSION_CHECK;
            sleep(DEFINITION_POLL).await;
            while Instant::now() < next && Arc::ptr_eq(&known, &extensions(server)) {
                sleep(DEFINITION_POLL).await;
            }
        }
    };
    let all = join3(
        runner.run("extension-auth", |store| Authentication { server, store }),
        Box::pin(checks),
        runner.run("extension-status", |store| Conditions {
            server,
            store,
            rounds: rounds.subscribe(),
        }),
    );
    server.stopping.run_until_cancelled(all).await;
}

#[async_trait]
impl Task for Authentication<'_> {
    async fn step(&mut self) -> Result<Next, StepError> {
        if extensions(self.server).0.is_empty() && !has_reader(self.server) {
            return Ok(Next::within(DEFINITION_POLL));
        }
        publish(self.server, &self.store).await?;
        Ok(Next::within(EXTENSION_CHECK))
    }
}

#[async_trait]
impl Task for Conditions<'_> {
    async fn step(&mut self) -> Result<Next, StepError> {
        let round = self.rounds.borrow_and_update().clone();
        // Whoever sees a condition may start the extension, which reads the ConfigMap at once.
        if !round.is_empty()
            && let Err(error) = publish(self.server, &self.store).await
        {
            tracing::warn!(%error, "cannot write the ConfigMap {AUTHENTICATION}");
        }
        for (extension, result) in round {
            // One APIService must not hold up the others, and the next round tries again.
            if let Err(error) = report(self.server, &self.store, &extension, result).await {
                tracing::info!(%error, group = extension.group, "cannot write the status of an APIService");
            }
        }
        Ok(Next::ON_CHANGE)
    }

    async fn changed(&mut self) {
        let _ = self.rounds.changed().await;
    }
}

/// Waits until the extension of a path is `Available` and in this server's discovery. Clients rely
/// on both once they have an answer from it.
pub(super) async fn announced(server: &ApiServer, path: &str) {
    let end = Instant::now() + EXTENSION_ANNOUNCEMENT;
    while Instant::now() < end && find(server, path).is_some_and(|now| !is_announced(server, &now))
    {
        sleep(EXTENSION_ANNOUNCEMENT_POLL).await;
    }
}

/// Whether it has passed this server's last check.
fn is_listed(server: &ApiServer, extension: &Extension) -> bool {
    let name = (extension.group.clone(), extension.version.clone());
    matches!(server.discovery.remote.lock().get(&name), Some(Some(_)))
}

fn is_announced(server: &ApiServer, extension: &Extension) -> bool {
    is_listed(server, extension) && extension.object.is_true("Available")
}

/// Whether a service account has the role to read the ConfigMap. An extension reads it when it
/// starts, which may be long before its APIService exists.
fn has_reader(server: &ApiServer) -> bool {
    struct HasReader(bool);
    let view = server.verbs.replica.view();
    let found = view.derived(&[RoleBinding::RESOURCE], |view, _| {
        let mut subjects = view
            .list(RoleBinding::RESOURCE, Some("kube-system"))
            .filter_map(|stored| RoleBinding::deserialize(stored.value().ok()?).ok())
            .filter(|binding| binding.role_ref.name == READER)
            .flat_map(|binding| binding.subjects.unwrap_or_default());
        HasReader(subjects.any(|subject| subject.kind == "ServiceAccount"))
    });
    found.0
}

async fn round(server: &ApiServer, known: &Extensions) -> Round {
    let all: Vec<_> = known.0.values().cloned().collect();
    let mut results = Vec::new();
    for some in all.chunks(EXTENSION_CHECKS_AT_ONCE) {
        let checks: Vec<_> = some
            .iter()
            .map(|extension| check(server, extension))
            .collect();
        results.extend(join_all(checks).await);
    }
    let mut remote = Remote::new();
    for (extension, result) in all.iter().zip(&results) {
        if !extension.is_built_in {
            let name = (extension.group.clone(), extension.version.clone());
            remote.insert(name, result.clone().ok());
        }
        if let Err((reason, _)) = result
            && is_listed(server, extension)
        {
            let name = format!("{}.{}", extension.version, extension.group);
            crate::metrics::extension_lost(name, reason);
        }
    }
    if **server.discovery.remote.lock() != remote {
        *server.discovery.remote.lock() = Arc::new(remote);
    }
    all.into_iter().zip(results).collect()
}

async fn check(server: &ApiServer, extension: &Extension) -> Checked {
    if extension.is_built_in {
        return Ok(Vec::new());
    }
    let spec = &extension.object["spec"];
    if let Err(why) = Destination::of(spec).and_then(|destination| destination.route(server)) {
        let [namespace, name] =
            ["namespace", "name"].map(|member| spec["service"][member].as_str().unwrap_or(""));
        let view = server.verbs.replica.view();
        let reason = match view.get(&Key::of::<Service>(namespace, name)) {
            Some(_) => "MissingEndpoints",
            None => "ServiceNotFound",
        };
        return Err((reason, why));
    }
    let listed = timeout(EXTENSION_CHECK, resources(server, extension)).await;
    listed
        .unwrap_or_else(|late| Err(late.into()))
        .map_err(|why| ("FailedDiscoveryCheck", why.to_string()))
}

async fn resources(server: &ApiServer, extension: &Extension) -> Result<Vec<Value>, Failure> {
    let path = format!("/apis/{}/{}", extension.group, extension.version);
    let request = http::Request::get(&path)
        .header("accept", "application/json")
        .body(Body::empty())?;
    let response = extension
        .send(server, &administrator("system:kube-aggregator"), request)
        .await?;
    if !response.status().is_success() {
        return Err(format!("GET {path} is answered with {}", response.status()).into());
    }
    let body = axum::body::to_bytes(response.into_body(), EXTENSION_DISCOVERY_BYTES).await?;
    // Read by its type, because one wrong entry would break the discovery of every client.
    let list: APIResourceList = serde_json::from_slice(&body)?;
    Ok(list
        .resources
        .iter()
        .map(|resource| json!(resource))
        .collect())
}

fn request(server: &ApiServer) -> Request {
    Request::new(
        User::controller("kube-aggregator"),
        Origin::Server,
        &server.verbs.world,
    )
}

async fn report(
    server: &ApiServer,
    store: &Fenced,
    extension: &Extension,
    result: Checked,
) -> Result<(), Failure> {
    let (status, reason, message) = match result {
        Ok(_) if extension.is_built_in => (
            "True",
            "Local",
            "this API is built in; the service is not asked".into(),
        ),
        Ok(_) => ("True", "Passed", "all checks passed".into()),
        Err((reason, message)) => ("False", reason, message),
    };
    let found = extension.object.condition("Available");
    if found.is_some_and(|it| it["status"] == status && it["reason"] == reason) {
        return Ok(());
    }
    let now = server.verbs.world.now();
    let condition: Value = conditions::new("Available", status, reason, &message, now);
    let kind =
        kinds::by_kind("apiregistration.k8s.io/v1", "APIService").expect("the kind is built in");
    let target = Target::new(kind, "", meta_text(&extension.object, "name")).part("status");
    let written = store.write(request(server), Start::Newest, |draft| {
        let current = draft.current(&target)?;
        let mut object = current.value.clone();
        if object["spec"] == extension.object["spec"] {
            set_condition(&mut object, condition.clone());
        }
        draft.update(&target, &current, object, Part::Status)
    });
    Ok(written.await.map(drop)?)
}

async fn publish(server: &ApiServer, store: &Fenced) -> Result<(), Failure> {
    let (held, mut front) = (server.registrar.held()?, String::new());
    for generation in held.announced() {
        front += &generation.front_proxy(server.verbs.world.now())?.0;
    }
    let list = |only: &str| json!([only]).to_string();
    let wanted = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": AUTHENTICATION, "namespace": "kube-system"},
        "data": {
            "client-ca-file": held.bundle(),
            "requestheader-client-ca-file": front,
            "requestheader-allowed-names": list(front_proxy::NAME),
            "requestheader-username-headers": list("X-Remote-User"),
            "requestheader-group-headers": list("X-Remote-Group"),
            "requestheader-extra-headers-prefix": list("X-Remote-Extra-"),
        },
    });
    let kind = kinds::by_kind("v1", "ConfigMap").expect("the kind is built in");
    let target = Target::new(kind, "kube-system", AUTHENTICATION);
    let written = store.write(request(server), Start::Local, |draft| {
        if draft.view.get(&target.key()).is_none() {
            return draft.create(&target, wanted.clone());
        }
        let current = draft.current(&target)?;
        let mut object = current.value.clone();
        object["data"] = wanted["data"].clone();
        draft.update(&target, &current, object, Part::Main)
    });
    Ok(written.await.map(drop)?)
}
