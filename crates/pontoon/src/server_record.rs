//! A server's place in a cluster, as it is kept on disk.
//!
//! Under `server/` of the data directory: `cluster-id`, `member-id`, `peers.json` (where the others
//! were last), `settings.json` (what every server must be set to alike), `pki/`, `joining` while
//! joining is under way, and `repairing` while a damaged log or state is being replaced.
//! `member-id` is written last: with it the server is a member, and joins or founds nothing any
//! more. A server whose id is there and whose log is not has lost its log.

use crate::config::Config;
use anyhow::{Context as _, anyhow, bail};
use pontoon_files::{Durability, PUBLIC};
use pontoon_world::World;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

pub(crate) use pontoon_archive::Settings;

/// What says that a join is under way.
pub(crate) const JOINING: &str = "joining";

/// What says that a repair is under way.
pub(crate) const REPAIRING: &str = "repairing";

/// The first member's id.
const FOUNDER: u64 = 1;

/// Where a restore works until it is done, beside `server`, which it then becomes.
const RESTORING: &str = "server.restoring";

/// Who this server is.
#[derive(Debug, Clone)]
pub(crate) struct ServerRecord {
    directory: PathBuf,
    /// The cluster's id.
    pub(crate) cluster: String,
    /// The member's id.
    pub(crate) member: u64,
    /// Whether the cluster is yet to be founded, by this server.
    pub(crate) founding: bool,
    /// The members that were known last, with their addresses.
    pub(crate) peers: BTreeMap<u64, String>,
}

/// What is on disk before anything is done.
#[derive(Debug)]
pub(crate) enum Found {
    /// A member's directory.
    Member(ServerRecord),
    /// One that began to join, with its attempt.
    Joining(String),
    /// Nothing yet.
    Nothing,
}

/// A repair that is under way: who this server was, and what makes all its attempts one. It holds
/// from before the cluster is first asked until the server is another member on disk; with it, what
/// is stored is not looked at any more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Repair {
    /// Makes a repeated request the same request.
    pub(crate) attempt: String,
    /// Whose log or state is damaged.
    pub(crate) member: u64,
    /// What is damaged.
    pub(crate) reason: String,
    /// What the damaged directory is kept under: the second of its finding.
    pub(crate) name: String,
}

/// Looks what the directory is.
pub(crate) fn look(directory: &Path) -> anyhow::Result<Found> {
    let (cluster, member) = (
        read(directory, "cluster-id")?,
        read(directory, "member-id")?,
    );
    let peers = peers(directory);
    let place = |cluster, member, founding| ServerRecord {
        peers,
        ..ServerRecord::new(directory, cluster, member, founding)
    };
    match (cluster, member) {
        (Some(cluster), Some(member)) => {
            let path = directory.join("member-id");
            let member = member
                .parse()
                .with_context(|| format!("{} holds no number: restore it", path.display()))?;
            Ok(Found::Member(place(cluster, member, false)))
        }
        (None, Some(_)) => bail!(
            "{} is missing, but member-id beside it is not: restore it from a backup",
            directory.join("cluster-id").display()
        ),
        (cluster, None) => match (read(directory, JOINING)?, cluster) {
            (Some(attempt), _) => Ok(Found::Joining(attempt)),
            // Founding was interrupted, or an earlier version wrote no member's id.
            (None, Some(cluster)) => Ok(Found::Member(place(cluster, FOUNDER, true))),
            (None, None) if restoring(directory).exists() => bail!(
                "a restore into this directory was interrupted: run `pontoon restore cluster` again, or remove {} to begin without",
                restoring(directory).display()
            ),
            (None, None) if crate::recovery::staged(directory).exists() => bail!(
                "a recovery in this directory was interrupted: `pontoon server` completes it, or remove {} to begin without",
                crate::recovery::staged(directory).display()
            ),
            (None, None) => Ok(Found::Nothing),
        },
    }
}

/// Where a restore of the server in `directory` works.
pub(crate) fn restoring(directory: &Path) -> PathBuf {
    directory.with_file_name(RESTORING)
}

/// Where the others were last. It is only ever a hint, which the log knows better: a server whose
/// hint is damaged starts without.
fn peers(directory: &Path) -> BTreeMap<u64, String> {
    let text = read(directory, "peers.json");
    let found = text.and_then(|text| {
        let text = text.unwrap_or_else(|| "{}".into());
        serde_json::from_str(&text).context("peers.json cannot be parsed")
    });
    found.unwrap_or_else(|error| {
        tracing::warn!(%error, "the addresses of the other servers are lost");
        BTreeMap::new()
    })
}

/// A new cluster's id, durable before it is used.
pub(crate) fn found(directory: &Path, world: &World) -> anyhow::Result<ServerRecord> {
    let cluster = world.entropy().uuid().to_string();
    write(directory, "cluster-id", &cluster)?;
    Ok(ServerRecord::new(directory, cluster, FOUNDER, true))
}

