//! The epoch of a cluster that was restored or recovered: the proof that it is newer than the
//! cluster that it was made of (ADR 28).
//!
//! Both clusters have the same authorities. The id of the newer one is a UUID of version 8
//! (RFC 9562, 5.8) that begins with the first revision of its history, so ids sort as histories
//! follow each other. An id of any other form is older than all of these. The epoch is this id with
//! the signature of the cluster authority, whose key only servers have.

use crate::Roots;
use crate::files::{self, FileError, Readers};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use pontoon_world::World;
use ring::signature::{self, UnparsedPublicKey, VerificationAlgorithm};
use rustls_pki_types::CertificateDer;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use x509_parser::extensions::GeneralName;

/// An API server's certificate has its epoch behind this, as a URI.
pub(crate) const URN: &str = "urn:pontoon:epoch:";

/// How an authority's key may sign.
static ALGORITHMS: [&dyn VerificationAlgorithm; 4] = [
    &signature::ECDSA_P256_SHA256_ASN1,
    &signature::ECDSA_P384_SHA384_ASN1,
    &signature::ED25519,
    &signature::RSA_PKCS1_2048_8192_SHA256,
];

/// A cluster's id whose signature was made here or verified. As text it is `ID.SIGNATURE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Epoch {
    cluster: String,
    signature: Vec<u8>,
}

/// The newest epoch that a node or a client has seen, kept in a file.
#[derive(Debug)]
pub struct EpochFile {
    path: PathBuf,
    authorities: Vec<CertificateDer<'static>>,
    /// Where the authorities change while the file is open.
    roots: Option<Roots>,
    /// With whether the file has it.
    newest: Mutex<Option<(Epoch, bool)>>,
}

/// A fresh id for a cluster whose history begins at this revision.
#[must_use]
pub fn cluster_id(begin: u64, world: &World) -> String {
    let (high, middle, low) = (begin >> 28, (begin >> 12) & 0xffff, begin & 0xfff);
    let random = world.entropy().uuid().to_string();
    format!("{high:08x}-{middle:04x}-8{low:03x}{}", &random[18..])
}

/// The first revision of the history of the cluster whose epoch has this text. The signature is not
/// looked at.
#[must_use]
pub fn first_revision(epoch: &str) -> Option<u64> {
    let cluster = rank(epoch.split_once('.')?.0)?;
    let digits = [cluster.get(..8)?, cluster.get(9..13)?, cluster.get(15..18)?];
    u64::from_str_radix(&digits.concat(), 16).ok()
}

/// What clusters are ordered by. `None` for one that was never restored, which is the oldest.
pub(crate) fn rank(cluster: &str) -> Option<&str> {
    (cluster.len() == 36 && cluster.get(13..15) == Some("-8")).then_some(cluster)
}

/// What is signed. It is not DER, so no certificate's signature fits it.
pub(crate) fn statement(cluster: &str) -> Vec<u8> {
    format!("pontoon epoch {cluster}").into_bytes()
}

impl Epoch {
    pub(crate) fn signed(cluster: &str, signature: Vec<u8>) -> Self {
        let cluster = cluster.to_owned();
        Self { cluster, signature }
    }

    /// Reads the text of an epoch. `None` unless one of these authorities signed it.
    #[must_use]
    pub fn verified(text: &str, authorities: &[CertificateDer<'_>]) -> Option<Self> {
        let (cluster, signature) = text.trim().split_once('.')?;
        let (signed, signature) = (
            statement(rank(cluster)?),
            URL_SAFE_NO_PAD.decode(signature).ok()?,
        );
        let has_signed = |authority: &CertificateDer<'_>| {
            x509_parser::parse_x509_certificate(authority).is_ok_and(|(_, parsed)| {
                let key: &[u8] = &parsed.public_key().subject_public_key.data;
                ALGORITHMS.iter().any(|algorithm| {
                    let key = UnparsedPublicKey::new(*algorithm, key);
                    key.verify(&signed, &signature).is_ok()
                })
            })
        };
        let is_signed = authorities.iter().any(has_signed);
        is_signed.then(|| Self::signed(cluster, signature))
    }

    /// The epoch in an API server's certificate, if it has one that an authority signed.
    fn of_certificate(
        certificate: &CertificateDer<'_>,
        authorities: &[CertificateDer<'_>],
    ) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
        let names = parsed.subject_alternative_name().ok()??;
        let text = names
            .value
            .general_names
            .iter()
            .find_map(|name| match name {
                GeneralName::URI(uri) => uri.strip_prefix(URN),
                _ => None,
            });
        Self::verified(text?, authorities)
    }

    /// The id of its cluster.
    #[must_use]
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Whether its cluster is newer than the one with this id.
    #[must_use]
    pub fn supersedes(&self, cluster: &str) -> bool {
        rank(&self.cluster) > rank(cluster)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signature = URL_SAFE_NO_PAD.encode(&self.signature);
        write!(f, "{}.{signature}", self.cluster)
    }
}

