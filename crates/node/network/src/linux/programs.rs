//! The programs that write rules, above all `nft`. Each runs for one batch and is waited for.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::journal::{Journal, Part};
use super::rules::Present;
use crate::dataplane::DataplaneError;
use crate::limits::{RULES_TIMEOUT, TOOL_OUTPUT_BYTES};
use ipnet::Ipv4Net;

/// Where system programs live when an ordinary user's PATH does not say.
const SYSTEM_DIRS: [&str; 3] = ["/usr/sbin", "/sbin", "/usr/local/sbin"];

/// Finds a program on PATH or in the directories of system programs.
pub(crate) fn find(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(SYSTEM_DIRS.iter().map(PathBuf::from))
        .map(|dir| dir.join(program))
        .find(|file| file.is_file())
}

/// The `nft` program.
#[derive(Debug, Clone)]
pub(super) struct Nft {
    path: PathBuf,
    /// The table of ours that its scripts change, and where they are noted.
    writes: Option<(Part, Arc<Mutex<Journal>>)>,
}

impl Nft {
    /// # Errors
    /// [`DataplaneError::ProgramMissing`].
    pub(super) fn find() -> Result<Self, DataplaneError> {
        let missing = DataplaneError::ProgramMissing {
            program: "nft",
            package: "nftables",
        };
        let path = find("nft").ok_or(missing)?;
        Ok(Self { path, writes: None })
    }

    /// The same for scripts that change one of our tables.
    pub(super) fn writing(&self, part: Part, journal: &Arc<Mutex<Journal>>) -> Self {
        Self {
            path: self.path.clone(),
            writes: Some((part, Arc::clone(journal))),
        }
    }

    /// Runs a script as one transaction: the kernel takes all of it or nothing.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn run(&self, script: &str) -> Result<(), DataplaneError> {
        run(&self.path, &["-f", "-"], script.as_bytes()).await?;
        if let Some((part, journal)) = &self.writes {
            journal.lock().wrote(*part);
        }
        Ok(())
    }

    /// Asks whether the kernel would take a script, and changes nothing.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn check(&self, script: &str) -> Result<(), DataplaneError> {
        let words = ["--check", "-f", "-"];
        run(&self.path, &words, script.as_bytes()).await.map(drop)
    }

    /// The listing of a table, such as `ip filter`. It is slow: see [`Nft::tables_of`].
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn table_text(&self, table: &str) -> Result<String, DataplaneError> {
        let text = run(&self.path, &["--stateless", "list", "table", table], b"").await?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// The names of what the table holds; `None` when there is no such table.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn present(&self, table: &str) -> Result<Option<Present>, DataplaneError> {
        let mut present = Present::default();
        for kind in ["chain", "set", "map"] {
            let names = if kind == "chain" {
                &mut present.chains
            } else {
                &mut present.sets
            };
            let listed = self
                .list(&["-t", "list", &format!("{kind}s"), "ip"])
                .await?;
            let own = listed.iter().filter(|item| item[kind]["table"] == table);
            names.extend(own.filter_map(|item| name_of(item, kind)));
            if present.chains.is_empty() {
                return Ok(None);
            }
        }
        Ok(Some(present))
    }

    /// The networks in a set of a table.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn networks(
        &self,
        table: &str,
        set: &str,
    ) -> Result<Vec<Ipv4Net>, DataplaneError> {
        let listed = self.list(&["list", "set", "ip", table, set]).await?;
        let elements = listed
            .iter()
            .filter_map(|item| item["set"]["elem"].as_array());
        Ok(elements.flatten().filter_map(network).collect())
    }

    /// What a `list` command answers, as JSON.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn list(
        &self,
        words: &[&str],
    ) -> Result<Vec<serde_json::Value>, DataplaneError> {
        let words: Vec<&str> = ["-j"].iter().chain(words).copied().collect();
        items(&run(&self.path, &words, b"").await?)
    }

    /// The names of all IPv4 tables.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn tables(&self) -> Result<BTreeSet<String>, DataplaneError> {
        self.tables_of("ip").await
    }

    /// The tables of a family that have a chain. For `list tables` and `list table`, nft 1.0 reads
    /// every rule, which takes seconds with 10,000 services.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn tables_of(&self, family: &str) -> Result<BTreeSet<String>, DataplaneError> {
        let chains = self.list(&["list", "chains", family]).await?;
        let tables = chains
            .iter()
            .filter_map(|item| item["chain"]["table"].as_str());
        Ok(tables.map(str::to_owned).collect())
    }
}

fn items(output: &[u8]) -> Result<Vec<serde_json::Value>, DataplaneError> {
    let odd = |detail: String| DataplaneError::Kernel {
        operation: "read nft's listing".to_owned(),
        detail,
    };
    let mut listing: serde_json::Value =
        serde_json::from_slice(output).map_err(|error| odd(error.to_string()))?;
    match listing.get_mut("nftables").map(serde_json::Value::take) {
        Some(serde_json::Value::Array(items)) => Ok(items),
        _ => Err(odd("it holds no list".to_owned())),
    }
}

/// An element of a set of intervals: `{"prefix": {"addr": "10.244.0.0", "len": 24}}`, or a lone
/// address.
fn network(element: &serde_json::Value) -> Option<Ipv4Net> {
    let prefix = &element["prefix"];
    let (address, length) = match element.as_str() {
        Some(address) => (address, 32),
        None => (prefix["addr"].as_str()?, prefix["len"].as_u64()?),
    };
    Ipv4Net::new(address.parse().ok()?, u8::try_from(length).ok()?).ok()
}

fn name_of(item: &serde_json::Value, kind: &str) -> Option<String> {
    Some(item.get(kind)?.get("name")?.as_str()?.to_owned())
}

/// Runs a program on its input and returns what it prints.
///
/// # Errors
/// What it complained of, or that it took too long.
pub(super) async fn run(
    path: &Path,
    words: &[&str],
    input: &[u8],
) -> Result<Vec<u8>, DataplaneError> {
    let name = path
        .file_name()
        .unwrap_or(OsStr::new("a program"))
        .to_string_lossy()
        .into_owned();
    let operation = format!("run {name} {}", words.join(" "));
    let fail = |detail: String| DataplaneError::Kernel {
        operation: operation.clone(),
        detail,
    };
    let output = tokio::time::timeout(RULES_TIMEOUT, converse(path, words, input))
        .await
        .map_err(|_| fail(format!("no answer within {} s", RULES_TIMEOUT.as_secs())))?
        .map_err(|error| fail(error.to_string()))?;
    if output.status.success() {
        if output.stdout.len() > TOOL_OUTPUT_BYTES {
            return Err(fail("the answer is too long".to_owned()));
        }
        return Ok(output.stdout);
    }
    let words = String::from_utf8_lossy(&output.stderr);
    let detail: String = words.trim().chars().take(2_000).collect();
    if detail.contains("Operation not permitted") {
        let source = io::Error::new(io::ErrorKind::PermissionDenied, detail);
        return Err(DataplaneError::NotPermitted { operation, source });
    }
    Err(fail(detail))
}

async fn converse(path: &Path, words: &[&str], input: &[u8]) -> io::Result<std::process::Output> {
    let mut child = Command::new(path)
        .args(words)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut stdin = child.stdin.take().expect("stdin is a pipe");
    let write = async move {
        // A program that has seen enough closes its end; its exit code tells the rest.
        let _ = stdin.write_all(input).await;
    };
    let ((), output) = tokio::join!(write, child.wait_with_output());
    output
}
