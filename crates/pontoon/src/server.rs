//! `pontoon server`: the control plane alone, one server of a cluster.

mod family;
mod founding;

use crate::config::Config;
use crate::crash_loop::CrashCounter;
use crate::fence::clones::CloneCheck;
use crate::joining::{self, Addresses};
use crate::limits::{CERTIFIED_LOOK_PERIOD, LOCAL_BACKUP_SPARE_BYTES, TELL_PERIOD, WAIT_PAUSE};
use crate::server_record::{self, Found, Repair, ServerRecord};
use crate::shutdown::{self, Requests};
use crate::wiring::{ControlPlane, Process, Reached, SharedAddress, ThisServer};
use crate::{console, fence, ranges, recovery, repair, wiring};
use anyhow::{Context as _, anyhow, bail};
use family::Family;
use pontoon_consensus::OpenError;
use pontoon_consensus::limits::FLOOR_BYTES;
use pontoon_network::interfaces::Interfaces;
use pontoon_network::internal::stable_address;
use pontoon_storage::data_dir::available_bytes;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use std::time::Instant;

/// What the server listens with.
struct Listeners {
    api: TcpListener,
    peers: TcpListener,
    console: Option<console::Port>,
}

impl Listeners {
    /// The addresses of the API and of the peers' port.
    fn bound(&self) -> anyhow::Result<(SocketAddr, SocketAddr)> {
        let bound =
            |listener: &TcpListener| listener.local_addr().context("the listener has no address");
        Ok((bound(&self.api)?, bound(&self.peers)?))
    }
}

/// Why a server ends without an error.
enum End {
    /// A signal came.
    Asked,
    /// A recovery is ordered, or the machine has another address.
    StartsAgain,
}

/// Runs a server until it is told to end.
pub(crate) fn run(config: Config) -> anyhow::Result<()> {
    let data_dir = wiring::make_data_dir(&config.data_dir)?;
    let listeners = Listeners {
        api: wiring::bind(config.listen, "--listen")?,
        peers: wiring::bind(config.peer_listen, "--peer-listen")?,
        console: console::Port::bind(&config)?,
    };
    crate::dev::disown(&data_dir)?;
    let runtime = wiring::runtime()?;
    #[cfg(target_env = "gnu")]
    runtime.spawn(crate::c_heap::release_free_pages());
    runtime.spawn(crate::huge_pages::use_when_large());
    let process = runtime.block_on(async { Process::start(&config, "pontoon-server") })?;
    let ended = runtime.block_on(Box::pin(serve(config, &process, &data_dir, listeners)));
    drop(process);
    match ended? {
        End::Asked => Ok(()),
        End::StartsAgain => Err(shutdown::start_again()).context("the server cannot start again"),
    }
}

