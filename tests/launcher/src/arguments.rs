//! The command lines of `pontoon`, without the program.

use std::path::{Path, PathBuf};

/// A subcommand that serves the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The control plane alone.
    Server,
    /// With a node that runs processes.
    Dev,
}

/// Serves a data directory at an address.
#[must_use]
pub fn serve(mode: Mode, data: &Path, listen: &str, more: &[&str]) -> Vec<String> {
    let subcommand = match mode {
        Mode::Server => "server",
        Mode::Dev => "dev",
    };
    with_data(&[subcommand, "--listen", listen], data, more)
}

/// Runs a node.
#[must_use]
pub fn agent(node: &str, data: &Path, more: &[&str]) -> Vec<String> {
    with_data(&["agent", "--node-name", node], data, more)
}

/// Keeps an agent out of the machine's /var/log and /var/lib/kubelet.
#[must_use]
pub fn node_directories(home: &Path) -> [String; 2] {
    [("container-logs", "logs"), ("kubelet-dir", "kubelet")]
        .map(|(flag, name)| format!("--{flag}={}", home.join(name).display()))
}

/// Runs hollow nodes in one process. The file `tokens` in `home` has a line for each.
#[must_use]
pub fn hollow_nodes(home: &Path, count: usize, servers: &str) -> Vec<String> {
    let count = format!("--nodes={count}");
    let tokens = format!("--token-file={}", home.join("tokens").display());
    let more = ["--runtime", "hollow", "--server", servers, &count, &tokens];
    agent("node", &home.join("nodes"), &more)
}

/// Prints a token with which a `server` or an `agent` joins.
#[must_use]
pub const fn create_token(role: &str) -> [&str; 5] {
    ["cluster", "token", "create", "--role", role]
}

/// The administrator's kubeconfig, which a server writes into its data directory.
#[must_use]
pub fn kubeconfig(data: &Path) -> PathBuf {
    data.join("admin.kubeconfig")
}

fn with_data(first: &[&str], data: &Path, more: &[&str]) -> Vec<String> {
    let data = data.to_string_lossy();
    let words = [first, &["--data-dir", &data], more].concat();
    words.into_iter().map(str::to_owned).collect()
}
