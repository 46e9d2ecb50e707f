//! This machine: clock, addresses, ports, kernel, disk and firewall. Nothing on it is changed.

use super::{Check, Findings, Networks, firewall, networks, server};
use crate::limits::{DISK_FREE_BYTES, SYNC_PROBES, SYNC_SLOW};
use jiff::Timestamp;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// A machine and what it is for.
pub(crate) struct Machine {
    pub(crate) is_server: bool,
    pub(crate) is_node: bool,
    pub(crate) data_dir: PathBuf,
    /// A server of the cluster to join.
    pub(crate) server: Option<reqwest::Url>,
    pub(crate) networks: Networks,
}

/// A port: its protocol, its number and its use.
pub(super) type Port = (&'static str, u16, &'static str);

const SERVER_PORTS: [Port; 2] = [("tcp", 6443, "the API"), ("tcp", 6444, "other servers")];
const NODE_PORTS: [Port; 3] = [
    ("tcp", 80, "HTTP from outside"),
    ("tcp", 443, "HTTPS from outside"),
    ("udp", 4789, "pods of nodes on other links"),
];

/// Options of the kernel, and what a node lacks without them.
const KERNEL_OPTIONS: [(&str, &str); 6] = [
    ("NET_NS", "pods have no network"),
    ("VETH", "pods have no network"),
    ("NF_TABLES", "services do not work"),
    ("NFT_NAT", "services do not work"),
    ("VXLAN", "pods reach only nodes on the same link"),
    ("OVERLAY_FS", "images cannot be mounted"),
];

/// The version with mount_setattr(2), the newest system call that containers cannot do without.
/// `PIDFD_NONBLOCK` came in 5.10, close_range(2) in 5.9 and openat2(2) in 5.6.
const OLDEST_KERNEL: (u32, u32) = (5, 12);

/// The first version whose grammar has all of the node's rules.
const OLDEST_NFT: [u32; 3] = [1, 0, 2];

/// The links that a node makes: their option of the kernel, and the words for `ip link add NAME type`.
const LINKS: [(&str, &str); 2] = [("VETH", "veth"), ("VXLAN", "vxlan id 1 dstport 4789")];

/// `TMPFS_MAGIC` of statfs(2).
const TMPFS: rustix::fs::FsWord = 0x0102_1994;

impl Machine {
    pub(in crate::verbs::cluster) async fn check(&self, now: fn() -> Timestamp) -> Findings {
        let mut findings = Findings::default();
        let is_kept = output(
            "timedatectl",
            &["show", "--property=NTPSynchronized", "--value"],
        );
        if is_kept.is_none_or(|answer| answer.trim() != "yes") {
            findings.warning("time", Check::NoTimeService);
        }
        if let Some(url) = &self.server {
            if server::check(url, now, &mut findings).await && self.is_server {
                server::check_peer_port(url, &mut findings).await;
            }
            findings.otherwise("servers", Check::server_reached(url.as_str()));
        }
        findings.otherwise("time", Check::ClockSynchronised);
        let pods = networks::check(self, &mut findings);
        let of_server = SERVER_PORTS.into_iter().filter(|_| self.is_server);
        let needed: Vec<Port> = of_server
            .chain(NODE_PORTS.into_iter().filter(|_| self.is_node))
            .collect();
        ports(&needed, &mut findings);
        firewall::check(&needed, self.is_node.then_some(pods), &mut findings);
        if self.is_node {
            kernel(&mut findings);
        }
        // The directory may not exist yet.
        let directory = self
            .data_dir
            .ancestors()
            .find(|path| path.exists())
            .unwrap_or(Path::new("."));
        if let Err(error) = disk(directory, &mut findings) {
            let path = directory.to_string_lossy();
            findings.problem("disk", Check::disk_not_writable(path, error.to_string()));
        }
        findings
    }
}

