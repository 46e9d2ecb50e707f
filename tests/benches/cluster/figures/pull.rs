//! Pulling and unpacking an image from a registry on this machine, beside `ctr image pull`.

use super::Effort;
use super::runtimes::{Daemon, join, pontoon};
use crate::report::{Figure, Report, Unit};
use crate::samples::Samples;
use crate::server::{Mode, Server};
use anyhow::{Result, ensure};
use pontoon_tests::{Engines, eventually, root};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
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
    let directory = tempfile::tempdir()?;
    let place = directory.path();
    let _registry = registry(place)?;
    let server = Server::start(Mode::Server, &directory).await?;
    let agent = join(&server, &engines, "process,containerd", place)?;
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
            let pushed = Command::new("sh")
                .args(["-ec", PUSH, "push"])
                .arg(root().join("examples/pack.sh"))
                .arg(&image)
                .current_dir(place)
                .output()?;
            ensure!(pushed.status.success(), "{pushed:?}");
            let begun = Instant::now();
            match *name {
                "ctr" => engines.ctr(&format!("-n pontoon-bench image pull --plain-http {image}")),
                runtime => pontoon(place, &format!("image pull --runtime {runtime} {image}"))?,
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
    report.add(&Figure::new(
        format!("{what}: `ctr image pull`"),
        Unit::Milliseconds,
        bare,
    ));
    for (runtime, times) in runtimes {
        report.add(
            &Figure::new(
                format!("{what}: {runtime} runtime"),
                Unit::Milliseconds,
                times,
            )
            .aim(aim),
        );
    }
    drop(agent);
    server.stop().await
}

fn registry(place: &Path) -> Result<Daemon> {
    let settings = serde_json::json!({
        "version": "0.1", "http": {"addr": REGISTRY},
        "storage": {"filesystem": {"rootdirectory": place.join("registry")}},
    });
    let path = place.join("registry.yml");
    fs::write(&path, format!("{settings:#}"))?;
    let registry = Daemon(
        Command::new("docker-registry")
            .arg("serve")
            .arg(path)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?,
    );
    eventually("the registry listens", || {
        std::net::TcpStream::connect(REGISTRY).map_err(|error| error.to_string())
    });
    Ok(registry)
}
