//! The one place where services are joined.

mod acme;
mod authorities;
mod backups;
mod liveness;
mod local_server;
mod maintenance;
mod manifests;
mod planner;
mod public_address;
mod quota;
#[cfg(test)]
mod rotation;
mod shared_address;
mod threads;

pub(crate) use local_server::ThisServer;
pub(crate) use shared_address::SharedAddress;

use crate::alerts::{AlertTask, Alerts};
use crate::certificates::{AdministratorsFile, Certificates};
use crate::config::{Config, ipv4_network};
use crate::joining::Addresses;
use crate::limits::{HAND_OVER, REMEMBER_PERIOD, TELL_PERIOD, WAIT_PAUSE};
use crate::restore::original;
use crate::sealing;
use crate::server_record::ServerRecord;
use anyhow::{Context as _, anyhow};
use authorities::OwnAuthorities;
use liveness::LeaderLiveness;
use planner::Forecaster;
use pontoon_apiserver::authorize::BuiltIn;
use pontoon_apiserver::gauges::Gauges;
use pontoon_apiserver::{ApiServer, Others, Parts, RegistrarError, VerbError, grpc};
use pontoon_consensus::{Consensus, Standing, TlsParts, Tuning};
use pontoon_controllers::autoscaler::Autoscaler;
use pontoon_controllers::catalog;
use pontoon_controllers::internal::judge_error_rates;
use pontoon_controllers::service_ranges::ServiceRanges;
use pontoon_identity::authority::generations::Generations;
use pontoon_identity::{ServerNames, tls};
use pontoon_leader::internal::Runner;
use pontoon_maintenance::internal::{Releases, Updaters, holds_formats};
use pontoon_objects::internal::trial::is_trial;
use pontoon_reconcile::Reconciler;
use pontoon_state::level::{self, LEVEL};
use pontoon_state::records::{Member, Record as _, Replacement, Wish};
use pontoon_state::replica::MemberStatus;
use pontoon_state::{Membership as _, Replica, View};
use pontoon_telemetry::health::{Health, Probe};
use pontoon_telemetry::internal::TraceSettings;
use pontoon_telemetry::{Metrics, log, trace};
use pontoon_world::World;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use threads::Threads;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::Channel;

/// This program's version.
const VERSION: &str = crate::VERSION;

/// Starts the threads that everything runs on.
pub(crate) fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    crate::huge_pages::allow(false);
    #[cfg(target_env = "gnu")]
    crate::c_heap::release_large_blocks();
    threads::builder().build().context("cannot start threads")
}

/// Makes the data directory and gives its absolute path.
pub(crate) fn make_data_dir(path: &Path) -> anyhow::Result<PathBuf> {
    use std::os::unix::fs::DirBuilderExt as _;
    let made = std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path);
    made.with_context(|| format!("data directory {} cannot be made", path.display()))?;
    path.canonicalize()
        .with_context(|| format!("data directory {} cannot be used", path.display()))
}

/// Binds an address, which `flag` chose.
pub(crate) fn bind(address: SocketAddr, flag: &str) -> anyhow::Result<TcpListener> {
    let listener = TcpListener::bind(address).map_err(|error| match error.kind() {
        std::io::ErrorKind::AddrInUse => {
            anyhow!("{address} is already in use: end what listens there, or choose another with {flag} (port 0 picks a free one)")
        }
        _ => anyhow!("{address} cannot be listened on: {error}"),
    })?;
    listener
        .set_nonblocking(true)
        .context("the listener cannot be prepared")?;
    Ok(listener)
}

/// What a process has once: its clock, logs, metrics and traces.
pub(crate) struct Process {
    pub(crate) world: World,
    pub(crate) metrics: Metrics,
    _telemetry: trace::Guard,
}

