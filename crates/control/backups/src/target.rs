//! Naming a target, and forgetting it.

use crate::catalog::{self, Catalog, OBJECTS};
use crate::context::{Context, blocking};
use crate::error::conflict;
use crate::limits::{EVERY_RANGE_SECONDS, EVERY_SECONDS, KEPT_BACKUPS, RECORDS_PER_WRITE};
use crate::records::{self, Backup, Job, ONLY, Series, Setting, Stage, State};
use crate::retention::Retention;
use crate::{Error, service, status};
use pontoon_objects::Draft;
use pontoon_repository::internal::{AddressStyle, Patience, locate, patient, suits_older_servers};
use pontoon_repository::{FileKind, Progress, Repository, S3Access, StoreError, Target};
use pontoon_state::records::Record as _;
use pontoon_state::{View, Write, level};
use pontoon_wire::internal::pontoon::v1 as wire;
use std::collections::BTreeSet;

/// The level from which on all servers know virtual-hosted buckets and their own credentials.
const S3_SETTINGS_LEVEL: u32 = level::REPLICATED_VOLUMES;

pub(crate) fn parse(location: &str, s3: Option<wire::S3Credentials>) -> Result<Target, Error> {
    let s3 = s3.unwrap_or_default();
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    let mut access = S3Access::default();
    access.endpoint = given(s3.endpoint);
    access.region = given(s3.region);
    access.access_key_id = s3.access_key_id;
    access.secret_access_key = s3.secret_access_key;
    access.session_token = given(s3.session_token);
    access.ca_pem = given(s3.ca_pem);
    access.from_server_environment = s3.from_server_environment;
    access.address_style = match s3.address_style.as_str() {
        "" => None,
        "path" => Some(AddressStyle::Path),
        "virtual" => Some(AddressStyle::Virtual),
        _ => {
            return Err(Error::Refused(
                "an address style is `path` or `virtual`".into(),
            ));
        }
    };
    Ok(Target::parse(location, access)?)
}

/// The target of a cluster's restore. With `on_wait` it waits while it fails. It blocks.
pub(crate) fn for_recovery(
    location: &str,
    s3: Option<wire::S3Credentials>,
    on_wait: Option<fn(&StoreError)>,
) -> Result<Target, Error> {
    let mut target = parse(location, s3)?;
    if !target.is_s3() {
        // A directory without backups is more likely a mistake than an outage.
        target.store(OBJECTS)?.list(FileKind::Config)?;
    }
    if let Some(on_wait) = on_wait {
        let progress = Progress::default();
        target = patient(&target, Patience { progress, on_wait });
    }
    Ok(locate(&target)?)
}

/// The target that a request names, as its server wants to be addressed.
async fn named(asked: &wire::SetBackupTargetRequest) -> Result<Option<Target>, Error> {
    if asked.location.is_empty() {
        return Ok(None);
    }
    let target = parse(&asked.location, asked.s3.clone())?;
    let located = blocking(move |_| {
        locate(&target)
            .map_err(|why| Error::Refused(format!("the server cannot use {target}: {why}")))
    });
    located.await.map(Some)
}

fn check_level(cluster: u32, named: Option<&Target>) -> Result<(), Error> {
    let unknown = if cluster < level::BACKUPS {
        "backup targets"
    } else if cluster < S3_SETTINGS_LEVEL && !named.is_none_or(suits_older_servers) {
        "virtual-hosted buckets or --from-server-environment"
    } else {
        return Ok(());
    };
    Err(Error::Refused(format!(
        "a server of this cluster does not know {unknown}: upgrade all servers first"
    )))
}

