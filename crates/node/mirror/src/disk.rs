//! The thread that owns a replica's files. Writes and changes of state share its one queue, so no
//! write of an old term follows the config that ends that term.

use crate::bitmap::Bitmap;
use crate::image::{Image, Padding};
use crate::limits::{BLOCK_BYTES, DISK_JOBS_COUNT, UNSYNCED_BYTES};
use crate::seeded::Bug;
use crate::shared::{Session, Shared, TermStatus};
use crate::slots::SlotFile;
use crate::state_file::StateFile;
use crate::transport::{Greeting, Rejection, Ticket, Welcome};
use crate::wire::{Answer, Request};
use bytes::Bytes;
use parking_lot::Mutex;
use pontoon_replication::internal::{
    Admission, Condition, Config, Epoch, Incarnation, Intent, Node, Position, Refusal,
    ReplicaState, Scrub,
};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Instant;
use tokio::sync::oneshot;

type Job = Box<dyn FnOnce(&mut Files) + Send>;

pub(crate) struct Disk {
    pub(crate) shared: Arc<Mutex<Shared>>,
    pub(crate) image: Arc<Image>,
    jobs: mpsc::SyncSender<Job>,
}

pub(crate) struct Files {
    shared: Arc<Mutex<Shared>>,
    image: Arc<Image>,
    directory: PathBuf,
    file: StateFile,
    /// A full disk may have none.
    bitmap: Option<SlotFile<Bitmap>>,
    unsynced_bytes: u64,
}

/// The beginning of a term on this node.
pub(crate) struct Promotion {
    pub(crate) config: Config,
    pub(crate) position: Position,
    /// The position before, if the image was clean.
    pub(crate) clean: Option<Position>,
    /// The image before, with its write-intent bitmap.
    pub(crate) former: Option<(Intent, Bitmap)>,
    /// The primary of the last term that this replica knows.
    pub(crate) predecessor: Option<Node>,
}

impl Disk {
    pub(crate) fn open(directory: &Path, node: &str, incarnation: Incarnation) -> io::Result<Self> {
        let (file, image) = (
            StateFile::open(directory)?,
            Arc::new(Image::open(directory)?),
        );
        let shared = Arc::new(Mutex::new(Shared {
            node: node.to_owned(),
            state: file.contents().state.clone(),
            scrub: file.contents().scrub,
            bytes: image.bytes(file.contents().padding)?,
            is_continuous: false,
            term: Some(TermStatus::default()),
            session: 0,
            ticket: Ticket {
                incarnation,
                faults: 0,
                admissions: 0,
            },
            attempt: 0,
            polled: Instant::now(),
            heard: Instant::now(),
            busy_since: None,
            fault: None,
            fenced: None,
            fence_error: None,
        }));
        let mut files = Files {
            shared: shared.clone(),
            image: image.clone(),
            directory: directory.to_owned(),
            file,
            bitmap: SlotFile::open(directory).ok(),
            unsynced_bytes: 0,
        };
        let (jobs, queue) = mpsc::sync_channel::<Job>(DISK_JOBS_COUNT);
        std::thread::Builder::new()
            .name("disk".to_owned())
            .spawn(move || {
                for job in queue {
                    files.shared.lock().busy_since = Some(Instant::now());
                    job(&mut files);
                    files.shared.lock().busy_since = None;
                }
            })?;
        Ok(Self {
            shared,
            image,
            jobs,
        })
    }

    /// Queues the job at once. Its error, or a full queue, becomes the replica's fault.
    pub(crate) fn run<T, F>(&self, job: F) -> impl Future<Output = io::Result<T>> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce(&mut Files) -> io::Result<T> + Send + 'static,
    {
        let (reply, result) = oneshot::channel();
        let queued = self.jobs.try_send(Box::new(move |files| {
            let result = job(files);
            if let Err(error) = &result {
                files.shared.lock().fail(format!("its disk fails: {error}"));
            }
            drop(reply.send(result));
        }));
        if queued.is_err() {
            self.shared
                .lock()
                .fail("its disk does not answer".to_owned());
        }
        async { result.await.map_err(|_| io::ErrorKind::TimedOut)? }
    }
}

impl Files {
    fn state(&self) -> &ReplicaState {
        &self.file.contents().state
    }

    /// Syncs a state, and then shows it together with what `beside` changes.
    fn store<T>(
        &mut self,
        state: ReplicaState,
        beside: impl FnOnce(&mut Shared) -> T,
    ) -> io::Result<T> {
        self.file.update(|it| it.state = state.clone())?;
        let mut shared = self.shared.lock();
        shared.state = state;
        Ok(beside(&mut shared))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.unsynced_bytes = 0;
        self.image.cached.sync_data()
    }

    pub(crate) fn require_health(&self) -> io::Result<()> {
        match self.shared.lock().fault {
            Some(_) => Err(io::Error::other("an earlier request has failed")),
            None => Ok(()),
        }
    }

