//! The port to the encryption keys of stored data. The cluster's administration uses it. This crate
//! does not know the keys.

/// The keys of one member.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MemberKeys {
    /// The member.
    pub member: u64,
    /// Its answer. `None` when it did not answer.
    pub state: Option<KeyState>,
}

/// The keys of a member, by generation. Each rotation makes the next generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeyState {
    /// The generation that it encrypts with.
    pub newest: u32,
    /// The oldest generation that it still has.
    pub oldest: u32,
    /// How many keys it has.
    pub held: u32,
    /// Whether its state may still have values that are encrypted with older keys.
    pub rewriting: bool,
    /// How many values it has encrypted again since its start.
    pub rewritten: u64,
}

/// The keys were not changed, or it is not known whether they were.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KeysError(pub String);

/// The keys of this member and of the others.
#[async_trait::async_trait]
pub trait Keys: Send + Sync + 'static {
    /// Makes all members encrypt with a new key. Does nothing if the newest key is newer than
    /// generation `known`, so that a call can be repeated. Members that are down follow when they
    /// return. Returns the newest generation.
    async fn rotate(&self, known: Option<u32>) -> Result<u32, KeysError>;

    /// The keys of each member.
    async fn states(&self) -> Vec<MemberKeys>;

    /// The stored form of the keyring, for a server that joins. Empty when nothing is encrypted.
    fn keyring(&self) -> Vec<u8>;
}

/// For tests of services, which encrypt nothing.
#[derive(Debug, Clone, Copy)]
pub struct Keyless;

#[async_trait::async_trait]
impl Keys for Keyless {
    async fn rotate(&self, _: Option<u32>) -> Result<u32, KeysError> {
        Err(KeysError("nothing is sealed here".into()))
    }

    async fn states(&self) -> Vec<MemberKeys> {
        Vec::new()
    }

    fn keyring(&self) -> Vec<u8> {
        Vec::new()
    }
}
