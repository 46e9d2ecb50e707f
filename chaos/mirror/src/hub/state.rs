//! All that the host knows of a run.

use crate::checker::{Checker, Violation};
use crate::leader::Leader;
use crate::limits::NODES;
use crate::messages::{Action, ActionResult, Assignment, Greeting, Request, Response, Role, send};
use crate::options::Options;
use crate::records::Write;
use crate::setup::{NAMES, index_of};
use anyhow::Result;
use pontoon_mirror::internal::Status;
use pontoon_replication::internal::{Activity, Config, Phase};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

pub struct State {
    pub leader: Leader,
    pub checker: Checker,
    pub nodes: [NodeState; NODES],
    /// The first one.
    pub violation: Option<Violation>,
    pub io_errors: usize,
    /// When each scrub ended.
    pub scrubs: BTreeSet<i64>,
    pub wants_flood: bool,
    /// The writer gets no requests.
    pub is_idle: bool,
    /// The longest time between two acknowledgements, since a fault has reset it.
    pub outage: Duration,
    pub started: Instant,
    last_acknowledged: Instant,
    is_clock_frozen: bool,
    connections: BTreeMap<usize, Connection>,
    events: File,
}

#[derive(Default)]
pub struct NodeState {
    pub boot: u64,
    /// The campaign sees it even when the leader does not.
    pub status: Option<Status>,
    pub is_cut_from_leader: bool,
    pub result: Option<ActionResult>,
}

struct Connection {
    greeting: Greeting,
    stream: TcpStream,
    /// What an agent got last.
    assignment: Option<Assignment>,
    /// Whether a writer has sent its inventory. Its writes could hide a loss before that.
    is_checked: bool,
    is_writing: bool,
}

impl State {
    pub fn new(options: &Options) -> Result<Self> {
        Ok(Self {
            leader: Leader::new(options.copies, options.volume_bytes()),
            checker: Checker::default(),
            nodes: Default::default(),
            violation: None,
            io_errors: 0,
            scrubs: BTreeSet::new(),
            wants_flood: false,
            is_idle: false,
            outage: Duration::ZERO,
            started: Instant::now(),
            last_acknowledged: Instant::now(),
            is_clock_frozen: options.is_clock_frozen(),
            connections: BTreeMap::new(),
            events: File::create(options.out.join("events.log"))?,
        })
    }

    pub const fn config(&self) -> &Config {
        &self.leader.record.config
    }

    pub fn primary(&self) -> usize {
        index_of(&self.config().primary)
    }

    pub fn replicas(&self) -> Vec<usize> {
        self.leader.replicas.iter().map(|it| index_of(it)).collect()
    }

    pub fn is_current(&self, node: usize) -> bool {
        self.config().current.contains(NAMES[node])
    }

    pub fn status(&self, node: usize) -> Option<&Status> {
        self.nodes[node].status.as_ref()
    }

    pub fn resynced_bytes(&self) -> u64 {
        self.status(self.primary())
            .map_or(0, |it| it.resynced_bytes)
    }

    /// Whether all replicas are current and connected, in a term that has written.
    pub fn is_healthy(&self) -> bool {
        let config = self.config();
        let is_settled = |node| {
            self.status(node).is_some_and(|Status { report, .. }| {
                matches!(
                    report.activity,
                    Activity::Primary(None) | Activity::Connected
                ) && report.config() == Some(config)
                    && report.fault.is_none()
            })
        };
        self.leader.record.is_verified
            && config.phase == Phase::Serving
            && config.current == self.leader.replicas
            && config.term.0 == self.checker.newest_term()
            && self.replicas().into_iter().all(is_settled)
    }

    pub fn log(&self, event: &str) {
        let line = format!("{:9.3} {event}\n", self.started.elapsed().as_secs_f64());
        // The verdict does not depend on the log.
        let _ = (&self.events).write_all(line.as_bytes());
    }

    /// Tells whether the node has booted and got the action.
    pub fn request(&self, node: usize, action: &Action) -> bool {
        let mut all = self.connections.values();
        let init =
            all.find(|it| it.greeting.node == node && matches!(it.greeting.role, Role::Init));
        init.inspect(|it| send(&it.stream, action)).is_some()
    }

    /// Forgets a node that has lost power. Acknowledgements that have arrived still count.
    pub fn power_off(&mut self, node: usize) {
        self.log(&format!("{} loses power", NAMES[node]));
        self.nodes[node].boot += 1;
        self.nodes[node].status = None;
        for (_, lost) in self
            .connections
            .extract_if(.., |_, it| it.greeting.node == node)
        {
            let _ = lost.stream.shutdown(Shutdown::Both);
        }
    }

