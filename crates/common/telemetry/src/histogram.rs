//! Histograms with buckets of their own, which count a sample at once.
//!
//! Those of `metrics` keep each sample until the next upkeep, and allocate for that.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

/// Names and values are constants, so the number of series is bounded.
type Label = (&'static str, &'static str);
type Family = BTreeMap<Vec<Label>, Histogram>;

static FAMILIES: Mutex<BTreeMap<&str, Family>> = Mutex::new(BTreeMap::new());

/// One series of [`crate::Metrics::render`]. A hot path keeps it: recording allocates nothing.
#[derive(Debug, Clone)]
pub struct Histogram {
    bounds: &'static [f64],
    samples: Arc<Mutex<Samples>>,
}

#[derive(Debug, Clone)]
struct Samples {
    /// For each bound, and for what is above the last. Not cumulative.
    counts: Vec<u64>,
    sum: f64,
}

impl Histogram {
    /// Finds a series, or makes it with these ascending upper bounds.
    #[must_use]
    pub fn register(name: &'static str, labels: &[Label], bounds: &'static [f64]) -> Self {
        let mut families = FAMILIES.lock();
        let family = families.entry(name).or_default();
        if let Some(known) = family.get(labels) {
            return known.clone();
        }
        let counts = vec![0; bounds.len() + 1];
        let samples = Arc::new(Mutex::new(Samples { counts, sum: 0.0 }));
        let made = Self { bounds, samples };
        family.insert(labels.to_vec(), made.clone());
        made
    }

    /// Counts a sample.
    pub fn record(&self, value: f64) {
        let bucket = self.bounds.partition_point(|bound| *bound < value);
        let mut samples = self.samples.lock();
        samples.counts[bucket] += 1;
        samples.sum += value;
    }

    fn write(&self, text: &mut String, name: &str, labels: &[Label]) -> std::fmt::Result {
        let Samples { counts, sum } = self.samples.lock().clone();
        let mut pairs = String::new();
        for (label, value) in labels {
            write!(pairs, "{label}={value:?},")?;
        }
        let bounds = self.bounds.iter().map(f64::to_string);
        let mut total = 0_u64;
        for (bound, count) in bounds.chain(["+Inf".to_owned()]).zip(counts) {
            total += count;
            writeln!(text, "{name}_bucket{{{pairs}le={bound:?}}} {total}")?;
        }
        pairs.pop();
        writeln!(text, "{name}_sum{{{pairs}}} {sum}")?;
        writeln!(text, "{name}_count{{{pairs}}} {total}")
    }
}

/// Appends all series, in the text format of Prometheus.
pub(crate) fn render(text: &mut String) {
    let families = FAMILIES.lock().clone();
    for (name, family) in families {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "# TYPE {name} histogram");
        for (labels, histogram) in family {
            let _ = histogram.write(text, name, &labels);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_cumulative_and_include_their_bound() {
        for value in [0.5, 1.0, 3.0] {
            Histogram::register("wait", &[("name", "a")], &[0.5, 2.0]).record(value);
        }
        let expected = r#"# TYPE wait histogram
wait_bucket{name="a",le="0.5"} 1
wait_bucket{name="a",le="2"} 2
wait_bucket{name="a",le="+Inf"} 3
wait_sum{name="a"} 4.5
wait_count{name="a"} 3
"#;
        let text = crate::Metrics::install().render();
        assert!(text.contains(expected), "{text}");
    }
}
