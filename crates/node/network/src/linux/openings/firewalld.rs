//! firewalld lets no other program change its table. Pods pass it when their network is a source of
//! its zone `trusted`. Only the runtime configuration is changed, so a reload undoes that.

use crate::dataplane::DataplaneError;
use crate::linux::programs::{find, run};
use ipnet::Ipv4Net;
use pontoon_types::internal::suggest;
use std::path::Path;

/// What the names of its chains begin with.
pub(super) const CHAINS: &str = "inet firewalld ";

const ZONE: &str = "--zone=trusted";

/// Has the zone accept pods, and returns whether that was a change.
pub(super) async fn trust(pods: Ipv4Net) -> Result<bool, DataplaneError> {
    let program = find("firewall-cmd").ok_or(DataplaneError::ProgramMissing {
        program: "firewall-cmd",
        package: "firewalld",
    })?;
    if has(&program, &[ZONE], pods).await {
        return Ok(false);
    }
    let add = format!("--add-source={pods}");
    run(&program, &[ZONE, &add], b"").await.map(|_| true)
}

/// Undoes [`trust`], unless the machine's owner has made it permanent.
pub(super) async fn distrust(pods: Ipv4Net) -> Result<(), DataplaneError> {
    if let Some(program) = find("firewall-cmd")
        && has(&program, &[ZONE], pods).await
        && !has(&program, &["--permanent", ZONE], pods).await
    {
        let remove = format!("--remove-source={pods}");
        run(&program, &[ZONE, &remove], b"").await?;
    }
    Ok(())
}

/// The same for a person to run.
pub(super) fn advice(pods: Ipv4Net) -> String {
    let trust = suggest!(
        "firewall-cmd --permanent --zone=trusted --add-source={}",
        pods
    );
    format!("{trust} && firewall-cmd --reload")
}

async fn has(program: &Path, zone: &[&str], pods: Ipv4Net) -> bool {
    let query = format!("--query-source={pods}");
    let words = [zone, &[&query]].concat();
    run(program, &words, b"").await.is_ok()
}
