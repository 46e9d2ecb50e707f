//! Series of usage, each at two resolutions. They are in memory, with a copy in one file.

use crate::limits::HISTORY_SERIES_COUNT;
use parking_lot::Mutex;
use pontoon_files::{Durability, PRIVATE};
use pontoon_types::usage::kept::{DAY, HOUR, Index, NODE_SERIES, Resolution};
use pontoon_wire::node::v1::UsageQuestion;
use pontoon_wire::pontoon::v1::UsagePoint;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

pub(crate) struct History {
    path: PathBuf,
    stored: Mutex<Stored>,
    saving: Mutex<()>,
}

#[derive(Message)]
struct Stored {
    #[prost(btree_map = "string, message", tag = "1")]
    series: BTreeMap<String, Series>,
}

#[derive(PartialEq, Message)]
struct Series {
    #[prost(message, repeated, tag = "1")]
    hour: Vec<Step>,
    #[prost(message, repeated, tag = "2")]
    day: Vec<Step>,
}

#[derive(PartialEq, Message)]
struct Step {
    /// In Unix seconds.
    #[prost(int64, tag = "1")]
    start: i64,
    #[prost(uint32, tag = "2")]
    measurements: u32,
    #[prost(message, required, tag = "3")]
    sum: Amounts,
}

/// Memory and disk are in bytes, and requests per second.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Amounts {
    #[prost(float, tag = "1")]
    pub(crate) cores: f32,
    #[prost(float, tag = "2")]
    pub(crate) memory: f32,
    #[prost(float, tag = "3")]
    pub(crate) requests: f32,
    #[prost(float, tag = "4")]
    pub(crate) disk: f32,
}

impl History {
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            stored: Mutex::default(),
            saving: Mutex::default(),
        }
    }

    pub(super) fn load(&self) -> io::Result<()> {
        if self.path.exists() {
            let bytes = std::fs::read(&self.path)?;
            *self.stored.lock() = Stored::decode(bytes.as_slice()).map_err(io::Error::other)?;
        }
        Ok(())
    }

    pub(crate) fn save(&self) -> io::Result<()> {
        let _turn = self.saving.lock();
        let bytes = self.stored.lock().encode_to_vec();
        if bytes.is_empty() {
            return Ok(());
        }
        pontoon_files::replace(&self.path, &bytes, PRIVATE, Durability::ContentSynced)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.stored.lock().encoded_len() as u64
    }

    pub(super) fn key_hashes(&self) -> BTreeSet<u64> {
        let stored = self.stored.lock();
        stored.series.keys().map(|key| Index::hash(key)).collect()
    }

    pub(crate) fn add(&self, now: i64, round: BTreeMap<String, Amounts>) {
        let mut stored = self.stored.lock();
        let all = &mut stored.series;
        for (key, amounts) in round {
            let series = all.entry(key).or_default();
            add(&mut series.hour, HOUR, now, amounts);
            add(&mut series.day, DAY, now, amounts);
        }
        all.retain(|_, series| {
            expire(&mut series.hour, HOUR, now);
            expire(&mut series.day, DAY, now);
            !series.day.is_empty()
        });
        while all.len() > HISTORY_SERIES_COUNT
            && let Some(key) = least_needed(all)
        {
            all.remove(&key);
        }
    }

    /// The means of each step, the oldest first.
    pub(crate) fn points(&self, question: &UsageQuestion) -> Vec<UsagePoint> {
        let stored = self.stored.lock();
        let of_node = stored.steps(NODE_SERIES, question.step_seconds).iter();
        let rounds: BTreeMap<_, _> = of_node.map(|it| (it.start, it.measurements)).collect();
        let mut means = BTreeMap::<i64, Amounts>::new();
        for key in &question.series {
            for step in stored.steps(key, question.step_seconds) {
                let all = rounds.get(&step.start).filter(|_| question.is_share);
                let count = all.copied().unwrap_or(step.measurements).max(1);
                let mean = means.entry(step.start).or_default();
                mean.include(step.sum, count as f32);
            }
        }
        let asked = means.range(question.since_unix_seconds..);
        let points = asked.map(|(start, mean)| UsagePoint {
            unix_seconds: *start,
            cpu_cores: Some(mean.cores.into()),
            memory_bytes: Some(mean.memory as u64),
            requests_per_second: Some(mean.requests.into()),
            disk_bytes: Some(mean.disk as u64),
        });
        points.collect()
    }
}