impl Process {
    /// Starts telemetry. To be called inside the runtime.
    pub(crate) fn start(config: &Config, service: &str) -> anyhow::Result<Self> {
        let logs = log::Config {
            format: config.log_format,
            filter: config.log_filter.clone(),
        };
        let environment =
            |name: &str| std::env::var_os(name).map(|it| it.to_string_lossy().into_owned());
        let read = TraceSettings::read(config.otlp_endpoint.as_deref(), &environment);
        let traces = read.as_ref().ok().cloned().flatten();
        let traces = traces.map(|it| it.with_service(service, VERSION, &config.node_name));
        let telemetry = pontoon_telemetry::internal::start(&logs, traces)
            .context("telemetry cannot be started")?;
        // The variables may be meant for another program, so they never keep a node from starting.
        if let Err(error) = read {
            tracing::warn!("tracing is off: {error}");
        }
        let metrics = Metrics::install();
        pontoon_agent::metrics::describe();
        pontoon_dns::metrics::describe();
        pontoon_network::metrics::describe();
        pontoon_reconcile::metrics::describe();
        crate::metrics::build();
        tokio::spawn(metrics.clone().upkeep());
        Ok(Self {
            world: World::real(),
            metrics,
            _telemetry: telemetry,
        })
    }
}

/// The replicated store, the API and the control loop of one server.
pub(crate) struct ControlPlane {
    data_dir: PathBuf,
    place: ServerRecord,
    new_formats: bool,
    store_quota: Option<u64>,
    /// The setting `node-name`, and whether a person gave it.
    name: (String, bool),
    manifests_dir: Option<PathBuf>,
    console_url: Option<String>,
    /// Where it is reached, if it may have other servers beside it.
    addresses: Option<Addresses>,
    peer_tls: Option<TlsParts>,
    consensus: Arc<Consensus>,
    runner: Runner,
    backups: pontoon_backups::Backups,
    updaters: Updaters,
    api: Arc<ApiServer>,
    authorities: Arc<Generations>,
    certificates: Arc<Certificates>,
    local: Arc<ThisServer>,
    tls: tls::Server,
    world: World,
    /// Of the first listener.
    address: Option<SocketAddr>,
    /// Where pods and nodes reach the API, if they can.
    inside: Option<SocketAddr>,
    shared: Option<SharedAddress>,
    stop: CancellationToken,
    reconcile: watch::Sender<bool>,
    tasks: JoinSet<()>,
    _threads: [Threads; 2],
}

