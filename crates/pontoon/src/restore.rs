//! `pontoon restore cluster`: a cluster of one, made of a backup.
//!
//! The archive is read to its end before anything is written. Then the store is made by proposals,
//! as any store is, in a directory that no server takes for its own, and gets its name when it is
//! whole: after a crash there is a restored server or none.

pub(crate) mod original;
mod target;
#[cfg(test)]
mod tests;
mod trial;

use crate::limits::RESTORE_LEAD;
use crate::server_record::{self, ServerRecord, Settings};
use crate::{local_backups, lock, sealing, wiring};
use anyhow::{Context as _, anyhow, bail};
use clap::{Arg, ArgAction, ArgMatches, Command as Clap, value_parser};
use ipnet::Ipv4Net;
use jiff::Timestamp;
use original::Original;
use pontoon_api::Revision;
use pontoon_archive::{Header, Reader, Summary, seal};
use pontoon_consensus::{Consensus, Tuning};
use pontoon_diagnosis::internal::Check;
use pontoon_identity::authority::Handed;
use pontoon_identity::authority::generations::Generations;
use pontoon_identity::{KeySource, Wrapping};
use pontoon_objects::internal::replication::distrust;
use pontoon_objects::internal::restored::batches;
use pontoon_objects::internal::trial::Trial;
use pontoon_objects::volumes::keep_for_good;
use pontoon_state::level::LEVEL;
use pontoon_state::records::{Member, Wish};
use pontoon_state::{
    Command, Key, Origin, Replica, Restoring, Transaction, View, epoch, invariant,
};
use pontoon_types::internal::suggest;
use pontoon_world::World;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{BufReader, Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use target::{Fetched, Source, TargetArgs};

/// Keeps two restores into one directory apart.
pub(crate) const LOCK: &str = "restore.lock";

/// What is restored, and where to.
#[derive(Debug)]
pub(crate) struct Options {
    from: PathBuf,
    data_dir: PathBuf,
    passphrase_file: Option<PathBuf>,
    target: TargetArgs,
    /// Set when `from` is a target and has been read.
    fetched: Option<Arc<Fetched>>,
    /// Of the server's own keyring.
    wrapping: Wrapping,
    purpose: Purpose,
}

/// What the restored cluster is to the one that was backed up.
#[derive(Debug, Clone)]
enum Purpose {
    /// A copy beside it, and what its pods may reach.
    Trial {
        egress: Vec<Ipv4Net>,
        host_paths: bool,
    },
    /// Its successor, even if it still runs.
    Replace,
    /// Its successor, unless it still runs at the first start.
    ReplaceIfLost,
}

/// What can be typed.
pub(crate) fn command() -> Clap {
    let switch = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    let trial = switch("trial")
        .help("Make a copy that can run beside the original: it has its own cluster CA and nodes, and does nothing outside itself");
    let egress = Arg::new("trial-egress")
        .long("trial-egress")
        .value_name("CIDR")
        .value_parser(value_parser!(Ipv4Net))
        .value_delimiter(',')
        .action(ArgAction::Append)
        .requires("trial")
        .conflicts_with("replace")
        .help("IPv4 networks outside the trial that its pods may connect to");
    let host_paths = switch("trial-host-paths")
        .requires("trial")
        .conflicts_with("replace")
        .help("Let the trial's pods write to host paths. Its machines must not have or mount the original's data");
    let replace = switch("replace")
        .conflicts_with("trial")
        .help("Supersede the original even if its servers still run");
    TargetArgs::add_to(command_for_files().args([trial, egress, host_paths, replace]))
}

fn command_for_files() -> Clap {
    let path = |name: &'static str, value: &'static str, help: &'static str| {
        Arg::new(name)
            .long(name)
            .value_name(value)
            .value_parser(value_parser!(PathBuf))
            .help(help)
    };
    Clap::new("restore")
        .about("Create a server from a backup, when all are lost. Clients and nodes keep their certificates")
        .long_about(
            "Makes an empty data directory the first server of a cluster of one, with everything that a backup holds. Start it with \
             `pontoon cluster init`, or without systemd with `pontoon server --data-dir DIR`, and join further servers with tokens. Nodes that connect to it refuse the \
             servers of the old cluster from then on. If the old cluster still runs at that first start, the new one \
             becomes a trial, as with --trial.",
        )
        .arg(path("from", "FILE", "The backup: a file of `pontoon backup save`, or one in backups/ of a server's data directory").required(true))
        .arg(path("data-dir", "DIR", "The data directory of the new server. It must be empty or not exist").required(true))
        .arg(path("passphrase-file", "FILE", "The file with the passphrase of an encrypted backup"))
        .arg(path("encryption-key-file", "FILE", "A file with the key that encrypts the keyring, as for `pontoon server`"))
        .arg(
            Arg::new("encryption-key-command")
                .long("encryption-key-command")
                .value_name("COMMAND")
                .conflicts_with("encryption-key-file")
                .help("A command that prints this key"),
        )
}

