//! What servers say of themselves to an administrator: their faults.

pub(crate) mod probe;

use crate::session::Session;
use pontoon_client::ClientError;
use pontoon_client::internal::{messages::Member, status};
use pontoon_client::messages::ServerCondition;
use pontoon_diagnosis::internal::{Check, Finding};
use std::fmt;

/// One thing that is wrong with a server.
#[derive(Debug, serde::Serialize)]
pub struct Fault {
    /// The id of the server.
    pub member: u64,
    /// What people call it: see [`name_of`].
    pub name: String,
    /// Such as `disk`.
    pub subject: String,
    /// What is wrong, as the server says it.
    pub message: String,
}

impl Fault {
    /// Whether the leader says that it commits no write.
    pub fn stops_writes(&self) -> bool {
        self.subject == "commits"
    }

    /// As `why` lists it.
    pub fn finding(&self) -> Finding {
        Finding::of_server(&self.name, &self.subject, &self.message)
    }

    /// As `cluster check` lists it.
    pub fn check(&self) -> Check {
        Check::server_fault(self.member, &self.subject, &self.message)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Server {}: {}.", self.name, self.message)
    }
}

/// The name of a server's machine. It is the server's id if it has no name, or shares it with another.
pub fn name_of(members: &[Member], id: u64) -> String {
    let own = members.iter().find(|it| it.id == id).map(|it| &it.name);
    let is_unique = |name: &&String| members.iter().filter(|it| it.name == **name).count() == 1;
    let own = own.filter(|name| !name.is_empty() && is_unique(name));
    own.map_or_else(|| id.to_string(), Clone::clone)
}

/// The id of a server, or 0.
pub fn member_of(server: &ServerCondition) -> u64 {
    server.address.as_ref().map_or(0, |address| address.member)
}

/// The faults that these servers report.
pub fn faults_of(servers: &[ServerCondition]) -> Vec<Fault> {
    let faults = servers.iter().flat_map(|server| {
        server.faults.iter().map(|fault| Fault {
            member: member_of(server),
            name: member_of(server).to_string(),
            subject: fault.subject.clone(),
            message: fault.message.clone(),
        })
    });
    faults.collect()
}

/// The faults of all servers that answer.
pub async fn faults(session: &Session) -> Result<Vec<Fault>, ClientError> {
    Ok(faults_of(&session.client.server_conditions().await?))
}

/// The faults of servers as far as the user may see them, with the servers that do not answer.
pub async fn visible_faults(session: &Session) -> Vec<Fault> {
    let (told, status) = tokio::join!(faults(session), Box::pin(status(&session.client)));
    let status = status.unwrap_or_default();
    let is_silent = |ms: u64| u128::from(ms) >= crate::limits::MEMBER_SILENCE.as_millis();
    let silent = (status.members.iter())
        .filter(|it| ![0, it.id].contains(&status.leader_id) && it.heard_ms.is_none_or(is_silent))
        .map(|it| {
            silence(
                it.id,
                it.address.clone(),
                it.api.clone(),
                session.now().as_second(),
            )
        });
    let mut all = futures::future::join_all(silent).await;
    all.extend(told.unwrap_or_default());
    for fault in &mut all {
        fault.name = name_of(&status.members, fault.member);
    }
    all
}

/// A server whose clock is far off refuses the certificates of the others.
async fn silence(member: u64, address: String, api: String, now: i64) -> Fault {
    let mut message = format!("it does not answer the leader at {address}");
    if let Some(theirs) = probe::clock(&api).await
        && let seconds = theirs.abs_diff(now)
        && seconds >= crate::limits::FAR_CLOCK_SECONDS
    {
        let way = if theirs > now { "ahead of" } else { "behind" };
        message +=
            &format!(", and its clock is {seconds} s {way} this machine's; check both with `date`");
    }
    Fault {
        member,
        name: member.to_string(),
        subject: "majority".to_owned(),
        message,
    }
}
