//! A user's request for a restore: finds the backup, and creates its objects as that user.

use super::items::{Action, Contents, Item};
use super::objects::Destination;
use super::{Step, placement, step};
use crate::context::{Context, blocking};
use crate::error::conflict;
use crate::limits::OBJECTS_PER_WRITE;
use crate::records::{self, Backup, Restore, Series, Setting, Stage};
use crate::{Error, catalog, claims, target};
use k8s_openapi::api::core::v1::{
    Namespace, PersistentVolume, PersistentVolumeClaim, ServiceAccount,
};
use pontoon_api::Resource as _;
use pontoon_api::validation::format;
use pontoon_identity::Identity;
use pontoon_objects::json::{meta_text, namespace_key};
use pontoon_objects::{Draft, Start, Stop};
use pontoon_state::records::Record as _;
use pontoon_state::{Key, View};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::Value;
use std::collections::HashMap;
use std::sync::Arc;

pub(crate) async fn begin(
    context: &Context,
    identity: &Identity,
    asked: wire::RestoreRequest,
) -> Result<wire::RestorePlan, Error> {
    let (view, setting) = context.setting().await?;
    check(&view, &asked)?;
    let backups = candidates(&view, &asked)?;
    drop(view);
    let (backup, contents) = find(&setting, backups, &asked).await?;
    let view = context.replica.read().await?;
    let range = context
        .server
        .request(identity)?
        .addresses
        .map(|it| it.bounds());
    let mut destination = Destination {
        view: &view,
        from: &asked.namespace,
        to: &asked.namespace,
        range: range.unwrap_or_default(),
    };
    let new_name = Some(asked.new_name.as_str()).filter(|it| !it.is_empty());
    let mut items = match contents
        .living(&wanted(&asked))
        .filter(|_| !asked.claim.is_empty())
    {
        Some(claim) => {
            vec![contents.claim(claim, &destination, new_name.unwrap_or(&asked.claim))?]
        }
        None => {
            destination.to = new_name.unwrap_or(&asked.namespace);
            contents.namespace(&destination)?
        }
    };
    for restore in items.iter_mut().filter_map(|item| item.restore.as_mut()) {
        restore.wished_node.clone_from(&asked.node);
    }
    check_node(&view, &asked.node, destination.to, &items)?;
    let kept = items.iter().filter_map(|item| {
        let present = view.get(&item.target.as_ref()?.key())?;
        Some((item.uid.clone(), present.meta.uid.to_string()))
    });
    let uids = kept.collect();
    drop(view);
    Box::pin(write(
        context,
        identity,
        &setting,
        &items,
        uids,
        asked.dry_run,
    ))
    .await?;
    Ok(wire::RestorePlan {
        backup: Some(catalog::summary(
            &contents.backup,
            &backup,
            &context.cluster,
        )),
        items: items.iter().map(Item::shown).collect(),
    })
}

fn check(view: &View, asked: &wire::RestoreRequest) -> Result<(), Error> {
    let name = |text: &str, problems: Vec<String>| match problems.first() {
        Some(problem) => Err(Error::Refused(format!(
            "{text:?} is not a valid name: {problem}"
        ))),
        None => Ok(()),
    };
    name(&asked.namespace, format::dns_label(&asked.namespace))?;
    match (asked.claim.as_str(), asked.new_name.as_str()) {
        (_, "") => {}
        ("", new) => name(new, format::dns_label(new))?,
        (_, new) => name(new, format::dns_subdomain(new))?,
    }
    let node = view.get(&claims::node_key(&asked.node));
    if !asked.node.is_empty() && !node.is_some_and(|node| placement::keeps_volumes(node)) {
        let node = &asked.node;
        return Err(Error::Refused(format!(
            "there is no node {node:?} that keeps local volumes"
        )));
    }
    Ok(())
}

/// Refuses a node where a pod of a claim could not follow its volume.
fn check_node(view: &View, name: &str, namespace: &str, items: &[Item]) -> Result<(), Error> {
    let Some(node) = view.get(&claims::node_key(name)) else {
        return Ok(());
    };
    let users = super::users(view, namespace);
    let filled = items.iter().filter(|item| item.restore.is_some());
    let mut pods = filled
        .filter_map(|item| users.get(meta_text(&item.body, "name")))
        .flatten();
    match pods.find(|(_, pod)| !placement::suits(node, pod)) {
        None => Ok(()),
        Some((pod, _)) => Err(Error::Refused(format!(
            "pod {} could not run on node {name}: its taints or labels do not suit the pod",
            pod.key.name
        ))),
    }
}

fn wanted(asked: &wire::RestoreRequest) -> Key {
    match asked.claim.as_str() {
        "" => namespace_key(&asked.namespace),
        claim => Key::of::<PersistentVolumeClaim>(&asked.namespace, claim),
    }
}

/// The backups to look into, the oldest first.
fn candidates(view: &View, asked: &wire::RestoreRequest) -> Result<Vec<(String, Backup)>, Error> {
    let mut backups = records::backups(view);
    if !asked.backup.is_empty() || backups.is_empty() {
        return Ok(vec![catalog::choose(backups, &asked.backup)?]);
    }
    if !asked.claim.is_empty() {
        let series: Series = records::get(view, &wanted(asked).path()).unwrap_or_default();
        let has_copy = |id: &str| {
            series
                .entry(id)
                .is_some_and(|it| series.newest_copy(&it.claim_uid).is_some())
        };
        let has_any = backups.iter().any(|(id, _)| has_copy(id));
        backups.retain(|(id, _)| {
            if has_any {
                has_copy(id)
            } else {
                series.entry(id).is_some()
            }
        });
    }
    Ok(backups)
}

