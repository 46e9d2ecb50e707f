//! Restores a backup, and lets the databases check it.

use super::stage::{Stage, finish, succeed};
use pontoon_tests::Database;
use serde_json::Value;
use std::fs;
use std::process::Command;

/// Runs a restore into the namespace `restored`, and describes each corrupt database.
pub(super) fn check_with_pontoon(stage: &Stage, restore: &str) -> Result<Vec<String>, String> {
    let corruptions = stage.try_run(&format!("{restore} --yes")).map(|_| {
        let verdicts = stage.databases.iter().map(Database::check_restored);
        verdicts.filter_map(Result::err).collect()
    });
    // Otherwise the next backup would copy these volumes too.
    let volumes = stage.run("get pvc -n restored -o jsonpath={.items[*].spec.volumeName}");
    stage.run("delete namespace restored --ignore-not-found");
    if !volumes.trim().is_empty() {
        stage.run(&format!("delete pv {volumes} --ignore-not-found"));
    }
    corruptions
}

/// restic checks the repositories of a database, and restores the snapshots that the listing names.
pub(super) fn check_with_restic(
    stage: &Stage,
    database: &Database,
    listing: &str,
) -> Result<(), String> {
    let listing: Value = serde_json::from_str(listing).unwrap();
    let scratch = tempfile::tempdir_in(stage.servers.directory()).unwrap();
    for (volume, _) in database.volumes() {
        let claim = format!("{}-{volume}", database.name);
        let mut listed = listing["volumes"].as_array().unwrap().iter();
        let entry = listed.find(|it| it["namespace"] == "live" && it["claim"] == claim);
        let snapshot = entry.and_then(|it| it["snapshot"].as_str()).unwrap();
        // Retention may remove an older snapshot meanwhile. That fails `cp`, but must not fail restic.
        let mut copy = Command::new("cp");
        copy.arg("-al")
            .arg(stage.path("s3/bucket/prod/volumes/live").join(&claim))
            .arg(scratch.path());
        finish(copy);
        let restic = |words: &[&str]| {
            let mut command = Command::new("restic");
            command
                .args(["--no-cache", "--no-lock", "-r", &claim, "-p"])
                .arg(stage.path("passphrase"))
                .args(words)
                .current_dir(scratch.path());
            succeed(command)
        };
        restic(&["check", "--read-data"])?;
        restic(&["restore", snapshot, "--target", "out"])?;
        fs::rename(scratch.path().join("out/data"), scratch.path().join(volume)).unwrap();
    }
    let checked = database.check_files(stage.servers.namespace(), scratch.path());
    checked.map_err(|error| format!("restored by restic: {error}"))
}