/// The setting that a request asks for, and whether it is about the present target. The keys and
/// the owner are still to be filled in.
fn wished(
    asked: &wire::SetBackupTargetRequest,
    named: Option<Target>,
    present: Option<&Setting>,
) -> Result<(Setting, bool), Error> {
    let Some(target) = named.or_else(|| present.map(|it| it.target.clone())) else {
        return Err(Error::Refused(
            "name the target: a directory or s3://BUCKET".into(),
        ));
    };
    let place = target.restic_location(OBJECTS);
    let same = present.filter(|it| it.target.restic_location(OBJECTS) == place);
    let passphrase = match same {
        _ if !asked.passphrase.is_empty() => &asked.passphrase,
        Some(same) => &same.passphrase,
        None => &asked.proposed_passphrase,
    };
    if passphrase.is_empty() {
        return Err(Error::Refused("a new target needs a passphrase".into()));
    }
    let every_seconds = match asked.every_seconds {
        0 => present.map_or(EVERY_SECONDS, |it| it.every_seconds),
        seconds if EVERY_RANGE_SECONDS.contains(&seconds) => seconds,
        _ => {
            return Err(Error::Refused(
                "--every must be from a minute to a year".into(),
            ));
        }
    };
    let (keep, known) = (
        asked.keep.unwrap_or_default(),
        present.map_or(Retention::STANDARD, |it| it.keep),
    );
    let keep = Retention {
        last: keep.last.unwrap_or(known.last),
        daily: keep.daily.unwrap_or(known.daily),
        weekly: keep.weekly.unwrap_or(known.weekly),
        monthly: keep.monthly.unwrap_or(known.monthly),
    };
    let counts = [keep.last, keep.daily, keep.weekly, keep.monthly];
    if keep.last == 0 || counts.map(u64::from).iter().sum::<u64>() > KEPT_BACKUPS {
        return Err(Error::Refused(format!(
            "keep at least the last backup, and at most {KEPT_BACKUPS} in all"
        )));
    }
    let setting = Setting {
        target,
        passphrase: passphrase.clone(),
        master_key: String::new(),
        every_seconds,
        keep,
        cluster: String::new(),
        epoch: 0,
        since: 0,
        is_importing: false,
    };
    Ok((setting, same.is_some()))
}

pub(crate) async fn set(
    context: &Context,
    asked: wire::SetBackupTargetRequest,
) -> Result<wire::SetBackupTargetResponse, Error> {
    let named = named(&asked).await?;
    let view = context.replica.read().await?;
    crate::recovery::refuse_in_trial(&view)?;
    check_level(level::of(&view), named.as_ref())?;
    let present = records::get::<Setting>(&view, ONLY);
    let (mut setting, is_same) = wished(&asked, named, present.as_ref())?;
    if !is_same {
        check_no_restores(&view)?;
    }
    drop(view);
    let mut warnings = Vec::new();
    if !asked.location.is_empty() || asked.take_over {
        warnings = Box::pin(service::probe(context, &setting.target)).await?;
    }
    let uses_proposed_passphrase = !is_same && asked.passphrase.is_empty();
    (setting.cluster, setting.since) = (context.cluster.clone(), context.now());
    let (same, take_over) = (present.clone().filter(|_| is_same), asked.take_over);
    let (setting, catalog) =
        blocking(move |_| claim_target(setting, same, take_over, uses_proposed_passphrase)).await?;
    match catalog {
        None => swap(context, present.as_ref(), Some(&setting)).await?,
        Some(catalog) => {
            let importing = Setting {
                is_importing: true,
                ..setting.clone()
            };
            swap(context, present.as_ref(), Some(&importing)).await?;
            replace_records(context, Some(&importing), catalog.puts()).await?;
            swap(context, Some(&importing), Some(&setting)).await?;
        }
    }
    tracing::info!(location = %setting.target, "the backup target is set");
    Ok(wire::SetBackupTargetResponse {
        target: Some(status::info(&setting)),
        uses_proposed_passphrase,
        warnings,
    })
}

/// Opens the target and settles who owns it. Gives a catalog unless the present records describe it.
fn claim_target(
    mut setting: Setting,
    same: Option<Setting>,
    take_over: bool,
    is_proposed: bool,
) -> Result<(Setting, Option<Catalog>), Error> {
    let (store, location) = (setting.target.store(OBJECTS)?, setting.target.location());
    let repository = match Repository::open_or_create(store, &setting.passphrase) {
        Err(pontoon_repository::Error::WrongPassphrase(_)) => {
            return Err(Error::Refused(match is_proposed {
                true => format!(
                    "{location} has backups already: give their passphrase with --passphrase-file"
                ),
                false => format!("the backups in {location} have another passphrase"),
            }));
        }
        opened => opened?,
    };
    setting.master_key = catalog::master_key(&repository);
    let snapshots = catalog::snapshots(&repository)?;
    let newest = snapshots.iter().map(catalog::epoch).max().unwrap_or(0);
    let same = same.filter(|same| same.master_key == setting.master_key);
    let owner = match &same {
        Some(same) if same.cluster != setting.cluster => Some(same.cluster.as_str()),
        Some(same) => catalog::rival(&snapshots, &setting.cluster, same.epoch),
        None => catalog::rival(&snapshots, &setting.cluster, newest),
    };
    if let Some(owner) = owner.filter(|_| !take_over) {
        return Err(Error::Refused(format!(
            "{location} belongs to cluster {owner}. Choose another place, or add --take-over: \
             that cluster then stops writing there, and its backups stay"
        )));
    }
    if let Some(same) = same
        .as_ref()
        .filter(|it| owner.is_none() && !it.is_importing)
    {
        (setting.epoch, setting.since) = (same.epoch, same.since);
        return Ok((setting, None));
    }
    setting.epoch = newest.max(same.map_or(0, |same| same.epoch)) + 1;
    let mut catalog = Catalog::read(&repository, &snapshots)?;
    for (path, series) in &mut catalog.series {
        catalog::drop_removed_copies(&setting.target, path, series)?;
    }
    catalog.drop_expired_copies(&setting.target)?;
    Ok((setting, Some(catalog)))
}

