//! Loaded images: tells the servers which ones the node has, stores one in a job's repository, and
//! gets one back for a pod (ADR 47).

use super::Jobs;
use super::error::JobError;
use super::group::Member;
use super::remote::Remote;
use super::threads::{self, Tasks};
use crate::limits::{
    BACKUP_JOBS_COUNT, BACKUP_MESSAGE_BYTES, IMAGE_CALL_TIMEOUT, IMAGE_REPORT_PERIOD,
    IMAGE_REPORT_RETRY,
};
use crate::ports::{EventTarget, Servers};
use bytes::{Buf as _, Bytes};
use futures::StreamExt as _;
use parking_lot::Mutex;
use pontoon_client::transport::Connection;
use pontoon_repository::{NewSnapshot, Repository};
use pontoon_runtime::internal::{ImageArchive, LoadedImage, LoadedImages};
use pontoon_runtime::progress::{self, Progress};
use pontoon_runtime::{PodIdentity, Runtime, RuntimeError};
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::node::v1::image_backups_client::ImageBackupsClient;
use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::ARCH;
use std::io::{self, Read};
use std::sync::{Arc, Weak};
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

/// The only file in the snapshot of an image.
const FILE: &str = "image.tar";

/// The node's side of `node.v1.ImageBackups`.
pub struct ImageBackups {
    servers: Arc<dyn Servers>,
    runtimes: Vec<Arc<dyn Runtime>>,
    /// As in `LoadedImagesReport`, until a server has it.
    changed: Mutex<BTreeSet<String>>,
    reporting: tokio::sync::Mutex<()>,
    retry: Notify,
    /// By name, so that the replicas of a pod share one download.
    turns: Mutex<BTreeMap<String, Weak<tokio::sync::Mutex<()>>>>,
    downloads: Semaphore,
}

/// Lets a job's thread read an archive.
struct Export {
    tasks: Tasks,
    /// Unset after its end.
    archive: Option<ImageArchive>,
    part: Bytes,
}

/// Ends the calls of a download's thread.
struct Cancel(Tasks);

impl ImageBackups {
    /// It starts no task.
    pub fn new(servers: Arc<dyn Servers>, mut runtimes: Vec<Arc<dyn Runtime>>) -> Arc<Self> {
        runtimes.retain(|it| it.loaded_images().is_some());
        Arc::new(Self {
            servers,
            runtimes,
            changed: Mutex::default(),
            reporting: tokio::sync::Mutex::default(),
            retry: Notify::new(),
            turns: Mutex::default(),
            downloads: Semaphore::new(BACKUP_JOBS_COUNT),
        })
    }

    /// Reports in each session, and now and then: other programs give Docker images too.
    pub async fn run(self: Arc<Self>) {
        let mut synced = self.servers.synced();
        while synced.wait_for(|it| *it).await.is_ok() {
            let next = match self.report().await {
                Ok(()) => IMAGE_REPORT_PERIOD,
                Err(error) => {
                    tracing::debug!(%error, "the loaded images are not reported yet");
                    IMAGE_REPORT_RETRY
                }
            };
            tokio::select! {
                () = sleep(next) => {}
                () = self.retry.notified() => {}
                _ = synced.changed() => {}
            }
        }
    }

    /// Reports that a person has loaded, pulled or removed these names. It waits for a short time,
    /// so that their next command finds the report stored.
    pub async fn report_change(&self, names: Vec<String>) {
        self.changed.lock().extend(names);
        let reported = timeout(IMAGE_CALL_TIMEOUT, Box::pin(self.report())).await;
        if !matches!(reported, Ok(Ok(()))) {
            self.retry.notify_one();
        }
    }

