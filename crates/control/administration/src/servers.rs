//! How a server gets its place.

use super::authorities::{not_while_replacing, present};
use super::names::with_name;
use super::{ATTEMPTS, Registrar, RegistrarError, Settings, busy};
use crate::limits::MEMBERS;
use pontoon_identity::Role;
use pontoon_identity::authority::Handed;
use pontoon_state::records::{self, Member, Record as _, Wish};
use pontoon_state::{Precondition, Transaction, View, level};
use pontoon_types::internal::suggest;

/// What a server says that wants to join.
#[derive(Debug, Clone)]
pub struct ServerRequest {
    /// Its token.
    pub token: String,
    /// Makes a repeated request the same request.
    pub attempt: String,
    /// Where the other members will reach it.
    pub peer_address: String,
    /// Where clients will reach it.
    pub api_address: String,
    /// What it runs.
    pub version: String,
    /// What that understands: see [`pontoon_state::level`].
    pub level: u32,
}

/// Its place.
#[derive(Debug, Clone)]
pub struct ServerPlace {
    /// The cluster.
    pub cluster: String,
    /// Its id.
    pub member: u64,
    /// What clients and API servers trust.
    pub cluster_authority: Handed,
    /// What members trust.
    pub peer_authority: Handed,
    /// The members, itself included.
    pub members: Vec<(u64, Member)>,
    /// What it must be set to.
    pub settings: Settings,
}

impl Registrar {
    /// Adds a server: uses up the token and writes the member's record, in one transaction.
    ///
    /// # Errors
    /// See [`RegistrarError`].
    pub async fn join_server(
        &self,
        request: &ServerRequest,
    ) -> Result<ServerPlace, RegistrarError> {
        check_address("peer_address", &request.peer_address)?;
        check_address("api_address", &request.api_address)?;
        for _ in 0..ATTEMPTS {
            let view = self.view().await?;
            not_while_replacing(&view, "no server joins")?;
            let shown = self.check_token(&view, &request.token, Role::Server, &request.attempt)?;
            if let Some(used_by) = shown.used_by() {
                return self.same_place(&view, used_by);
            }
            self.check_outside_ranges(&request.api_address)?;
            let machine = &shown.record.node_name;
            // Admission comes first, so that a server which is refused removes nobody.
            let admitted = level::admit(&view, None, request.level)?;
            if self.dismiss_namesake(&view, machine).await? {
                continue;
            }
            let id = self.vacant(&view, &request.peer_address, None)?;
            let name = id.to_string();
            let member = Member {
                wish: Wish::Voter,
                peer_address: request.peer_address.clone(),
                api_address: request.api_address.clone(),
                version: request.version.clone(),
                level: request.level,
                since: self.world.now().to_string(),
            };
            let key = Member::key(&name);
            let mut transaction = Transaction::default()
                .require(Precondition::Absent(key.clone()))
                .put(key, member.encoded(&name));
            transaction.preconditions.extend(admitted);
            let transaction = with_name(transaction, &view, id, machine);
            let transaction = shown.consume(&format!("member/{id}"), &request.attempt, transaction);
            if self.commit(transaction).await?.is_some() {
                tracing::info!(
                    member = id,
                    address = request.peer_address,
                    "a server joins"
                );
                return self.place(&*self.view().await?, id);
            }
        }
        Err(busy())
    }

    /// Nodes take the addresses of the cluster's ranges for pods and services, and not for a server.
    fn check_outside_ranges(&self, address: &str) -> Result<(), RegistrarError> {
        let Ok(std::net::SocketAddr::V4(address)) = address.parse() else {
            return Ok(());
        };
        let settings = &self.settings;
        for (kind, range) in [
            ("service", &settings.service_cidr),
            ("pod", &settings.pod_cidr),
        ] {
            if range
                .parse::<ipnet::Ipv4Net>()
                .is_ok_and(|range| range.contains(address.ip()))
            {
                return Err(RegistrarError::Refused(format!(
                    "the cluster's {kind} range {range} overlaps this server's address {}, so no node could reach it: give it \
                     another address with --advertise",
                    address.ip()
                )));
            }
        }
        Ok(())
    }

    /// The answer that this attempt got before.
    fn same_place(&self, view: &View, used_by: &str) -> Result<ServerPlace, RegistrarError> {
        let id = used_by
            .strip_prefix("member/")
            .and_then(|id| id.parse().ok());
        let id = id.ok_or_else(|| {
            RegistrarError::Denied(format!("this join token was used by {used_by}"))
        })?;
        if records::is_removed(view, id) {
            return Err(RegistrarError::Denied(format!(
                "member {id}, which joined with this token, was removed: make another token with \
                 `pontoon cluster token create --role server`, and join with an empty data directory"
            )));
        }
        self.place(view, id)
    }

    pub(super) fn place(&self, view: &View, member: u64) -> Result<ServerPlace, RegistrarError> {
        not_while_replacing(view, "no server joins")?;
        let (cluster_authority, peer_authority) = self.authorities()?.hand_over();
        Ok(ServerPlace {
            cluster: self.cluster.clone(),
            member,
            cluster_authority,
            peer_authority,
            members: present(view).collect(),
            settings: self.settings.clone(),
        })
    }

    /// An id that nobody ever had, for a server at this address; `leaving` makes room for it.
    pub(super) fn vacant(
        &self,
        view: &View,
        peer_address: &str,
        leaving: Option<u64>,
    ) -> Result<u64, RegistrarError> {
        let members = records::members(view);
        let present: Vec<&(u64, Member)> = members
            .iter()
            .filter(|(id, member)| member.wish != Wish::Removed && Some(*id) != leaving)
            .collect();
        if present.len() >= MEMBERS {
            return Err(RegistrarError::Refused(format!(
                "the cluster has {MEMBERS} servers, and more would only make it slower: remove one first \
                 (`pontoon cluster remove ID`)"
            )));
        }
        let twin = present
            .iter()
            .find(|(_, member)| member.peer_address == peer_address);
        if let Some((id, _)) = twin {
            return Err(RegistrarError::Refused(format!(
                "member {id} has the peer address {peer_address}: if this server takes its place, remove it first \
                 (`{command}`), else give this one another with --peer-advertise",
                command = suggest!("pontoon cluster remove {}", id)
            )));
        }
        let recorded = members.iter().map(|(id, _)| *id);
        let in_raft = self.replica.members().into_iter().map(|member| member.id);
        Ok(recorded.chain(in_raft).max().unwrap_or(0) + 1)
    }
}

/// A place that others can dial.
pub(super) fn check_address(field: &str, address: &str) -> Result<(), RegistrarError> {
    let wrong = |why: &str| {
        Err(RegistrarError::Invalid(format!(
            "{field}: {address:?} {why}"
        )))
    };
    let Some((host, port)) = address.rsplit_once(':') else {
        return wrong("is not HOST:PORT");
    };
    if host.is_empty() || !port.parse::<u16>().is_ok_and(|port| port != 0) {
        return wrong("is not HOST:PORT");
    }
    let address = host.trim_start_matches('[').trim_end_matches(']');
    if address
        .parse::<std::net::IpAddr>()
        .is_ok_and(|address| address.is_unspecified())
    {
        return wrong(
            "is a wildcard address, which others cannot connect to: set --advertise and --peer-advertise",
        );
    }
    Ok(())
}
