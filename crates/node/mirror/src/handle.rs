//! The agent's end of a mirror process.

use crate::control::{Command, Orders, Status};
use crate::state_file::{self, StateFile};
use pontoon_detached::{Channel, Home, Sockets};
use pontoon_replication::internal::ReplicaState;
use std::io;
use std::net::TcpStream;
use std::path::Path;

/// With this first argument, the program must call [`crate::internal::run`] before it has threads.
pub const SUBCOMMAND: &str = "__mirror";

/// The replica in a directory that has the file `image`. Its methods block. Dropping it leaves the
/// process running. A directory must have one handle at a time.
pub struct Mirror {
    home: Home,
    /// With the orders that the process has.
    connection: Option<(Channel, Orders)>,
}

impl Mirror {
    /// Makes an image a replica, durably. From then on only its process may use it, and others may
    /// only make it larger. `state` is `SOURCE` or `EMPTY`.
    ///
    /// # Errors
    /// It is a replica already, or the disk fails.
    pub fn create(directory: &Path, state: &ReplicaState) -> io::Result<()> {
        state_file::create(directory, state)
    }

    /// Whether the image in a directory is a replica.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn exists(directory: &Path) -> io::Result<bool> {
        directory.join(state_file::NAME).try_exists()
    }

    /// What the replica in a directory has synced. It needs no process.
    ///
    /// # Errors
    /// The file is missing or damaged.
    pub fn stored(directory: &Path) -> io::Result<ReplicaState> {
        Ok(StateFile::read(directory)?.state)
    }

    /// Starts nothing yet.
    #[must_use]
    pub fn new(directory: &Path) -> Self {
        Self {
            home: Home::new(directory.to_owned(), SUBCOMMAND),
            connection: None,
        }
    }

    /// Finds or starts the process, and gives it the orders if they have changed. The answer does
    /// not wait for them to take effect, so call it several times a second.
    ///
    /// # Errors
    /// The process cannot start, or does not answer. The next call tries again.
    pub fn sync(&mut self, orders: &Orders) -> io::Result<Status> {
        let order = || Command::Order(Box::new(orders.clone()));
        let (mut channel, command, is_new) = match self.connection.take() {
            Some((channel, given)) if given == *orders => (channel, Command::Status, false),
            Some((channel, _)) => (channel, order(), false),
            None => match self.home.find()? {
                Some(channel) => (channel, order(), false),
                None => (self.home.start()?, order(), true),
            },
        };
        let (status, _): (Result<Status, String>, _) = channel.ask(&command)?;
        let status = status.map_err(io::Error::other)?;
        if is_new {
            self.home.promote()?;
        }
        self.connection = Some((channel, orders.clone()));
        Ok(status)
    }

    /// Gives the process a connection whose preamble has named this volume.
    ///
    /// # Errors
    /// The last [`Mirror::sync`] has failed, or the process does not answer.
    pub fn hand_over(&mut self, stream: TcpStream) -> io::Result<()> {
        let (mut channel, orders) = self.connection.take().ok_or(io::ErrorKind::NotConnected)?;
        channel.send(&Command::Connection, &Sockets::from([(0, stream.into())]))?;
        channel.receive::<serde::de::IgnoredAny>()?;
        self.connection = Some((channel, orders));
        Ok(())
    }

    /// Ends the process, as SIGTERM does, and waits for that. A primary hands over cleanly if the
    /// volume is unmounted. Otherwise it kills the volume's users.
    ///
    /// # Errors
    /// It does not end in time.
    pub fn stop(&mut self) -> io::Result<()> {
        self.home.stop(self.connection.take().map(|it| it.0))
    }
}
