//! `run -i`, `--attach` and `--rm`: stays with a new pod until its program ends.
//!
//! A program starts before anybody can attach, and only its log has what it wrote until then. So
//! without a terminal all output comes from the log, and the attachment carries the input. A
//! terminal shows the log so far, and then the attachment.

use crate::{
    console::{Console, Input},
    error::CliError,
    exit,
    limits::{RUN_END, RUN_START},
    verbs::exec::{self, ExecArgs},
};
use futures::StreamExt as _;
use pontoon_client::{
    DeleteOptions,
    messages::{ExecStart, LogsRequest},
    streams::Said,
};
use pontoon_diagnosis::{fields, wait::obstacle};
use pontoon_operations::internal::{Found, Session, Subject, diagnosis::Faults, watching};
use serde_json::Value;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signals that ask a command to end. They are caught from when this is made.
pub(in crate::verbs) struct Interrupts([Signal; 3]);

/// The program of a pod that this command has created.
pub(in crate::verbs) struct Program<'a> {
    pub session: &'a Session,
    pub container: &'a str,
    pub stdin: bool,
    pub tty: bool,
    /// Whether its standard error goes to ours, and not to standard output.
    pub separates_errors: bool,
    pub pod: &'a Found,
}

impl Interrupts {
    pub(in crate::verbs) fn catch() -> Result<Self, CliError> {
        Ok(Self([
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            signal(SignalKind::hangup())?,
        ]))
    }

    /// Does the work, or drops it at the next signal.
    pub(in crate::verbs) async fn unless<T>(
        &mut self,
        work: impl Future<Output = Result<T, CliError>>,
    ) -> Result<T, CliError> {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            done = work => return done,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
        Err(CliError::Told(exit::INTERRUPTED))
    }
}

