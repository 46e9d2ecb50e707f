//! The certificate with which a server tells an extension API server who the caller is.
//!
//! Its holder can speak for every user, so it has an authority that signs nothing else. The key of
//! that authority follows from the peer authority's. Every server computes the same certificate
//! (Ed25519 signs without random numbers), and nothing more is stored or handed over.

use super::{Authorities, IssueError, leaf};
use crate::{Credentials, lifetime};
use jiff::Timestamp;
use rcgen::{BasicConstraints, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use ring::hmac;

/// The common name in the certificate.
pub const NAME: &str = "front-proxy-client";

/// What stands before the 32 bytes of an Ed25519 key in PKCS #8 (RFC 8410, section 7).
const PKCS8: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

impl Authorities {
    /// The authority's certificate in PEM, and new credentials that it has signed.
    ///
    /// # Errors
    /// [`IssueError`] when signing fails.
    pub fn front_proxy(&self, now: Timestamp) -> Result<(String, Credentials), IssueError> {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, self.peers.0.key_pem.as_bytes());
        let seed = hmac::sign(&secret, b"pontoon front proxy");
        let root_key = KeyPair::try_from([PKCS8, seed.as_ref()].concat())?;
        let mut root = leaf("pontoon-front-proxy-ca", None, lifetime::AUTHORITY, now);
        root.not_before = rcgen::date_time_ymd(2020, 1, 1);
        root.not_after = rcgen::date_time_ymd(2200, 1, 1);
        root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        root.key_usages.push(KeyUsagePurpose::KeyCertSign);
        let authority = root.self_signed(&root_key)?.pem();

        let mut client = leaf(NAME, None, lifetime::MACHINE, now);
        client.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = client.signed_by(&key, &Issuer::new(root, root_key))?;
        Ok((
            authority,
            Credentials::from_pem(NAME, certificate.pem(), key.serialize_pem())?,
        ))
    }
}
