//! Limits of tokens, certificates and members.

use std::time::Duration;

/// Keys that verify tokens of service accounts: more than a year of monthly rotations.
pub const TOKEN_KEYS: usize = 16;

/// Revocations kept at once: a cluster's whole fleet of nodes, and as many people. Each is looked
/// up in a set, and read anew when another one comes.
pub const REVOCATIONS: usize = 10_000;

/// How far into the future a join revokes the certificates of the machine that it replaces. It
/// covers a renewal that is under way, or that a server with a fast clock has signed. The new
/// certificate is dated behind it, which takes one of the five minutes that certificates allow for
/// slow clocks.
pub const REPLACEMENT_MARGIN: Duration = Duration::from_secs(60);

/// How long a revocation is listed: the longest life of a client's certificate, and a day for clocks
/// that are wrong.
pub const REVOCATION_TTL: Duration =
    pontoon_identity::lifetime::ADMINISTRATOR.saturating_add(Duration::from_secs(24 * 3_600));

/// Times a write whose client expects no revision is tried against newer versions: Kubernetes'
/// `MaxRetryWhenPatchConflicts`.
pub const CONFLICT_RETRIES: usize = 5;

/// How long a join token lasts that is asked no other time for: a working day and a night.
pub const TOKEN_TTL: Duration = Duration::from_hours(24);

/// How long a join token lasts at most: who needs one later makes another.
pub const TOKEN_TTL_MAX: Duration = Duration::from_hours(7 * 24);

/// Join tokens kept at once: a fleet's nodes may join on one day.
pub const TOKENS: usize = 10_000;

/// How often a server looks whether a replacement of the authorities has begun. It is rare.
pub const AUTHORITIES_IDLE_PERIOD: Duration = Duration::from_secs(1);

/// How often it looks during one. The old keys work until its end, so it should be short.
pub const AUTHORITIES_PERIOD: Duration = Duration::from_millis(100);

/// How long a member may take to reach a stage: a handshake, a read and a few synced files.
pub const AUTHORITIES_ANSWER: Duration = Duration::from_secs(10);

/// No replacement begins while a member was not heard for so long, because none can be taken back.
pub const AUTHORITIES_SILENT_MS: u64 = 2_000;

/// How long the leader waits after an authority was withdrawn, until all its connections have ended.
pub const AUTHORITIES_SETTLE: Duration =
    pontoon_identity::limits::WITHDRAWN_LINGER.saturating_add(Duration::from_secs(1));

/// The longest grace: enough to restart every program of a large cluster.
pub const AUTHORITIES_GRACE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// Bytes of the caller's certificate request. One with an RSA key of 8192 bits has 3,000.
pub const AUTHORITIES_REQUEST_BYTES: usize = 16 << 10;

/// Nodes that a replacement names of those that it waits for.
pub const AUTHORITIES_NAMED: usize = 8;

/// Servers of a cluster at once: five survive two failures; two more leave room to replace some.
pub const MEMBERS: usize = 7;

/// Letters kept of why a member was replaced: the path of a file and what is wrong with it.
pub const REASON_BYTES: usize = 1_024;

/// How long a request waits for the membership to become as it wishes: below a client's patience
/// (the CLI's is 30 s).
pub const MEMBERSHIP_WAIT: Duration = Duration::from_secs(20);

/// How often it looks.
pub const MEMBERSHIP_POLL: Duration = Duration::from_millis(100);

/// How long ago a member may have been heard by the leader and count as there, in milliseconds.
pub const HEARD_RECENTLY_MS: u64 = 2_000;

/// Tokens of service accounts whose signatures need no second check. Each takes about 700 bytes.
pub(crate) const VERIFIED_TOKENS: std::num::NonZeroUsize =
    std::num::NonZeroUsize::new(8_192).expect("not zero");

/// When a replacement of the authorities waits this long for a member or a node, it says what to do.
pub(crate) const AUTHORITIES_STALLED: Duration = Duration::from_secs(30);
