//! Tells the shutdown of the machine from the end of the agent alone. systemd sends SIGTERM for both.

use std::path::Path;
use std::time::Duration;
use tokio::process::Command;

/// How long systemd has to answer. Without an answer, pods run on.
const ANSWER_WAIT: Duration = Duration::from_secs(5);

/// Whether systemd is taking the machine down.
pub(super) async fn is_going_down() -> bool {
    // sd_booted(3)
    if !Path::new("/run/systemd/system").is_dir() {
        return false;
    }
    let asked = Command::new("systemctl")
        .arg("is-system-running")
        .kill_on_drop(true)
        .output();
    let answer = tokio::time::timeout(ANSWER_WAIT, asked).await;
    matches!(answer, Ok(Ok(told)) if told.stdout.trim_ascii() == b"stopping")
}
