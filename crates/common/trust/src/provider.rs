//! The cryptography of TLS.

use rustls::crypto::{CryptoProvider, ring};

/// That of ring, which is the program's only one.
#[must_use]
#[expect(deprecated, reason = "ring has no post-quantum key exchange")]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}
