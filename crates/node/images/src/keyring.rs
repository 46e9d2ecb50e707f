//! All logins that one pull can use: those in files, and those that the node's programs give.
//!
//! Programs run only when a registry is about to be asked. One that fails does not stop the pull,
//! as with kubelet: the image may be public. Its failure is told if the pull fails.
//!
//! Invariant: a program that a pull secret names is never run.

use serde::Deserialize;
use std::ffi::OsString;
use std::sync::Arc;
use tokio::process::Command;

use crate::limits::CREDENTIAL_TIME;
use crate::logins::{Login, Logins, Owner};
use crate::program;
use crate::providers::Providers;
use crate::registry::answer::Reason;

/// The name under which Docker keeps the login for its own registry.
const DOCKER_HUB: &str = "https://index.docker.io/v1/";

/// What a helper prints when it has no login for a host.
const NOT_FOUND: &str = "credentials not found in native keychain";

/// The user of a login whose secret is an identity token.
const TOKEN_USER: &str = "<token>";

#[derive(Debug)]
pub struct Keyring {
    /// The pod's pull secrets, and then the node's file.
    files: Vec<Logins>,
    providers: Option<Arc<Providers>>,
    /// Where helpers are looked for.
    search_path: Option<OsString>,
    failures: Vec<String>,
}

/// The answer of a helper.
#[derive(Deserialize)]
struct Credentials {
    #[serde(default, rename = "Username", alias = "username")]
    user: String,
    #[serde(default, rename = "Secret", alias = "secret")]
    secret: String,
}

impl Keyring {
    pub fn new(files: Vec<Logins>) -> Self {
        Self {
            files,
            providers: Providers::installed(),
            search_path: std::env::var_os("PATH"),
            failures: Vec::new(),
        }
    }

    /// The logins for a repository with its host, in the order to try them.
    pub async fn logins(&mut self, place: &str) -> Vec<Login> {
        let mut logins: Vec<Login> = Vec::new();
        let mut failures: Vec<String> = Vec::new();
        for file in &self.files {
            match file.helper(place) {
                Some(helper) if file.is_of_node() => match self.ask(helper, place).await {
                    Ok(login) => logins.extend(login),
                    Err(why) => failures.push(format!("the credential helper {helper:?} {why}")),
                },
                Some(helper) if file.matching(place).next().is_none() => failures.push(format!(
                    "a pull secret names the credential helper {helper:?}, but only the helpers of \
                     the node are run; write the login into its \"auths\""
                )),
                _ => {}
            }
            logins.extend(file.matching(place).cloned());
        }
        if let Some(providers) = &self.providers {
            for answer in providers.ask(place).await {
                match answer {
                    Ok(given) => logins.extend(given.matching(place).cloned()),
                    Err(why) => failures.push(why),
                }
            }
        }
        for failure in failures {
            if !self.failures.contains(&failure) {
                tracing::warn!(repository = place, failure, "a pull lacks a login");
                self.failures.push(failure);
            }
        }
        logins
    }

    /// Why logins are missing that there should have been.
    pub fn failures(&self) -> &[String] {
        &self.failures
    }

    /// Runs `docker-credential-NAME get` (the protocol of `docker/docker-credential-helpers`).
    async fn ask(&self, helper: &str, place: &str) -> Result<Option<Login>, String> {
        if helper.contains('/') {
            return Err("is a path; write the NAME of docker-credential-NAME".to_owned());
        }
        let server: &str = match place.split('/').next().unwrap_or_default() {
            "docker.io" => DOCKER_HUB,
            host => host,
        };
        let mut command = Command::new(format!("docker-credential-{helper}"));
        command.arg("get");
        command.envs(self.search_path.iter().map(|path| ("PATH", path)));
        let output = program::run(command, server.as_bytes(), CREDENTIAL_TIME).await?;
        let printed = String::from_utf8_lossy(&output.stdout);
        if !output.status.success() {
            if printed.trim() == NOT_FOUND {
                return Ok(None);
            }
            // Helpers print their errors on standard output. JSON there may be a login.
            let words: &str = printed.split('{').next().unwrap_or_default();
            let errors = String::from_utf8_lossy(&output.stderr);
            let reason = Reason::new(&format!("{words} {errors}"));
            return Err(format!("failed ({}){reason}", output.status));
        }
        let read = serde_json::from_str(&printed);
        let Credentials { user, secret } =
            read.map_err(|_| "did not answer with a login in JSON")?;
        if secret.is_empty() {
            return Ok(None);
        }
        let (user, password, identity_token) = match user == TOKEN_USER {
            true => (String::new(), String::new(), Some(secret)),
            false => (user, secret, None),
        };
        Ok(Some(Login {
            owner: Owner::Node,
            user,
            password,
            identity_token,
        }))
    }
}

#[cfg(test)]
mod tests;
