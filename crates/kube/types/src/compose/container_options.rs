//! Annotations of a pod for the options of Docker's containers that Kubernetes lacks.
//!
//! They count for the regular containers. They are immutable, because Pod Security judges a pod
//! only when it is created. Errors are sentences for the user.

use std::collections::BTreeMap;

/// `NAME=SOFT[:HARD]`, with commas. -1 is no limit.
pub const ULIMITS: &str = "pontoon/ulimits";
/// The most processes and threads of each container.
pub const PIDS_LIMIT: &str = "pontoon/pids-limit";
/// `VOLUME:OPTION,...`, with semicolons, for `emptyDir` volumes in memory.
pub const TMPFS: &str = "pontoon/tmpfs";
/// `SOURCE[:TARGET][:ACCESS]`, with commas. Each source must lie in a `hostPath` volume of the pod,
/// so every rule about host paths covers devices too.
pub const DEVICES: &str = "pontoon/devices";
/// Supplementary groups by their names in the image, with commas.
pub const GROUPS: &str = "pontoon/groups";
/// `true` permits all namespaced sysctls without a setting of the node.
pub const ALLOW_SYSCTLS: &str = "pontoon/allow-sysctls";
/// `true` keeps what a container writes to its root for as long as the pod lives.
pub const KEEP_WRITABLE_LAYER: &str = "pontoon/keep-writable-layer";

/// All of them.
pub const KEYS: [&str; 7] = [
    ULIMITS,
    PIDS_LIMIT,
    TMPFS,
    DEVICES,
    GROUPS,
    ALLOW_SYSCTLS,
    KEEP_WRITABLE_LAYER,
];

/// The resources of getrlimit(2) that Docker knows.
const RESOURCES: &str = "core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio \
    rttime sigpending stack";

/// The kernel's `PID_MAX_LIMIT`. A cgroup takes no higher limit.
pub const PIDS_COUNT: u64 = 4 << 20;

/// What the annotations of a pod say.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContainerOptions {
    /// By the name of the resource.
    pub ulimits: BTreeMap<String, Ulimit>,
    /// See [`PIDS_LIMIT`].
    pub pids_limit: Option<u64>,
    /// Mount options, by the name of the volume.
    pub tmpfs: BTreeMap<String, Vec<String>>,
    /// See [`DEVICES`].
    pub devices: Vec<DeviceMapping>,
    /// See [`GROUPS`].
    pub groups: Vec<String>,
    /// See [`ALLOW_SYSCTLS`].
    pub allows_sysctls: bool,
    /// See [`KEEP_WRITABLE_LAYER`].
    pub keeps_writable_layer: bool,
}

/// A limit of getrlimit(2). `u64::MAX` is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ulimit {
    /// What the kernel enforces.
    pub soft: u64,
    /// How far the program may raise it.
    pub hard: u64,
}

/// A device of the node, or a directory of devices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceMapping {
    /// Below /dev.
    pub source: String,
    /// The path in the container.
    pub target: String,
    /// Whether its access lacks `w`.
    pub is_read_only: bool,
}

impl ContainerOptions {
    /// Reads the annotations of a pod.
    pub fn of(annotations: Option<&BTreeMap<String, String>>) -> Result<Self, String> {
        let mut options = Self::default();
        for (key, value) in annotations.into_iter().flatten() {
            let read = options.read(key, value);
            read.map_err(|why| format!("annotation {key}: {why}"))?;
        }
        Ok(options)
    }

    /// Reads one annotation. Those that are not in [`KEYS`] change nothing.
    pub fn read(&mut self, key: &str, value: &str) -> Result<(), String> {
        let items = value.split(',').map(str::trim);
        let flag = || value.parse::<bool>().map_err(|_| "must be true or false");
        match key {
            ULIMITS => self.ulimits = items.map(ulimit).collect::<Result<_, _>>()?,
            TMPFS => self.tmpfs = value.split(';').map(tmpfs).collect::<Result<_, _>>()?,
            DEVICES => self.devices = items.map(device).collect::<Result<_, _>>()?,
            GROUPS => self.groups = items.map(group).collect::<Result<_, _>>()?,
            ALLOW_SYSCTLS => self.allows_sysctls = flag()?,
            KEEP_WRITABLE_LAYER => self.keeps_writable_layer = flag()?,
            PIDS_LIMIT => match value.parse::<u64>() {
                Ok(most @ 1..=PIDS_COUNT) => self.pids_limit = Some(most),
                _ => return Err(format!("must be a number from 1 to {PIDS_COUNT}")),
            },
            _ => {}
        }
        Ok(())
    }
}

