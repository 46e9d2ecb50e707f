//! Figures as people read them: a line when it is known, a table at the end.

use crate::{load::Load, samples::Samples};
use serde_json::{Value, json};
use std::fmt::Write as _;

/// What a number counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Microseconds,
    Milliseconds,
    PerSecond,
    Megabytes,
    Bytes,
    /// Percent of one core.
    Percent,
    Count,
    /// A speed divided by that of the peer.
    Speedup,
}

impl Unit {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Microseconds => "µs",
            Self::Milliseconds => "ms",
            Self::PerSecond => "/s",
            Self::Megabytes => "MB",
            Self::Bytes => "B",
            Self::Percent => "% of a core",
            Self::Count => "times",
            Self::Speedup => "times as fast",
        }
    }

    const fn more_is_better(self) -> bool {
        matches!(self, Self::PerSecond | Self::Speedup)
    }
}

/// One thing that was measured.
#[derive(Debug, Clone)]
pub struct Figure {
    pub name: String,
    pub unit: Unit,
    /// One per repetition.
    pub values: Samples,
    /// Latencies of the single operations in milliseconds, where the values are not those.
    pub latencies: Samples,
    /// What the median is to reach.
    pub aim: Option<f64>,
    /// What the 99th percentile is to reach.
    pub aim_p99: Option<f64>,
    /// The reference beside it, in the same unit.
    pub peer: Option<String>,
    /// The name and the median of that reference, for the manual's tables.
    pub peer_median: Option<(&'static str, f64)>,
}

impl Figure {
    pub fn new(name: impl Into<String>, unit: Unit, values: Samples) -> Self {
        let (latencies, aim, aim_p99, peer) = (Samples::default(), None, None, None);
        Self {
            name: name.into(),
            unit,
            values,
            latencies,
            aim,
            aim_p99,
            peer,
            peer_median: None,
        }
    }

    /// Times in milliseconds.
    pub fn times(name: impl Into<String>, values: Samples) -> Self {
        Self::new(name, Unit::Milliseconds, values)
    }

    /// Counts in a second.
    pub fn rates(name: impl Into<String>, values: Samples) -> Self {
        Self::new(name, Unit::PerSecond, values)
    }

    /// The rates of a load, with its latencies.
    pub fn of_load(name: impl Into<String>, load: Load) -> Self {
        Self::rates(name, load.rates).latencies(load.latencies)
    }

    /// A value that was taken once.
    pub fn one(name: impl Into<String>, unit: Unit, value: f64) -> Self {
        Self::new(name, unit, Samples::one(value))
    }

    /// A time that was taken once.
    pub fn once(name: String, took: std::time::Duration) -> Self {
        Self::one(name, Unit::Milliseconds, took.as_secs_f64() * 1e3)
    }

    pub fn aim(mut self, aim: impl Into<Option<f64>>) -> Self {
        self.aim = aim.into();
        self
    }

    pub const fn aim_p99(mut self, aim: f64) -> Self {
        self.aim_p99 = Some(aim);
        self
    }

    pub fn peer(mut self, peer: impl Into<String>) -> Self {
        self.peer = Some(peer.into());
        self
    }

    pub fn against(mut self, name: &'static str, median: f64) -> Self {
        let text = || format!("{name} {} {}", number(median), self.unit.name());
        self.peer = self.peer.take().or_else(|| Some(text()));
        self.peer_median = Some((name, median));
        self
    }

    pub fn latencies(mut self, latencies: Samples) -> Self {
        self.latencies = latencies;
        self
    }

    /// Whether the machine reached what was aimed at.
    fn verdict(&self) -> String {
        let judge = |aim: Option<f64>, reached: f64, what: &str| {
            let aim = aim?;
            let met = if self.unit.more_is_better() {
                reached >= aim
            } else {
                reached <= aim
            };
            let verdict = if met { "met" } else { "missed" };
            Some(format!("{what}{}: {verdict}", number(aim)))
        };
        let parts = [
            judge(self.aim, self.values.median(), ""),
            judge(self.aim_p99, self.values.percentile(99.0), "p99 "),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }

    pub fn spread(&self) -> String {
        let values = &self.values;
        let mut text = format!(
            "{} / {} / {}, {} times",
            number(values.smallest()),
            number(values.median()),
            number(values.largest()),
            values.count()
        );
        let (tail, prefix) = match self.latencies.is_empty() {
            true if self.unit == Unit::Milliseconds && values.count() >= 20 => (values, ""),
            true => return text,
            false => (&self.latencies, "each "),
        };
        let [middle, late] = [50.0, 99.0].map(|percent| number(tail.percentile(percent)));
        // Writing to a String cannot fail.
        let _ = write!(text, "; {prefix}p50 {middle} ms, p99 {late} ms");
        text
    }
}

/// Three digits that count.
pub fn number(value: f64) -> String {
    match value.abs() {
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 10.0 => format!("{value:.1}"),
        size if size >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

/// All figures of a run.
#[derive(Debug, Default)]
pub struct Report {
    rows: Vec<String>,
    records: Vec<Value>,
}

impl Report {
    pub fn add(&mut self, figure: &Figure) {
        let median = format!("{} {}", number(figure.values.median()), figure.unit.name());
        let (spread, verdict) = (figure.spread(), figure.verdict());
        let aim = if verdict.is_empty() { "-" } else { &verdict };
        let peer = figure.peer.as_deref().unwrap_or("-");
        println!(
            "{}: {median} (min/median/max {spread}) aim {aim}; peer {peer}",
            figure.name
        );
        self.rows.push(format!(
            "| {} | {median} | {spread} | {aim} | {peer} |",
            figure.name
        ));
        let (values, peer) = (&figure.values, figure.peer_median);
        self.records.push(json!({
            "name": figure.name, "unit": figure.unit.name(), "median": values.median(),
            "smallest": values.smallest(), "largest": values.largest(), "count": values.count(),
            "peer": peer.map(|it| it.0), "peer_median": peer.map(|it| it.1),
        }));
    }

    /// A group that could not be measured stays visible.
    pub fn failed(&mut self, name: &str, error: &anyhow::Error) {
        let error = format!("{error:#}").replace(['\n', '|'], " ");
        self.rows
            .push(format!("| {name} | not measured | {error} | - | - |"));
    }

    /// The figures for `make qualify`.
    pub fn json(&self) -> String {
        Value::from(self.records.clone()).to_string()
    }

    pub fn table(&self) -> String {
        let head = "| what | median | min / median / max | aim | peer, in this run |\n|---|---|---|---|---|\n";
        format!("{head}{}\n", self.rows.join("\n"))
    }
}
