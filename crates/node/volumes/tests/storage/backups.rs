//! Backups and restores through a server of the test, with a real repository behind it.

use crate::node::{MIB, Node, PATIENCE, pod};
use futures::TryStreamExt as _;
use parking_lot::Mutex;
use pontoon_fixtures::until_within;
use pontoon_repository::{FileKind, Repository, S3Access, Store, Target};
use pontoon_volumes::internal::RunningPod;
use pontoon_wire::internal::node::v1::backups_server::{Backups, BackupsServer};
use pontoon_wire::internal::node::v1::{
    self as v1, BackupJob, BackupJobResult, RestoreOrder, repository_file::Kind,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;
use tokio_stream::{Once, once};
use tonic::transport::{Endpoint, server::TcpIncoming};
use tonic::{Request, Response, Result, Streaming};

struct Server {
    store: Arc<dyn Store>,
    repository: Repository,
    endpoint: Endpoint,
    jobs: Mutex<BTreeMap<String, BackupJob>>,
    results: Mutex<BTreeMap<String, BackupJobResult>>,
    in_hook: Mutex<BTreeSet<String>>,
    _directory: tempfile::TempDir,
}

impl Server {
    fn start() -> Arc<Self> {
        let directory = tempfile::tempdir().unwrap();
        let target =
            Target::parse(directory.path().to_str().unwrap(), S3Access::default()).unwrap();
        target.prepare().unwrap();
        let store = target.store("a").unwrap();
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("http://{}", incoming.local_addr().unwrap());
        let server = Arc::new(Self {
            repository: Repository::open_or_create(store.clone(), "words").unwrap(),
            store,
            endpoint: url.parse().unwrap(),
            jobs: Mutex::default(),
            in_hook: Mutex::default(),
            results: Mutex::default(),
            _directory: directory,
        });
        let service = BackupsServer::from_arc(server.clone());
        tokio::spawn(tonic::transport::Server::builder().serve_with_incoming(service, incoming));
        server
    }

    /// Backs a volume up, or restores it from a snapshot.
    async fn run(&self, node: &Node, volume: &str, snapshot: Option<String>) -> BackupJobResult {
        self.open(&[volume]);
        self.jobs.lock().get_mut(volume).unwrap().restore = snapshot.map(|snapshot| RestoreOrder {
            snapshot,
            bytes: 16 * MIB,
            enforce_size: true,
            ..RestoreOrder::default()
        });
        self.publish(node, &[volume]);
        self.result(volume).await
    }

    /// Opens the jobs of a group. Each has the name of its volume.
    fn open(&self, volumes: &[&str]) {
        let ids = Vec::from_iter(volumes.iter().copied().map(str::to_owned));
        for id in &ids {
            let job = BackupJob {
                volume: id.clone(),
                claim: id.clone(),
                master_key: self.repository.master_key().into(),
                group: if ids.len() > 1 {
                    ids.clone()
                } else {
                    Vec::new()
                },
                ..BackupJob::default()
            };
            self.jobs.lock().insert(id.clone(), job);
        }
    }

    fn publish(&self, node: &Node, jobs: &[&str]) {
        node.ports.endpoint.get_or_init(|| self.endpoint.clone());
        let entries: Value = jobs.iter().map(|it| (*it, json!({}))).collect();
        node.ports.publish("backups", &entries);
    }

    async fn result(&self, job: &str) -> BackupJobResult {
        until_within(PATIENCE, "the job's result", async || {
            self.results.lock().remove(job)
        })
        .await
    }

    async fn await_hook(&self, job: &str) {
        until_within(PATIENCE, "a hook", async || self.in_hook.lock().take(job)).await;
    }
}

fn kind(kind: Kind) -> FileKind {
    match kind {
        Kind::Config => FileKind::Config,
        Kind::Snapshot => FileKind::Snapshot,
        Kind::Index => FileKind::Index,
        Kind::Pack => FileKind::Pack,
        Kind::Key | Kind::Unspecified => FileKind::Key,
    }
}

#[tonic::async_trait]
impl Backups for Server {
    type ListStream = Once<Result<v1::RepositoryFiles>>;
    type ReadStream = Once<Result<v1::RepositoryBytes>>;

    async fn begin(&self, asked: Request<v1::BeginBackupJob>) -> Result<Response<BackupJob>> {
        let job = self.jobs.lock().get(&asked.get_ref().job).cloned();
        job.map(Response::new)
            .ok_or_else(|| tonic::Status::permission_denied("closed"))
    }

    async fn host_paths(
        &self,
        _: Request<v1::ListHostPathCopies>,
    ) -> Result<Response<v1::HostPathCopies>> {
        Ok(v1::HostPathCopies::default().into())
    }

    async fn list(
        &self,
        asked: Request<v1::ListRepositoryFiles>,
    ) -> Result<Response<Self::ListStream>> {
        let files = self.store.list(kind(asked.get_ref().kind())).unwrap();
        let sizes = files.into_iter().collect();
        Ok(once(Ok(v1::RepositoryFiles { sizes })).into())
    }

    async fn read(
        &self,
        asked: Request<v1::ReadRepositoryFile>,
    ) -> Result<Response<Self::ReadStream>> {
        let asked = asked.into_inner();
        let range = asked.length.map(|it| asked.offset..asked.offset + it);
        let file = asked.file.unwrap();
        let data = self.store.read(kind(file.kind()), &file.name, range);
        let data = data.map_err(|error| tonic::Status::not_found(error.to_string()))?;
        Ok(once(Ok(v1::RepositoryBytes { data })).into())
    }

    async fn write(
        &self,
        parts: Request<Streaming<v1::WriteRepositoryFile>>,
    ) -> Result<Response<v1::RepositoryFileWritten>> {
        let parts: Vec<_> = parts.into_inner().try_collect().await?;
        let file = parts[0].file.clone().unwrap();
        let data = parts.into_iter().flat_map(|it| it.data).collect();
        self.store
            .write(kind(file.kind()), &file.name, data)
            .unwrap();
        Ok(v1::RepositoryFileWritten {}.into())
    }

    async fn report(
        &self,
        report: Request<v1::BackupJobReport>,
    ) -> Result<Response<v1::BackupJobReported>> {
        let report = report.into_inner();
        if let Some(result) = report.result {
            self.results.lock().insert(report.job, result);
        } else if report.is_in_hook {
            self.in_hook.lock().insert(report.job);
        }
        Ok(v1::BackupJobReported {}.into())
    }
}

fn with_hooks(mut pod: RunningPod, before: &str) -> RunningPod {
    let hooks = [
        ("pre", "command", before),
        ("pre", "timeout", "1h"),
        ("post", "command", "resume"),
    ];
    let hooks =
        hooks.map(|(when, key, it)| (format!("{when}.backup.pontoon/{key}"), it.to_owned()));
    Arc::make_mut(&mut pod.objects.pod).metadata.annotations = Some(hooks.into());
    pod
}

#[tokio::test]
async fn a_backup_runs_the_hooks_of_its_live_pods_and_restores_on_another_node() {
    let (server, from, to) = (Server::start(), Node::new(), Node::new());
    let data = from.make("a", 16).await;
    from.run(with_hooks(pod("user", "a"), "flush"))
        .await
        .unwrap();
    let mut others = [pod("ending", "a"), pod("other", "z")].map(|it| with_hooks(it, "flush"));
    others[0].is_ending = true;
    from.ports.pods.lock().extend(others);
    fs::write(data.join("row"), "saved").unwrap();

    let backup = server.run(&from, "a", None).await;
    assert_eq!(
        [backup.error, backup.not_at_one_moment, backup.warning],
        [""; 3]
    );
    assert_eq!(
        from.ports.calls("exec"),
        ["user/db flush", "user/db resume"]
    );
    fs::write(data.join("row"), "later").unwrap();

    assert_eq!(server.run(&to, "b", Some(backup.snapshot)).await.error, "");
    let (_, data) = to.run(pod("reader", "b")).await.unwrap();
    assert_eq!(fs::read(data.join("row")).unwrap(), b"saved");
}

#[tokio::test]
async fn a_failed_backup_still_runs_the_post_hook_and_a_failed_restore_leaves_no_volume() {
    let (server, node) = (Server::start(), Node::new());
    node.make("a", 16).await;
    node.run(with_hooks(pod("user", "a"), "false"))
        .await
        .unwrap();
    assert_eq!(
        server.run(&node, "a", None).await.error,
        r#"the command before the backup has failed: "false" in pod user exited with 1: no output"#
    );
    assert_eq!(
        node.ports.calls("exec"),
        ["user/db false", "user/db resume"]
    );
    assert!(server.repository.snapshots().unwrap().is_empty());

    assert_ne!(server.run(&node, "b", Some("1".repeat(64))).await.error, "");
    assert!(node.run(pod("reader", "b")).await.is_err());
}

#[tokio::test]
async fn a_failed_restore_says_whether_the_repository_is_damaged() {
    let (server, node) = (Server::start(), Node::new());
    node.make("a", 16).await;
    let backup = server.run(&node, "a", None).await;
    let unknown = server.run(&node, "b", Some("1".repeat(64))).await;
    assert_eq!(unknown.is_damaged, Some(false), "{}", unknown.error);
    for (pack, _) in server.store.list(FileKind::Pack).unwrap() {
        server.store.remove(FileKind::Pack, &pack).unwrap();
    }
    let damaged = server.run(&node, "c", Some(backup.snapshot)).await;
    assert_eq!(damaged.is_damaged, Some(true), "{}", damaged.error);
}

#[tokio::test]
async fn a_group_that_is_larger_than_the_nodes_places_has_one_capture_and_runs_hooks_once() {
    let (server, node, group) = (Server::start(), Node::new(), ["a", "b", "c"]);
    let mut user = with_hooks(pod("user", "a"), "flush");
    let spec = Arc::make_mut(&mut user.objects.pod).spec.as_mut().unwrap();
    for name in group {
        let path = node.make(name, 16).await;
        let volume = serde_json::from_value(json!({"name": name, "hostPath": {"path": path}}));
        spec.volumes.as_mut().unwrap().push(volume.unwrap());
    }
    node.ports.pods.lock().push(user);
    node.make("lone", 16).await;
    server.open(&group);
    server.open(&["lone"]);
    let (jobs, mut captures) = (["a", "b", "c", "lone"], Vec::new());
    server.publish(&node, &jobs);
    for job in jobs {
        let result = server.result(job).await;
        assert!(
            !result.capture.is_empty() && result.pause_micros == 0,
            "{result:?}"
        );
        captures.push(result.capture);
    }
    assert!(captures[0] == captures[1] && captures[1] == captures[2] && captures[2] != captures[3]);
    assert_eq!(
        node.ports.calls("exec"),
        ["user/db flush", "user/db resume"]
    );
}

#[tokio::test]
async fn a_group_ends_when_a_member_fails_or_is_closed_already() {
    let (server, node) = (Server::start(), Node::new());
    node.make("a", 0).await;
    server.open(&["a", "missing"]);
    server.open(&["b", "closed"]);
    server.jobs.lock().remove("closed");
    server.publish(&node, &["a", "missing", "b"]);
    let error = server.result("missing").await.error;
    assert_eq!(
        server.result("a").await.error,
        format!("it is backed up together with PVC missing, which has failed: {error}")
    );
    assert!(
        server
            .result("b")
            .await
            .error
            .ends_with("whose job has ended")
    );
    assert!(server.repository.snapshots().unwrap().is_empty());
}

#[tokio::test]
async fn slow_hooks_hold_no_place_and_end_when_a_member_leaves() {
    let (server, node) = (Server::start(), Node::new());
    for name in ["a", "b", "c"] {
        node.make(name, 0).await;
    }
    node.make("quick", 16).await;
    node.ports
        .pods
        .lock()
        .extend(["a", "c"].map(|it| with_hooks(pod(it, it), "hang")));
    server.open(&["a", "b"]);
    server.open(&["c"]);
    server.publish(&node, &["a", "b", "c"]);
    server.await_hook("b").await;
    server.await_hook("c").await;

    server.open(&["quick"]);
    server.publish(&node, &["a", "b", "c", "quick"]);
    assert_eq!(server.result("quick").await.error, "");

    server.publish(&node, &["a"]);
    assert_ne!(server.result("a").await.error, "");
    for call in ["a/db resume", "c/db resume"] {
        until_within(PATIENCE, call, async || {
            node.ports.calls("exec").contains(&json!(call))
        })
        .await;
    }
}
