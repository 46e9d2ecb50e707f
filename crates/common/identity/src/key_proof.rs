//! A node whose certificate is out of date proves that it has the key (ADR 49).
//!
//! It signs its next certificate request. A replayed proof yields only a certificate for the node's
//! own new key.

use crate::authority::IssueError;
use crate::{CertificateSummary, ClusterAuthority, Credentials, Identity, Roots, pem};
use rcgen::{KeyPair, SigningKey as _};
use ring::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};

/// A certificate request, signed with the key of an earlier certificate.
#[derive(Debug, Clone)]
pub struct KeyProof {
    /// The earlier certificate, PEM.
    pub certificate: String,
    /// The request, PEM.
    pub csr: String,
    /// ECDSA on P-256, in ASN.1.
    pub signature: Vec<u8>,
}

impl KeyProof {
    /// Signs `csr` with the key of `credentials`.
    pub fn new(credentials: &Credentials, csr: String) -> Result<Self, IssueError> {
        let key = KeyPair::try_from(credentials.key())?;
        Ok(Self {
            certificate: credentials.certificate_pem().to_owned(),
            signature: key.sign(&statement(&csr))?,
            csr,
        })
    }

    /// The certificate, if `authority` issued it to a node and the signature is right. It checks
    /// neither dates nor revocations.
    pub fn verify(&self, authority: &ClusterAuthority) -> Option<CertificateSummary> {
        let chain = pem::certificates("a node's certificate", self.certificate.as_bytes()).ok()?;
        let own = chain.first()?;
        Identity::of_certificate(own).ok()?.node()?;
        let (_, parsed) = x509_parser::parse_x509_certificate(own).ok()?;
        let key: &[u8] = parsed.public_key().subject_public_key.data.as_ref();
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key)
            .verify(&statement(&self.csr), &self.signature)
            .ok()?;
        let summary = CertificateSummary::of(own).ok()?;
        let roots = Roots::new([authority.certificate()]).ok()?;
        let is_issued = roots.vouches(&chain[..1], summary.validity.not_after);
        is_issued.then_some(summary)
    }
}

fn statement(csr: &str) -> Vec<u8> {
    format!("pontoon node renewal\0{csr}").into_bytes()
}
