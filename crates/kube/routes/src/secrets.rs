//! Certificates, ACME challenges and what else is kept in Secrets.

use crate::compile::Compiler;
use crate::entry::Entry;
use crate::limits::SECRET_BYTES;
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

/// Why an object cannot use a Secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("Secret {text} is in another namespace")]
    Foreign { text: String },
    #[error("Secret {namespace}/{name} does not exist")]
    Missing { namespace: String, name: String },
    #[error("Secret {namespace}/{name} {why}")]
    Certificate {
        namespace: String,
        name: String,
        why: CertificateError,
    },
    #[error("Secret {secret} has more than {SECRET_BYTES} bytes")]
    TooLarge { secret: String },
}

/// Why a Secret is no certificate, as the end of a sentence about the Secret.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum CertificateError {
    #[error("has no certificate in PEM under tls.crt")]
    NoCertificate,
    #[error("has no unencrypted key in PEM under tls.key")]
    NoKey,
    #[error(
        "has a certificate that does not fit its key: the first one in tls.crt must be that of tls.key"
    )]
    OtherKey,
    #[error("has a certificate that is not X.509 version 3")]
    Version,
    #[error("has a key that is not RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519")]
    KeyType,
}

#[derive(Deserialize)]
pub(crate) struct Secret {
    #[serde(default)]
    pub(crate) data: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(from = "Secret")]
struct Checked(Result<Certificate, CertificateError>);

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

    pub(crate) fn certificate(&self) -> Result<Certificate, CertificateError> {
        let [chain, key] = ["tls.crt", "tls.key"].map(|key| self.text(key).unwrap_or_default());
        let certificates: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(chain.as_bytes()).collect();
        let certificates = certificates.ok().filter(|all| !all.is_empty());
        let certificates = certificates.ok_or(CertificateError::NoCertificate)?;
        let private =
            PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| CertificateError::NoKey)?;
        #[expect(deprecated, reason = "ring has no post-quantum key exchange")]
        let provider = rustls::crypto::ring::default_provider();
        match rustls::sign::CertifiedKey::from_der(certificates, private, &provider) {
            Ok(_) => Ok(Certificate { chain, key }),
            Err(rustls::Error::InconsistentKeys(_)) => Err(CertificateError::OtherKey),
            Err(rustls::Error::InvalidCertificate(_)) => Err(CertificateError::Version),
            Err(_) => Err(CertificateError::KeyType),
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
    ) -> Result<Arc<Secret>, SecretError> {
        let (named, name) = text.split_once('/').unwrap_or((namespace, text));
        if named != namespace {
            return Err(SecretError::Foreign {
                text: text.to_owned(),
            });
        }
        let secret = self.reader.one(Kind::Secret, namespace, name);
        secret.ok_or_else(|| SecretError::Missing {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })
    }

    /// Puts the certificate of a Secret into the table, and gives the key of its entry.
    pub(crate) fn certificate(
        &mut self,
        namespace: &str,
        name: &str,
    ) -> Result<String, SecretError> {
        let checked = self.reader.one::<Checked>(Kind::Secret, namespace, name);
        let checked = checked.ok_or_else(|| SecretError::Missing {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })?;
        let certificate = checked.0.as_ref().map_err(|why| SecretError::Certificate {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            why: *why,
        })?;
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
