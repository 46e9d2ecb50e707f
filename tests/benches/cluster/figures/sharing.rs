//! A quiet user's latency while another team sends all that it can.

use super::objects::{self, NAMESPACE};
use crate::{
    figures::Effort,
    report::{Figure, Report, Unit},
    rest::Rest,
    samples::Samples,
    server::{Mode, Server},
};
use anyhow::Result;
use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt as _;
use pontoon_identity::Kubeconfig;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const QUIET: &str = "system:serviceaccount:quiet:one";

const LOUD: [&str; 4] = [
    "system:serviceaccount:loud:a",
    "system:serviceaccount:loud:b",
    "system:serviceaccount:loud:c",
    "system:serviceaccount:loud:d",
];

/// Connections of the loud team. Each asks again as soon as it is answered.
const CLIENTS: usize = 256;

/// Between two requests of the quiet user.
const PAUSE: Duration = Duration::from_millis(5);

/// The p99 under load, in times of that on an idle server.
const AIM: f64 = 3.0;

/// A method, a path below the namespace, and a body.
type Flood = (Method, &'static str, Bytes);

fn floods() -> [(&'static str, Flood); 4] {
    let small = json!({"metadata": {"generateName": "loud-"}, "data": {"value": "x".repeat(256)}});
    let twice: Vec<String> = (0..70_000)
        .map(|at| format!(r#""{at:05}":0,"{at:05}":0"#))
        .collect();
    [
        ("gets", (Method::GET, "configmaps/read", Bytes::new())),
        (
            "lists of pods",
            (
                Method::GET,
                "pods?fieldSelector=status.phase=Failed",
                Bytes::new(),
            ),
        ),
        (
            "bodies of 1.4 MB",
            (
                Method::POST,
                "configmaps",
                format!("{{{}}}", twice.join(",")).into(),
            ),
        ),
        (
            "writes",
            (Method::POST, "configmaps", small.to_string().into()),
        ),
    ]
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let server = objects::cluster(Mode::Server).await?;
    let mut quiet = prepare(&server, effort).await?;
    let idle = latencies(&mut quiet, effort).await?;
    for (verb, samples) in ["get", "update"].iter().zip(&idle) {
        let name = format!("a quiet user's {verb} on an idle server");
        report.add(&Figure::times(name, samples.clone()).latencies(samples.clone()));
    }
    for (what, flood) in floods() {
        let (served, began) = (Arc::new(AtomicUsize::new(0)), Instant::now());
        let loud = send(server.kubeconfig.clone(), flood, served.clone())?;
        tokio::time::sleep(effort.warm_up).await;
        let busy = latencies(&mut quiet, effort).await;
        let rate = served.load(Relaxed) as f64 / began.elapsed().as_secs_f64();
        loud.shutdown_background();
        for ((verb, busy), idle) in ["get", "update"].iter().zip(busy?).zip(&idle) {
            let ratio = busy.percentile(99.0) / idle.percentile(99.0);
            let name = format!("p99 of a quiet user's {verb} beside {what}, against idle");
            let figure = Figure::one(name, Unit::Count, ratio).latencies(busy);
            report.add(&figure.aim(AIM).peer(format!("the loud team: {rate:.0} /s")));
        }
    }
    server.stop()
}

async fn prepare(server: &Server, effort: Effort) -> Result<Rest> {
    let mut rest = server.rest().await?;
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": "teams"},
        "roleRef": {"kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "Group", "name": "system:serviceaccounts"}],
    });
    let map = |name| serde_json::from_slice(&objects::config_map(name));
    objects::apply(server, [binding, map("read")?, map("written")?]).await?;
    objects::pods(server, 0, effort.of(1_000)).await?;
    rest.user = Some(QUIET);
    Ok(rest)
}

/// Of gets and of updates.
async fn latencies(quiet: &mut Rest, effort: Effort) -> Result<[Samples; 2]> {
    let path = format!("/api/v1/namespaces/{NAMESPACE}/configmaps/written");
    let (mut both, began) = ([Samples::default(), Samples::default()], Instant::now());
    while began.elapsed() < effort.period * u32::try_from(effort.repetitions)? {
        let changed = json!({"metadata": {"name": "written"}, "data": {"at": format!("{:?}", began.elapsed())}});
        let requests = [
            (Method::GET, Bytes::new()),
            (Method::PUT, changed.to_string().into()),
        ];
        for ((method, body), samples) in requests.into_iter().zip(&mut both) {
            tokio::time::sleep(PAUSE).await;
            let sent = Instant::now();
            quiet.call(method, &path, body).await?;
            samples.add_duration(sent.elapsed());
        }
    }
    Ok(both)
}

/// Floods until the runtime ends. It has a thread of its own, so that the quiet user does not wait
/// for it in this process. `served` counts the answers that are not 429.
fn send(
    kubeconfig: Kubeconfig,
    (method, path, body): Flood,
    served: Arc<AtomicUsize>,
) -> Result<tokio::runtime::Runtime> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let path = format!("/api/v1/namespaces/{NAMESPACE}/{path}");
    let client = move |user| {
        let (kubeconfig, served) = (kubeconfig.clone(), served.clone());
        let (method, path, body) = (method.clone(), path.clone(), body.clone());
        async move {
            loop {
                let mut rest = Rest::connect(&kubeconfig).await?;
                rest.user = Some(user);
                while let Ok(answer) = rest.send(method.clone(), &path, body.clone()).await {
                    served.fetch_add(usize::from(answer.status() != 429), Relaxed);
                    answer.into_body().collect().await?;
                }
            }
        }
    };
    runtime.spawn(async move {
        let mut clients: JoinSet<Result<()>> =
            LOUD.into_iter().cycle().take(CLIENTS).map(client).collect();
        while let Some(Ok(Err(error))) = clients.join_next().await {
            println!("a client of the loud team has stopped: {error:#}");
        }
    });
    Ok(runtime)
}