async fn serve(
    mut config: Config,
    process: &Process,
    data_dir: &Path,
    listeners: Listeners,
) -> anyhow::Result<End> {
    let requests = Requests::heed()?;
    let bound = listeners.bound()?;
    let family = Family::settle(data_dir, |it| addresses(&config, bound, it).is_ok())?;
    let choose = || addresses(&config, bound, family);
    let addresses = tokio::select! {
        found = wait_for_address(family::has_served(data_dir), choose) => found?,
        () = requests.first() => return Ok(End::Asked),
    };
    if let Some(SocketAddr::V6(own)) = chosen_by_routes(&config, bound.0, &addresses) {
        family.keep(data_dir, *own.ip())?;
    }
    let shared = config
        .shared_address
        .map(|ip| SharedAddress::open(ip, &listeners.api))
        .transpose()?;
    let directory = data_dir.join("server");
    fence::check(&directory)?;
    let given_up = recovery::resume(&directory, &config.wrapping, &process.world).await?;
    let place = tokio::select! {
        place = place(&config, process, &directory, &addresses) => place?,
        () = requests.first() => return Ok(End::Asked),
    };
    place.adopt_settings(&mut config)?;
    let clones = CloneCheck::new(&place, &addresses, &process.world)?;
    Box::pin(clones.at_start()).await?;
    ranges::warn_of_overlap(&config.service_cidr, &config.pod_cidr);
    warn_of_open_choice(&config, &addresses);
    // Loopback is nobody's way in from elsewhere.
    let inside = addresses.api.parse().ok();
    let reached = Reached {
        inside: inside.filter(|address: &SocketAddr| !address.ip().is_loopback()),
        addresses: Some(addresses.clone()),
    };
    let start = start(&config, process, data_dir, place, reached);
    let mut control = tokio::select! {
        control = Box::pin(start) => control?,
        () = requests.first() => return Ok(End::Asked),
    };
    let (fatal, local) = (control.fatal(), control.local());
    *local.given_up.lock() = given_up;
    let crashes = local
        .crashes
        .get_or_init(|| CrashCounter::start(&directory));
    let ended = tokio::select! {
        biased;
        () = local.fence.superseded() => Ok(End::Asked),
        () = requests.first() => Ok(End::Asked),
        why = fatal => Err(anyhow!("the replica stopped: {why}")),
        refusal = Box::pin(clones.after_start()) => Err(refusal),
        () = local.ordered.cancelled() => Ok(End::StartsAgain),
        () = moved(&config, bound, family, &addresses) => Ok(End::StartsAgain),
        never = crashes.reset_when_stable() => match never {},
        ended = work(&config, &mut control, listeners, shared) => ended,
    };
    if ended.is_ok() {
        crashes.reset();
    }
    let Some(newer) = local.fence.newer() else {
        control.stop().await;
        return ended;
    };
    // The others may be a majority without this one.
    tokio::join!(local.meet_all(), control.stop());
    keep_last_backup(&local);
    bail!(fence::refusal(&directory, newer.cluster()))
}

/// Serves the other servers and the API. It ends only with an error.
async fn work(
    config: &Config,
    control: &mut ControlPlane,
    listeners: Listeners,
    shared: Option<SharedAddress>,
) -> anyhow::Result<End> {
    control.admission().await?;
    control.serve(listeners.api)?;
    // Before it gives its vote: servers of a superseded cluster must not form a majority.
    let local = control.local();
    local.meet_all().await;
    if local.fence.newer().is_some() {
        return std::future::pending().await;
    }
    control.serve_peers(listeners.peers).await?;
    if let Some(shared) = shared {
        control.share(shared)?;
    }
    control.bootstrap().await?;
    println!(
        "Pontoon {} serves https://{} as member {}; kubeconfig: {}",
        crate::VERSION,
        control.address(),
        control.member(),
        control.kubeconfig().display()
    );
    if let Some(console) = listeners.console {
        println!("Console: {}", console.serve_team(config, control).await?);
    }
    std::future::pending().await
}

/// A superseded server may hold writes that the newer cluster lacks.
fn keep_last_backup(local: &ThisServer) {
    if let Err(error) = local.backups.keep(local.view(), LOCAL_BACKUP_SPARE_BYTES) {
        tracing::warn!(error = format!("{error:#}"), "no last backup is made");
    }
}

/// Returns when the machine has lost the address that the routes chose, and they choose another. The
/// address is in the server's record, its kubeconfig and the `kubernetes` service, which a start sets.
async fn moved(
    config: &Config,
    bound: (SocketAddr, SocketAddr),
    family: Family,
    known: &Addresses,
) {
    let Some(own) = chosen_by_routes(config, bound.0, known) else {
        return std::future::pending().await;
    };
    loop {
        tokio::time::sleep(CERTIFIED_LOOK_PERIOD).await;
        if let Ok(present) = addresses(config, bound, family)
            && present.api != known.api
            && Interfaces::read().is_ok_and(|machine| machine.addresses().all(|ip| ip != own.ip()))
        {
            tracing::warn!(
                address = present.api,
                "the machine has another address; the server starts again"
            );
            return;
        }
    }
}

