//! Backups in a target, and restores from them.

use crate::{api::Client, error::ClientError, failover::Call, sign_in::Signed};
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::internal::pontoon::v1 as messages;
use pontoon_wire::pontoon::v1 as wire;
use pontoon_world::World;

/// A passphrase of 140 random bits that is easy to copy by hand.
#[must_use]
pub fn new_passphrase() -> String {
    let world = World::real();
    let groups = [(); 6].map(|()| world.entropy().name_suffix());
    groups.join("-")
}

/// The calls about backups, with the messages as `proto/` has them.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct Backups<'a>(pub &'a Client);

macro_rules! send {
    ($client:expr, $wire:ident, $call:ident, $method:ident, $request:ident) => {
        $client.call(
            Call::$call,
            $request,
            |connection: Signed, request| async move {
                let client = $wire::backups_client::BackupsClient::new(connection);
                client
                    .max_decoding_message_size(MAX_MESSAGE_BYTES)
                    .$method(request)
                    .await
            },
        )
    };
}

/// Each call has a form with the released messages, and one with the current ones.
macro_rules! calls {
    ($($(#[$doc:meta])* $name:ident: $call:ident $method:ident($request:ident) -> $answer:ident;)*) => {
        impl Client {$(
            $(#[$doc])*
            ///
            /// # Errors
            /// See [`ClientError`].
            pub async fn $name(&self, request: wire::$request) -> Result<wire::$answer, ClientError> {
                send!(self, wire, $call, $method, request).await
            }
        )*}

        impl Backups<'_> {$(
            $(#[$doc])*
            pub async fn $name(self, request: messages::$request) -> Result<messages::$answer, ClientError> {
                send!(self.0, messages, $call, $method, request).await
            }
        )*}
    };
}

impl Backups<'_> {
    /// Ends the backup that runs, and those that were asked for.
    pub async fn cancel_backup(
        self,
        request: messages::CancelBackupRequest,
    ) -> Result<messages::CancelBackupResponse, ClientError> {
        send!(self.0, messages, Write, cancel, request).await
    }

    /// Asks for a rehearsal, or schedules it.
    pub async fn rehearse(
        self,
        request: messages::RehearseRequest,
    ) -> Result<messages::RehearseResponse, ClientError> {
        send!(self.0, messages, Write, rehearse, request).await
    }

    /// Ends a rehearsal, or removes its schedule.
    pub async fn cancel_rehearsal(
        self,
        request: messages::CancelRehearsalRequest,
    ) -> Result<messages::CancelRehearsalResponse, ClientError> {
        send!(self.0, messages, Write, cancel_rehearsal, request).await
    }

    /// The running and the last rehearsal of each namespace.
    pub async fn list_rehearsals(
        self,
        request: messages::ListRehearsalsRequest,
    ) -> Result<messages::ListRehearsalsResponse, ClientError> {
        send!(self.0, messages, Read, list_rehearsals, request).await
    }
}

calls! {
    /// Names the backup target, or changes its settings.
    set_backup_target: Write set_target(SetBackupTargetRequest) -> SetBackupTargetResponse;
    /// Has the cluster forget its backup target.
    remove_backup_target: Write remove_target(RemoveBackupTargetRequest) -> RemoveBackupTargetResponse;
    /// Whether the cluster and its claims have fresh backups.
    backup_status: Read status(BackupStatusRequest) -> BackupStatus;
    /// The backups in the target, or the volumes of one.
    list_backups: Read list(ListBackupsRequest) -> ListBackupsResponse;
    /// Asks for a backup or a check.
    start_backup_task: Write start(StartBackupTaskRequest) -> StartBackupTaskResponse;
    /// Has one backup removed from the target.
    remove_backup: Write remove(RemoveBackupRequest) -> RemoveBackupResponse;
    /// Begins to restore a claim or a namespace, or tells what that would do.
    restore: Write restore(RestoreRequest) -> RestorePlan;
    /// Ends the restore of a claim.
    cancel_restore: Write cancel_restore(CancelRestoreRequest) -> CancelRestoreResponse;
    /// Waits a moment for news of backups, checks and restores.
    follow_backups: Read follow(FollowBackupsRequest) -> BackupProgress;
}
