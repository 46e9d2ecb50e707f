//! Two servers with copies of one disk, such as a VM and its clone (ADR 49).
//!
//! A server is refused only when another process answers as the same member of the same cluster.
//! Silence and the word of other members prove nothing, so no reboot or new address locks one out.

use crate::certificates::dial_as_administrator;
use crate::joining::Addresses;
use crate::limits::{CLONE_WATCH, MEET_LONG_PATIENCE, MEET_PATIENCE, MEET_PERIOD};
use crate::server_record::{self, ServerRecord};
use anyhow::{Context as _, anyhow, ensure};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use pontoon_identity::authority::generations::Generations;
use pontoon_wire::internal::pontoon::v1::recovery_client::RecoveryClient;
use pontoon_wire::internal::pontoon::v1::{MeetRequest, ServerAddress};
use pontoon_world::World;
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::path::Path;
use tokio::net::{UdpSocket, lookup_host};
use tokio::time::{Instant, sleep, timeout};

/// The last API address of each member, with this server's own.
const ADDRESSES: &str = "addresses.json";

/// Keeps a clone from taking over while the original restarts. It has the original's address.
const CLONED: &str = "cloned";

/// Looks for another process that is this member.
pub(crate) struct CloneCheck {
    place: ServerRecord,
    own: ServerAddress,
    /// As of the last run.
    known: BTreeMap<u64, String>,
    world: World,
    _lock: File,
}

impl CloneCheck {
    pub(crate) fn new(
        place: &ServerRecord,
        addresses: &Addresses,
        world: &World,
    ) -> anyhow::Result<Self> {
        let (member, Addresses { peer, api }) = (place.member, addresses.clone());
        Ok(Self {
            place: place.clone(),
            own: ServerAddress { member, peer, api },
            known: remembered(place),
            world: world.clone(),
            _lock: lock(place.directory())?,
        })
    }

    /// Call it before the store opens: a clone must not vote, or ask for a repair in the original's name.
    pub(crate) async fn at_start(&self) -> anyhow::Result<()> {
        if let Some(original) = server_record::read(self.place.directory(), CLONED)? {
            return Err(self.refuse(&original).await);
        }
        let patience = self.former().map_or(MEET_PATIENCE, |_| MEET_LONG_PATIENCE);
        let found = find(self.own.member, &self.known, |api| self.ask(api));
        match timeout(patience, found).await {
            Ok(Some(original)) => Err(self.refuse(&original).await),
            _ => Ok(()),
        }
    }

    /// Returns if the original was still starting at the first check.
    pub(crate) async fn after_start(&self) -> anyhow::Error {
        let end = Instant::now() + CLONE_WATCH;
        while let Some(former) = self.former()
            && Instant::now() < end
        {
            sleep(MEET_PERIOD).await;
            let answer = timeout(MEET_LONG_PATIENCE, self.ask(former.to_owned())).await;
            // The former address may still lead to this process.
            let is_original = |it: &ServerAddress| it.member == self.own.member && *it != self.own;
            if answer.unwrap_or_default().first().is_some_and(is_original) {
                return self.refuse(former).await;
            }
        }
        std::future::pending().await
    }

    /// The address of the last run, if it was another.
    fn former(&self) -> Option<&str> {
        let last = self.known.get(&self.own.member)?;
        (*last != self.own.api).then_some(last.as_str())
    }

    async fn ask(&self, api: String) -> Vec<ServerAddress> {
        // This process holds that port and does not answer yet. A clone may only advertise it.
        if api == self.own.api && is_local(&api).await {
            return Vec::new();
        }
        Box::pin(self.meet(&api, None)).await.unwrap_or_default()
    }

    /// The server of this cluster at `api`, and then the members that it reaches.
    async fn meet(&self, api: &str, caller: Option<ServerAddress>) -> Option<Vec<ServerAddress>> {
        // The start reports unreadable CAs itself.
        let pki = self.place.directory().join("pki");
        let authorities = Generations::open(&pki, &self.world).ok()?;
        let url = format!("https://{api}");
        let transport = dial_as_administrator(&url, &authorities, &self.world).ok()?;
        // Without a cluster id, no server takes the caller's address for the member's.
        let request = MeetRequest {
            caller,
            ..MeetRequest::default()
        };
        let mut client = RecoveryClient::new(transport.channel());
        let answer = client.meet(request).await.ok()?.into_inner();
        (answer.cluster_id == self.place.cluster).then_some(answer.servers)
    }

