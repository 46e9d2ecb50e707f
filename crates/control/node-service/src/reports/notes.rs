//! The notes of a node about its key and its replicas.

use super::Reporter;
use crate::limits::REPLICA_NOTE_BYTES;
use crate::topics::encryption;
use bytes::Bytes;
use pontoon_objects::VerbError;
use pontoon_replication::internal::Note;
use pontoon_volume_control::internal::take_replica_note;
use tonic::Status;

impl Reporter {
    pub(crate) async fn take_key(&self, node: &str, note: &[u8]) -> Result<Bytes, VerbError> {
        let announced = encryption::read(note)?;
        let written = self.write(|draft| encryption::put_key(draft, node, &announced));
        written.await.map(|_| Bytes::from_static(b"null"))
    }

    pub(crate) async fn take_replica_note(&self, node: &str, body: &[u8]) -> Result<Bytes, Status> {
        if body.len() > REPLICA_NOTE_BYTES {
            return Err(Status::invalid_argument(
                "the note of a replica is too large",
            ));
        }
        let note: Note = serde_json::from_slice(body)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        self.write(|draft| take_replica_note(draft, node, &note))
            .await?;
        Ok(Bytes::from_static(b"null"))
    }
}