impl Options {
    pub(crate) fn read(given: &ArgMatches) -> Self {
        let path = |name: &str| given.get_one::<PathBuf>(name).cloned();
        let egress = given
            .get_many::<Ipv4Net>("trial-egress")
            .into_iter()
            .flatten();
        Self {
            purpose: match (given.get_flag("trial"), given.get_flag("replace")) {
                (true, _) => Purpose::Trial {
                    egress: egress.map(Ipv4Net::trunc).collect(),
                    host_paths: given.get_flag("trial-host-paths"),
                },
                (false, true) => Purpose::Replace,
                (false, false) => Purpose::ReplaceIfLost,
            },
            from: path("from").unwrap_or_default(),
            data_dir: path("data-dir").unwrap_or_default(),
            passphrase_file: path("passphrase-file"),
            target: TargetArgs::read(given),
            fetched: None,
            wrapping: Wrapping {
                key: path("encryption-key-file")
                    .map(KeySource::File)
                    .or_else(|| {
                        let command = given.get_one::<String>("encryption-key-command");
                        command.cloned().map(KeySource::Command)
                    }),
                old_key: None,
            },
        }
    }

    fn passphrase(&self) -> anyhow::Result<Option<Vec<u8>>> {
        if self.fetched.is_some() {
            return Ok(None);
        }
        let Some(path) = &self.passphrase_file else {
            return local_backups::passphrase_of(&self.from, &self.wrapping);
        };
        let content =
            fs::read(path).with_context(|| format!("{} cannot be read", path.display()))?;
        let passphrase = seal::passphrase(&content)
            .ok_or_else(|| anyhow!("{} is empty: write the passphrase into it", path.display()))?;
        Ok(Some(passphrase.to_vec()))
    }

    fn archive(&self, passphrase: Option<&[u8]>) -> anyhow::Result<Reader<impl Read + use<>>> {
        let unreadable = || format!("{} cannot be read", self.from.display());
        let file: Box<dyn Read> = match &self.fetched {
            Some(fetched) => Box::new(Cursor::new(fetched.recovery.archive())),
            None => Box::new(File::open(&self.from).with_context(unreadable)?),
        };
        Reader::open(BufReader::new(file), passphrase)
            .with_context(|| self.from.display().to_string())
    }
}

/// Restores, and says what to do next.
pub(crate) fn run(mut options: Options) -> anyhow::Result<()> {
    match (options.target).fetch(&options.from, options.passphrase_file.as_deref())? {
        Source::File => {}
        Source::Target(fetched) => options.fetched = Some(fetched.into()),
        Source::Shown => return Ok(()),
    }
    let runtime = wiring::runtime()?;
    let restored = runtime.block_on(Box::pin(restore(&options, &World::real())))?;
    let Summary {
        header, objects, ..
    } = &restored.summary;
    let mut report = format!(
        "Restored cluster {} as of revision {} ({}): {objects} objects.\n\
         It is cluster {} from now on, and {} its member {}; its history begins at revision {}.\n\
         Start it with `{command}`; further servers join it with tokens: `pontoon cluster token create --role server`.",
        header.cluster,
        header.revision,
        header.time,
        restored.cluster,
        options.data_dir.display(),
        restored.member,
        restored.begin,
        // It also has the server start at boot.
        command = match options.data_dir == Path::new("/var/lib/pontoon") {
            true => suggest!("pontoon cluster init"),
            false => suggest!("pontoon server --data-dir {}", options.data_dir.display()),
        }
    );
    for line in runtime.block_on(Box::pin(remarks(&options, restored.contents))) {
        report.push('\n');
        report.push_str(&line);
    }
    // The restore is done, also if nobody reads this.
    let _ = std::io::Write::write_all(&mut std::io::stdout(), (report + "\n").as_bytes());
    Ok(())
}

