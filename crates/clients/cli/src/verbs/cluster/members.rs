//! `cluster status`: how the servers are doing.

use super::{OutputArgs, trial};
use crate::output::{json, or_none, table};
use crate::{console::Console, error::CliError, exit};
use pontoon_client::internal::StoreUsage;
use pontoon_client::internal::messages::{Member, StatusResponse};
use pontoon_diagnosis::internal::Check;
use pontoon_operations::internal::Session;
use pontoon_operations::internal::servers::{self, Fault};
use serde_json::{Value, json};

/// Longer silence than this looks like a server that is down, in milliseconds: many heartbeats.
const SILENCE_MS: u64 = 2_000;

/// The members of a status.
pub struct Shown<'a> {
    members: &'a [Member],
    leader: u64,
    /// The leader's last log entry.
    last: u64,
    /// What servers say is wrong with them.
    pub faults: Vec<Fault>,
    /// Set in a trial restore.
    pub trial: Option<Check>,
    /// Older servers do not say.
    pub store: Option<StoreUsage>,
}

pub(super) async fn status(
    args: &OutputArgs,
    session: &Session,
    console: &mut Console,
) -> Result<u8, CliError> {
    let status = Box::pin(pontoon_client::internal::status(&session.client)).await?;
    let mut shown = Shown::of(&status);
    shown.faults = servers::faults(session).await.unwrap_or_default();
    for fault in &mut shown.faults {
        fault.name = servers::name_of(&status.members, fault.member);
    }
    let usage = Box::pin(pontoon_client::internal::store_usage(&session.client)).await;
    shown.store = usage.unwrap_or_default();
    if status.leader_id != 0 {
        shown.trial = Box::pin(trial::notice(session)).await;
    }
    match args.output {
        Some(_) => shown.print_json(&status, console)?,
        None => shown.print_status(&status, console)?,
    }
    Ok(if shown.commits() {
        exit::OK
    } else {
        exit::ERROR
    })
}

/// Only the table.
pub(super) async fn list(
    args: &OutputArgs,
    session: &Session,
    console: &mut Console,
) -> Result<u8, CliError> {
    let status = Box::pin(pontoon_client::internal::status(&session.client)).await?;
    let shown = Shown::of(&status);
    match args.output {
        Some(_) => shown.print_json(&status, console)?,
        None => shown.print_members(Names::Hidden, console)?,
    }
    Ok(exit::OK)
}

/// Scripts read the id in the first column of `cluster members`.
#[derive(Clone, Copy)]
enum Names {
    First,
    Hidden,
}

impl<'a> Shown<'a> {
    pub fn of(status: &'a StatusResponse) -> Self {
        let last = status
            .members
            .iter()
            .map(|member| member.matched_index)
            .max();
        Self {
            members: &status.members,
            leader: status.leader_id,
            last: last.unwrap_or(0),
            faults: Vec::new(),
            trial: None,
            store: None,
        }
    }

    /// Whether there is a leader that commits writes.
    pub fn commits(&self) -> bool {
        self.leader != 0 && !self.faults.iter().any(Fault::stops_writes)
    }

