//! Limits of what is kept of keys and for them.

use std::time::Duration;

/// Keys that a keyring may come to hold by rotation. Old keys leave it when nothing on the server needs them any more, so that
/// so many are only there when rotations follow each other faster than the store is rewritten.
pub const KEYRING_KEYS: usize = 64;

/// Keys that a keyring may hold at all: other servers' may come on top of the own ones.
pub const KEYRING_KEYS_MERGED: usize = 16 * KEYRING_KEYS;

/// Messages sealed under one derived key before another is derived. Their number is the nonce, of which four bytes are stored.
pub const SESSION_MESSAGES: u64 = u32::MAX as u64;

/// Derived keys kept for opening, of each data key. A server derives one at each start, so that a store that was written by
/// three servers over a hundred restarts is loaded without deriving any key twice.
pub const SESSIONS_KEPT: usize = 512;

/// How long the command that prints a key may take. A key management service answers in well under a second, a person who must
/// touch a token takes some.
pub const KEY_COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// How often the command is looked at.
pub const KEY_COMMAND_POLL: Duration = Duration::from_millis(10);

/// A connection whose authority was withdrawn ends once it has been silent for this long. A request
/// is answered sooner, so none is cut in the middle.
pub const WITHDRAWN_QUIET: Duration = Duration::from_secs(1);

/// It ends after this time however busy it is, because it may be that of whoever has the old keys.
pub const WITHDRAWN_LINGER: Duration = Duration::from_secs(2);

/// Bytes that are read of what the command prints, and of what it complains.
pub const KEY_COMMAND_BYTES: u64 = 4_096;

/// Bytes of a file that holds one key: more is no such file.
pub const KEY_FILE_BYTES: u64 = 4_096;

/// Bytes of a service account's token: a common one has one thousand, and a request's headers have room for 64 KiB.
pub const ACCOUNT_TOKEN_BYTES: usize = 16 << 10;

/// What a socket takes beyond the bytes that are on the wire: a quarter of a second at 1 Mbit/s.
pub(crate) const UNSENT_BYTES: u32 = 32 << 10;
