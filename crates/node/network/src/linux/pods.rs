//! Gives a pod its address, its link and its host ports, and takes them away.

use super::names::Names;
use super::netlink::Netlink;
use super::plumbing::{self, Plan, failed};
use super::rules::{Fragment, Owner, Wanted};
use super::sysctls::Sysctl;
use super::turns::Turn;
use super::{Config, LEDGER, LinuxDataplane};
use crate::dataplane::{Attached, DataplaneError, PodAttachment};
use crate::ledger::{Lease, Ledger};
use crate::metrics;
use parking_lot::Mutex;
use pontoon_types::name::PodUid;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

impl LinuxDataplane {
    pub(super) async fn attach_pod(&self, pod: &PodAttachment) -> Result<Attached, DataplaneError> {
        pod.check_limits()?;
        let started = Instant::now();
        let uid = pod.uid.as_str();
        let turn = self.turns.of(uid).await;
        let (lease, fresh, pods) = {
            let mut ledger = self.ledger.lock();
            let fresh = ledger.get(uid).is_none();
            if let Some(detail) = self.outcome.lock().refusal().filter(|_| fresh) {
                let operation = "attach the pod".to_owned();
                return Err(DataplaneError::Kernel { operation, detail });
            }
            ledger.lease(uid, &pod.namespace, &pod.name, &pod.host_ports)?;
            (
                ledger.get(uid).cloned().expect("the lease was made above"),
                fresh,
                ledger.iter().count(),
            )
        };
        let (mut result, turn) = self.build(uid, self.plan_of(uid, lease.ip), turn).await;
        if result.is_ok()
            && let Some(wanted) = host_ports(&self.names, uid, &lease)
        {
            result = self.change_rules(Wanted::from([wanted])).await;
        }
        if let Err(error) = result {
            if let (true, Some(turn)) = (fresh, turn) {
                self.release(uid, turn).await?;
            }
            return Err(error);
        }
        self.follow_host_ports(&self.ledger.lock());
        metrics::attached(started.elapsed(), pods);
        Ok(attached_of(&self.names, uid, &lease))
    }

    pub(super) fn plan_of(&self, uid: &str, ip: Ipv4Addr) -> Plan {
        Plan {
            netns: self.names.netns(uid),
            given: None,
            link: self.names.link(uid),
            group: self.names.link_group(),
            ip,
            node_end: self.node_end(),
            mtu: self.mtu,
        }
    }

    /// Runs the plumbing in a thread of its own, which the new namespace keeps until it ends.
    pub(super) async fn build(
        &self,
        uid: &str,
        plan: Plan,
        turn: Turn,
    ) -> (Result<(), DataplaneError>, Option<Turn>) {
        let (answer, done) = tokio::sync::oneshot::channel();
        let no_arp = Sysctl::no_arp(&plan.link);
        let (node, built, uid) = (
            Arc::clone(&self.node),
            Arc::clone(&self.built),
            uid.to_owned(),
        );
        let started = std::thread::Builder::new()
            .name("pod-network".to_owned())
            .spawn(move || {
                let result = if plumbing::is_built(&plan) {
                    Ok(())
                } else {
                    plumbing::build(&plan, &node)
                };
                match result {
                    Ok(()) => built.lock().insert(uid),
                    Err(_) => built.lock().remove(&uid),
                };
                // A caller that stopped waiting finds the pod attached when it asks again.
                let _ = answer.send((result, turn));
            });
        if let Err(error) = started {
            return (Err(failed("start a thread", error)), None);
        }
        match done.await {
            Ok((result, turn)) => (result.and_then(|()| no_arp.raise().map(drop)), Some(turn)),
            Err(_) => {
                let ended = std::io::Error::other("the thread ended early");
                (Err(failed("plumb a pod", ended)), None)
            }
        }
    }

    /// Takes a pod's link and namespace away without holding up the runtime's threads or other
    /// pods.
    async fn demolish(
        &self,
        netns: PathBuf,
        link: String,
        turn: Turn,
    ) -> Result<Turn, DataplaneError> {
        let work = move || {
            // A socket of its own: the kernel answers only when no packet holds on to the link,
            // some 30 ms later.
            let node = Netlink::open().map_err(|error| failed("open the routing socket", error))?;
            plumbing::demolish(&netns, &link, &Mutex::new(node)).map(|()| turn)
        };
        tokio::task::spawn_blocking(work)
            .await
            .map_err(|error| DataplaneError::Kernel {
                operation: "take a pod's network away".to_owned(),
                detail: error.to_string(),
            })?
    }

    /// Detaches a pod, for a caller that has its turn.
    pub(super) async fn release(&self, uid: &str, turn: Turn) -> Result<(), DataplaneError> {
        let Some(lease) = self.ledger.lock().get(uid).cloned() else {
            return Ok(());
        };
        self.built.lock().remove(uid);
        self.shaped.lock().remove(&self.names.link(uid));
        if host_ports(&self.names, uid, &lease).is_some() {
            self.change_rules(Wanted::from([(Owner::Pod(uid.to_owned()), None)]))
                .await?;
        }
        let _turn = self
            .demolish(self.names.netns(uid), self.names.link(uid), turn)
            .await?;
        let mut ledger = self.ledger.lock();
        ledger.release(uid)?;
        self.follow_host_ports(&ledger);
        metrics::pods_count(ledger.iter().count());
        Ok(())
    }
}

pub(super) fn attached_of(names: &Names, uid: &str, lease: &Lease) -> Attached {
    Attached {
        uid: PodUid::new(uid),
        namespace: lease.namespace.clone(),
        name: lease.name.clone(),
        ip: IpAddr::V4(lease.ip),
        netns_path: Some(names.netns(uid)),
    }
}

/// The pods that an earlier process has attached. The kernel is not asked.
pub(crate) fn attached_earlier(config: &Config) -> Result<Vec<Attached>, DataplaneError> {
    let names = Names::new(&config.instance, &config.state_dir)?;
    let ledger = Ledger::open(config.state_dir.join(LEDGER), config.pods)?;
    let pods = ledger
        .iter()
        .map(|(uid, lease)| attached_of(&names, uid, lease));
    Ok(pods.collect())
}

pub(super) fn host_ports(
    names: &Names,
    uid: &str,
    lease: &Lease,
) -> Option<(Owner, Option<Fragment>)> {
    if lease.host_ports.is_empty() && lease.bound_ports.is_empty() {
        return None;
    }
    let fragment = Fragment::of_host_ports(lease.ip, &lease.host_ports).with_bound_ports(
        lease.ip,
        &names.link(uid),
        &lease.bound_ports,
    );
    Some((Owner::Pod(uid.to_owned()), Some(fragment)))
}