/// What a program prints, if it is installed and succeeds.
pub(super) fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let run = |path: PathBuf| std::process::Command::new(path).args(arguments).output();
    let done = run(program.into())
        .or_else(|_| run(Path::new("/usr/sbin").join(program)))
        .ok()?;
    done.status
        .success()
        .then(|| String::from_utf8_lossy(&done.stdout).into_owned())
}

fn read(path: &str) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

fn ports(needed: &[Port], findings: &mut Findings) {
    let Some(sockets) = output(
        "ss",
        &[
            "--no-header",
            "--listening",
            "--tcp",
            "--udp",
            "--numeric",
            "--processes",
        ],
    ) else {
        return findings.warning("ports", Check::PortsNotChecked);
    };
    for port @ (protocol, number, purpose) in needed {
        let listening = sockets
            .lines()
            .filter(|line| line.starts_with(protocol) && line.contains(&format!(":{number} ")))
            // The kernel's socket for VXLAN has no program, and all tunnels share it.
            .filter(|line| *protocol == "tcp" || line.contains('"'));
        let mut programs = listening.map(|line| line.split('"').nth(1));
        if let Some(program) = programs.find(|it| it.is_none_or(|it| !it.contains("pontoon"))) {
            let check = Check::port_in_use(*number, *purpose, program.map(str::to_owned));
            if SERVER_PORTS.contains(port) {
                findings.problem("ports", check);
            } else {
                findings.warning("ports", check);
            }
        }
    }
    let checked: Vec<_> = needed
        .iter()
        .map(|(protocol, number, _)| format!("{number}/{protocol}"))
        .collect();
    findings.otherwise("ports", Check::ports_free(checked));
}

fn kernel(findings: &mut Findings) {
    let release = read("/proc/sys/kernel/osrelease").unwrap_or_default();
    let release = release.trim();
    kernel_version(release, findings);
    let options =
        read(&format!("/boot/config-{release}")).or_else(|| output("zcat", &["/proc/config.gz"]));
    if options.is_none() {
        findings.warning("kernel", Check::kernel_not_checked(release));
    }
    // Only root gets a network namespace. It ends with its command.
    let try_ip = |words: &str| {
        let words = Vec::from_iter(["--net", "ip", "link"].into_iter().chain(words.split(' ')));
        output("unshare", &words).is_some()
    };
    let may_try = try_ip("show");
    let refuses = |kind: &str| may_try && !try_ip(&format!("add probe type {kind}"));
    kernel_options(options.as_deref(), refuses, findings);
    let unified = read("/sys/fs/cgroup/cgroup.controllers").unwrap_or_default();
    for controller in ["cpu", "memory", "pids"] {
        if !unified.split_whitespace().any(|name| name == controller)
            && !Path::new("/sys/fs/cgroup").join(controller).exists()
        {
            findings.warning("kernel", Check::cgroup_off(controller));
        }
    }
    match output("nft", &["--version"]) {
        Some(banner) => nft_version(&banner, findings),
        None => findings.problem("kernel", Check::NftMissing),
    }
    findings.otherwise("kernel", Check::kernel_supported(release));
}

fn kernel_version(release: &str, findings: &mut Findings) {
    let parts = release.split(|c: char| !c.is_ascii_digit());
    let mut numbers = parts.map_while(|part| part.parse::<u32>().ok());
    let (major, minor) = OLDEST_KERNEL;
    let needed = format!("{major}.{minor}");
    match numbers.next().zip(numbers.next()) {
        Some(version) if version >= OLDEST_KERNEL => {}
        Some(_) => findings.problem("kernel", Check::kernel_too_old(release, needed)),
        None => findings.warning("kernel", Check::kernel_unknown(needed)),
    }
}

