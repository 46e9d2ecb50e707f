//! Writes a kubeconfig with one context.

use super::EXTENSION;
use crate::{credentials::Credentials, pem};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use std::fmt;

/// It displays as YAML, with the private key.
pub struct KubeconfigText<'a> {
    /// The one that kubectl uses.
    pub server: &'a str,
    /// The other servers. They stand in an extension, which kubectl leaves alone.
    pub others: &'a [String],
    /// Whom to trust.
    pub authority_pem: &'a str,
    /// The name of the user's entry.
    pub user: &'a str,
    /// The user's certificate and key.
    pub credentials: &'a Credentials,
    /// The context's default.
    pub namespace: &'a str,
}

impl fmt::Debug for KubeconfigText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KubeconfigText").finish_non_exhaustive()
    }
}

impl fmt::Display for KubeconfigText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { server, user, .. } = self;
        write!(
            f,
            "apiVersion: v1\nkind: Config\ncurrent-context: pontoon\n\
             clusters:\n- name: pontoon\n  cluster:\n    server: {server:?}\n    certificate-authority-data: {}\n",
            BASE64_STANDARD.encode(self.authority_pem)
        )?;
        if !self.others.is_empty() {
            write!(
                f,
                "    extensions:\n    - name: {EXTENSION}\n      extension:\n        servers:\n"
            )?;
        }
        for other in self.others {
            writeln!(f, "        - {other:?}")?;
        }
        // YAML reads a namespace such as 2027 or no as another type.
        let namespace = match self.namespace {
            "default" => self.namespace.to_owned(),
            other => format!("{other:?}"),
        };
        let ec_key = pem::ec_private_key(self.credentials.key());
        write!(
            f,
            "contexts:\n- name: pontoon\n  context:\n    cluster: pontoon\n    user: {user:?}\n    namespace: {namespace}\n\
             users:\n- name: {user:?}\n  user:\n    client-certificate-data: {}\n    client-key-data: {}\n",
            BASE64_STANDARD.encode(self.credentials.certificate_pem()),
            BASE64_STANDARD.encode(ec_key.as_deref().unwrap_or(self.credentials.key_pem())),
        )
    }
}
