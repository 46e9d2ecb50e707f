//! Pulling and unpacking an image from a registry on this machine, beside `ctr image pull`.

use super::Effort;
use super::runtimes::join;
use crate::report::{Figure, Report};
use crate::samples::Samples;
use crate::server::{Mode, Server};
use anyhow::Result;
use pontoon_launcher::{Daemon, run};
use pontoon_tests::{Engines, eventually, root};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

const REGISTRY: &str = "127.0.0.1:5000";

/// Pushes the image `$2` with one layer in gzip: Python's library, and a file that makes it unlike
/// all other layers. So no pull finds anything on the node.
const PUSH: &str = r#"
[ -d files ] || { mkdir files; cp -a /usr/lib/python3.* files; }
echo "$2" >files/name
"$1" files "$2" '{}' >image.tar
skopeo copy --quiet --dest-tls-verify=false oci-archive:image.tar "docker://$2"
sync --file-system .
"#;

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let engines = Engines::start(&root());
    // On the file system that containerd has.
    let directory = Arc::new(tempfile::tempdir()?);
    let place = directory.path();
    let _registry = registry(place)?;
    let server = Server::start_in(&directory, Mode::Server, &[]).await?;
    let agent = join(&server, &engines, "process,containerd")?;
    let settings = place.join("agent/registries").join(REGISTRY);
    fs::create_dir_all(&settings)?;
    fs::write(
        settings.join("hosts.toml"),
        format!("server = \"http://{REGISTRY}\"\n"),
    )?;
    let mut pullers = ["ctr", "containerd", "process"].map(|name| (name, Samples::default()));
    for round in 0..effort.repetitions {
        for (name, times) in &mut pullers {
            let image = format!("{REGISTRY}/{name}:{round}");
            let mut push = Command::new("sh");
            push.args(["-ec", PUSH, "push"]).current_dir(place);
            run(push.arg(root().join("examples/pack.sh")).arg(&image))?;
            let begun = Instant::now();
            match *name {
                "ctr" => engines.ctr(&format!("-n pontoon-bench image pull --plain-http {image}")),
                runtime => server.pontoon(&format!("image pull --runtime {runtime} {image}"))?,
            };
            times.add_duration(begun.elapsed());
        }
    }
    let what = format!(
        "pull and unpack {} MB",
        fs::metadata(place.join("image.tar"))?.len() / 1_000_000
    );
    let [(_, bare), runtimes @ ..] = pullers;
    let aim = bare.median();
    report.add(&Figure::times(format!("{what}: `ctr image pull`"), bare));
    for (runtime, times) in runtimes {
        report.add(&Figure::times(format!("{what}: {runtime} runtime"), times).aim(aim));
    }
    drop(agent);
    server.stop()
}

fn registry(place: &Path) -> Result<Daemon> {
    let settings = serde_json::json!({
        "version": "0.1", "http": {"addr": REGISTRY},
        "storage": {"filesystem": {"rootdirectory": place.join("registry")}},
    });
    let path = place.join("registry.yml");
    fs::write(&path, format!("{settings:#}"))?;
    let mut command = Command::new("docker-registry");
    let registry = Daemon::spawn(command.arg("serve").arg(path), "/dev/null")?;
    eventually("the registry listens", || {
        std::net::TcpStream::connect(REGISTRY).map_err(|error| error.to_string())
    });
    Ok(registry)
}
