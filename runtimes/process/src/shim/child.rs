//! Forks a process that becomes a program, and learns how that went.
//!
//! A process enters a pid namespace only by a fork. So the first child often just prepares, and
//! forks the program as its sibling. Both tell the parent over one socket, which closes when the
//! program is executed.

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork};
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::rc::Rc;

use crate::limits::PIPE_READ_BYTES;
use crate::plan::{StartFailure, Step};
use crate::{descriptors, procfs, syscall};

/// A program that has been executed.
#[derive(Debug)]
pub(super) struct Child {
    /// The number by which its parent waits for it.
    pub pid: Pid,
    /// Its number on the node.
    pub on_node: i32,
    /// Its mount namespace, after [`Link::send_mounts`].
    pub mounts: Option<OwnedFd>,
    /// The master of its terminal.
    pub terminal: Option<OwnedFd>,
}

/// The children's end of the socket.
#[derive(Clone, Debug)]
pub(super) struct Link(Rc<OwnedFd>);

#[derive(Debug, Serialize, Deserialize)]
enum Message {
    Born(Birth),
    /// The master comes with it.
    Terminal,
    /// The mount namespace comes with it.
    Mounts,
    /// The child waits for the answer: the number of the program, or 0 if it must not go on.
    Paused,
    Failed(StartFailure),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Birth {
    pid: i32,
    is_sibling: bool,
}

/// What the children have sent.
struct Messages {
    birth: Option<Birth>,
    mounts: Option<OwnedFd>,
    terminal: Option<OwnedFd>,
    failure: Option<StartFailure>,
}

/// Runs `work` in a child, which ends with it. Returns when the program has been executed.
pub(super) fn spawn(
    work: impl FnOnce(&Link) -> Result<(), StartFailure>,
) -> Result<Child, StartFailure> {
    spawn_with(work, &|_| Ok(()))
}

/// What the parent does at a child's [`Link::pause`], given the program's number on the node.
type Interlude<'a> = &'a dyn Fn(i32) -> Result<(), StartFailure>;

/// As [`spawn`], for a child that may pause.
pub(super) fn spawn_with(
    work: impl FnOnce(&Link) -> Result<(), StartFailure>,
    interlude: Interlude<'_>,
) -> Result<Child, StartFailure> {
    let (kind, flags) = (SockType::SeqPacket, SockFlag::SOCK_CLOEXEC);
    let (ours, theirs) = socketpair(AddressFamily::Unix, kind, None, flags).step("socket")?;
    // SAFETY: the process has one thread, so the child may do anything.
    let first = match unsafe { fork() }.step("fork")? {
        ForkResult::Parent { child } => child,
        ForkResult::Child => {
            drop(ours);
            let link = Link(Rc::new(theirs));
            match work(&link) {
                Ok(()) => syscall::exit(0),
                Err(failure) => link.fail(failure),
            }
        }
    };
    drop(theirs);
    let Messages {
        birth,
        mounts,
        terminal,
        failure,
    } = listen(&ours, interlude);
    let sibling = birth.filter(|birth| birth.is_sibling);
    let pid = sibling.map_or(first, |birth| Pid::from_raw(birth.pid));
    if pid != first {
        reap(first);
    }
    if let (Some(birth), None) = (birth, &failure) {
        return Ok(Child {
            pid,
            on_node: birth.pid,
            mounts,
            terminal,
        });
    }
    // It is not reaped yet, so the number is still its own.
    let _ = kill(pid, Signal::SIGKILL);
    reap(pid);
    let killed = "it was killed before it was executed; its memory limit may be too low";
    Err(failure.unwrap_or_else(|| StartFailure::preparation("the program", killed)))
}

/// Reads to the end. Of several failures the first is the cause of the others.
fn listen(socket: &OwnedFd, interlude: Interlude<'_>) -> Messages {
    let (mut birth, mut mounts, mut terminal, mut failure) = (None, None, None, None);
    let mut buffer = [0; PIPE_READ_BYTES];
    loop {
        let (message, file) = match descriptors::receive(socket, &mut buffer) {
            Err(Errno::EINTR) => continue,
            Ok((0, _)) | Err(_) => {
                return Messages {
                    birth,
                    mounts,
                    terminal,
                    failure,
                };
            }
            Ok((length, file)) => (serde_json::from_slice(&buffer[..length]), file),
        };
        match message {
            Ok(Message::Born(born)) => birth = Some(born),
            Ok(Message::Terminal) => terminal = file,
            Ok(Message::Mounts) => mounts = file,
            Ok(Message::Paused) => {
                let pid = birth.map_or(0, |born: Birth| born.pid);
                failure = failure.or_else(|| interlude(pid).err());
                let answer = if failure.is_none() { pid } else { 0 };
                // A child that is gone closes the socket.
                let _ = nix::unistd::write(socket, &answer.to_ne_bytes());
            }
            Ok(Message::Failed(cause)) => failure = failure.or(Some(cause)),
            Err(error) => failure = failure.or(Some(StartFailure::preparation("start", error))),
        }
    }
}

fn reap(child: Pid) {
    while waitpid(child, None) == Err(Errno::EINTR) {}
}

impl Link {
    /// Says that this process becomes the program.
    pub(super) fn introduce(&self) -> Result<(), StartFailure> {
        self.tell(&Message::Born(Birth {
            pid: procfs::own_pid().step("/proc")?,
            is_sibling: false,
        }));
        Ok(())
    }

    /// Runs `program` in a new child of this process's parent.
    pub(super) fn sibling(
        &self,
        program: impl FnOnce() -> Result<Infallible, StartFailure>,
    ) -> Result<(), StartFailure> {
        let Some(pid) = syscall::fork_sibling().step("fork")? else {
            let Err(failure) = program();
            self.fail(failure)
        };
        self.tell(&Message::Born(Birth {
            pid: pid.as_raw(),
            is_sibling: true,
        }));
        Ok(())
    }

    /// Waits for the parent's [`Interlude`]. Returns the program's number on the node.
    pub(super) fn pause(&self) -> Result<i32, StartFailure> {
        self.tell(&Message::Paused);
        let mut answer = [0; 4];
        nix::unistd::read(self, &mut answer).step("socket")?;
        match i32::from_ne_bytes(answer) {
            0 => Err(StartFailure::preparation("start", "the shim gave it up")),
            pid => Ok(pid),
        }
    }

    /// Gives the parent the mount namespace of this process, which must be the container's own.
    pub(super) fn send_mounts(&self) -> Result<(), StartFailure> {
        let mounts = std::fs::File::open("/proc/self/ns/mnt").step("/proc")?;
        descriptors::send(self, &encode(&Message::Mounts), mounts).step("socket")
    }

    /// Gives the parent the master of the program's terminal.
    pub(super) fn send_terminal(&self, master: &OwnedFd) -> Result<(), Errno> {
        descriptors::send(self, &encode(&Message::Terminal), master)
    }

    /// Tells the parent why there is no program, and ends this process.
    pub(super) fn fail(&self, failure: StartFailure) -> ! {
        self.tell(&Message::Failed(failure));
        syscall::exit(1)
    }

    fn tell(&self, message: &Message) {
        // A parent that is gone cannot be told anything.
        let _ = nix::unistd::write(self, &encode(message));
    }
}

impl AsFd for Link {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

fn encode(message: &Message) -> Vec<u8> {
    serde_json::to_vec(message).expect("a message has only numbers and texts")
}
