//! What a certificate says of whoever shows it: for words to people, and to find it among what was
//! revoked.
//!
//! Nothing here verifies: a certificate that was refused is described as well as one that was not.

use crate::{
    credentials::{BadCertificate, Validity},
    lifetime,
    peer::Member,
    token::Pin,
};
use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use std::fmt;

/// What a certificate says of its holder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateSummary {
    /// The common name: a user's name in a client's certificate. Empty when there is none.
    pub user: String,
    /// Which member it is, in a certificate of the peers' authority.
    pub member: Option<Member>,
    /// The serial number in lower case hexadecimal, without leading zeros.
    pub serial: String,
    /// The SHA-256 of the certificate in lower case hexadecimal.
    pub fingerprint: String,
    /// When it is valid.
    pub validity: Validity,
    /// The common name of the authority that signed it.
    pub issuer: String,
}

impl CertificateSummary {
    /// Reads a certificate.
    ///
    /// # Errors
    /// [`BadCertificate`] when it is none.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Self, BadCertificate> {
        let (_, parsed) =
            x509_parser::parse_x509_certificate(certificate).map_err(|_| BadCertificate)?;
        let name = |name: &x509_parser::x509::X509Name<'_>| {
            let last = name.iter_common_name().last();
            last.and_then(|name| name.as_str().ok())
                .unwrap_or_default()
                .to_owned()
        };
        Ok(Self {
            user: name(parsed.subject()),
            member: Member::of_certificate(certificate).ok(),
            serial: serial(parsed.raw_serial()),
            fingerprint: Pin::of(certificate).to_string(),
            validity: Validity::of(certificate)?,
            issuer: name(parsed.issuer()),
        })
    }

    /// When it was signed.
    #[must_use]
    pub fn issued(&self) -> Timestamp {
        // Timestamps that a certificate can hold are far from jiff's ends.
        self.validity
            .not_before
            .checked_add(lifetime::BACKDATE)
            .unwrap_or(self.validity.not_before)
    }

    /// The node whose certificate it is, if it names one.
    #[must_use]
    pub fn node(&self) -> Option<&str> {
        self.user.strip_prefix(crate::authority::NODE_PREFIX)
    }
}

/// Such as `node "edge-1" (serial 1f)`.
impl fmt::Display for CertificateSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.member, self.node()) {
            (Some(member), _) => write!(f, "member {} of cluster {}", member.id, member.cluster)?,
            (None, Some(node)) => write!(f, "node {node:?}")?,
            (None, None) => write!(f, "user {:?}", self.user)?,
        }
        write!(f, " (serial {})", self.serial)
    }
}

/// A serial number's bytes in hexadecimal, without leading zeros.
fn serial(bytes: &[u8]) -> String {
    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    match digits.trim_start_matches('0') {
        "" => "0".to_owned(),
        digits => digits.to_owned(),
    }
}
