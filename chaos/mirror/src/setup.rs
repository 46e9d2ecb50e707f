//! What the host prepares for its guests, in a private tmpfs that they see through hostfs.

use crate::limits::NODES;
use crate::options::{Options, SeededBug};
use anyhow::{Context as _, Result, ensure};
use nix::mount::{MsFlags, mount};
use pontoon_identity::Authorities;
use pontoon_mirror::internal::{Keys, Timing};
use pontoon_types::NodeName;
use pontoon_world::World;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;
use std::process::Command;

pub const SCRATCH: &str = "/run";
pub const PROGRAM: &str = "/run/chaos-mirror";
pub const KERNEL: &str = "/run/kernel";
/// DRBD's tools write here.
pub const LOCKS: &str = "/run/lock";
const FILE: &str = "/run/setup.json";

/// Formats a volume.
pub const MKFS: &str = "mkfs.ext4 -qF -m 0 -T default -N 256";

/// The names of the nodes. The rest of the program knows a node by its index.
pub const NAMES: [&str; NODES] = ["a", "b", "c"];

#[derive(Serialize, Deserialize)]
pub struct Setup {
    pub timing: Timing,
    pub bug: Option<SeededBug>,
    pub keys: Vec<Keys>,
}

impl Setup {
    pub fn write(options: &Options) -> Result<()> {
        ensure!(std::process::id() == 1, "the campaign is not isolated");
        let kernel = std::path::absolute(&options.kernel)?;
        ensure!(
            kernel.join("linux").exists(),
            "no kernel: run chaos/mirror/kernel.sh {}",
            kernel.display()
        );
        mount_new("tmpfs", "tmpfs", SCRATCH, "size=75%")?;
        std::os::unix::fs::symlink(kernel, KERNEL)?;
        fs::create_dir(crate::guest::ROOT)?;
        fs::create_dir(LOCKS)?;
        fs::copy("/proc/self/exe", PROGRAM)?;
        let world = World::real();
        let authority = Authorities::open(&Path::new(SCRATCH).join("pki"), &world)?.cluster;
        let issue = |name| {
            let credentials = authority.node(&NodeName::new(name), world.now())?;
            Ok(Keys {
                certificate_pem: credentials.certificate_pem().to_owned(),
                key_pem: credentials.key_pem().to_owned(),
                authorities: vec![authority.certificate().to_vec()],
            })
        };
        let setup = Self {
            timing: options.timing(),
            bug: options.bug,
            keys: NAMES.into_iter().map(issue).collect::<Result<_>>()?,
        };
        Ok(fs::write(FILE, serde_json::to_vec(&setup)?)?)
    }

    pub fn read() -> Result<Self> {
        Ok(serde_json::from_slice(&fs::read(FILE)?)?)
    }
}

pub fn index_of(name: &str) -> usize {
    let index = NAMES.iter().position(|it| *it == name);
    index.expect("configs name only the campaign's nodes")
}

pub fn mount_new(kind: &str, source: impl AsRef<Path>, target: &str, options: &str) -> Result<()> {
    fs::create_dir_all(target)?;
    let (source, flags) = (source.as_ref(), MsFlags::MS_NOATIME);
    mount(Some(source), target, Some(kind), flags, Some(options))
        .with_context(|| format!("mount {} at {target}", source.display()))
}

/// A command from a line whose arguments have no spaces.
pub fn command(line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or_default());
    command
        .args(words)
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    command
}

/// Runs such a line, which must succeed, and returns its output.
pub fn execute(line: &str) -> Result<String> {
    Ok(pontoon_launcher::run(&mut command(line))?)
}
