//! Locks whose token is the revision of the transaction that took them, and writes that show the
//! token.

use crate::limits::{DALLY, LOCKS};
use crate::objects::{Servers, Worker, body, options, target};
use crate::{Dot, Result, end_of_error, since_start};
use parking_lot::Mutex;
use pontoon_client::{Client, ClientError};
use pontoon_history::lock::{Deed, check};
use pontoon_history::{Moment, Verdict};
use pontoon_report::End;
use rand::RngExt;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

const NAMESPACE: &str = "default";

/// The workload while it runs.
#[derive(Debug)]
pub struct Lock {
    start: Instant,
    seen: Mutex<Seen>,
}

/// What clients committed with each lock, with revisions, and everything that they tried.
#[derive(Debug, Default)]
struct Seen {
    deeds: BTreeMap<u64, Vec<(u64, Deed)>>,
    dots: Vec<Dot>,
}

impl Lock {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(start: Instant) -> Self {
        Self {
            start,
            seen: Mutex::default(),
        }
    }

    /// Makes the locks, which nobody has, and what they guard.
    ///
    /// # Errors
    /// When the servers do not.
    pub async fn prepare(servers: &Servers) -> anyhow::Result<()> {
        let names = (0..LOCKS).flat_map(|lock| [name(lock), guarded(lock)]);
        let objects = names.map(|name| body(NAMESPACE, &name, "lock", "0", None));
        servers.apply(NAMESPACE, objects.collect()).await
    }

    /// One client, until told to stop.
    ///
    /// # Errors
    /// When it cannot be made.
    pub async fn client(self: Arc<Self>, worker: Worker) -> anyhow::Result<()> {
        let (client, mut random) = (worker.client()?, worker.random());
        let holder = u64::from(worker.number);
        let mut count = 0_u64;
        while !worker.stop.said() {
            let since = Instant::now();
            let lock = random.random_range(0..LOCKS);
            let from = since_start(self.start);
            let taken = take(&client, lock, holder).await;
            let faster = taken.as_ref().is_err_and(ClientError::is_conflict);
            let Some(token) = self.note(from, lock, taken, Deed::Take { holder }) else {
                worker.stop.rest(since, !faster).await;
                continue;
            };
            for _ in 0..random.random_range(1..5) {
                count += 1;
                tokio::time::sleep(DALLY.mul_f64(random.random_range(0.0..1.0))).await;
                let (since, from) = (Instant::now(), since_start(self.start));
                let written = write(&client, lock, holder, token, count).await;
                let deed = Deed::Write { holder, token };
                let wrote = self.note(from, lock, written, deed).is_some();
                worker.stop.rest(since, false).await;
                if !wrote {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Takes down what was committed; gives its revision.
    fn note(
        &self,
        from: Moment,
        lock: u64,
        result: std::result::Result<u64, ClientError>,
        deed: Deed,
    ) -> Option<u64> {
        let to = since_start(self.start);
        let mut seen = self.seen.lock();
        let end = match &result {
            Ok(_) => End::Done,
            Err(error) if error.is_conflict() => End::Done,
            Err(error) => end_of_error(error),
        };
        seen.dots.push(Dot { from, to, end });
        let revision = result.ok()?;
        seen.deeds.entry(lock).or_default().push((revision, deed));
        Some(revision)
    }

    /// The judgement.
    #[must_use]
    pub fn judge(self) -> Result {
        let Seen { deeds, dots } = self.seen.into_inner();
        let all = deeds.values().flatten();
        let taken = all
            .clone()
            .filter(|(_, deed)| matches!(deed, Deed::Take { .. }))
            .count();
        let verdicts = deeds.values().map(|own| check(own));
        Result {
            name: "lock",
            verdict: verdicts.fold(Verdict::Valid, Verdict::and),
            figures: format!(
                "{LOCKS} locks taken {taken} times, {} guarded writes",
                all.count() - taken
            ),
            dots,
            edn: None,
        }
    }
}

fn name(lock: u64) -> String {
    format!("lock-{lock}")
}

fn guarded(lock: u64) -> String {
    format!("guarded-{lock}")
}

async fn take(client: &Client, lock: u64, holder: u64) -> std::result::Result<u64, ClientError> {
    let name = name(lock);
    let found = client.get(target(NAMESPACE, &name), 0).await?;
    // The revision before makes each taking another text, also by who has it already.
    let text = format!("{holder} after {}", found.revision);
    let json = body(NAMESPACE, &name, "lock", &text, Some(found.revision));
    let written = client
        .update(target(NAMESPACE, &name), json, options())
        .await?;
    Ok(written.object.map_or(0, |object| object.revision))
}

/// One transaction: the guarded write, and the lock on the condition that its revision is still the
/// token.
async fn write(
    client: &Client,
    lock: u64,
    holder: u64,
    token: u64,
    count: u64,
) -> std::result::Result<u64, ClientError> {
    let name = name(lock);
    let found = client.get(target(NAMESPACE, &name), token).await?;
    let text = crate::objects::text(&found);
    let held = body(NAMESPACE, &name, "lock", &text, Some(token));
    let text = format!("{holder} {token} {count}");
    let guarded = body(NAMESPACE, &guarded(lock), "lock", &text, None);
    let written = client
        .apply(vec![held, guarded], NAMESPACE, options())
        .await?;
    Ok(written.revision)
}
