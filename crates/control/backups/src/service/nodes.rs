//! `node.v1.Backups`: a node reaches one repository while it has a job for it.
//!
//! A backup adds files, and reads no key and no pack with the contents of files. A restore reads,
//! and adds nothing. No node removes or changes a file.
//! The backup of an image reads its upload back: its repository has nothing else.

use crate::context::{Context, blocking};
use crate::error::stored;
use crate::images;
use crate::limits::{FILE_BYTES, MESSAGE_PARTS, PROGRESS_SECONDS, TRANSFER_PAUSE, TRANSFERS};
use crate::records::{self, Job, JobResult, ONLY, Setting};
use crate::restore::host_paths::advice;
use crate::{Error, catalog, claims};
use bytes::BytesMut;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use k8s_openapi::api::core::v1::Pod;
use parking_lot::Mutex;
use pontoon_repository::{FileKind, Store, StoreError, Target};
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::node::v1::backups_server::Backups;
use pontoon_wire::internal::node::v1::repository_file::Kind;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Request, Response, Status, Streaming};

pub(crate) struct ForNodes {
    context: Arc<Context>,
    turns: Arc<Semaphore>,
    /// The last target that was used. Its clones share their connections.
    target: Mutex<Option<Target>>,
    /// For each backup job, the packs that hold directories.
    tree_packs: Mutex<HashMap<String, Arc<BTreeSet<String>>>>,
}

type Answer<T> = Result<Response<T>, Status>;

pub(super) fn node_of<T>(request: &Request<T>) -> Result<String, Status> {
    let node = super::identity(request)?
        .node()
        .map(|it| it.as_str().to_owned());
    node.ok_or_else(|| Status::permission_denied("only nodes have jobs"))
}

fn open_job(view: &View, node: &str, id: &str) -> Option<(Job, Setting)> {
    let job = records::get::<Job>(view, id).filter(|job| job.node == node && job.result.is_none());
    job.zip(records::get(view, ONLY))
}

/// Also the download of an image, which has no record to change.
fn access(view: &View, node: &str, id: &str) -> Option<(Job, Setting)> {
    let download = || images::release::download(view, node, id).zip(records::get(view, ONLY));
    open_job(view, node, id).or_else(download)
}

fn kind(kind: Kind) -> Result<FileKind, Status> {
    match kind {
        Kind::Config => Ok(FileKind::Config),
        Kind::Snapshot => Ok(FileKind::Snapshot),
        Kind::Index => Ok(FileKind::Index),
        Kind::Pack => Ok(FileKind::Pack),
        Kind::Key => Err(Status::permission_denied("nodes have no access to keys")),
        Kind::Unspecified => Err(Status::invalid_argument("the file has no kind")),
    }
}

/// A failure stays one, whatever its text is made of.
fn reason(text: &str) -> String {
    match stored(text) {
        kept if kept.is_empty() && !text.is_empty() => "the node gave no reason".into(),
        kept => kept,
    }
}

/// Runs work on the target, and tells its errors as `backups.proto` says.
async fn at_target<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Status> {
    blocking(|_| work()).await.map_err(|error| match error {
        Error::Target(pontoon_repository::Error::Store(error)) => match error {
            StoreError::NotFound(text) => Status::not_found(text),
            StoreError::Full(text) => Status::resource_exhausted(text),
            StoreError::Denied(text) => Status::permission_denied(text),
            other => Status::unavailable(other.to_string()),
        },
        other => other.into(),
    })
}

