//! A shell in a container.

use crate::tab::{Tab, Visit};
use crate::{debug, limits, logs, problem::Problem, route::Address};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use pontoon_client::{
    messages::ExecStart,
    streams::{Exec, Said},
};
use serde_json::json;
use std::{rc::Rc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, mpsc::Receiver};

const START: &str = "export TERM=xterm-256color; command -v bash >/dev/null && exec bash; exec sh";

/// With its bytes in the team's budget.
pub type QueuedInput = (Input, OwnedSemaphorePermit);

pub enum Input {
    Text(String),
    Size(u16, u16),
}

pub async fn show(tab: Rc<Tab>, visit: Rc<Visit>, pod: Address, typed: Receiver<QueuedInput>) {
    let text = match Box::pin(relay(&tab, &visit, pod, typed)).await {
        Ok(code) => format!("The shell ended with code {code}."),
        Err(problem) => problem.text,
    };
    tab.send(json!({"type": "ended", "visit": visit.number, "text": text}))
        .await;
}

async fn await_start(
    tab: &Tab,
    visit: &Visit,
    pod: &Address,
    container: &str,
) -> Result<(), Problem> {
    loop {
        let (_, object) = tab.user().read(pod).await?;
        let text = debug::waits_for(&object, container)?.unwrap_or_default();
        tab.send(json!({"type": "waiting", "visit": visit.number, "text": text}))
            .await;
        if text.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(limits::TICK).await;
    }
}

async fn relay(
    tab: &Tab,
    visit: &Visit,
    pod: Address,
    mut typed: Receiver<QueuedInput>,
) -> Result<i32, Problem> {
    let (_, object) = tab.user().read(&pod).await?;
    let containers = logs::containers(&object);
    let container = match visit.route.query.get("container") {
        "" => containers.first().map_or("", String::as_str),
        chosen => chosen,
    };
    if debug::waits_for(&object, container)?.is_some() {
        Box::pin(await_start(tab, visit, &pod, container)).await?;
    }
    let start = ExecStart {
        namespace: pod.namespace,
        pod: pod.name,
        container: container.to_owned(),
        command: debug::command(&object, container, START),
        stdin: true,
        tty: true,
        stdout: true,
        stderr: false,
    };
    let client = tab.user().cluster.client().clone();
    let Exec { input, mut output } = Box::pin(client.exec(start)).await?;
    let write = async {
        while let Some((next, _bytes)) = typed.recv().await {
            // If the shell has ended, its output says how.
            let _ = match next {
                Input::Text(text) => input.write(text.into()).await,
                Input::Size(columns, rows) => input.resize(columns.into(), rows.into()).await,
            };
        }
    };
    let read = async {
        while let Some(said) = output.next().await? {
            let bytes = match said {
                Said::Stdout(bytes) | Said::Stderr(bytes) => bytes,
                Said::Exit(code) => return Ok(code),
            };
            tab.send(
                json!({"type": "output", "visit": visit.number, "data": STANDARD.encode(&bytes)}),
            )
            .await;
            let pause = bytes.len() / limits::SHELL_BYTES_PER_MILLISECOND;
            tokio::time::sleep(Duration::from_millis(pause as u64)).await;
        }
        Err(Problem::from("The connection to the shell was lost."))
    };
    tokio::select! {
        () = write => Err("The shell was ended because it did not keep up with its input.".into()),
        ended = read => ended,
    }
}