/// The API's address, unless a flag names it.
fn chosen_by_routes(config: &Config, bound: SocketAddr, known: &Addresses) -> Option<SocketAddr> {
    let is_chosen = config.advertise.is_none() && bound.ip().is_unspecified();
    known.api.parse().ok().filter(|_| is_chosen)
}

/// A server that has served may boot before its network. A new one fails at once.
async fn wait_for_address<T>(
    has_served: bool,
    mut choose: impl FnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut told: Option<Instant> = None;
    loop {
        let error = match choose() {
            Err(error) if has_served => error,
            chosen => return chosen,
        };
        if told.is_none_or(|told| told.elapsed() >= TELL_PERIOD) {
            eprintln!("Waiting for an address: {error}");
            told = Some(Instant::now());
        }
        tokio::time::sleep(WAIT_PAUSE).await;
    }
}

/// Waits until the disk has room to start on: a server that only fails again, and is started again,
/// helps nobody.
async fn room(data_dir: &Path) {
    let mut told: Option<Instant> = None;
    // Where the system does not say, a write will.
    while let Ok(available) = available_bytes(data_dir) {
        if available >= FLOOR_BYTES {
            return;
        }
        if told.is_none_or(|told| told.elapsed() >= TELL_PERIOD) {
            eprintln!(
                "Waiting for disk space in {}: {available} bytes are left, and a server needs {FLOOR_BYTES}",
                data_dir.display()
            );
            told = Some(Instant::now());
        }
        tokio::time::sleep(WAIT_PAUSE).await;
    }
}

/// Opens the store. What is found damaged is replaced from the other servers first, under another
/// place.
async fn start(
    config: &Config,
    process: &Process,
    data_dir: &Path,
    mut place: ServerRecord,
    reached: Reached,
) -> anyhow::Result<ControlPlane> {
    room(data_dir).await;
    if let Some(repair) = place.repair()? {
        place = replaced(config, process, place, &repair, &reached).await?;
    }
    let open = |place| {
        let (data_dir, reached) = (data_dir.to_owned(), reached.clone());
        Box::pin(ControlPlane::start(
            config, process, data_dir, place, reached,
        ))
    };
    let error = match open(place.clone()).await {
        Ok(control) => return Ok(control),
        Err(error) => error,
    };
    let damage = error
        .downcast_ref::<OpenError>()
        .and_then(OpenError::damage);
    let Some(damage) = damage else {
        return Err(error);
    };
    tracing::error!(
        member = place.member,
        damage,
        "the data of this server is damaged, and the server does not use it"
    );
    repair::permitted(config.repair, &place, &damage)?;
    let repair = place.begin_repair(&damage, &process.world)?;
    place = replaced(config, process, place, &repair, &reached).await?;
    // Once: a disk that damages at once what is written anew is no place for a server.
    open(place).await
}

/// The place that a damaged server gets in exchange for its own.
async fn replaced(
    config: &Config,
    process: &Process,
    place: ServerRecord,
    repair: &Repair,
    reached: &Reached,
) -> anyhow::Result<ServerRecord> {
    repair::permitted(config.repair, &place, &repair.reason)?;
    let addresses = reached.addresses.as_ref();
    let addresses = addresses.context("a server has addresses")?;
    let (wrapping, world) = (&config.wrapping, &process.world);
    repair::replace(&place, repair, addresses, wrapping, world).await
}