impl ControlPlane {
    /// Opens the store and starts everything but the listeners. `inside` is where pods and nodes
    /// reach the API, if they can.
    pub(crate) async fn start(
        config: &Config,
        process: &Process,
        data_dir: PathBuf,
        place: ServerRecord,
        reached: Reached,
    ) -> anyhow::Result<Self> {
        let world = process.world.clone();
        if place.founding {
            crate::certificates::check_founding_clock(world.now())?;
        }
        let server_dir = data_dir.join("server");
        let own = reached.addresses.as_ref();
        let own = own.map_or_else(|| config.listen.to_string(), |it| it.api.clone());
        Box::pin(original::settle(&place, &own, &config.wrapping, &world)).await?;
        let vault = sealing::open(&server_dir, &place, &config.wrapping)?;
        let authorities = Generations::open(&server_dir.join("pki"), &world)
            .context("the certificate authorities cannot be opened")?;
        let authorities = Arc::new(authorities);
        let certificates = Certificates::new(authorities.clone(), world.clone());
        let peer_tls = match &reached.addresses {
            None => None,
            Some(_) => Some(certificates.of_member(&place)?),
        };
        let peer = reached.addresses.as_ref().map_or_else(
            || config.listen.to_string(),
            |addresses| addresses.peer.clone(),
        );
        let consensus = Consensus::open(pontoon_consensus::Config {
            node: place.member,
            cluster: place.cluster.clone(),
            data_dir: server_dir.clone(),
            founders: place
                .founding
                .then(|| BTreeMap::from([(place.member, peer)])),
            tls: peer_tls.clone(),
            tuning: Tuning {
                snapshot_entries: config.snapshot_entries,
                kept_entries: config.snapshot_entries,
                ..Tuning::standard()
            },
            world: world.clone(),
            vault: vault.clone(),
        })
        .await
        .context("the store cannot be opened")?;
        if place.founding {
            place.confirm()?;
        }
        let replica: Arc<dyn Replica> = consensus.clone();
        let local = ThisServer::new(
            config,
            &place,
            &reached,
            &consensus,
            &authorities,
            vault,
            &world,
        );
        let tls = certificates.of_server(server_names(config, &reached), &place.cluster)?;
        let first = authorities.held().current().clone();
        let api = ApiServer::new(Parts {
            replica: replica.clone(),
            world: world.clone(),
            authorizer: Arc::new(BuiltIn),
            plugins: Vec::new(),
            planner: Arc::new(Forecaster::new(world.clone())),
            service_cidr: config.service_cidr.clone(),
            pod_cidr: config.pod_cidr.clone(),
            cluster_domain: config.cluster_domain.clone(),
            advertise: reached.inside,
            others: Arc::new(OtherServers(consensus.clone())),
            health: {
                let health = health(&consensus, place.member);
                certificates.tell(&health);
                health
            },
            metrics: process.metrics.clone(),
            cluster_id: place.cluster.clone(),
            membership: consensus.clone(),
            keys: consensus.clone(),
            authorities: Some(first.clone()),
            version: VERSION.to_owned(),
        })?;
        config.access.install(&api)?;
        api.recover_with(local.clone());
        if let Ok(bytes @ 1..) = pontoon_runtime::internal::machine::own_memory_bytes().try_into() {
            api.limit_memory(bytes);
        }
        let (for_nodes, for_controllers) = (Threads::for_nodes()?, Threads::for_controllers()?);
        api.serve_nodes_on(for_nodes.handle().clone());
        let (reconcile, stopped) = watch::channel(false);
        let liveness = Arc::new(LeaderLiveness::new(
            api.liveness(),
            replica.clone(),
            world.clone(),
            config.node_timing,
        ));
        let mut tasks = JoinSet::new();
        let stop = CancellationToken::new();
        tasks.spawn(certificates.clone().keep(stop.clone()));
        if config.listen.ip().is_unspecified() {
            tasks.spawn(certificates.clone().follow_machine(stop.clone()));
        }
        tasks.spawn(api.keep_authorities(Arc::new(OwnAuthorities {
            certificates: certificates.clone(),
            consensus: consensus.clone(),
            local: local.clone(),
            me: place.identity(),
            peer_tls: peer_tls.clone(),
        })));
        tasks.spawn(local.clone().keep_backups(stop.clone()));
        tasks.spawn(api.nodes().clone().tell_leader());
        tasks.spawn(api.nodes().clone().share_usage());
        let writer = pontoon_objects::Writer::new(replica.clone(), api.verbs().webhooks());
        let runner = Runner::with_writer(replica.clone(), writer);
        tasks.spawn(acme::run(runner.clone(), world.clone(), stop.clone()));
        tasks.spawn(public_address::run(
            runner.clone(),
            world.clone(),
            stop.clone(),
        ));
        let (others, cluster) = (OtherServers(consensus.clone()), place.cluster.clone());
        let updaters = Updaters {
            replica: replica.clone(),
            others: Arc::new(OtherServers(consensus.clone())),
            nodes: api.nodes().clone(),
            releases: Releases(server_dir.join("releases")),
            directory: config.updater_dir.clone(),
        };
        let routes = maintenance::routes(&api, updaters.clone(), world.clone());
        let backups = backups::join(
            &api,
            replica.clone(),
            others,
            world.clone(),
            cluster,
            routes,
        );
        let backing_up = (stop.clone()).run_until_cancelled_owned(Box::pin(backups.clone().run()));
        tasks.spawn(async move { backing_up.await.unwrap_or_default() });
        let root = first.cluster.certificate_pem();
        let mut controllers = catalog::of_cluster(root.to_owned());
        controllers.extend(catalog::of_access(api.clone(), root.to_owned()));
        let cidr = ipv4_network(&config.service_cidr)
            .context("the service range is not a valid network")?
            .to_string();
        controllers.push(Box::new(ServiceRanges { cidr }));
        let gauges = Arc::new(Gauges::new(api.clone()));
        controllers.push(Box::new(Autoscaler::new(gauges.clone())));
        judge_error_rates(&mut controllers, move |view, namespace| {
            gauges.traffic_to(view, namespace)
        });
        let reconciler = Reconciler::new(replica, controllers, liveness, world.clone());
        let reconciler = reconciler.asking(api.verbs().webhooks());
        let control_loop = reconciler.keeping(config.history).run(stopped);
        tasks.spawn_on(control_loop, for_controllers.handle());
        Ok(Self {
            data_dir,
            place,
            new_formats: config.new_formats,
            store_quota: config.store_quota,
            name: (config.node_name.clone(), config.has_own_name()),
            manifests_dir: config.manifests_dir.clone(),
            // In `dev`, only pods reach that address.
            console_url: config
                .console
                .link(reached.addresses.as_ref().and(reached.inside)),
            addresses: reached.addresses,
            peer_tls,
            runner,
            backups,
            updaters,
            consensus,
            api,
            authorities,
            certificates,
            local,
            tls,
            world,
            address: None,
            inside: reached.inside,
            shared: None,
            stop,
            reconcile,
            tasks,
            _threads: [for_nodes, for_controllers],
        })
    }

