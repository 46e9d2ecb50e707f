//! Series of usage, each at two resolutions. They are in memory, with a copy in one file.

use super::packed::PackedLists;
use crate::limits::HISTORY_SERIES_COUNT;
use parking_lot::Mutex;
use pontoon_files::{Durability, PRIVATE};
use pontoon_types::usage::kept::{DAY, HOUR, Index, NODE_SERIES, Resolution};
use pontoon_wire::internal::node::v1::UsageQuestion;
use pontoon_wire::internal::pontoon::v1::UsagePoint;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::io;
use std::path::PathBuf;

/// A series grows by this many steps at a time. Doubling would waste a third of its memory.
const GROWTH_STEPS: usize = 8;

pub(crate) struct History {
    path: PathBuf,
    tables: Mutex<Tables>,
    saving: Mutex<()>,
}

#[derive(Default)]
struct Tables {
    hour: Table,
    day: Table,
}

/// All series at one resolution.
#[derive(Default)]
struct Table {
    /// Those of the last round.
    measured: BTreeMap<String, Vec<Step>>,
    /// The others. Most are of pods that are gone.
    idle: PackedLists<Step>,
}

/// The format of the file. Several of them in a row decode as one.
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

#[derive(Clone, Copy, PartialEq, Message)]
struct Step {
    /// In Unix seconds.
    #[prost(int64, tag = "1")]
    start: i64,
    #[prost(uint32, tag = "2")]
    measurements: u32,
    #[prost(message, required, tag = "3")]
    sum: Amounts,
}

/// Memory and disk are in bytes. Requests and errors are per second.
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
    #[prost(float, tag = "5")]
    pub(crate) errors: f32,
}

impl History {
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            tables: Mutex::default(),
            saving: Mutex::default(),
        }
    }

    pub(super) fn load(&self) -> io::Result<()> {
        if self.path.exists() {
            let bytes = std::fs::read(&self.path)?;
            let stored = Stored::decode(bytes.as_slice()).map_err(io::Error::other)?;
            let mut tables = Tables::default();
            for (key, series) in stored.series {
                tables.hour.idle.push(&key, &series.hour);
                tables.day.idle.push(&key, &series.day);
            }
            *self.tables.lock() = tables;
        }
        Ok(())
    }

    pub(crate) fn save(&self) -> io::Result<()> {
        let _turn = self.saving.lock();
        let mut bytes = Vec::<u8>::with_capacity(self.bytes() as usize);
        for part in self.tables.lock().stored() {
            part.encode(&mut bytes).map_err(io::Error::other)?;
        }
        if bytes.is_empty() {
            return Ok(());
        }
        pontoon_files::replace(&self.path, &bytes, PRIVATE, Durability::ContentSynced)
    }

    pub(super) fn bytes(&self) -> u64 {
        let tables = self.tables.lock();
        tables.stored().map(|it| it.encoded_len() as u64).sum()
    }

    pub(super) fn key_hashes(&self) -> BTreeSet<u64> {
        let tables = self.tables.lock();
        tables.day.iter().map(|(key, _)| Index::hash(key)).collect()
    }

    pub(crate) fn add(&self, now: i64, round: BTreeMap<String, Amounts>) {
        let mut tables = self.tables.lock();
        tables.hour.add(HOUR, now, &round);
        tables.day.add(DAY, now, &round);
        let count = tables.day.iter().count();
        if count > HISTORY_SERIES_COUNT {
            let keys = tables.least_needed(count - HISTORY_SERIES_COUNT);
            tables.hour.remove(&keys);
            tables.day.remove(&keys);
        }
    }

    /// The means of each step, the oldest first.
    pub(crate) fn points(&self, question: &UsageQuestion) -> Vec<UsagePoint> {
        let tables = self.tables.lock();
        let of_node = tables.steps(NODE_SERIES, question.step_seconds).iter();
        let rounds: BTreeMap<_, _> = of_node.map(|it| (it.start, it.measurements)).collect();
        let mut means = BTreeMap::<i64, Amounts>::new();
        for key in &question.series {
            for step in tables.steps(key, question.step_seconds) {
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
            errors_per_second: Some(mean.errors.into()),
            disk_bytes: Some(mean.disk as u64),
        });
        points.collect()
    }
}

impl Tables {
    fn steps(&self, key: &str, step_seconds: u32) -> &[Step] {
        if step_seconds == HOUR.step_seconds {
            self.hour.steps(key)
        } else if step_seconds == DAY.step_seconds {
            self.day.steps(key)
        } else {
            &[]
        }
    }

