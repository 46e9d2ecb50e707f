//! Steps in which a person endangers the database's data, or several commands want its PVC at once.

use crate::cluster::Cluster;
use crate::journal::now;
use crate::limits::COMMAND_TIMEOUT;
use crate::machines::NAMES;
use anyhow::{Context as _, Result, ensure};
use pontoon_campaign::items;
use std::process::Stdio;

/// What happens between the deletion of the PVC and its undo.
#[derive(Debug, Clone, Copy)]
pub(super) enum Sequel {
    Nothing,
    Drain,
    PodRestarts,
}

impl Cluster {
    pub(super) fn delete_claim(&mut self, sequel: Sequel) -> Result<String> {
        let (node, from) = (NAMES[self.database_machine()?], now());
        let volume = self.database_volume()?;
        self.pontoon("delete pvc data-db-0 --wait=false")?;
        let deletion = self.last_change()?;
        match sequel {
            Sequel::Nothing => {}
            Sequel::Drain => {
                let (status, text) = self.attempt(&format!("drain {node} --move-volumes"))?;
                let is_refused = !status.success() && text.contains("data-db-0");
                ensure!(is_refused, "the drain is not refused: {text}");
            }
            Sequel::PodRestarts => {
                self.pontoon("delete pod db-0")?;
                self.eventually("`why` names the real data", |it| {
                    let report = it.clients.diagnose();
                    ensure!(report.contains(&format!("restore pv/{volume}")), "{report}");
                    Ok(())
                })?;
                self.database_machine()?;
            }
        }
        self.pontoon(&format!("undo {deletion} --yes --summary"))?;
        ensure!(self.database_volume()? == volume, "{volume} is not back");
        if matches!(sequel, Sequel::PodRestarts) {
            // The writes to the empty database stay in its volume.
            let (between, end) = (from..now(), now());
            self.clients
                .records()
                .database
                .restore(&between, &(end..end));
        }
        self.delete_unused_volumes()?;
        Ok(format!("{sequel:?}"))
    }

    pub(super) fn restore_and_undo(&mut self, machine: usize) -> Result<String> {
        let (id, _, restore) = self.restore_database(machine)?;
        let from = now();
        self.pontoon("undo -n default --yes --summary")?;
        self.clients
            .records()
            .database
            .restore(&restore, &(from..now()));
        self.delete_unused_volumes()?;
        Ok(id)
    }

    /// Drains the database's node and makes a backup while its PVC is restored.
    pub(super) fn overlap(&mut self, machine: usize, drains_first: bool) -> Result<String> {
        let (id, backup) = self.usable_backup()?;
        let (node, from) = (NAMES[self.database_machine()?], now());
        let drain = format!("drain {node} --move-volumes --timeout 3m");
        let restore = format!("restore pvc/data-db-0 --backup {id} --yes");
        let (first, second) = match drains_first {
            true => (drain.as_str(), restore.as_str()),
            false => (restore.as_str(), drain.as_str()),
        };
        let volumes = items(&self.await_json("get pv")?["items"]).len();
        let mut others = Vec::new();
        for words in [first, "backup now"] {
            self.log(&format!("$ pontoon {words} &"))?;
            let mut command = self.clients.command(words, COMMAND_TIMEOUT);
            let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
            others.push((words, child?));
        }
        self.eventually("the first command has made its volume", |it| {
            ensure!(
                items(&it.clients.json("get pv")?["items"]).len() > volumes,
                "not yet"
            );
            Ok(())
        })?;
        // A restore is refused while the PVC moves. A drain waits by itself.
        let (status, text) = self.attempt(second)?;
        let is_refused = drains_first && !status.success() && text.contains("is moving");
        ensure!(status.success() || is_refused, "`pontoon {second}`: {text}");
        for (words, child) in others {
            let output = child.wait_with_output()?;
            let text = String::from_utf8_lossy(&output.stderr);
            // After the switch, a restore keeps its node. If the drain has just cordoned that, the
            // pod cannot run until the drain has moved the PVC, and the restore says so.
            let is_cordoned = words == restore
                && text.contains("is restored, but its pods cannot run")
                && text.contains("1 node(s) were unschedulable");
            ensure!(
                output.status.success() || is_cordoned,
                "`pontoon {words}`: {text}"
            );
            if is_cordoned {
                self.log(&text)?;
            }
        }
        if is_refused {
            self.pontoon(&restore)?;
        }
        let restored = from..now();
        ensure!(
            NAMES[self.database_machine()?] != node,
            "the database stayed"
        );
        self.pontoon(&format!("uncordon {node}"))?;
        self.settle(machine)?;
        self.clients.records().database.restore(&backup, &restored);
        self.delete_unused_volumes()?;
        let form = if is_refused { "refused" } else { "taken" };
        Ok(format!("`{second}` was {form}"))
    }

    fn database_volume(&mut self) -> Result<String> {
        let claim = self.await_json("get pvc data-db-0")?;
        let name = claim["spec"]["volumeName"].as_str();
        Ok(name.context("the PVC has no volume")?.to_owned())
    }

    fn last_change(&mut self) -> Result<u64> {
        let history = self.await_json("history pvc/data-db-0 --limit 1")?;
        let revision = history["changes"][0]["revision"].as_u64();
        revision.with_context(|| format!("no change in {history}"))
    }
}
