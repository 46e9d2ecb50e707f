//! One server's backups, with everything around them played by the test.

use super::cheap_keys::{self, CheapKeys};
use super::restores::{ask, request};
use crate::context::with_repositories;
use crate::records::{self, Backup, Job};
use crate::rehearsal::{Rehearsals, Run};
use crate::service::{ForClients, ForNodes};
use crate::{Backups, Right, Server, catalog, target};
use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_archive::{Authorities, Authority, Header, Settings};
use pontoon_fixtures::{Edit as _, Probe, Store as _, object, pod, pvc, pvc_volume};
use pontoon_identity::Identity;
use pontoon_objects::services::ServiceAddresses;
use pontoon_objects::{NoWebhooks, Origin, User, VerbError, Writer};
use pontoon_repository::{FileKind, NewSnapshot, Progress, Target};
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Replica as _, Solo, View};
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::node::v1::backups_server::Backups as _;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups as _;
use pontoon_world::{Clock, SystemClock, SystemEntropy, World};
use serde_json::{Value, json};
use std::io::Read;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tonic::transport::Channel;
use tonic::{Request, Status};

pub(crate) struct Stage {
    pub(crate) store: Arc<Solo>,
    pub(crate) backups: Backups,
    outside: Arc<Outside>,
    directory: Arc<TempDir>,
    task: tokio::task::JoinHandle<()>,
}

/// A clock that moves only when the test skips ahead, and the nodes that are not heard.
struct Outside {
    start: Timestamp,
    skipped: Mutex<Duration>,
    silent: Mutex<Vec<String>>,
    witness: Mutex<Option<String>>,
}

struct Host(Arc<Solo>, Arc<Outside>, World);

impl Clock for Outside {
    fn now(&self) -> Timestamp {
        self.start + *self.skipped.lock()
    }

    fn monotonic(&self) -> Duration {
        *self.skipped.lock()
    }
}

#[tonic::async_trait]
impl Server for Host {
    async fn archive(&self) -> Result<Box<dyn Read + Send>, VerbError> {
        let text = String::new;
        let header = Header {
            cluster: text(),
            version: text(),
            time: text(),
            revision: 0,
            digest: text(),
            last_member: 0,
            settings: Settings {
                service_cidr: text(),
                pod_cidr: text(),
                cluster_domain: text(),
            },
        };
        let authority = || Authority {
            certificate: text(),
            key: text(),
        };
        let (mut writer, first) = pontoon_archive::Writer::new(
            &header,
            &Authorities {
                cluster: authority(),
                peers: authority(),
            },
        );
        let mut bytes = first.to_vec();
        for object in self.0.view().iter() {
            let piece = writer.add(pontoon_archive::Object {
                resource: object.key.resource.to_string(),
                namespace: object.key.namespace.to_string(),
                name: object.key.name.to_string(),
                revision: object.revision.0,
                json: object.json.clone(),
            });
            bytes.extend(piece.into_iter().flatten());
        }
        bytes.extend(writer.finish());
        Ok(Box::new(std::io::Cursor::new(bytes)))
    }

    async fn permit(&self, identity: &Identity, right: Right<'_>) -> Result<(), VerbError> {
        if identity.user == "tenant" && right != Right::ListClaims("shop") {
            return Err(VerbError::Unauthorized);
        }
        Ok(())
    }

    fn request(&self, _: &Identity) -> Result<pontoon_objects::Request, VerbError> {
        let mut request = pontoon_objects::Request::new(User::default(), Origin::Client, &self.2);
        request.addresses = ServiceAddresses::parse("10.96.0.0/16").ok();
        Ok(request)
    }

    fn heard(&self, node: &str) -> Option<Duration> {
        let is_silent = self.1.silent.lock().iter().any(|it| it == node);
        (!is_silent).then(|| self.1.monotonic())
    }

    fn witness_of(&self, _: &str) -> Option<String> {
        self.1.witness.lock().clone()
    }

    async fn peers(&self) -> Vec<(u64, Result<Channel, Status>)> {
        Vec::new()
    }
}

fn from<T>(user: &str, group: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(Identity {
        user: user.to_owned(),
        groups: vec![group.to_owned()],
        uid: String::new(),
        extra: Default::default(),
    });
    request
}