impl Program<'_> {
    /// Connects the console to the program, and gives its exit code.
    pub(in crate::verbs) async fn follow(&self, console: &mut Console) -> Result<u8, CliError> {
        Box::pin(self.started(console)).await?;
        if self.tty {
            return Box::pin(self.on_terminal(console)).await;
        }
        let input = console.take_input().filter(|_| self.stdin);
        let (logged, written) = tokio::try_join!(
            Box::pin(self.print_log(console, true, 0)),
            Box::pin(self.feed(input)),
        )?;
        if logged < written {
            return Err(CliError::hinted(
                "output is missing: the program wrote more than its log has kept",
                "`pontoon exec` and `pontoon cp` carry output of any size",
            ));
        }
        let code = Box::pin(self.exit_code()).await?;
        code.ok_or_else(|| {
            CliError::usage("the output has ended, but the pod reports no exit code")
        })
    }

    pub(in crate::verbs) async fn started(&self, console: &mut Console) -> Result<(), CliError> {
        let mut faults = Faults::default();
        let started = self.until(RUN_START, |pod| {
            if let Some(fault) = faults.news(obstacle(pod, self.session.now()).as_ref()) {
                console.note(fault);
            }
            let runs = self.status(pod).and_then(|it| it.pointer("/state/running"));
            let reason = self
                .status(pod)
                .map(|it| fields::text(it, "/state/terminated/reason"));
            if matches!(reason, Some("StartError" | "ContainerCannotRun")) {
                return Some(false);
            }
            let has_run = runs.is_some() || self.end(pod).is_some();
            (has_run || fields::text(pod, "/status/phase") == "Failed").then_some(has_run)
        });
        if Box::pin(started).await? == Some(true) {
            return Ok(());
        }
        let message = format!("pod {} has not started", fields::name(&self.pod.value));
        Err(CliError::timed_out(self.session, self.pod, message).await)
    }

    async fn on_terminal(&self, console: &mut Console) -> Result<u8, CliError> {
        let terminal = ExecArgs {
            target: fields::name(&self.pod.value).to_owned(),
            container: None,
            stdin: true,
            tty: true,
            quiet: true,
            command: Vec::new(),
        };
        let attached = Box::pin(self.session.client.attach(self.attachment())).await;
        let shown = Box::pin(self.print_log(console, false, 0)).await?;
        let carried = match attached {
            Ok(attached) => {
                console.note("If you see no prompt, press Enter.");
                Box::pin(terminal.carry(attached, true, console)).await
            }
            Err(error) => Err(error.into()),
        };
        let Err(error) = carried else { return carried };
        let code = Box::pin(self.ended_before(error)).await?;
        Box::pin(self.print_log(console, false, shown)).await?;
        Ok(code)
    }

    /// Sends input until the program ends. Gives the number of bytes that it wrote meanwhile.
    async fn feed(&self, input: Option<Input>) -> Result<usize, CliError> {
        let mut written = 0;
        let carried = async {
            let mut attached = Box::pin(self.session.client.attach(self.attachment())).await?;
            let count = async {
                while let Some(Said::Stdout(bytes) | Said::Stderr(bytes)) =
                    attached.output.next().await?
                {
                    written += bytes.len();
                }
                Ok::<_, CliError>(())
            };
            tokio::select! {
                counted = count => counted,
                () = exec::feed(input, attached.input.clone()) => Ok(()),
            }
        };
        let carried: Result<(), CliError> = carried.await;
        if let Err(error) = carried {
            Box::pin(self.ended_before(error)).await?;
        }
        Ok(written)
    }

    /// Prints the log but for its first `skip` bytes, and gives its length.
    async fn print_log(
        &self,
        console: &mut Console,
        follow: bool,
        skip: usize,
    ) -> Result<usize, CliError> {
        let request = LogsRequest {
            namespace: fields::namespace(&self.pod.value).to_owned(),
            pod: fields::name(&self.pod.value).to_owned(),
            container: self.container.to_owned(),
            follow,
            ..LogsRequest::default()
        };
        let mut chunks = self.session.client.log_chunks(request).await?;
        let mut length = 0;
        while let Some(chunk) = chunks.next().await.transpose()? {
            let new = &chunk.data[skip.saturating_sub(length).min(chunk.data.len())..];
            if chunk.is_stderr && self.separates_errors {
                console.error_bytes(new)?;
            } else {
                console.bytes(new)?;
            }
            length += chunk.data.len();
        }
        Ok(length)
    }

    /// A failed attachment is no error if the program was only quicker. Gives its exit code then.
    async fn ended_before(&self, error: CliError) -> Result<u8, CliError> {
        match &error {
            CliError::Server(cause) if matches!(cause.reason(), None | Some("Forbidden")) => {
                Err(error)
            }
            CliError::Output(_) => Err(error),
            _ => self.exit_code().await?.ok_or(error),
        }
    }

    async fn exit_code(&self) -> Result<Option<u8>, CliError> {
        let code = Box::pin(self.until(RUN_END, |pod| self.end(pod))).await?;
        Ok(code.map(|code| u8::try_from(code).unwrap_or(exit::ERROR)))
    }

    async fn until<T>(
        &self,
        patience: Duration,
        mut look: impl FnMut(&Value) -> Option<T>,
    ) -> Result<Option<T>, CliError> {
        let watched = Subject::from(self.pod);
        Box::pin(watching::until::<_, CliError>(
            self.session,
            &watched,
            Some(patience),
            |pod| {
                let pod = pod.filter(|pod| uid(pod) == uid(&self.pod.value));
                let pod = pod.ok_or_else(|| CliError::usage("the pod was deleted"))?;
                Ok(look(pod))
            },
        ))
        .await
    }

    fn attachment(&self) -> ExecStart {
        ExecStart {
            namespace: fields::namespace(&self.pod.value).to_owned(),
            pod: fields::name(&self.pod.value).to_owned(),
            container: self.container.to_owned(),
            command: Vec::new(),
            stdin: self.stdin,
            tty: self.tty,
            stdout: true,
            stderr: !self.tty,
        }
    }

    fn status<'p>(&self, pod: &'p Value) -> Option<&'p Value> {
        let statuses = fields::list(pod, "/status/containerStatuses");
        fields::find(statuses, "name", self.container)
    }

    fn end(&self, pod: &Value) -> Option<i64> {
        let status = self.status(pod)?;
        fields::integer(status, "/state/terminated/exitCode")
            .or_else(|| fields::integer(status, "/lastState/terminated/exitCode"))
    }
}

/// Deletes what this command created, and never another object of the same name.
pub(in crate::verbs) async fn remove(
    session: &Session,
    console: &mut Console,
    made: &[Found],
) -> Result<u8, CliError> {
    let mut code = exit::OK;
    for object in made {
        let (kind, name) = (&object.resource.singular, fields::name(&object.value));
        let options = DeleteOptions {
            uid: uid(&object.value).to_owned(),
            ..DeleteOptions::default()
        };
        let target = Subject::from(object).target();
        match session.client.delete(target, options).await {
            Err(error) if !error.is_not_found() && !error.is_conflict() => {
                console.note(&format!("error: {kind} {name:?} is not deleted: {error}"));
                code = exit::ERROR;
            }
            _ => console.note(&format!("{kind} {name:?} deleted")),
        }
    }
    Ok(code)
}

/// Waits a little for the pod's name to be free, for the next command of a script.
pub(in crate::verbs) async fn gone(session: &Session, pod: &Found) -> Result<bool, CliError> {
    let watched = Subject::from(pod);
    Ok(Box::pin(watching::until_gone(
        session,
        &watched,
        uid(&pod.value),
        Some(RUN_END),
    ))
    .await?)
}

fn uid(object: &Value) -> &str {
    fields::text(object, "/metadata/uid")
}
