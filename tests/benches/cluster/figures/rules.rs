//! What roles, CEL rules and many definitions cost, beside the same work without them.

use crate::{
    figures::Effort,
    load::{self, Operation},
    report::{Figure, Report},
    rest::Rest,
    samples::Samples,
    server::{self, Mode, Server},
};
use anyhow::Result;
use bytes::Bytes;
use serde_json::{Value, json};

const CLIENTS: usize = 16;
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const USER: &str = "writer";

struct Create(Rest, &'static str, Bytes);

impl Operation for Create {
    async fn call(&mut self) -> Result<()> {
        self.0.post(self.1, self.2.clone()).await.map(drop)
    }
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let kinds = [
        (
            "ConfigMaps",
            "/api/v1/namespaces/default/configmaps",
            "v1",
            "ConfigMap",
        ),
        (
            "custom objects",
            "/apis/g0.example.com/v1/namespaces/default/things",
            "g0.example.com/v1",
            "Thing",
        ),
    ];
    for (name, path, version, kind) in kinds {
        let body = json!({"apiVersion": version, "kind": kind, "metadata": {"generateName": "o-"}, "data": {"text": "x".repeat(200)}});
        let plain = rates(path, &body, false, effort).await?;
        let aim = plain.median() * 0.9;
        let what = format!("create {name} as an administrator");
        report.add(&Figure::rates(what, plain));
        let ruled = rates(path, &body, true, effort).await?;
        let what = format!("create {name} with a role and a CEL rule");
        report.add(&Figure::rates(what, ruled).aim(aim));
    }
    let empty = restarts(0, effort).await?;
    let (aim, count) = (empty.median() + 1_000.0, effort.of(1_000));
    let name = "restart until discovery, no definitions";
    report.add(&Figure::times(name, empty));
    let name = format!("restart until discovery, {count} definitions");
    report.add(&Figure::times(name, restarts(count, effort).await?).aim(aim));
    Ok(())
}

/// Each figure has a fresh server, so that all begin with an empty store.
async fn rates(
    path: &'static str,
    body: &Value,
    is_ruled: bool,
    effort: Effort,
) -> Result<Samples> {
    let server = Server::start(Mode::Server).await?;
    let mut admin = server.rest().await?;
    admin.post(DEFINITIONS, definition(0, is_ruled)).await?;
    for (collection, mut object) in rules().into_iter().filter(|_| is_ruled) {
        object["metadata"] = json!({"name": "bench"});
        admin
            .create(&format!("/apis/{collection}"), &object)
            .await?;
    }
    while let Err(error) = admin.get(path).await {
        anyhow::ensure!(
            server.age().as_secs() < 60,
            "the kind is not served: {error}"
        );
    }
    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        let mut rest = server.rest().await?;
        rest.user = is_ruled.then_some(USER);
        clients.push(Create(rest, path, body.to_string().into()));
    }
    let load = load::run(clients, effort).await?;
    server.stop()?;
    Ok(load.rates)
}

async fn restarts(definitions: usize, effort: Effort) -> Result<Samples> {
    let directory = server::directory()?;
    let mut server = Server::start_in(&directory, Mode::Server, &[]).await?;
    let mut rest = server.rest().await?;
    for number in 0..definitions {
        rest.post(DEFINITIONS, definition(number, true)).await?;
    }
    let mut times = Samples::default();
    for _ in 0..effort.repetitions {
        server.stop()?;
        server = Server::start_in(&directory, Mode::Server, &[]).await?;
        server.rest().await?.get("/apis").await?;
        times.add_duration(server.age());
    }
    server.stop()?;
    Ok(times)
}

fn definition(number: usize, is_ruled: bool) -> Bytes {
    let mut data = json!({"type": "object", "properties": {"text": {"type": "string"}}});
    if is_ruled {
        data["x-kubernetes-validations"] = json!([{"rule": "size(self.text) < 1000"}]);
    }
    let group = format!("g{number}.example.com");
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"data": data}}});
    let definition = json!({
        "metadata": {"name": format!("things.{group}")},
        "spec": {
            "group": group, "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    });
    definition.to_string().into()
}

/// A role for the user, and a policy for ConfigMaps.
fn rules() -> [(&'static str, Value); 4] {
    let right =
        json!({"apiGroups": ["*"], "resources": ["configmaps", "things"], "verbs": ["create"]});
    let maps = json!({"apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"], "operations": ["CREATE"]});
    let rule = json!({"expression": "!has(object.data.text) || size(object.data.text) < 1000"});
    [
        (
            "rbac.authorization.k8s.io/v1/clusterroles",
            json!({"rules": [right]}),
        ),
        (
            "rbac.authorization.k8s.io/v1/clusterrolebindings",
            json!({"roleRef": {"kind": "ClusterRole", "name": "bench"}, "subjects": [{"kind": "User", "name": USER}]}),
        ),
        (
            "admissionregistration.k8s.io/v1/validatingadmissionpolicies",
            json!({"spec": {"matchConstraints": {"resourceRules": [maps]}, "validations": [rule]}}),
        ),
        (
            "admissionregistration.k8s.io/v1/validatingadmissionpolicybindings",
            json!({"spec": {"policyName": "bench", "validationActions": ["Deny"]}}),
        ),
    ]
}
