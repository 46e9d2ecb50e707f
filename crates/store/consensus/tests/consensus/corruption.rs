//! Files of a stopped replica are damaged at random, and it is opened: each time it says what is wrong and takes no part, or
//! everything is as it was. Nothing in between: that would be a silent corruption.
//!
//! `PONTOON_CORRUPTIONS` says how many; how many were run at most is in docs/contributing/testing.md.

use crate::members::{commit, leading, put, snapshots_every};
use crate::single::config;
use pontoon_consensus::{Consensus, OpenError, Tuning};
use pontoon_fixtures::PATIENCE;
use pontoon_state::{Command, Replica as _, invariant};
use pontoon_types::Revision;
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Without the variable.
const USUALLY: u64 = 120;

/// SplitMix64 (Steele, Lea, Flood: "Fast splittable pseudorandom number generators", 2014).
struct Dice(u64);

impl Dice {
    fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, end: u64) -> u64 {
        self.roll() % end.max(1)
    }
}

/// What a replica holds.
#[derive(Debug, PartialEq, Eq)]
struct Holding {
    revision: Revision,
    digest: String,
    /// Every change that is retained.
    past: Vec<String>,
}

fn holding(replica: &Consensus) -> Result<Holding, String> {
    let view = replica.view();
    let changes = replica
        .history()
        .changes_after(view.compacted(), 10_000)
        .map_err(|error| error.to_string())?;
    Ok(Holding {
        revision: view.revision(),
        digest: invariant::digest(&view),
        past: changes.iter().map(|set| format!("{set:?}")).collect(),
    })
}

async fn open(root: &Path) -> Result<Arc<Consensus>, OpenError> {
    let tuning = snapshots_every(150, 40, Tuning::standard());
    // The last owner of the directory may still be ending.
    loop {
        match Consensus::open(config(root, tuning)).await {
            Err(OpenError::Storage(pontoon_storage::OpenError::InUse { .. })) => {
                tokio::task::yield_now().await;
            }
            opened => return opened,
        }
    }
}

/// A replica's directory after `writes`, in several lives, and what it holds; `term` is the last in which it led.
struct Template {
    root: tempfile::TempDir,
    holding: Holding,
    term: u64,
}

async fn template(writes: u32) -> Template {
    let root = tempfile::tempdir().unwrap();
    let mut last = None;
    for life in 0..3 {
        let replica = open(root.path()).await.unwrap();
        let term = leading(&replica).await.term.0;
        for n in 0..writes {
            let write = put(
                &format!("k{}", n % 40),
                &format!("{life}.{n} {}", "x".repeat(300)),
            );
            commit(&replica, write).await;
        }
        if life == 1 {
            let target = Revision(replica.view().revision().0 / 2);
            replica.submit(Command::Compact(target)).await.unwrap();
        }
        last = Some((holding(&replica).unwrap(), term));
        replica.shutdown().await;
    }
    let (holding, term) = last.unwrap();
    Template {
        root,
        holding,
        term,
    }
}

fn files(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, found);
        } else {
            found.push(path);
        }
    }
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let target = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy(&path, &target);
        } else {
            fs::copy(&path, &target).unwrap();
        }
    }
}

/// Damages one thing below `root`; gives a word for the kind, and all of it.
fn damage(root: &Path, dice: &mut Dice) -> (&'static str, String) {
    let mut all = Vec::new();
    files(root, &mut all);
    all.retain(|path| !path.ends_with("LOCK") && fs::metadata(path).unwrap().len() > 0);
    all.sort();
    let path = &all[usize::try_from(dice.below(all.len() as u64)).unwrap()];
    let shown = path.strip_prefix(root).unwrap().display().to_string();
    let content = fs::read(path).unwrap();
    let length = content.len() as u64;
    // Most of a segment is room for more: damage there is worth one try in eight.
    let used = content
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(1, |at| at as u64 + 1);
    let among = if dice.below(8) == 0 { length } else { used };
    let at = dice.below(among);
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let end = length.min(at + 1 + dice.below(4_096));
    let overwrite = |bytes: &[u8]| file.write_all_at(bytes, at).unwrap();
    match dice.below(7) {
        0 | 1 => {
            overwrite(&[content[usize::try_from(at).unwrap()] ^ (1 << dice.below(8))]);
            ("flipped bit", format!("{shown}: a bit of byte {at}"))
        }
        2 => {
            file.set_len(at).unwrap();
            ("cut", format!("{shown}: cut at {at} of {length}"))
        }
        3 => {
            overwrite(&vec![0; usize::try_from(end - at).unwrap()]);
            ("zeros", format!("{shown}: zeros from {at} to {end}"))
        }
        4 => {
            let noise: Vec<u8> = (at..end).map(|_| dice.roll().to_le_bytes()[0]).collect();
            overwrite(&noise);
            ("noise", format!("{shown}: noise from {at} to {end}"))
        }
        5 => {
            // What belongs elsewhere in the same file: whole sectors, each with its good checksum.
            let (from, to) = (dice.below(used) / 512 * 512, at / 512 * 512);
            let sectors = content[usize::try_from(from).unwrap()..].iter().take(1_024);
            let sectors: Vec<u8> = sectors.copied().collect();
            file.write_all_at(&sectors, to).unwrap();
            ("misdirected", format!("{shown}: {from} written to {to}"))
        }
        _ => {
            fs::remove_file(path).unwrap();
            ("removed", format!("{shown}: removed"))
        }
    }
}