    pub(crate) fn require_image(&self) -> io::Result<()> {
        match self.image.is_in(&self.directory)? {
            true => Ok(()),
            false => Err(io::Error::other("its image was deleted or replaced")),
        }
    }

    /// Notices a larger image. The size counts only when it is durable.
    pub(crate) fn measure(&mut self) -> io::Result<()> {
        // After a rollback, a replica of 0.3.0 takes its padding for growth, and the volume may follow.
        let least = self.state().config.as_ref().map_or(0, |it| it.bytes);
        let padding = self.file.contents().padding.filter(|it| least <= it.start);
        let bytes = self.image.bytes(padding)?;
        if bytes != self.shared.lock().bytes {
            self.sync()?;
            self.shared.lock().bytes = bytes;
        }
        Ok(())
    }

    /// Ends the fault, if the disk takes a write and a sync. The whole image is compared afterwards.
    pub(crate) fn probe(&mut self) -> io::Result<()> {
        self.image.sync_and_evict()?;
        self.file.update(|it| it.has_bitmap = false)?;
        self.shared.lock().fault = None;
        Ok(())
    }

    fn bitmap(&self) -> Option<&Bitmap> {
        let file = self.bitmap.as_ref();
        Some(file.filter(|_| self.file.contents().has_bitmap)?.contents())
    }

    /// If the disk has no space for its file, the replica goes without one.
    pub(crate) fn store_bitmap(&mut self, bitmap: Bitmap) -> io::Result<()> {
        match &mut self.bitmap {
            Some(file) => file.update(|it| *it = bitmap)?,
            None => {
                let created = SlotFile::create(&self.directory, bitmap);
                self.bitmap = created.and_then(|()| SlotFile::open(&self.directory)).ok();
            }
        }
        let has_bitmap = self.bitmap.is_some();
        if has_bitmap != self.file.contents().has_bitmap {
            self.file.update(|it| it.has_bitmap = has_bitmap)?;
        }
        Ok(())
    }

    /// Gives md a place for its bitmap, unless the disk is full. No array may use the last one.
    pub(crate) fn pad(&mut self) -> io::Result<Option<Padding>> {
        self.clear_padding()?;
        self.measure()?;
        let (start, is_used) = (self.shared.lock().bytes, false);
        let mut padding = Padding { start, is_used };
        self.file.update(|it| it.padding = Some(padding))?;
        if self.image.pad(padding).is_err() {
            return Ok(None);
        }
        padding.is_used = true;
        self.file.update(|it| it.padding = Some(padding))?;
        Ok(Some(padding))
    }

    /// Call it before the image is used without the array that had the padding.
    fn clear_padding(&mut self) -> io::Result<()> {
        let Some(mut padding) = self.file.contents().padding.filter(|it| it.is_used) else {
            return Ok(());
        };
        self.image
            .write_direct(padding.bitmap(), &[0; BLOCK_BYTES])?;
        self.sync()?;
        padding.is_used = false;
        self.file.update(|it| it.padding = Some(padding))
    }

    /// Takes a config. A term begins with its first config or never, so `Stopped` is final.
    pub(crate) fn accept(&mut self, config: Config) -> io::Result<Option<Promotion>> {
        let Some(next) = self.state().accept(&config) else {
            return Ok(None);
        };
        if self
            .state()
            .config
            .as_ref()
            .is_some_and(|it| it.term == config.term)
        {
            return self.store(next, |_| None);
        }
        let begun = {
            let shared = self.shared.lock();
            let is_fit = shared.fault.is_none() && shared.term.is_none();
            next.begin(&shared.node, shared.ticket.incarnation)
                .filter(|_| is_fit)
        };
        let Some(begun) = begun else {
            return self
                .store(next, |it| it.heard = Instant::now())
                .map(|()| None);
        };
        self.image.sync_and_evict()?;
        let (position, clean) = (
            begun.position,
            (next.condition == Condition::Clean).then_some(next.position),
        );
        let bitmap = self.bitmap().cloned();
        let former = next.intent(bitmap.as_ref().map(|it| it.since)).zip(bitmap);
        let predecessor = self.state().config.as_ref().map(|it| it.primary.clone());
        self.store(begun, |shared| {
            shared.term = Some(TermStatus::default());
            shared.is_continuous = true;
            Some(Promotion {
                config,
                position,
                clean,
                former,
                predecessor,
            })
        })
    }

