//! Real volumes, and a process in a cgroup that stands for their pod.

use crate::backups::capture::Capture;
use crate::backups::copy::{Backup, Destination, Hooks, Outcome};
use crate::backups::error::{Inconsistency, JobError};
use crate::backups::pauses::Pauses;
use crate::backups::scratch::Scratch;
use crate::backups::source::Source;
use crate::backups::space::Space;
use crate::local::LocalVolumes;
use crate::local::loan::Loan;
use crate::ports::fake::OnePod;
use pontoon_fixtures::{KillOnDrop, eventually_within};
use pontoon_repository::{Progress, Repository, S3Access, Target};
use pontoon_runtime::ResourceLimits;
use pontoon_runtime::cgroup::{Cgroups, Group};
use serde_json::json;
use std::cell::OnceCell;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

pub(super) const LONG: Duration = Duration::from_secs(600);
pub(super) const PATIENCE: Duration = Duration::from_secs(120);
pub(super) const IMAGE: Option<u64> = Some(64 << 20);

/// When its input has ended, it writes each number to the first and the last file of each directory.
/// It syncs them where there is a file `durable`.
const WRITER: &str = r#"
read -r go
while i=$((i + 1)); do
  for data; do for name in a z; do
    printf %09d $i 1<>"$data/$name" || exit
    [ ! -e "$data/durable" ] || sync "$data/$name"
  done; done
  sleep 0.005
done
"#;

pub(super) struct Node {
    pub(super) sources: Vec<Source>,
    pub(super) pod: OnePod,
    pub(super) cgroup: Group,
    pub(super) thresholds: &'static str,
    pub(super) agent: PathBuf,
    writer: Option<KillOnDrop>,
    repository: OnceCell<Repository>,
    loans: Vec<Loan>,
    volumes: LocalVolumes,
    home: tempfile::TempDir,
}

/// Has a file exist from the command before until the command after.
struct Note(PathBuf);

impl Node {
    pub(super) fn new(sizes: &[Option<u64>], prepare: impl FnOnce(&Path)) -> Self {
        let home = tempfile::Builder::new()
            .prefix("pontoon-test-")
            .tempdir()
            .unwrap();
        let agent = home.path().join("agent");
        fs::create_dir(&agent).unwrap();
        prepare(&agent);
        let (volumes, mut loans, mut sources) = (LocalVolumes::new(&agent), Vec::new(), Vec::new());
        for (number, bytes) in sizes.iter().enumerate() {
            let name = format!("v{number}");
            let refusal = volumes.make(&name, *bytes).unwrap();
            assert_eq!(refusal, None, "this test needs root and loop devices");
            let loan = volumes.borrow(&name).unwrap();
            sources.push(Source {
                data: loan.data.clone(),
                host_path: None,
                volume: None,
                own_file_system: loan.file_system.clone(),
                is_subvolume: loan.is_subvolume,
            });
            loans.push(loan);
        }
        let name = home.path().file_name().unwrap().to_str().unwrap();
        // Without a request it has the least weight, and a busy machine stops the writer.
        let limits = ResourceLimits {
            cpu_request_millis: Some(16_000),
            ..ResourceLimits::UNLIMITED
        };
        let (cgroup, _) = Cgroups::detect(Path::new(""))
            .unwrap()
            .create(name, None, &limits);
        Self {
            pod: OnePod {
                cgroup: Some(cgroup.clone()),
                ..pod(&sources, false)
            },
            cgroup,
            sources,
            thresholds: "",
            agent,
            writer: None,
            repository: OnceCell::new(),
            loans,
            volumes,
            home,
        }
    }

    /// `joins` gets the `cgroup.procs` of each hierarchy.
    pub(super) fn start_writer(&mut self, joins: impl Fn(&Path) -> bool) {
        let mut command = Command::new("sh");
        command
            .args(["-c", WRITER, "writer"])
            .args(self.sources.iter().map(|it| &it.data));
        let writer = KillOnDrop(command.stdin(Stdio::piped()).spawn().unwrap());
        let KillOnDrop(writer) = self.writer.insert(writer);
        for procs in self.cgroup.plan().procs {
            if joins(&procs) {
                fs::write(procs, writer.id().to_string()).unwrap();
            }
        }
        writer.stdin = None;
        self.await_writes();
    }

    pub(super) fn await_writes(&self) {
        let read = || number(&self.sources[0].data.join("a")).unwrap_or(0);
        let before = read();
        eventually_within(PATIENCE, "the writer writes", || read() > before + 1);
    }

    pub(super) fn stop_writer(&mut self) {
        self.writer = None;
    }

