//! Certificate authorities, the certificates that they issue, the TLS configurations that use them,
//! and the identity in a verified certificate.
//!
//! There are two authorities. The cluster authority issues the certificates of clients and API
//! servers. The peer authority issues those between replicas. So a client's certificate is useless
//! between replicas, whatever name it has.
//!
//! This crate does not decide what an identity may do (the API server does), and opens no sockets
//! (callers run the handshake). No other crate uses rcgen and x509-parser. Every configuration
//! names ring as its provider, and never uses the default of the process.
//!
//! Service accounts have tokens in the place of certificates ([`account_token`]).
//!
//! It also keeps the encryption keys for the data that servers store ([`keyring`], [`vault`],
//! [`seal`]).
//!
//! Invariants:
//! - only TLS 1.3 is used, except with programs in pods ([`unverified`]);
//! - a private key is written with mode 0600, atomically and with fsync, or not at all;
//! - an authority is never replaced silently: if only half of one is on disk, this is an error;
//! - a key encrypts nothing before it is durable here, and no nonce is used twice with one key;
//! - when a handshake is refused, both sides get the reason in words ([`refusal`]);
//! - sessions are not resumed, so every connection shows its certificate again.

pub mod account_token;
pub mod authority;
pub mod certificate_summary;
mod compat;
pub mod credentials;
pub mod enrolment;
pub mod epoch;
mod expiry;
mod files;
#[doc(hidden)]
mod flow_control;
pub mod id_token;
#[doc(hidden)]
pub mod internal;
mod key_proof;
pub mod key_source;
pub mod keyring;
pub mod kubeconfig;
pub mod lifetime;
pub mod limits;
pub mod peer;
pub mod pem;
pub mod places;
mod prompt;
pub mod refusal;
pub mod revocation;
pub mod roots;
pub mod seal;
pub mod strangers;
pub mod tls;
pub mod token;
pub mod told;
pub mod unverified;
pub mod users;
pub mod vault;

pub use account_token::TokenKeys;
pub use authority::{Authorities, ClusterAuthority, PeerAuthority, ServerNames};
pub use certificate_summary::CertificateSummary;
pub use credentials::{Credentials, Validity};
pub use epoch::{Epoch, EpochFile};
pub use files::FileError;
pub use key_source::{KeySource, KeySourceError};
pub use keyring::{KeyId, Keyring, KeyringError};
pub use kubeconfig::Kubeconfig;
pub use peer::{Caller, Identity, Member};
pub use refusal::{Port, Refusal};
pub use revocation::{Revocations, Revoked, Target};
pub use seal::{Cipher, Secret};
pub use tls::{Presented, Roots};
pub use token::{JoinToken, Pin, Role};
pub use told::Told;
pub use vault::{Unsealed, Vault, VaultError, Wrapping};
