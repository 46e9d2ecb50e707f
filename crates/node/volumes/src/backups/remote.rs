//! The calls of one job to the servers, and its repository as a [`Store`].

use super::threads::Tasks;
use crate::limits::{
    BACKUP_CALL_PATIENCE, BACKUP_CALL_TIMEOUT, BACKUP_MESSAGE_BYTES, BACKUP_REPORT_PERIOD,
    BACKUP_REPORT_TIMEOUT,
};
use crate::ports::Servers;
use bytes::Bytes;
use parking_lot::Mutex;
use pontoon_client::transport::Connection;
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
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

type Client = BackupsClient<Connection>;

#[derive(Clone)]
pub(super) struct Remote {
    pub(super) job: String,
    pub(super) tasks: Tasks,
    servers: Arc<dyn Servers>,
    /// A connection of the job's own, so that packs never delay the session.
    connection: Arc<Mutex<Connection>>,
}

impl Remote {
    pub(super) fn new(job: &str, servers: &Arc<dyn Servers>) -> Self {
        Self {
            job: job.to_owned(),
            tasks: Tasks::new(),
            servers: Arc::clone(servers),
            connection: Arc::new(Mutex::new(servers.connect())),
        }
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
        let outcome = (timeout(limit, call).await)
            .unwrap_or_else(|_| Err(Status::unavailable("the server does not answer in time")));
        if outcome.as_ref().is_err_and(may_pass) {
            *self.connection.lock() = self.servers.connect();
        }
        outcome
    }

    /// Every call for a file can be repeated.
    fn patiently<T: Send + 'static, F: Future<Output = Result<T, Status>> + Send>(
        &self,
        call: impl FnOnce(Client) -> F + Clone + Send + 'static,
    ) -> Result<T, StoreError> {
        let remote = self.clone();
        let outcome = self.tasks.wait(async move {
            let mut first_failure = None;
            loop {
                match remote.once(BACKUP_CALL_TIMEOUT, call.clone()).await {
                    Err(status) if may_pass(&status) => {
                        let since = first_failure.get_or_insert_with(Instant::now);
                        if since.elapsed() > BACKUP_CALL_PATIENCE {
                            return Err(status);
                        }
                    }
                    outcome => return outcome,
                }
                sleep(BACKUP_REPORT_PERIOD).await;
            }
        });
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
        "the claim's repository".to_owned()
    }

    fn list(&self, kind: FileKind) -> Result<Vec<(String, u64)>, StoreError> {
        let RepositoryFile { job, kind, .. } = self.file(kind, "");
        self.patiently(move |mut client| async move {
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
        self.patiently(move |mut client| async move {
            let mut bytes = Vec::with_capacity(request.length.unwrap_or(0).min(FILE_BYTES) as _);
            let mut parts = client.read(request).await?.into_inner();
            while let Some(part) = parts.message().await? {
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
        self.patiently(move |mut client| async move {
            client.write(tokio_stream::iter(parts)).await.map(drop)
        })
    }

    fn remove(&self, _: FileKind, _: &str) -> Result<(), StoreError> {
        let text = "a node cannot remove the files of a repository";
        Err(StoreError::Denied(text.to_owned()))
    }
}
