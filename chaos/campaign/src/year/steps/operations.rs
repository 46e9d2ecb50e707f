//! Steps about the site, its images and its data.

use crate::cluster::Cluster;
use crate::journal::now;
use crate::limits::{EVICTION_BYTES, LARGE_IMAGE_BYTES, MACHINES, RECENT_BACKUPS};
use crate::machines::{NAMES, REGISTRY, asset, registry};
use anyhow::{Context as _, Result, ensure};
use pontoon_campaign::{has_condition, items};
use pontoon_history::Moment;
use pontoon_launcher::run;
use std::ops::Range;
use std::process::Command;

impl Cluster {
    /// Pushes a new image with so many bytes of padding, and rolls it out.
    pub(crate) fn deploy(&mut self, padding: u64) -> Result<String> {
        let image = self.pack_image("site", padding)?;
        let mut push = Command::new("skopeo");
        push.args(["--insecure-policy", "copy", "--dest-tls-verify=false"]);
        push.arg(format!("oci-archive:{}", self.machines.path("image.tar")));
        push.arg(format!("docker://{image}")).env("NO_PROXY", "*");
        self.eventually("the registry takes the image", |_| Ok(run(&mut push)?))?;
        self.roll_out(&image)
    }

    pub(super) fn deploy_loaded(&mut self) -> Result<String> {
        let image = self.pack_image("loaded", 0)?;
        self.pontoon("image load image.tar")?;
        self.roll_out(&image)
    }

    pub(super) fn deploy_and_undo(&mut self) -> Result<String> {
        let before = self.page.clone();
        self.deploy(0)?;
        self.pontoon("undo -n default --yes --summary")?;
        self.page = before;
        Ok(format!("back to {}", self.page))
    }

