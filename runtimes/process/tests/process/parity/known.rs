//! Every difference that remains. Each is a row of docs/contributing/testing.md.

use std::path::Path;
use std::process::Command;

/// One subject on which the runtimes disagree in one pod. A value is empty where the subject is absent.
#[derive(Debug)]
pub struct Difference<'a> {
    pub pod: &'a str,
    /// `program` or `exec`.
    pub observer: &'a str,
    pub subject: &'a str,
    pub process: String,
    pub containerd: String,
}

impl Difference<'_> {
    /// Whether it has this subject and these values, of `process` and of containerd.
    fn is(&self, subject: &str, process: &str, containerd: &str) -> bool {
        (self.subject, &*self.process, &*self.containerd) == (subject, process, containerd)
    }

    /// Whether it is a mount whose options differ only in these.
    fn is_mount_with(&self, options: &[&str]) -> bool {
        let others = |value: &str| -> Vec<String> {
            let words = value.split([' ', ',', ';']);
            let words = words.filter(|word| !options.contains(word));
            words.map(str::to_owned).collect()
        };
        self.subject.starts_with("mount ") && others(&self.process) == others(&self.containerd)
    }
}

/// One kind of difference.
pub struct Known {
    pub reason: &'static str,
    /// Whether this machine must show it. False also where only some machines do.
    pub occurs_here: bool,
    pub covers: fn(&Difference<'_>) -> bool,
}

fn known(occurs_here: bool, reason: &'static str, covers: fn(&Difference<'_>) -> bool) -> Known {
    Known {
        reason,
        occurs_here,
        covers,
    }
}

pub fn all() -> Vec<Known> {
    [of_processes(), of_files(), of_control_groups()]
        .into_iter()
        .flatten()
        .collect()
}

fn of_processes() -> Vec<Known> {
    let kill = |it: &Difference<'_>| {
        let subject = format!("call {}", nix::libc::SYS_kill);
        it.is(&subject, "No such process", "Invalid argument")
    };
    let status = Command::new("cat")
        .arg("/proc/self/status")
        .output()
        .unwrap();
    let status = String::from_utf8(status.stdout).unwrap();
    vec![
        known(
            true,
            "the program is process 1; with containerd a reaper is",
            |it| it.is("process 1", "1", "0"),
        ),
        known(true, "so kill(-1) finds no other process", kill),
        known(
            true,
            "a second seccomp filter answers ENOSYS to new calls; runc has both in one",
            |it| it.is("status Seccomp_filters", "2", "1"),
        ),
        known(
            !status.contains("SigIgn:\t0000000000000000"),
            "no signal is ignored; runc passes on a signal of the C library that containerd ignores",
            |it| it.is("status SigIgn", "0000000000000000", "0000000080000000"),
        ),
    ]
}

fn of_files() -> Vec<Known> {
    vec![
        known(true, "volumes are mounted nodev, as a second guard", |it| {
            it.is_mount_with(&["nodev", "uuid=on"]) && it.process.contains("nodev")
        }),
        known(
            // Only since Linux 6.6.
            false,
            "the root's overlay has a UUID",
            |it| it.subject == "mount /" && it.is_mount_with(&["uuid=on"]),
        ),
        known(
            // Only where the node's mounts are shared, as under systemd.
            false,
            "only the volume with propagation receives the node's mounts; with runc, root and cgroups do too",
            |it| {
                let is_root = it.subject == "mount /" && it.is_mount_with(&["master", "uuid=on"]);
                let is_cgroup = it.subject.starts_with("mount /sys/fs/cgroup")
                    && it.is_mount_with(&["master", "nosuid", "nodev", "noexec"]);
                it.pod == "propagation" && !it.process.contains("master") && (is_root || is_cgroup)
            },
        ),
        known(
            true,
            "of /sys only the mount is read-only, and not the file system too",
            |it| {
                let mount = "sysfs ro,nosuid,nodev,noexec,relatime";
                it.is("mount /sys", &format!("{mount} rw"), &format!("{mount} ro"))
            },
        ),
        known(
            true,
            "/dev/console is a link to the terminal; runc mounts the terminal there",
            |it| {
                let is_link = it.subject == "file /dev/console" && it.process.ends_with(" pts/0");
                let is_no_mount = it.subject == "mount /dev/console" && it.process.is_empty();
                it.pod.starts_with("terminal") && (is_link || is_no_mount)
            },
        ),
    ]
}

fn of_control_groups() -> Vec<Known> {
    let version_1 = !Path::new("/sys/fs/cgroup/cgroup.controllers").exists();
    vec![
        known(
            version_1,
            "version 1: the container has a cgroup namespace; with containerd it sees the node's paths",
            |it| it.subject.starts_with("group ") && it.process == "the root",
        ),
        known(
            version_1,
            "version 1: of hierarchies without limits it sees the agent's group; runc makes one in each",
            |it| {
                let name = it.subject.strip_prefix("file /sys/fs/cgroup/");
                let has_limits = |name| ["memory", "cpu", "pids", "devices"].contains(&name);
                name.is_some_and(|name| !has_limits(name))
                    && it.process.replace("40555", "40755") == it.containerd
            },
        ),
        known(
            // systemd mounts them with both.
            false,
            "version 1: hierarchies have nosuid and noexec only if the node's mounts do",
            |it| {
                it.subject.starts_with("mount /sys/fs/cgroup/")
                    && it.is_mount_with(&["nosuid", "nodev", "noexec"])
            },
        ),
        known(
            version_1,
            "version 1: the tmpfs at /sys/fs/cgroup is read-only; runc leaves it writable",
            |it| {
                it.subject == "mount /sys/fs/cgroup"
                    && it.process.replacen("tmpfs ro", "tmpfs rw", 1) == it.containerd
            },
        ),
        known(
            version_1,
            "a container may not open a /dev/net/tun that it makes; runc permits that device to all",
            |it| {
                it.subject.ends_with("devices.list")
                    && it.process == it.containerd.replace("c 10:200 rwm; ", "")
            },
        ),
    ]
}