    /// Waits until this server may take part: one without a log asks the others.
    pub(crate) async fn admission(&self) -> anyhow::Result<()> {
        let blank = self.consensus.is_blank().await;
        if !blank.map_err(|why| anyhow!("the store has stopped: {why}"))? {
            return Ok(());
        }
        let mut told = Instant::now();
        loop {
            match self.consensus.standing(&self.place.peers).await {
                Standing::Admitted => return Ok(()),
                Standing::Expelled(why) => return Err(anyhow!("{why}")),
                Standing::Unknown(why) if self.place.peers.is_empty() => {
                    return Err(anyhow!(
                        "member {} has lost its log, and knows no other server that has it ({why}): restore it from a backup",
                        self.place.member
                    ));
                }
                Standing::Unknown(why) => {
                    told = waiting(told, "another server to get the log from", &why);
                }
            }
            tokio::time::sleep(WAIT_PAUSE).await;
        }
    }

    /// Answers the other servers, if this one may take part: who lost its log or was removed may
    /// not.
    pub(crate) async fn serve_peers(&mut self, listener: TcpListener) -> anyhow::Result<()> {
        self.admission().await?;
        let listener = tokio::net::TcpListener::from_std(listener)
            .context("the peers' listener cannot be used")?;
        let routes = self
            .updaters
            .add_peer_services(grpc::peer_routes(&self.api));
        let (service, tls, stop) = (
            self.consensus
                .service()
                .beside(self.backups.add_peer_services(routes)),
            self.peer_tls.clone(),
            self.stop.clone(),
        );
        self.tasks.spawn(async move {
            if let Err(error) =
                pontoon_consensus::serve(listener, service, tls, stop.cancelled_owned()).await
            {
                tracing::error!(%error, "the listener for other servers has stopped");
            }
        });
        let (consensus, place, stop) = (
            self.consensus.clone(),
            self.place.clone(),
            self.stop.clone(),
        );
        let local = self.local.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = remember(consensus, place) => {}
                () = local.keep_meeting() => {}
                () = stop.cancelled() => {}
            }
        });
        Ok(())
    }

    /// Serves the API on a listener. The first one is what the kubeconfig names.
    pub(crate) fn serve(&mut self, listener: TcpListener) -> anyhow::Result<()> {
        let address = listener
            .local_addr()
            .context("the listener has no address")?;
        self.address.get_or_insert(address);
        let listener =
            tokio::net::TcpListener::from_std(listener).context("the listener cannot be used")?;
        self.tasks.spawn(pontoon_apiserver::serve(
            self.api.clone(),
            listener,
            self.tls.clone(),
            self.stop.clone(),
        ));
        Ok(())
    }

    /// Waits until the store answers, makes what every cluster has, and writes the administrator's
    /// kubeconfig: from then on the cluster is usable.
    pub(crate) async fn bootstrap(&mut self) -> anyhow::Result<()> {
        let mut told = Instant::now();
        while let Err(why) = self.consensus.read().await {
            told = waiting(told, "a quorum of the servers", &why.to_string());
            tokio::time::sleep(WAIT_PAUSE).await;
        }
        let (peer, api) = match &self.addresses {
            Some(Addresses { peer, api }) => (peer.clone(), api.clone()),
            None => (String::new(), self.address().to_string()),
        };
        // One member of a low level holds the whole cluster there.
        let level = if self.new_formats && !holds_formats(&self.consensus.view()) {
            LEVEL
        } else {
            LEVEL.min(level::of(&self.consensus.view()))
        };
        // The leader may not have found this server at a new address yet.
        while let Err(error) = self
            .api
            .registrar()
            .register(&peer, &api, VERSION, level)
            .await
        {
            let RegistrarError::Store(VerbError::Unavailable(why) | VerbError::Timeout(why)) =
                &error
            else {
                return Err(error)
                    .context("this server cannot be entered among the cluster's members");
            };
            told = waiting(told, "the cluster to record this server's address", why);
            tokio::time::sleep(WAIT_PAUSE).await;
        }
        let (name, is_set) = &self.name;
        let naming = self
            .api
            .registrar()
            .register_name(is_set.then_some(name.as_str()), name);
        if let Err(error) = Box::pin(naming).await {
            tracing::warn!(%error, "this server's name is not recorded before its next start");
        }
        if self.new_formats && level < LEVEL {
            self.raise_level_later(peer, api.clone());
        }
        pontoon_apiserver::bootstrap(&self.api)
            .await
            .context("the first objects cannot be made")?;
        // Behind the first objects, which a full store must not refuse.
        let capacity = quota::CapacityKeeper {
            consensus: self.consensus.clone(),
            directory: self.data_dir.join("server"),
            setting: self.store_quota,
        };
        Box::pin(capacity.refresh()).await;
        let keeping = (self.stop.clone()).run_until_cancelled_owned(Box::pin(capacity.run()));
        self.tasks
            .spawn(async { keeping.await.unwrap_or_default() });
        let folder = pontoon_apiserver::verbs::Folder::new(self.api.clone(), self.place.member);
        self.tasks.spawn(manifests::run(
            folder,
            self.manifests_dir.clone(),
            self.stop.clone(),
        ));
        let server = match &self.shared {
            Some(shared) if !is_trial(&self.consensus.view()) => shared.url().await,
            _ => format!("https://{api}"),
        };
        let file = AdministratorsFile::new(
            self.kubeconfig(),
            server,
            self.authorities.clone(),
            self.world.clone(),
        )?;
        let others = file.others(&self.api);
        file.write(&others)?;
        self.tasks
            .spawn(file.keep(self.api.clone(), others, self.stop.clone()));
        let (world, kubeconfig) = (self.world.clone(), self.kubeconfig());
        let api = self.inside.unwrap_or(self.address());
        let console = self.console_url.clone();
        let alerts = self.runner.run("alerts", move |replica| {
            AlertTask::new(Alerts {
                console: console.clone(),
                replica,
                world: world.clone(),
                api,
                kubeconfig: kubeconfig.clone(),
            })
        });
        let alerts = self.stop.clone().run_until_cancelled_owned(alerts);
        self.tasks.spawn(async { alerts.await.unwrap_or_default() });
        self.start_maintenance();
        Ok(())
    }

    /// What it knows and does without a majority.
    pub(crate) fn local(&self) -> Arc<ThisServer> {
        self.local.clone()
    }

    /// The member's id.
    pub(crate) const fn member(&self) -> u64 {
        self.place.member
    }

    /// Where the API is served.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
            .expect("a listener is served before anything asks")
    }

    /// The administrator's kubeconfig.
    pub(crate) fn kubeconfig(&self) -> PathBuf {
        self.data_dir.join("admin.kubeconfig")
    }

    /// The API's certificate, and the way to the servers for a client without one.
    pub(crate) fn console_tls(
        &self,
    ) -> anyhow::Result<(
        Arc<dyn rustls::server::ResolvesServerCert>,
        pontoon_client::transport::Config,
    )> {
        let mut own = self.address();
        match own {
            _ if !own.ip().is_unspecified() => {}
            SocketAddr::V4(_) => own.set_ip([127_u8, 0, 0, 1].into()),
            SocketAddr::V6(_) => own.set_ip([0_u16, 0, 0, 0, 0, 0, 0, 1].into()),
        }
        let api = pontoon_client::transport::Config {
            servers: [
                vec![format!("https://{own}")],
                self.api.registrar().servers(),
            ]
            .concat(),
            server_name: Some("localhost".to_owned()),
            tls: tls::client(
                self.authorities.client_roots(),
                None,
                tls::GRPC_PROTOCOLS,
                &self.world,
            )?,
            user_agent: pontoon_console::USER_AGENT.to_owned(),
        };
        Ok((self.tls.handshake().config.cert_resolver.clone(), api))
    }

    pub(crate) fn flow_control(&self) -> Arc<dyn pontoon_identity::internal::FlowControl> {
        self.api.flow_control()
    }

    /// What a node of this machine presents to the API.
    pub(crate) fn node_tls(&self, name: &str) -> anyhow::Result<Arc<rustls::ClientConfig>> {
        self.certificates.of_node(name)
    }

    /// Waits until the replica must not go on, and says why.
    pub(crate) fn fatal(&self) -> impl Future<Output = String> + use<> {
        let consensus = self.consensus.clone();
        async move { consensus.fatal().await }
    }

    /// Ends the control loop, the listeners and the store, in this order.
    pub(crate) async fn stop(mut self) {
        let _ = self.reconcile.send(true);
        // The others need not find out by themselves that their leader has gone.
        let goes_on = self.local.fence.newer().is_none() && self.consensus.no_majority().is_none();
        if goes_on && self.consensus.leadership().ready && self.consensus.members().len() > 1 {
            let _ = tokio::time::timeout(HAND_OVER, self.consensus.transfer(None)).await;
        }
        self.stop.cancel();
        self.api.end();
        self.shared = None;
        while self.tasks.join_next().await.is_some() {}
        self.consensus.shutdown().await;
    }
}

