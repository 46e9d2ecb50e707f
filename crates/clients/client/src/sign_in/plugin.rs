//! Runs a credential plug-in, by the protocol of `client.authentication.k8s.io`.
//!
//! An error continues the sentence "the plug-in NAME". It never quotes the output, which is secret.

use super::{Issued, bearer, read_text};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use pontoon_identity::{
    Credentials,
    kubeconfig::{InteractiveMode, Plugin},
};
use serde::Deserialize;
use serde_json::json;
use std::{
    io::{self, IsTerminal as _},
    process::Stdio,
    time::SystemTime,
};
use tokio::process::{Child, Command};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ExecCredential {
    api_version: String,
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<Time>,
}

pub(super) async fn run(plugin: &Plugin) -> Result<Issued, String> {
    let unread = |error: io::Error| format!("gave an answer that cannot be read: {error}");
    let mut child = start(plugin)?;
    let output = child.stdout.take().expect("it was started with a pipe");
    let output = read_text(output).await.map_err(unread)?;
    let status = child.wait().await.map_err(unread)?;
    if !status.success() {
        return Err(format!("failed ({status})"));
    }
    let answer = pontoon_types::decode::yaml(output.as_bytes()).ok();
    let answer = serde_json::from_str::<ExecCredential>(&output)
        .ok()
        .or_else(|| serde_json::from_value(answer?.value).ok())
        .ok_or("printed no ExecCredential with a status")?;
    if answer.api_version != plugin.api_version {
        return Err(format!("did not answer in {}", plugin.api_version));
    }
    issued(answer.status)
}

fn start(plugin: &Plugin) -> Result<Child, String> {
    let mode = plugin.interactive_mode;
    let is_interactive = mode != InteractiveMode::Never && io::stdin().is_terminal();
    if mode == InteractiveMode::Always && !is_interactive {
        return Err("needs a terminal as standard input".to_owned());
    }
    let mut spec = json!({"interactive": is_interactive});
    if let Some(cluster) = &plugin.cluster {
        spec["cluster"] = cluster.clone();
    }
    let info = json!({"kind": "ExecCredential", "apiVersion": plugin.api_version, "spec": spec});
    let input = if is_interactive {
        Stdio::inherit()
    } else {
        Stdio::null()
    };
    Command::new(&plugin.command)
        .args(&plugin.args)
        .envs(plugin.env.iter().cloned())
        .env("KUBERNETES_EXEC_INFO", info.to_string())
        .stdin(input)
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| match (error.kind(), &plugin.install_hint) {
            (io::ErrorKind::NotFound, Some(hint)) => format!("is not installed\n{hint}"),
            (io::ErrorKind::NotFound, None) => "is not installed".to_owned(),
            _ => format!("cannot be started: {error}"),
        })
}

fn issued(status: Status) -> Result<Issued, String> {
    let given = |text: Option<String>| text.filter(|text| !text.is_empty());
    let unusable = |why: String| format!("gave unusable credentials: {why}");
    let token = given(status.token);
    let pair = (
        given(status.client_certificate_data),
        given(status.client_key_data),
    );
    let certificate = match pair {
        (Some(chain), Some(key)) => {
            let read = Credentials::from_pem("its answer", chain, key);
            Some(read.map_err(|error| unusable(error.to_string()))?)
        }
        (None, None) if token.is_some() => None,
        _ => return Err("must print a token, or a certificate with its key".to_owned()),
    };
    let ends = [
        status.expiration_timestamp.map(|time| time.0),
        certificate.as_ref().map(|it| it.validity().not_after),
    ];
    Ok(Issued {
        bearer: token.as_deref().map(bearer).transpose().map_err(unusable)?,
        certificate,
        expires: ends.into_iter().flatten().min().map(SystemTime::from),
    })
}