impl ForNodes {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            turns: Arc::new(Semaphore::new(TRANSFERS)),
            target: Mutex::default(),
            tree_packs: Mutex::default(),
        }
    }

    /// The node's open job and its target. Only the newest view refuses.
    async fn job(&self, node: &str, id: &str) -> Result<(Job, Target), Status> {
        let mut found = access(&self.context.replica.view(), node, id);
        if found.is_none() {
            let view = self.context.replica.read().await.map_err(Error::from)?;
            found = access(&view, node, id);
        }
        let closed = || Status::permission_denied(format!("node {node} has no open job {id:?}"));
        let (job, setting) = found.ok_or_else(closed)?;
        let mut known = self.target.lock();
        known.take_if(|known| *known != setting.target);
        Ok((job, known.get_or_insert(setting.target).clone()))
    }

    async fn store(&self, node: &str, id: &str) -> Result<(Job, Arc<dyn Store>), Status> {
        let (job, target) = self.job(node, id).await?;
        let store = target.store(&catalog::repository_of(&job.series));
        Ok((job, store.map_err(Error::from)?))
    }

    async fn turn(&self) -> OwnedSemaphorePermit {
        let turn = self.turns.clone().acquire_owned().await;
        turn.expect("nobody closes the semaphore")
    }

    /// A job that begins again may need the directories that its first attempt wrote, so a miss
    /// reads the index again.
    async fn check_tree_pack(&self, node: &str, id: &str, pack: &str) -> Result<(), Status> {
        if self
            .tree_packs
            .lock()
            .get(id)
            .is_some_and(|packs| packs.contains(pack))
        {
            return Ok(());
        }
        let (job, target) = self.job(node, id).await?;
        let packs = at_target(move || {
            let name = catalog::repository_of(&job.series);
            Ok(catalog::open(&target, &name, &job.master_key)?.tree_packs()?)
        });
        let (packs, view) = (Arc::new(packs.await?), self.context.replica.view());
        let mut known = self.tree_packs.lock();
        known.retain(|id, _| view.get(&Job::key(id)).is_some());
        known.insert(id.to_owned(), packs.clone());
        match packs.contains(pack) {
            true => Ok(()),
            false => Err(Status::permission_denied(
                "a backup reads no contents of files",
            )),
        }
    }

    /// Changes a job while it is open.
    async fn change(
        &self,
        node: &str,
        id: &str,
        change: impl Fn(&mut Job) + Send + Sync,
    ) -> Result<(), Status> {
        let written = self.context.write(|draft| {
            let Some((mut job, _)) = open_job(draft.view, node, id) else {
                return Ok(false);
            };
            change(&mut job);
            records::put(draft, id, &job);
            Ok(true)
        });
        match written.await? {
            true => Ok(()),
            false => Err(Status::permission_denied(format!("job {id:?} is closed"))),
        }
    }

    /// Stores a file that a node sends in parts.
    pub(crate) async fn take_file(
        &self,
        node: &str,
        mut parts: BoxStream<'static, Result<wire::WriteRepositoryFile, Status>>,
    ) -> Result<(), Status> {
        let mut part = next_part(&mut parts).await?;
        let file = part.as_mut().and_then(|first| first.file.take());
        let file =
            file.ok_or_else(|| Status::invalid_argument("the first message names the file"))?;
        let ((job, store), kind) = (self.store(node, &file.job).await?, kind(file.kind())?);
        if job.fill.is_some() || kind == FileKind::Config {
            return Err(Status::permission_denied(
                "this job may not write such a file",
            ));
        }
        let _turn = self.turn().await;
        let mut contents = BytesMut::new();
        while let Some(wire::WriteRepositoryFile { data, .. }) = part {
            if contents.len() + data.len() > FILE_BYTES {
                return Err(Status::invalid_argument(format!(
                    "a file has at most {FILE_BYTES} bytes"
                )));
            }
            contents.extend_from_slice(&data);
            part = next_part(&mut parts).await?;
        }
        // A prune may follow a job that ended during the upload.
        self.job(node, &file.job).await?;
        at_target(move || Ok(store.write(kind, &file.name, contents.freeze())?)).await
    }
}

async fn next_part<T>(
    parts: &mut BoxStream<'static, Result<T, Status>>,
) -> Result<Option<T>, Status> {
    let part = tokio::time::timeout(TRANSFER_PAUSE, parts.next()).await;
    part.map_err(|_| Status::unavailable("the rest of the file did not come"))?
        .transpose()
}

#[tonic::async_trait]
impl Backups for ForNodes {
    type ListStream = BoxStream<'static, Result<wire::RepositoryFiles, Status>>;
    type ReadStream = BoxStream<'static, Result<wire::RepositoryBytes, Status>>;

    async fn begin(&self, request: Request<wire::BeginBackupJob>) -> Answer<wire::BackupJob> {
        let (node, id) = (node_of(&request)?, request.into_inner().job);
        let (job, _) = self.job(&node, &id).await?;
        // An agent that has restarted captures the whole group again.
        let begun = self.change(&node, &id, |job| {
            (job.is_begun, job.member_result) = (true, None)
        });
        begun.await?;
        let image = images::order(&self.context.replica.view(), &job);
        let (namespace, claim) = claims::split(&job.claim);
        Ok(Response::new(wire::BackupJob {
            image,
            volume: job.volume,
            host_path: job.host_path.map(|it| wire::HostPathOrder {
                path: it.path,
                is_nested: it.is_nested,
            }),
            namespace: namespace.to_owned(),
            claim: claim.to_owned(),
            claim_uid: job.claim_uid,
            master_key: job.master_key.into(),
            restore: job.fill.map(|fill| wire::RestoreOrder {
                snapshot: fill.snapshot,
                bytes: fill.bytes,
                enforce_size: fill.enforce_size,
                replaces: fill.replaces,
            }),
            group: job.group,
        }))
    }