    async fn report(&self) -> Result<(), Status> {
        let _turn = self.reporting.lock().await;
        let changed = self.changed.lock().clone();
        let mut report = wire::LoadedImagesReport {
            architecture: ARCH.to_owned(),
            changed: changed.iter().cloned().collect(),
            ..wire::LoadedImagesReport::default()
        };
        let mut outcome = Ok(());
        for runtime in &self.runtimes {
            let Some(images) = runtime.loaded_images() else {
                continue;
            };
            match images.loaded().await {
                Ok(all) => report
                    .images
                    .extend(all.into_iter().map(|it| wire::LoadedImage {
                        name: it.name,
                        digest: it.digest,
                    })),
                Err(error) => outcome = Err(Status::unavailable(error.to_string())),
            }
        }
        report.is_partial = outcome.is_err();
        if !self.runtimes.is_empty() {
            let mut client = self.client()?;
            if let Some(name) = answer(client.report(report)).await?.refused.first() {
                let message = format!(
                    "Backups leave out {name}: the cluster has too many loaded images. Remove some with `pontoon image rm`"
                );
                self.servers
                    .warn(EventTarget::Node, "TooManyImages", message);
            }
        }
        outcome?;
        self.changed.lock().retain(|it| !changed.contains(it));
        Ok(())
    }

    fn client(&self) -> Result<ImageBackupsClient<Connection>, Status> {
        let session = self.servers.session().borrow().clone();
        session
            .map(ImageBackupsClient::new)
            .ok_or_else(|| Status::unavailable("no session"))
    }

    /// Gets the image of a pod from the target, if the runtime lacks the name and a restore has
    /// released a copy. Without a server it does nothing, so that an outage stops no pull.
    pub async fn restore(
        &self,
        runtime: &dyn Runtime,
        pod: &PodIdentity,
        name: &str,
    ) -> Result<(), RuntimeError> {
        let Some(images) = runtime.loaded_images().filter(|_| name != "host") else {
            return Ok(());
        };
        // The pull that follows reports the error.
        if images.has(name).await.unwrap_or(true) {
            return Ok(());
        }
        let Some(copy) = self.find(pod, name).await else {
            return Ok(());
        };
        let turn = self.turn(name);
        let _turn = turn.lock().await;
        if images.has(name).await? {
            return Ok(());
        }
        let _place = self.downloads.acquire().await;
        let image = LoadedImage {
            name: name.to_owned(),
            digest: copy.digest.clone(),
        };
        if let Err(error) = self.download(images, name, copy).await {
            let message = format!("its copy in the backup target cannot be restored: {error}");
            return Err(RuntimeError::Unavailable { message });
        }
        // A compose file that is applied anew asks for the first name.
        if let Some(first) = pontoon_wire::internal::unpinned_name(name)
            && !images.has(first).await?
            && let Err(error) = images.add_name(&image, first).await
        {
            tracing::warn!(image = first, %error, "a restored image has only its pinned name");
        }
        tracing::info!(image = name, "restored an image from the backup target");
        self.retry.notify_one();
        Ok(())
    }

    async fn find(&self, pod: &PodIdentity, name: &str) -> Option<wire::ImageCopy> {
        let request = wire::FindImageCopy {
            namespace: pod.namespace.clone(),
            pod: pod.name.clone(),
            image: name.to_owned(),
            architecture: ARCH.to_owned(),
        };
        let mut client = self.client().ok()?;
        let found = answer(client.find(request)).await;
        if let Err(error) = &found
            && !matches!(error.code(), Code::NotFound | Code::Unimplemented)
        {
            tracing::warn!(image = name, %error, "no server says whether a backup has an image");
        }
        found.ok()
    }

    fn turn(&self, name: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.turns.lock();
        turns.retain(|_, it| it.strong_count() > 0);
        let turn = turns.get(name).and_then(Weak::upgrade).unwrap_or_default();
        turns.insert(name.to_owned(), Arc::downgrade(&turn));
        turn
    }

