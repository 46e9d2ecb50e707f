//! Types command lines at a cluster and captures what they print.
#![allow(clippy::unwrap_used)]

use crate::{command::Subcommand, embed, invocation::Invocation, session};
use crate::{
    console::{Console, Terminal},
    globals::Surroundings,
};
use clap::FromArgMatches as _;
use parking_lot::Mutex;
use pontoon_client::Client;
use pontoon_test_cluster::{Cluster, Server};
use pontoon_world::manual;
use std::{io::Write, sync::Arc};
use tokio::sync::watch;

pub fn command() -> clap::Command {
    crate::internal::augment(clap::Command::new("pontoon"))
}

/// What a command did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Done {
    pub code: u8,
    pub output: String,
    pub errors: String,
}

impl Done {
    /// What it printed, when it did what it was told and complained of nothing.
    #[track_caller]
    pub fn fine(self) -> String {
        assert_eq!(
            (self.code, self.errors.as_str()),
            (0, ""),
            "{}",
            self.output
        );
        self.output
    }

    /// Requires the exit code 0, whatever it complained of.
    #[track_caller]
    pub fn succeeded(self) -> Self {
        assert_eq!(self.code, 0, "{self:?}");
        self
    }

    /// What it complained of, when it failed.
    #[track_caller]
    pub fn failed(self) -> String {
        assert_eq!(self.code, 1, "{self:?}");
        self.errors
    }
}

#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}

#[track_caller]
pub fn assert_starts(text: &str, start: &str) {
    assert!(text.starts_with(start), "{start:?} does not start: {text}");
}

/// A stream that can be read while it is written.
#[derive(Clone)]
pub struct Captured {
    bytes: Arc<Mutex<Vec<u8>>>,
    length: watch::Sender<usize>,
}

impl Captured {
    pub fn new() -> Self {
        Self {
            bytes: Arc::default(),
            length: watch::channel(0).0,
        }
    }

    pub fn text(&self) -> String {
        String::from_utf8(self.bytes.lock().clone()).unwrap()
    }

    /// Waits until it holds a text.
    pub async fn until(&self, wanted: &str) {
        let mut length = self.length.subscribe();
        while !self.text().contains(wanted) {
            length.changed().await.unwrap();
        }
    }
}

