//! Backups in a target, and restores from them.

use crate::{api::Client, error::ClientError, failover::Call, sign_in::Signed};
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::pontoon::v1::{self as wire, backups_client::BackupsClient};
use pontoon_world::World;

/// A passphrase of 140 random bits that is easy to copy by hand.
#[must_use]
pub fn new_passphrase() -> String {
    let world = World::real();
    let groups = [(); 6].map(|()| world.entropy().name_suffix());
    groups.join("-")
}

macro_rules! calls {
    ($($(#[$doc:meta])* $name:ident: $call:ident $method:ident($request:ident) -> $answer:ident;)*) => {
        impl Client {$(
            $(#[$doc])*
            ///
            /// # Errors
            /// See [`ClientError`].
            pub async fn $name(&self, request: wire::$request) -> Result<wire::$answer, ClientError> {
                let send = |connection: Signed, request| async move {
                    let client = BackupsClient::new(connection);
                    client.max_decoding_message_size(MAX_MESSAGE_BYTES).$method(request).await
                };
                self.call(Call::$call, request, send).await
            }
        )*}
    };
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
