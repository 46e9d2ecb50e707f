//! The two ends of a volume's move. A server joins them: see `node/v1/moves.proto`.
//!
//! An end lives as long as its tunnel, and keeps nothing for the next one.
//!
//! Invariants:
//! - the last pass reads a sealed volume, which no pod has;
//! - a copy appears only after its own files gave the digest of the source's;
//! - neither a pod's files nor a stream lead outside the volume.

#[cfg(test)]
mod tests;

use crate::config::Config;
use crate::limits::{MOVE_FRAMES_COUNT, MOVE_REPORT_PERIOD, MOVE_SEAL_PAUSE};
use crate::local::LocalVolumes;
use crate::local::fit::{Filled, is_full};
use bytes::Bytes;
use futures::{Stream, TryStreamExt as _};
use pontoon_copier::{BLOCK_BYTES, Index, Paused, Progress, Receiver, Source};
use pontoon_wire::internal::node::v1::file_change::Change;
use pontoon_wire::internal::node::v1::move_order::Order;
use pontoon_wire::internal::node::v1::tunnel_frame::Frame;
use pontoon_wire::internal::node::v1::{
    EndOfPass, FileChange, FileChanges, MoveOrder, MoveReport, ReceiveVolume, TunnelFrame,
};
use pontoon_world::World;
use prost::Message as _;
use rustix::fs::FileType;
use std::collections::{HashSet, VecDeque};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::mpsc;
use tonic::Status;

struct CancelOnDrop(Arc<Progress>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// One end of a move. Every method blocks.
struct End {
    volumes: LocalVolumes,
    world: World,
    input: mpsc::Receiver<Bytes>,
    output: mpsc::Sender<TunnelFrame>,
    progress: Arc<Progress>,
}

fn broke_off() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the move broke off")
}

fn report_frame(progress: &Progress, report: MoveReport) -> TunnelFrame {
    let report = MoveReport {
        read_bytes: progress.read_bytes(),
        ..report
    };
    TunnelFrame {
        frame: Some(Frame::Stderr(report.encode_to_vec().into())),
    }
}

/// Serves the tunnel of a move, and gives the frame that ends it.
pub(crate) async fn serve(
    config: &Config,
    volumes: &LocalVolumes,
    up: &mpsc::Sender<TunnelFrame>,
    mut down: impl Stream<Item = Result<TunnelFrame, Status>> + Unpin,
) -> Frame {
    let progress = CancelOnDrop(Arc::default());
    let (sender, input) = mpsc::channel(MOVE_FRAMES_COUNT);
    let end = End {
        volumes: volumes.clone(),
        world: config.world.clone(),
        input,
        output: up.clone(),
        progress: Arc::clone(&progress.0),
    };
    let directory = config.directory.clone();
    let work = tokio::task::spawn_blocking(move || end.run(&directory));
    let inward = async {
        while let Ok(Some(frame)) = down.try_next().await {
            if let Some(Frame::Stdin(bytes)) = frame.frame {
                // A thread that has ended says why.
                let _ = sender.send(bytes).await;
            }
        }
    };
    let reports = async {
        let report = || report_frame(&progress.0, MoveReport::default());
        while up.send(report()).await.is_ok() {
            tokio::time::sleep(MOVE_REPORT_PERIOD).await;
        }
    };
    let done = tokio::select! {
        done = work => done.unwrap_or_else(|panicked| Err(panicked.into())),
        () = inward => Err(broke_off()),
        () = reports => Err(broke_off()),
    };
    done.map_or_else(
        |error| Frame::Error(error.to_string()),
        |()| Frame::ExitCode(0),
    )
}

impl End {
    fn run(mut self, agent_directory: &Path) -> io::Result<()> {
        match self.order()? {
            Order::Send(name) => self.send(&name),
            Order::Receive(order) => self.receive(&order, agent_directory),
            _ => Err(io::Error::other("the first order must name a volume")),
        }
    }

    fn next(&mut self) -> io::Result<Bytes> {
        self.input.blocking_recv().ok_or_else(broke_off)
    }

    fn order(&mut self) -> io::Result<Order> {
        let order = MoveOrder::decode(self.next()?)?.order;
        order.ok_or_else(|| io::Error::other("this agent does not know the order"))
    }

    fn say(&self, frame: TunnelFrame) -> io::Result<()> {
        self.output.blocking_send(frame).map_err(|_| broke_off())
    }

    fn done(&self, report: MoveReport) -> io::Result<()> {
        self.say(report_frame(
            &self.progress,
            MoveReport {
                done: true,
                ..report
            },
        ))
    }

