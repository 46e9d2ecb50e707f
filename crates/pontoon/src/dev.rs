//! `pontoon dev`: a whole cluster in this process.
//!
//! With root the node is the machine itself. Without, it lies in namespaces of our own: they are
//! entered before any thread exists, after the API's listener was bound outside, so that it is
//! reached from outside all the same (see `pontoon_network::rootless`). Where that is forbidden,
//! pods share the machine's network, and we say what that costs.

mod command;
mod detach;
mod directory;
mod range;
mod stop;

use self::directory::Run;
use self::range::RangeDial;
use crate::config::{Config, Source};
use crate::limits::{END_TIMEOUT, SILENT_END};
use crate::node::{Ground, Network, NetworkHome, Node, USER_AGENT};
use crate::ranges;
use crate::runtimes::{Engine, PROCESS_IMAGES};
use crate::shutdown::Requests;
use crate::wiring::{ControlPlane, Process, Reached};
use crate::{HOLD, console, lock, myself, server_record, wiring};
use anyhow::{Context as _, anyhow};
use pontoon_client::transport::{self, Transport};
use pontoon_network::rootless::{self, EnterError};
use pontoon_types::internal::suggest;
use std::io::IsTerminal as _;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;

pub(crate) use command::{command, run};
pub(crate) use directory::{disown, node_name};

#[derive(Debug, Clone, Copy)]
struct Mode {
    /// Pods run on when the cluster ends.
    keeps_pods: bool,
    /// This process is the child of `--detach`.
    is_detached: bool,
}

/// Runs a cluster until it is told to end.
fn serve(mut config: Config, mode: Mode) -> anyhow::Result<()> {
    let began = Instant::now();
    config.node.install_credential_providers()?;
    let is_quiet = mode.is_detached || std::io::stderr().is_terminal();
    if is_quiet && std::env::var_os("RUST_LOG").is_none() {
        // What a person is told stands below; what goes on is in `pontoon events`.
        config.log_filter.get_or_insert_with(|| "warn".to_owned());
    }
    let data_dir = wiring::make_data_dir(&config.data_dir)?;
    let lock = lock::take(&data_dir, directory::LOCK)?;
    directory::claim(&data_dir).context("the data directory cannot be marked")?;
    let listener = wiring::bind(config.listen, "--listen")?;
    let mut console = console::Port::bind(&config)?;
    let mut ground = Ground::of_dev(&config)?;
    range::recall(&mut ground, &data_dir);
    let gateway = config.node.gateway.clone();
    ground.agent.gateway = Some(crate::gateway::prepare(&data_dir, gateway)?);
    // Without root the ranges lie in a namespace of their own.
    if nix::unistd::geteuid().is_root() {
        if !data_dir.join("server").exists() {
            ranges::refuse_overlap(
                &config.service_cidr,
                &config.pod_cidr,
                ranges::CHOOSE_OTHERS,
            )?;
        }
        ground.watch_ranges();
    }
    let record = Run::of_this_process(&ground)?;
    record.write(&data_dir)?;
    let holder_dir = data_dir.join(directory::HOLDER);
    let place = enter(&holder_dir)?;
    ground.agent.restrictions = place.restrictions();
    let inside = matches!(place, NetworkHome::Inside(_));
    let runtime = wiring::runtime()?;
    #[cfg(target_env = "gnu")]
    runtime.spawn(crate::c_heap::release_free_pages());
    let process = runtime.block_on(async { Process::start(&config, "pontoon-dev") })?;
    if let NetworkHome::Inside(inside) = &place {
        ground.agent.local_ingresses = Some(crate::gateway::urls(&config.node.gateway));
        crate::alerts::MACHINE_NETWORK.get_or_init(|| inside.machine_network.clone());
        pontoon_images::route::connect_on(inside.machine_network.clone());
        if let Some(console) = &mut console {
            console.machine_network = Some(inside.machine_network.clone());
        }
        pontoon_images::directory::follow_id_maps(&data_dir.join(PROCESS_IMAGES))?;
    }
    let (ended, empty) = runtime.block_on(Box::pin(cluster(
        &config,
        &process,
        data_dir.clone(),
        (listener, console),
        (ground, place),
        mode,
        began,
    )));
    drop(process);
    drop(runtime);
    if inside && empty {
        rootless::dissolve(&holder_dir).context("the node's namespaces cannot be taken down")?;
    }
    if empty && ended.is_ok() {
        record.finish(&data_dir);
    }
    drop(lock);
    ended
}