/// The newest of the backups that has what is wanted. A damaged one is an error, not passed over.
async fn find(
    setting: &Setting,
    backups: Vec<(String, Backup)>,
    asked: &wire::RestoreRequest,
) -> Result<(Backup, Contents), Error> {
    let (setting, key, namespace) = (setting.clone(), wanted(asked), asked.namespace.clone());
    let place = match &backups[..] {
        [(id, _)] => format!("backup {id} does not have"),
        _ => "no backup has".to_owned(),
    };
    blocking(move |progress| {
        let repository = catalog::open_objects(&setting)?;
        let wants = |it: &pontoon_archive::Object| match it.resource.as_str() {
            Namespace::RESOURCE => it.name == namespace,
            Series::RESOURCE => claims::split(&it.name).0 == namespace,
            PersistentVolume::RESOURCE => true,
            _ => it.namespace == namespace,
        };
        for (id, backup) in backups
            .into_iter()
            .rev()
            .take_while(|_| !progress.is_cancelled())
        {
            let objects = catalog::read_objects(&repository, (&id, &backup), wants)?.into_iter();
            let contents = Contents {
                backup: id,
                objects: objects.map(|it| (it.key.clone(), it)).collect(),
            };
            if contents.living(&key).is_some() {
                return Ok((backup, contents));
            }
        }
        let kind = if key.is::<PersistentVolumeClaim>() {
            "claim"
        } else {
            "namespace"
        };
        Err(Error::Refused(format!("{place} the {kind} {}", key.path())))
    })
    .await
}

/// Writes the items, in one transaction if they fit. `uids` maps uids of the backup to present ones.
async fn write(
    context: &Context,
    identity: &Identity,
    setting: &Setting,
    items: &[Item],
    mut uids: HashMap<String, String>,
    dry_run: bool,
) -> Result<(), Error> {
    let written = |item: &&Item| matches!(item.action, Action::Create | Action::Replace);
    let items: Vec<&Item> = items.iter().filter(written).collect();
    // Admission looks these up, and finds them also while they are not stored.
    let brought = items.iter().filter_map(|item| {
        let key = item.target.as_ref()?.key();
        let is_needed = matches!(
            &*key.resource,
            Namespace::RESOURCE | ServiceAccount::RESOURCE
        );
        is_needed.then(|| (key, Arc::new(item.body.clone())))
    });
    let brought: std::collections::BTreeMap<_, _> = brought.collect();
    let (mut rest, (most, most_bytes)) = (&items[..], OBJECTS_PER_WRITE);
    while !rest.is_empty() {
        let mut bytes = 0;
        let fitting = rest.iter().take(most).take_while(|item| {
            bytes += item.bytes;
            bytes <= most_bytes
        });
        let (batch, later) = rest.split_at(fitting.count().max(1));
        let mut request = context.server.request(identity)?;
        (request.dry_run, request.brought) = (dry_run, brought.clone());
        let written = context
            .writer
            .write_all(request, Start::Newest, batch, |draft, item| {
                if item.restore.is_some() {
                    target::require(draft, Some(setting))?;
                }
                draft_item(draft, item, &mut uids)
            });
        Box::pin(written).await?;
        rest = later;
    }
    Ok(())
}

fn draft_item(
    draft: &mut Draft<'_>,
    item: &Item,
    uids: &mut HashMap<String, String>,
) -> Result<(), Stop> {
    let Some(target) = &item.target else {
        return Ok(());
    };
    let mut restore = item.restore.clone();
    if let Some(restore) = &mut restore {
        restore.volume = step::volume_name(draft);
    }
    if item.action == Action::Create {
        let mut body = item.body.clone();
        if let Some(restore) = &restore {
            body["spec"]["volumeName"] = restore.volume.as_str().into();
        }
        // A reference to an owner that is gone would have the object deleted at once.
        if let Some(Value::Array(owners)) = body.pointer_mut("/metadata/ownerReferences") {
            owners.retain_mut(|owner| {
                let uid = owner["uid"].as_str().and_then(|uid| uids.get(uid)).cloned();
                uid.map(|uid| owner["uid"] = uid.into()).is_some()
            });
        }
        let made = draft.create(target, body)?;
        let uid = meta_text(&made.object, "uid");
        uids.insert(item.uid.clone(), uid.to_owned());
        if let Some(restore) = &mut restore {
            uid.clone_into(&mut restore.claim_uid);
        }
    }
    if let Some(volume) = item.rebinds.as_ref().map(claims::target) {
        let current = draft.current(&volume)?;
        let mut object = current.value.clone();
        if let Some(Value::Object(reference)) = object.pointer_mut("/spec/claimRef") {
            reference.retain(|name, _| name != "uid" && name != "resourceVersion");
        }
        draft.amend(&volume, &current, object)?;
    }
    if let Some(restore) = restore {
        let path = target.key().path();
        if let Some(earlier) = records::get::<Restore>(draft.view, &path) {
            check_not_switched(&earlier)?;
            step::drop_volume(draft, &earlier)?;
        }
        records::put(draft, &path, &restore);
    }
    Ok(())
}

fn check_not_switched(restore: &Restore) -> Result<(), Stop> {
    match restore.stage {
        Stage::Switched { .. } => Err(conflict("the claim has its restored volume already")),
        _ => Ok(()),
    }
}

pub(crate) async fn cancel(context: &Context, path: &str) -> Result<(), Error> {
    let written = context.write(|draft| {
        let restore =
            records::get::<Restore>(draft.view, path).filter(|it| it.stage != Stage::GivenUp);
        let restore =
            restore.ok_or_else(|| conflict(format!("claim {path} is not being restored")))?;
        check_not_switched(&restore)?;
        Step::GiveUp("the restore was cancelled".into()).draft(draft, path, restore)
    });
    written.await
}
