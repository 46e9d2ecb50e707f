//! Limits of archives.

/// Bytes of objects after which a frame ends. A server and a client hold only a few frames of a
/// backup at once.
pub const FRAME_TARGET_BYTES: usize = 256 << 10;

/// Largest frame, in bytes. An almost full frame can get one more object of the largest size (1.5
/// MiB), and later versions may allow larger objects. A damaged length cannot make a reader
/// allocate more memory than this.
pub const FRAME_BYTES: usize = 8 << 20;

/// Longest first line of an archive, and longest parameters of an encrypted one, in bytes.
pub const PREFACE_BYTES: usize = 1_024;

/// Bytes that are encrypted at once.
pub const SEAL_CHUNK_BYTES: usize = 64 << 10;

/// Rounds of PBKDF2-HMAC-SHA256 that turn a passphrase into a key. OWASP's password storage cheat
/// sheet asks for this number since 2023.
pub const SEAL_ROUNDS: u32 = 600_000;

/// Most rounds that an encrypted archive may ask for. A higher number would keep a server busy
/// without a benefit.
pub const SEAL_MOST_ROUNDS: u32 = 20_000_000;
