//! Services that mount Docker's socket. Many use it only for an optional feature, so they run.

use super::{Draft, Renderer, order::COMPLETED};
use crate::Entry;
use crate::node::Node;
use std::path::Path;

pub(super) fn is_docker_socket(source: &str) -> bool {
    source.ends_with("/docker.sock")
}

impl Renderer<'_> {
    /// `None` if the service's node is not known to be this machine.
    fn has_socket(&self, node: Option<&str>, source: &str) -> Option<bool> {
        let local = self.target.local_node.as_deref()?;
        let entry = self.machine.entry(Path::new(source)).ok()?;
        node.is_none_or(|it| it == local)
            .then_some(entry == Entry::Special)
    }

    /// Warns of a mount of Docker's socket. Returns whether the service runs without it.
    pub(super) fn omits_docker_socket(&mut self, draft: &Draft<'_>, mount: &Node) -> bool {
        let source = mount.word("source").unwrap_or_default();
        if !is_docker_socket(source) {
            return false;
        }
        let is_there = self.has_socket(draft.node(), source);
        let effect = match is_there {
            Some(true) => "Docker does not show or control the services of this project",
            Some(false) => "The node has none, so the service starts without it and may fail",
            None => {
                "It starts only if Docker runs on its node, and Docker does not show the services of this project"
            }
        };
        self.warn(mount, format!("{} needs Docker's socket {source}. {effect}. Remove this line if the service works without Docker, or else remove the service", draft.key));
        is_there == Some(false)
    }

    /// Whether `key` starts without `other`, which may never run for lack of Docker. Nobody skips a
    /// task, because it may prepare data.
    pub(super) fn skips_wait(&mut self, key: &str, other: &str, dependency: &Node) -> bool {
        let source = self.index.docker_sockets.get(other).copied();
        if source.is_none_or(|it| self.has_socket(None, it) == Some(true)) {
            return false;
        }
        let skips = dependency.word("condition") != Ok(COMPLETED);
        let verb = if skips {
            "does not wait"
        } else {
            "may wait forever"
        };
        self.warn(
            dependency,
            format!("{key} {verb} for {other}, which needs Docker's socket"),
        );
        skips
    }
}