    /// `confirmed` is the epoch that a server has sent. The disk must have it first.
    pub(crate) fn admit(
        &mut self,
        caller: &str,
        greeting: &Greeting,
        confirmed: Option<Epoch>,
    ) -> io::Result<Result<(Session, Welcome), Rejection>> {
        if confirmed.is_none() || self.state().config.as_ref().map(|it| it.epoch) < confirmed {
            return Ok(Err(Refusal::WrongTerm.into()));
        }
        let (next, admission) = match self.judge(caller, greeting) {
            Ok(admitted) => admitted,
            Err(rejection) => return Ok(Err(rejection)),
        };
        self.clear_padding()?;
        let bitmap = match admission {
            Admission::Reconcile | Admission::Bitmap => self.join_bitmap(greeting)?,
            _ => None,
        };
        let is_vouched_for = self.state().is_vouched_for(&greeting.hello, admission);
        self.store(next, |shared| {
            shared.is_continuous |= is_vouched_for;
            shared.ticket.admissions += 1;
            let welcome = match greeting.takes_tickets {
                true => Welcome::Full {
                    admission,
                    ticket: shared.ticket,
                    bitmap,
                },
                false => Welcome::Plain(admission),
            };
            Ok((
                shared.begin_session(greeting.hello.position.term, 0),
                welcome,
            ))
        })
    }

    /// Adds the primary's bitmap, because its blocks are about to be copied here.
    fn join_bitmap(&mut self, greeting: &Greeting) -> io::Result<Option<Bitmap>> {
        let Some((own, theirs)) = self.bitmap().zip(greeting.bitmap.as_ref()) else {
            return Ok(None);
        };
        let size = self.shared.lock().bytes;
        let mut chunks = own.chunks(size);
        chunks.add(&theirs.chunks(size));
        let both = Bitmap::new(own.since, &chunks, size);
        self.store_bitmap(both.clone())?;
        Ok(Some(both))
    }

    fn judge(
        &self,
        caller: &str,
        greeting: &Greeting,
    ) -> Result<(ReplicaState, Admission), Rejection> {
        let shared = self.shared.lock();
        let since = self.bitmap().map(|it| it.since);
        let admitted = self
            .state()
            .admit(&shared.node, caller, &greeting.hello, since)?;
        match &shared.fault {
            Some((_, why)) => Err(Rejection::Fault(why.clone())),
            None if shared.term.is_some() => Err(Rejection::InUse),
            None if shared.bytes < greeting.bytes => Err(Rejection::TooSmall),
            None => Ok(admitted),
        }
    }

    /// Carries out a primary's request.
    pub(crate) fn obey(&mut self, session: Session, request: Request) -> io::Result<Answer> {
        let (obeys, bytes) = {
            let shared = self.shared.lock();
            (shared.obeys(session), shared.bytes)
        };
        let fits = |offset: u64, length: usize| offset.saturating_add(length as u64) <= bytes;
        let must_sync = request.promises_durability() && !Bug::SkippedFlush.is_selected();
        match request {
            _ if !obeys => return Ok(None),
            Request::Read { offset, length } if fits(offset, length as usize) => {
                let mut data = vec![0; length as usize];
                self.image.cached.read_exact_at(&mut data, offset)?;
                return Ok(Some(data.into()));
            }
            Request::Write { offset, data, .. } if fits(offset, data.len()) => {
                self.image.cached.write_all_at(&data, offset)?;
                self.unsynced_bytes += data.len() as u64;
            }
            Request::Flush => {}
            Request::Bitmap(json) => self.store_bitmap(serde_json::from_slice(&json)?)?,
            Request::Checkpoint { sequence, is_clean } => {
                self.checkpoint(
                    Position {
                        term: session.term,
                        sequence,
                    },
                    is_clean,
                )?;
            }
            _ => {
                // No flush may succeed after a write that was not done.
                self.shared.lock().break_session();
                return Ok(None);
            }
        }
        if must_sync || self.unsynced_bytes >= UNSYNCED_BYTES {
            self.sync()?;
        }
        Ok(Some(Bytes::new()))
    }

    pub(crate) fn checkpoint(&mut self, position: Position, is_clean: bool) -> io::Result<()> {
        self.require_health()?;
        self.sync()?;
        let condition = if is_clean {
            Condition::Clean
        } else {
            Condition::Open
        };
        self.store(self.state().at(position, condition), |it| {
            it.is_continuous = true
        })
    }

    /// On the primary: repeats a flush or a FUA write that md also gives to the loop device. md
    /// hides a failure of either, as long as a leg succeeds.
    pub(crate) fn repeat(&mut self, request: &Request, is_direct: bool) -> io::Result<()> {
        self.require_health()?;
        match request {
            Request::Write { offset, data, .. } if is_direct => {
                self.image.write_direct(*offset, data)?
            }
            Request::Write { offset, data, .. } => self.image.cached.write_all_at(data, *offset)?,
            _ => {}
        }
        self.sync()
    }

    pub(crate) fn record_scrub(&mut self, scrub: Scrub) -> io::Result<()> {
        self.file.update(|it| it.scrub = Some(scrub))?;
        self.shared.lock().scrub = Some(scrub);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
