//! Who has a project's ports and files, as `/proc` tells. Only root sees all processes' files.

use super::limits::ANCESTOR_LEVELS;
use pontoon_compose::internal::Footprint;
use std::collections::BTreeSet;
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

#[derive(Debug, Default)]
pub(super) struct Processes {
    /// Those that listen at the number of a published port.
    pub sockets: Vec<Socket>,
    /// By the mounted path in which they write.
    pub writers: Vec<(PathBuf, Process)>,
}

#[derive(Debug)]
pub(super) struct Socket {
    pub protocol: &'static str,
    pub address: IpAddr,
    pub number: u16,
    /// What a descriptor of it links to.
    link: PathBuf,
    pub holder: Option<Process>,
}

#[derive(Debug, Clone)]
pub(super) struct Process {
    pub pid: u32,
    pub name: String,
    pub cgroups: String,
    /// A part of Pontoon, or a process of one of its pods.
    pub is_pontoon: bool,
}

impl Processes {
    pub(super) fn read(footprint: &Footprint) -> Self {
        let (mut numbers, mut paths) = (BTreeSet::<u16>::new(), BTreeSet::<PathBuf>::new());
        for service in &footprint.services {
            numbers.extend(service.ports.iter().map(|it| it.number));
            let mounts = service.mounts.values();
            paths.extend(mounts.filter_map(|it| data_path(it.written_path.as_ref()?)));
        }
        let mut all = Self::default();
        for (protocol, table) in [
            ("tcp", "tcp"),
            ("tcp", "tcp6"),
            ("udp", "udp"),
            ("udp", "udp6"),
        ] {
            let table = fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default();
            let sockets = table.lines().filter_map(|it| Socket::parse(protocol, it));
            all.sockets
                .extend(sockets.filter(|it| numbers.contains(&it.number)));
        }
        if all.sockets.is_empty() && paths.is_empty() {
            return all;
        }
        for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
            if let Ok(pid) = entry.file_name().to_string_lossy().parse() {
                all.examine(pid, &paths);
            }
        }
        all
    }

    /// Whether a socket may be the agent's, though no Service has its port.
    pub(super) fn has_unknown_loopback_listener(&self, published: &BTreeSet<i64>) -> bool {
        self.sockets.iter().any(|it| {
            it.holder.is_none()
                && it.address.is_loopback()
                && !published.contains(&i64::from(it.number))
        })
    }

    fn examine(&mut self, pid: u32, paths: &BTreeSet<PathBuf>) {
        let (mut written, mut has_socket) = (BTreeSet::<PathBuf>::new(), false);
        for entry in fs::read_dir(format!("/proc/{pid}/fd"))
            .into_iter()
            .flatten()
            .flatten()
        {
            let Ok(link) = fs::read_link(entry.path()) else {
                continue;
            };
            for socket in self.sockets.iter_mut().filter(|it| it.link == link) {
                socket.holder.get_or_insert_with(|| Process::read(pid));
            }
            // Redirected output and an editor's swap file are nobody's data.
            if matches!(entry.file_name().to_str(), Some("0" | "1" | "2"))
                || link.extension().is_some_and(|it| it == "swp")
            {
                continue;
            }
            has_socket |= link.to_string_lossy().starts_with("socket:");
            // The mode of the link says how the file was opened.
            if entry.metadata().is_ok_and(|it| it.mode() & 0o200 != 0) {
                written.extend(around(&entry.path(), paths));
            }
        }
        // An idle database may have no file open, but it works in its data directory.
        if has_socket && !has_terminal(pid) {
            written.extend(around(Path::new(&format!("/proc/{pid}/cwd")), paths));
        }
        self.writers
            .extend(written.into_iter().map(|it| (it, Process::read(pid))));
    }
}

impl Socket {
    /// A line of `/proc/net/tcp` or its kin, if the socket waits for any client.
    pub(super) fn parse(protocol: &'static str, line: &str) -> Option<Self> {
        let fields = Vec::from_iter(line.split_whitespace());
        let listening = if protocol == "tcp" { "0A" } else { "07" };
        if *fields.get(3)? != listening {
            return None;
        }
        let (words, number) = fields[1].split_once(':')?;
        let mut bytes: Vec<u8> = Vec::new();
        for start in (0..words.len()).step_by(8) {
            bytes.extend(
                u32::from_str_radix(words.get(start..start + 8)?, 16)
                    .ok()?
                    .to_ne_bytes(),
            );
        }
        let address = match <[u8; 4]>::try_from(bytes.as_slice()) {
            Ok(four) => IpAddr::from(four),
            Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes.as_slice()).ok()?),
        };
        Some(Self {
            protocol,
            address: address.to_canonical(),
            number: u16::from_str_radix(number, 16).ok()?,
            link: format!("socket:[{}]", fields.get(9)?).into(),
            holder: None,
        })
    }
}

impl Process {
    fn read(pid: u32) -> Self {
        let cgroups = text(pid, "cgroup");
        let is_named = |pid: u32| text(pid, "comm").split('-').next() == Some("pontoon");
        let parent = |pid: &u32| stat(*pid, 1).filter(|it| *it != 0);
        let is_pontoon = cgroups.contains("/pontoon/")
            || is_same_file(
                Path::new(&format!("/proc/{pid}/exe")),
                Path::new("/proc/self/exe"),
            )
            || text(pid, "cmdline").starts_with("pontoon\0")
            || std::iter::successors(Some(pid), parent)
                .take(ANCESTOR_LEVELS)
                .any(is_named);
        Self {
            pid,
            name: text(pid, "comm"),
            cgroups,
            is_pontoon,
        }
    }
}

/// A path without links, unless it is missing or a part of the system that everybody shares.
pub(super) fn data_path(path: &Path) -> Option<PathBuf> {
    const SYSTEM: &str = "/dev /proc /sys /run /lib/modules /usr/lib/modules /usr/share /etc/localtime /etc/timezone /etc/hosts /etc/ssl";
    const SHARED: &str = "/ /etc /tmp /var/log /var/tmp";
    let path = match path.canonicalize() {
        Ok(path) => path,
        Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => path.to_owned(),
        Err(_) => return None,
    };
    let is_system =
        SYSTEM.split(' ').any(|it| path.starts_with(it)) && !path.starts_with("/run/media");
    let is_shared = SHARED.split(' ').any(|it| path == Path::new(it));
    (!is_system && !is_shared).then_some(path)
}

/// Those of `paths` that contain the target of a link in `/proc`.
fn around(link: &Path, paths: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    let target = fs::read_link(link).unwrap_or_default();
    // In a container, the same name means another file.
    let known = target
        .ancestors()
        .filter(|it| paths.contains(*it) && is_same_file(link, &target));
    known.map(Path::to_owned).collect()
}

fn is_same_file(a: &Path, b: &Path) -> bool {
    let [a, b] = [a, b].map(|path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino())));
    a.is_some() && a == b
}

fn has_terminal(pid: u32) -> bool {
    stat(pid, 4) != Some(0)
}

/// A number of `/proc/PID/stat`, counted from the field behind the name.
fn stat(pid: u32, position: usize) -> Option<u32> {
    let line = text(pid, "stat");
    line.rsplit_once(") ")?
        .1
        .split(' ')
        .nth(position)?
        .parse()
        .ok()
}

fn text(pid: u32, file: &str) -> String {
    let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).trim_end().to_owned()
}
