//! The cluster's own administration: members, join tokens, revocations, certificate authorities and
//! the tokens of service accounts.
//!
//! It writes records ([`pontoon_state::records`]). Consensus then changes Raft's configuration to
//! match them. Every change is a transaction with preconditions, so a client may ask any server and
//! may repeat a request.

pub mod accounts;
mod agents;
pub mod authorities;
mod backup;
mod certificates;
mod compat;
mod late_renewal;
pub mod limits;
mod members;
mod names;
mod replacements;
mod servers;
mod succession;
mod tokens;

use jiff::Timestamp;
use pontoon_identity::authority::ADMINISTRATORS;
use pontoon_identity::{Authorities, Identity};
use pontoon_objects::User;
use pontoon_objects::VerbError;
use pontoon_state::level::TooOld;
use pontoon_state::records::{Member, Record, Wish};
use pontoon_state::{
    Key, Keys, KeysError, Membership, MembershipError, Outcome, Precondition, Refusal, Replica,
    Transaction, View,
};
use pontoon_world::World;
use std::sync::{Arc, OnceLock};

pub use agents::{AgentPlace, AgentRequest};
pub use authorities::LocalAuthorities;
pub use backup::Backup;
pub use certificates::Revoke;
pub(crate) use certificates::issue_time;
pub use members::MemberView;
pub use replacements::ReplaceRequest;
pub use servers::{ServerPlace, ServerRequest};
pub(crate) use succession::is_of_join;
pub use succession::revoked;

#[doc(hidden)]
pub mod internal {
    pub use crate::succession::{is_of_join, last_join};
}
pub use tokens::{Issued, Wanted};

/// What every server must be set to alike.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Where services get their addresses.
    pub service_cidr: String,
    /// Where nodes get their pod ranges.
    pub pod_cidr: String,
    /// Such as `cluster.local`.
    pub cluster_domain: String,
}

/// An administrative request was refused or failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RegistrarError {
    /// The request makes no sense.
    #[error("{0}")]
    Invalid(String),
    /// Who asks may not.
    #[error("{0}")]
    Denied(String),
    /// There is no such thing.
    #[error("{0}")]
    NotFound(String),
    /// As things are, it must not be.
    #[error("{0}")]
    Refused(String),
    /// It is on its way, and not done yet.
    #[error("{0}")]
    Pending(String),
    /// The store or the leader could not be asked.
    #[error(transparent)]
    Store(#[from] VerbError),
}

impl From<MembershipError> for RegistrarError {
    fn from(error: MembershipError) -> Self {
        match error {
            MembershipError::Refused(reason) => Self::Refused(reason),
            MembershipError::Unavailable(reason) => Self::Store(VerbError::Unavailable(reason)),
        }
    }
}

impl From<TooOld> for RegistrarError {
    fn from(error: TooOld) -> Self {
        Self::Refused(error.to_string())
    }
}

impl From<KeysError> for RegistrarError {
    fn from(error: KeysError) -> Self {
        Self::Refused(error.0)
    }
}

/// Times that a transaction is made anew when another was faster: more than anybody's luck is bad.
const ATTEMPTS: usize = 16;

/// Keeps the cluster's records.
pub struct Registrar {
    replica: Arc<dyn Replica>,
    /// What only the leader knows or can do.
    pub membership: Arc<dyn Membership>,
    /// What stored data is encrypted with.
    pub keys: Arc<dyn Keys>,
    authorities: Option<Arc<Authorities>>,
    /// Where it is set, it has the authorities that count.
    pub local: OnceLock<Arc<dyn LocalAuthorities>>,
    /// The turn to take new authorities.
    accepting: tokio::sync::Mutex<()>,
    world: World,
    cluster: String,
    settings: Settings,
}

impl std::fmt::Debug for Registrar {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Registrar")
            .field("cluster", &self.cluster)
            .finish_non_exhaustive()
    }
}

impl Registrar {
    /// Over the store, and what is known of members and keys; without authorities nobody joins.
    #[must_use]
    pub const fn new(
        replica: Arc<dyn Replica>,
        membership: Arc<dyn Membership>,
        keys: Arc<dyn Keys>,
        authorities: Option<Arc<Authorities>>,
        world: World,
        cluster: String,
        settings: Settings,
    ) -> Self {
        Self {
            replica,
            membership,
            keys,
            authorities,
            local: OnceLock::new(),
            accepting: tokio::sync::Mutex::const_new(()),
            world,
            cluster,
            settings,
        }
    }

