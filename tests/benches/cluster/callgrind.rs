//! A server under callgrind, which is controlled through vgdb.

use crate::server::{self, Mode, Server};
use anyhow::{Context as _, Result};
use std::{fs, path::Path, process::Command};

const FLAGS: &[&str] = &[
    "--tool=callgrind",
    "--instr-atstart=no",
    // Valgrind runs one thread at a time. By default, a busy one can starve the others.
    "--fair-sched=yes",
    // Demangling would merge all instances of a generic function, and so their callers.
    "--demangle=no",
];

/// Killed when dropped.
#[derive(Debug)]
pub struct Callgrind {
    pub server: Server,
    dumps: usize,
}

impl Callgrind {
    /// Starts a server without instrumentation.
    pub async fn start() -> Result<Self> {
        let directory = server::directory()?;
        let home = directory.path().display();
        let mut command = Command::new("valgrind");
        command
            .args(FLAGS)
            .arg(format!("--vgdb-prefix={home}/vgdb"))
            .arg(format!("--callgrind-out-file={home}/dump"))
            .arg(server::binary()?);
        let server =
            Server::start_command(command, Mode::Server, &directory, server::ANY_PORT, &[]);
        let server = server.await.context("under valgrind")?;
        Ok(Self { server, dumps: 0 })
    }

    /// Switches instrumentation on. Valgrind then translates all code again.
    pub fn instrument(&self) -> Result<()> {
        self.monitor(&["instrumentation", "on"])
    }

    /// Resets the counters.
    pub fn zero(&self) -> Result<()> {
        self.monitor(&["zero"])
    }

    /// Writes the counters to `path`, with the number of operations in the header.
    pub fn dump(&mut self, operations: usize, path: &Path) -> Result<()> {
        self.monitor(&["dump", &format!("operations={operations}")])?;
        self.dumps += 1;
        let dump = self.server.home().join(format!("dump.{}", self.dumps));
        fs::copy(dump, path).context("cannot copy callgrind's dump")?;
        Ok(())
    }

    /// Returns when callgrind has executed the command.
    fn monitor(&self, command: &[&str]) -> Result<()> {
        let home = self.server.home().display();
        let mut vgdb = Command::new("vgdb");
        vgdb.arg(format!("--vgdb-prefix={home}/vgdb"));
        vgdb.arg(format!("--pid={}", self.server.pid()));
        pontoon_launcher::run(vgdb.args(command))?;
        Ok(())
    }
}