impl Stored {
    fn steps(&self, key: &str, step_seconds: u32) -> &[Step] {
        match self.series.get(key) {
            Some(series) if step_seconds == HOUR.step_seconds => &series.hour,
            Some(series) if step_seconds == DAY.step_seconds => &series.day,
            _ => &[],
        }
    }
}

impl Amounts {
    fn include(&mut self, other: Self, divisor: f32) {
        self.cores += other.cores / divisor;
        self.memory += other.memory / divisor;
        self.requests += other.requests / divisor;
        self.disk += other.disk / divisor;
    }
}

fn add(steps: &mut Vec<Step>, resolution: Resolution, now: i64, sum: Amounts) {
    let start = now - now.rem_euclid(resolution.step_seconds.into());
    if let Some(step) = steps.iter_mut().rfind(|it| it.start == start) {
        step.measurements += 1;
        step.sum.include(sum, 1.0);
        return;
    }
    // Steps do not expire while a clock that was set back is behind them.
    if steps.len() > (resolution.span_seconds / resolution.step_seconds) as usize {
        steps.remove(0);
    }
    steps.push(Step {
        start,
        measurements: 1,
        sum,
    });
}

fn expire(steps: &mut Vec<Step>, resolution: Resolution, now: i64) {
    steps.retain(|step| step.start >= now - i64::from(resolution.span_seconds));
    steps.shrink_to_fit();
}

/// Pods and Jobs go before all others, and of them the one that ended first.
fn least_needed(all: &BTreeMap<String, Series>) -> Option<String> {
    let ranked = all.iter().map(|(key, series)| {
        let lasts = !matches!(key.split('/').nth(1), Some("Pod" | "Job"));
        let last = series.hour.last().or(series.day.last());
        (lasts, last.map(|step| step.start), key)
    });
    ranked.min().map(|(_, _, key)| key.clone())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const WEB: &str = "uid/Deployment/web";

    fn round(keys: &[&str]) -> BTreeMap<String, Amounts> {
        let amounts = Amounts {
            memory: 100.0,
            ..Amounts::default()
        };
        keys.iter().map(|it| ((*it).to_owned(), amounts)).collect()
    }

    fn memory(history: &History, resolution: Resolution, is_share: bool) -> Vec<u64> {
        let points = history.points(&UsageQuestion {
            series: vec![WEB.to_owned()],
            step_seconds: resolution.step_seconds,
            since_unix_seconds: 0,
            is_share,
        });
        points.iter().map(|it| it.memory_bytes.unwrap()).collect()
    }

    #[test]
    fn a_share_counts_only_for_the_time_that_it_was_on_the_node() {
        let history = History::new(PathBuf::new());
        history.add(0, round(&[NODE_SERIES, WEB]));
        history.add(10, round(&[NODE_SERIES]));
        assert_eq!(memory(&history, HOUR, true), [50]);
        assert_eq!(memory(&history, HOUR, false), [100]);
    }

    #[test]
    fn a_day_outlasts_a_restart_and_a_flood_of_pods() {
        let home = tempfile::tempdir().unwrap();
        let history = History::new(home.path().join("usage"));
        for now in (10..90_000).step_by(20) {
            history.add(now, round(&[WEB]));
        }
        let pods = (0..HISTORY_SERIES_COUNT + 5).map(|it| format!("uid/Pod/{it}"));
        history.add(90_000, pods.map(|it| (it, Amounts::default())).collect());
        history.save().unwrap();
        let history = History::new(home.path().join("usage"));
        history.load().unwrap();
        assert_eq!(history.key_hashes().len(), HISTORY_SERIES_COUNT);
        assert_eq!(memory(&history, HOUR, false), [100; 180]);
        assert_eq!(memory(&history, DAY, false), [100; 288]);
        history.add(200_000, round(&[]));
        assert!(history.key_hashes().is_empty());
    }
}
