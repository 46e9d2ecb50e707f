//! From creating a pod of an image to seeing it Ready on each runtime, beside `ctr run` and `docker run`.

use super::pods::{self, Workload};
use super::{Effort, objects};
use crate::report::{Figure, Report};
use crate::samples::Samples;
use crate::server::{self, Mode, Server};
use anyhow::{Context as _, Result};
use pontoon_launcher::{Daemon, arguments, retry};
use pontoon_tests::{Engines, PATIENCE, eventually_within, mounts_below, root};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

pub const IMAGE: &str = "example.test/hello:1";

/// Made at once: a node takes 110.
const BURST: usize = 100;

/// A pod of containerd may take this many times as long as `ctr run`.
const AIM_FACTOR: f64 = 1.3;

/// The same for a burst, beside the bare engine.
const BURST_AIM_FACTOR: f64 = 1.2;

/// Runs of an engine's client at once: enough to keep a small machine busy.
const STARTERS: usize = 8;

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    crate::isolation::require_root()?;
    let engines = Engines::start(&root());
    let directory = server::directory()?;
    let place = directory.path();
    let archive = image_archive(place)?;
    let bare = ctr_run(&engines, &archive, effort);
    let count = effort.of(BURST);
    let of_containerd = ("ctr run", containerd_burst(&engines, count));
    remove_bare(&engines, count);
    let of_docker = ("docker run", docker_burst(&engines, &archive, count)?);
    let aims = [
        ("process", Some(50.0), None),
        (
            "containerd",
            Some(bare.median() * AIM_FACTOR),
            Some(of_containerd),
        ),
        ("docker", None, Some(of_docker)),
    ];
    report.add(&Figure::times(
        "`ctr run --detach`, without a network",
        bare,
    ));
    let server = Server::start_in(&directory, Mode::Server, &[]).await?;
    let agent = join(&server, &engines, "process,containerd,docker")?;
    let (mut rest, client) = (server.rest().await?, server.grpc()?);
    objects::namespace(&mut rest).await?;
    objects::quiet(&mut rest).await?;
    for (runtime, aim, bare) in aims {
        server.pontoon(&format!("image load --runtime {runtime} hello.tar"))?;
        let workload = Workload {
            runtime,
            image: IMAGE,
            aim,
        };
        let measured = async {
            pods::singly(&mut rest, &client, workload, effort, report).await?;
            pods::at_once(&server, &client, workload, count, report).await
        };
        let measured = measured.await;
        remove_pods(&server)?;
        let name = format!("{count} pods at once, {workload}: all Ready");
        let mut figure = Figure::once(name, measured?);
        if let Some((peer, took)) = bare {
            let millis = took.as_secs_f64() * 1e3;
            figure = figure.aim(millis * BURST_AIM_FACTOR).against(peer, millis);
        }
        report.add(&figure);
    }
    drop(agent);
    server.stop()
}

/// Writes [`IMAGE`] to `hello.tar`.
pub fn image_archive(place: &Path) -> Result<PathBuf> {
    let image = Command::new(root().join("examples/hello/build.sh")).output()?;
    let archive = place.join("hello.tar");
    std::fs::write(&archive, image.stdout)?;
    Ok(archive)
}

fn ctr_run(engines: &Engines, archive: &Path, effort: Effort) -> Samples {
    let ctr = |words: String| engines.ctr(&format!("-n pontoon-bench {words}"));
    ctr(format!("images import {}", archive.display()));
    let mut times = Samples::default();
    for at in 0..=effort.samples {
        let begun = Instant::now();
        ctr(format!(
            "run --detach --null-io --cgroup /pontoon-bench {IMAGE} bare sleep 86400"
        ));
        if at > 0 {
            times.add_duration(begun.elapsed());
        }
        ctr("tasks rm --force bare".to_owned());
        ctr("containers rm bare".to_owned());
    }
    times
}

/// The time that `work` takes for all numbers below `count`.
fn at_once(count: usize, work: impl Fn(usize) -> String + Sync) -> Duration {
    let (begun, work) = (Instant::now(), &work);
    std::thread::scope(|scope| {
        for first in 0..STARTERS {
            scope.spawn(move || {
                (first..count)
                    .step_by(STARTERS)
                    .for_each(|at| drop(work(at)))
            });
        }
    });
    begun.elapsed()
}

/// The time until so many containers of [`IMAGE`] run, without a network.
pub fn containerd_burst(engines: &Engines, count: usize) -> Duration {
    at_once(count, |at| {
        let options = format!("--detach --null-io --cgroup /pontoon-bench-{at}");
        engines.ctr(&format!(
            "-n pontoon-bench run {options} {IMAGE} bare-{at} sleep 86400"
        ))
    })
}

fn remove_bare(engines: &Engines, count: usize) {
    at_once(count, |at| {
        engines.ctr(&format!("-n pontoon-bench tasks rm --force bare-{at}"));
        engines.ctr(&format!("-n pontoon-bench containers rm bare-{at}"))
    });
}

/// The same with Docker. The containers are gone afterwards.
fn docker_burst(engines: &Engines, archive: &Path, count: usize) -> Result<Duration> {
    // Debian 12's Docker reads no OCI layout.
    let copy = archive.with_extension("docker");
    let from = format!("oci-archive:{}", archive.display());
    let to = format!("docker-archive:{}:{IMAGE}", copy.display());
    pontoon_launcher::run(Command::new("skopeo").args(["copy", &from, &to]))?;
    engines.docker(&format!("load --input {}", copy.display()));
    let run = "run --detach --pull never --network none";
    let took = at_once(count, |at| {
        engines.docker(&format!("{run} --name bare-{at} {IMAGE} sleep 86400"))
    });
    at_once(count, |at| engines.docker(&format!("rm --force bare-{at}")));
    engines.docker(&format!("rmi {IMAGE}"));
    Ok(took)
}

/// A node with these runtimes.
pub fn join(server: &Server, engines: &Engines, runtimes: &str) -> Result<Daemon> {
    let token = server.pontoon(&arguments::create_token("agent").join(" "))?;
    let (url, data) = (&server.kubeconfig.server, server.home().join("agent"));
    let joining = ["--server", url, "--token", token.trim()];
    let mut command = Command::new(server::binary()?);
    command.args(arguments::agent("bench", &data, &joining));
    command.args(arguments::node_directories(server.home()));
    let agent = Daemon::spawn(command.args(engines.flags(runtimes)), "/dev/null")?;
    let wait = || server.pontoon("wait --for=condition=Ready node/bench");
    retry(PATIENCE, Duration::from_millis(20), wait).context("the node is not ready")?;
    Ok(agent)
}

/// Pods without grace leave the API at once, so their network namespaces tell when they are gone.
pub fn remove_pods(server: &Server) -> Result<()> {
    server.pontoon(&format!("delete pods --all -n {}", objects::NAMESPACE))?;
    eventually_within(Duration::from_secs(300), "the pods are gone", || {
        let left = mounts_below(server.home());
        left.is_empty().then_some(()).ok_or(format!("{left:?}"))
    });
    Ok(())
}
