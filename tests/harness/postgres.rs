//! A real PostgreSQL on a claim, and a client that knows which of its rows were acknowledged.
//!
//! ```text
//! let db = Postgres::start(&servers, 1, "shop");
//! let writer = db.writer(&servers, 1);
//! writer.await_more(100);
//! // The fault.
//! writer.await_more(100);
//! let acknowledged = writer.stop();
//! assert_eq!(db.missing(&servers, 1, &acknowledged), [0; 0]);
//! ```
//!
//! Clients reach the database through `pontoon exec`, so they need a server and no route to the pod.

use crate::{Caller, Servers, binary, must, root};
use pontoon_fixtures::eventually_within;
use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// `initdb` and crash recovery take long on a busy machine.
const PATIENCE: Duration = Duration::from_secs(180);
/// The writer gives a connection up when an insert has no answer for so long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a row, so that the writer leaves the processor to the cluster.
const ROW_PAUSE: Duration = Duration::from_millis(10);
/// The pause after a lost connection.
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

/// The manifest, without its namespace.
const MANIFEST: &str = r"
apiVersion: v1
kind: Namespace
metadata: {name: NAMESPACE}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: NAMESPACE}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: postgres
        image: example.test/shop/db:1
        imagePullPolicy: Never
        env: [{name: PGPASSWORD, value: test}]
        volumeMounts: [{name: data, mountPath: /data}]
        readinessProbe: {exec: {command: [pg_isready, -h, /tmp, -d, postgres]}, periodSeconds: 1, timeoutSeconds: 5}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 256Mi}}}
";

/// The directory with the images of `make images`, which are built if they are not current.
///
/// # Panics
/// When they cannot be built.
#[must_use]
pub fn shop_images() -> PathBuf {
    let script = root().join("examples/shop/build.sh");
    // Tests run in several processes, and only one may build.
    let turn = std::fs::File::open(&script).expect("the script is in the repository");
    turn.lock().expect("files can be locked");
    let images = binary().with_file_name("../images");
    must(pontoon_launcher::run(Command::new(script).arg(&images)));
    images
}

/// The StatefulSet `db` in a namespace. It holds nothing of a cluster, so it also names the same
/// database in a restored one.
#[derive(Debug, Clone)]
pub struct Postgres {
    namespace: String,
}

/// Inserts the rows 1, 2, 3 and so on until it is stopped. It tries each number once.
#[derive(Debug)]
pub struct Writer {
    progress: Arc<Progress>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Progress {
    stopped: AtomicBool,
    acknowledged: Mutex<Vec<(u64, Instant)>>,
}

impl Postgres {
    /// The name of its pod.
    pub const POD: &str = "db-0";
    /// The name of its claim.
    pub const CLAIM: &str = "data-db-0";

    /// Names the database in a namespace, and makes nothing.
    #[must_use]
    pub fn new(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
        }
    }

    /// Loads the image on the nodes, applies the manifest, and makes the table.
    #[must_use]
    pub fn start(servers: &Servers, via: u8, namespace: &str) -> Self {
        Self::load_image(servers, via);
        let db = Self::new(namespace);
        let _ = servers
            .call(via, binary(), ["apply", "-f", "-"], &db.manifest())
            .ok();
        let _ = db.query(
            servers,
            via,
            "CREATE TABLE IF NOT EXISTS rows (n bigint PRIMARY KEY)",
        );
        db
    }

    /// Waits until all nodes are ready, and loads the image on them. Nodes that join later need
    /// another call.
    pub fn load_image(servers: &Servers, via: u8) {
        let archive = shop_images().join("db.tar").display().to_string();
        let wait = "wait --for=condition=Ready nodes --all --timeout=60s";
        let _ = servers.pontoon(via, wait.split(' ')).ok();
        let _ = servers.pontoon(via, ["image", "load", &archive]).ok();
    }

    /// The namespace and the StatefulSet.
    #[must_use]
    pub fn manifest(&self) -> String {
        MANIFEST.replace("NAMESPACE", &self.namespace)
    }

    /// Repeats a statement until the database answers it; gives the rows, one on each line.
    #[track_caller]
    #[must_use]
    pub fn query(&self, servers: &Servers, via: u8, statement: &str) -> String {
        eventually_within(PATIENCE, "PostgreSQL answers", || {
            let answer = servers.pontoon(via, self.psql().into_iter().chain(["-c", statement]));
            if answer.code == 0 {
                return Ok(answer.stdout);
            }
            std::thread::sleep(RECONNECT_PAUSE);
            Err(answer.stderr)
        })
    }

