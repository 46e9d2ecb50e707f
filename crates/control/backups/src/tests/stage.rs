//! One server's backups, with everything around them played by the test.

use super::cheap_keys::{self, CheapKeys};
use crate::context::run_with;
use crate::records::{self, Backup, Job};
use crate::service::{ForClients, ForNodes};
use crate::{Backups, Right, Server, catalog, target};
use futures::FutureExt as _;
use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_archive::{Authorities, Authority, Header, Settings};
use pontoon_identity::Identity;
use pontoon_objects::services::ServiceAddresses;
use pontoon_objects::{NoWebhooks, Origin, User, VerbError, Writer};
use pontoon_repository::{FileKind, NewSnapshot, Progress, Target};
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Replica as _, Solo, Transaction, View, encode};
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::node::v1::backups_server::Backups as _;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups as _;
use pontoon_world::{Clock, SystemClock, SystemEntropy, World};
use serde_json::{Value, json};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Request, Status};

pub(crate) struct Stage {
    pub(crate) store: Arc<Solo>,
    pub(crate) backups: Backups,
    outside: Arc<Outside>,
    directory: PathBuf,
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
    /// A cluster with the namespace `shop`.
    pub(super) fn new(cluster: &str, directory: &Path) -> Self {
        let (store, outside) = (
            Solo::new(),
            Arc::new(Outside {
                start: SystemClock::start().now(),
                skipped: Mutex::default(),
                silent: Mutex::default(),
                witness: Mutex::default(),
            }),
        );
        let world = World::new(outside.clone(), Arc::new(SystemEntropy));
        let host = Box::new(Host(store.clone(), outside.clone(), world.clone()));
        let writer = Writer::new(store.clone(), Arc::new(NoWebhooks));
        let backups = Backups::new(store.clone(), writer, world, cluster.to_owned(), host);
        let task = tokio::spawn(run_with(backups.clone(), &CheapKeys));
        let stage = Self {
            store,
            backups,
            outside,
            directory: directory.to_owned(),
            task,
        };
        stage.put("namespaces", json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "uid": "shop"}}));
        stage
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

    pub(super) fn location(&self) -> String {
        self.directory.join("target").display().to_string()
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

    pub(super) fn commit(&self, transaction: Transaction) {
        self.store
            .propose(transaction)
            .now_or_never()
            .unwrap()
            .unwrap()
            .committed()
            .unwrap();
    }

    pub(super) fn put(&self, resource: &str, object: Value) {
        let [namespace, name] =
            ["namespace", "name"].map(|it| object["metadata"][it].as_str().unwrap_or(""));
        self.commit(Transaction::default().put(
            Key::new(resource, namespace, name),
            encode(&object).unwrap(),
        ));
    }

    pub(super) fn remove(&self, resource: &str, namespace: &str, name: &str) {
        self.commit(Transaction::default().delete(Key::new(resource, namespace, name)));
    }

    /// Null if there is none.
    pub(super) fn get(&self, resource: &str, namespace: &str, name: &str) -> Value {
        let view = self.view();
        let found = view.get(&Key::new(resource, namespace, name));
        found.map(|it| it.value().unwrap()).unwrap_or_default()
    }

    pub(super) fn add_node(&self, name: &str) {
        let labels = json!({"pontoon/local-volumes": "true"});
        let metadata = json!({"name": name, "labels": labels, "creationTimestamp": self.outside.now().to_string()});
        self.put(
            "nodes",
            json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata}),
        );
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
        self.put("persistentvolumes", json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}));
        self.put("persistentvolumeclaims", json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "status": {"phase": "Bound"},
            "metadata": {"namespace": "shop", "name": name, "uid": name},
            "spec": {"volumeName": volume, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
        }));
    }

    pub(super) async fn until<T>(&self, look: impl Fn(&View) -> Option<T>) -> T {
        loop {
            let view = self.view();
            if let Some(found) = look(&view) {
                return found;
            }
            let next = tokio::time::timeout(
                Duration::from_secs(60),
                self.store.reached(view.revision().next()),
            );
            assert!(
                next.await.is_ok(),
                "nothing happens: {:?}",
                records::state(&view)
            );
        }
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
        let asked = wire::RestoreRequest {
            namespace: "shop".into(),
            claim: claim.into(),
            new_name: new_name.into(),
            dry_run,
            ..Default::default()
        };
        Ok(self.api().restore(as_admin(asked)).await?.into_inner())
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

    /// Does a backup job as its node would.
    pub(super) async fn work(&self, id: &str, job: &Job) {
        self.report(id, job, self.copy(id, job)).await;
    }

    /// Stores the snapshot of a backup job, and gives the result to report.
    #[allow(deprecated)]
    pub(super) fn copy(&self, id: &str, job: &Job) -> node::BackupJobResult {
        let data = self.directory.join("data");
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

fn open_job(view: &View) -> Option<(String, Job)> {
    Job::all(view).find(|(_, job)| job.reported_result().is_none())
}
