//! A data plane without a kernel: it keeps the books as the real one does and can be told to fail.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

use async_trait::async_trait;
use parking_lot::Mutex;
use pontoon_types::name::PodUid;

use crate::dataplane::{
    Attached, Dataplane, DataplaneError, Description, PodAttachment, ServiceDelta, ServiceKey,
    ServiceRule, check_limits,
};
use crate::hollow::HollowDataplane;
use ipnet::Ipv4Net;

/// A [`Dataplane`] that only remembers. Pods share the host's network (`netns_path` is `None`).
#[derive(Debug)]
pub struct FakeDataplane {
    state: Mutex<State>,
    addresses: HollowDataplane,
}

#[derive(Debug, Default)]
struct State {
    services: BTreeMap<ServiceKey, ServiceRule>,
    failures: VecDeque<DataplaneError>,
}

impl FakeDataplane {
    /// A fake whose pods get addresses of `pods`; the node takes the first, and DNS is said to be
    /// at `dns_address`.
    #[must_use]
    pub fn new(pods: Ipv4Net, dns_address: Ipv4Addr) -> Self {
        Self {
            state: Mutex::default(),
            addresses: HollowDataplane::new(pods, dns_address),
        }
    }

    /// Makes the next attach, detach or change of services fail with `error`. Several calls queue
    /// up.
    pub fn fail_next(&self, error: DataplaneError) {
        self.state.lock().failures.push_back(error);
    }

    /// The services whose rules are in force.
    #[must_use]
    pub fn services(&self) -> Vec<ServiceRule> {
        self.state.lock().services.values().cloned().collect()
    }
}

impl State {
    fn take_failure(&mut self) -> Result<(), DataplaneError> {
        self.failures.pop_front().map_or(Ok(()), Err)
    }
}

#[async_trait]
impl Dataplane for FakeDataplane {
    async fn attach(&self, pod: &PodAttachment) -> Result<Attached, DataplaneError> {
        pod.check_limits()?;
        self.state.lock().take_failure()?;
        self.addresses.attach(pod).await
    }

    async fn detach(&self, uid: &PodUid) -> Result<(), DataplaneError> {
        self.state.lock().take_failure()?;
        self.addresses.detach(uid).await
    }

    fn attached(&self) -> Vec<Attached> {
        self.addresses.attached()
    }

    async fn apply_services(&self, delta: ServiceDelta) -> Result<(), DataplaneError> {
        check_limits(&delta.upsert)?;
        let mut state = self.state.lock();
        state.take_failure()?;
        for key in &delta.remove {
            state.services.remove(key);
        }
        state.services.extend(
            delta
                .upsert
                .into_iter()
                .map(|rule| (rule.key.clone(), rule)),
        );
        Ok(())
    }

    async fn replace_services(&self, services: Vec<ServiceRule>) -> Result<(), DataplaneError> {
        check_limits(&services)?;
        let mut state = self.state.lock();
        state.take_failure()?;
        state.services = services
            .into_iter()
            .map(|rule| (rule.key.clone(), rule))
            .collect();
        Ok(())
    }

    fn node_address(&self) -> IpAddr {
        self.addresses.node_address()
    }

    fn dns_address(&self) -> IpAddr {
        self.addresses.dns_address()
    }

    fn describe(&self) -> Description {
        Description {
            kind: "fake",
            gives: vec!["Addresses are given out and services are remembered.".to_owned()],
            lacks: vec!["No packet ever travels: this data plane exists for tests.".to_owned()],
        }
    }

    async fn teardown(&self) -> Result<(), DataplaneError> {
        self.state.lock().services.clear();
        self.addresses.teardown().await
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::conformance::{Addresses, conforms, pod};

    #[tokio::test]
    async fn it_conforms() {
        let plane = FakeDataplane::new(
            "10.244.0.0/24".parse().unwrap(),
            "10.96.0.10".parse().unwrap(),
        );
        conforms(&plane, Addresses::Own).await;
    }

    #[tokio::test]
    async fn attaching_twice_gives_one_address_and_a_planned_failure_changes_nothing() {
        let plane = FakeDataplane::new(
            "10.244.0.0/24".parse().unwrap(),
            "10.96.0.10".parse().unwrap(),
        );
        let first = plane.attach(&pod("a")).await.unwrap();
        assert_eq!(plane.attach(&pod("a")).await.unwrap(), first);
        plane.fail_next(DataplaneError::Kernel {
            operation: "test".to_owned(),
            detail: "planned".to_owned(),
        });
        assert!(plane.attach(&pod("b")).await.is_err());
        assert_eq!(plane.attached(), vec![first]);
        plane.detach(&PodUid::new("a")).await.unwrap();
        plane.detach(&PodUid::new("a")).await.unwrap();
        assert!(plane.attached().is_empty());
    }
}
