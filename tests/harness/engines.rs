//! A containerd and a dockerd of a test's own. Those of the machine are never touched.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Both daemons. They end with their containers when this is dropped, or when the test process dies.
#[derive(Debug)]
pub struct Engines {
    script: Child,
    directory: PathBuf,
}

impl Engines {
    /// Starts them and waits until Docker answers. `root` is the root of the repository.
    #[must_use]
    pub fn start(root: &Path) -> Self {
        let directory = tempfile::Builder::new()
            .prefix("pontoon-engines-")
            .tempdir();
        let directory = directory.expect("temporary files can be made").keep();
        let script = Command::new(root.join("tests/harness/engines.sh"))
            .arg(&directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the script is in the repository");
        let mut engines = Self { script, directory };
        engines.await_docker();
        engines
    }

    /// The socket of `docker` or `containerd`.
    #[must_use]
    pub fn socket(&self, daemon: &str) -> String {
        format!("{}/{daemon}.sock", self.directory.display())
    }

    /// The flags that give an agent these runtimes, such as `process,docker`.
    #[must_use]
    pub fn flags(&self, runtimes: &str) -> [String; 3] {
        let socket = |daemon| format!("--{daemon}-socket={}", self.socket(daemon));
        [
            format!("--runtime={runtimes}"),
            socket("containerd"),
            socket("docker"),
        ]
    }

    /// The process of dockerd.
    #[must_use]
    pub fn dockerd(&self) -> i32 {
        let text = std::fs::read_to_string(self.directory.join("docker.pid"));
        text.expect("dockerd has started")
            .trim()
            .parse()
            .expect("a pid is a number")
    }

    /// Starts dockerd again after it was killed.
    pub fn revive_docker(&mut self) {
        let input = self.script.stdin.as_mut().expect("it is piped");
        input.write_all(b"\n").expect("the script listens");
        self.await_docker();
    }

    /// What Docker's own client prints for these words.
    pub fn docker(&self, words: &str) -> String {
        let mut client = Command::new("docker");
        client.arg("--config").arg(self.directory.join("client"));
        client.arg(format!("--host=unix://{}", self.socket("docker")));
        run(&mut client, words)
    }

    /// What containerd's own client prints for these words.
    pub fn ctr(&self, words: &str) -> String {
        run(
            Command::new("ctr").args(["--address", &self.socket("containerd")]),
            words,
        )
    }

    fn await_docker(&mut self) {
        let output = BufReader::new(self.script.stdout.as_mut().expect("it is piped"));
        let mut said = Vec::new();
        for line in output.lines().map_while(Result::ok) {
            if line == "ready" {
                return;
            }
            said.push(line);
        }
        panic!("dockerd does not start; it needs root and deploy/packages.sh: {said:#?}");
    }
}

impl Drop for Engines {
    fn drop(&mut self) {
        // Waiting closes the script's input.
        let _ = self.script.wait();
    }
}

fn run(client: &mut Command, words: &str) -> String {
    let output = client.args(words.split(' ')).output();
    let output = output.expect("the client is installed; run deploy/packages.sh");
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{client:?}: {complaint}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