/// Reads an item of [`ULIMITS`].
pub fn ulimit(text: &str) -> Result<(String, Ulimit), String> {
    let (name, values) = text.split_once('=').unwrap_or((text, ""));
    if !RESOURCES.split(' ').any(|it| it == name) {
        return Err(format!("{name:?} is not one of the ulimits: {RESOURCES}"));
    }
    let number = |text: &str| match text.parse::<i64>() {
        Ok(number) if number >= -1 => Ok(number.cast_unsigned()),
        _ => Err(format!(
            "the ulimit {name} must be a number or -1, not {text:?}"
        )),
    };
    let (soft, hard) = values.split_once(':').unwrap_or((values, values));
    let (soft, hard) = (number(soft)?, number(hard)?);
    if soft > hard {
        return Err(format!("the soft limit of {name} is above its hard limit"));
    }
    Ok((name.to_owned(), Ulimit { soft, hard }))
}

/// Reads an item of [`DEVICES`].
pub fn device(text: &str) -> Result<DeviceMapping, String> {
    let is_access = |it: &str| !it.is_empty() && it.chars().all(|c| "rwm".contains(c));
    let is_path = |it: &str| {
        let is_name = |part: &str| !matches!(part, "" | "." | "..") && !part.contains([',', '\0']);
        it.strip_prefix('/')
            .is_some_and(|rest| rest.split('/').all(is_name))
    };
    let parts: Vec<&str> = text.split(':').map(|it| it.trim_end_matches('/')).collect();
    // The names in /dev/serial/by-path have colons, so the source is what remains.
    let (access, parts) = match &parts[..] {
        [rest @ .., last] if is_access(last) => (*last, rest),
        all => ("rwm", all),
    };
    let (source, target) = match parts {
        [rest @ .., last] if !rest.is_empty() && last.starts_with('/') => {
            (rest.join(":"), (*last).to_owned())
        }
        [only] => ((*only).to_owned(), (*only).to_owned()),
        _ => (String::new(), String::new()),
    };
    if source.split('/').nth(1) != Some("dev") || !is_path(&source) || !is_path(&target) {
        return Err(format!(
            "the device {text:?} must be /dev/NAME[:/PATH][:rwm]"
        ));
    }
    Ok(DeviceMapping {
        source,
        target,
        is_read_only: !access.contains('w'),
    })
}

/// Reads an item of [`GROUPS`].
pub fn group(name: &str) -> Result<String, String> {
    if name.is_empty() || name.contains([':', ',', '\n', '\0']) {
        return Err(format!("{name:?} is not the name of a group"));
    }
    Ok(name.to_owned())
}

/// Reads a mount option of [`TMPFS`].
pub fn tmpfs_option(option: &str) -> Result<String, String> {
    let is_below = |text: &str, radix: u32, end: u32| {
        u32::from_str_radix(text, radix).is_ok_and(|it| it < end)
    };
    let is_valid = match option.split_once('=') {
        None => matches!(option, "noexec" | "nosuid"),
        Some(("mode", mode)) => is_below(mode, 8, 0o10000),
        Some(("uid" | "gid", id)) => is_below(id, 10, u32::MAX),
        Some(_) => false,
    };
    if !is_valid {
        return Err(format!(
            "the tmpfs option {option:?} is not noexec, nosuid, mode=OCTAL, uid=NUMBER or gid=NUMBER"
        ));
    }
    Ok(option.to_owned())
}

fn tmpfs(text: &str) -> Result<(String, Vec<String>), String> {
    let (volume, options) = text.split_once(':').unwrap_or((text, ""));
    let options = options.split_terminator(',').map(tmpfs_option);
    Ok((volume.trim().to_owned(), options.collect::<Result<_, _>>()?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn mistakes_are_refused() {
        for (key, good, bad) in [
            (
                ULIMITS,
                "nofile=1:2, memlock=-1",
                "nofile files=1 core=2:1 core=-1:5 core=-2",
            ),
            (PIDS_LIMIT, "5", "0 -1 4194305"),
            (
                TMPFS,
                "a:noexec,mode=1777;b:",
                "a:dev a:bind a:mode=8 a:uid=-1",
            ),
            (
                DEVICES,
                "/dev/dri/,/dev/a:r",
                "/etc/a /dev/../a /dev/a:b /dev/a:/ rw",
            ),
            (GROUPS, "video,render", "a:b a,"),
            (ALLOW_SYSCTLS, "true", "yes"),
        ] {
            let mut options = ContainerOptions::default();
            assert_eq!(options.read(key, good), Ok(()));
            for value in bad.split(' ') {
                assert!(options.read(key, value).is_err(), "{value}");
            }
        }
    }

    #[test]
    fn the_source_of_a_device_may_have_colons() {
        let it = device("/dev/pci-0:14:/dev/stick:r").unwrap();
        assert_eq!(
            (&*it.source, &*it.target, it.is_read_only),
            ("/dev/pci-0:14", "/dev/stick", true)
        );
    }
}
