//! The agent's end: it starts, finds, replaces and ends the gateway's process.

use super::control::{Channel, Order, Report, Start};
use super::{CONTROL, NEXT, RUN};
use crate::limits::CONTROL_TIMEOUT;
use crate::metrics::{self, Tally};
use crate::ports::{Sockets, address_of, stop_listening, unbound};
use crate::{Change, Settings};
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// This program, even if its file was replaced.
const PROGRAM: &str = "/proc/self/exe";

/// Controls the gateway of one directory. Its methods block. Dropping it leaves the gateway running.
#[derive(Debug)]
pub struct Supervisor {
    directory: PathBuf,
    subcommand: &'static str,
    settings: Settings,
    /// Sockets of the network namespace that this process has left.
    outside: Sockets,
    channel: Option<Channel>,
}

impl Supervisor {
    /// Starts nothing yet. With `subcommand`, this program must call [`super::process_main`].
    #[must_use]
    pub fn new(directory: PathBuf, subcommand: &'static str, settings: Settings) -> Self {
        Self {
            directory,
            subcommand,
            settings,
            outside: Sockets::new(),
            channel: None,
        }
    }

    /// Keeps the moved ports in the present network namespace, when this process enters another.
    /// It takes no port yet.
    ///
    /// # Errors
    /// A socket cannot be made.
    pub fn pin_ports(&mut self) -> io::Result<()> {
        for (port, address) in &self.settings.ports {
            self.outside.insert(*port, unbound(Some(*address))?);
        }
        Ok(())
    }

    /// Whether a gateway runs.
    #[must_use]
    pub fn finds_gateway(&self) -> bool {
        self.connect(CONTROL).is_ok()
    }

    /// As [`crate::Gateway::apply`]. The first change, and the first after an error, must be whole.
    /// It starts a gateway, or replaces one of another program or with other settings.
    ///
    /// # Errors
    /// The gateway does not start or does not answer.
    pub fn apply(&mut self, change: Change) -> io::Result<Vec<String>> {
        if self.channel.is_some() || !change.all {
            return self.ask(&Order::Apply(change));
        }
        metrics::describe();
        let identity = self.identity()?;
        let mut before = self.find()?;
        let mut sockets = Sockets::new();
        if let Some(channel) = &mut before {
            let found: String;
            (found, sockets) = channel.ask(&Order::Identify)?;
            if found == identity {
                self.channel = before;
                return self.ask(&Order::Apply(change));
            }
        }
        let mut channel = self.start(identity, sockets)?;
        let (report, _): (Report, _) = channel.ask(&Order::Apply(change))?;
        fs::rename(self.directory.join(NEXT), self.directory.join(CONTROL))?;
        self.channel = Some(channel);
        // The predecessor finds out now that it is replaced.
        drop(before);
        Ok(report.problems)
    }

    /// Records the gateway's metrics in this process, has it try its ports again, and returns its
    /// problems.
    ///
    /// # Errors
    /// The gateway does not answer.
    pub fn check(&mut self) -> io::Result<Vec<String>> {
        self.ask(&Order::Check)
    }

    /// Closes all ports. The gateway ends after its last connection.
    ///
    /// # Errors
    /// Its socket cannot be removed.
    pub fn retire(&mut self) -> io::Result<()> {
        // A gateway that is not connected closes its ports when it misses its socket.
        let _ = self.ask(&Order::Apply(Change {
            all: true,
            ..Change::default()
        }));
        // A gateway that was killed has left them listening.
        self.outside.values().for_each(stop_listening);
        let removed = unless_missing(fs::remove_file(self.directory.join(CONTROL)));
        if self.channel.take().is_some() {
            Tally::default().record();
        }
        removed
    }

    /// Ends the gateway with its connections, and waits for that.
    ///
    /// # Errors
    /// Its files cannot be removed, or it does not end.
    pub fn stop(&mut self) -> io::Result<()> {
        let channel = self.channel.take().or_else(|| self.connect(CONTROL).ok());
        unless_missing(fs::remove_dir_all(self.directory.join(RUN)))?;
        if let Some(Channel(mut stream)) = channel {
            stream.shutdown(Shutdown::Write)?;
            io::copy(&mut stream, &mut io::sink())?;
        }
        Ok(())
    }

    fn ask(&mut self, order: &Order) -> io::Result<Vec<String>> {
        let mut channel = self.channel.take().ok_or(ErrorKind::NotConnected)?;
        let (report, _): (Report, _) = channel.ask(order)?;
        self.channel = Some(channel);
        if let Some(tally) = report.tally {
            tally.record();
        }
        Ok(report.problems)
    }

    /// All that a running gateway cannot change.
    fn identity(&self) -> io::Result<String> {
        let program = fs::metadata(PROGRAM)?;
        let network = fs::metadata("/proc/self/ns/net")?.ino();
        let file = (program.dev(), program.ino());
        Ok(serde_json::to_string(&(file, network, &self.settings))?)
    }

    fn find(&self) -> io::Result<Option<Channel>> {
        match self.connect(CONTROL) {
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::ConnectionRefused
                ) =>
            {
                Ok(None)
            }
            found => found.map(Some),
        }
    }

    fn connect(&self, name: &str) -> io::Result<Channel> {
        let stream = self.at(name, UnixStream::connect)?;
        stream.set_read_timeout(Some(CONTROL_TIMEOUT))?;
        stream.set_write_timeout(Some(CONTROL_TIMEOUT))?;
        Ok(Channel(stream))
    }

    /// The path of a socket has at most 107 bytes, and the directory's may be longer.
    fn at<T>(&self, name: &str, open: fn(String) -> io::Result<T>) -> io::Result<T> {
        let directory = File::open(&self.directory)?;
        open(format!("/proc/self/fd/{}/{name}", directory.as_raw_fd()))
    }

    fn start(&self, identity: String, mut sockets: Sockets) -> io::Result<Channel> {
        sockets.retain(|port, socket| {
            address_of(socket).is_some_and(|bound| match self.settings.ports.get(port) {
                Some(moved) => bound == *moved,
                None => bound.port() == *port && bound.ip().is_unspecified(),
            })
        });
        for (port, socket) in &self.outside {
            sockets.entry(*port).or_insert(socket.try_clone()?);
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.directory.join(RUN))?;
        unless_missing(fs::remove_file(self.directory.join(NEXT)))?;
        let listener = self.at(NEXT, UnixListener::bind)?;
        let mut channel = self.connect(NEXT)?;
        let errors = File::options()
            .create(true)
            .append(true)
            .open(self.directory.join("error.log"))?;
        let mut child = Command::new(PROGRAM)
            .arg0("pontoon")
            .arg(self.subcommand)
            // For people who read the list of processes.
            .arg(&self.directory)
            .current_dir(&self.directory)
            // The agent's environment can hold a join token.
            .env_clear()
            .envs(
                std::env::vars_os()
                    .filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"PONTOON_")),
            )
            .stdin(OwnedFd::from(listener))
            .stdout(Stdio::null())
            .stderr(errors)
            .spawn()?;
        std::thread::Builder::new().spawn(move || child.wait())?;
        channel.send(
            &Start {
                identity,
                settings: self.settings.clone(),
            },
            &sockets,
        )?;
        Ok(channel)
    }
}

fn unless_missing(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