pub(super) fn as_admin<T>(message: T) -> Request<T> {
    from("admin", "system:masters", message)
}

pub(super) fn as_tenant<T>(message: T) -> Request<T> {
    from("tenant", "shop", message)
}

pub(super) fn as_node<T>(node: &str, message: T) -> Request<T> {
    from(&format!("system:node:{node}"), "system:nodes", message)
}

impl Drop for Stage {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Stage {
    /// A cluster with the namespace `shop`, and a directory for its target.
    pub(super) fn new(cluster: &str) -> Self {
        Self::in_directory(cluster, Arc::new(tempfile::tempdir().unwrap()))
    }

    /// The cluster `one`, with these claims on their nodes.
    pub(super) fn with_claims(claims: &[(&str, &str)]) -> Self {
        let stage = Self::new("one");
        for (name, node) in claims {
            stage.add_claim(name, node);
        }
        stage
    }

    /// Another cluster, whose target has the same location.
    pub(super) fn beside(&self, cluster: &str) -> Self {
        Self::in_directory(cluster, self.directory.clone())
    }

    fn in_directory(cluster: &str, directory: Arc<TempDir>) -> Self {
        let store = Solo::new();
        let outside = Arc::new(Outside {
            start: SystemClock::start().now(),
            skipped: Mutex::default(),
            silent: Mutex::default(),
            witness: Mutex::default(),
        });
        let world = World::new(outside.clone(), Arc::new(SystemEntropy));
        let host = Box::new(Host(store.clone(), outside.clone(), world.clone()));
        let writer = Writer::new(store.clone(), Arc::new(NoWebhooks));
        let backups = with_repositories(
            (store.clone(), writer),
            world,
            cluster.to_owned(),
            host,
            Box::new(CheapKeys),
        );
        let task = tokio::spawn(backups.clone().run());
        store.put(object("v1", "Namespace", "shop"));
        Self {
            store,
            backups,
            outside,
            directory,
            task,
        }
    }

    /// Leaves the leader's steps to the test.
    pub(crate) fn stop(&self) {
        self.task.abort();
    }

    pub(super) fn view(&self) -> Arc<View> {
        self.store.view()
    }