/// Where a server is reached.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reached {
    /// By pods and nodes, if they can.
    pub(crate) inside: Option<SocketAddr>,
    /// By clients and other servers; `None` for a cluster that stays one server.
    pub(crate) addresses: Option<Addresses>,
}

/// Keeps where the other members are, for a start without a log.
async fn remember(consensus: Arc<Consensus>, mut place: ServerRecord) {
    loop {
        let me = place.member;
        let members = consensus.members().into_iter();
        let others = members
            .filter(|member| member.id != me)
            .map(|member| (member.id, member.address));
        let others: BTreeMap<u64, String> = others.collect();
        if !others.is_empty() {
            match place.clone().remember(others) {
                Ok(kept) => place = kept,
                Err(error) => tracing::warn!(%error, "where the other servers are cannot be kept"),
            }
        }
        tokio::time::sleep(REMEMBER_PERIOD).await;
    }
}

/// Says what is waited for, now and then; gives when it was said last.
pub(crate) fn waiting(told: Instant, what: &str, why: &str) -> Instant {
    if told.elapsed() < TELL_PERIOD {
        return told;
    }
    tell(what, why)
}

/// Says what is waited for; gives when.
pub(crate) fn tell(what: &str, why: &str) -> Instant {
    eprintln!("Waiting for {what}: {why}");
    Instant::now()
}