/// How it went: said before anything was used, said when it was used, or no matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Refused,
    Stopped,
    Harmless,
}

/// Opens what was damaged.
async fn judge(root: &Path, template: &Template) -> Result<Verdict, String> {
    let replica = match open(root).await {
        Ok(replica) => replica,
        Err(error) => {
            // Whose directory it is, and of which format, is said by a file of its own, which may be damaged into another's.
            let foreign = matches!(
                &error,
                OpenError::Storage(
                    pontoon_storage::OpenError::Foreign { .. }
                        | pontoon_storage::OpenError::Newer { .. }
                        | pontoon_storage::OpenError::Older { .. }
                )
            );
            return if error.damage().is_some() || foreign {
                Ok(Verdict::Refused)
            } else {
                Err(format!("it is not said that this is damage: {error:?}"))
            };
        }
    };
    let verdict = async {
        let term = tokio::select! {
            known = leading(&replica) => known.term.0,
            _ = replica.fatal() => return Ok(Verdict::Stopped),
        };
        if term <= template.term {
            return Err(format!(
                "it led in term {} and now in {term}",
                template.term
            ));
        }
        let holding = match holding(&replica) {
            Ok(holding) => holding,
            Err(_) => return Ok(Verdict::Stopped),
        };
        if holding != template.holding {
            return Err(format!(
                "it holds revision {} and another digest or past than at {}",
                holding.revision, template.holding.revision
            ));
        }
        // It goes on as if nothing had been, or stops.
        match replica.propose(put("after", "v")).await {
            Ok(_) => Ok(Verdict::Harmless),
            Err(_) => Ok(Verdict::Stopped),
        }
    }
    .await;
    replica.shutdown().await;
    verdict
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_corruption_of_a_stopped_replicas_files_is_silent() {
    let count = std::env::var("PONTOON_CORRUPTIONS");
    let count = count.map_or(USUALLY, |count| count.parse().unwrap());
    // One whose log is whole from the first entry on, and one that lives on a snapshot, with the beginning purged.
    let templates = [template(30).await, template(150).await];
    let mut tally: BTreeMap<(&str, Verdict), u32> = BTreeMap::new();
    let mut silent = Vec::new();
    for seed in 0..count {
        let template = &templates[usize::try_from(seed % 2).unwrap()];
        let copied = tempfile::tempdir().unwrap();
        copy(template.root.path(), copied.path());
        let (kind, what) = damage(copied.path(), &mut Dice(seed));
        let judged = tokio::time::timeout(PATIENCE, judge(copied.path(), template)).await;
        match judged.unwrap_or_else(|_| Err("it hangs".into())) {
            Ok(verdict) => *tally.entry((kind, verdict)).or_default() += 1,
            Err(why) => silent.push(format!("seed {seed}, {what}: {why}")),
        }
    }
    for ((kind, verdict), times) in &tally {
        println!("{kind}, {verdict:?}: {times}");
    }
    assert!(silent.is_empty(), "{}", silent.join("\n"));
    let detected = tally
        .iter()
        .filter(|((_, verdict), _)| *verdict != Verdict::Harmless);
    assert!(
        detected.map(|(_, times)| u64::from(*times)).sum::<u64>() * 4 > count,
        "too few were worth noticing: {tally:?}"
    );
}