/// `banner` has the form `nftables v1.0.6 (Lester Gooch #5)`.
fn nft_version(banner: &str, findings: &mut Findings) {
    let word = banner.split_whitespace().nth(1).unwrap_or_default();
    let version = word.trim_start_matches('v');
    let numbers = Vec::from_iter(version.split('.').map_while(|it| it.parse::<u32>().ok()));
    if !numbers.is_empty() && numbers.as_slice() < OLDEST_NFT.as_slice() {
        let needed = OLDEST_NFT.map(|it| it.to_string()).join(".");
        findings.problem("kernel", Check::nft_too_old(version, needed));
    }
}

/// A distribution may build a module, and not install it. So links are tried as well.
fn kernel_options(options: Option<&str>, refuses: impl Fn(&str) -> bool, findings: &mut Findings) {
    for (option, lack) in KERNEL_OPTIONS {
        let link = LINKS.iter().find(|it| it.0 == option);
        if options.is_some_and(|it| !it.contains(&format!("CONFIG_{option}="))) {
            findings.warning("kernel", Check::kernel_option_missing(option, lack));
        } else if link.is_some_and(|it| refuses(it.1)) {
            let module = option.to_lowercase();
            findings.warning("kernel", Check::kernel_module_missing(module, lack));
        }
    }
}

fn disk(directory: &Path, findings: &mut Findings) -> std::io::Result<()> {
    let name = &*directory.to_string_lossy();
    let space = rustix::fs::statvfs(directory)?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    if free < DISK_FREE_BYTES {
        findings.warning("disk", Check::disk_space_low(name, free));
    }
    if rustix::fs::statfs(directory)?.f_type == TMPFS {
        findings.warning("disk", Check::disk_in_memory(name));
    }
    let sync = sync_time(directory)?;
    let micros = u64::try_from(sync.as_micros()).unwrap_or(u64::MAX);
    if sync > SYNC_SLOW {
        findings.warning("disk", Check::disk_slow(name, micros));
    }
    findings.otherwise("disk", Check::disk_healthy(name, free, micros));
    Ok(())
}

/// The median time to append a block durably, as the log does.
fn sync_time(directory: &Path) -> std::io::Result<Duration> {
    let mut file = tempfile::tempfile_in(directory)?;
    let mut times = [Duration::ZERO; SYNC_PROBES];
    for time in &mut times {
        let began = Instant::now();
        file.write_all(&[1; 4096])?;
        file.sync_data()?;
        *time = began.elapsed();
    }
    times.sort();
    Ok(times[SYNC_PROBES / 2])
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;

    #[test]
    fn an_old_nft_is_a_problem() {
        for (version, count) in [("0.9.8", 1), ("1.0.1", 1), ("1.0.2", 0), ("1.0.10", 0)] {
            let mut findings = Findings::default();
            nft_version(&format!("nftables v{version} (Name)"), &mut findings);
            assert_eq!(findings.0.len(), count, "{version}");
        }
    }

    #[test]
    fn a_module_that_is_built_and_not_installed_is_named() {
        let built = String::from_iter(KERNEL_OPTIONS.map(|it| format!("CONFIG_{}=m\n", it.0)));
        for (missing, count) in [("vxlan", 1), ("other", 0)] {
            let mut findings = Findings::default();
            kernel_options(Some(&built), |it| it.starts_with(missing), &mut findings);
            assert_eq!(findings.0.len(), count);
        }
    }

    #[test]
    fn a_kernel_without_the_system_calls_of_containers_is_a_problem() {
        for (release, verdict) in [
            ("4.18.0-553.el8_10.x86_64", Some(Verdict::Problem)),
            ("5.4.0-200-generic", Some(Verdict::Problem)),
            ("5.11.22", Some(Verdict::Problem)),
            ("5.12-rc8", None),
            ("6.1.0-28-amd64", None),
            ("", Some(Verdict::Warning)),
        ] {
            let mut findings = Findings::default();
            kernel_version(release, &mut findings);
            assert_eq!(findings.0.first().map(|it| it.0), verdict, "{release}");
        }
    }
}
