//! PEM in, with errors that say where it came from, and keys out.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use rustls_pki_types::{
    CertificateDer, PrivateKeyDer,
    pem::{Error, PemObject as _},
};

/// A text is not the PEM it should be.
#[derive(Debug, thiserror::Error)]
#[error("{origin} does not hold a PEM {what}")]
pub struct PemError {
    /// The file, or the field of a file.
    pub origin: String,
    /// `certificate` or `private key`.
    pub what: &'static str,
    /// What is wrong with it; none when it is well formed and holds no such thing.
    #[source]
    pub source: Option<Error>,
}

/// Every certificate of the text, at least one. `origin` names the text in errors.
///
/// # Errors
/// [`PemError`] when one is malformed, or there is none.
pub fn certificates(origin: &str, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let failed = |source| PemError {
        origin: origin.to_owned(),
        what: "certificate",
        source,
    };
    let found: Vec<_> = CertificateDer::pem_slice_iter(text)
        .collect::<Result<_, _>>()
        .map_err(|error| failed(Some(error)))?;
    let parses = |der: &CertificateDer<'_>| x509_parser::parse_x509_certificate(der).is_ok();
    if found.is_empty() || !found.iter().all(parses) {
        return Err(failed(None));
    }
    Ok(found)
}

/// The first private key of the text. `origin` names the text in errors.
///
/// # Errors
/// [`PemError`] when it is malformed, or there is none.
pub fn private_key(origin: &str, text: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    PrivateKeyDer::from_pem_slice(text).map_err(|error| PemError {
        origin: origin.to_owned(),
        what: "private key",
        source: Some(error),
    })
}

/// A P-256 key as `EC PRIVATE KEY` (RFC 5915), as Kubernetes' tools write it. `None` for other keys.
/// Java's fabric8 client, which Spark uses, takes every `PRIVATE KEY` for RSA.
pub(crate) fn ec_private_key(key: &PrivateKeyDer<'_>) -> Option<String> {
    const CURVE: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
    // PKCS #8 (RFC 5208) up to the secret. All lengths are fixed, and the public key follows.
    let algorithm = b"\x30\x81\x87\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01";
    let header = [algorithm, CURVE, b"\x04\x6d\x30\x6b\x02\x01\x01\x04\x20"].concat();
    let (secret, public) = key
        .secret_der()
        .strip_prefix(&*header)?
        .split_at_checked(32)?;
    let der = [
        b"\x30\x77\x02\x01\x01\x04\x20",
        secret,
        b"\xa0\x0a",
        CURVE,
        public,
    ]
    .concat();
    let lines = der.chunks(48).map(|it| BASE64_STANDARD.encode(it) + "\n");
    let lines = String::from_iter(lines);
    Some(format!(
        "-----BEGIN EC PRIVATE KEY-----\n{lines}-----END EC PRIVATE KEY-----\n"
    ))
}
