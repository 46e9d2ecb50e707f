//! The certificates that a server shows and hands out on its own machine, renewed before they
//! expire: connections go on, and those that begin later show the new one. A server signs them
//! itself.

mod dial;
mod kubeconfig;
mod local;

use crate::limits::{EARLIEST_CLOCK_SECONDS, ROTATION_PERIOD, WARN_PERIOD};
use crate::server_record::ServerRecord;
use jiff::Timestamp;
use metrics::{describe_gauge, gauge};
use parking_lot::Mutex;
use pontoon_api::NodeName;
use pontoon_consensus::TlsParts;
use pontoon_identity::authority::generations::{Generations, is_issued_by};
use pontoon_identity::{
    CertificateSummary, Credentials, Member, Presented, ServerNames, Validity, tls,
};
use pontoon_telemetry::Health;
use pontoon_world::World;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

pub(crate) use dial::dial_as_administrator;
pub(crate) use kubeconfig::AdministratorsFile;

/// When each certificate expires, as seconds since 1970, by `certificate`: what alerts compare with
/// the time.
const EXPIRY: &str = "pontoon_identity_expiry_timestamp_seconds";

/// Whose certificate it is.
#[derive(Debug, Clone)]
enum Subject {
    /// With the cluster's id, for the epoch.
    Server(ServerNames, String),
    Member(Member),
    Node(NodeName),
}

impl Subject {
    const fn as_str(&self) -> &'static str {
        match self {
            Self::Server(..) => "server",
            Self::Member(_) => "member",
            Self::Node(_) => "node",
        }
    }
}

/// What a server shows.
pub(crate) struct Certificates {
    pub(crate) generations: Arc<Generations>,
    world: World,
    shown: Mutex<Vec<(Subject, Arc<Presented>)>>,
    /// The machine's addresses that the API's certificate has beside its names.
    local: Mutex<BTreeSet<IpAddr>>,
}

impl Certificates {
    pub(crate) fn new(generations: Arc<Generations>, world: World) -> Arc<Self> {
        describe_gauge!(
            EXPIRY,
            "When a certificate of this server, or a CA, expires: seconds since 1970."
        );
        let certificates = Self {
            generations,
            world,
            shown: Mutex::default(),
            local: Mutex::default(),
        };
        for (name, validity) in certificates.authorities() {
            observe(name, validity);
        }
        Arc::new(certificates)
    }

    /// The API's side of TLS, under these names.
    pub(crate) fn of_server(
        &self,
        names: ServerNames,
        cluster: &str,
    ) -> anyhow::Result<tls::Server> {
        let presented = self.show(Subject::Server(names, cluster.to_owned()))?;
        Ok(tls::server(
            presented,
            self.generations.client_roots(),
            tls::ClientCertificate::Optional,
            tls::API_PROTOCOLS,
            &self.world,
        )?)
    }

    /// Both sides of TLS between servers.
    pub(crate) fn of_member(&self, place: &ServerRecord) -> anyhow::Result<TlsParts> {
        let presented = self.show(Subject::Member(place.identity()))?;
        Ok(TlsParts::new(
            &presented,
            self.generations.peer_roots(),
            &self.world,
        )?)
    }

    /// What a node of this machine presents to the API.
    pub(crate) fn of_node(&self, name: &str) -> anyhow::Result<Arc<rustls::ClientConfig>> {
        let presented = self.show(Subject::Node(NodeName::new(name)))?;
        Ok(tls::client(
            self.generations.client_roots(),
            Some(presented),
            tls::GRPC_PROTOCOLS,
            &self.world,
        )?)
    }

    fn show(&self, subject: Subject) -> anyhow::Result<Arc<Presented>> {
        let presented = Presented::new(&self.issue(&subject)?)?;
        observe(subject.as_str(), presented.validity());
        self.shown.lock().push((subject, presented.clone()));
        Ok(presented)
    }

    fn issue(&self, subject: &Subject) -> anyhow::Result<Credentials> {
        let (now, held) = (self.world.now(), self.generations.held());
        Ok(match subject {
            Subject::Server(names, cluster) => {
                let authority = &held.for_server().cluster;
                let add = |names: ServerNames, ip: &IpAddr| names.with(&ip.to_string());
                let names = self.local.lock().iter().fold(names.clone(), add);
                authority.server(&names.of_epoch(authority.epoch(cluster)?.as_ref()), now)?
            }
            Subject::Member(member) => held.for_peers().peers.member(member, now)?,
            Subject::Node(name) => held.for_clients().cluster.node(name, now)?,
        })
    }