    /// The view that has given the node its pod also has the records that came before the pod.
    async fn host_paths(
        &self,
        request: Request<wire::ListHostPathCopies>,
    ) -> Answer<wire::HostPathCopies> {
        let (node, asked) = (node_of(&request)?, request.into_inner());
        let view = self.context.replica.view();
        let pod = view.of::<Pod>().find(&asked.namespace, &asked.pod);
        if pod.is_none_or(|it| it.meta().node.as_deref() != Some(&*node)) {
            return Err(Status::permission_denied("the node has no such pod"));
        }
        let copies = advice::for_node(&view, &asked.namespace, &node);
        Ok(Response::new(wire::HostPathCopies { copies }))
    }

    async fn list(&self, request: Request<wire::ListRepositoryFiles>) -> Answer<Self::ListStream> {
        let (node, asked) = (node_of(&request)?, request.into_inner());
        let ((_, store), kind) = (self.store(&node, &asked.job).await?, kind(asked.kind())?);
        let _turn = self.turn().await;
        let files = at_target(move || Ok(store.list(kind)?)).await?;
        let parts = stream::iter(files).chunks(MESSAGE_PARTS.1).map(|files| {
            let sizes = files.into_iter().collect();
            Ok(wire::RepositoryFiles { sizes })
        });
        Ok(Response::new(parts.boxed()))
    }

    async fn read(&self, request: Request<wire::ReadRepositoryFile>) -> Answer<Self::ReadStream> {
        let (node, asked) = (node_of(&request)?, request.into_inner());
        let file = asked.file.unwrap_or_default();
        let ((job, store), kind) = (self.store(&node, &file.job).await?, kind(file.kind())?);
        let range = match asked.length.map(|it| (it, asked.offset.checked_add(it))) {
            None => None,
            Some((length, Some(end))) if length <= FILE_BYTES as u64 => Some(asked.offset..end),
            Some(_) => return Err(Status::invalid_argument("no file has such a range")),
        };
        let _turn = self.turn().await;
        if kind == FileKind::Pack && job.fill.is_none() && !images::is_image(&job.series) {
            self.check_tree_pack(&node, &file.job, &file.name).await?;
        }
        let mut rest = at_target(move || Ok(store.read(kind, &file.name, range)?)).await?;
        let parts = std::iter::from_fn(move || {
            let data = rest.split_to(rest.len().min(MESSAGE_PARTS.0));
            (!data.is_empty()).then_some(Ok(wire::RepositoryBytes { data }))
        });
        Ok(Response::new(stream::iter(parts).boxed()))
    }

    async fn write(
        &self,
        request: Request<Streaming<wire::WriteRepositoryFile>>,
    ) -> Answer<wire::RepositoryFileWritten> {
        let node = node_of(&request)?;
        self.take_file(&node, request.into_inner().boxed()).await?;
        Ok(Response::new(wire::RepositoryFileWritten {}))
    }

    async fn report(
        &self,
        request: Request<wire::BackupJobReport>,
    ) -> Answer<wire::BackupJobReported> {
        let (node, report) = (node_of(&request)?, request.into_inner());
        let ((job, _), now) = (self.job(&node, &report.job).await?, self.context.now());
        let result = report.result.map(|result| JobResult {
            error: match reason(&result.error) {
                // Only an agent of 0.2.0 fails without a word on damage.
                error
                    if error.is_empty()
                        || job.host_path.is_none()
                        || result.is_damaged.is_some() =>
                {
                    error
                }
                _ => format!("the agent of node {node} needs an upgrade for host paths"),
            },
            is_not_directory: result.is_not_directory,
            is_damaged: result.is_damaged,
            snapshot: stored(result.snapshot),
            not_at_one_moment: reason(&result.not_at_one_moment),
            warning: stored(result.warning),
            directory: result.directory.chars().take(4_096).collect(),
            capture: stored(result.capture),
            pause_micros: result.pause_micros,
        });
        let bytes = (report.done_bytes, report.total_bytes);
        let waits = match result {
            None => (stored(report.target_error), report.is_in_hook),
            Some(_) => (String::new(), false),
        };
        let is_news = (bytes != (job.done_bytes, job.total_bytes)
            || waits != (job.target_error, job.is_in_hook))
            && now.abs_diff(job.reported) >= PROGRESS_SECONDS;
        if is_news || result.is_some() {
            let changed = self.change(&node, &report.job, |job| {
                if job.member_result.is_some() {
                    return;
                }
                ((job.done_bytes, job.total_bytes), job.reported) = (bytes, now);
                (job.target_error, job.is_in_hook) = waits.clone();
                match job.group.is_empty() {
                    true => job.result.clone_from(&result),
                    false => job.member_result.clone_from(&result),
                }
            });
            changed.await?;
        }
        Ok(Response::new(wire::BackupJobReported {}))
    }
}
