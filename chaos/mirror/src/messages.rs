//! What guests and the host say to each other, as lines of JSON over TCP. No partition cuts it.

use crate::bench::Volume;
use crate::network;
use crate::records::{Inventory, Write};
use anyhow::Result;
use pontoon_replication::internal::Config;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;

/// The first message of a connection.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Greeting {
    pub node: usize,
    /// How many power cuts the node had before this boot.
    pub boot: u64,
    pub role: Role,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum Role {
    /// It gets each [`Action`], and answers with an [`ActionResult`].
    Init,
    /// It gets each [`Assignment`], and sends its mirror's status, or `null` without one.
    Agent,
    /// It gets each [`Request`], and sends each [`Response`].
    Writer { term: u64 },
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Action {
    StartAgent,
    /// Returns the number of killed processes.
    KillAgent,
    /// Returns the number of killed processes.
    KillMirror,
    /// Returns the number of killed processes.
    KillWriter,
    /// Reads the volume's static file past all caches, checks it, and returns its size.
    ReadBallast,
    /// Stops, continues and kills programs while they sync. Returns the number of signals.
    SignalWriters,
    /// Stops the main thread of the mirror process, and no other.
    HangMirror,
    ResumeMirror,
    /// Freezes the volume's file system, as a backup does.
    Freeze,
    /// Removes the node's mount of the volume, as an agent may.
    Unmount,
    /// Logs the kernel's timers and the threads of the mirror process.
    Dump,
    /// Returns how many processes the OOM killer has killed.
    CountOomKills,
    /// Returns the bytes that it took.
    FillDisk,
    /// Returns the bytes that it took.
    FillMemory,
    /// Frees the disk and the memory.
    Release,
    /// Returns how many bytes the disk has read since the boot.
    CountDiskReads,
    /// Returns how many errors the disk's file system has had.
    CountDiskErrors,
    /// Returns how many pages the kernel has reclaimed.
    CountReclaimed,
    /// Grows the file system on this device, and returns the bytes that it gained.
    Resize(PathBuf),
    StartDrbd {
        peer: usize,
    },
    /// Mounts the local volume and DRBD, and writes the benchmark's files.
    PrepareVolumes,
    /// Runs fio with these options, and returns the operations per second.
    Measure(Volume, String),
}

pub type ActionResult = Result<u64, String>;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    pub config: Config,
    pub bytes: u64,
}

#[derive(Serialize, Deserialize)]
pub enum Request {
    Write(Write),
    /// One large buffered write, with this number in it.
    Flood(u64),
    /// A successor has started. A writer that lives answers, even if its IO hangs.
    Probe,
}

#[derive(Serialize, Deserialize)]
pub enum Response {
    /// What the volume held before this writer's first write.
    Inventory(Inventory),
    Acknowledged(u64),
    Flooded,
    Failed(String),
    Alive,
}

pub struct Inbox(BufReader<TcpStream>);

impl Inbox {
    pub fn new(stream: &TcpStream) -> Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream.try_clone()?)))
    }

    pub fn receive<T: DeserializeOwned>(&mut self) -> Result<T> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}

pub fn connect(greeting: Greeting) -> Result<(Inbox, TcpStream)> {
    let stream = TcpStream::connect((network::router(greeting.node), network::PORT))?;
    let inbox = Inbox::new(&stream)?;
    send(&stream, &greeting);
    Ok((inbox, stream))
}

/// The other end may die at any time. The [`Inbox`] reports that.
pub fn send(mut stream: &TcpStream, message: &impl Serialize) {
    let mut line = serde_json::to_vec(message).expect("all maps have plain keys");
    line.push(b'\n');
    let _ = stream.write_all(&line);
}
