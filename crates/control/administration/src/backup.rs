//! A backup: one linearizable view, and what makes another server's cluster the same for clients and nodes.
//!
//! A view is immutable and shares its structure with the present: writers go on, and what is held of the backup is a piece.

use super::authorities::not_while_replacing;
use super::{Registrar, RegistrarError};
use bytes::Bytes;
use pontoon_archive::{Authorities, Authority, Header, Settings, Writer};
use pontoon_identity::authority::Handed;
use pontoon_identity::authority::generations::Held;
use pontoon_objects::VerbError;
use pontoon_state::{Digest, Key, Object, View, records};
use std::sync::Arc;

/// Objects that are looked at before somebody else gets the thread.
const STRIDE: usize = 256;

/// A backup being made. Its pieces one after the other are the archive.
#[derive(Debug)]
pub struct Backup {
    view: Arc<View>,
    /// `None` once the last piece is out.
    writer: Option<Writer>,
    first: Option<Bytes>,
    last: Option<Key>,
    digest: Digest,
}

impl Registrar {
    /// Begins a backup of everything acknowledged so far.
    ///
    /// # Errors
    /// See [`RegistrarError`].
    pub async fn backup(&self, version: &str) -> Result<Backup, RegistrarError> {
        self.backup_of(self.view().await?, version)
    }

    /// Begins a backup of a view that no majority need have confirmed.
    pub fn backup_of(&self, view: Arc<View>, version: &str) -> Result<Backup, RegistrarError> {
        not_while_replacing(&view, "no backup leaves a server")?;
        let in_raft = self.replica.members().into_iter().map(|member| member.id);
        let header = Header {
            cluster: self.cluster.clone(),
            version: version.to_owned(),
            time: self.world.now().to_string(),
            revision: 0,
            digest: String::new(),
            last_member: in_raft.max().unwrap_or(0),
            settings: Settings {
                service_cidr: self.settings.service_cidr.clone(),
                pod_cidr: self.settings.pod_cidr.clone(),
                cluster_domain: self.settings.cluster_domain.clone(),
            },
        };
        Ok(Backup::of(view, header, &*self.authorities()?))
    }
}

fn authority(handed: Handed) -> Authority {
    Authority {
        certificate: handed.certificate,
        key: handed.key,
    }
}

impl Backup {
    /// Begins a backup of a view. The view sets the header's revision and digest, and raises its
    /// last member.
    #[must_use]
    pub fn of(
        view: Arc<View>,
        header: Header,
        authorities: &pontoon_identity::Authorities,
    ) -> Self {
        Self::with_keys(view, header, authorities.hand_over())
    }

    /// As [`Backup::of`], with both generations while the authorities are replaced.
    #[must_use]
    pub fn of_generations(view: Arc<View>, header: Header, held: &Held) -> Self {
        Self::with_keys(view, header, held.hand_over())
    }

    fn with_keys(view: Arc<View>, header: Header, (cluster, peers): (Handed, Handed)) -> Self {
        let recorded = records::members(&view).into_iter().map(|(id, _)| id);
        let header = Header {
            revision: view.revision().0,
            digest: view.objects_digest().to_string(),
            last_member: recorded.fold(header.last_member, u64::max),
            ..header
        };
        let authorities = Authorities {
            cluster: authority(cluster),
            peers: authority(peers),
        };
        let (writer, first) = Writer::new(&header, &authorities);
        tracing::info!(
            revision = header.revision,
            objects = view.len(),
            "a backup begins"
        );
        Self {
            view,
            writer: Some(writer),
            first: Some(first),
            last: None,
            digest: Digest::default(),
        }
    }

    /// Works on, at most a stride. A piece when one is full, or the last; nothing when there is only more to do.
    ///
    /// # Errors
    /// 500 when what is in memory is not what was written: then there is no backup of it.
    pub fn advance(&mut self) -> Result<Option<Bytes>, RegistrarError> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        let Some(mut writer) = self.writer.take() else {
            return Ok(None);
        };
        let (view, last) = (self.view.clone(), self.last.take());
        let mut looked = 0;
        for stored in view.stored_after(last.as_ref()).take(STRIDE) {
            let object = &stored.object();
            looked += 1;
            self.digest.add(object);
            let piece = writer.add(record(object));
            if piece.is_some() || looked == STRIDE {
                self.last = Some(object.key.clone());
                self.writer = Some(writer);
                return Ok(piece);
            }
        }
        if self.digest != view.objects_digest() {
            let detail = format!(
                "the objects in this server's memory are not those that were written: their digest is {}, not {}",
                self.digest,
                view.objects_digest()
            );
            tracing::error!(detail, "a backup is given up");
            return Err(VerbError::Internal(detail).into());
        }
        Ok(Some(writer.finish()))
    }

    /// Whether every piece is out.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.writer.is_none()
    }
}

fn record(object: &Object) -> pontoon_archive::Object {
    pontoon_archive::Object {
        resource: object.key.resource.to_string(),
        namespace: object.key.namespace.to_string(),
        name: object.key.name.to_string(),
        revision: object.revision.0,
        json: object.json.clone(),
    }
}
