//! From creating a pod of an image to seeing it Ready on each runtime, beside `ctr run`.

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

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    crate::isolation::require_root()?;
    let engines = Engines::start(&root());
    let directory = server::directory()?;
    let place = directory.path();
    let archive = image_archive(place)?;
    let bare = ctr_run(&engines, &archive, effort);
    let aims = [
        ("process", Some(50.0)),
        ("containerd", Some(bare.median() * AIM_FACTOR)),
        ("docker", None),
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
    for (runtime, aim) in aims {
        server.pontoon(&format!("image load --runtime {runtime} hello.tar"))?;
        let workload = Workload {
            runtime,
            image: IMAGE,
            aim,
        };
        let measured = async {
            pods::singly(&mut rest, &client, workload, effort, report).await?;
            pods::at_once(&server, &client, workload, effort.of(BURST), report).await
        };
        let measured = measured.await;
        remove_pods(&server)?;
        measured?;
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
