//! All that a context says about reaching a cluster and signing in.

use super::{Kubeconfig, KubeconfigError, document::Merged};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fmt,
    path::{Path, PathBuf},
};

/// One context of a kubeconfig, with every way to sign in.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Profile {
    /// The name of the context.
    pub context: String,
    /// Servers, certificates and namespace. Without authorities, those of the system are trusted.
    pub base: Kubeconfig,
    /// Whether every certificate of a server is accepted.
    pub skips_verification: bool,
    /// The proxy for all connections, in place of the one that the environment names.
    pub proxy_url: Option<String>,
    /// Where a token comes from, or a certificate that is not in the file.
    pub source: Option<CredentialSource>,
    /// As whom to act.
    pub impersonation: Impersonation,
}

/// Where credentials come from.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum CredentialSource {
    /// A bearer token.
    Token(String),
    /// A file with a bearer token, and the token to use while the file cannot be read.
    TokenFile(PathBuf, Option<String>),
    /// A program that prints an `ExecCredential`.
    Plugin(Box<Plugin>),
}

/// A credential plug-in: `exec` of a kubeconfig's user.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plugin {
    /// A path, or a name to look for in `PATH`.
    pub command: PathBuf,
    /// Its arguments.
    pub args: Vec<String>,
    /// Variables beside those of this process.
    pub env: Vec<(String, String)>,
    /// The version of `ExecCredential` that it reads and prints.
    pub api_version: String,
    /// What to say when it is not installed.
    pub install_hint: Option<String>,
    /// Whether it gets standard input.
    pub interactive_mode: InteractiveMode,
    /// `spec.cluster` of its input, if it asks for that.
    pub cluster: Option<Value>,
}

/// When a plug-in may ask questions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
#[non_exhaustive]
pub enum InteractiveMode {
    /// It gets no input.
    Never,
    /// It gets standard input if that is a terminal.
    IfAvailable,
    /// It cannot run without a terminal.
    Always,
}

/// Another user to act as. The default is nobody else.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Impersonation {
    /// The name. The other fields need it.
    pub user: Option<String>,
    /// The uid.
    pub uid: Option<String>,
    /// The groups.
    pub groups: Vec<String>,
    /// Further attributes.
    pub extra: BTreeMap<String, Vec<String>>,
}

impl Profile {
    /// Reads files as [`Kubeconfig::read_merged`] does. It starts no plug-in.
    ///
    /// # Errors
    /// See [`KubeconfigError`].
    pub fn read(
        paths: &[impl AsRef<Path>],
        context: Option<&str>,
    ) -> Result<Self, KubeconfigError> {
        Merged::read(paths)?.profile(context)
    }

    /// Parses a kubeconfig's text. `path` is named in errors, and files that the text names are
    /// relative to its directory.
    ///
    /// # Errors
    /// See [`KubeconfigError`].
    pub fn parse(path: &Path, text: &[u8], context: Option<&str>) -> Result<Self, KubeconfigError> {
        Merged::parse(path, text)?.profile(context)
    }

    /// The authorities as PEM. It is empty when the kubeconfig names none.
    #[must_use]
    pub fn authorities_pem(&self) -> String {
        let authorities = self.base.authorities.iter();
        authorities
            .map(|der| super::entries::armoured(der))
            .collect()
    }

    /// The base alone, if nothing is lost with the rest.
    pub(super) fn into_base(self, path: PathBuf) -> Result<Kubeconfig, KubeconfigError> {
        let field = match &self.source {
            Some(CredentialSource::Token(_)) => "token",
            Some(CredentialSource::TokenFile(..)) => "tokenFile",
            Some(CredentialSource::Plugin(_)) => "exec",
            None if self.skips_verification => "insecure-skip-tls-verify",
            None if self.proxy_url.is_some() => "proxy-url",
            None if self.impersonation != Impersonation::default() => "as",
            None if self.base.authorities.is_empty() => {
                let why = "its cluster names no certificate-authority".to_owned();
                return Err(KubeconfigError::Malformed { path, why });
            }
            None => return Ok(self.base),
        };
        Err(KubeconfigError::Unsupported { path, field })
    }
}

impl From<Kubeconfig> for Profile {
    fn from(base: Kubeconfig) -> Self {
        Self {
            context: String::new(),
            base,
            skips_verification: false,
            proxy_url: None,
            source: None,
            impersonation: Impersonation::default(),
        }
    }
}

/// Tokens, a plug-in's arguments and a proxy's password are secrets.
impl fmt::Debug for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Profile")
            .field("context", &self.context)
            .field("server", &self.base.server)
            .finish_non_exhaustive()
    }
}