/// Every name and address a client may know the server by.
fn server_names(config: &Config, reached: &Reached) -> ServerNames {
    let mut names = ServerNames::of_cluster(&config.cluster_domain)
        .with("localhost")
        .with("127.0.0.1")
        .with("::1")
        .with(&config.node_name);
    // The `kubernetes` service's address is the first of the range.
    if let Some(api) = ipv4_network(&config.service_cidr).and_then(|range| range.hosts().next()) {
        names = names.with(&api.to_string());
    }
    if let Some(shared) = config.shared_address {
        names = names.with(&shared.to_string());
    }
    let advertised = config.advertise.as_ref().map(|(host, _)| host);
    for host in advertised.into_iter().chain(&config.tls_san) {
        names = names.with(host);
    }
    if let Some((host, _)) = reached
        .addresses
        .as_ref()
        .and_then(|at| at.api.rsplit_once(':'))
    {
        names = names.with(host.trim_start_matches('[').trim_end_matches(']'));
    }
    for address in [Some(config.listen), reached.inside]
        .into_iter()
        .flatten()
        .filter(|address| !address.ip().is_unspecified())
    {
        names = names.with(&address.ip().to_string());
    }
    names
}

/// Why a member that is to vote does not yet.
fn catching_up(view: &View, members: &[MemberStatus], me: u64) -> Option<String> {
    let wished = Member::find(view, &me.to_string());
    let is_to = wished.is_some_and(|(member, _)| member.wish == Wish::Voter);
    let votes = members.iter().any(|member| member.id == me && member.voter);
    (is_to && !votes).then(|| {
        let replaced = Replacement::all(view).find(|(_, record)| record.by == me);
        match replaced {
            Some((old, _)) => format!(
                "member {me} takes the place of member {old}, which was damaged, and does not vote yet: it gets the others' log"
            ),
            None => format!("member {me} does not vote yet: it gets the others' log"),
        }
    })
}