/// Finds the place for the node. Must run before any thread exists.
fn enter(holder_dir: &Path) -> anyhow::Result<NetworkHome> {
    if nix::unistd::geteuid().is_root() {
        return Ok(NetworkHome::Machine);
    }
    let options = rootless::Options {
        state_dir: holder_dir.to_owned(),
        holder_command: myself(HOLD),
    };
    match rootless::enter_node(&options) {
        Ok(inside) => Ok(NetworkHome::Inside(inside)),
        Err(EnterError::Forbidden { step, hint }) => Ok(NetworkHome::Shared(format!(
            "This machine forbids user namespaces ({step}): {hint}."
        ))),
        Err(error) => Err(error).context("namespaces for the node cannot be entered"),
    }
}

/// How the cluster ended, and whether nothing of it is left on the node.
async fn cluster(
    config: &Config,
    process: &Process,
    data_dir: PathBuf,
    (listener, console): (TcpListener, Option<console::Port>),
    (ground, node_place): (Ground, NetworkHome),
    mode: Mode,
    began: Instant,
) -> (anyhow::Result<()>, bool) {
    let requests = match Requests::heed() {
        Ok(requests) => requests,
        Err(error) => return (Err(error), false),
    };
    let network = match Network::start(&ground, &data_dir, node_place).await {
        Ok(started) => started,
        Err(error) => return (Err(error), false),
    };
    let plane = network.plane.clone();
    if let Some(why) = plane.faults().and_then(|faults| faults.unavailable) {
        return (Err(anyhow!(why)), false);
    }
    let started = Box::pin(start(
        config, process, &data_dir, listener, &ground, network,
    ));
    // Who asks it to end is heard once it runs: only then is it known which pods there are to end.
    let started = tokio::select! {
        started = started => started,
        () = requests.second() => Err(anyhow!("it was told to end before it had started")),
    };
    let (mut control, node, dial) = match started {
        Ok(started) => started,
        // Pods of an earlier run may still be there: they stay.
        Err(error) => return (Err(error), Network::abandon(&*plane, &data_dir).await),
    };
    let ended = tokio::select! {
        ended = run_until_asked(config, &mut control, &node, console, &requests, mode, began) => ended,
        error = dial.differs() => Err(error),
    };
    // A store that failed says nothing about the pods: they stay.
    let (stopped, empty) = if mode.keeps_pods || ended.is_err() {
        node.leave().await;
        (Ok(()), false)
    } else {
        let cleared = clear(node, &requests).await;
        let empty = cleared.is_ok();
        (cleared, empty)
    };
    control.stop().await;
    (ended.and(stopped), empty)
}

/// The control plane and the node over its network.
async fn start(
    config: &Config,
    process: &Process,
    data_dir: &Path,
    listener: TcpListener,
    ground: &Ground,
    network: Network,
) -> anyhow::Result<(ControlPlane, Node, Arc<RangeDial>)> {
    let outside = listener
        .local_addr()
        .context("the listener has no address")?;
    let inside = network
        .api_address(outside.port())
        .filter(|_| !outside.ip().is_unspecified() || nix::unistd::geteuid().is_root());
    let place = server_record::found_or_open(&data_dir.join("server"), &process.world)?;
    let reached = Reached {
        inside,
        addresses: None,
    };
    let mut control = Box::pin(ControlPlane::start(
        config,
        process,
        data_dir.to_owned(),
        place,
        reached,
    ))
    .await?;
    control.admission().await?;
    control.serve(listener)?;
    if let Some(inside) = inside {
        serve_inside(&mut control, inside, outside)?;
    }
    control.bootstrap().await?;
    let tls = control.node_tls(&config.node_name)?;
    let dial = Transport::new(&transport::Config {
        servers: vec![format!("https://{}", inside.unwrap_or(outside))],
        server_name: None,
        tls,
        user_agent: USER_AGENT.into(),
    })?;
    let dial = Arc::new(RangeDial::new(dial, ground, data_dir));
    let node = Box::pin(Node::start(
        ground,
        data_dir,
        network,
        &[Engine::Process],
        dial.clone(),
        &process.world,
    ))
    .await?;
    Ok((control, node, dial))
}

