//! What clients ask for: a rehearsal, a schedule, or the end of either.

use super::{Options, Rehearsals, Schedule, WORKLOADS, namespace_uid};
use crate::context::Context;
use crate::error::conflict;
use crate::limits::{EVERY_RANGE_SECONDS, REHEARSAL_MAX_SECONDS, REHEARSAL_OPTION_BYTES};
use crate::{Error, compat, records};
use pontoon_api::validation::format;
use pontoon_objects::internal::{scratch, trial};
use pontoon_objects::{Draft, Stop};
use pontoon_wire::internal::pontoon::v1 as wire;

/// Gives the id of the rehearsal, which is empty for a schedule.
pub(crate) async fn start(
    context: &Context,
    asked: &wire::RehearseRequest,
) -> Result<String, Error> {
    let options = options(asked).map_err(Error::Refused)?;
    context.setting().await?;
    let written = context.write(|draft| {
        if trial::is_trial(draft.view) {
            return Err(conflict(
                "this cluster is a trial restore, and rehearses nothing",
            ));
        }
        if !compat::is_upgraded(draft.view) {
            return Err(conflict(
                "a server of this cluster cannot isolate a rehearsal: upgrade all servers first",
            ));
        }
        let mut record = present_record(draft, asked)?;
        let options = match &record.schedule {
            Some(schedule) if options == Options::default() => schedule.options.clone(),
            _ => options.clone(),
        };
        let id = match &record.running {
            _ if asked.every_seconds > 0 => {
                let earlier = record.schedule.take().filter(|it| it.options == options);
                record.schedule = Some(Schedule {
                    every_seconds: asked.every_seconds.cast_signed(),
                    options,
                    since: context.now(),
                    ..earlier.unwrap_or_default()
                });
                String::new()
            }
            Some(run) if run.options == options => run.id.clone(),
            Some(_) => return Err(busy(&asked.namespace)),
            None => record.enqueue(draft, &context.cluster, options),
        };
        records::put(draft, &asked.namespace, &record);
        Ok(id)
    });
    written.await
}

/// Tells whether there was something to end.
pub(crate) async fn cancel(
    context: &Context,
    asked: &wire::CancelRehearsalRequest,
) -> Result<bool, Error> {
    let written = context.write(|draft| {
        let before: Rehearsals = records::get(draft.view, &asked.namespace).unwrap_or_default();
        let mut record = before.clone();
        match asked.schedule {
            true => record.schedule = None,
            false => record.abort("it was cancelled", context.now()),
        }
        let is_changed = record != before;
        if is_changed {
            records::put(draft, &asked.namespace, &record);
        }
        Ok(is_changed)
    });
    written.await
}

fn busy(name: &str) -> Stop {
    conflict(format!(
        "namespace {name} is being rehearsed: wait for that, or end it with --cancel"
    ))
}

/// The record, without what it says of an earlier namespace of this name.
fn present_record(draft: &Draft<'_>, asked: &wire::RehearseRequest) -> Result<Rehearsals, Stop> {
    let (name, schedules) = (&asked.namespace, asked.every_seconds > 0);
    let record: Rehearsals = records::get(draft.view, name).unwrap_or_default();
    match namespace_uid(draft.view, name) {
        None if schedules => Err(conflict(format!("there is no namespace {name}"))),
        None => Ok(record),
        Some(uid) if uid == record.namespace_uid => Ok(record),
        Some(_) if record.running.is_some() => Err(busy(name)),
        Some(_) if record.schedule.is_some() && !schedules => Err(conflict(format!(
            "an earlier namespace {name} has a schedule: replace it with --every, or remove it with --unschedule"
        ))),
        Some(uid) => Ok(Rehearsals {
            namespace_uid: uid.to_owned(),
            scratches: record.scratches,
            ..Rehearsals::default()
        }),
    }
}

fn options(asked: &wire::RehearseRequest) -> Result<Options, String> {
    let texts = asked.command.iter().chain(&asked.skip);
    let texts = texts.chain([&asked.namespace, &asked.workload, &asked.container]);
    if texts.map(|it| it.len() + 1).sum::<usize>() > REHEARSAL_OPTION_BYTES {
        return Err(format!(
            "the arguments may have {REHEARSAL_OPTION_BYTES} bytes: put a longer check into a ConfigMap"
        ));
    }
    if let Some(problem) = format::dns_label(&asked.namespace).first() {
        return Err(format!(
            "{:?} is not a valid name: {problem}",
            asked.namespace
        ));
    }
    let mistakes = [
        (
            scratch::is_scratch(&asked.namespace),
            "that is the scratch namespace of a rehearsal",
        ),
        (
            asked.every_seconds > 0 && !EVERY_RANGE_SECONDS.contains(&asked.every_seconds),
            "--every must be between a minute and a year",
        ),
        (
            asked.timeout_seconds > REHEARSAL_MAX_SECONDS,
            "--timeout may be two days at most",
        ),
    ];
    if let Some((_, mistake)) = mistakes.into_iter().find(|it| it.0) {
        return Err(mistake.into());
    }
    Ok(Options {
        timeout_seconds: asked.timeout_seconds,
        command: asked.command.clone(),
        workload: match asked.workload.as_str() {
            "" => String::new(),
            text => reference(text)?,
        },
        container: asked.container.clone(),
        skip: asked
            .skip
            .iter()
            .map(|it| reference(it))
            .collect::<Result<_, _>>()?,
        allows_host_image: asked.allow_host_image,
    })
}

/// `KIND/NAME` with the one spelling of its kind.
fn reference(text: &str) -> Result<String, String> {
    let (kind, name) = text.split_once('/').unwrap_or_default();
    let kind = kind.to_ascii_lowercase();
    let kind = match kind.as_str() {
        "sts" => "statefulset",
        "deploy" => "deployment",
        "ds" => "daemonset",
        "persistentvolumeclaim" => "pvc",
        other => other.trim_end_matches('s'),
    };
    let is_known = kind == "pvc" || WORKLOADS.iter().any(|it| it.0 == kind);
    match is_known && format::dns_subdomain(name).is_empty() {
        true => Ok(format!("{kind}/{name}")),
        false => Err(format!(
            "{text:?} is not KIND/NAME of a workload or a PVC, such as statefulset/db"
        )),
    }
}
