//! What the three campaigns share: where a run takes place, and how it ends.

use anyhow::{Result, ensure};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

// A doc comment would replace the description in each program's help.
#[allow(missing_docs)]
#[derive(Debug, clap::Args)]
pub struct Places {
    /// The program under test [default: the one beside this].
    #[arg(long, env = "PONTOON_BIN")]
    program: Option<PathBuf>,
    /// Where reports, histories and logs go.
    #[arg(long, default_value = "target/chaos")]
    pub out: PathBuf,
    /// Where the machines' files lie while the run lasts. For `chaos-year`, the path must have no spaces.
    #[arg(long, default_value = "/tmp")]
    pub ground: PathBuf,
}

impl Places {
    /// The program under test.
    ///
    /// # Errors
    /// When it is not there.
    pub fn program(&self) -> Result<PathBuf> {
        let program = match &self.program {
            Some(path) => std::path::absolute(path)?,
            None => std::env::current_exe()?.with_file_name("pontoon"),
        };
        ensure!(
            program.exists(),
            "{} is not there: build the package pontoon as this was built, or set PONTOON_BIN",
            program.display()
        );
        Ok(program)
    }
}

/// 0 for a run that passed, 1 for one that failed, and 2 for one that could not be made.
pub fn exit_code(passed: Result<bool>) -> ExitCode {
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Prints whether a run passed and where its files are, and returns the former.
pub fn conclude(passed: bool, files: &Path) -> bool {
    let word = if passed { "passed" } else { "failed" };
    println!("{word}: {}", files.display());
    passed
}

/// The first line about a panic in a log, after the log's name.
#[must_use]
pub fn first_panic(name: &str, log: &[u8]) -> Option<String> {
    let log = String::from_utf8_lossy(log);
    let line = log.lines().find(|line| line.contains("panicked at"))?;
    Some(format!("{name}: {line}"))
}

/// Checks that a machine's disk can be mounted again.
///
/// # Errors
/// While the kernel has a loop device for it.
pub fn check_released(disk: &Path) -> Result<()> {
    let devices = pontoon_launcher::run(Command::new("losetup").arg("--associated").arg(disk))?;
    ensure!(devices.is_empty(), "{devices}");
    Ok(())
}

/// The items of a JSON list, which may be missing.
#[must_use]
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Whether this condition of an object is true.
#[must_use]
pub fn has_condition(object: &Value, kind: &str) -> bool {
    let mut conditions = items(&object["status"]["conditions"]).iter();
    conditions.any(|it| it["type"] == kind && it["status"] == "True")
}