async fn run_until_asked(
    config: &Config,
    control: &mut ControlPlane,
    node: &Node,
    console: Option<console::Port>,
    requests: &Requests,
    mode: Mode,
    began: Instant,
) -> anyhow::Result<()> {
    let link = match console {
        Some(console) => Some(console.serve_dev(config, control).await?),
        None => None,
    };
    let told = async {
        node.joined().await;
        announce(config, control, node, link, mode, began);
        let short = node.shortages().await;
        if !short.is_empty() {
            println!(
                "No pods are placed on this node until it has more {}: `{command}` says more.",
                short.join(" and "),
                command = suggest!("pontoon why node/{}", config.node_name)
            );
        }
        if mode.is_detached {
            detach::release_parent().context("the cluster cannot detach")?;
        }
        std::future::pending::<anyhow::Result<()>>().await
    };
    tokio::select! {
        () = requests.first() => Ok(()),
        why = control.fatal() => Err(anyhow!("the replica stopped: {why}")),
        failed = told => failed,
    }
}

/// Ends the node with its pods; who asks a second time does not wait for them.
async fn clear(node: Node, requests: &Requests) -> anyhow::Result<()> {
    let (hurry, hurried) = watch::channel(false);
    let impatient = async {
        if tokio::time::timeout(SILENT_END, requests.second())
            .await
            .is_err()
        {
            println!(
                "Pods have up to {} s to end. Ctrl-C again ends them at once.",
                END_TIMEOUT.as_secs()
            );
            requests.second().await;
        }
        hurry.send_replace(true);
        std::future::pending::<()>().await;
    };
    tokio::select! {
        cleared = node.clear(&hurried) => cleared,
        () = impatient => Ok(()),
    }
}

/// The way in for the node and its pods. Where everything is listened on already, there is one.
fn serve_inside(
    control: &mut ControlPlane,
    inside: std::net::SocketAddr,
    outside: std::net::SocketAddr,
) -> anyhow::Result<()> {
    match wiring::bind(inside, "--listen") {
        Ok(listener) => control.serve(listener),
        Err(_) if outside.ip().is_unspecified() => Ok(()),
        Err(error) => Err(error),
    }
}

fn announce(
    config: &Config,
    control: &ControlPlane,
    node: &Node,
    link: Option<String>,
    mode: Mode,
    began: Instant,
) {
    let kubeconfig = control.kubeconfig();
    println!(
        "Pontoon {} is ready after {:.2} s.",
        crate::VERSION,
        began.elapsed().as_secs_f64()
    );
    println!(
        "  API         https://{} (Kubernetes v1.36)",
        control.address()
    );
    if let Some(link) = link {
        println!("  console     {link}");
    }
    println!("  kubeconfig  {}", kubeconfig.display());
    println!("  data        {}", config.data_dir.display());
    println!(
        "  node        {}: pods in {}, services in {}, names in {}",
        config.node_name, config.pod_cidr, config.service_cidr, config.cluster_domain
    );
    println!(
        "  Ingresses   {}",
        crate::gateway::urls(&config.node.gateway)
    );
    println!(
        "  ports       node ports, host ports and load balancers {}",
        ports(node)
    );
    for word in node.words() {
        println!("  - {}", word.trim_end_matches('.'));
    }
    let next = if mode.is_detached {
        "Next"
    } else {
        "In another terminal"
    };
    println!("{next}:");
    let found = pontoon_cli::finds(&kubeconfig, crate::command::variable);
    if found {
        println!("  pontoon get nodes");
    }
    println!(
        "  {}{}",
        suggest!("export KUBECONFIG={}", kubeconfig.display()),
        if found { "    # for kubectl" } else { "" }
    );
    println!("{}", how_to_end(config, mode));
}

fn ports(node: &Node) -> String {
    match node.home() {
        NetworkHome::Machine => format!("answer at {}", node.address()),
        NetworkHome::Inside(_) => {
            "answer at 127.0.0.1; add 8000 to a port that only root may open".to_owned()
        }
        NetworkHome::Shared(_) | NetworkHome::Unavailable(_) => "are not served".to_owned(),
    }
}

fn how_to_end(config: &Config, mode: Mode) -> String {
    if mode.is_detached {
        let stop = match config.values.source("data-dir") {
            Source::Default => suggest!("pontoon dev stop"),
            _ => suggest!("pontoon dev stop --data-dir {}", config.data_dir.display()),
        };
        let log = config.data_dir.join(directory::LOG);
        return format!("`{stop}` ends the cluster. Its log is {}", log.display());
    }
    let pods = if mode.keeps_pods {
        "leaves its pods running"
    } else {
        "ends its pods too (--keep-pods leaves them)"
    };
    format!("Ctrl-C ends the cluster; it {pods}.")
}
