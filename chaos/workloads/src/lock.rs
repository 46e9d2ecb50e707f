//! Locks whose token is the revision of the transaction that took them, and writes that show the
//! token.

use crate::limits::{DALLY, LOCKS};
use crate::objects::{Servers, Stop, body, options, target};
use crate::{Dot, DotEnd, Result};
use pontoon_client::{Client, ClientError};
use pontoon_history::lock::{Deed, check};
use pontoon_history::{Moment, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::Mutex;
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

    fn now(&self) -> Moment {
        Moment(u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    /// Makes the locks, which nobody has, and what they guard.
    ///
    /// # Errors
    /// When the servers do not.
    pub async fn prepare(servers: &Servers) -> anyhow::Result<()> {
        let names = (0..LOCKS).flat_map(|lock| [name(lock), guarded(lock)]);
        let objects = names.map(|name| body(NAMESPACE, &name, "lock", "0", None));
        servers
            .client(0)?
            .apply(objects.collect(), NAMESPACE, options())
            .await?;
        Ok(())
    }

    /// One client, until told to stop.
    ///
    /// # Errors
    /// When it cannot be made.
    pub async fn client(
        &self,
        servers: &Servers,
        process: u32,
        seed: u64,
        stop: &Stop,
    ) -> anyhow::Result<()> {
        let client = servers.client(process as usize)?;
        let mut random = StdRng::seed_from_u64(seed);
        let holder = u64::from(process);
        let mut count = 0_u64;
        while !stop.said() {
            let since = Instant::now();
            let lock = random.random_range(0..LOCKS);
            let from = self.now();
            let taken = take(&client, lock, holder).await;
            let faster = taken.as_ref().is_err_and(ClientError::is_conflict);
            let Some(token) = self.note(from, lock, taken, Deed::Take { holder }) else {
                stop.rest(since, !faster).await;
                continue;
            };
            for _ in 0..random.random_range(1..5) {
                count += 1;
                tokio::time::sleep(DALLY.mul_f64(random.random_range(0.0..1.0))).await;
                let (since, from) = (Instant::now(), self.now());
                let written = write(&client, lock, holder, token, count).await;
                let deed = Deed::Write { holder, token };
                let wrote = self.note(from, lock, written, deed).is_some();
                stop.rest(since, false).await;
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
        let to = self.now();
        let mut seen = self
            .seen
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let end = match &result {
            Ok(_) => DotEnd::Done,
            Err(error) if error.is_conflict() => DotEnd::Done,
            Err(error) => match crate::objects::outcome::<()>(error) {
                pontoon_history::Outcome::Failed(_) => DotEnd::Failed,
                _ => DotEnd::Indeterminate,
            },
        };
        seen.dots.push(Dot { from, to, end });
        let revision = result.ok()?;
        seen.deeds.entry(lock).or_default().push((revision, deed));
        Some(revision)
    }

    /// The judgement.
    #[must_use]
    pub fn judge(self) -> Result {
        let Seen { deeds, dots } = self
            .seen
            .into_inner()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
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