impl EpochFile {
    /// Reads the file. An epoch that none of these authorities signed is of another cluster, and
    /// does not count.
    ///
    /// # Errors
    /// [`FileError`] when the file is there and cannot be read.
    pub fn open(path: &Path, authorities: &[CertificateDer<'static>]) -> Result<Self, FileError> {
        let text = files::read(path)?.unwrap_or_default();
        let newest = Epoch::verified(&String::from_utf8_lossy(&text), authorities);
        Ok(Self {
            path: path.to_owned(),
            authorities: authorities.to_vec(),
            roots: None,
            newest: Mutex::new(newest.map(|epoch| (epoch, true))),
        })
    }

    /// As [`EpochFile::open`], with authorities that may be replaced. An epoch stops counting with
    /// the authority that signed it.
    ///
    /// # Errors
    /// As [`EpochFile::open`].
    pub fn following(path: &Path, roots: &Roots) -> Result<Self, FileError> {
        Ok(Self {
            roots: Some(roots.clone()),
            ..Self::open(path, &roots.certificates())?
        })
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Meets the server with this certificate. Gives the newest epoch if that supersedes the
    /// server's. Else the server's epoch is the newest, and is durable on return.
    ///
    /// # Errors
    /// [`FileError`]: the server is not superseded, and its epoch is known only in memory.
    pub fn meet(&self, certificate: &CertificateDer<'_>) -> Result<Option<Epoch>, FileError> {
        let present = self.roots.as_ref().map(Roots::certificates);
        let authorities = present.as_deref().unwrap_or(&self.authorities);
        let shown = Epoch::of_certificate(certificate, authorities);
        let cluster = shown.as_ref().map_or("", Epoch::cluster);
        let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        newest.take_if(|(epoch, _)| Epoch::verified(&epoch.to_string(), authorities).is_none());
        match &*newest {
            Some((epoch, _)) if epoch.supersedes(cluster) => return Ok(Some(epoch.clone())),
            Some((epoch, true)) if epoch.cluster == cluster => return Ok(None),
            _ => {}
        }
        let Some(shown) = shown else {
            return Ok(None);
        };
        let written = self.write(&shown);
        *newest = Some((shown, written.is_ok()));
        written.map(|()| None)
    }

    fn write(&self, epoch: &Epoch) -> Result<(), FileError> {
        self.path.parent().map(files::make_directory).transpose()?;
        files::write(&self.path, epoch.to_string().as_bytes(), Readers::Owner)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Authorities, ServerNames};

    fn authorities() -> Authorities {
        Authorities::generate(&World::real()).unwrap()
    }

    fn epoch(of: &Authorities, begin: u64) -> Epoch {
        let cluster = cluster_id(begin, &World::real());
        of.cluster.epoch(&cluster).unwrap().unwrap()
    }

    fn server(of: &Authorities, epoch: Option<&Epoch>) -> CertificateDer<'static> {
        let names = ServerNames::of_cluster("cluster.local").of_epoch(epoch);
        let credentials = of.cluster.server(&names, World::real().now()).unwrap();
        credentials.chain()[0].clone()
    }

    #[test]
    fn a_later_history_supersedes_earlier_ones_and_the_first_cluster() {
        let ours = authorities();
        let first = "ffffffff-ffff-4fff-bfff-ffffffffffff";
        assert_eq!(ours.cluster.epoch(first).unwrap(), None);
        let begins = [1, 0xfff, 0x1000, 1 << 28, 1 << 40, (1 << 53) - 1];
        let epochs = begins.map(|begin| epoch(&ours, begin));
        for (at, epoch) in epochs.iter().enumerate() {
            assert!(epoch.supersedes(first));
            for (other_at, other) in epochs.iter().enumerate() {
                assert_eq!(epoch.supersedes(other.cluster()), at > other_at);
            }
        }
    }

    #[test]
    fn a_node_follows_its_cluster_to_a_new_authority_and_forgets_what_the_old_one_signed() {
        let root = tempfile::tempdir().unwrap();
        let (old, new) = (authorities(), authorities());
        let roots = Roots::new([old.cluster.certificate()]).unwrap();
        let file = EpochFile::following(&root.path().join("epoch"), &roots).unwrap();
        assert_eq!(
            file.meet(&server(&old, Some(&epoch(&old, 9)))).unwrap(),
            None
        );
        roots.replace([new.cluster.certificate()]).unwrap();
        let ours = epoch(&new, 7);
        assert_eq!(file.meet(&server(&new, Some(&ours))).unwrap(), None);
        assert_eq!(file.meet(&server(&new, None)).unwrap(), Some(ours));
    }

    #[test]
    fn only_the_authority_makes_an_epoch() {
        let (ours, theirs) = (authorities(), authorities());
        let trusted = [ours.cluster.certificate().clone()];
        let real = epoch(&ours, 7);
        let text = real.to_string();
        assert_eq!(Epoch::verified(&text, &trusted), Some(real.clone()));
        let later = cluster_id(8, &World::real());
        for forged in [
            text.replace(real.cluster(), &later),
            epoch(&theirs, 8).to_string(),
            format!("{later}."),
            later,
            String::new(),
        ] {
            assert_eq!(Epoch::verified(&forged, &trusted), None, "{forged}");
        }
    }

    #[test]
    fn who_has_met_a_newer_server_refuses_older_ones_also_after_a_restart() {
        let root = tempfile::tempdir().unwrap();
        let (ours, theirs) = (authorities(), authorities());
        let path = root.path().join("node/epoch");
        let open = |of: &Authorities| EpochFile::open(&path, &[of.cluster.certificate().clone()]);
        let (second, third) = (epoch(&ours, 7), epoch(&ours, 8));
        let file = open(&ours).unwrap();
        assert_eq!(file.meet(&server(&ours, None)).unwrap(), None);
        assert!(!path.exists());
        assert_eq!(file.meet(&server(&ours, Some(&second))).unwrap(), None);
        assert_eq!(file.meet(&server(&ours, Some(&third))).unwrap(), None);
        let file = open(&ours).unwrap();
        for older in [None, Some(&second)] {
            let newest = file.meet(&server(&ours, older)).unwrap();
            assert_eq!(newest.as_ref(), Some(&third));
        }
        assert_eq!(file.meet(&server(&ours, Some(&third))).unwrap(), None);
        // The machine joins another cluster.
        let file = open(&theirs).unwrap();
        assert_eq!(file.meet(&server(&theirs, None)).unwrap(), None);
    }
}