    /// Whether most of its life is over, or another authority is to sign it.
    fn is_due(&self, subject: &Subject, presented: &Presented) -> bool {
        let held = self.generations.held();
        let authority = match subject {
            Subject::Server(..) => held.for_server().cluster.certificate(),
            Subject::Member(_) => held.for_peers().peers.certificate(),
            Subject::Node(_) => held.for_clients().cluster.certificate(),
        };
        presented.validity().needs_rotation(self.world.now())
            || !presented
                .summary()
                .is_some_and(|shown| is_issued_by(&shown, authority))
    }

    /// Renews what is due. Says whether that went well.
    pub(crate) fn renew(&self) -> bool {
        for (name, validity) in self.authorities() {
            observe(name, validity);
        }
        let mut is_well = true;
        // Held to the end, so that a certificate of the old authority never replaces a newer one.
        for (subject, presented) in self.shown.lock().iter() {
            if !self.is_due(subject, presented) {
                continue;
            }
            let renewed = self.issue(subject);
            match renewed.and_then(|credentials| Ok(presented.replace(&credentials)?)) {
                Ok(()) => {
                    observe(subject.as_str(), presented.validity());
                    tracing::info!(?subject, "a certificate of this server is renewed");
                }
                Err(error) => {
                    tracing::error!(?subject, %error, until = %presented.validity().not_after, "a certificate cannot be renewed");
                    is_well = false;
                }
            }
        }
        is_well
    }

    fn authorities(&self) -> impl Iterator<Item = (&'static str, Validity)> {
        let held = self.generations.held();
        let named = held.current().certificates().map(|(name, certificate)| {
            let name = match name {
                "peers" => "peer-authority",
                _ => "cluster-authority",
            };
            let summary = CertificateSummary::of(certificate).ok()?;
            Some((name, summary.validity))
        });
        named.into_iter().flatten()
    }

    /// What is to be told of the authorities: none is renewed by itself, and a server does not
    /// start with one that has expired.
    fn warning(&self, now: Timestamp) -> Option<String> {
        let due: Vec<String> = self
            .authorities()
            .filter(|(_, validity)| validity.needs_rotation(now))
            .map(|(name, validity)| format!("the {name} expires at {}", validity.not_after))
            .collect();
        (!due.is_empty()).then(|| due.join(", "))
    }

    /// Has `/readyz?verbose` tell of authorities of which less than a third is left. It fails for
    /// none: a server that is taken out of service serves nobody better.
    pub(crate) fn tell(self: &Arc<Self>, health: &Health) {
        let certificates = self.clone();
        health.add_note("authorities", move || {
            certificates.warning(certificates.world.now())
        });
    }

    /// Renews what is due, and warns of authorities, until `stop`.
    pub(crate) async fn keep(self: Arc<Self>, stop: CancellationToken) {
        let mut warned = None;
        loop {
            let now = self.world.clock().monotonic();
            if warned.is_none_or(|warned| now.saturating_sub(warned) >= WARN_PERIOD)
                && let Some(warning) = self.warning(self.world.now())
            {
                tracing::warn!(
                    warning,
                    "`pontoon cluster rotate authorities` makes new ones"
                );
                warned = Some(now);
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(ROTATION_PERIOD) => {}
            }
            self.renew();
        }
    }
}

/// A new cluster dates its CAs by this clock. Those of 1970 would expire as soon as it is set.
pub(crate) fn check_founding_clock(now: Timestamp) -> anyhow::Result<()> {
    anyhow::ensure!(
        now.as_second() >= EARLIEST_CLOCK_SECONDS,
        "this machine's clock says {now}, so a new cluster's CA would expire early: set the clock"
    );
    Ok(())
}

#[allow(
    clippy::cast_precision_loss,
    reason = "seconds since 1970 fit for millions of years"
)]
fn observe(certificate: &'static str, validity: Validity) {
    gauge!(EXPIRY, "certificate" => certificate).set(validity.not_after.as_second() as f64);
}

#[cfg(test)]
mod tests;
