//! Kubeconfig files: what kubectl and our CLI read to find the server and say who they are.
//!
//! A kubeconfig that Pontoon writes has everything inline, so that it can be copied. One that it
//! reads may come from elsewhere: a [`Profile`] has all that it says. A [`Kubeconfig`] has only
//! certificates, so it refuses tokens, plug-ins, impersonation and proxies by name.
//!
//! Several files are merged by kubectl's rules: of two entries with one name, that of the first
//! file holds, whole; the current context is that of the first file that has one; paths are
//! relative to the file that has them.

mod compat;
pub mod contexts;
mod document;
mod entries;
mod profile;
pub(crate) mod text;

pub use profile::{CredentialSource, Impersonation, InteractiveMode, Plugin, Profile};

use crate::{
    credentials::Credentials,
    files::{self, FileError, Readers},
    pem::PemError,
    tls::{self, Presented, Roots, TlsError},
};
use pontoon_world::World;
use rustls::ClientConfig;
use rustls_pki_types::CertificateDer;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

/// The name of the extension that lists a cluster's other servers.
const EXTENSION: &str = "pontoon";

/// Largest file read, in bytes: a thousand clusters' worth.
const FILE_BYTES: usize = 8 << 20;

/// A server, whom to trust as it, and who to be there: one context of a kubeconfig.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kubeconfig {
    /// `https://HOST:PORT`.
    pub server: String,
    /// The cluster's other servers, which kubectl does not know of: Pontoon's clients try them when
    /// the first is away.
    pub others: Vec<String>,
    /// The name to demand of the server's certificate, when not the URL's host.
    pub server_name: Option<String>,
    /// Whom to trust.
    pub authorities: Vec<CertificateDer<'static>>,
    /// Who to be.
    pub credentials: Option<Credentials>,
    /// The namespace where none is named.
    pub namespace: String,
}

/// Why a kubeconfig cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KubeconfigError {
    /// It, or a file it names, cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// There is no such file.
    #[error("{} does not exist", .0.display())]
    Missing(PathBuf),
    /// It is not a kubeconfig.
    #[error("{} is not a kubeconfig: {why}", path.display())]
    Malformed {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// It names something that it does not have.
    #[error("{} has no {what} {name:?}", path.display())]
    NotFound {
        /// Which file.
        path: PathBuf,
        /// `context`, `cluster` or `user`.
        what: &'static str,
        /// The name looked for.
        name: String,
    },
    /// Neither the file nor the caller says which context to use.
    #[error(
        "{} has no current-context: choose one of its contexts with --context: {}",
        path.display(),
        contexts.join(", ")
    )]
    NoContext {
        /// Which file.
        path: PathBuf,
        /// The contexts that it has.
        contexts: Vec<String>,
    },
    /// It asks for something that is not supported.
    #[error("{} uses {field}, which Pontoon's client does not support", path.display())]
    Unsupported {
        /// Which file.
        path: PathBuf,
        /// The field.
        field: &'static str,
    },
    /// A certificate or key in it is not one.
    #[error(transparent)]
    Pem(#[from] PemError),
}

impl Kubeconfig {
    /// Reads `path`; `context` names another context than the file's current one.
    ///
    /// # Errors
    /// See [`KubeconfigError`].
    pub fn read(path: &Path, context: Option<&str>) -> Result<Self, KubeconfigError> {
        Self::read_merged(&[path], context)
    }

    /// Reads several files as one, by the rules above. Files that do not exist are passed over,
    /// unless none exists.
    ///
    /// # Errors
    /// See [`KubeconfigError`].
    pub fn read_merged(
        paths: &[impl AsRef<Path>],
        context: Option<&str>,
    ) -> Result<Self, KubeconfigError> {
        Profile::read(paths, context)?.into_base(joined(paths))
    }

    /// Writes a file with one context, that only its owner may read. kubectl uses the first server;
    /// the others stand in an extension, which it leaves alone.
    ///
    /// # Errors
    /// [`FileError`].
    pub fn write(
        path: &Path,
        server: &str,
        others: &[String],
        authority_pem: &str,
        user: &str,
        credentials: &Credentials,
    ) -> Result<(), FileError> {
        let text = text::KubeconfigText {
            server,
            others,
            authority_pem,
            user,
            credentials,
            namespace: "default",
        };
        files::write(path, text.to_string().as_bytes(), Readers::Owner)
    }

    /// The client's side of TLS towards this server, judged by the machine's clock.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn client_config(&self, protocols: &[&[u8]]) -> Result<Arc<ClientConfig>, TlsError> {
        let presented = self.credentials.as_ref().map(Presented::new).transpose()?;
        tls::client(
            &Roots::new(&self.authorities)?,
            presented,
            protocols,
            &World::real(),
        )
    }
}

/// Paths as KUBECONFIG lists them.
fn joined(paths: &[impl AsRef<Path>]) -> PathBuf {
    let paths: Vec<_> = paths.iter().map(|path| path.as_ref().as_os_str()).collect();
    paths.join(std::ffi::OsStr::new(":")).into()
}

#[cfg(test)]
mod tests;
