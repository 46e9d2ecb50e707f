//! A machine on a port of the [switch](crate::switch), with its own processes, mounts, network and
//! boot id. Its files are a plain directory, so a power cut loses none of them.

use crate::control_groups;
use crate::ground::{Ground, run};
use crate::limits::{END_PATIENCE, IDLE_POLL};
use crate::machines::{FAKETIME, inside};
use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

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
    running: Option<Child>,
    power_cuts: u32,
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
            directory,
            namespace,
            address,
            router,
            running: None,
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
        run(inside(&self.namespace).args(words))
    }

    /// Runs a program among its mounts, and returns the output.
    ///
    /// # Errors
    /// When it is off, or the program fails.
    pub fn enter(&self, words: &[&str]) -> Result<String> {
        let init = self.processes().first().map(u32::to_string);
        let init = init.with_context(|| format!("{} is off", self.name))?;
        run(Command::new("nsenter")
            .args(["--mount", "--target", &init, "--"])
            .args(words))
    }

    /// Switches it on. After [`Host::set_clock`], the program gets libfaketime.
    ///
    /// # Errors
    /// When it is on, or cannot be started.
    pub fn boot(&mut self, program: &Path, arguments: &[String]) -> Result<()> {
        ensure!(self.running.is_none(), "{} is on already", self.name);
        self.set_address(self.address)?;
        let mut log = fs::OpenOptions::new();
        let log = log.create(true).append(true).open(self.file("log"))?;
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
        command.arg(program).args(arguments).stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        self.running = Some(command.spawn().context("start nsenter")?);
        Ok(())
    }

    /// Whether it is on and its program has ended.
    pub fn has_crashed(&mut self) -> bool {
        let running = self.running.as_mut();
        running.is_some_and(|it| !matches!(it.try_wait(), Ok(None)))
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
        run(Command::new("ip").args(["netns", "delete", &old])).map(drop)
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
        let is_faked = |process: &u32| {
            let maps = fs::read_to_string(format!("/proc/{process}/maps"));
            maps.is_ok_and(|maps| maps.contains(FAKETIME))
        };
        ensure!(
            self.running.is_none() || self.processes().iter().any(is_faked),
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
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        for process in entries.filter_map(|it| it.file_name().to_str()?.parse().ok()) {
            if let Some(parent) = parent(process) {
                children.entry(parent).or_default().push(process);
            }
        }
        let mut below = |process| children.remove(&process).unwrap_or_default();
        let mut found = (self.running.as_ref()).map_or_else(Vec::new, |it| below(it.id()));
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
        if let Some(mut child) = self.running.take() {
            match processes.first() {
                Some(init) => kill(Pid::from_raw(i32::try_from(*init)?), Signal::SIGKILL)?,
                None => child.kill()?,
            }
            let since = Instant::now();
            while child.try_wait()?.is_none() {
                ensure!(since.elapsed() < END_PATIENCE, "{} does not end", self.name);
                std::thread::sleep(IDLE_POLL);
            }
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
    // After the name, which may hold anything, come the state and the parent.
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let rest = stat.rsplit(')').next()?;
    rest.split_whitespace().nth(1)?.parse().ok()
}