/// The place in the directory; a cluster is founded where there is nothing.
pub(crate) fn found_or_open(directory: &Path, world: &World) -> anyhow::Result<ServerRecord> {
    match look(directory)? {
        Found::Member(place) => Ok(place),
        Found::Nothing => found(directory, world),
        Found::Joining(_) => Err(anyhow!(
            "{} has begun to join a cluster: give --join and --token again, or remove it to begin anew",
            directory.display()
        )),
    }
}

/// Begins to join: what makes all attempts one.
pub(crate) fn begin(directory: &Path, world: &World) -> anyhow::Result<String> {
    let attempt = world.entropy().uuid().to_string();
    write(directory, JOINING, &attempt)?;
    Ok(attempt)
}

impl ServerRecord {
    fn new(directory: &Path, cluster: String, member: u64, founding: bool) -> Self {
        Self {
            directory: directory.to_owned(),
            cluster,
            member,
            founding,
            peers: BTreeMap::new(),
        }
    }

    /// The place of a restored cluster's first member: of another cluster than the one that was
    /// backed up, so that no server of that one takes it for its own. The cluster's id has `begin`,
    /// its first revision. It founds, and is to be
    /// [confirmed](ServerRecord::confirm) when the store is whole.
    pub(crate) fn restored(
        directory: &Path,
        member: u64,
        settings: &Settings,
        begin: u64,
        world: &World,
    ) -> anyhow::Result<Self> {
        let cluster = pontoon_identity::epoch::cluster_id(begin, world);
        let place = Self::new(directory, cluster, member, true);
        write_json(directory, "settings.json", settings)?;
        write(directory, "cluster-id", &place.cluster)?;
        Ok(place)
    }

    /// A place that was given to this server, which ends what the file `ends` says is under way.
    pub(crate) fn given(
        directory: &Path,
        cluster: &str,
        member: u64,
        peers: BTreeMap<u64, String>,
        settings: &Settings,
        ends: &str,
    ) -> anyhow::Result<Self> {
        let place = Self::new(directory, cluster.to_owned(), member, false);
        write_json(directory, "settings.json", settings)?;
        let place = place.remember(peers)?;
        write(directory, "cluster-id", cluster)?;
        place.confirm()?;
        remove(directory, ends)?;
        Ok(place)
    }

    /// The repair that is under way.
    pub(crate) fn repair(&self) -> anyhow::Result<Option<Repair>> {
        read_json(&self.directory, REPAIRING)
    }

    /// Begins a repair, for good: what is stored here is not believed again.
    pub(crate) fn begin_repair(&self, reason: &str, world: &World) -> anyhow::Result<Repair> {
        let repair = Repair {
            attempt: world.entropy().uuid().to_string(),
            member: self.member,
            reason: reason.to_owned(),
            name: world.now().as_second().to_string(),
        };
        write_json(&self.directory, REPAIRING, &repair)?;
        Ok(repair)
    }

    /// Who it is among the servers.
    pub(crate) fn identity(&self) -> pontoon_identity::Member {
        pontoon_identity::Member {
            cluster: self.cluster.clone(),
            id: self.member,
        }
    }

    /// Where everything of it lies.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Makes this server a member for good: its cluster exists.
    pub(crate) fn confirm(&self) -> anyhow::Result<()> {
        write(&self.directory, "member-id", &self.member.to_string())
    }

    /// Keeps where the others are, for a start without a log.
    pub(crate) fn remember(mut self, peers: BTreeMap<u64, String>) -> anyhow::Result<Self> {
        if self.peers != peers {
            write_json(&self.directory, "peers.json", &peers)?;
            self.peers = peers;
        }
        Ok(self)
    }

    /// The settings of its cluster; `None` before the first start.
    pub(crate) fn settings(&self) -> anyhow::Result<Option<Settings>> {
        read_json(&self.directory, "settings.json")
    }

    /// Has the server set as its cluster is: by the first start's settings.
    pub(crate) fn adopt_settings(&self, config: &mut Config) -> anyhow::Result<()> {
        let Some(kept) = self.settings()? else {
            let settings = Settings {
                service_cidr: config.service_cidr.clone(),
                pod_cidr: config.pod_cidr.clone(),
                cluster_domain: config.cluster_domain.clone(),
            };
            return write_json(&self.directory, "settings.json", &settings);
        };
        config.adopt(&kept.service_cidr, &kept.pod_cidr, &kept.cluster_domain)?;
        Ok(())
    }
}

pub(crate) fn read_json<T: DeserializeOwned>(
    directory: &Path,
    name: &str,
) -> anyhow::Result<Option<T>> {
    let parsed = read(directory, name)?.map(|text| serde_json::from_str(&text));
    let damaged = || format!("{} is damaged", directory.join(name).display());
    parsed.transpose().with_context(damaged)
}

pub(crate) fn write_json(
    directory: &Path,
    name: &str,
    value: &impl Serialize,
) -> anyhow::Result<()> {
    write(directory, name, &serde_json::to_string(value)?)
}