    /// The numbers of the rows that it has. Waits until it answers.
    #[track_caller]
    #[must_use]
    pub fn rows(&self, servers: &Servers, via: u8) -> BTreeSet<u64> {
        let rows = self.query(servers, via, "TABLE rows");
        let number = |line: &str| line.parse().expect("the table holds numbers");
        rows.lines().map(number).collect()
    }

    /// Those of `acknowledged` that it does not have. Waits until it answers.
    #[track_caller]
    #[must_use]
    pub fn missing(&self, servers: &Servers, via: u8, acknowledged: &[u64]) -> Vec<u64> {
        let rows = self.rows(servers, via);
        let missing = acknowledged.iter().filter(|row| !rows.contains(row));
        missing.copied().collect()
    }

    /// Starts a writer with the kubeconfig of a server. Its first number follows the highest row.
    #[must_use]
    pub fn writer(&self, servers: &Servers, via: u8) -> Writer {
        let first = self.rows(servers, via).last().map_or(1, |last| last + 1);
        let mut psql = Caller::new(servers, servers.kubeconfig(via)).command(binary(), self.psql());
        psql.stderr(Stdio::null());
        let progress = Arc::new(Progress::default());
        let shared = progress.clone();
        let thread = std::thread::spawn(move || {
            let mut next = first;
            while !shared.stopped.load(Ordering::Relaxed) {
                insert_until_lost(&mut psql, &mut next, &shared);
                std::thread::sleep(RECONNECT_PAUSE);
            }
        });
        Writer {
            progress,
            thread: Some(thread),
        }
    }

    fn psql(&self) -> Vec<&str> {
        let mut words = vec!["exec", "-i", "-n", &self.namespace, Self::POD, "--"];
        words.extend("psql -h /tmp -d postgres -qAt -v ON_ERROR_STOP=1".split(' '));
        words
    }
}

/// Inserts rows over one connection. psql prints a row's number only after the commit.
fn insert_until_lost(psql: &mut Command, next: &mut u64, progress: &Progress) {
    let mut child = psql.spawn().expect("nsenter is there");
    let mut input = child.stdin.take().expect("it was piped");
    let output = BufReader::new(child.stdout.take().expect("it was piped"));
    let (sender, answers) = mpsc::sync_channel(1);
    std::thread::spawn(move || {
        let mut lines = output.lines().map_while(Result::ok);
        let _ = lines.try_for_each(|line| sender.send(line));
    });
    while !progress.stopped.load(Ordering::Relaxed) {
        let row = *next;
        *next += 1;
        let insert = format!("INSERT INTO rows VALUES ({row}) RETURNING n;\n");
        if input.write_all(insert.as_bytes()).is_err()
            || answers.recv_timeout(ANSWER_TIMEOUT) != Ok(row.to_string())
        {
            break;
        }
        progress.rows().push((row, Instant::now()));
        std::thread::sleep(ROW_PAUSE);
    }
    let _ = child.kill();
    let _ = child.wait();
}

impl Progress {
    fn rows(&self) -> std::sync::MutexGuard<'_, Vec<(u64, Instant)>> {
        self.acknowledged.lock().expect("no holder panics")
    }
}

impl Writer {
    /// The rows whose commit has returned so far, in order.
    #[must_use]
    pub fn acknowledged(&self) -> Vec<u64> {
        self.progress.rows().iter().map(|(row, _)| *row).collect()
    }

    /// Waits until `count` rows more than now are acknowledged.
    #[track_caller]
    pub fn await_more(&self, count: usize) {
        let wanted = self.progress.rows().len() + count;
        eventually_within(PATIENCE, "PostgreSQL acknowledges rows", || {
            let have = self.progress.rows().len();
            (have >= wanted)
                .then_some(())
                .ok_or_else(|| format!("{have} of {wanted}"))
        });
    }

    /// The longest time between two acknowledged rows.
    #[must_use]
    pub fn longest_pause(&self) -> Duration {
        let rows = self.progress.rows();
        let pauses = rows.windows(2).map(|pair| pair[1].1 - pair[0].1);
        pauses.max().unwrap_or_default()
    }

    /// Ends it; gives all rows whose commit has returned.
    #[must_use]
    pub fn stop(mut self) -> Vec<u64> {
        self.end();
        self.acknowledged()
    }

    fn end(&mut self) {
        self.progress.stopped.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.end();
    }
}
