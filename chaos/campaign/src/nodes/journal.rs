//! One file to which all clients and pods append lines. Times are of the monotonic clock, which all
//! namespaces share and no fault changes.

use anyhow::{Context as _, Result};
use nix::time::{ClockId, clock_gettime};
use pontoon_history::Moment;
use pontoon_history::outage::{History, Path, Process, Request};
use std::fs::{File, OpenOptions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::time::Duration;

/// The time since the real machine booted.
pub(crate) fn now() -> Moment {
    let time = clock_gettime(ClockId::CLOCK_MONOTONIC).expect("Linux has this clock");
    Moment(u64::try_from(Duration::from(time).as_nanos()).unwrap_or(u64::MAX))
}

/// The time from one moment to a later one.
pub(crate) fn between(from: Moment, to: Moment) -> Duration {
    Duration::from_nanos(to.0.saturating_sub(from.0))
}

pub(crate) enum Entry {
    Request(Request),
    Beat(Process),
}

impl Entry {
    pub(crate) fn beat(workload: &str, place: &str, born: Moment) -> Self {
        Self::Beat(Process {
            workload: workload.to_owned(),
            place: place.to_owned(),
            from: born,
            to: now(),
        })
    }

    fn line(&self) -> String {
        match self {
            Self::Request(Request { path, at, outcome }) => {
                let way = match path {
                    Path::Service(_) => "service",
                    Path::Ingress(_) => "ingress",
                };
                let (Ok(text) | Err(text)) = outcome;
                let (is_ok, text) = (outcome.is_ok(), text.replace('\n', " "));
                format!("{} {way} {} {is_ok} {text}\n", at.0, path.node())
            }
            Self::Beat(it) => {
                let (from, to) = (it.from.0, it.to.0);
                format!("{to} beat {} {from} {}\n", it.workload, it.place)
            }
        }
    }

    fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.splitn(5, ' ').collect();
        let [at, kind, name, detail, text] = words[..] else {
            return None;
        };
        let (at, name, text) = (Moment(at.parse().ok()?), name.to_owned(), text.to_owned());
        let path = match kind {
            "service" => Path::Service(name),
            "ingress" => Path::Ingress(name),
            "beat" => {
                return Some(Self::Beat(Process {
                    workload: name,
                    place: text,
                    from: Moment(detail.parse().ok()?),
                    to: at,
                }));
            }
            _ => return None,
        };
        let outcome = if detail == "true" {
            Ok(text)
        } else {
            Err(text)
        };
        Some(Self::Request(Request { path, at, outcome }))
    }
}

pub(crate) struct Writer(File);

impl Writer {
    pub(crate) fn open(path: &std::path::Path) -> Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(path);
        Ok(Self(file.context("open the journal")?))
    }

    /// Ends the process if that fails: a lost line could be the one that shows a fault.
    pub(crate) fn write(&self, entry: &Entry) {
        if let Err(error) = (&self.0).write_all(entry.line().as_bytes()) {
            eprintln!("error: write the journal: {error}");
            std::process::exit(2);
        }
    }
}

pub(crate) struct Reader {
    file: BufReader<File>,
    /// A line whose end is not written yet.
    line: String,
}

impl Reader {
    pub(crate) fn open(path: &std::path::Path) -> Result<Self> {
        let (file, line) = (BufReader::new(File::open(path)?), String::new());
        Ok(Self { file, line })
    }

    /// Adds what was written since the last call.
    pub(crate) fn read(&mut self, history: &mut History) -> Result<()> {
        while self.file.read_line(&mut self.line)? > 0 {
            let Some(line) = self.line.strip_suffix('\n') else {
                continue;
            };
            match Entry::parse(line).with_context(|| format!("the journal has {line:?}"))? {
                Entry::Request(request) => history.requests.push(request),
                Entry::Beat(beat) => {
                    let mut known = history.processes.iter_mut().rev();
                    match known.find(|it| it.from == beat.from && it.place == beat.place) {
                        Some(process) => process.to = beat.to,
                        None => history.processes.push(beat),
                    }
                }
            }
            self.line.clear();
        }
        Ok(())
    }
}