/// What is left to do, and what is not as the user may expect.
async fn remarks(options: &Options, contents: Contents) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(trial) = contents.trial {
        lines.push(Check::trial_restore(trial.original).to_string());
        let volumes = match options.fetched {
            Some(_) => "They get the volumes from the target; `pontoon restore` waits for that.",
            None => "A file holds no volumes.",
        };
        lines.push(format!(
            "Use the new server's admin.kubeconfig, and join spare machines as nodes. {volumes}"
        ));
    } else {
        lines.extend(options.fetched.as_ref().map(|it| it.advice()));
    }
    lines.extend(contents.warnings.iter().map(|it| format!("Warning: {it}")));
    // The first start asks again, and reports errors.
    let directory = options.data_dir.join("server");
    if let Ok(Some(original)) = Original::read(&directory)
        && let Ok(Some(address)) = original.find(&directory, &World::real()).await
    {
        lines.push(format!(
            "Warning: the original cluster still runs at https://{address}. To replace it, stop its servers before you start \
             this one. Otherwise this cluster becomes a trial for good, as with --trial."
        ));
    }
    lines
}

/// What the user must know of a restored store.
#[derive(Debug)]
struct Contents {
    /// Also set when the backup was that of a trial.
    trial: Option<Trial>,
    /// About the copies of PVCs.
    warnings: Vec<String>,
}

/// What a restore came to.
#[derive(Debug)]
struct Restored {
    summary: Summary,
    cluster: String,
    member: u64,
    begin: Revision,
    contents: Contents,
}

async fn restore(options: &Options, world: &World) -> anyhow::Result<Restored> {
    let passphrase = options.passphrase()?;
    let passphrase = passphrase.as_deref();
    options.wrapping.check()?;
    let named = || options.from.display().to_string();
    let summary = options.archive(passphrase)?.check().with_context(named)?;
    let mut plan = Plan::of(&summary.header, world.now()).with_context(named)?;
    plan.fetched.clone_from(&options.fetched);
    plan.purpose.clone_from(&options.purpose);
    let data_dir = make_vacant(&options.data_dir)?;
    let _turn = lock::take(&data_dir, LOCK)?;
    // Looked at again: another restore may have been at it until now.
    check_vacant(&data_dir)?;
    let directory = data_dir.join("server");
    let staged = server_record::restoring(&directory);
    if staged.exists() {
        fs::remove_dir_all(&staged).with_context(|| {
            format!(
                "{}, which an earlier restore left, cannot be removed",
                staged.display()
            )
        })?;
    }
    let archive = options.archive(passphrase)?;
    if *archive.header() != summary.header {
        bail!("{} was replaced while it was read", named());
    }
    let made = match Box::pin(make(&staged, &plan, archive, &options.wrapping, world)).await {
        Ok(made) => fs::rename(&staged, &directory)
            .map(|()| made)
            .with_context(|| format!("{} cannot be renamed", staged.display())),
        Err(error) => {
            // What stays is no server, and the next restore removes it.
            let _ = fs::remove_dir_all(&staged);
            Err(error)
        }
    };
    let _ = fs::remove_file(data_dir.join(LOCK));
    let (place, contents) = made?;
    File::open(&data_dir)
        .and_then(|data_dir| data_dir.sync_all())
        .with_context(|| format!("{} cannot be synced", data_dir.display()))?;
    Ok(Restored {
        summary,
        cluster: place.cluster,
        member: place.member,
        begin: plan.begin,
        contents,
    })
}

