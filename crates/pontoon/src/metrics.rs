//! What the binary counts of itself.

use metrics::{Label, Unit, describe_counter, describe_gauge, gauge};

/// Always 1; its labels say what runs.
const BUILD: &str = "pontoon_build_info";
/// 1 while this server's log or state is damaged and it has no other place yet, else 0.
pub(crate) const REPAIRING: &str = "pontoon_server_repairing";
/// Times that this server came back as another member, its log or state being damaged, since its start.
pub(crate) const REPAIRS: &str = "pontoon_server_repairs_total";
/// When the newest backup on this server's disk was last known to be current: seconds since 1970.
pub(crate) const LOCAL_BACKUP_TIME: &str = "pontoon_server_local_backup_timestamp_seconds";
/// Backups on this server's disk that failed, since its start.
pub(crate) const LOCAL_BACKUP_FAILURES: &str = "pontoon_server_local_backup_failures_total";
/// The size of all backups on this server's disk.
pub(crate) const LOCAL_BACKUP_BYTES: &str = "pontoon_server_local_backup_bytes";
/// What all objects cost.
pub(crate) const STORE_USED_BYTES: &str = "pontoon_server_store_used_bytes";
/// What they may cost.
pub(crate) const STORE_QUOTA_BYTES: &str = "pontoon_server_store_quota_bytes";

/// Says what each metric is.
pub(crate) fn describe() {
    describe_gauge!(
        STORE_USED_BYTES,
        Unit::Bytes,
        "The size of all objects, as the store's quota counts it"
    );
    describe_gauge!(STORE_QUOTA_BYTES, Unit::Bytes, "The store's quota");
    describe_gauge!(
        LOCAL_BACKUP_TIME,
        Unit::Seconds,
        "When this server last made a backup on its own disk, or found that nothing had changed"
    );
    describe_counter!(
        LOCAL_BACKUP_FAILURES,
        Unit::Count,
        "Backups on this server's disk that failed"
    );
    describe_gauge!(
        LOCAL_BACKUP_BYTES,
        Unit::Bytes,
        "The size of all backups on this server's disk"
    );
    describe_gauge!(
        REPAIRING,
        Unit::Count,
        "Whether this server is damaged and has no other place in the cluster yet"
    );
    describe_counter!(
        REPAIRS,
        Unit::Count,
        "Times that this server came back as another member, being damaged"
    );
}

/// Tells which version runs.
pub(crate) fn build() {
    describe_gauge!(BUILD, "The version that runs, as a label.");
    gauge!(BUILD, "version" => crate::VERSION).set(1.0);
    let api = pontoon_apiserver::rest::KUBERNETES;
    let mut numbers = api.trim_start_matches('v').split('.');
    let labels = vec![
        Label::new("major", numbers.next().unwrap_or_default()),
        Label::new("minor", numbers.next().unwrap_or_default()),
        Label::new(
            "git_version",
            pontoon_types::internal::version::git_version(api, crate::VERSION),
        ),
    ];
    gauge!("kubernetes_build_info", labels).set(1.0);
}
