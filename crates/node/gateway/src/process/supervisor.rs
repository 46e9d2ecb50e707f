//! The agent's end: it starts, finds, replaces and ends the gateway's process.

use super::control::{Order, Report, Start};
use crate::Settings;
use crate::gateway::Change;
use crate::metrics::{self, Tally};
use crate::ports::{Sockets, address_of, stop_listening, unbound};
use crate::traffic::TrafficSamples;
use crate::udp::is_udp;
use pontoon_detached::{Channel, Home};
use pontoon_routes::sleep;
use pontoon_telemetry::internal::{TraceSettings, trace_settings};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;

/// Controls the gateway of one directory. Its methods block. Dropping it leaves the gateway running.
#[derive(Debug)]
pub struct Supervisor {
    home: Home,
    settings: Settings,
    /// Sockets of the network namespace that this process has left.
    outside: Sockets,
    channel: Option<Channel>,
    unopened: BTreeMap<String, u16>,
    requests: Vec<(pontoon_routes::Target, u64)>,
    traffic: TrafficSamples,
    sleepers: BTreeMap<String, sleep::Order>,
}

impl Supervisor {
    /// Starts nothing yet. With `subcommand`, this program must call [`super::process_main`].
    #[must_use]
    pub fn new(directory: PathBuf, subcommand: &'static str, settings: Settings) -> Self {
        Self {
            home: Home::new(directory, subcommand),
            settings,
            outside: Sockets::new(),
            channel: None,
            unopened: BTreeMap::new(),
            requests: Vec::new(),
            traffic: Vec::new(),
            sleepers: BTreeMap::new(),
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
        matches!(self.home.find(), Ok(Some(_)))
    }

    /// As [`crate::Gateway::apply`]. The first change, and the first after an error, must be whole.
    /// It starts a gateway, or replaces one of another program or with other settings.
    ///
    /// # Errors
    /// The gateway does not start or does not answer.
    pub(crate) fn update(&mut self, change: Change) -> io::Result<Vec<String>> {
        if self.channel.is_some() || !change.all {
            return self.ask(&Order::Apply(change));
        }
        metrics::describe();
        let identity = Home::identity(&(&self.settings, traces()))?;
        let mut before = self.home.find()?;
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
        self.home.promote()?;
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

    /// The TCP port that a problem of the last check is about.
    #[doc(hidden)]
    #[must_use]
    pub fn port_of(&self, problem: &str) -> Option<u16> {
        self.unopened.get(problem).copied()
    }

    /// Keeps the orders for Deployments that may sleep. A gateway gets them when it starts, and with
    /// [`Supervisor::sleep_reports`].
    pub fn set_sleepers(&mut self, orders: BTreeMap<String, sleep::Order>) {
        self.sleepers = orders;
    }

    /// Puts those orders in force, and returns what the servers must be told.
    ///
    /// # Errors
    /// The gateway does not answer.
    pub fn sleep_reports(&mut self) -> io::Result<Vec<(String, sleep::Report)>> {
        let order = Order::Sleep(self.sleepers.clone());
        self.exchange(&order).map(|(reports, _)| reports)
    }

    /// A socket that does not block, and gets a datagram when a request waits for a sleeping Deployment.
    ///
    /// # Errors
    /// The gateway does not answer.
    pub fn bell(&mut self) -> io::Result<UnixDatagram> {
        let ((), mut sockets) = self.exchange::<()>(&Order::Bell)?;
        let (_, socket) = sockets.pop_first().ok_or(ErrorKind::InvalidData)?;
        Ok(OwnedFd::from(socket).into())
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
        let removed = self.home.dismiss();
        if self.channel.take().is_some() {
            Tally::default().record();
        }
        removed
    }

    /// The requests to each port of a Service between the last two checks.
    pub fn take_requests(&mut self) -> Vec<(pontoon_routes::Target, u64)> {
        std::mem::take(&mut self.requests)
    }

    /// What became of the requests of each route between the last two checks.
    #[doc(hidden)]
    pub fn take_traffic(&mut self) -> TrafficSamples {
        std::mem::take(&mut self.traffic)
    }

    /// Ends the gateway with its connections, and waits for that.
    ///
    /// # Errors
    /// Its files cannot be removed, or it does not end.
    pub fn stop(&mut self) -> io::Result<()> {
        self.home.stop(self.channel.take())
    }

    fn exchange<T: DeserializeOwned>(&mut self, order: &Order) -> io::Result<(T, Sockets)> {
        let mut channel = self.channel.take().ok_or(ErrorKind::NotConnected)?;
        let answer = channel.ask(order)?;
        self.channel = Some(channel);
        Ok(answer)
    }

    fn ask(&mut self, order: &Order) -> io::Result<Vec<String>> {
        let (report, _) = self.exchange::<Report>(order)?;
        self.unopened = report.ports;
        if let Some(mut tally) = report.tally {
            self.requests = std::mem::take(&mut tally.requests);
            self.traffic = std::mem::take(&mut tally.traffic);
            tally.record();
        }
        Ok(report.problems)
    }

    fn start(&self, identity: String, mut sockets: Sockets) -> io::Result<Channel> {
        sockets.retain(|port, socket| {
            is_udp(socket)
                || address_of(socket).is_some_and(|bound| match self.settings.ports.get(port) {
                    Some(moved) => bound == *moved,
                    None => bound.port() == *port && bound.ip().is_unspecified(),
                })
        });
        for (port, socket) in &self.outside {
            sockets.entry(*port).or_insert(socket.try_clone()?);
        }
        let mut channel = self.home.start()?;
        channel.send(
            &Start {
                identity,
                settings: self.settings.clone(),
                sleepers: self.sleepers.clone(),
                traces: traces(),
            },
            &sockets,
        )?;
        Ok(channel)
    }
}

/// The gateway exports spans as its agent does.
fn traces() -> Option<TraceSettings> {
    trace_settings().map(|own| own.for_child("gateway"))
}

/// As [`Supervisor::apply`], with the current form of the table.
pub fn apply(to: &mut Supervisor, change: Change) -> io::Result<Vec<String>> {
    to.update(change)
}
