//! `--with-registry-auth`: Docker's logins for a project's images become a pull secret of the default
//! service account of its namespace. So no pod template changes, and a later `up` needs no flag.

use super::{Here, namespace};
use crate::{error::ComposeError, frontend::Frontend, limits};
use k8s_openapi::api::core::v1::{LocalObjectReference, Secret, ServiceAccount};
use pontoon_client::api::Patch;
use pontoon_compose::{Machine as _, Model};
use pontoon_operations::internal::Session;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::{io, path::PathBuf, process::Stdio};
use tokio::{io::AsyncWriteExt as _, process::Command};

/// Docker's key for the registry of images without a host.
const HUB: &str = "https://index.docker.io/v1/";

/// Docker's `config.json`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DockerConfig {
    auths: BTreeMap<String, BTreeMap<String, Value>>,
    creds_store: String,
    cred_helpers: BTreeMap<String, String>,
}

/// The answer of a credential helper.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Credentials {
    username: String,
    secret: String,
}

pub(super) async fn pass_on(
    session: &Session,
    frontend: &mut dyn Frontend,
    model: &Model,
) -> Result<(), ComposeError> {
    let (config, mut auths) = (DockerConfig::read(session)?, BTreeMap::new());
    for server in BTreeSet::from_iter(model.images().map(server_of)) {
        auths.extend(config.login(server).await?.map(|it| (server, it)));
    }
    if auths.is_empty() {
        frontend.note(
            "Warning: Docker has no login for the registries of these images; run `docker login`",
        );
        return Ok(());
    }
    let space = if session.namespace_is_given {
        &session.namespace
    } else {
        &model.name
    };
    if *space == model.name {
        Box::pin(namespace::create(session, space)).await?;
    }
    let (name, text) = (
        format!("{}.registry-auth", model.name),
        json!({"auths": auths}),
    );
    let mut secret = Secret {
        type_: Some("kubernetes.io/dockerconfigjson".to_owned()),
        string_data: Some([(".dockerconfigjson".to_owned(), text.to_string())].into()),
        ..Secret::default()
    };
    secret.metadata.name = Some(name.clone());
    Box::pin(namespace::apply(session, space, "", &json!(secret))).await?;
    Box::pin(add_to_account(session, space, &name)).await?;
    let servers = Vec::from_iter(auths.into_keys()).join(", ");
    frontend.note(&format!(
        "Pods of the namespace {space} pull with your login for {servers}. It is in the Secret {name}."
    ));
    Ok(())
}

/// A new namespace gets its account a moment later, so either may create it.
async fn add_to_account(session: &Session, space: &str, secret: &str) -> Result<(), ComposeError> {
    let (resource, mut attempts) = (session.builtin("serviceaccounts"), 0..limits::WRITE_RETRIES);
    loop {
        let found = Box::pin(session.find_in(&resource, space, "default")).await?;
        let mut account = found
            .as_ref()
            .map_or(Ok(ServiceAccount::default()), |it| it.typed())?;
        let secrets = account.image_pull_secrets.get_or_insert_default();
        if secrets.iter().any(|it| it.name == secret) {
            return Ok(());
        }
        secrets.push(LocalObjectReference {
            name: secret.to_owned(),
        });
        account.metadata.name = Some("default".to_owned());
        account.metadata.managed_fields = None;
        let (body, options) = (
            json!(account).to_string().into(),
            session.write_options(false),
        );
        let written = if found.is_some() {
            let target = resource.target(space, "default");
            Box::pin(session.client.patch(target, Patch::Merge(body), options)).await
        } else {
            Box::pin(
                session
                    .client
                    .create(resource.target(space, ""), body, options),
            )
            .await
        };
        match written {
            Err(error)
                if matches!(error.reason(), Some("Conflict" | "AlreadyExists"))
                    && attempts.next().is_some() => {}
            done => return Ok(done.map(drop)?),
        }
    }
}

impl DockerConfig {
    fn read(session: &Session) -> Result<Self, ComposeError> {
        let here = Here(session);
        let home = || Some(PathBuf::from(here.variable("HOME")?).join(".docker"));
        let Some(directory) = here
            .variable("DOCKER_CONFIG")
            .map(PathBuf::from)
            .or_else(home)
        else {
            return Ok(Self::default());
        };
        let path = directory.join("config.json");
        let text = match here.text(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            text => text.map_err(ComposeError::file(&path))?,
        };
        // The library's own message may quote a password.
        let malformed =
            |it: serde_json::Error| io::Error::other(format!("line {} is malformed", it.line()));
        Ok(serde_json::from_str(&text)
            .map_err(malformed)
            .map_err(ComposeError::file(&path))?)
    }

    /// An entry for `auths`. As in Docker, a helper comes before the file.
    async fn login(&self, server: &str) -> Result<Option<Value>, ComposeError> {
        let helper = self.cred_helpers.get(server).unwrap_or(&self.creds_store);
        if helper.is_empty() {
            let mut entries = self.auths.iter();
            let found = entries.find(|it| host_of(it.0) == host_of(server) && !it.1.is_empty());
            return Ok(found.map(|it| json!(it.1)));
        }
        let program = format!("docker-credential-{helper}");
        let answer = ask_helper(&program, server).await;
        Ok(answer
            .map_err(ComposeError::file(&program))?
            .map(|it| match it.username.as_str() {
                "<token>" => json!({"identitytoken": it.secret}),
                user => json!({"username": user, "password": it.secret}),
            }))
    }
}

async fn ask_helper(program: &str, server: &str) -> io::Result<Option<Credentials>> {
    let mut command = Command::new(program);
    command
        .arg("get")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn()?;
    if let Some(mut input) = child.stdin.take() {
        input.write_all(server.as_bytes()).await?;
    }
    let output = child.wait_with_output().await?;
    let said = String::from_utf8_lossy(&output.stdout);
    match output.status.success() {
        true => {
            serde_json::from_str(&said).map_err(|_| io::Error::other("its answer is malformed"))
        }
        false if said.contains("credentials not found") => Ok(None),
        false => Err(io::Error::other(said.trim().to_owned())),
    }
}

fn server_of(image: &str) -> &str {
    match super::images::registry_of(image) {
        "" | "docker.io" | "index.docker.io" => HUB,
        host => host,
    }
}

fn host_of(server: &str) -> &str {
    let address = server.split_once("://").map_or(server, |it| it.1);
    address.split('/').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn an_image_gets_only_the_login_of_its_registry() {
        let config: DockerConfig = serde_json::from_value(json!({"auths": {
            HUB: {"auth": "hub"}, "https://example.test:5000": {"auth": "own"}, "empty.test": {},
        }}))
        .unwrap();
        for (image, auth) in [
            ("redis:7", Some("hub")),
            ("example.test:5000/shop", Some("own")),
            ("example.test/shop", None),
            ("empty.test/shop", None),
        ] {
            let login = config.login(server_of(image)).await.unwrap();
            assert_eq!(login, auth.map(|it| json!({"auth": it})), "{image}");
        }
    }
}
