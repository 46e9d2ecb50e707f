//! `create secret docker-registry`: what a node needs to pull from a private registry.

use super::WritingArgs;
use crate::error::CliError;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use pontoon_operations::internal::files;
use serde_json::{Value, json};
use std::path::Path;

/// The one key of such a Secret.
pub(super) const KEY: &str = ".dockerconfigjson";

/// Arguments of `create secret docker-registry`.
#[derive(Debug, clap::Args)]
#[non_exhaustive]
pub struct RegistrySecretArgs {
    /// Its name.
    pub name: String,
    /// The registry.
    #[arg(
        long,
        value_name = "HOST",
        default_value = "https://index.docker.io/v1/"
    )]
    docker_server: String,
    /// The user at the registry.
    #[arg(long, value_name = "NAME", required_unless_present = "from_file")]
    docker_username: Option<String>,
    /// The user's password or token.
    #[arg(
        long,
        value_name = "TEXT",
        required_unless_present = "from_file",
        allow_hyphen_values = true
    )]
    docker_password: Option<String>,
    /// The user's e-mail address.
    #[arg(long, value_name = "ADDRESS")]
    docker_email: Option<String>,
    /// Docker's config.json, in place of the other flags.
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["docker_server", "docker_username", "docker_password", "docker_email"]
    )]
    from_file: Option<String>,
    #[command(flatten)]
    pub(super) writing: WritingArgs,
}

impl RegistrySecretArgs {
    /// The value of [`KEY`].
    pub(super) fn config(&self) -> Result<Vec<u8>, CliError> {
        if let Some(source) = &self.from_file {
            return of_file(source.strip_prefix(".dockerconfigjson=").unwrap_or(source));
        }
        let user = self.docker_username.as_deref().unwrap_or_default();
        let password = self.docker_password.as_deref().unwrap_or_default();
        let server = self.docker_server.as_str();
        if [server, user, password].contains(&"") {
            return Err(CliError::usage(
                "--docker-server, --docker-username and --docker-password must not be empty",
            ));
        }
        let auth = BASE64_STANDARD.encode(format!("{user}:{password}"));
        let mut entry = json!({"username": user, "password": password, "auth": auth});
        if let Some(email) = &self.docker_email {
            entry["email"] = email.as_str().into();
        }
        Ok(json!({"auths": {server: entry}}).to_string().into_bytes())
    }
}

fn of_file(path: &str) -> Result<Vec<u8>, CliError> {
    let text = files::read_text(Path::new(path))?;
    let config: Value = serde_json::from_str(&text)
        .map_err(|error| CliError::usage(format!("error parsing {path}: {error}")))?;
    let entries = pontoon_diagnosis::fields::entries(&config, "/auths");
    if entries.iter().all(|(_, entry)| **entry == json!({})) {
        return Err(CliError::hinted(
            format!("{path} has no credentials"),
            "Docker may keep them in a credential store: use --docker-username and --docker-password",
        ));
    }
    Ok(text.into_bytes())
}
