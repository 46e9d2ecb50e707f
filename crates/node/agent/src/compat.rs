//! The released paths of items that are defined elsewhere.

/// A container's environment, command and arguments.
pub mod environment {
    pub use pontoon_lifecycle::internal::{ConfigError, Facts, build, expand};
}

/// What a pod refers to, as it travels with its assignment.
pub mod references {
    pub use pontoon_lifecycle::internal::{BadReference, References};
}

/// A pod's volumes on the node.
pub mod volumes {
    pub use pontoon_volumes::internal::{VolumeError, mounts::mounts, remove};
}

pub(crate) mod limits {
    pub use pontoon_volumes::internal::limits::{
        BACKUP_ANNOTATION_TIMEOUT_MAX, BACKUP_ASIDE_TIMEOUT, BACKUP_CALL_PATIENCE,
        BACKUP_CALL_TIMEOUT, BACKUP_HOOK_TIMEOUT, BACKUP_JOBS_COUNT, BACKUP_MESSAGE_BYTES,
        BACKUP_NICENESS, BACKUP_PROCESSORS_COUNT, BACKUP_REPORT_PERIOD, BACKUP_REPORT_TIMEOUT,
        BACKUP_ROUNDS_COUNT, BACKUP_SMALL_CHANGE_BYTES, BACKUP_SMALL_CHANGE_FILES_COUNT,
        CSI_NOTE_TIMEOUT, CSI_PATIENCE, CSI_REFRESH_PERIOD, CSI_RETRY_FIRST,
        FREEZE_COPY_BYTES_PER_SECOND, FREEZE_TIMEOUT, LINKED_FILES_COUNT, PUBLISHED_TURN_WAIT,
        VOLUME_IMAGE_MIN_BYTES, VOLUME_ORDER_PATIENCE, VOLUME_ORDERS_COUNT, VOLUME_PAYLOAD_BYTES,
    };

    /// How long services are gathered before they are written to the disk.
    pub const SERVICES_SAVE_DELAY: std::time::Duration = std::time::Duration::from_millis(500);
}
