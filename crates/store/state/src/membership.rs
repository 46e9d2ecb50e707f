//! The port between the cluster's administration and consensus. [`records`](crate::records) say
//! which members there should be, and consensus changes Raft's configuration to match. This port
//! has what only the leader knows or can do. Any server can be asked.

/// What the leader knows of a member.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// The member.
    pub id: u64,
    /// The last log entry that it has, as far as the leader knows. Zero for none.
    pub matched: u64,
    /// How long ago the leader heard it, in milliseconds. `None` when it never did.
    pub heard_ms: Option<u64>,
    /// Whether it votes.
    pub voter: bool,
}

/// A membership change was not made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// It is not allowed at present. The text says why, and what would help.
    #[error("{0}")]
    Refused(String),
    /// The leader could not be asked. It is safe to try again.
    #[error("{0}")]
    Unavailable(String),
}

/// What only the leader knows or can do.
#[async_trait::async_trait]
pub trait Membership: Send + Sync + 'static {
    /// The member that is asked.
    fn me(&self) -> u64;

    /// What the leader knows of each member.
    async fn progress(&self) -> Result<Vec<Progress>, MembershipError>;

    /// Hands leadership to this voter, or to the voter with the longest log. Returns the id of the
    /// new leader when it leads.
    async fn transfer(&self, to: Option<u64>) -> Result<u64, MembershipError>;
}

/// A cluster that always has one member.
#[derive(Debug, Clone, Copy)]
pub struct Alone;

#[async_trait::async_trait]
impl Membership for Alone {
    fn me(&self) -> u64 {
        1
    }

    async fn progress(&self) -> Result<Vec<Progress>, MembershipError> {
        Ok(Vec::new())
    }

    async fn transfer(&self, _: Option<u64>) -> Result<u64, MembershipError> {
        Err(MembershipError::Refused(
            "there is no other member to lead".into(),
        ))
    }
}