impl Write for Captured {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.bytes.lock().extend_from_slice(bytes);
        self.length.send_modify(|length| *length += bytes.len());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// A cluster, and a person at it.
pub struct Harness {
    pub cluster: Cluster,
    pub server: Server,
    client: Client,
}

pub const SURROUNDINGS: Surroundings = Surroundings {
    now: || "2026-01-02T03:14:05Z".parse().unwrap(),
    command,
    version: "0.1.0",
    variable: |name| match name {
        // An editor that does what the object itself says.
        "EDITOR" => Some(
            "sed -i -e 's/replicas: 3/replicas: 5/' -e 's/replicas: 7/replicas: -7/'".to_owned(),
        ),
        // Programs that stand for kustomize and curl.
        "PATH" => Some(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/bin").to_owned()),
        _ => None,
    },
};

impl Harness {
    pub async fn new() -> Self {
        let made = "2026-01-02T03:04:05Z".parse().unwrap();
        let cluster = Cluster::new(manual::world(made, 1).0);
        let server = cluster.serve().await;
        let client = cluster.client(&[server.address]);
        Self {
            cluster,
            server,
            client,
        }
    }

    /// The same cluster, as a program that embeds the verbs has it.
    pub fn embedded(&self) -> embed::Cluster {
        embed::Cluster::new(self.cluster.client(&[self.server.address]))
    }

    /// Applies manifests, which must succeed without a complaint.
    pub async fn apply(&self, manifests: &str) -> String {
        self.run_with("apply -f -", manifests).await.fine()
    }

    /// Types each line that begins with `$`, and expects the lines under it as [`Done::fine`] gives
    /// them. If the first of those begins with `!`, they are what [`Done::failed`] gives.
    ///
    /// Indentation does not count. `TEXT...` is the start of an answer, and `...TEXT...` a part.
    /// An answer that has no line end closes with `%`.
    pub async fn session(&self, steps: &str) {
        let steps = String::from_iter(steps.lines().map(|it| format!("{}\n", it.trim_start())));
        for step in steps.strip_prefix("$ ").unwrap().split("\n$ ") {
            let (line, expected) = step.split_once('\n').unwrap_or((step, ""));
            // An assertion of `Done` does not know its line.
            println!("$ {line}");
            let done = Box::pin(self.run(line)).await;
            match expected.strip_prefix("! ") {
                Some(expected) => assert_answer(&done.failed(), expected),
                None => assert_answer(&done.fine(), expected),
            }
        }
    }

    /// Types a line; words in single quotes are one.
    pub async fn run(&self, line: &str) -> Done {
        self.run_with(line, "").await
    }

    /// Types a line, with standard input.
    pub async fn run_with(&self, line: &str, input: &str) -> Done {
        self.run_beside(line, input, async |_| {}).await
    }

    /// Types a line while `beside` reads its output and acts on the cluster. Waits for both.
    pub async fn run_beside(
        &self,
        line: &str,
        input: &str,
        beside: impl AsyncFnOnce(&Captured),
    ) -> Done {
        let (output, errors) = (Captured::new(), Captured::new());
        let running = Box::pin(self.start(line, input, output.clone(), errors.clone()));
        let (code, ()) = tokio::join!(running, beside(&output));
        Done {
            code,
            output: output.text(),
            errors: errors.text(),
        }
    }

    /// Types a line that must not end by itself. Gives what it has printed when `beside` is done.
    pub async fn interrupt(&self, line: &str, beside: impl AsyncFnOnce(&Captured)) -> String {
        let output = Captured::new();
        tokio::select! {
            code = self.start(line, "", output.clone(), Captured::new()) => panic!("it ended with {code}"),
            () = beside(&output) => output.text(),
        }
    }

    /// Types a line whose output is read while it runs.
    pub async fn start(&self, line: &str, input: &str, output: Captured, errors: Captured) -> u8 {
        let matches = command()
            .no_binary_name(true)
            .try_get_matches_from(words(line));
        let matches = matches.unwrap_or_else(|error| panic!("{error}"));
        let invocation = Invocation::read(&matches, SURROUNDINGS).unwrap();
        let terminal = Terminal {
            input: false,
            output: false,
            errors: false,
            colour: false,
        };
        let input = std::io::Cursor::new(input.as_bytes().to_vec());
        let mut console = Console::new(
            Box::new(output),
            Box::new(errors),
            Box::new(input),
            terminal,
        );
        let (client, globals) = (&self.client, &invocation.globals);
        let open = || {
            Ok(session::over(
                client.clone(),
                "default",
                globals,
                &SURROUNDINGS,
            ))
        };
        let verb = Subcommand::from_arg_matches(&matches).unwrap();
        verb.run(&open, &invocation, &mut console).await
    }
}

/// See [`Harness::session`].
fn assert_answer(answer: &str, expected: &str) {
    let expected = expected.strip_suffix('\n').unwrap_or(expected);
    if let Some(start) = expected.strip_suffix("...") {
        return match start.strip_prefix("...") {
            Some(part) => assert_contains(answer, part),
            None => assert_starts(answer, start),
        };
    }
    match expected.strip_suffix('%') {
        Some(whole) => assert_eq!(answer, whole),
        None if expected.is_empty() => assert_eq!(answer, ""),
        None => assert_eq!(answer, format!("{expected}\n")),
    }
}

/// Splits as a shell does, as far as single quotes go.
pub fn words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quoted = false;
    for c in line.chars() {
        match c {
            '\'' => quoted = !quoted,
            ' ' if !quoted => words.push(String::new()),
            c => words.last_mut().unwrap().push(c),
        }
    }
    words
}