    /// If the outcome says that the backup is crash-consistent, this checks that.
    pub(super) fn back_up(&self, freeze_timeout: Duration) -> Outcome {
        let destination = |_| Destination {
            repository: self.repository().clone(),
            progress: Progress::default(),
            tags: Vec::new(),
        };
        let scratch = Scratch::new(&self.agent, "job").unwrap();
        let backup = Backup {
            capture: Capture {
                sources: &self.sources,
                pods: &self.pod,
                pauses: &Pauses::default(),
                scratch: &scratch,
                space: &Space::new(self.agent.clone(), self.thresholds.parse().unwrap()),
                progress: &Progress::default(),
                freeze_timeout,
            },
            destinations: &Vec::from_iter((0..self.sources.len()).map(destination)),
            world: &pontoon_world::World::real(),
            host: "node",
        };
        let outcome = backup
            .run(&mut Note(self.sources[0].data.join("note")))
            .unwrap();
        drop(scratch);
        assert_eq!(fs::read_dir(self.agent.join("backups")).unwrap().count(), 0);
        assert!(outcome.longest_pause.is_zero() || !freeze_timeout.is_zero());
        for snapshot in &outcome.snapshots {
            assert_eq!(
                snapshot.tags == ["not-at-one-moment"],
                outcome.inconsistency.is_some()
            );
        }
        if outcome.inconsistency.is_none() {
            self.assert_one_instant(&outcome);
        }
        outcome
    }

    /// On a busy machine the writer can stand still by itself, so this may need several backups.
    pub(super) fn assert_pauses(&self) {
        assert!((0..20).any(|_| {
            let outcome = self.back_up(LONG);
            assert!(outcome.inconsistency.is_none(), "{outcome:?}");
            !outcome.longest_pause.is_zero()
        }));
        self.await_writes();
    }

    pub(super) fn inconsistency(&self, freeze_timeout: Duration) -> Inconsistency {
        (0..20)
            .find_map(|_| self.back_up(freeze_timeout).inconsistency)
            .unwrap()
    }

    fn assert_one_instant(&self, outcome: &Outcome) {
        let mut numbers = Vec::<u64>::new();
        for snapshot in &outcome.snapshots {
            let copy = tempfile::tempdir_in(self.home.path()).unwrap();
            self.repository()
                .restore_directory(&snapshot.id, copy.path(), &Progress::default())
                .unwrap();
            assert_eq!(copy.path().join("note").exists(), numbers.is_empty());
            numbers.extend(["a", "z"].map(|it| number(&copy.path().join(it)).unwrap()));
        }
        numbers.dedup();
        assert!(
            numbers.len() == 1 || numbers == [numbers[0], numbers[0] - 1],
            "{numbers:?}"
        );
    }

    fn repository(&self) -> &Repository {
        self.repository.get_or_init(|| {
            let path = self.home.path().join("target");
            let target = Target::parse(path.to_str().unwrap(), S3Access::default()).unwrap();
            target.prepare().unwrap();
            Repository::open_or_create(target.store("a").unwrap(), "words").unwrap()
        })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.stop_writer();
        eventually_within(PATIENCE, "the cgroup is empty", || self.cgroup.remove());
        for (number, loan) in self.loans.drain(..).enumerate() {
            drop(loan);
            let _ = self.volumes.delete(&format!("v{number}"));
        }
        let _ = rustix::mount::unmount(&self.agent, rustix::mount::UnmountFlags::DETACH);
    }
}

impl Hooks for Note {
    fn before(&mut self) -> Result<bool, JobError> {
        Ok(fs::write(&self.0, "").map(|()| true)?)
    }

    fn after(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// A pod that mounts the directories as host paths.
pub(super) fn pod(sources: &[Source], read_only: bool) -> OnePod {
    let (mut volumes, mut mounts) = (Vec::new(), Vec::new());
    for Source { data, .. } in sources {
        volumes.push(json!({"name": data, "hostPath": {"path": data}}));
        mounts.push(json!({"name": data, "mountPath": data, "readOnly": read_only}));
    }
    let pod = json!({"spec": {"volumes": volumes, "containers": [{"name": "db", "volumeMounts": mounts}]}});
    OnePod::new(pod)
}

pub(super) fn run(program: &str, arguments: &[&str], last: &Path) {
    let output = Command::new(program).args(arguments).arg(last).output();
    assert!(
        output.as_ref().is_ok_and(|it| it.status.success()),
        "{output:?}"
    );
}

fn number(path: &Path) -> Option<u64> {
    io::read_to_string(File::open(path).ok()?.take(9))
        .ok()?
        .parse()
        .ok()
}
