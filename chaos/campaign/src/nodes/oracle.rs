//! The check that `pontoon why` reports a fault whenever a visitor has failed for 30 seconds.
//!
//! A thread follows the journal and asks `why` throughout such an outage, whatever the campaign does
//! meanwhile. The answers are judged later, when it is known whether the outage outlasted them.

use crate::journal::{self, between, now};
use crate::limits::{OUTAGE_GAP, REQUEST_TIMEOUT};
use anyhow::{Result, ensure};
use pontoon_history::outage::{History, Path, Request};
use pontoon_history::{Anomaly, Moment, Verdict};
use serde_json::Value;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The promise of docs/concepts/guarantees.md.
const DEADLINE: Duration = Duration::from_secs(30);

/// Between two runs of `why` during an outage.
const PERIOD: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Oracle {
    samples: Arc<Mutex<Vec<Sample>>>,
}

/// The answers of `why` after the deadline of an outage.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    outages: usize,
    pub(crate) reported: usize,
    unreachable: usize,
    missed: Vec<Anomaly>,
}

struct Sample {
    during: Range<Moment>,
    answer: Answer,
}

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Fault,
    /// The report without a fault, or the error of `why` while the API worked.
    NoFault(String),
    ApiUnreachable,
}

impl Oracle {
    /// `query` runs the CLI with a timeout. The thread ends when the oracle is dropped.
    pub(crate) fn start(
        &self,
        journal: &std::path::Path,
        query: impl Fn(&str) -> Result<String> + Send + 'static,
    ) -> Result<()> {
        let (mut journal, mut recent) = (journal::Reader::open(journal)?, History::default());
        let samples = Arc::downgrade(&self.samples);
        std::thread::spawn(move || {
            // The campaign reads the same journal, and fails if that cannot be read.
            while let (Some(samples), Ok(())) = (samples.upgrade(), journal.read(&mut recent)) {
                let from = now();
                recent
                    .requests
                    .retain(|it| between(it.at, from) < 2 * DEADLINE);
                // A request that hangs is in the journal only after its timeout.
                let is_due = outages(&recent.requests).iter().any(|(_, it)| {
                    between(it.start, from) >= DEADLINE
                        && between(it.end, from) <= OUTAGE_GAP + REQUEST_TIMEOUT
                });
                if is_due {
                    let (answer, during) = (ask(&query), from..now());
                    let mut samples = samples.lock().unwrap_or_else(PoisonError::into_inner);
                    samples.push(Sample { during, answer });
                }
                drop(samples);
                std::thread::sleep(PERIOD);
            }
        });
        Ok(())
    }

    pub(crate) fn summary(&self, history: &History) -> Summary {
        let samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        judge(&history.requests, &samples)
    }
}

impl Summary {
    pub(crate) fn verdict(&self) -> Verdict {
        Verdict::of(self.missed.clone())
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} outages of a path lasted {DEADLINE:?}; then `why` reported a fault {} times, none {} times, \
             and the API was unreachable {} times",
            self.outages,
            self.reported,
            self.missed.len(),
            self.unreachable
        )
    }
}

/// An error counts against `why` only if the API answers before and after it.
fn ask(query: &impl Fn(&str) -> Result<String>) -> Answer {
    let why = || -> Result<Answer> {
        let report: Value = serde_json::from_str(&query("why -o json")?)?;
        ensure!(report["objects"] != 0, "it read nothing: {report}");
        Ok(match report["faults"].as_u64() {
            Some(1..) => Answer::Fault,
            _ => Answer::NoFault(report.to_string()),
        })
    };
    let probe = || query("get namespace default");
    let answer = why().or_else(|_| {
        probe()?;
        why().or_else(|error| probe().map(|_| Answer::NoFault(format!("{error:#}"))))
    });
    answer.unwrap_or(Answer::ApiUnreachable)
}

/// From the first failed request to the last. Some requests in between may have succeeded.
fn outages(requests: &[Request]) -> Vec<(&Path, Range<Moment>)> {
    let failed = requests.iter().filter(|it| it.outcome.is_err());
    let mut failed = Vec::from_iter(failed.map(|it| (&it.path, it.at)));
    failed.sort_unstable();
    failed
        .chunk_by(|one, next| one.0 == next.0 && between(one.1, next.1) <= OUTAGE_GAP)
        .map(|all| (all[0].0, all[0].1..all[all.len() - 1].1))
        .collect()
}

fn judge(requests: &[Request], samples: &[Sample]) -> Summary {
    let mut long = outages(requests);
    long.retain(|(_, it)| between(it.start, it.end) >= DEADLINE);
    let mut summary = Summary {
        outages: long.len(),
        ..Summary::default()
    };
    for Sample { during, answer } in samples {
        // The API learns of a recovery a little earlier than the gateways do.
        let Some((path, outage)) = long.iter().find(|(_, it)| {
            between(it.start, during.start) >= DEADLINE && between(during.end, it.end) >= OUTAGE_GAP
        }) else {
            continue;
        };
        match answer {
            Answer::Fault => summary.reported += 1,
            Answer::ApiUnreachable => summary.unreachable += 1,
            Answer::NoFault(text) => {
                let (from, to, at) = (outage.start, outage.end, during.start);
                let story =
                    format!("{path} failed from {from} to {to}, and at {at} `why` said: {text}");
                summary
                    .missed
                    .push(Anomaly::new("unreported-outage", story));
            }
        }
    }
    summary
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::bail;

    fn second(number: u64) -> Moment {
        Moment(number * 1_000_000_000)
    }

    fn failures(node: &str, seconds: Range<u64>) -> Vec<Request> {
        Vec::from_iter(seconds.map(|it| Request {
            path: Path::Ingress(node.to_owned()),
            at: second(it),
            outcome: Err("500".to_owned()),
        }))
    }

    fn sample(at: u64, answer: Answer) -> Sample {
        Sample {
            during: second(at)..second(at + 1),
            answer,
        }
    }

    fn silence(at: u64) -> Sample {
        sample(at, Answer::NoFault(String::new()))
    }

    #[test]
    fn each_answer_between_the_deadline_and_the_recovery_counts() {
        let samples = [
            silence(29),
            sample(30, Answer::Fault),
            sample(35, Answer::ApiUnreachable),
            silence(40),
            silence(58),
        ];
        let it = judge(&failures("n1", 0..60), &samples);
        assert_eq!(
            [it.outages, it.reported, it.unreachable, it.missed.len()],
            [1; 4]
        );
        assert!(it.verdict().has("unreported-outage"));
    }

    #[test]
    fn short_outages_do_not_add_up() {
        for next in [failures("n1", 30..50), failures("n2", 25..50)] {
            let it = judge(&[failures("n1", 0..25), next].concat(), &[silence(40)]);
            assert!(it.outages == 0 && it.verdict().is_valid(), "{it}");
        }
    }

    #[test]
    fn only_an_unreachable_api_excuses_an_error() {
        assert_eq!(ask(&|_: &str| bail!("refused")), Answer::ApiUnreachable);
        let answer = |text: &str| ask(&|_: &str| Ok(text.to_owned()));
        assert_eq!(answer(r#"{"faults": 1, "objects": 9}"#), Answer::Fault);
        for text in [r#"{"faults": 0, "objects": 9}"#, "not JSON"] {
            assert!(matches!(answer(text), Answer::NoFault(_)), "{text}");
        }
    }
}
