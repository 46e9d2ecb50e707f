//! Lists that transactions append to: read at one revision, written together on the condition that
//! nothing read has changed.

use crate::limits::{LISTS_AT_ONCE, TRANSACTIONS_PER_LIST_SET};
use crate::objects::{Servers, Stop, body, options, outcome, target, text};
use crate::{Result, dots};
use pontoon_client::api::Selection;
use pontoon_client::{Client, ClientError};
use pontoon_history::append::{Answer, Call, Mop, check};
use pontoon_history::{Operation, Outcome, Recorder, Verdict, edn};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

const NAMESPACE: &str = "default";

/// How often a transaction is begun before its client gives it up.
const TRIES: u32 = 5;

/// The workload while it runs.
#[derive(Debug)]
pub struct Append {
    recorder: Recorder<Call, Answer>,
    /// Transactions begun.
    count: AtomicU64,
}

/// A list as it was read.
struct Read {
    revision: u64,
    elements: Vec<u64>,
}

impl Append {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(start: Instant) -> Self {
        Self {
            recorder: Recorder::new(start),
            count: AtomicU64::new(0),
        }
    }

    /// One client, until told to stop.
    ///
    /// # Errors
    /// When it cannot be made, or the history is full.
    pub async fn client(
        &self,
        servers: &Servers,
        process: u32,
        seed: u64,
        stop: &Stop,
    ) -> anyhow::Result<()> {
        let client = servers.client(process as usize)?;
        let mut random = StdRng::seed_from_u64(seed);
        while !stop.said() {
            let since = Instant::now();
            let count = self.count.fetch_add(1, Ordering::Relaxed);
            // A transaction keeps to one set of lists, and after a while all go on to the next:
            // lists stay short, and each set can be judged alone, since what is linearizable for
            // each of them is so for all.
            let set = count / TRANSACTIONS_PER_LIST_SET;
            let call = transaction(set, count, &mut random);
            let failed = self.step(&client, process, set, call).await?;
            stop.rest(since, failed).await;
        }
        Ok(())
    }

    /// Reads all lists of every set, when all is quiet again: whatever was appended last has to be
    /// there.
    ///
    /// # Errors
    /// As [`client`](Self::client).
    pub async fn read_all(&self, servers: &Servers) -> anyhow::Result<()> {
        for set in 0..=self.count.load(Ordering::Relaxed) / TRANSACTIONS_PER_LIST_SET {
            let client = servers.client(usize::try_from(set)?)?;
            let keys = set * LISTS_AT_ONCE..(set + 1) * LISTS_AT_ONCE;
            let call = keys.map(|key| Mop::Read { key }).collect();
            let _ = self.step(&client, 1_000, set, call).await?;
        }
        Ok(())
    }

    async fn step(
        &self,
        client: &Client,
        process: u32,
        set: u64,
        call: Call,
    ) -> anyhow::Result<bool> {
        let ticket = self.recorder.begin(process, set, call.clone())?;
        let result = ask(client, set, &call).await;
        let failed = !matches!(result, Outcome::Done(_));
        self.recorder.end(ticket, result);
        Ok(failed)
    }

    /// The judgement.
    #[must_use]
    pub fn judge(self) -> Result {
        let history = self.recorder.finish();
        let (shown, text) = (dots(&history), edn::write(&history));
        let mut sets: BTreeMap<u64, Vec<Operation<Call, Answer>>> = BTreeMap::new();
        for one in history {
            sets.entry(one.key).or_default().push(one);
        }
        let verdicts = sets.values().map(|own| check(own));
        Result {
            name: "append",
            verdict: verdicts.fold(Verdict::Valid, Verdict::and),
            figures: format!("{} sets of {LISTS_AT_ONCE} lists", sets.len()),
            dots: shown,
            edn: Some(text),
        }
    }
}

