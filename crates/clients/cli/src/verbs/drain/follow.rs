//! Repeats the steps of a drain, and prints what is new.

use super::{call, refusal};
use crate::{
    console::Console,
    error::CliError,
    limits::{DRAIN_POLL, EVICTION_PAUSE, PREFETCH_PATIENCE, SLOW_MOVE_BYTES},
    output::sheet::align,
    progress::Progress,
    verbs::written,
};
use indicatif::HumanBytes;
use pontoon_client::internal::messages::{
    DrainProgress, DrainRequest, VolumeMove, drained_pod::State, volume_move::Stage,
};
use pontoon_operations::internal::Session;
use pontoon_types::internal::suggest;
use std::collections::BTreeSet;
use tokio::time::{Instant, sleep};

/// The characters of a progress bar.
const BAR: u64 = 20;

/// Drains a cordoned node.
pub(super) async fn follow(
    session: &Session,
    console: &mut Console,
    mut request: DrainRequest,
    end: Option<Instant>,
) -> Result<(), CliError> {
    let node = request.node.clone();
    let undo = format!(
        "`{}` undoes the cordon",
        suggest!(session.program() => "uncordon {}", node)
    );
    // A pod may have come before the cordon.
    let mut known = call(session, &request).await?;
    refusal(session, &node, &known, &undo)?;
    known.moves.clear();
    written::warn(console, &known.warnings);
    let mut told = BTreeSet::from_iter(known.warnings.clone());
    let (progress, mut last_pulling) = (Progress::new(console, String::new()), Instant::now());
    loop {
        request.previous = Some(known.clone());
        let next = match call(session, &request).await {
            Err(CliError::Server(error)) if error.is_transient() => known.clone(),
            next => next?,
        };
        progress.pause(|| tell(console, &known, &next, &mut told))?;
        refusal(session, &node, &next, &undo)?;
        if next.is_done {
            return Ok(());
        }
        if !next.has_failed_pulls {
            last_pulling = Instant::now();
        }
        if last_pulling.elapsed() > PREFETCH_PATIENCE
            || end.is_some_and(|end| Instant::now() >= end)
        {
            return Err(timed_out(session, &node, &next, &undo));
        }
        progress.set(state(&next));
        let is_refused = next.pods.iter().any(|it| it.state() == State::Due);
        sleep(if is_refused {
            EVICTION_PAUSE
        } else {
            DRAIN_POLL
        })
        .await;
        known = next;
    }
}

/// Prints new moves, with a warning for those that may stop their pods for long.
pub(super) fn announce(console: &mut Console, moves: &[&VolumeMove]) -> Result<(), CliError> {
    let mut table = "NAMESPACE\tCLAIMS\tSIZE\tPODS\tFROM\tTO\n".to_owned();
    for it in moves {
        let (claims, size) = (it.claims.join(","), HumanBytes(it.capacity_bytes));
        let pods = Some(it.pods.join(",")).filter(|pods| !pods.is_empty());
        let pods = pods.as_deref().unwrap_or("<none>");
        let (namespace, from, to) = (&it.namespace, &it.from, &it.to);
        table += &format!("{namespace}\t{claims}\t{size}\t{pods}\t{from}\t{to}\n");
    }
    if !moves.is_empty() {
        console.print(&align(&table, 0, 3))?;
    }
    let warnings = Vec::from_iter(moves.iter().filter_map(|it| downtime_warning(it)));
    written::warn(console, &warnings);
    Ok(())
}

/// Says each thing once.
fn tell(
    console: &mut Console,
    known: &DrainProgress,
    next: &DrainProgress,
    told: &mut BTreeSet<String>,
) -> Result<(), CliError> {
    let is_new = |it: &&VolumeMove| known.moves.iter().all(|known| known.name != it.name);
    announce(console, &Vec::from_iter(next.moves.iter().filter(is_new)))?;
    let (mut notes, mut lines) = (Vec::new(), Vec::new());
    for it in &next.moves {
        match it.stage() {
            Stage::Stopped => notes.push(format!("{}: stopping for the rest", subject(it))),
            Stage::Done => lines.push(format!("{} moved to node {}", subject(it), it.to)),
            _ => {}
        }
    }
    for it in &next.pods {
        let path = format!("{}/{}", it.namespace, it.name);
        match it.state() {
            State::Due | State::Ending => notes.push(format!("evicting pod {path}")),
            State::Gone if told.insert(it.uid.clone()) => {
                console.line(&format!("pod/{} evicted", it.name))?
            }
            _ => {}
        }
    }
    let switched = next.replicas.iter().filter(|it| !it.primary.is_empty());
    lines.extend(switched.map(|it| format!("{} switched over to node {}", it.claim, it.primary)));
    let mut is_news = |text: &String| told.insert(text.clone());
    written::warn(
        console,
        &Vec::from_iter(next.warnings.iter().filter(|it| is_news(it)).cloned()),
    );
    for note in notes.iter().chain(&next.waiting).filter(|it| is_news(it)) {
        console.note(note);
    }
    for line in lines.iter().filter(|it| is_news(it)) {
        console.line(line)?;
    }
    Ok(())
}

