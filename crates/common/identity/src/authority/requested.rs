//! Client certificates for whoever a request (PKCS #10) names.

use super::{ClusterAuthority, IssueError, leaf};
use crate::{Identity, lifetime};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use jiff::Timestamp;
use rcgen::{ExtendedKeyUsagePurpose, KeyPair, SigningKey as _};
use rustls_pki_types::{CertificateSigningRequestDer, pem::PemObject as _};
use std::time::Duration;
use x509_parser::der_parser::asn1_rs::Any;
use x509_parser::prelude::{FromDer as _, X509CertificationRequest};

const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;

/// A text is not a request that can be signed.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("{0}")]
pub struct BadRequest(&'static str);

/// A request whose sender has the key. Only its subject and its key count.
#[derive(Debug)]
pub struct Requested {
    identity: Identity,
    subject: Vec<u8>,
    key: Vec<u8>,
}

impl Requested {
    /// Reads a request and verifies its signature.
    ///
    /// # Errors
    /// [`BadRequest`] says what is wrong.
    pub fn from_pem(pem: &[u8]) -> Result<Self, BadRequest> {
        let unreadable = BadRequest("not a certificate request (PKCS #10, PEM)");
        let der = CertificateSigningRequestDer::from_pem_slice(pem).map_err(|_| unreadable)?;
        let (_, request) = X509CertificationRequest::from_der(&der).map_err(|_| unreadable)?;
        request.verify_signature().map_err(|_| {
            BadRequest("not signed with its own key: use RSA of 2048 bits or more, P-256, P-384 or Ed25519")
        })?;
        let info = &request.certification_request_info;
        let nameless = BadRequest("the subject needs a common name (CN), which is the user's name");
        Ok(Self {
            identity: Identity::of_subject(&info.subject).map_err(|_| nameless)?,
            subject: info.subject.as_raw().to_vec(),
            key: info.subject_pki.raw.to_vec(),
        })
    }

    /// Who the holder of the certificate would be.
    #[must_use]
    pub const fn identity(&self) -> &Identity {
        &self.identity
    }
}

impl ClusterAuthority {
    /// A client certificate as PEM. It lasts no longer than an administrator's, so a revocation
    /// outlasts it.
    ///
    /// # Errors
    /// [`IssueError::Sign`].
    pub fn client(
        &self,
        request: &Requested,
        life: Duration,
        now: Timestamp,
    ) -> Result<String, IssueError> {
        let mut params = leaf("draft", None, life.min(lifetime::ADMINISTRATOR), now);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        // rcgen writes one organization at most, and each group of a user is one. So it makes a
        // draft, which gets the request's subject and key. The draft's key gives a new serial
        // number.
        let draft = params.signed_by(
            &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
            &self.0.issuer,
        )?;
        let outer = members(draft.der());
        let mut fields = members(outer.first().copied().unwrap_or_default());
        // RFC 5280, 4.1.
        let [
            _version,
            _serial,
            algorithm,
            _issuer,
            _validity,
            subject,
            key,
            ..,
        ] = &mut fields[..]
        else {
            return Err(rcgen::Error::CouldNotParseCertificate.into());
        };
        *subject = &request.subject;
        *key = &request.key;
        let algorithm = *algorithm;
        let content = encoded(SEQUENCE, &fields);
        let signature = encoded(BIT_STRING, &[&[0], &self.0.issuer.key().sign(&content)?]);
        let whole = encoded(SEQUENCE, &[&content, algorithm, &signature]);
        let lines: String = whole
            .chunks(48)
            .map(|line| BASE64_STANDARD.encode(line) + "\n")
            .collect();
        Ok(format!(
            "-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n"
        ))
    }
}

/// The members of a DER sequence, each with its header.
fn members(sequence: &[u8]) -> Vec<&[u8]> {
    let mut rest = Any::from_der(sequence).map_or(&[][..], |(_, whole)| whole.data);
    let mut found = Vec::new();
    while let Ok((behind, _)) = Any::from_der(rest) {
        found.push(&rest[..rest.len() - behind.len()]);
        rest = behind;
    }
    found
}

/// One DER value (X.690, 8.1).
fn encoded(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let mut value = vec![tag];
    if let Ok(short @ ..0x80) = u8::try_from(content.len()) {
        value.push(short);
    } else {
        value.push(0x80);
        for byte in content
            .len()
            .to_be_bytes()
            .into_iter()
            .skip_while(|byte| *byte == 0)
        {
            value[1] += 1;
            value.push(byte);
        }
    }
    value.extend(content);
    value
}