    async fn download(
        &self,
        images: &dyn LoadedImages,
        name: &str,
        copy: wire::ImageCopy,
    ) -> io::Result<()> {
        let image = LoadedImage {
            name: name.to_owned(),
            digest: copy.digest.clone(),
        };
        let (mut done_bytes, total_bytes) = (0, Some(copy.bytes));
        let mut advance = move |bytes: usize| {
            done_bytes += bytes as u64;
            progress::report(Progress::Downloading {
                done_bytes,
                total_bytes,
            });
        };
        advance(0);
        let remote = Remote::new(&copy.job, &self.servers);
        let _cancel = Cancel(remote.tasks.clone());
        let (sender, parts) = mpsc::channel::<io::Result<Bytes>>(1);
        // The runtime would wait for a blocking task when the agent ends.
        std::thread::Builder::new()
            .name("restore".to_owned())
            .spawn(move || {
                if let Err(error) = read_copy(remote, &copy, &sender) {
                    let _ = sender.blocking_send(Err(error));
                }
            })?;
        let parts =
            ReceiverStream::new(parts).map(move |it| it.inspect(|part| advance(part.len())));
        let archive: ImageArchive = parts.boxed();
        images
            .import(&image, archive)
            .await
            .map_err(io::Error::other)
    }
}

async fn answer<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    let late = |_| Status::unavailable("the server does not answer in time");
    Ok(timeout(IMAGE_CALL_TIMEOUT, call)
        .await
        .map_err(late)??
        .into_inner())
}

fn read_copy(
    remote: Remote,
    copy: &wire::ImageCopy,
    parts: &mpsc::Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    let repository = Repository::open_with_master_key(Arc::new(remote), &copy.master_key);
    let file = repository.and_then(|it| it.read_file(&copy.snapshot, FILE));
    let mut file = file.map_err(io::Error::other)?;
    loop {
        let mut part = vec![0; BACKUP_MESSAGE_BYTES];
        let count = file.read(&mut part)?;
        part.truncate(count);
        if count == 0 || parts.blocking_send(Ok(part.into())).is_err() {
            return Ok(());
        }
    }
}

impl Jobs {
    pub(super) fn back_up_image(
        &self,
        image: &wire::LoadedImage,
        repository: &Repository,
        member: &Member,
    ) -> Result<wire::BackupJobResult, JobError> {
        let wire::LoadedImage { name, digest } = image.clone();
        let tags = vec![
            format!("image={name}"),
            format!("job={}", member.remote.job),
        ];
        let new = NewSnapshot::new(self.config.world.now(), self.config.node.as_str(), tags);
        let tasks = member.remote.tasks.clone();
        let archive = tasks.wait(export(self.pods.runtimes(), LoadedImage { name, digest }));
        let export = Export {
            archive: Some(archive.ok_or(JobError::Stopped)??),
            tasks,
            part: Bytes::new(),
        };
        let snapshot =
            threads::gently(|| repository.back_up_stream(FILE, export, &new, &member.progress))?;
        Ok(wire::BackupJobResult {
            snapshot: snapshot.id,
            added_bytes: snapshot.added_bytes,
            ..wire::BackupJobResult::default()
        })
    }
}

/// From the first runtime that can.
async fn export(runtimes: Vec<Arc<dyn Runtime>>, image: LoadedImage) -> io::Result<ImageArchive> {
    let mut text = "no runtime of its node exports it".to_owned();
    for runtime in runtimes {
        if let Some(images) = runtime.loaded_images() {
            match images.export(&image).await {
                Ok(archive) => return Ok(archive),
                Err(error) => text += &format!("; {}: {error}", runtime.handler()),
            }
        }
    }
    Err(io::Error::other(text))
}

impl Read for Export {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.part.is_empty()
            && let Some(archive) = self.archive.take()
        {
            let next = self.tasks.wait(futures::StreamExt::into_future(archive));
            if let (Some(part), rest) =
                next.ok_or_else(|| io::Error::other("the job was stopped"))?
            {
                (self.part, self.archive) = (part?, Some(rest));
            }
        }
        let count = buffer.len().min(self.part.len());
        self.part.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.cancel();
    }
}
