//! One server as this machine sees it: whether it is reached and ready, and its clock.

use super::{Check, Findings};
use crate::limits::{CHECK_TIMEOUT, CLOCK_SKEW_SECONDS};
use jiff::Timestamp;
use pontoon_operations::internal::probe;
use reqwest::Url;

/// Gives whether the server answered.
pub(super) async fn check(url: &Url, now: fn() -> Timestamp, findings: &mut Findings) -> bool {
    let name = url.origin().ascii_serialization();
    let before = now().as_second();
    let mut answer = match probe::ask(&name).await {
        Ok(answer) => answer,
        Err(error) => {
            let check = if error.is_timeout() {
                Check::server_timeout(name)
            } else {
                let causes =
                    std::iter::successors(Some(&error as &dyn std::error::Error), |&error| {
                        error.source()
                    });
                let cause = causes.last().map(ToString::to_string).unwrap_or_default();
                Check::server_unreachable(name, cause)
            };
            findings.problem("servers", check);
            return false;
        }
    };
    if let Some(theirs) = probe::date(&answer) {
        // The server read its clock between the two readings here.
        let ahead = theirs.max(before).min(now().as_second()) - theirs;
        if ahead.abs() >= CLOCK_SKEW_SECONDS {
            findings.problem("time", Check::clock_skew(&name, ahead));
        }
    }
    if !answer.status().is_success() {
        let body = answer.chunk().await.ok().flatten().unwrap_or_default();
        let body = String::from_utf8_lossy(&body);
        let failed: Vec<_> = body
            .lines()
            .filter_map(|line| line.strip_prefix("[-]"))
            // Administrators get the reasons from the servers' conditions.
            .map(|line| line.trim_end_matches(": reason withheld").to_owned())
            .collect();
        let status = answer.status().to_string();
        findings.problem("servers", Check::server_not_ready(name, status, failed));
    }
    true
}

/// Servers need the port after the API's too, unless they were told another.
pub(super) async fn check_peer_port(url: &Url, findings: &mut Findings) {
    let port = url
        .port_or_known_default()
        .unwrap_or_default()
        .saturating_add(1);
    let address = format!("{}:{port}", url.host_str().unwrap_or_default());
    let connecting = tokio::net::TcpStream::connect(&address);
    if !matches!(
        tokio::time::timeout(CHECK_TIMEOUT, connecting).await,
        Ok(Ok(_))
    ) {
        findings.warning("servers", Check::peer_port_unreachable(&address, port));
    }
}
