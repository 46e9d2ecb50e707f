//! Stops the volume cleanly, and compares the images. e2fsprogs reads them from the nodes' disks,
//! so no guest's cache can hide a difference.

use crate::checker::Violation;
use crate::cluster::Cluster;
use crate::faults::require;
use crate::hub::State;
use crate::setup::{NAMES, SCRATCH, command, execute};
use anyhow::{Result, ensure};
use pontoon_replication::internal::{Condition, Phase};
use std::fs;

/// Of the volume's file system, and of the disks'.
const BLOCK_BYTES: u64 = 4096;

pub fn run(cluster: &mut Cluster) -> Result<String> {
    stop(cluster)?;
    let (nodes, bytes) = cluster.read(|it| (it.replicas(), it.config().bytes));
    let file = format!("{SCRATCH}/audited-image");
    // A former primary has padding behind the volume.
    let volume = |node| {
        let mut image = cluster.extract(node, &file)?;
        image.truncate(bytes as usize);
        anyhow::Ok(image)
    };
    let first = volume(nodes[0])?;
    ensure!(
        first.len() as u64 == bytes,
        "the image has {} of {bytes} bytes",
        first.len()
    );
    for &node in &nodes[1..] {
        let image = volume(node)?;
        if image != first {
            let offset = image.iter().zip(&first).take_while(|(a, b)| a == b).count();
            let nodes = [NAMES[nodes[0]], NAMES[node]];
            return Err(Violation::ImagesDiffer { nodes, offset }.into());
        }
    }
    let check = command("e2fsck -fn").arg(&file).output()?;
    let output = String::from_utf8_lossy(&[check.stdout, check.stderr].concat()).into_owned();
    ensure!(check.status.success(), Violation::DamagedFileSystem(output));
    Ok(format!(
        "{} images are identical, and e2fsck passes",
        nodes.len()
    ))
}

fn stop(cluster: &Cluster) -> Result<()> {
    cluster.update(|it| {
        it.leader.policy.stopping = Some(it.config().term);
        it.leader.policy.promotes_nobody = true;
    });
    let replicas = cluster.read(State::replicas);
    cluster.wait("a clean stop", |state| {
        let mut configs = replicas.iter().map(|it| state.status(*it)?.report.config());
        state.config().phase == Phase::Sealed && configs.all(|it| it == Some(state.config()))
    })?;
    let is_clean = cluster.read(|state| {
        let condition = |node| state.status(node).map(|it| it.report.state.condition);
        replicas
            .iter()
            .all(|&it| state.is_current(it) && condition(it) == Some(Condition::Clean))
    });
    require(is_clean, "a replica missed the clean stop")
}

impl Cluster {
    /// Where a node's disk has the first block of a file in the volume.
    pub fn locate(&self, node: usize, file: &str) -> Result<u64> {
        let image = format!("{SCRATCH}/audited-image");
        self.extract(node, &image)?;
        let block = |file: &str, block: u64, device: &str| {
            let request = format!("bmap {file} {block}");
            let output = pontoon_launcher::run(command("debugfs -c -R").args([&request, device]))?;
            anyhow::Ok(output.trim().parse::<u64>()?)
        };
        Ok(block("/replica/image", block(file, 0, &image)?, &audited_disk())? * BLOCK_BYTES)
    }

    fn extract(&self, node: usize, image: &str) -> Result<Vec<u8>> {
        let disk = audited_disk();
        self.machines[node].snapshot(&disk)?;
        execute(&format!("e2fsck -y -E journal_only {disk}"))?;
        // debugfs succeeds even if its request fails.
        fs::write(image, "")?;
        let request = format!("dump /replica/image {image}");
        pontoon_launcher::run(command("debugfs -R").args([&request, &disk]))?;
        Ok(fs::read(image)?)
    }
}

fn audited_disk() -> String {
    format!("{SCRATCH}/audited-disk")
}