    pub(super) fn connect(&mut self, id: usize, greeting: Greeting, stream: TcpStream) {
        if greeting.boot != self.nodes[greeting.node].boot {
            return;
        }
        self.log(&format!(
            "{} starts {:?}",
            NAMES[greeting.node], greeting.role
        ));
        let connection = Connection {
            greeting,
            stream,
            assignment: None,
            is_checked: false,
            is_writing: false,
        };
        let is_writer = connection.term().is_some();
        self.connections.insert(id, connection);
        if is_writer && !self.is_clock_frozen {
            let writers = self.connections.values().filter(|it| it.term().is_some());
            let newest = writers.clone().filter_map(Connection::term).max();
            for older in writers.filter(|it| it.term() < newest) {
                send(&older.stream, &Request::Probe);
            }
        }
    }

    pub(super) fn disconnect(&mut self, id: usize) {
        if let Some(Connection { greeting, .. }) = self.connections.remove(&id) {
            self.log(&format!(
                "{} ends {:?}",
                NAMES[greeting.node], greeting.role
            ));
            if matches!(greeting.role, Role::Agent) {
                self.nodes[greeting.node].status = None;
            }
        }
    }

    pub(super) fn take_status(&mut self, id: usize, status: Option<Status>) {
        let Some(node) = self.connections.get(&id).map(|it| it.greeting.node) else {
            return;
        };
        let mut shown = json!(status);
        if let Some(config) = shown.pointer_mut("/report/state/config") {
            *config = config["epoch"].take();
        }
        self.log(&format!("{} status {shown}", NAMES[node]));
        if let Some(scrub) = status.as_ref().and_then(|it| it.progress.scrub) {
            self.scrubs.insert(scrub.ended);
            if let bytes @ 1.. = scrub.mismatched_bytes {
                self.judge(Err(Violation::ScrubMismatch { bytes }));
            }
        }
        self.nodes[node].status = status;
    }

    pub(super) fn take_response(&mut self, id: usize, term: u64, response: Response) {
        if let Some(writer) = self.connections.get_mut(&id) {
            writer.is_checked |= matches!(response, Response::Inventory(_));
            writer.is_writing &= matches!(response, Response::Alive);
        }
        let verdict = match response {
            Response::Inventory(inventory) => self.checker.take_inventory(term, inventory),
            Response::Alive => self.checker.note_survivor(term),
            Response::Acknowledged(number) => {
                self.log(&format!("term {term} acknowledges {number}"));
                self.outage = self.outage.max(self.last_acknowledged.elapsed());
                self.last_acknowledged = Instant::now();
                self.checker.acknowledge(term, Write(number))
            }
            Response::Flooded => {
                self.wants_flood = false;
                Ok(())
            }
            Response::Failed(error) => {
                self.log(&format!("term {term} fails: {error}"));
                self.io_errors += 1;
                Ok(())
            }
        };
        self.judge(verdict);
    }

    /// Writers of older terms get writes too, for as long as they live.
    pub(super) fn issue_writes(&mut self) {
        for writer in self.connections.values_mut() {
            if writer.is_checked && !writer.is_writing && !self.is_idle {
                writer.is_writing = true;
                let request = match self.checker.issue() {
                    write if self.wants_flood => Request::Flood(write.0),
                    write => Request::Write(write),
                };
                send(&writer.stream, &request);
            }
        }
    }

    pub(super) fn lead(&mut self) {
        for (name, node) in NAMES.iter().zip(&self.nodes) {
            if let Some(status) = node.status.as_ref().filter(|_| !node.is_cut_from_leader) {
                self.leader.record.take(name, status.report.clone());
            }
        }
        let waited = self.leader.wait.clone();
        while self.leader.step() {
            self.log(&format!("config {}", json!(self.config())));
        }
        if self.leader.wait.is_some() && self.leader.wait != waited {
            self.log(&format!("the leader waits for {}", json!(self.leader.wait)));
        }
        let assignment = Assignment {
            config: self.config().clone(),
            bytes: self.leader.bytes,
        };
        for agent in self.connections.values_mut() {
            let Greeting { node, role, .. } = agent.greeting;
            if matches!(role, Role::Agent)
                && !self.nodes[node].is_cut_from_leader
                && assignment.config.replicas.contains(NAMES[node])
                && agent.assignment.as_ref() != Some(&assignment)
            {
                send(&agent.stream, &assignment);
                agent.assignment = Some(assignment.clone());
            }
        }
    }

    fn judge(&mut self, verdict: Result<(), Violation>) {
        if let Err(violation) = verdict {
            self.log(&violation.to_string());
            self.violation.get_or_insert(violation);
        }
    }
}

impl Connection {
    const fn term(&self) -> Option<u64> {
        match self.greeting.role {
            Role::Writer { term } => Some(term),
            Role::Init | Role::Agent => None,
        }
    }
}
