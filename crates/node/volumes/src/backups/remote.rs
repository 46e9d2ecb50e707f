//! The calls of one job to the servers, and its repository as a [`Store`].

use super::threads::Tasks;
use crate::limits::{BACKUP_CALL_TIMEOUT, BACKUP_MESSAGE_BYTES, BACKUP_REPORT_TIMEOUT};
use crate::ports::Servers;
use bytes::Bytes;
use parking_lot::Mutex;
use pontoon_client::transport::Connection;
use pontoon_repository::internal::Outage;
use pontoon_repository::limits::FILE_BYTES;
use pontoon_repository::{FileKind, Store, StoreError};
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::internal::node::v1::backups_client::BackupsClient;
use pontoon_wire::internal::node::v1::repository_file::Kind;
use pontoon_wire::internal::node::v1::{
    BackupJob, BackupJobReport, BeginBackupJob, ListRepositoryFiles, ReadRepositoryFile,
    RepositoryFile, WriteRepositoryFile,
};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Code, Status};

type Client = BackupsClient<Connection>;

#[derive(Clone)]
pub(super) struct Remote {
    pub(super) job: String,
    pub(super) tasks: Tasks,
    servers: Arc<dyn Servers>,
    /// A connection of the job's own, so that packs never delay the session.
    connection: Arc<Mutex<Connection>>,
    outage: Outage,
}

impl Remote {
    pub(super) fn new(job: &str, servers: &Arc<dyn Servers>) -> Self {
        Self {
            job: job.to_owned(),
            tasks: Tasks::new(),
            servers: Arc::clone(servers),
            connection: Arc::new(Mutex::new(servers.connect())),
            outage: Outage::default(),
        }
    }

    /// The error for which a call waits. Empty if none waits.
    pub(super) fn target_error(&self) -> String {
        self.outage.error()
    }

    pub(super) async fn begin(&self) -> Result<BackupJob, Status> {
        let job = self.job.clone();
        let call = |mut client: Client| async move { client.begin(BeginBackupJob { job }).await };
        Ok(self.once(BACKUP_CALL_TIMEOUT, call).await?.into_inner())
    }

    pub(super) async fn report(&self, report: BackupJobReport) -> Result<(), Status> {
        let call = |mut client: Client| async move { client.report(report).await.map(drop) };
        self.once(BACKUP_REPORT_TIMEOUT, call).await
    }

    /// After a failure that may pass, the next call goes to the server that was reached last.
    async fn once<T, F: Future<Output = Result<T, Status>>>(
        &self,
        limit: Duration,
        call: impl FnOnce(Client) -> F,
    ) -> Result<T, Status> {
        let client = BackupsClient::new(self.connection.lock().clone());
        let call = call(client.max_decoding_message_size(MAX_MESSAGE_BYTES));
        let outcome = within(limit, call).await;
        if outcome.as_ref().is_err_and(may_pass) {
            *self.connection.lock() = self.servers.connect();
        }
        outcome
    }

    /// Every call for a file can be repeated. The node waits for a failing target, so that no
    /// server keeps a thread or a file meanwhile.
    fn patiently<T: Send + 'static, F: Future<Output = Result<T, Status>> + Send + 'static>(
        &self,
        limit: Duration,
        call: impl FnOnce(Client) -> F + Clone + Send + 'static,
    ) -> Result<T, StoreError> {
        let remote = self.clone();
        let attempt = move || async move { remote.once(limit, call).await };
        let outcome = self.tasks.wait(repeat(self.outage.clone(), attempt));
        let outcome = outcome.unwrap_or_else(|| Err(Status::cancelled("the job was stopped")));
        outcome.map_err(|status| {
            let text = status.message().to_owned();
            match status.code() {
                Code::NotFound => StoreError::NotFound(text),
                Code::ResourceExhausted => StoreError::Full(text),
                Code::PermissionDenied => StoreError::Denied(text),
                _ => StoreError::Unavailable(text),
            }
        })
    }

    fn file(&self, kind: FileKind, name: &str) -> RepositoryFile {
        let kind = match kind {
            FileKind::Config => Kind::Config,
            FileKind::Key => Kind::Key,
            FileKind::Snapshot => Kind::Snapshot,
            FileKind::Index => Kind::Index,
            FileKind::Pack => Kind::Pack,
            _ => Kind::Unspecified,
        };
        RepositoryFile {
            job: self.job.clone(),
            kind: kind.into(),
            name: name.to_owned(),
        }
    }
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let outcome = timeout(limit, call).await;
    outcome.unwrap_or_else(|_| Err(no_answer()))
}

fn no_answer() -> Status {
    Status::unavailable("the server does not answer in time")
}

/// The parts as a stream, and a wait that ends when none has been taken for a call's time.
fn upload<T>(parts: Vec<T>) -> (impl Stream<Item = T>, impl Future<Output = ()>) {
    let taken = Arc::new(Notify::new());
    let noticed = Arc::clone(&taken);
    let parts = tokio_stream::iter(parts).map(move |part| {
        taken.notify_one();
        part
    });
    let stall = async move {
        while timeout(BACKUP_CALL_TIMEOUT, noticed.notified())
            .await
            .is_ok()
        {}
    };
    (parts, stall)
}

