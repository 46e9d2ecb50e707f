//! Certificates, ACME challenges and what else is kept in Secrets.

use crate::compile::Compiler;
use crate::entry::Entry;
use crate::object::Kind;
use crate::{Certificate, Challenge, store::Selection};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) const CHALLENGE_LABEL: &str = "acme.pontoon/challenge";

/// Whoever can write a challenge can get a certificate for any host. So only this namespace counts.
pub(crate) const SYSTEM: &str = "kube-system";

#[derive(Deserialize)]
pub(crate) struct Secret {
    #[serde(default)]
    pub(crate) data: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(from = "Secret")]
struct Checked(Result<Certificate, &'static str>);

impl From<Secret> for Checked {
    fn from(secret: Secret) -> Self {
        Self(secret.certificate())
    }
}

impl Secret {
    pub(crate) fn text(&self, key: &str) -> Option<String> {
        let bytes = BASE64_STANDARD.decode(self.data.get(key)?).ok()?;
        str::from_utf8(&bytes).ok().map(without_bom)
    }

    pub(crate) fn certificate(&self) -> Result<Certificate, &'static str> {
        let [chain, key] = ["tls.crt", "tls.key"].map(|key| self.text(key).unwrap_or_default());
        let certificates: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(chain.as_bytes()).collect();
        let certificates = certificates.ok().filter(|all| !all.is_empty());
        let certificates = certificates.ok_or("has no certificate in PEM under tls.crt")?;
        let private = PrivateKeyDer::from_pem_slice(key.as_bytes())
            .map_err(|_| "has no unencrypted key in PEM under tls.key")?;
        let provider = rustls::crypto::ring::default_provider();
        match rustls::sign::CertifiedKey::from_der(certificates, private, &provider) {
            Ok(_) => Ok(Certificate { chain, key }),
            Err(rustls::Error::InconsistentKeys(_)) => Err(
                "has a certificate that does not fit its key: the first one in tls.crt must be that of tls.key",
            ),
            Err(rustls::Error::InvalidCertificate(_)) => {
                Err("has a certificate that is not X.509 version 3")
            }
            Err(_) => {
                Err("has a key that is not RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519")
            }
        }
    }

    fn challenge(&self) -> Option<Challenge> {
        Some(Challenge {
            host: self.text("host")?,
            token: self.text("token")?,
            key_authorization: self.text("keyAuthorization")?,
        })
    }
}

impl Compiler<'_> {
    /// The Secret that an annotation names as `NAME` or `NAMESPACE/NAME`.
    pub(crate) fn own_secret(
        &mut self,
        namespace: &str,
        text: &str,
    ) -> Result<Arc<Secret>, String> {
        let (named, name) = text.split_once('/').unwrap_or((namespace, text));
        if named != namespace {
            return Err(format!("Secret {text} is in another namespace"));
        }
        let secret = self.reader.one(Kind::Secret, namespace, name);
        secret.ok_or_else(|| format!("Secret {namespace}/{name} does not exist"))
    }

    /// Puts the certificate of a Secret into the table, and gives the key of its entry.
    pub(crate) fn certificate(&mut self, namespace: &str, name: &str) -> Result<String, String> {
        let wrong = |why: &str| format!("Secret {namespace}/{name} {why}");
        let checked = self.reader.one::<Checked>(Kind::Secret, namespace, name);
        let checked = checked.ok_or_else(|| wrong("does not exist"))?;
        let certificate = checked.0.as_ref().map_err(|why| wrong(why))?;
        let key = format!("certificate/{namespace}/{name}");
        self.entries
            .entry(key.clone())
            .or_insert_with(|| Entry::Certificate(certificate.clone()));
        Ok(key)
    }

    pub(crate) fn add_challenges(&mut self) {
        let secrets =
            self.reader
                .ask::<Secret>(Selection::Labelled(Kind::Secret, SYSTEM, CHALLENGE_LABEL));
        for challenge in secrets.iter().filter_map(|secret| secret.challenge()) {
            let key = format!("challenge/{}/{}", challenge.host, challenge.token);
            self.entries.insert(key, Entry::Challenge(challenge));
        }
    }
}

/// Editors begin a file with a byte order mark, and `cat` puts it before any line of a bundle.
pub(crate) fn without_bom(text: &str) -> String {
    let lines = text.split_inclusive('\n');
    lines.map(|it| it.trim_start_matches('\u{feff}')).collect()
}

pub(crate) fn has_authority(pem: &str) -> bool {
    let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok);
    let (usable, _) = RootCertStore::empty().add_parsable_certificates(certificates);
    usable > 0
}
