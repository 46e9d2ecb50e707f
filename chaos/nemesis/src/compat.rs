//! The released forms of what `pontoon_launcher` does.

use crate::machines::Machine;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

/// The file of a namespace.
#[deprecated = "use `pontoon_launcher::netns::file`"]
#[must_use]
pub fn namespace_file(name: &str) -> PathBuf {
    pontoon_launcher::netns::file(name)
}

/// Runs a program that must succeed, and gives what it wrote.
///
/// # Errors
/// With what it complained about.
#[deprecated = "use `pontoon_launcher::run`"]
pub fn run(command: &mut Command) -> anyhow::Result<String> {
    Ok(pontoon_launcher::run(command)?)
}

impl Machine {
    /// What the program wrote on its outputs since the machine was made.
    #[must_use]
    pub fn log(&self) -> &Path {
        self.program.log_path()
    }

    /// How often a program was started.
    #[must_use]
    pub fn starts(&self) -> u32 {
        self.program.runs()
    }

    /// Whether the program runs, paused or not.
    pub fn is_running(&mut self) -> bool {
        self.program.is_running()
    }

    /// The program's process id, when it was started and not ended.
    #[must_use]
    pub fn process(&self) -> Option<u32> {
        self.program.pid()
    }

    /// How the program ended by itself, if it did.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.program.ended()
    }
}
