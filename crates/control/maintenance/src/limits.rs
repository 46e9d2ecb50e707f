//! Limits, with their reasons.

use std::ops::RangeInclusive;
use std::time::Duration;

/// The pause between steps that wait. Each asks all servers and the machines in progress.
pub(crate) const STEP_PERIOD: Duration = Duration::from_millis(500);
/// How often the notice for `why` is repaired, and unused releases are looked for.
pub(crate) const IDLE_PERIOD: Duration = Duration::from_secs(30);
/// How long a restarted machine must stay healthy. systemd restarts a crashed service after 2 s.
pub(crate) const SETTLE_TIME: Duration = Duration::from_secs(5);
/// A shorter timeout would roll healthy machines back.
pub(crate) const TIMEOUT_SECONDS: RangeInclusive<u32> = 20..=3600;
/// Added to a run's timeout, so that a machine can report its rollback or its failed check first.
pub(crate) const REPORT_TIME: Duration = Duration::from_secs(90);
/// For a call without a release.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// For the read by which a server proves that it is current. It is part of a call.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// One piece of a release that a server copies to another. It fits a gRPC message.
pub(crate) const PIECE_BYTES: usize = 1 << 20;
/// For one piece of an upload, within the client's minute.
pub(crate) const PIECE_TIMEOUT: Duration = Duration::from_secs(45);
/// How long a call with a release may send nothing. Buffers hold some megabytes of each delivery,
/// and all deliveries may share 1 Mbit/s.
pub(crate) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(600);
/// Machines that get the release at once. They share the leader's uplink.
pub(crate) const DELIVERIES: usize = 8;
/// A frame of a tunnel. Small ones keep its queue small.
pub(crate) const FRAME_BYTES: usize = 64 << 10;
/// Machines that a plan asks at once: 1,000 silent ones take 40 s.
pub(crate) const PROBES: usize = 128;
/// Upgraded machines that each step asks for crashes, beside the servers. A finish asks all.
pub(crate) const CANARIES: usize = 10;
/// Of a boot id in an upgrade: a UUID.
pub(crate) const BOOT_ID_CHARACTERS: usize = 36;
/// A batch has at most one in so many machines.
pub(crate) const BATCH_SHARE: usize = 4;
/// The most agents that reconnect at once.
pub(crate) const BATCH_MACHINES: usize = 50;
/// Files of one upgrade, and uploads that a server keeps beside them.
pub(crate) const RELEASE_FILES: usize = 4;
/// How long an upload stays without a run.
pub(crate) const UPLOAD_LIFETIME: Duration = Duration::from_secs(3600);
/// An updater's status. A node chooses it, and parts of it are stored.
pub(crate) const STATUS_BYTES: usize = 32 << 10;
/// Of a machine's version in the run.
pub(crate) const VERSION_CHARACTERS: usize = 64;
/// Faults that a run can accept. The record must fit a transaction.
pub(crate) const KNOWN_FAULTS: usize = 5000;
/// Lines of a preview about workloads.
pub(crate) const WARNINGS: usize = 200;
/// How often a command is tried while the leader writes the same record.
pub(crate) const CONTROL_ATTEMPTS: usize = 10;
/// Nodes for whose spares a preview runs the scheduler. Each reads all pods of the cluster.
pub(crate) const PLACEMENT_PREVIEWS: usize = 10;
