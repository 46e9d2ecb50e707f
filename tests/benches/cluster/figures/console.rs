//! The web console in front of a large cluster. Times end when a message reaches the tab, so a
//! browser's drawing is not in them.
//!
//! A cold page is the first that a new console shows. A warm page is the same one opened again.

use super::footprint::SETTLE;
use super::hollow::Hollow;
use super::scale::{self, REPLICAS};
use crate::figures::Effort;
use crate::report::{Figure, Report, Unit};
use crate::server::{self, ANY_PORT, Mode, Server};
use crate::usage::megabytes;
use crate::{samples::Samples, tab::Tab};
use anyhow::{Result, ensure};
use serde_json::json;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// Each address, with a text that an error page lacks.
const PAGES: [(&str, &str); 14] = [
    ("/", "app-"),
    ("/r/pods", "app-0-"),
    ("/r/pods?sort=-Age", "app-"),
    ("/r/pods?q=app-77-", "/app-77-"),
    ("/r/pods?ns=team-1", "app-1-"),
    ("/r/deployments.apps", "app-0"),
    ("/r/nodes", "Ready"),
    ("/r/deployments.apps/team-0/app-0", "app-0-"),
    ("/r/deployments.apps/team-0/app-0/yaml", "replicas"),
    ("/r/services/team-0/app-0", "app-0-"),
    ("/search?q=app-77-", "/app-77-"),
    ("/history", "/history/"),
    ("/kinds", "/r/pods"),
    ("/apply", "textarea"),
];

/// Of a node, which has room for 110.
const PODS_OF_NODE: usize = 100;

/// Only the cold overview.
pub async fn overview(effort: Effort, report: &mut Report) -> Result<()> {
    let (hollow, name) = Box::pin(cluster(effort)).await?;
    let mut tab = Tab::start(hollow.server()).await?;
    visit(&mut tab, PAGES[0], 1, &format!("{name}: /, cold"), report).await
}

/// With the beginning of its figures' names.
async fn cluster(effort: Effort) -> Result<(Hollow, String)> {
    let deployments = effort.of(100_000).div_ceil(REPLICAS);
    let pods = deployments * REPLICAS;
    let hollow = Box::pin(Hollow::start(pods / PODS_OF_NODE)).await?;
    Box::pin(scale::fill(&hollow, deployments)).await?;
    Ok((hollow, format!("console, {pods} pods")))
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    Box::pin(idle(effort, report)).await?;
    let (hollow, name) = Box::pin(cluster(effort)).await?;
    let server = hollow.server();
    for page in PAGES {
        let mut tab = Tab::start(server).await?;
        let url = page.0;
        visit(&mut tab, page, 1, &format!("{name}: {url}, cold"), report).await?;
        if url == "/" {
            let bytes = tab.file_bytes().await? + tab.bytes;
            let what = format!("{name}: the first page until it is complete, with its files");
            report.add(&Figure::one(what, Unit::Bytes, bytes as f64).aim(100_000.0));
        }
        let what = format!("{name}: {url}, warm");
        visit(&mut tab, page, effort.samples, &what, report).await?;
    }
    let mut tab = Tab::start(server).await?;
    for (url, prefix) in [("/r/pods", "listed"), ("/", "surveyed")] {
        tab.open(url).await?;
        tab.until(|page| page.complete).await?;
        let times = Box::pin(changes(server, &mut tab, prefix, effort)).await?;
        let what = format!("{name}: from a new broken pod to its message on {url}");
        report.add(&Figure::times(what, times).aim(500.0));
    }
    for (field, when) in [("VmRSS", "after"), ("VmHWM", "at most, with")] {
        let what = format!("{name}: resident {when} these two pages");
        let size = megabytes(tab.pid()?, field)?;
        report.add(&Figure::one(what, Unit::Megabytes, size));
    }
    Ok(())
}

async fn visit(
    tab: &mut Tab,
    (url, text): (&str, &str),
    times: usize,
    name: &str,
    report: &mut Report,
) -> Result<()> {
    let (mut first, mut complete) = (Samples::default(), Samples::default());
    for _ in 0..times {
        let began = Instant::now();
        tab.open(url).await?;
        let mut page = tab.until(|_| true).await?;
        first.add_duration(began.elapsed());
        if !page.complete {
            page = tab.until(|page| page.complete).await?;
        }
        complete.add_duration(began.elapsed());
        ensure!(
            page.html.contains(text),
            "{url} lacks {text}: {}",
            page.html
        );
    }
    for (what, values) in [("first answer", first), ("complete", complete)] {
        let needs_survey = (url, times, what) == ("/", 1, "complete");
        let aim = if needs_survey { 1_000.0 } else { 100.0 };
        report.add(&Figure::times(format!("{name}, {what}"), values).aim(aim));
    }
    Ok(())
}

/// Makes pods that fit on no node. Their namespace comes first in a list.
async fn changes(server: &Server, tab: &mut Tab, prefix: &str, effort: Effort) -> Result<Samples> {
    let path = "/api/v1/namespaces/default/pods";
    let spec = json!({"nodeSelector": {"no": "node"}, "containers": [{"name": "app", "image": "example.test/app:1"}]});
    let mut times = Samples::default();
    for number in 0..effort.samples {
        // Changes come at any time between two updates of the page.
        tokio::time::sleep(Duration::from_millis(number as u64 * 137 % 500)).await;
        let name = format!("{prefix}-{number:03}");
        let pod = json!({"metadata": {"name": name}, "spec": spec});
        // The latest changes name the pod too, but not as a row or a finding does.
        let marks = [format!(">{name}<"), format!("Pod default/{name}")];
        let has_it = |html: &str| marks.iter().any(|mark| html.contains(mark));
        let (mut rest, began) = (server.rest().await?, Instant::now());
        rest.create(path, &pod).await?;
        tab.until(|page| has_it(&page.html)).await?;
        times.add_duration(began.elapsed());
        server
            .rest()
            .await?
            .delete(&format!("{path}/{name}"))
            .await?;
        tab.until(|page| !has_it(&page.html)).await?;
    }
    Ok(times)
}

/// What a server pays for a console that nobody has opened.
async fn idle(effort: Effort, report: &mut Report) -> Result<()> {
    let program = server::binary()?;
    let on = resident(&program, &["--console-listen=127.0.0.1:0"], effort).await?;
    let mut others = vec![("console-listen off", program)];
    others.extend(std::env::var_os("PONTOON_OLD_BIN").map(|old| ("PONTOON_OLD_BIN", old.into())));
    let name = "idle server, console-listen on";
    report.add(&Figure::new(name, Unit::Megabytes, on.clone()));
    for (other, program) in others {
        let without = resident(&program, &[], effort).await?;
        let more = on.median() - without.median();
        let what = format!("idle server, {other}");
        report.add(&Figure::new(what, Unit::Megabytes, without));
        let what = format!("{name}: more than {other}");
        report.add(&Figure::one(what, Unit::Megabytes, more).aim(5.0));
    }
    Ok(())
}

async fn resident(program: &Path, settings: &[&str], effort: Effort) -> Result<Samples> {
    let mut sizes = Samples::default();
    for _ in 0..effort.repetitions {
        let (command, directory) = (Command::new(program), server::directory()?);
        let server =
            Server::start_command(command, Mode::Server, &directory, ANY_PORT, settings).await?;
        tokio::time::sleep(SETTLE).await;
        sizes.add(megabytes(server.pid(), "VmRSS")?);
        server.stop()?;
    }
    Ok(sizes)
}