async fn repeat<T, F: Future<Output = Result<T, Status>>>(
    outage: Outage,
    attempt: impl FnOnce() -> F + Clone,
) -> Result<T, Status> {
    let mut backoff = outage.backoff();
    loop {
        let (began, call) = (Instant::now().into_std(), attempt.clone()());
        let status = match call.await {
            Err(status) if may_pass(&status) => status,
            outcome => return outcome,
        };
        let pause = backoff.failed(began, status.message()).ok_or(status)?;
        sleep(pause).await;
    }
}

fn may_pass(status: &Status) -> bool {
    use Code::{Aborted, Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
    matches!(
        status.code(),
        Aborted | Cancelled | DeadlineExceeded | Internal | Unavailable | Unknown
    )
}

impl std::fmt::Debug for Remote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Remote({})", self.job)
    }
}

impl Store for Remote {
    fn location(&self) -> String {
        "the PVC's repository".to_owned()
    }

    fn list(&self, kind: FileKind) -> Result<Vec<(String, u64)>, StoreError> {
        let RepositoryFile { job, kind, .. } = self.file(kind, "");
        self.patiently(BACKUP_CALL_TIMEOUT, move |mut client| async move {
            let mut pages = (client.list(ListRepositoryFiles { job, kind }).await?).into_inner();
            let mut files = Vec::new();
            while let Some(page) = pages.message().await? {
                files.extend(page.sizes);
            }
            Ok(files)
        })
    }

    fn read(
        &self,
        kind: FileKind,
        name: &str,
        range: Option<Range<u64>>,
    ) -> Result<Bytes, StoreError> {
        let request = ReadRepositoryFile {
            file: Some(self.file(kind, name)),
            offset: range.as_ref().map_or(0, |range| range.start),
            length: range.map(|range| range.end - range.start),
        };
        // A restore reads many files at once, so only each part has a limit.
        self.patiently(Duration::MAX, move |mut client| async move {
            let mut bytes = Vec::with_capacity(request.length.unwrap_or(0).min(FILE_BYTES) as _);
            let mut parts = within(BACKUP_CALL_TIMEOUT, client.read(request))
                .await?
                .into_inner();
            while let Some(part) = within(BACKUP_CALL_TIMEOUT, parts.message()).await? {
                bytes.extend_from_slice(&part.data);
                if bytes.len() as u64 > FILE_BYTES {
                    return Err(Status::out_of_range(
                        "a file of the repository is too large",
                    ));
                }
            }
            Ok(bytes.into())
        })
    }

    fn write(&self, kind: FileKind, name: &str, mut contents: Bytes) -> Result<(), StoreError> {
        let (mut file, mut parts) = (Some(self.file(kind, name)), Vec::new());
        while file.is_some() || !contents.is_empty() {
            parts.push(WriteRepositoryFile {
                file: file.take(),
                data: contents.split_to(contents.len().min(BACKUP_MESSAGE_BYTES)),
            });
        }
        self.patiently(Duration::MAX, move |mut client| async move {
            let (parts, stall) = upload(parts);
            tokio::select! {
                answer = client.write(parts) => answer.map(drop),
                () = stall => Err(no_answer()),
            }
        })
    }

    fn remove(&self, _: FileKind, _: &str) -> Result<(), StoreError> {
        let text = "a node cannot remove the files of a repository";
        Err(StoreError::Denied(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_upload_ends_only_when_it_stands_still() {
        let ((mut parts, stall), began) = (upload(vec![(); 6]), Instant::now());
        let link = async {
            while parts.next().await.is_some() {
                sleep(BACKUP_CALL_TIMEOUT / 2).await;
            }
        };
        let stalled = async {
            stall.await;
            began.elapsed()
        };
        assert_eq!(tokio::join!(link, stalled).1, BACKUP_CALL_TIMEOUT * 7 / 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_outlasts_fifteen_bad_minutes_but_no_final_error() {
        for (code, bad_seconds, succeeds, seconds) in [
            (Code::Unavailable, 45, true, 45..55),
            (Code::Unavailable, 900, true, 900..910),
            (Code::Unavailable, 3600, false, 900..960),
            (Code::ResourceExhausted, 45, false, 0..1),
            (Code::PermissionDenied, 45, false, 0..1),
        ] {
            let (outage, began) = (Outage::default(), Instant::now());
            let attempt = || {
                assert_eq!(outage.error().is_empty(), began.elapsed().is_zero());
                std::future::ready(match began.elapsed().as_secs() < bad_seconds {
                    true => Err(Status::new(code, "503 SlowDown")),
                    false => Ok(()),
                })
            };
            assert_eq!(repeat(outage.clone(), attempt).await.is_ok(), succeeds);
            assert!(seconds.contains(&began.elapsed().as_secs()), "{seconds:?}");
            assert_eq!(outage.error(), "");
        }
    }
}