    async fn refuse(&self, original: &str) -> anyhow::Error {
        let directory = self.place.directory();
        if let Err(error) = server_record::write(directory, CLONED, original) {
            tracing::error!(%error, "the refusal of this clone cannot be saved");
        }
        // Each start repeats the report, so one may be lost.
        let report = Box::pin(self.meet(original, Some(self.own.clone())));
        let _ = timeout(MEET_LONG_PATIENCE, report).await;
        anyhow!(
            "another server at https://{original} answered as member {}, so one is a clone, and this one does not serve. If \
             this is the clone, join with an empty data directory and a new token. If this is the original, switch the other \
             machine off and remove {}",
            self.own.member,
            directory.join(CLONED).display()
        )
    }
}

/// A second process on the same directory must not mark it as a clone's. This creates no file, so it
/// works on a full disk.
fn lock(directory: &Path) -> anyhow::Result<File> {
    let shown = directory.display();
    let file = File::open(directory).with_context(|| format!("{shown} cannot be opened"))?;
    // Some file systems lock no directories. The store has its own lock.
    ensure!(
        !matches!(file.try_lock(), Err(TryLockError::WouldBlock)),
        "{shown} is already in use by another server: end that one, or choose another --data-dir"
    );
    Ok(file)
}

/// Stores the members' addresses for the next start.
pub(crate) fn remember(place: &ServerRecord, servers: impl Iterator<Item = ServerAddress>) {
    let servers = servers.filter(|it| !it.api.is_empty());
    let addresses = BTreeMap::from_iter(servers.map(|it| (it.member, it.api)));
    if addresses != remembered(place)
        && let Err(error) = server_record::write_json(place.directory(), ADDRESSES, &addresses)
    {
        tracing::warn!(%error, "the servers' addresses cannot be saved");
    }
}

/// A damaged file must not prevent the start that rewrites it.
fn remembered(place: &ServerRecord) -> BTreeMap<u64, String> {
    let read = server_record::read_json(place.directory(), ADDRESSES);
    read.ok().flatten().unwrap_or_default()
}

async fn is_local(address: &str) -> bool {
    match lookup_host(address)
        .await
        .ok()
        .and_then(|mut all| all.next())
    {
        Some(found) => UdpSocket::bind((found.ip(), 0)).await.is_ok(),
        None => false,
    }
}

/// Where `member` answers: at its last address, or where the first other member to answer has it.
async fn find<F>(
    member: u64,
    known: &BTreeMap<u64, String>,
    ask: impl Fn(String) -> F,
) -> Option<String>
where
    F: Future<Output = Vec<ServerAddress>>,
{
    let ask = &ask;
    let confirm = |api: String| async move {
        let servers = ask(api.clone()).await;
        (servers.first()?.member == member).then_some(api)
    };
    let last = async { confirm(known.get(&member)?.clone()).await };
    let reported = async {
        let others = known.iter().filter(|(id, _)| **id != member);
        let mut asked: FuturesUnordered<F> = others.map(|(_, api)| ask(api.clone())).collect();
        loop {
            let servers = asked.next().await?;
            if !servers.is_empty() {
                return confirm(servers.into_iter().find(|it| it.member == member)?.api).await;
            }
        }
    };
    tokio::select! {
        Some(api) = last => Some(api),
        Some(api) = reported => Some(api),
        else => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Member 1 was at `a`, and member 2 at `b`. Each answer begins with the server that gives it.
    async fn found(answers: &[&[(u64, &str)]]) -> Option<String> {
        let known = BTreeMap::from([(1, "a".to_owned()), (2, "b".to_owned())]);
        let ask = |api: String| {
            let answer = answers.iter().copied().find(|it| it[0].1 == api);
            let servers = answer.into_iter().flatten().map(|it| ServerAddress {
                member: it.0,
                peer: String::new(),
                api: it.1.to_owned(),
            });
            std::future::ready(Vec::from_iter(servers))
        };
        find(1, &known, ask).await
    }

    #[test]
    fn a_directory_admits_one_check_at_a_time() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let _first = lock(directory.path())?;
        assert!(lock(directory.path()).is_err());
        Ok(())
    }

    #[tokio::test]
    async fn only_an_answer_of_the_same_member_proves_a_clone() {
        assert_eq!(found(&[&[(1, "a")]]).await.as_deref(), Some("a"));
        let hint: &[(u64, &str)] = &[(2, "b"), (1, "c")];
        assert_eq!(found(&[hint, &[(1, "c")]]).await.as_deref(), Some("c"));
        assert_eq!(found(&[]).await, None, "all are off");
        assert_eq!(found(&[hint]).await, None, "its end is not noticed yet");
        assert_eq!(found(&[&[(2, "a"), (1, "a")]]).await, None, "swapped");
    }
}
