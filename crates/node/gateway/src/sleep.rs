//! Carries out the orders for Deployments that may sleep (ADR 40).

use crate::hold::Gate;
use crate::rule::Services;
use pontoon_routes::Target;
use pontoon_routes::sleep::{Mode, Order, Report};
use std::collections::BTreeMap;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

/// By the key of their Deployment.
pub(crate) type Orders = BTreeMap<String, Order>;

/// Tells the agent that it should ask for reports now. On the control channel, only the agent asks.
pub(crate) struct Bell {
    own: UnixDatagram,
    /// Each agent gets a copy.
    pub(crate) heard: UnixDatagram,
}

impl Bell {
    pub(crate) fn new() -> io::Result<Self> {
        let (own, heard) = UnixDatagram::pair()?;
        own.set_nonblocking(true)?;
        heard.set_nonblocking(true)?;
        Ok(Self { own, heard })
    }

    pub(crate) fn ring(&self) {
        // A full queue says the same.
        let _ = self.own.send(&[0]);
    }
}

/// Opens and closes the gates of all services. Of two Deployments behind one service, either closes it.
pub(crate) fn obey(orders: &Orders, services: &Services) -> Vec<(String, Report)> {
    let (mut stays_open, mut reports) = (BTreeMap::<&Target, bool>::new(), Vec::new());
    for (key, order) in orders {
        let mut gates: Vec<&Gate> = Vec::new();
        for name in &order.services {
            let first = Target {
                namespace: order.namespace.clone(),
                service: name.clone(),
                port: String::new(),
            };
            let ports = services.range(first..);
            for (target, service) in
                ports.take_while(|(it, _)| it.namespace == order.namespace && it.service == *name)
            {
                *stays_open.entry(target).or_insert(true) &= order.mode == Mode::Open;
                service.gate.set_may_sleep(true);
                gates.push(&service.gate);
            }
        }
        reports.extend(close(order.mode, &gates).map(|report| (key.clone(), report)));
    }
    for (target, service) in services {
        let stays_open = stays_open.get(target).copied();
        service.gate.set_may_sleep(stays_open.is_some());
        if stays_open != Some(false) {
            service.gate.reopen();
        }
    }
    reports
}

/// Closes the gates of one Deployment as far as the mode asks for it.
fn close(mode: Mode, gates: &[&Gate]) -> Option<Report> {
    match mode {
        Mode::Asked {
            round,
            idle_seconds,
        } => {
            let needed = Duration::from_secs(idle_seconds.into());
            let used = gates.iter().filter_map(|it| it.close_if_idle(needed)).min();
            Some(used.map_or(
                Report::Idle(round),
                |ago| Report::Used(ago.as_secs() as u32),
            ))
        }
        Mode::Asleep | Mode::Waking => {
            let mut is_wanted = false;
            for gate in gates {
                is_wanted |= gate.close();
            }
            (is_wanted && mode == Mode::Asleep).then_some(Report::Used(0))
        }
        _ => None,
    }
}