/// The place this server has, or gets.
async fn place(
    config: &Config,
    process: &Process,
    directory: &Path,
    addresses: &Addresses,
) -> anyhow::Result<ServerRecord> {
    let attempt = match server_record::look(directory)? {
        Found::Member(place) => {
            if config.join.is_some() {
                println!(
                    "Note: this data directory is member {} of cluster {} already; --join only helps it to find servers that have moved",
                    place.member, place.cluster
                );
            }
            return Ok(place);
        }
        Found::Joining(attempt) => Some(attempt),
        Found::Nothing => None,
    };
    match (&config.join, &config.token) {
        (Some(url), Some(token)) => {
            let (wrapping, world) = (&config.wrapping, &process.world);
            let joined = joining::join(directory, url, token, attempt, addresses, wrapping, world);
            joined.await
        }
        (Some(_), None) => bail!(
            "joining a cluster needs a token: make one with `pontoon cluster token create --role server` and give it with \
             --token or PONTOON_TOKEN"
        ),
        (None, Some(_)) => bail!("a token is given, but no server: add --join https://HOST:PORT"),
        (None, None) => {
            ranges::refuse_overlap(
                &config.service_cidr,
                &config.pod_cidr,
                ranges::CHOOSE_OTHERS,
            )?;
            let permit = founding::Permit::of_unit(crate::command::variable)?;
            let founded = server_record::found_or_open(directory, &process.world)?;
            permit.use_up()?;
            Ok(founded)
        }
    }
}

fn warn_of_open_choice(config: &Config, addresses: &Addresses) {
    if config.advertise.is_some() || !config.listen.ip().is_unspecified() {
        return;
    }
    let candidates = Interfaces::read().unwrap_or_default().candidates();
    if candidates.len() > 1 {
        tracing::warn!(
            "this machine has several addresses: {}. Other machines are sent to {}; --advertise chooses another",
            candidates.join(", "),
            addresses.api
        );
    }
}

/// Where this server is to be reached.
fn addresses(
    config: &Config,
    (api, peers): (SocketAddr, SocketAddr),
    family: Family,
) -> anyhow::Result<Addresses> {
    let (api_host, api_port) = match &config.advertise {
        Some((host, port)) => (host.clone(), port.unwrap_or(api.port())),
        None => (host_of(api, family, config, "--advertise")?, api.port()),
    };
    let (peer_host, peer_port) = match (&config.peer_advertise, &config.advertise) {
        (Some((host, port)), _) => (host.clone(), port.unwrap_or(peers.port())),
        (None, Some((host, _))) => (host.clone(), peers.port()),
        (None, None) => (
            host_of(peers, family, config, "--peer-advertise")?,
            peers.port(),
        ),
    };
    Ok(Addresses {
        peer: joined(&peer_host, peer_port),
        api: joined(&api_host, api_port),
    })
}

/// The host of an address. For a wildcard address, it is the one that the machine's routes choose.
fn host_of(
    address: SocketAddr,
    family: Family,
    config: &Config,
    flag: &str,
) -> anyhow::Result<String> {
    if !address.ip().is_unspecified() {
        return Ok(address.ip().to_string());
    }
    let machine = Interfaces::read().unwrap_or_default();
    if address.is_ipv6()
        && let Some(kept) = family.kept(machine.addresses())
    {
        return Ok(kept.to_string());
    }
    let towards = config.join.as_ref().and_then(|url| {
        let rest = url.strip_prefix("https://")?;
        Some(rest.split('/').next()?.to_owned())
    });
    // Connecting a datagram socket sends nothing: it only asks the routes. The fallback is a
    // documentation address (RFC 5737, RFC 3849).
    let towards = towards.filter(|to| to.contains(':'));
    let source = |any: IpAddr, fallback: &str| {
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(towards.as_deref().unwrap_or(fallback))?;
        socket.local_addr()
    };
    let chosen = match family {
        Family::Ipv6(_) if address.is_ipv6() => source(address.ip(), "[2001:db8::1]:9"),
        _ => source(IpAddr::from([0, 0, 0, 0]), "192.0.2.1:9"),
    };
    match chosen.map(|it| stable_address(it.ip())) {
        Ok(Some(chosen)) if !chosen.is_unspecified() => Ok(chosen.to_string()),
        _ => Err(anyhow!(
            "{address} is a wildcard address, and this machine has no default route: give the server's address with {flag}"
        )),
    }
}

fn joined(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_server_that_has_served_waits_for_its_address() {
        for has_served in [true, false] {
            let mut looks = [None, Some(1)].into_iter();
            let choose = || looks.next().flatten().context("no route");
            assert_eq!(
                wait_for_address(has_served, choose).await.is_ok(),
                has_served
            );
        }
    }
}