/// Makes a server of an archive in `staged`, for a recovery.
pub(crate) async fn stage(
    staged: &Path,
    archive: Reader<BufReader<File>>,
    wrapping: &Wrapping,
    world: &World,
) -> anyhow::Result<ServerRecord> {
    let plan = Plan::of(archive.header(), world.now())?;
    let (place, _) = Box::pin(make(staged, &plan, archive, wrapping, world)).await?;
    Ok(place)
}

/// Makes the server in a directory that is none yet. It is whole, and durable, when this returns.
async fn make(
    staged: &Path,
    plan: &Plan,
    mut archive: Reader<impl Read>,
    wrapping: &Wrapping,
    world: &World,
) -> anyhow::Result<(ServerRecord, Contents)> {
    let place = ServerRecord::restored(staged, plan.member(), &plan.settings, plan.begin.0, world)?;
    let consensus = Box::pin(open_store(&place, wrapping, world)).await?;
    let filled = Box::pin(fill(staged, &consensus, plan, &mut archive, world)).await;
    consensus.shutdown().await;
    let contents = filled?;
    place.confirm()?;
    Ok((place, contents))
}

/// What a header says to do.
struct Plan {
    origin: Origin,
    settings: Settings,
    begin: Revision,
    since: String,
    purpose: Purpose,
    fetched: Option<Arc<Fetched>>,
}

impl Plan {
    fn of(header: &Header, now: Timestamp) -> anyhow::Result<Self> {
        let made: Timestamp = header
            .time
            .parse()
            .with_context(|| format!("the backup's time {:?} is not a valid time", header.time))?;
        let revision = Revision(header.revision);
        let begin = epoch::next(revision, made.as_second(), now.as_second())
            .ok_or_else(|| anyhow!("no revisions are left after {revision}"))?;
        Ok(Self {
            origin: Origin {
                revision,
                digest: header.digest.parse()?,
                last_member: header.last_member,
            },
            settings: header.settings.clone(),
            begin,
            since: now.to_string(),
            purpose: Purpose::Replace,
            fetched: None,
        })
    }

    fn member(&self) -> u64 {
        Restoring::new(self.origin).member()
    }

    /// The record of the first member. Where it is reached it says itself when it starts.
    fn first(&self) -> Member {
        Member {
            wish: Wish::Voter,
            peer_address: String::new(),
            api_address: String::new(),
            version: crate::VERSION.to_owned(),
            level: LEVEL,
            since: self.since.clone(),
        }
    }
}

/// Makes the directory, if there is nothing in it that a restore could harm; gives its absolute
/// path.
fn make_vacant(path: &Path) -> anyhow::Result<PathBuf> {
    if path.exists() {
        check_vacant(path)?;
    }
    wiring::make_data_dir(path)
}

fn check_vacant(path: &Path) -> anyhow::Result<()> {
    let unreadable = || format!("data directory {} cannot be read", path.display());
    let staged = server_record::restoring(&path.join("server"));
    // A file system of its own begins with this one.
    let ours = [
        Some(OsStr::new("lost+found")),
        Some(OsStr::new(LOCK)),
        Some(OsStr::new(local_backups::DIRECTORY)),
        staged.file_name(),
    ];
    for entry in fs::read_dir(path).with_context(unreadable)? {
        let name = entry.with_context(unreadable)?.file_name();
        if !ours.contains(&Some(name.as_os_str())) {
            bail!(
                "data directory {} is not empty: there is {} in it. A restore creates a new server: give it an empty directory",
                path.display(),
                name.display()
            );
        }
    }
    Ok(())
}

fn install_authorities(
    directory: &Path,
    authorities: &pontoon_archive::Authorities,
) -> anyhow::Result<()> {
    let handed = |authority: &pontoon_archive::Authority| Handed {
        certificate: authority.certificate.clone(),
        key: authority.key.clone(),
    };
    Generations::install(
        &directory.join("pki"),
        &handed(&authorities.cluster),
        &handed(&authorities.peers),
    )
    .context("the certificate authorities cannot be installed")
}