    /// Each key with the steps of its hour and of its day.
    fn series(&self) -> impl Iterator<Item = (&str, &[Step], &[Step])> {
        let mut hours: Vec<(&str, &[Step])> = Vec::with_capacity(self.hour.iter().count());
        hours.extend(self.hour.iter());
        hours.sort_unstable_by_key(|it| it.0);
        let days = self.day.iter();
        days.map(move |(key, day)| {
            let found = hours.binary_search_by_key(&key, |it| it.0);
            let hour = found.map(|at| hours[at].1);
            (key, hour.unwrap_or_default(), day)
        })
    }

    fn stored(&self) -> impl Iterator<Item = Stored> {
        self.series().map(|(key, hour, day)| {
            let (hour, day) = (hour.to_vec(), day.to_vec());
            let series = BTreeMap::from([(key.to_owned(), Series { hour, day })]);
            Stored { series }
        })
    }

    /// Pods and Jobs go before all others, and of them those that ended first.
    fn least_needed(&self, count: usize) -> BTreeSet<String> {
        let ranked = self.series().map(|(key, hour, day)| {
            let lasts = !matches!(key.split('/').nth(1), Some("Pod" | "Job"));
            (lasts, hour.last().or(day.last()).map(|it| it.start), key)
        });
        let mut first = BinaryHeap::with_capacity(count + 1);
        for rank in ranked {
            first.push(rank);
            if first.len() > count {
                first.pop();
            }
        }
        first
            .into_iter()
            .map(|(_, _, key)| key.to_owned())
            .collect()
    }
}

impl Table {
    fn iter(&self) -> impl Iterator<Item = (&str, &[Step])> {
        let measured = self.measured.iter();
        let measured = measured.map(|(key, steps)| (key.as_str(), steps.as_slice()));
        measured.chain(self.idle.iter())
    }

    fn steps(&self, key: &str) -> &[Step] {
        let measured = self.measured.get(key).map(Vec::as_slice);
        measured.or_else(|| self.idle.get(key)).unwrap_or_default()
    }

    fn add(&mut self, resolution: Resolution, now: i64, round: &BTreeMap<String, Amounts>) {
        let is_recent = |step: &Step| step.start >= now - i64::from(resolution.span_seconds);
        for (key, steps) in self
            .measured
            .extract_if(.., |key, _| !round.contains_key(key))
        {
            self.idle.push(&key, &steps);
        }
        for (key, amounts) in round {
            let earlier = || self.idle.get(key).unwrap_or_default().to_vec();
            let steps = self.measured.entry(key.clone()).or_insert_with(earlier);
            add(steps, resolution, now, *amounts);
            steps.retain(is_recent);
        }
        self.idle.retain(|key| !round.contains_key(key), is_recent);
    }

    fn remove(&mut self, keys: &BTreeSet<String>) {
        self.measured.retain(|key, _| !keys.contains(key));
        self.idle.remove_lists(|key| keys.contains(key));
    }
}

impl Amounts {
    fn include(&mut self, other: Self, divisor: f32) {
        self.cores += other.cores / divisor;
        self.memory += other.memory / divisor;
        self.requests += other.requests / divisor;
        self.disk += other.disk / divisor;
        self.errors += other.errors / divisor;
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
    if steps.len() == steps.capacity() {
        steps.reserve_exact(GROWTH_STEPS);
    }
    steps.push(Step {
        start,
        measurements: 1,
        sum,
    });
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
    fn a_file_without_errors_opens_and_gains_them() {
        let file = tempfile::NamedTempFile::new().unwrap();
        // The series `s`, with one measurement of two requests per second in its day.
        let released = b"\x0a\x10\x0a\x01s\x12\x0b\x12\x09\x10\x01\x1a\x05\x1d\0\0\0\x40";
        std::fs::write(file.path(), released).unwrap();
        let history = History::new(file.path().to_owned());
        history.load().unwrap();
        let amounts = Amounts {
            requests: 4.0,
            errors: 4.0,
            ..Amounts::default()
        };
        history.add(10, [("s".to_owned(), amounts)].into());
        let points = history.points(&UsageQuestion {
            series: vec!["s".to_owned()],
            step_seconds: DAY.step_seconds,
            ..UsageQuestion::default()
        });
        assert_eq!(points[0].requests_per_second, Some(3.0));
        assert_eq!(points[0].errors_per_second, Some(2.0));
    }

    #[test]
    fn a_series_is_packed_during_a_pause_and_goes_on_after_it() {
        let history = History::new(PathBuf::new());
        history.add(0, round(&[WEB]));
        history.add(20, round(&[]));
        assert!(history.tables.lock().day.measured.is_empty());
        history.add(40, round(&[WEB]));
        assert!(history.tables.lock().day.idle.items().is_empty());
        assert_eq!(memory(&history, HOUR, false), [100; 2]);
        history.add(4_000, round(&[]));
        assert!(memory(&history, HOUR, false).is_empty());
        assert_eq!(memory(&history, DAY, false), [100]);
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