    fn send(&mut self, name: &str) -> io::Result<()> {
        self.volumes.check_movable(name)?;
        let loan = self.volumes.borrow(name)?;
        self.done(MoveReport {
            used_bytes: used_bytes(&loan.data)?,
            ..MoveReport::default()
        })?;
        let mut index = Index::default();
        loop {
            let is_last = match self.order()? {
                Order::Pass(_) => false,
                Order::LastPass(revision) => {
                    while !self.volumes.seal(name, revision)? {
                        self.progress.add(0)?;
                        std::thread::sleep(MOVE_SEAL_PAUSE);
                    }
                    true
                }
                _ => return Err(io::Error::other("a move has one volume")),
            };
            self.pass(&mut index, &loan.data, is_last)?;
            if is_last {
                return Ok(());
            }
        }
    }

    fn pass(&self, index: &mut Index, root: &Path, is_last: bool) -> io::Result<()> {
        let (mut changes, mut bytes) = (Vec::new(), 0);
        let mut send = |change: Change| {
            bytes += change.encoded_len();
            let is_end = matches!(change, Change::End(_));
            changes.push(FileChange {
                change: Some(change),
            });
            if bytes < BLOCK_BYTES && !is_end {
                return Ok(());
            }
            bytes = 0;
            let changes = std::mem::take(&mut changes);
            let frame = Frame::Stdout(FileChanges { changes }.encode_to_vec().into());
            self.say(TunnelFrame { frame: Some(frame) })
        };
        let settled = if is_last {
            None
        } else {
            pontoon_copier::settle(root, self.world.now())?
        };
        index.update(root, settled, &self.progress, &mut send)?;
        let digest = if is_last {
            index.digest()
        } else {
            Bytes::new()
        };
        send(Change::End(EndOfPass { digest }))
    }

    fn receive(&mut self, order: &ReceiveVolume, agent_directory: &Path) -> io::Result<()> {
        let (volumes, limit) = (
            self.volumes.clone(),
            order.enforce_size.then_some(order.bytes),
        );
        let (mut is_new, mut paused, mut waiting) = (false, Paused::default(), VecDeque::new());
        let not_enforced = volumes.make_in_steps(&order.name, limit, |root| {
            is_new = true;
            check_room(root, agent_directory, order.used_bytes)?;
            self.fill(root, &mut paused, &mut waiting)
        })?;
        if !is_new {
            return Err(io::Error::other("the volume exists already"));
        }
        self.done(MoveReport {
            directory: volumes.directory(&order.name)?.display().to_string(),
            not_enforced: not_enforced.unwrap_or_default(),
            ..MoveReport::default()
        })
    }

    /// Applies passes until the last one is verified, or until the volume is full.
    fn fill(
        &mut self,
        root: &Path,
        paused: &mut Paused,
        waiting: &mut VecDeque<FileChange>,
    ) -> io::Result<Filled> {
        let mut copy = Receiver::resume(root, std::mem::take(paused))?;
        loop {
            let Some(FileChange { change }) = waiting.front().cloned() else {
                waiting.extend(FileChanges::decode(self.next()?)?.changes);
                continue;
            };
            match change.ok_or_else(|| io::Error::other("a change is not known"))? {
                Change::End(end) if end.digest.is_empty() => {
                    // Both would lengthen the stop if they waited for the last pass.
                    copy.read_back(&self.progress)?;
                    rustix::fs::syncfs(std::fs::File::open(root)?)?;
                    self.done(MoveReport::default())?;
                }
                Change::End(end) => {
                    copy.verify(&end.digest, &self.progress)?;
                    return Ok(Filled::Whole);
                }
                change => match copy.apply(change) {
                    Err(error) if error.kind() == io::ErrorKind::StorageFull && is_full(root) => {
                        *paused = copy.pause();
                        return Ok(Filled::OutOfSpace(error));
                    }
                    applied => applied?,
                },
            }
            waiting.pop_front();
        }
    }
}

/// A plain directory has no room of its own, and must not fill the node's disk.
fn check_room(root: &Path, agent_directory: &Path, bytes: u64) -> io::Result<()> {
    let disk = rustix::fs::statvfs(root)?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    if free < bytes && root.metadata()?.dev() == agent_directory.metadata()?.dev() {
        return Err(io::Error::other(format!(
            "No space left on the node's disk: the files take {bytes} bytes, and {free} are free"
        )));
    }
    Ok(())
}

/// What the regular files below a directory take, each counted once.
fn used_bytes(root: &Path) -> io::Result<u64> {
    let (mut bytes, mut linked) = (0_u64, HashSet::new());
    pontoon_runtime::tree::walk(root, |entry| {
        let found = &entry.status;
        if FileType::from_raw_mode(found.st_mode).is_file()
            && (found.st_nlink == 1 || linked.insert(found.st_ino))
        {
            let taken = found.st_size.min(found.st_blocks.saturating_mul(512));
            bytes = bytes.saturating_add(taken.unsigned_abs());
        }
        Ok(true)
    })?;
    Ok(bytes)
}

/// Copies a directory that nobody writes to into an empty one of this node, and compares them.
pub(crate) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let progress = Progress::default();
    let mut index = pontoon_copier::copy(Source::Volume, from, to, &progress)?;
    pontoon_copier::verify(&mut index, to, &progress)
}
