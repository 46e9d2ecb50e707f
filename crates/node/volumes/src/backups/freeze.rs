//! Stops writers for a limited time, by freezing file systems and cgroups.
//!
//! The kernel never thaws by itself. So each target has a small process, its warden. That freezes,
//! and thaws when its input ends or its time is over: also when the agent is killed or hangs.

use crate::limits::FREEZE_POLL;
use pontoon_runtime::internal::Freezer;
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

/// Its arguments are the seconds, the target's path, and the words of a cgroup. It ends with 0 only if
/// the target was frozen until the input ended.
const WARDEN: &str = r#"
trap '' HUP INT PIPE QUIT TERM
exec 3<&0
timeout -s KILL "$1" cat <&3 >/dev/null 2>&1 &
shift
freeze "$@" || { exec >&-; wait; exit 3; }
echo
wait $!
late=$?
thaw "$@" || exit 4
[ "$late" = 0 ] || exit 5
"#;
const OF_FILE_SYSTEM: &str = r#"
freeze() { fsfreeze --freeze "$1"; }
thaw() { fsfreeze --unfreeze "$1"; }
"#;
/// A container may end at any time. Version 1 can miss a process, until it is told again.
const OF_CGROUP: &str = r#"
freeze() {
  for pause in 0.002 0.01 0.02 0.05 0.1; do
    echo "$2" >"$1" && read -r state <"$1" && [ "$state" != "$2" ] || break
    sleep $pause
  done
  return 0
}
thaw() { echo "$3" >"$1" || [ ! -e "$1" ]; }
"#;
const NOT_FROZEN: i32 = 3;
const LATE: i32 = 5;

#[derive(Clone, Debug)]
pub(super) enum Target {
    /// By its mount point.
    FileSystem(PathBuf),
    Cgroup(Freezer),
}

/// While this lives and its time lasts, writers wait.
#[derive(Debug, Default)]
pub(super) struct Freeze {
    pub(super) wardens: Vec<(Target, Child)>,
}

impl Target {
    /// The inverse of [`Self::path`].
    pub(super) fn at(path: PathBuf) -> Self {
        Freezer::at(&path).map_or(Self::FileSystem(path), Self::Cgroup)
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            Self::FileSystem(mount_point) => mount_point,
            Self::Cgroup(freezer) => freezer.file(),
        }
    }

    /// It need not be frozen.
    pub(super) fn thaw(&self) {
        match self {
            Self::FileSystem(path) => drop(
                Command::new("fsfreeze")
                    .arg("--unfreeze")
                    .arg(path)
                    .output(),
            ),
            Self::Cgroup(freezer) => freezer.thaw(),
        }
    }

    fn start_warden(&self, until: Instant) -> io::Result<Child> {
        let (verbs, words) = match self {
            Self::FileSystem(_) => (OF_FILE_SYSTEM, [""; 2]),
            Self::Cgroup(freezer) => (OF_CGROUP, freezer.words()),
        };
        let left = until.saturating_duration_since(Instant::now());
        Command::new("sh")
            .args(["-c", [verbs, WARDEN].concat().as_str(), "freeze"])
            // To `timeout`, zero means no limit.
            .arg(left.as_secs_f64().max(0.001).to_string())
            .arg(self.path())
            .args(words)
            .env("LC_ALL", "C")
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
    }
}

impl Freeze {
    /// Freezes the targets side by side, and returns when the writes that had begun are done.
    pub(super) fn add(
        &mut self,
        targets: &[Target],
        until: Instant,
        may_continue: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        for target in targets {
            self.wardens
                .push((target.clone(), target.start_warden(until)?));
        }
        let mut answers = self.wardens.iter_mut().filter_map(|it| it.1.stdout.take());
        if !answers.all(|mut it| it.read_exact(&mut [0]).is_ok()) {
            return self.end().and(Err(io::ErrorKind::Other.into()));
        }
        let is_running = |it: &Target| matches!(it, Target::Cgroup(cgroup) if !cgroup.is_frozen());
        while Instant::now() < until && may_continue() {
            if !targets.iter().any(is_running) {
                return Ok(());
            }
            std::thread::sleep(FREEZE_POLL);
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Thaws. It fails if writers may have continued before.
    pub(super) fn end(&mut self) -> io::Result<()> {
        for (_, warden) in &mut self.wardens {
            warden.stdin = None;
        }
        let mut outcome = Ok(());
        for (target, warden) in self.wardens.drain(..) {
            outcome = outcome.and(await_thaw(&target, warden));
        }
        outcome
    }
}

impl Drop for Freeze {
    fn drop(&mut self) {
        let _ = self.end();
    }
}

fn await_thaw(target: &Target, warden: Child) -> io::Result<()> {
    // It also waits for an `fsfreeze` whose warden was killed, because that has the same pipe.
    let output = warden.wait_with_output().inspect_err(|_| target.thaw())?;
    match output.status.code() {
        Some(0) => return Ok(()),
        Some(LATE) => return Err(io::ErrorKind::TimedOut.into()),
        // Somebody else may have frozen it, such as a pod's command before the backup.
        Some(NOT_FROZEN) => {}
        _ => target.thaw(),
    }
    Err(io::Error::other(match output.stderr.is_empty() {
        true => "the process that froze it was killed".to_owned(),
        false => crate::files::one_line(&output.stderr),
    }))
}
