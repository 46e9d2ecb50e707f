//! The limits of this crate, each with its reason.

/// Comparisons of words to find whether a writer has all rights of a role. A rule multiplies its
/// lists, so a small role can hold billions of rights. The role `admin` takes under 200,000.
pub const ESCALATION_COMPARISONS: usize = 10_000_000;

/// Missing rights that a refusal lists: a screen.
pub const MISSING_RIGHTS_TOLD: usize = 20;

/// Times another name is generated when one is taken: Kubernetes' `maxNameGenerationCreateAttempts`.
pub const GENERATE_ATTEMPTS: usize = 8;

/// Longest `generateName` that is kept: 63 less five letters, as in Kubernetes.
pub const GENERATE_PREFIX_BYTES: usize = 58;

/// Bytes of the `Status` in a gRPC trailer: well below the 16 KiB of headers that clients take.
pub const STATUS_TRAILER_BYTES: usize = 6 << 10;

/// Objects of an `Apply` that are worked on before the thread's other requests get their turn: some
/// milliseconds.
pub const APPLY_STRETCH: usize = 32;

/// Times a write is made again after it lost a race. In each race one writer wins, so this many
/// clients can patch one object at the same moment.
pub const WRITE_ATTEMPTS: usize = 128;

/// The same for a write of many objects, where each attempt is much work.
pub const LARGE_WRITE_ATTEMPTS: usize = 5;

/// Rounds of questions to webhooks in one attempt. A mutating webhook takes one round, or two when
/// it asks to be called again. Large clusters have a dozen of them.
pub const QUESTION_ROUNDS: usize = 256;

/// Questions of one write that are on their way at once.
pub const QUESTIONS_AT_ONCE: usize = 32;