/// Opens or founds the store of a cluster of one, and waits until it takes writes.
async fn open_store(
    place: &ServerRecord,
    wrapping: &Wrapping,
    world: &World,
) -> anyhow::Result<Arc<Consensus>> {
    let vault = sealing::open(place.directory(), place, wrapping)?;
    let consensus = Consensus::open(pontoon_consensus::Config {
        node: place.member,
        cluster: place.cluster.clone(),
        data_dir: place.directory().to_owned(),
        founders: place
            .founding
            .then(|| BTreeMap::from([(place.member, String::new())])),
        tls: None,
        tuning: Tuning::standard(),
        world: world.clone(),
        vault,
    })
    .await
    .context("the store cannot be made")?;
    let leads = async {
        let mut known = consensus.leadership();
        while !known.ready {
            known = consensus.leadership_changed(known).await;
        }
    };
    if tokio::time::timeout(RESTORE_LEAD, leads).await.is_err() {
        consensus.shutdown().await;
        bail!("the store does not come up");
    }
    Ok(consensus)
}

/// Gives the server in `directory` its objects and its authorities.
async fn fill(
    directory: &Path,
    consensus: &Arc<Consensus>,
    plan: &Plan,
    archive: &mut Reader<impl Read>,
    world: &World,
) -> anyhow::Result<Contents> {
    let warnings = Box::pin(put_all(consensus, plan, archive)).await?;
    let original = archive.header().cluster.clone();
    match plan.purpose.clone() {
        Purpose::Trial { egress, host_paths } => {
            let record = Trial {
                original,
                egress,
                host_paths,
            };
            trial::make(directory, consensus, &record, world).await?;
        }
        Purpose::Replace => install_authorities(directory, archive.authorities())?,
        Purpose::ReplaceIfLost => {
            install_authorities(directory, archive.authorities())?;
            Original::of(&original, &*consensus.read().await?).write(directory)?;
        }
    }
    let view = consensus.read().await?;
    sound(&view)?;
    let trial = Trial::of(&view);
    Ok(Contents { trial, warnings })
}

/// Gives the warnings about the copies of PVCs.
async fn put_all(
    consensus: &Arc<Consensus>,
    plan: &Plan,
    archive: &mut Reader<impl Read>,
) -> anyhow::Result<Vec<String>> {
    let begun = consensus.submit(Command::Begin(plan.begin)).await?;
    begun.committed()?;
    let mut restoring = Restoring::new(plan.origin);
    while let Some(object) = archive.next_object()? {
        let key = Key::new(&object.resource, &object.namespace, &object.name);
        if let Some(full) = restoring.add(key, Revision(object.revision), object.json)? {
            commit(consensus, full).await?;
        }
    }
    commit(consensus, restoring.finish(&plan.first())?).await?;
    let kept: Vec<Transaction> = keep_for_good(&*consensus.read().await?).collect();
    let distrusted = batches(distrust(&*consensus.read().await?));
    for transaction in kept.into_iter().chain(distrusted) {
        commit(consensus, transaction).await?;
    }
    let mut warnings = Vec::new();
    if let Some(fetched) = &plan.fetched {
        for transaction in fetched.recovery.corrections() {
            commit(consensus, transaction).await?;
        }
        warnings = fetched.recovery.warnings(&*consensus.read().await?);
        let transactions = fetched.transactions(&*consensus.read().await?);
        for transaction in transactions {
            commit(consensus, transaction).await?;
        }
    }
    Ok(warnings)
}

async fn commit(consensus: &Arc<Consensus>, transaction: Transaction) -> anyhow::Result<()> {
    consensus.propose(transaction).await?.committed()?;
    Ok(())
}

fn sound(view: &View) -> anyhow::Result<()> {
    match invariant::violations(view).first() {
        None => Ok(()),
        Some(violation) => bail!("the restored store is not sound: {violation}"),
    }
}
