//! From creating a pod of an image to seeing it Ready on each runtime, beside `ctr run`.

use super::pods::{self, Workload};
use super::{Effort, objects};
use crate::report::{Figure, Report, Unit};
use crate::samples::Samples;
use crate::server::{self, Mode, Server};
use anyhow::{Result, ensure};
use pontoon_tests::{Engines, eventually, eventually_within, mounts_below, root};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

pub const IMAGE: &str = "example.test/hello:1";

/// Made at once: a node takes 110.
const BURST: usize = 100;

/// A pod of containerd may take this many times as long as `ctr run`.
const AIM_FACTOR: f64 = 1.3;

/// Killed when dropped.
pub struct Daemon(pub Child);

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    ensure!(nix::unistd::Uid::effective().is_root(), "it needs root");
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
    report.add(&Figure::new(
        "`ctr run --detach`, without a network",
        Unit::Milliseconds,
        bare,
    ));
    let server = Server::start(Mode::Server, &directory).await?;
    let agent = join(&server, &engines, "process,containerd,docker", place)?;
    let (mut rest, client) = (server.rest().await?, server.grpc()?);
    objects::namespace(&mut rest).await?;
    objects::quiet(&mut rest).await?;
    for (runtime, aim) in aims {
        pontoon(place, &format!("image load --runtime {runtime} hello.tar"))?;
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
        remove_pods(place)?;
        measured?;
    }
    drop(agent);
    server.stop().await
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
pub fn join(server: &Server, engines: &Engines, runtimes: &str, place: &Path) -> Result<Daemon> {
    let token = pontoon(place, "cluster token create --role agent")?;
    let agent = Command::new(server::binary()?)
        .args(["agent", "--node-name", "bench", "--token", token.trim()])
        .args(["--server", &server.kubeconfig.server])
        .args(engines.flags(runtimes))
        .arg("--data-dir")
        .arg(place.join("agent"))
        .arg("--kubelet-dir")
        .arg(place.join("kubelet"))
        .arg("--container-logs")
        .arg(place.join("logs"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let agent = Daemon(agent);
    eventually("the node is ready", || {
        pontoon(place, "wait --for=condition=Ready node/bench").map_err(|error| error.to_string())
    });
    Ok(agent)
}

/// Pods without grace leave the API at once, so their network namespaces tell when they are gone.
pub fn remove_pods(place: &Path) -> Result<()> {
    pontoon(
        place,
        &format!("delete pods --all -n {}", objects::NAMESPACE),
    )?;
    eventually_within(Duration::from_secs(300), "the pods are gone", || {
        let left = mounts_below(place);
        left.is_empty().then_some(()).ok_or(format!("{left:?}"))
    });
    Ok(())
}

pub fn pontoon(place: &Path, words: &str) -> Result<String> {
    let output = Command::new(server::binary()?)
        .args(words.split(' '))
        .env("KUBECONFIG", place.join("data/admin.kubeconfig"))
        .current_dir(place)
        .output()?;
    ensure!(output.status.success(), "pontoon {words}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
