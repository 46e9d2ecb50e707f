//! What the entries of a cluster and of a user mean. Where fields compete, client-go's order holds.

use super::{
    CredentialSource, EXTENSION, Impersonation, InteractiveMode, KubeconfigError, Plugin, Profile,
};
use crate::{Credentials, files, pem};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use pontoon_types::text;
use rustls_pki_types::CertificateDer;
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The extension of a cluster that is passed to plug-ins.
const PLUGIN_EXTENSION: &str = "client.authentication.k8s.io/exec";

const PLUGIN_VERSIONS: [&str; 2] = [
    "client.authentication.k8s.io/v1",
    "client.authentication.k8s.io/v1beta1",
];

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Cluster {
    server: Option<String>,
    pub tls_server_name: Option<String>,
    certificate_authority: Option<PathBuf>,
    certificate_authority_data: Option<String>,
    insecure_skip_tls_verify: Option<bool>,
    pub proxy_url: Option<String>,
    extensions: Option<Vec<Extension>>,
}

/// An extension may be anybody's, and of any shape.
#[derive(Deserialize)]
struct Extension {
    #[serde(default)]
    name: String,
    extension: Option<Value>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct User {
    client_certificate: Option<PathBuf>,
    client_certificate_data: Option<String>,
    client_key: Option<PathBuf>,
    client_key_data: Option<String>,
    token: Option<String>,
    #[serde(rename = "tokenFile")]
    token_file: Option<String>,
    username: Option<String>,
    exec: Option<Exec>,
    auth_provider: Option<AuthProvider>,
    #[serde(rename = "as")]
    as_user: Option<String>,
    as_uid: Option<String>,
    as_groups: Option<Vec<String>>,
    as_user_extra: Option<BTreeMap<String, Vec<String>>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Exec {
    command: Option<String>,
    args: Option<Vec<String>>,
    env: Option<Vec<Variable>>,
    api_version: Option<String>,
    install_hint: Option<String>,
    provide_cluster_info: Option<bool>,
    interactive_mode: Option<InteractiveMode>,
}

#[derive(Deserialize)]
struct Variable {
    name: String,
    value: Option<String>,
}

#[derive(Deserialize)]
struct AuthProvider {
    config: Option<BTreeMap<String, Option<String>>>,
}

/// The kubeconfig that an entry is from.
pub(super) struct File<'a> {
    pub path: &'a Path,
}

/// An empty text counts as none.
pub(super) fn given(text: &Option<String>) -> Option<String> {
    text.clone().filter(|text| !text.is_empty())
}

impl Cluster {
    pub(super) fn others(&self) -> Vec<String> {
        let servers = self.extension(EXTENSION).and_then(|it| it.get("servers"));
        let servers = servers.and_then(|it| Vec::<String>::deserialize(it).ok());
        servers.unwrap_or_default()
    }

    pub(super) fn skips_verification(&self) -> bool {
        self.insecure_skip_tls_verify == Some(true)
    }

    fn extension(&self, name: &str) -> Option<&Value> {
        let mut all = self.extensions.iter().flatten();
        all.find(|found| found.name == name)?.extension.as_ref()
    }

    fn for_plugin(&self, profile: &Profile) -> Value {
        let mut told = json!({
            "server": profile.base.server,
            "tls-server-name": profile.base.server_name,
            "insecure-skip-tls-verify": profile.skips_verification,
            "certificate-authority-data": BASE64_STANDARD.encode(profile.authorities_pem()),
            "proxy-url": profile.proxy_url,
            "config": self.extension(PLUGIN_EXTENSION),
        });
        if let Some(fields) = told.as_object_mut() {
            fields.retain(|_, value| !value.is_null() && value.as_str() != Some(""));
        }
        told
    }
}

impl User {
    pub(super) fn impersonation(&self) -> Impersonation {
        Impersonation {
            user: given(&self.as_user),
            uid: given(&self.as_uid),
            groups: self.as_groups.clone().unwrap_or_default(),
            extra: self.as_user_extra.clone().unwrap_or_default(),
        }
    }
}

impl File<'_> {
    pub(super) fn server(&self, cluster: &Cluster) -> Result<String, KubeconfigError> {
        match given(&cluster.server) {
            None => Err(self.malformed("its cluster names no server")),
            Some(url) if url.contains("://") => Ok(url),
            Some(address) => Ok(format!("https://{address}")),
        }
    }