/// A small file, without the white space around its content; `None` when there is none.
pub(crate) fn read(directory: &Path, name: &str) -> anyhow::Result<Option<String>> {
    let path = directory.join(name);
    match fs::read_to_string(&path) {
        Ok(text) if text.trim().is_empty() => Err(anyhow!(
            "{} is empty: restore it from a backup, or remove the data directory to begin anew",
            path.display()
        )),
        Ok(text) => Ok(Some(text.trim().to_owned())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("{} cannot be read", path.display())),
    }
}

/// Replaces a small file: after a crash the old or the new content is there, whole.
pub(crate) fn write(directory: &Path, name: &str, content: &str) -> anyhow::Result<()> {
    let path = directory.join(name);
    let write = || {
        make_durably(directory)?;
        pontoon_files::replace(&path, content.as_bytes(), PUBLIC, Durability::Synced)
    };
    write().with_context(|| format!("{} cannot be written", path.display()))
}

/// Removes a small file durably.
pub(crate) fn remove(directory: &Path, name: &str) -> anyhow::Result<()> {
    let path = directory.join(name);
    let removed = fs::remove_file(&path).and_then(|()| File::open(directory)?.sync_all());
    removed.with_context(|| format!("{} cannot be removed", path.display()))
}

/// Makes a directory, and has its name and those above it survive a power cut: a server whose
/// directory is gone founds another cluster.
///
/// The names are synced whether or not they are made here, as whoever made them may have been ended
/// before. What lies on another file system or may not be read was there before Pontoon.
fn make_durably(directory: &Path) -> std::io::Result<()> {
    fs::create_dir_all(directory)?;
    let directory = directory.canonicalize()?;
    let device = directory.metadata()?.dev();
    for above in directory.ancestors().skip(1) {
        if above.metadata()?.dev() != device {
            break;
        }
        match File::open(above) {
            Ok(above) => above.sync_all()?,
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => break,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn member(found: Found) -> ServerRecord {
        match found {
            Found::Member(place) => place,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_founder_is_a_member_once_its_cluster_exists() {
        let (root, world) = (tempfile::tempdir().unwrap(), World::real());
        let directory = root.path().join("server");
        assert!(matches!(look(&directory).unwrap(), Found::Nothing));
        let place = found_or_open(&directory, &world).unwrap();
        assert!(place.founding);
        let again = member(look(&directory).unwrap());
        assert!(
            again.founding && again.cluster == place.cluster,
            "a crash before the cluster existed"
        );
        place.confirm().unwrap();
        let opened = found_or_open(&directory, &world).unwrap();
        assert_eq!(
            (opened.founding, opened.member, opened.cluster),
            (false, 1, place.cluster)
        );
    }

    #[test]
    fn who_began_to_join_founds_nothing_and_goes_on_with_the_same_attempt() {
        let (root, world) = (tempfile::tempdir().unwrap(), World::real());
        let attempt = begin(root.path(), &world).unwrap();
        assert!(matches!(look(root.path()).unwrap(), Found::Joining(kept) if kept == attempt));
        let error = found_or_open(root.path(), &world).unwrap_err().to_string();
        assert!(error.contains("--join"), "{error}");
        let settings = Settings {
            service_cidr: "10.1.0.0/16".into(),
            pod_cidr: "10.2.0.0/16".into(),
            cluster_domain: "c.local".into(),
        };
        let peers = BTreeMap::from([(1, "10.0.0.1:6444".to_owned())]);
        ServerRecord::given(root.path(), "c", 3, peers.clone(), &settings, JOINING).unwrap();
        let place = member(look(root.path()).unwrap());
        assert_eq!(
            (place.cluster.as_str(), place.member, place.founding),
            ("c", 3, false)
        );
        assert_eq!(place.peers, peers);
    }

    #[test]
    fn a_repair_holds_until_the_server_is_another_member() {
        let (root, world) = (tempfile::tempdir().unwrap(), World::real());
        found(root.path(), &world).unwrap().confirm().unwrap();
        let place = member(look(root.path()).unwrap());
        assert_eq!(place.repair().unwrap(), None);
        let repair = place.begin_repair("a bit is wrong", &world).unwrap();
        assert_eq!(place.repair().unwrap(), Some(repair));
        let settings = Settings {
            service_cidr: "10.1.0.0/16".into(),
            pod_cidr: "10.2.0.0/16".into(),
            cluster_domain: "c.local".into(),
        };
        let peers = BTreeMap::from([(2, "10.0.0.2:6444".to_owned())]);
        ServerRecord::given(root.path(), &place.cluster, 4, peers, &settings, REPAIRING).unwrap();
        let place = member(look(root.path()).unwrap());
        assert_eq!((place.member, place.repair().unwrap()), (4, None));
    }

    #[test]
    fn a_hint_where_the_others_are_that_is_damaged_is_done_without() {
        let (root, world) = (tempfile::tempdir().unwrap(), World::real());
        found(root.path(), &world).unwrap().confirm().unwrap();
        fs::write(root.path().join("peers.json"), [0xff, b'{']).unwrap();
        assert!(member(look(root.path()).unwrap()).peers.is_empty());
    }
}