    pub(super) fn break_service(&mut self, gateway: usize) -> Result<String> {
        self.disruption.causes.push(("Service", "web".to_owned()));
        self.pontoon(r#"patch service web -p {"spec":{"selector":{"app":"typo"}}}"#)?;
        self.eventually("the site is down", |it| {
            ensure!(it.check_site(gateway).is_err(), "it answers");
            Ok(())
        })?;
        self.await_finding()?;
        self.pontoon("undo -n default --yes --summary")?;
        Ok("a wrong selector".to_owned())
    }

    pub(super) fn back_up(&mut self) -> Result<(String, Range<Moment>)> {
        let from = now();
        self.pontoon("backup now --wait")?;
        let latest = self.await_json("backup list latest")?;
        let id = latest["backups"][0]["id"].as_str();
        let id = id.with_context(|| format!("no id in {latest}"))?;
        Ok(self.backup.insert((id.to_owned(), from..now())).clone())
    }

    /// Later backups push the last one out of the retention, also during the step that restores it.
    pub(super) fn usable_backup(&mut self) -> Result<(String, Range<Moment>)> {
        let listed = self.await_json("backup list")?;
        let backups = items(&listed["backups"]);
        let mut ids = Vec::from_iter(backups.iter().filter_map(|it| it["id"].as_str()));
        ids.sort_unstable();
        let is_recent = |id: &str| ids.iter().rev().take(RECENT_BACKUPS).any(|it| *it == id);
        match self.backup.clone() {
            Some(last) if is_recent(&last.0) => Ok(last),
            _ => self.back_up(),
        }
    }

    /// Gives the backup, its time, and that of the restore.
    pub(super) fn restore_database(
        &mut self,
        machine: usize,
    ) -> Result<(String, Range<Moment>, Range<Moment>)> {
        let (id, backup) = self.usable_backup()?;
        // This write must be gone afterwards.
        self.database_machine()?;
        let from = now();
        self.pontoon(&format!("restore pvc/data-db-0 --backup {id} --yes"))?;
        let restore = from..now();
        self.settle(machine)?;
        Ok((id, backup, restore))
    }

    pub(super) fn restore(&mut self, machine: usize) -> Result<String> {
        let (id, backup, restore) = self.restore_database(machine)?;
        self.clients.records().database.restore(&backup, &restore);
        self.delete_unused_volumes()?;
        Ok(id)
    }

    pub(super) fn drain(&mut self, machine: usize) -> Result<String> {
        let node = NAMES[machine];
        self.pontoon(&format!("drain {node} --move-volumes --timeout 3m"))?;
        ensure!(self.database_machine()? != machine, "the database stayed");
        self.pontoon(&format!("uncordon {node}"))?;
        self.delete_unused_volumes()?;
        Ok(node.to_owned())
    }

    /// Moves the site to the one node that never pulled its image.
    pub(super) fn move_without_registry(&mut self, machine: usize) -> Result<String> {
        let node = NAMES[machine];
        self.while_cordoned(node, |it| it.deploy(0))?;
        self.machines.cut_power(REGISTRY)?;
        self.while_cordoned(&other_nodes(machine), |it| {
            it.pontoon("rollout restart deployment/web")?;
            it.await_rollout()
        })?;
        self.machines.boot_registry()?;
        Ok(format!("to {node}"))
    }

    /// Asks for a PVC that fits only if an unused image goes.
    pub(super) fn claim_space_of_images(&mut self, machine: usize) -> Result<String> {
        self.while_cordoned(&other_nodes(machine), |it| it.deploy(LARGE_IMAGE_BYTES))?;
        self.deploy(0)?;
        let free: u64 = self
            .machines
            .control(machine, &["free-bytes"])?
            .trim()
            .parse()?;
        let bytes = free.saturating_sub(EVICTION_BYTES * 3 / 2) + LARGE_IMAGE_BYTES * 2 / 3;
        let (node, size) = (NAMES[machine], format!("{}Mi", bytes >> 20));
        self.apply(
            "large-pvc.yaml",
            &[("$NODE", node), ("$SIZE", size.as_str())],
        )?;
        self.eventually("the large PVC is in use", |it| {
            let pod = it.clients.json("get pod large")?;
            ensure!(has_condition(&pod, "Ready"), "{}", pod["status"]);
            Ok(())
        })?;
        self.pontoon("delete -f large-pvc.yaml")?;
        self.delete_unused_volumes()?;
        Ok(format!("{size} on {node}"))
    }

    fn pack_image(&mut self, repository: &str, padding: u64) -> Result<String> {
        let tag = self.next_serial();
        let image = format!("{}/{repository}:{tag}", registry());
        self.page = format!("{repository}@{tag}");
        let mut pack = Command::new(asset("image.sh"));
        pack.arg(self.machines.directory());
        run(pack.args([&image, &self.page, &padding.to_string()]))?;
        Ok(image)
    }

    fn roll_out(&mut self, image: &str) -> Result<String> {
        self.apply("release.yaml", &[("$IMAGE", image)])?;
        self.await_rollout()?;
        Ok(self.page.clone())
    }

    fn while_cordoned<T>(
        &mut self,
        nodes: &str,
        act: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<()> {
        self.pontoon(&format!("cordon {nodes}"))?;
        act(self)?;
        self.pontoon(&format!("uncordon {nodes}"))
    }

    /// A restore keeps the former volume until somebody deletes it.
    pub(super) fn delete_unused_volumes(&mut self) -> Result<()> {
        let used = self.await_json("get pvc data-db-0")?;
        let volumes = self.await_json("get pv")?;
        let volumes = items(&volumes["items"]).iter();
        for name in volumes.filter_map(|it| it["metadata"]["name"].as_str()) {
            if used["spec"]["volumeName"] != name {
                self.pontoon(&format!("delete pv {name} --ignore-not-found"))?;
            }
        }
        Ok(())
    }
}

fn other_nodes(machine: usize) -> String {
    let mut names = NAMES[..MACHINES].to_vec();
    names.remove(machine);
    names.join(" ")
}