    pub(super) fn authorities(
        &self,
        cluster: &Cluster,
    ) -> Result<Vec<CertificateDer<'static>>, KubeconfigError> {
        let part = (
            &cluster.certificate_authority_data,
            &cluster.certificate_authority,
        );
        match self.part("certificate-authority", part)? {
            None => Ok(Vec::new()),
            Some(_) if cluster.skips_verification() => Err(self.malformed(
                "its cluster has both a certificate-authority and insecure-skip-tls-verify",
            )),
            Some((origin, text)) => Ok(pem::certificates(&origin, &text)?),
        }
    }

    pub(super) fn credentials(&self, user: &User) -> Result<Option<Credentials>, KubeconfigError> {
        let certificate = self.part(
            "client-certificate",
            (&user.client_certificate_data, &user.client_certificate),
        )?;
        let key = self.part("client-key", (&user.client_key_data, &user.client_key))?;
        match (certificate, key) {
            (None, None) => Ok(None),
            (Some((certificate_origin, certificate)), Some((key_origin, key))) => {
                let chain = String::from_utf8_lossy(&certificate).into_owned();
                let key = String::from_utf8_lossy(&key).into_owned();
                // Each is checked by itself first, so that the error names the right one.
                pem::certificates(&certificate_origin, chain.as_bytes())?;
                pem::private_key(&key_origin, key.as_bytes())?;
                Ok(Some(Credentials::from_pem(
                    &certificate_origin,
                    chain,
                    key,
                )?))
            }
            (certificate, _) => Err(KubeconfigError::Malformed {
                path: self.path.to_owned(),
                why: match certificate {
                    Some(_) => "its user has a client-certificate and no client-key".to_owned(),
                    None => "its user has a client-key and no client-certificate".to_owned(),
                },
            }),
        }
    }

    /// A plug-in counts only for a user who has no token and no certificate.
    pub(super) fn source(
        &self,
        user: &User,
        cluster: &Cluster,
        profile: &Profile,
    ) -> Result<Option<CredentialSource>, KubeconfigError> {
        let token = given(&user.token);
        if let Some(file) = given(&user.token_file) {
            return Ok(Some(CredentialSource::TokenFile(self.beside(file), token)));
        }
        if token.is_some() || profile.base.credentials.is_some() {
            return Ok(token.map(CredentialSource::Token));
        }
        let unsupported = |field| KubeconfigError::Unsupported {
            path: self.path.to_owned(),
            field,
        };
        if given(&user.username).is_some() {
            return Err(unsupported("username"));
        }
        if let Some(provider) = &user.auth_provider {
            let token = provider.config.as_ref().and_then(|it| it.get("id-token"));
            return match token.and_then(given) {
                Some(token) => Ok(Some(CredentialSource::Token(token))),
                None => Err(unsupported("an auth-provider without an id-token")),
            };
        }
        let Some(exec) = &user.exec else {
            return Ok(None);
        };
        let told = (exec.provide_cluster_info == Some(true)).then(|| cluster.for_plugin(profile));
        let plugin = Box::new(self.plugin(exec, told)?);
        Ok(Some(CredentialSource::Plugin(plugin)))
    }

    fn plugin(&self, exec: &Exec, cluster: Option<Value>) -> Result<Plugin, KubeconfigError> {
        let command = match given(&exec.command) {
            None => return Err(self.malformed("exec of its user names no command")),
            Some(path) if path.contains(std::path::is_separator) => self.beside(path),
            Some(name) => name.into(),
        };
        let api_version = exec.api_version.clone().unwrap_or_default();
        if !PLUGIN_VERSIONS.contains(&api_version.as_str()) {
            let known = PLUGIN_VERSIONS.join(" or ");
            return Err(self.malformed(&format!("exec of its user needs the apiVersion {known}")));
        }
        let pair = |it: &Variable| (it.name.clone(), it.value.clone().unwrap_or_default());
        Ok(Plugin {
            command,
            args: exec.args.clone().unwrap_or_default(),
            env: exec.env.iter().flatten().map(pair).collect(),
            api_version,
            install_hint: given(&exec.install_hint),
            interactive_mode: exec
                .interactive_mode
                .unwrap_or(InteractiveMode::IfAvailable),
            cluster,
        })
    }

    fn beside(&self, path: impl AsRef<Path>) -> PathBuf {
        self.path.parent().unwrap_or(Path::new(".")).join(path)
    }

    fn malformed(&self, why: &str) -> KubeconfigError {
        KubeconfigError::Malformed {
            path: self.path.to_owned(),
            why: why.to_owned(),
        }
    }

    /// What `NAME-data` holds, or else the file that `NAME` names, and what to call it in errors.
    fn part(
        &self,
        name: &str,
        (data, file): (&Option<String>, &Option<PathBuf>),
    ) -> Result<Option<(String, Vec<u8>)>, KubeconfigError> {
        let malformed = |why: String| self.malformed(&why);
        if let Some(data) = data.as_ref().filter(|data| !data.is_empty()) {
            if data.contains("-----BEGIN") {
                return Err(malformed(format!(
                    "{name}-data is PEM: encode it as base64, or name a file with it as {name}"
                )));
            }
            // People fold long lines.
            let data: String = data.split_ascii_whitespace().collect();
            let text = BASE64_STANDARD
                .decode(data)
                .map_err(|error| malformed(format!("{name}-data is not base64: {error}")))?;
            let origin = format!("{name}-data of {}", self.path.display());
            return Ok(Some((origin, plain(text))));
        }
        let Some(file) = file.as_ref().filter(|file| !file.as_os_str().is_empty()) else {
            return Ok(None);
        };
        let file = self.beside(file);
        let text = files::read(&file)?.ok_or_else(|| KubeconfigError::Missing(file.clone()))?;
        Ok(Some((file.display().to_string(), plain(text))))
    }
}

/// PEM in UTF-8, whichever encoding its file marks. Windows exports certificates as DER, too.
fn plain(bytes: Vec<u8>) -> Vec<u8> {
    if x509_parser::parse_x509_certificate(&bytes).is_ok() {
        return armoured(&bytes).into_bytes();
    }
    match text::read(&bytes) {
        Ok(text) => text.into_owned().into_bytes(),
        Err(_) => bytes,
    }
}

/// A certificate as PEM.
pub(super) fn armoured(der: &[u8]) -> String {
    // 48 bytes make a line of 64 characters.
    let lines: Vec<_> = der
        .chunks(48)
        .map(|it| BASE64_STANDARD.encode(it))
        .collect();
    let text = lines.join("\n");
    format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
}