fn timed_out(session: &Session, node: &str, last: &DrainProgress, undo: &str) -> CliError {
    let program = session.program();
    if let Some(it) = running(last).first() {
        let command = suggest!(program => "uncordon {}", node);
        CliError::hinted(
            format!("timed out: the move of {} goes on", subject(it)),
            format!("the same command follows it, and `{command}` abandons it"),
        )
    } else if last.is_preparing {
        let lines = last.waiting.join("\n  ");
        CliError::hinted(
            format!(
                "unable to drain node {node:?}: pods stay because their replacements are not ready:\n  {lines}"
            ),
            format!("--no-spares --no-prefetch evicts them all the same; {undo}"),
        )
    } else if let Some(pod) = last
        .pods
        .iter()
        .find(|it| last.waiting.is_empty() && it.state() != State::Gone)
    {
        let command = suggest!(program => "why pod/{} -n {}", pod.name, pod.namespace);
        CliError::hinted(
            format!(
                "timed out waiting until pod {}/{} is gone",
                pod.namespace, pod.name
            ),
            format!("`{command}` says what it waits for"),
        )
    } else {
        let message = format!("timed out: {}", last.waiting.join("\n  "));
        CliError::hinted(
            message,
            format!("the same command goes on from here, and {undo}"),
        )
    }
}

/// Only the source knows which files change, so the volumes' size stands in for them.
fn downtime_warning(it: &VolumeMove) -> Option<String> {
    (!it.pods.is_empty() && it.capacity_bytes >= SLOW_MOVE_BYTES).then(|| {
        format!(
            "the pods of {} ({}) are down during the final pass, which reads each recently changed \
             file in full: expect about 2 to 15 seconds for each GiB of such files",
            subject(it),
            HumanBytes(it.capacity_bytes)
        )
    })
}

fn subject(it: &VolumeMove) -> String {
    format!("{}/{}", it.namespace, it.claims.join(","))
}

fn running(progress: &DrainProgress) -> Vec<&VolumeMove> {
    let moves = progress.moves.iter();
    moves
        .filter(|it| matches!(it.stage(), Stage::Copying | Stage::Stopped))
        .collect()
}

/// The state of all moves in one line, or how many pods are left.
fn state(progress: &DrainProgress) -> String {
    let moves = running(progress);
    if moves.is_empty() {
        let left = progress.pods.iter().filter(|it| it.state() != State::Gone);
        return format!("waiting; pods left: {}", left.count());
    }
    let done: u64 = moves.iter().map(|it| it.done_bytes).sum();
    let total: u64 = moves.iter().map(|it| it.total_bytes).sum();
    let filled = done.saturating_mul(BAR).checked_div(total).unwrap_or(0);
    let bar = String::from_iter((0..BAR).map(|at| if at < filled { '#' } else { '-' }));
    let names = Vec::from_iter(moves.into_iter().map(subject));
    let (done, total) = (HumanBytes(done), HumanBytes(total));
    format!("[{bar}] {done} of {total}: {}", names.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_volume_with_pods_warns_of_downtime() {
        let warning = |capacity_bytes, pods: &[&str]| {
            downtime_warning(&VolumeMove {
                namespace: "shop".to_owned(),
                claims: vec!["data".to_owned(), "wal".to_owned()],
                pods: pods.iter().map(ToString::to_string).collect(),
                capacity_bytes,
                ..VolumeMove::default()
            })
        };
        let large = warning(1 << 30, &["db-0"]).unwrap_or_default();
        assert!(large.contains("shop/data,wal (1.00 GiB) are down"));
        assert_eq!(warning(256 << 20, &["db-0"]), None);
        assert_eq!(warning(100 << 30, &[]), None);
    }
}
