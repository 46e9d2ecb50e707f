//! The kernel's settings that pods' traffic needs, apart from the switch for all forwarding.

use super::plumbing::{failed, write_sysctl};
use crate::dataplane::DataplaneError;
use std::io;

/// A setting below `/proc/sys`, and the least value that will do.
#[derive(Debug, Clone)]
pub(super) struct Sysctl {
    name: String,
    least: u32,
}

impl Sysctl {
    /// What lets a translated connection survive what a direct one does.
    pub(super) fn of_tracking() -> [Self; 2] {
        let setting = |name, least| Self {
            name: format!("net/netfilter/nf_conntrack_tcp_{name}"),
            least,
        };
        [
            // Otherwise a segment outside the window is not translated, and its receiver answers
            // with a reset (Kubernetes issue 74839).
            setting("be_liberal", 1),
            // A half-closed connection is forgotten after a minute by default. kube-proxy's hour.
            setting("timeout_close_wait", 3_600),
        ]
    }

    /// Packets that arrive at an interface are forwarded.
    pub(super) fn forwarding(link: &str) -> Self {
        Self::of_link(link, "forwarding", 1)
    }

    /// An interface takes packets whose answers leave by another (RFC 3704, loose mode).
    pub(super) fn loose_paths(link: &str) -> Self {
        Self::of_link(link, "rp_filter", 2)
    }

    /// An interface answers no ARP request, and learns nothing from one.
    pub(super) fn no_arp(link: &str) -> Self {
        Self::of_link(link, "arp_ignore", 8)
    }

    /// An interface carries loopback addresses.
    pub(super) fn localnet(link: &str) -> Self {
        Self::of_link(link, "route_localnet", 1)
    }

    fn of_link(link: &str, name: &str, least: u32) -> Self {
        let name = format!("net/ipv4/conf/{link}/{name}");
        Self { name, least }
    }

    /// Whether it is lower than needed. One that this kernel does not have is not.
    pub(super) fn is_low(&self) -> Result<bool, DataplaneError> {
        match std::fs::read_to_string(self.path()) {
            Ok(text) => Ok(text.trim().parse().is_ok_and(|it: u32| it < self.least)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(failed(&format!("read {}", self.path()), error)),
        }
    }

    /// Raises it if needed, and then returns a sentence about that.
    pub(super) fn raise(&self) -> Result<Option<String>, DataplaneError> {
        if !self.is_low()? {
            return Ok(None);
        }
        write_sysctl(&self.path(), &self.least.to_string())?;
        let (name, least) = (self.name.replace('/', "."), self.least);
        Ok(Some(format!(
            "The sysctl {name} was changed. It is {least} again."
        )))
    }

    fn path(&self) -> String {
        format!("/proc/sys/{}", self.name)
    }
}