/// Reads first, then appends: what is appended is never read by the same transaction.
fn transaction(set: u64, value: u64, random: &mut StdRng) -> Call {
    let (first, many) = (set * LISTS_AT_ONCE, random.random_range(1..4));
    let mut keys = BTreeSet::new();
    while keys.len() < many {
        keys.insert(first + random.random_range(0..LISTS_AT_ONCE));
    }
    let mut call: Call = keys.iter().map(|key| Mop::Read { key: *key }).collect();
    if random.random_ratio(2, 3) {
        let some = random.random_range(1..=keys.len());
        let appends = keys.iter().take(some);
        call.extend(appends.map(|key| Mop::Append { key: *key, value }));
    }
    call
}

fn name(key: u64) -> String {
    format!("list-{key}")
}

fn label(set: u64) -> String {
    format!("append-{set}")
}

/// Makes the empty lists of a set, but for those that are there.
async fn make(client: &Client, set: u64) -> std::result::Result<(), ClientError> {
    for key in set * LISTS_AT_ONCE..(set + 1) * LISTS_AT_ONCE {
        let json = body(NAMESPACE, &name(key), &label(set), "", None);
        match client.create(target(NAMESPACE, ""), json, options()).await {
            Err(error) if !error.is_already_exists() => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Does a transaction; begins anew, as users do, when others were faster.
async fn ask(client: &Client, set: u64, call: &Call) -> Outcome<Answer> {
    for _ in 0..TRIES {
        if let Some(outcome) = attempt(client, set, call).await {
            return outcome;
        }
    }
    Outcome::Failed(format!("others were faster, {TRIES} times"))
}

/// `None` when something that was read has changed since, and nothing was done.
async fn attempt(client: &Client, set: u64, call: &Call) -> Option<Outcome<Answer>> {
    let found = match read(client, set).await {
        Ok(found) => found,
        // Nothing was written yet.
        Err(error) => return Some(Outcome::Failed(error.to_string())),
    };
    let mut lists: Answer = Vec::new();
    let mut touched: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for mop in call {
        let (Mop::Read { key } | Mop::Append { key, .. }) = mop;
        let Some(read) = found.get(&name(*key)) else {
            // The next transaction finds them.
            let made = make(client, set).await;
            let why = format!("{} was not there: {made:?}", name(*key));
            return Some(Outcome::Failed(why));
        };
        let list = touched.entry(*key).or_insert_with(|| read.elements.clone());
        match mop {
            Mop::Read { .. } => lists.push(list.clone()),
            Mop::Append { value, .. } => list.push(*value),
        }
    }
    if call.iter().all(|mop| matches!(mop, Mop::Read { .. })) {
        return Some(Outcome::Done(lists));
    }
    // What was only read is sent as well: its revision is a condition, too.
    let objects = touched.iter().map(|(key, list)| {
        let words: Vec<String> = list.iter().map(u64::to_string).collect();
        let revision = found.get(&name(*key)).map(|read| read.revision);
        body(
            NAMESPACE,
            &name(*key),
            &label(set),
            &words.join(" "),
            revision,
        )
    });
    match client.apply(objects.collect(), NAMESPACE, options()).await {
        Ok(_) => Some(Outcome::Done(lists)),
        Err(error) if error.is_conflict() => None,
        Err(error) => Some(outcome(&error)),
    }
}

/// The lists of a set at one revision, by name.
async fn read(
    client: &Client,
    set: u64,
) -> std::result::Result<BTreeMap<String, Read>, ClientError> {
    let selection = Selection {
        labels: format!("chaos={}", label(set)),
        ..Selection::default()
    };
    let listing = client.list(&target(NAMESPACE, ""), &selection).await?;
    let lists = listing.items.iter().map(|object| {
        let elements = text(object)
            .split_whitespace()
            .filter_map(|word| word.parse().ok())
            .collect();
        let read = Read {
            revision: object.revision,
            elements,
        };
        (object.name.clone(), read)
    });
    Ok(lists.collect())
}