fn health(replica: &Arc<Consensus>, me: u64) -> Health {
    let health = Health::with_ping();
    let add = |probe, name: &'static str, fault: fn(&Arc<Consensus>, u64) -> Option<String>| {
        let replica = Arc::downgrade(replica);
        health.add(probe, name, move || match replica.upgrade() {
            Some(replica) => fault(&replica, me).map_or(Ok(()), Err),
            None => Err("the store is closed".to_owned()),
        });
    };
    add(Probe::Ready, "leader", |replica, _| {
        let leadership = replica.leadership();
        match (replica.no_majority(), leadership.leader) {
            (Some(lost), _) => Some(lost.to_string()),
            (None, Some(_)) => None,
            (None, None) => Some(format!("no leader in term {}", leadership.term)),
        }
    });
    add(Probe::Ready, "state", |it, _| Some(it.trouble()?.detail));
    // A server that joins or is repaired has a place, and not all that the others have.
    add(Probe::Ready, "vote", |replica, me| {
        catching_up(&replica.view(), &replica.members(), me)
    });
    add(Probe::Live, "store", |_, _| None);
    add(Probe::Ready, "disk", |replica, _| replica.disk_trouble());
    health
}

/// The other servers over the peers' port.
struct OtherServers(Arc<Consensus>);

#[tonic::async_trait]
impl Others for OtherServers {
    fn me(&self) -> u64 {
        self.0.node()
    }

    fn ids(&self) -> Vec<u64> {
        let members = self.0.members().into_iter().map(|member| member.id);
        members.filter(|id| *id != self.0.node()).collect()
    }

    async fn channel(&self, id: u64) -> Result<Channel, Status> {
        let channel = self.0.peer(id).await;
        channel.map_err(|error| Status::unavailable(error.to_string()))
    }

    fn forget(&self, id: u64) {
        self.0.forget_peer(id);
    }
}