    pub(super) fn api(&self) -> ForClients {
        ForClients(self.backups.0.clone())
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn location(&self) -> String {
        self.path("target").display().to_string()
    }

    pub(super) fn target(&self) -> Target {
        target::parse(&self.location(), None).unwrap()
    }

    pub(crate) fn snapshots(&self, claim: &str) -> usize {
        let store = self
            .target()
            .store(&format!("volumes/shop/{claim}"))
            .unwrap();
        store.list(FileKind::Snapshot).unwrap().len()
    }

    /// Removes all files of one kind from a repository.
    pub(super) fn lose(&self, repository: &str, kind: FileKind) {
        let store = self.target().store(repository).unwrap();
        for (name, _) in store.list(kind).unwrap() {
            store.remove(kind, &name).unwrap();
        }
    }

    pub(super) fn skip(&self, seconds: u64) {
        *self.outside.skipped.lock() += Duration::from_secs(seconds);
        self.backups.0.changed.send_replace(());
    }

    pub(super) fn silence(&self, node: &str) {
        self.outside.silent.lock().push(node.to_owned());
        self.skip(60);
    }

    /// From now on, this node reaches every machine.
    pub(super) fn add_witness(&self, node: &str) {
        *self.outside.witness.lock() = Some(node.to_owned());
    }

    pub(super) fn put(&self, object: Value) {
        self.store.put(object);
    }

    pub(super) fn edit(
        &self,
        [resource, namespace, name]: [&str; 3],
        change: impl FnOnce(&mut Value),
    ) {
        self.store
            .edit(&Key::new(resource, namespace, name), change);
    }

    /// Sets the field at a JSON pointer of a stored object.
    pub(super) fn set(&self, object: [&str; 3], pointer: &str, value: impl Into<Value>) {
        self.edit(object, |it| *it = it.take().set(pointer, value));
    }

    pub(super) fn remove(&self, resource: &str, namespace: &str, name: &str) {
        self.store.remove(Key::new(resource, namespace, name));
    }

    /// Null if there is none.
    pub(super) fn get(&self, resource: &str, namespace: &str, name: &str) -> Value {
        let key = Key::new(resource, namespace, name);
        self.store.value(&key).unwrap_or_default()
    }

    pub(super) fn add_node(&self, name: &str) {
        let labels = json!({"pontoon/local-volumes": "true"});
        let metadata = json!({"name": name, "labels": labels, "creationTimestamp": self.outside.now().to_string()});
        self.put(json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": {
            "allocatable": {"pods": "9", "cpu": "1", "memory": "1Gi"}, "conditions": [{"type": "Ready", "status": "True"}],
        }}));
    }

    /// A bound claim with a local volume on a node, or without a node on nfs.
    pub(super) fn add_claim(&self, name: &str, node: &str) {
        let volume = format!("pv-{name}");
        let mut spec =
            json!({"capacity": {"storage": "1Mi"}, "persistentVolumeReclaimPolicy": "Delete"});
        if node.is_empty() {
            spec["nfs"] = json!({"server": "files.test", "path": "/"});
        } else {
            spec["csi"] = json!({"driver": "local.pontoon", "volumeHandle": volume});
            self.add_node(node);
        }
        let metadata = json!({"name": volume, "labels": {"pontoon/node": node}, "annotations": {"pontoon/bytes": "1048576"}});
        self.put(json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}));
        let spec = json!({"volumeName": volume, "resources": {"requests": {"storage": "1Mi"}}});
        let bound = json!({"spec": spec, "status": {"phase": "Bound"}});
        self.put(pvc(&format!("shop/{name}")).with(bound));
    }

    pub(super) async fn until<P: Probe>(&self, probe: impl FnMut(&View) -> P) -> P::Output {
        self.store.until("the leader's next step", probe).await
    }

    pub(super) async fn restores_ended(&self) {
        self.until(|view| records::restores(view).count() == 0)
            .await;
    }

    pub(super) async fn jobs_ended(&self) {
        self.until(|view| Job::all(view).count() == 0).await;
    }

    pub(super) async fn set_target(
        &self,
        asked: wire::SetBackupTargetRequest,
    ) -> Result<(), Status> {
        if asked.location == self.location() && !asked.passphrase.is_empty() {
            self.target().prepare().unwrap();
            cheap_keys::prepare(&self.target(), catalog::OBJECTS, &asked.passphrase).await;
        }
        self.api().set_target(as_admin(asked)).await.map(drop)
    }

    pub(super) async fn keep_only_last(&self) {
        let asked = super::only_last(&self.location());
        self.set_target(asked).await.unwrap();
    }

    /// Takes over the target of another cluster, and leaves the leader's steps to the test.
    pub(super) async fn inherit_target(&self) {
        self.stop();
        let mut asked = super::only_last(&self.location());
        asked.take_over = true;
        self.set_target(asked).await.unwrap();
    }

    pub(super) async fn prune(&self) {
        let asked = wire::StartBackupTaskRequest {
            prune: true,
            ..Default::default()
        };
        self.api().start(as_admin(asked)).await.unwrap();
    }

    pub(super) async fn cancel(&self) -> wire::CancelBackupResponse {
        let asked = as_admin(wire::CancelBackupRequest {});
        self.api().cancel(asked).await.unwrap().into_inner()
    }

    pub(super) async fn rehearse(&self, every_seconds: u64) {
        let asked = wire::RehearseRequest {
            namespace: "shop".into(),
            every_seconds,
            ..Default::default()
        };
        self.api().rehearse(as_admin(asked)).await.unwrap();
    }

    /// Waits until a rehearsal has made its objects or has ended.
    pub(super) async fn rehearsal(&self) -> Run {
        let begun = |view: &View| {
            let all: Rehearsals = records::get(view, "shop")?;
            all.last.or(all.running.filter(|it| it.scope.is_some()))
        };
        self.until(begun).await
    }

    /// Asks for a backup, and gives the ticket.
    pub(super) async fn request(&self) -> u64 {
        let answer = self.api().start(as_admin(Default::default())).await;
        answer.unwrap().into_inner().ticket
    }

    pub(super) async fn progress(&self) -> wire::BackupTaskProgress {
        let answer = self.api().follow(as_admin(Default::default())).await;
        answer.unwrap().into_inner().backup.unwrap()
    }

    pub(super) async fn status(&self) -> wire::BackupStatus {
        self.api()
            .status(as_admin(Default::default()))
            .await
            .unwrap()
            .into_inner()
    }

    pub(super) async fn restore(
        &self,
        claim: &str,
        new_name: &str,
        dry_run: bool,
    ) -> Result<wire::RestorePlan, Status> {
        let mut asked = request(claim);
        (asked.new_name, asked.dry_run) = (new_name.into(), dry_run);
        ask(self, &asked).await
    }

    /// Waits for an open job.
    pub(super) async fn job(&self) -> (String, Job) {
        self.until(open_job).await
    }

    /// Waits for an open job of a claim in `shop`.
    pub(super) async fn job_of(&self, claim: &str) -> (String, Job) {
        let path = format!("shop/{claim}");
        let open = |view: &View| {
            Job::all(view).find(|(_, job)| job.claim == path && job.reported_result().is_none())
        };
        self.until(open).await
    }

    pub(super) async fn report(&self, id: &str, job: &Job, result: node::BackupJobResult) {
        let report = node::BackupJobReport {
            job: id.to_owned(),
            result: Some(result),
            ..Default::default()
        };
        let front = ForNodes::new(self.backups.0.clone());
        front.report(as_node(&job.node, report)).await.unwrap();
    }

    /// Reports the end of a job without a snapshot. An empty error is a success.
    pub(super) async fn end(&self, (id, job): (String, Job), error: &str) -> Job {
        let result = node::BackupJobResult {
            error: error.into(),
            ..Default::default()
        };
        self.report(&id, &job, result).await;
        job
    }

    /// Waits for an open job of a claim, and ends it.
    pub(super) async fn end_job(&self, claim: &str, error: &str) -> Job {
        self.end(self.job_of(claim).await, error).await
    }

    /// Does a backup job as its node would.
    pub(super) async fn work(&self, id: &str, job: &Job) {
        self.report(id, job, self.copy(id, job)).await;
    }

    /// Stores the snapshot of a backup job, and gives the result to report.
    #[allow(deprecated)]
    pub(super) fn copy(&self, id: &str, job: &Job) -> node::BackupJobResult {
        let data = self.path("data");
        std::fs::create_dir_all(&data).unwrap();
        std::fs::write(data.join("row"), "1").unwrap();
        let name = catalog::repository_of(&job.series);
        let repository = catalog::open(&self.target(), &name, &job.master_key).unwrap();
        let new = NewSnapshot::new(self.outside.now(), &job.node, vec![format!("job={id}")]);
        let snapshot = repository.back_up_directory(&data, &new, &Progress::default());
        node::BackupJobResult {
            snapshot: snapshot.unwrap().id,
            capture: job.group.concat(),
            pause_micros: 7,
            ..Default::default()
        }
    }

    /// Does jobs until the backups that were asked for are made and thinned out. Gives the newest.
    pub(super) async fn finish_backup(&self) -> Backup {
        let next = |view: &View| {
            let (state, job) = (records::state(view), open_job(view));
            let task = state.backup;
            let is_done = task.last.is_some()
                && task.running.is_none()
                && task.served == task.requested
                && !state.must_thin;
            (job.is_some() || is_done).then_some(job)
        };
        while let Some((id, job)) = self.until(next).await {
            self.work(&id, &job).await;
        }
        records::backups(&self.view()).pop().unwrap().1
    }

    pub(super) async fn back_up(&self) -> Backup {
        self.request().await;
        self.finish_backup().await
    }
}

/// A pod in `shop` on `n1`, with these claims.
pub(super) fn pod_with(name: &str, claims: &[&str]) -> Value {
    let volumes: Value = claims.iter().map(|it| pvc_volume(it)).collect();
    pod(&format!("shop/{name}")).with(json!({"spec": {"nodeName": "n1", "volumes": volumes}}))
}

fn open_job(view: &View) -> Option<(String, Job)> {
    Job::all(view).find(|(_, job)| job.reported_result().is_none())
}