    fn role(&self, member: &Member) -> &'static str {
        match (member.id == self.leader, member.voter) {
            (true, _) => "leader",
            (false, true) => "voter",
            (false, false) => "learner",
        }
    }

    /// In a word, as the leader sees it.
    pub fn state(&self, member: &Member) -> &'static str {
        let mut faults = self.faults.iter();
        let is_stalled = faults.any(|it| it.member == member.id && it.subject == "stalled");
        match member.heard_ms {
            _ if self.leader == 0 => "unknown",
            Some(_) if !member.voter && member.replaces != 0 => "repairing",
            Some(heard) if heard <= SILENCE_MS && is_stalled => "stalled",
            Some(heard) if heard <= SILENCE_MS => "up",
            None if !member.voter && member.matched_index == 0 => "joining",
            _ => "silent",
        }
    }

    fn lag(&self, member: &Member) -> Option<u64> {
        (self.leader != 0 && member.matched_index != 0)
            .then(|| self.last.saturating_sub(member.matched_index))
    }

    /// As `s1 (member 1)`, or `member 1` without a name.
    fn title(&self, id: u64) -> String {
        let name = self
            .members
            .iter()
            .find(|it| it.id == id)
            .map(|it| &it.name);
        match name.filter(|it| !it.is_empty()) {
            Some(name) => format!("{name} (member {id})"),
            None => format!("member {id}"),
        }
    }

    fn print_members(&self, names: Names, console: &mut Console) -> Result<(), CliError> {
        let skipped = usize::from(matches!(names, Names::Hidden));
        let headings = [
            "NAME",
            "ID",
            "ROLE",
            "STATE",
            "LAG",
            "API",
            "PEER-ADDRESS",
            "VERSION",
        ];
        let rows = self.members.iter().map(|member| {
            let lag = self
                .lag(member)
                .map_or_else(|| "<unknown>".to_owned(), |lag| lag.to_string());
            vec![
                or_none(&member.name).to_owned(),
                member.id.to_string(),
                self.role(member).to_owned(),
                self.state(member).to_owned(),
                lag,
                or_none(&member.api).to_owned(),
                or_none(&member.address).to_owned(),
                or_none(&member.version).to_owned(),
            ]
            .split_off(skipped)
        });
        Ok(console.print(&table::headed(&headings[skipped..], rows))?)
    }

    pub fn print_status(
        &self,
        status: &StatusResponse,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let voters = self.members.iter().filter(|member| member.voter);
        let up = voters
            .clone()
            .filter(|member| self.state(member) == "up")
            .count();
        let voters = voters.count();
        let leader = match status.leader_id {
            0 => "none: the servers have no quorum".to_owned(),
            id => format!("{}, term {}", self.title(id), status.term),
        };
        let spare = up.saturating_sub(voters / 2 + 1);
        let health = match status.leader_id {
            0 => "nothing can be read or changed until a quorum is back".to_owned(),
            _ if !self.commits() => {
                format!("unhealthy: no write is committed, with {up} of {voters} voters up")
            }
            _ if up <= voters / 2 => {
                format!("unhealthy: {up} of {voters} voters up, which is no quorum")
            }
            _ => format!("{up} of {voters} voters up; {spare} more may fail"),
        };
        for (name, text) in [
            ("Cluster", status.cluster_id.clone()),
            (
                "Version",
                format!(
                    "{} (Kubernetes {})",
                    status.version, status.kubernetes_version
                ),
            ),
            ("Answered by", self.title(status.answered_by)),
            ("Leader", leader),
            ("Health", health),
            (
                "Revision",
                format!("{} (log entry {})", status.revision, status.applied_index),
            ),
        ] {
            console.line(&format!("{:<13} {text}", format!("{name}:")))?;
        }
        if let Some(store) = self.store {
            let used = store.used_bytes.div_ceil(1 << 20);
            let text = match store.quota_bytes {
                Some(quota) => format!("{used} MiB of a quota of {} MiB", quota.div_ceil(1 << 20)),
                None => format!("{used} MiB, without a quota"),
            };
            console.line(&format!("{:<13} {text}", "Store:"))?;
        }
        if let Some(trial) = &self.trial {
            console.line(&format!("{:<13} {trial}", "Trial:"))?;
        }
        for fault in &self.faults {
            console.line(&format!("{:<13} {fault}", "Problem:"))?;
        }
        console.line("")?;
        self.print_members(Names::First, console)
    }

    pub fn print_json(
        &self,
        status: &StatusResponse,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let member = |member: &Member| -> Value {
            json!({
                "id": member.id,
                "name": member.name,
                "role": self.role(member),
                "state": self.state(member),
                "voter": member.voter,
                "lag": self.lag(member),
                "heardMilliseconds": member.heard_ms,
                "replaces": (member.replaces != 0).then_some(member.replaces),
                "api": member.api,
                "peerAddress": member.address,
                "version": member.version,
                "digest": member.digest,
                "digestRevision": member.digest_revision,
            })
        };
        let mut shown = json!({
            "clusterId": status.cluster_id,
            "version": status.version,
            "kubernetesVersion": status.kubernetes_version,
            "answeredBy": status.answered_by,
            "leader": status.leader_id,
            "term": status.term,
            "revision": status.revision,
            "appliedIndex": status.applied_index,
            "store": self.store.map(|it| json!({"usedBytes": it.used_bytes, "quotaBytes": it.quota_bytes})),
            "members": self.members.iter().map(member).collect::<Vec<_>>(),
        });
        if let Some(trial) = &self.trial {
            shown["trial"] = json!(trial);
        }
        if !self.faults.is_empty() {
            shown["problems"] = json!(self.faults);
        }
        Ok(console.print(&json::pretty(&shown))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, voter: bool, matched_index: u64, heard_ms: Option<u64>) -> Member {
        Member {
            id,
            voter,
            matched_index,
            heard_ms,
            ..Member::default()
        }
    }

    #[test]
    fn a_voter_that_answers_and_makes_no_progress_is_not_up() {
        let status = StatusResponse {
            leader_id: 1,
            members: vec![member(1, true, 90, Some(0)), member(2, true, 89, Some(1))],
            ..StatusResponse::default()
        };
        let mut shown = Shown::of(&status);
        shown.faults.push(Fault {
            member: 2,
            name: "two".into(),
            subject: "stalled".into(),
            message: String::new(),
        });
        assert_eq!(shown.state(&status.members[0]), "up");
        assert_eq!(shown.state(&status.members[1]), "stalled");
    }

    #[test]
    fn a_cluster_that_commits_nothing_is_unhealthy() {
        let status = StatusResponse {
            leader_id: 1,
            ..StatusResponse::default()
        };
        let mut shown = Shown::of(&status);
        assert!(shown.commits());
        shown.faults.push(Fault {
            member: 1,
            name: "one".into(),
            subject: "commits".into(),
            message: String::new(),
        });
        assert!(!shown.commits());
    }

    #[test]
    fn a_member_is_shown_as_the_leader_sees_it() {
        let mut status = StatusResponse {
            leader_id: 1,
            members: vec![
                member(1, true, 90, Some(0)),
                member(2, true, 80, Some(60_000)),
                member(3, false, 0, None),
            ],
            ..StatusResponse::default()
        };
        let words = |status: &StatusResponse| -> Vec<String> {
            let shown = Shown::of(status);
            let of = |member| {
                format!(
                    "{} {} {:?}",
                    shown.role(member),
                    shown.state(member),
                    shown.lag(member)
                )
            };
            status.members.iter().map(of).collect()
        };
        assert_eq!(
            words(&status),
            [
                "leader up Some(0)",
                "voter silent Some(10)",
                "learner joining None"
            ]
        );
        status.leader_id = 0;
        assert_eq!(words(&status)[0], "voter unknown None");
    }
}
