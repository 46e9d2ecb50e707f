//! A machine on a port of the [switch](crate::switch), with its own processes, mounts, network and
//! boot id. Its files are a plain directory, so a power cut loses none of them.

use crate::control_groups;
use crate::ground::Ground;
use crate::limits::END_PATIENCE;
use crate::machines::{FAKETIME, has_another_clock, inside};
use crate::switch::Switch;
use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_launcher::{Daemon, netns, procfs, run};
use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Process 1: it reaps orphans, and ends with its program. An empty `/run` keeps the program from
/// the real machine's systemd and firewalld.
const INIT: &str = r#"
mount -t tmpfs run /run
mount -t tmpfs shm /dev/shm
cat /proc/sys/kernel/random/uuid >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
echo "nameserver $0" >/run/nameservers
resolver=$(readlink -m /etc/resolv.conf)
case $resolver in /run/*) install -D /dev/null "$resolver" ;; esac
mount --bind /run/nameservers "$resolver"
mount --make-rshared /
"$@"
exit
"#;

/// One machine. Its programs end when it is dropped, or with the thread that booted it.
#[derive(Debug)]
pub struct Host {
    name: String,
    directory: PathBuf,
    namespace: String,
    address: Ipv4Addr,
    router: Ipv4Addr,
    /// The parent of its process 1.
    running: Daemon,
    power_cuts: u32,
}

/// Machines on one switch. Fields are dropped in this order.
#[derive(Debug)]
#[doc(hidden)]
pub struct Rack {
    /// By port of the switch.
    pub hosts: Vec<Host>,
    /// The switch between them.
    pub switch: Switch,
    /// What they stand on.
    pub ground: Ground,
}

impl Rack {
    /// Makes machines that are off. The last is the router, and the calling thread is in its
    /// network from then on.
    ///
    /// # Errors
    /// Without root.
    pub fn new(parent: &Path, label: &str, names: &[&str]) -> Result<Self> {
        let ground = Ground::new(&std::path::absolute(parent)?, label)?;
        let namespaces = names.iter().map(|name| ground.namespace(name));
        let namespaces = namespaces.collect::<Result<Vec<_>>>()?;
        let (switch, router) = (Switch::new(&namespaces, 0)?, names.len() - 1);
        netns::enter(&netns::file(&namespaces[router])).context("enter the clients' network")?;
        let mut hosts = Vec::new();
        for (port, namespace) in namespaces.into_iter().enumerate() {
            hosts.push(Host::new(
                &ground,
                names[port],
                namespace,
                address(port),
                address(router),
            )?);
        }
        Ok(Self {
            hosts,
            switch,
            ground,
        })
    }
}

/// The address that the switch gives to a port.
#[must_use]
#[doc(hidden)]
pub fn address(port: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, u8::try_from(port + 1).expect("there are few"))
}

impl Host {
    /// A machine that is off. `namespace` has its `eth0`, with `address` in a /24.
    ///
    /// # Errors
    /// When its directory cannot be made.
    pub fn new(
        ground: &Ground,
        name: &str,
        namespace: String,
        address: Ipv4Addr,
        router: Ipv4Addr,
    ) -> Result<Self> {
        let directory = ground.directory().join(name);
        fs::create_dir(&directory)?;
        Ok(Self {
            name: name.to_owned(),
            running: Daemon::new(directory.join("log")),
            directory,
            namespace,
            address,
            router,
            power_cuts: 0,
        })
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its present address.
    #[must_use]
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// A file of its own. The program's output is in `log`.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Runs a program in its network namespace, and returns the output.
    ///
    /// # Errors
    /// When the program fails.
    pub fn run(&self, words: &[&str]) -> Result<String> {
        Ok(run(inside(&self.namespace).args(words))?)
    }

    /// Runs a program among its mounts, and returns the output.
    ///
    /// # Errors
    /// When it is off, or the program fails.
    pub fn enter(&self, words: &[&str]) -> Result<String> {
        let init = self.processes().first().map(u32::to_string);
        let init = init.with_context(|| format!("{} is off", self.name))?;
        let mut command = Command::new("nsenter");
        command.args(["--mount", "--target", &init, "--"]);
        Ok(run(command.args(words))?)
    }

    /// Switches it on. After [`Host::set_clock`], the program gets libfaketime.
    ///
    /// # Errors
    /// When it is on, or cannot be started.
    pub fn boot(&mut self, program: &Path, arguments: &[String]) -> Result<()> {
        ensure!(self.running.pid().is_none(), "{} is on already", self.name);
        self.set_address(self.address)?;
        let mut command = inside(&self.namespace);
        command.args(["unshare", "--pid", "--ipc", "--uts", "--mount-proc"]);
        command.args(["--kill-child", "bash", "-ec", INIT]);
        command.arg(self.router.to_string());
        let clock = self.file("clock");
        if clock.exists() {
            command.args(["env", &format!("LD_PRELOAD={FAKETIME}")]);
            command.arg(format!("FAKETIME_TIMESTAMP_FILE={}", clock.display()));
            command.args([
                "FAKETIME_CACHE_DURATION=1",
                "FAKETIME_DONT_FAKE_MONOTONIC=1",
            ]);
        }
        Ok(self.running.start(command.arg(program).args(arguments))?)
    }

    /// Whether it is on and its program has ended.
    pub fn has_crashed(&mut self) -> bool {
        self.running.ended().is_some()
    }

    /// Cuts its power. The link goes first, so that no peer hears of a closed connection.
    ///
    /// # Errors
    /// When its processes do not end, or its next network namespace cannot be made.
    pub fn cut_power(&mut self, ground: &Ground) -> Result<()> {
        self.run(&["ip", "link", "set", "eth0", "down"])?;
        self.end()?;
        self.power_cuts += 1;
        let fresh = ground.namespace(&format!("{}-{}", self.name, self.power_cuts))?;
        self.run(&["ip", "link", "set", "eth0", "netns", &fresh])?;
        let old = std::mem::replace(&mut self.namespace, fresh);
        Ok(netns::remove(&old)?)
    }

    /// Replaces its address, as a DHCP client does.
    ///
    /// # Errors
    /// When `ip` fails.
    pub fn set_address(&mut self, address: Ipv4Addr) -> Result<()> {
        self.address = address;
        let (address, router) = (format!("{address}/24"), self.router.to_string());
        self.run(&["ip", "-4", "address", "flush", "dev", "eth0"])?;
        self.run(&["ip", "address", "add", &address, "dev", "eth0"])?;
        self.run(&["ip", "link", "set", "eth0", "up"])?;
        self.run(&["ip", "route", "replace", "default", "via", &router])
            .map(drop)
    }

    /// Sets how many seconds its program's wall clock is ahead. It follows within a second.
    ///
    /// # Errors
    /// Without libfaketime, or when the program runs without it.
    pub fn set_clock(&self, ahead: i64) -> Result<()> {
        ensure!(
            Path::new(FAKETIME).exists(),
            "{FAKETIME} is not there: install Debian's package faketime"
        );
        ensure!(
            self.running.pid().is_none() || self.processes().into_iter().any(has_another_clock),
            "no process of {} has loaded libfaketime",
            self.name
        );
        fs::write(self.file("next-clock"), format!("{ahead:+}\n"))?;
        Ok(fs::rename(self.file("next-clock"), self.file("clock"))?)
    }

    /// Notes its pods' control groups, so that they are removed even if this run is killed.
    ///
    /// # Errors
    /// When the note cannot be written.
    pub fn note_control_groups(&self) -> Result<()> {
        control_groups::note(&self.directory, &self.processes())
    }

    /// Its processes, with process 1 first.
    fn processes(&self) -> Vec<u32> {
        let mut children: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for process in procfs::others() {
            if let Some(parent) = parent(process) {
                children.entry(parent).or_default().push(process);
            }
        }
        let mut below = |process| children.remove(&process).unwrap_or_default();
        let mut found = self.running.pid().map_or_else(Vec::new, &mut below);
        let mut next = 0;
        while let Some(&process) = found.get(next) {
            found.extend(below(process));
            next += 1;
        }
        found
    }

    /// The kernel ends process 1 after all others, and its parent waits for that.
    fn end(&mut self) -> Result<()> {
        let processes = match self.has_crashed() {
            true => Vec::new(),
            false => self.processes(),
        };
        let noted = control_groups::note(&self.directory, &processes);
        if self.running.pid().is_some() {
            match processes.first() {
                Some(init) => kill(Pid::from_raw(i32::try_from(*init)?), Signal::SIGKILL)?,
                None => self.running.signal(Signal::SIGKILL),
            }
            self.running.await_end(END_PATIENCE)?;
        }
        control_groups::remove(&self.directory);
        noted
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.end();
    }
}

fn parent(process: u32) -> Option<u32> {
    procfs::stat(process)?.get(1)?.parse().ok()
}
