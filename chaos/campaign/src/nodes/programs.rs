//! The programs of the pods, and the client outside. They write what they see to the journal.

use crate::journal::{self, Entry};
use crate::limits::{ANSWER_BYTES, BEAT_PERIOD, REQUEST_PERIOD, REQUEST_TIMEOUT};
use anyhow::{Context as _, Result, bail};
use nix::sys::signal::{SigSet, Signal};
use pontoon_history::outage::{Path, Request};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream, ToSocketAddrs as _};
use std::sync::Arc;

/// What a pod does.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Program {
    /// Answers HTTP with its pod and node.
    Serve,
    /// Sends requests to the service.
    Ask,
    /// Gives signs of life.
    Beat { workload: String },
}

impl Program {
    /// Runs until it is killed. It ignores SIGTERM, so a pod that is replaced lives on for a while.
    pub(crate) fn run(self) -> Result<()> {
        SigSet::from(Signal::SIGTERM).thread_block()?;
        let variable = |name| std::env::var(name).with_context(|| format!("read ${name}"));
        let node = variable("NODE")?;
        let place = format!("{}@{node}", variable("POD")?);
        let journal = Arc::new(journal::Writer::open(variable("JOURNAL")?.as_ref())?);
        match self {
            Self::Serve => serve(&place),
            Self::Ask => loop {
                ask(&journal, Path::Service(node.clone()), "web".to_owned());
                std::thread::sleep(REQUEST_PERIOD);
            },
            Self::Beat { workload } => {
                let born = journal::now();
                loop {
                    journal.write(&Entry::beat(&workload, &place, born));
                    std::thread::sleep(BEAT_PERIOD);
                }
            }
        }
    }
}

fn serve(place: &str) -> Result<()> {
    let length = place.len();
    let head = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}");
    for stream in TcpListener::bind("0.0.0.0:8080")?.incoming() {
        let (stream, answer) = (stream?, format!("{head}\r\n\r\n{place}"));
        stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
        std::thread::spawn(move || {
            let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
            if lines.any(|line| line.is_empty()) {
                let _ = (&stream).write_all(answer.as_bytes());
            }
        });
    }
    Ok(())
}

/// Sends one request on a new connection. It has its own thread, so that one that hangs holds
/// back no other.
pub(crate) fn ask(journal: &Arc<journal::Writer>, path: Path, host: String) {
    let journal = Arc::clone(journal);
    std::thread::spawn(move || {
        let at = journal::now();
        let outcome = get(&host, "/").map_err(|error| format!("{error:#}"));
        journal.write(&Entry::Request(Request { path, at, outcome }));
    });
}

/// The body of an answer from one of our pods, which all put an `@` into it.
pub(crate) fn get(host: &str, target: &str) -> Result<String> {
    let address = (host, 80).to_socket_addrs()?.next();
    let address = address.context("no address")?;
    let mut stream = TcpStream::connect_timeout(&address, REQUEST_TIMEOUT)?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    let request = format!("GET {target} HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    let read = stream.take(ANSWER_BYTES).read_to_string(&mut answer);
    read.context("read the answer")?;
    match answer.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200") && body.contains('@') => {
            Ok(body.to_owned())
        }
        _ => bail!("{}", answer.lines().next().unwrap_or("an empty answer")),
    }
}