    /// The authorities that stay until a replacement ends.
    pub fn authorities(&self) -> Result<Arc<Authorities>, RegistrarError> {
        Ok(self.held()?.current().clone())
    }

    fn first_authorities(&self) -> Result<&Arc<Authorities>, RegistrarError> {
        self.authorities.as_ref().ok_or_else(|| {
            RegistrarError::Refused("this server has no certificate authorities".into())
        })
    }

    async fn view(&self) -> Result<Arc<View>, RegistrarError> {
        Ok(self.replica.read().await.map_err(VerbError::from)?)
    }

    /// Proposes; `None` when what it was made from has changed meanwhile.
    async fn commit(&self, transaction: Transaction) -> Result<Option<()>, RegistrarError> {
        commit(&*self.replica, transaction).await
    }

    /// Every server's `https://HOST:PORT`, this one's first.
    #[must_use]
    pub fn servers(&self) -> Vec<String> {
        let me = self.membership.me().to_string();
        let mut found: Vec<(bool, String)> = Member::all(&self.replica.view())
            .filter(|(_, member)| member.wish != Wish::Removed && !member.api_address.is_empty())
            .map(|(name, member)| (name != me, format!("https://{}", member.api_address)))
            .collect();
        found.sort();
        found.into_iter().map(|(_, url)| url).collect()
    }
}

async fn commit(
    store: &dyn Replica,
    transaction: Transaction,
) -> Result<Option<()>, RegistrarError> {
    match store.propose(transaction).await.map_err(VerbError::from)? {
        Outcome::Committed { .. } => Ok(Some(())),
        Outcome::Refused(Refusal::Precondition { .. }) => Ok(None),
        Outcome::Refused(other) => Err(VerbError::Internal(other.to_string()).into()),
    }
}

/// That a record is still what `view` has.
fn unchanged(view: &View, key: Key) -> Precondition {
    match view.get(&key) {
        Some(object) => Precondition::Revision(key, object.revision),
        None => Precondition::Absent(key),
    }
}

/// Adds the write of a record, on the condition that it has not changed since `view`.
fn put<R: Record>(transaction: Transaction, view: &View, name: &str, record: &R) -> Transaction {
    let guarded = transaction.require(unchanged(view, R::key(name)));
    guarded.put(R::key(name), record.encoded(name))
}

fn later(time: Timestamp, by: std::time::Duration) -> Result<Timestamp, VerbError> {
    time.checked_add(by)
        .map_err(|_| VerbError::Internal("the clock's time is out of range".into()))
}

fn busy() -> RegistrarError {
    VerbError::Unavailable("other requests kept changing the same record: try again".into()).into()
}

/// A user as rules and admission see it.
#[must_use]
pub fn user_of(identity: &Identity) -> User {
    let Identity {
        user: name,
        groups,
        uid,
        extra,
    } = identity.clone();
    User {
        name,
        groups,
        uid,
        extra,
    }
}

impl From<RegistrarError> for tonic::Status {
    fn from(error: RegistrarError) -> Self {
        use tonic::Code;
        let code = match &error {
            RegistrarError::Store(error) => return pontoon_objects::respond::grpc::grpc(error),
            RegistrarError::Invalid(_) => Code::InvalidArgument,
            RegistrarError::Denied(_) => Code::PermissionDenied,
            RegistrarError::NotFound(_) => Code::NotFound,
            RegistrarError::Refused(_) => Code::FailedPrecondition,
            RegistrarError::Pending(_) => Code::DeadlineExceeded,
        };
        Self::new(code, error.to_string())
    }
}

/// Administration is for administrators.
///
/// # Errors
/// [`RegistrarError::Denied`].
pub fn administrators_only(identity: &Identity) -> Result<(), RegistrarError> {
    if identity.in_group(ADMINISTRATORS) {
        return Ok(());
    }
    Err(RegistrarError::Denied(format!(
        "user {:?} may not administer the cluster: members of {ADMINISTRATORS} may",
        identity.user
    )))
}

#[cfg(test)]
mod tests;
