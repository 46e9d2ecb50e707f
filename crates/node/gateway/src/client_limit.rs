//! What one client address may send to an Ingress. Rates use the generic cell rate algorithm.

use crate::exchange::Exchange;
use crate::limits::RATES_COUNT;
use crate::refusal::Refusal;
use crate::settings::{contains, ranges};
use crate::usage::Usage;
use ipnet::IpNet;
use pontoon_routes::steps;
use std::collections::hash_map::Entry;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) struct ClientLimit {
    at_once: u32,
    interval: Option<Duration>,
    refusal: Refusal,
    exempt: Vec<IpNet>,
}

/// A request counts until this is dropped.
pub(crate) struct Slot(Arc<Usage>, IpAddr);

impl ClientLimit {
    pub(crate) fn new(given: &steps::Limit) -> Result<Self, String> {
        Ok(Self {
            at_once: given.at_once,
            interval: given.interval_micros.map(Duration::from_micros),
            refusal: Refusal(
                crate::filter::status(given.status)?,
                "this client sends too many requests",
            ),
            exempt: ranges(&given.exempt)?,
        })
    }

    pub(crate) fn admit(&self, usage: &Arc<Usage>, exchange: &mut Exchange) -> Result<(), Refusal> {
        let client = exchange.source;
        match self.interval {
            _ if contains(&self.exempt, client) => Ok(()),
            Some(interval) => self.spend(usage, client, interval, Instant::now()),
            None => {
                let mut open = usage.open.lock();
                let count = open.entry(client).or_default();
                *count += 1;
                let is_admitted = *count <= self.at_once;
                drop(open);
                exchange.slot = Some(Slot(Arc::clone(usage), client));
                is_admitted.then_some(()).ok_or(self.refusal)
            }
        }
    }

    fn spend(
        &self,
        usage: &Usage,
        client: IpAddr,
        interval: Duration,
        now: Instant,
    ) -> Result<(), Refusal> {
        let mut rates = usage.rates.lock();
        if rates.len() >= RATES_COUNT {
            rates.retain(|_, rested| *rested > now);
            // Otherwise each request would pay for this search.
            if rates.len() > RATES_COUNT / 2 {
                rates.clear();
            }
        }
        let rested = rates.entry((client, interval)).or_insert(now);
        let debt = rested.duration_since(now).saturating_add(interval);
        let later = now
            .checked_add(debt)
            .filter(|_| debt <= interval.saturating_mul(self.at_once));
        *rested = later.ok_or(self.refusal)?;
        Ok(())
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = self.0.open.lock().entry(self.1) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_gets_its_burst_and_then_its_rate_in_bounded_memory() {
        let (usage, interval, start) = (Usage::default(), Duration::from_secs(1), Instant::now());
        let limit = ClientLimit {
            at_once: 3,
            interval: Some(interval),
            refusal: Refusal::FULL,
            exempt: Vec::new(),
        };
        let admitted = |client: u32, seconds| {
            let (client, now) = (
                IpAddr::from(client.to_be_bytes()),
                start + interval * seconds,
            );
            (0..5)
                .filter(|_| limit.spend(&usage, client, interval, now).is_ok())
                .count()
        };
        assert_eq!(
            [
                admitted(1, 0),
                admitted(2, 0),
                admitted(1, 1),
                admitted(1, 60)
            ],
            [3, 3, 1, 3]
        );
        (3..RATES_COUNT as u32 + 9).for_each(|client| assert!(admitted(client, 60) >= 3));
        assert!(usage.rates.lock().len() < RATES_COUNT);
    }
}