pub(crate) async fn remove(context: &Context) -> Result<(), Error> {
    let view = context.replica.read().await?;
    check_no_restores(&view)?;
    let present = records::get::<Setting>(&view, ONLY);
    drop(view);
    if present.is_some() {
        swap(context, present.as_ref(), None).await?;
        tracing::info!("the backup target is removed");
    }
    replace_records(context, None, Vec::new()).await
}

fn check_no_restores(view: &View) -> Result<(), Error> {
    match records::restores(view).find(|(_, it)| it.stage != Stage::GivenUp) {
        None => Ok(()),
        Some((path, _)) => Err(Error::Refused(format!(
            "PVC {path} is being restored from the present target: wait for that with \
             `pontoon restore`, or end it with --cancel"
        ))),
    }
}

/// Makes a write depend on the setting that it was planned from.
pub(crate) fn require(
    draft: &mut Draft<'_>,
    setting: Option<&Setting>,
) -> Result<(), pontoon_objects::Stop> {
    if records::get::<Setting>(draft.view, ONLY).as_ref() != setting {
        return Err(conflict("somebody has changed the backup target meanwhile"));
    }
    records::require(draft, &Setting::key(ONLY));
    Ok(())
}

async fn swap(
    context: &Context,
    old: Option<&Setting>,
    new: Option<&Setting>,
) -> Result<(), Error> {
    let written = context.write(|draft| {
        require(draft, old)?;
        match new {
            Some(new) => records::put(draft, ONLY, new),
            None => records::remove::<Setting>(draft, ONLY),
        }
        Ok(())
    });
    written.await
}

/// Removes the records that describe a target.
pub(crate) fn removals(view: &View) -> Vec<Write> {
    let resources = [
        Job::RESOURCE,
        State::RESOURCE,
        Backup::RESOURCE,
        Series::RESOURCE,
    ];
    let all = resources.into_iter().flat_map(|it| view.list(it, None));
    all.map(|it| Write::Delete(it.key.clone())).collect()
}

async fn replace_records(
    context: &Context,
    setting: Option<&Setting>,
    puts: Vec<Write>,
) -> Result<(), Error> {
    let view = context.replica.read().await?;
    // Restores go on: their jobs stay, and a series is never missing for a moment.
    let written = BTreeSet::from_iter(puts.iter().map(Write::key));
    let fills = |name: &str| records::get::<Job>(&view, name).is_some_and(|it| it.fill.is_some());
    let mut removals = removals(&view);
    removals
        .retain(|it| !(written.contains(it.key()) || setting.is_some() && fills(&it.key().name)));
    drop(view);
    for writes in removals
        .chunks(RECORDS_PER_WRITE)
        .chain(puts.chunks(RECORDS_PER_WRITE))
    {
        let written = context.write(|draft| {
            require(draft, setting)?;
            draft.transaction.writes.extend_from_slice(writes);
            Ok(())
        });
        written.await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn settings_that_an_older_server_would_skip_wait_for_its_upgrade() {
        for (style, key, suits) in [
            ("path", "k", true),
            ("virtual", "k", false),
            ("", "", false),
        ] {
            let s3 = wire::S3Credentials {
                endpoint: "https://s3.test".into(),
                access_key_id: key.into(),
                secret_access_key: key.into(),
                address_style: style.into(),
                from_server_environment: key.is_empty(),
                ..Default::default()
            };
            let target = parse("s3://bucket", Some(s3)).unwrap();
            assert_eq!(check_level(level::DEVICES, Some(&target)).is_ok(), suits);
            check_level(level::LEVEL, Some(&target)).unwrap();
        }
    }
}
