//! `exec`: a command in a container, with or without a terminal. Its exit code becomes ours.

use crate::{
    arguments,
    console::{Console, Input},
    error::CliError,
    exit,
};
use bytes::Bytes;
use pontoon_client::{
    internal::messages::ExecOverrides,
    messages::ExecStart,
    streams::{Exec, ExecStdin, Said},
};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Session, pods};
use rustix::termios::{self, OptionalActions, Termios};
use tokio::{
    io::AsyncReadExt as _,
    signal::unix::{SignalKind, signal},
};

/// Read of standard input at once, in bytes.
const INPUT_BYTES: usize = 32 << 10;

/// Arguments of `exec`.
#[derive(Debug, clap::Args)]
pub struct ExecArgs {
    /// POD or TYPE/NAME such as deploy/web.
    #[arg(value_name = "POD | TYPE/NAME")]
    pub target: String,
    /// The container's name.
    #[arg(short, long, value_name = "NAME")]
    pub container: Option<String>,
    /// Send standard input to the command.
    #[arg(short = 'i', long)]
    pub stdin: bool,
    /// Give the command a terminal.
    #[arg(short = 't', long)]
    pub tty: bool,
    /// Print nothing but the command's output.
    #[arg(short, long)]
    pub quiet: bool,
    /// The command, after --.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<String>,
}

/// `exec` with all its flags.
#[derive(Debug, clap::Args)]
pub(crate) struct ExecOptions {
    #[command(flatten)]
    pub args: ExecArgs,
    /// Run as this user of the container, by name or number.
    #[arg(
        id = "exec_user",
        short = 'u',
        long = "user",
        value_name = "USER[:GROUP]"
    )]
    pub user: Option<String>,
    /// Run in this directory.
    #[arg(short, long, value_name = "PATH")]
    pub workdir: Option<String>,
    /// Set a variable. Without a value, it has yours. Can be repeated.
    #[arg(short, long, value_name = "NAME[=VALUE]")]
    pub env: Vec<String>,
}

impl From<ExecArgs> for ExecOptions {
    fn from(args: ExecArgs) -> Self {
        Self {
            args,
            user: None,
            workdir: None,
            env: Vec::new(),
        }
    }
}

impl ExecOptions {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let overrides = self.overrides();
        let (start, _) = self.args.start(session, console).await?;
        let tty = start.tty;
        let exec = if overrides == ExecOverrides::default() {
            session.client.exec(start).await?
        } else {
            session.client.exec_with(start, overrides).await?
        };
        self.args.carry(exec, tty, console).await
    }

    fn overrides(&self) -> ExecOverrides {
        let env = self.env.iter().filter_map(|it| match it.split_once('=') {
            Some((name, value)) => Some((name.to_owned(), value.to_owned())),
            None => Some((it.clone(), crate::invocation::variable(it)?)),
        });
        ExecOverrides {
            user: self.user.clone().unwrap_or_default(),
            working_dir: self.workdir.clone().unwrap_or_default(),
            env: env.collect(),
        }
    }
}

impl ExecArgs {
    /// Connects the console to a program until it ends, and gives its exit code.
    pub(super) async fn carry(
        &self,
        exec: Exec,
        tty: bool,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        // The terminal is ours again when this is dropped, however the command ends.
        let raw = if tty && console.terminal().input {
            RawMode::enter()?
        } else {
            None
        };
        let input = if self.stdin {
            console.take_input()
        } else {
            None
        };
        let feeding = feed(input, exec.input.clone());
        let resizing = resize(tty, exec.input);
        tokio::pin!(feeding, resizing);
        let mut output = exec.output;
        let code = loop {
            let said = tokio::select! {
                said = output.next() => said,
                () = &mut feeding => unreachable!("sending never completes"),
                () = &mut resizing => unreachable!("sending never completes"),
            };
            match said? {
                Some(Said::Stdout(bytes)) => console.bytes(&bytes)?,
                Some(Said::Stderr(bytes)) => console.error_bytes(&bytes)?,
                Some(Said::Exit(code)) => break code,
                None => {
                    drop(raw);
                    return Err(CliError::usage(
                        "the stream ended without the command's exit code",
                    ));
                }
            }
        };
        drop(raw);
        if code != 0 && !self.quiet {
            console.note(&format!("command terminated with exit code {code}"));
        }
        Ok(u8::try_from(code).unwrap_or(exit::ERROR))
    }

    /// What to ask the server for, and the pod.
    pub(super) async fn start(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<(ExecStart, serde_json::Value), CliError> {
        let (resource, name) = arguments::object(session, &self.target).await?;
        let pod = pods::one(session, &resource, &name).await?.value;
        Ok((self.start_in(&pod, console)?, pod))
    }

    /// What to ask the server for in this pod.
    pub(super) fn start_in(
        &self,
        pod: &serde_json::Value,
        console: &mut Console,
    ) -> Result<ExecStart, CliError> {
        let phase = fields::text(pod, "/status/phase");
        if phase == "Succeeded" || phase == "Failed" {
            return Err(CliError::usage(format!(
                "cannot exec into a container in a completed pod; current phase is {phase}"
            )));
        }
        let notes = (!self.quiet).then_some(&mut *console);
        let container = arguments::container(pod, self.container.as_deref(), notes)?;
        let mut tty = self.tty;
        if tty && !console.terminal().input {
            console.note("Unable to use a TTY - input is not a terminal or the right kind of file");
            tty = false;
        }
        Ok(ExecStart {
            namespace: fields::namespace(pod).to_owned(),
            pod: fields::name(pod).to_owned(),
            container: container.to_owned(),
            command: self.command.clone(),
            stdin: self.stdin,
            tty,
            stdout: true,
            // A terminal has one stream.
            stderr: !tty,
        })
    }
}

/// Passes input on, and its end. Completes never: the command decides when it is over.
pub(super) async fn feed(input: Option<Input>, to: ExecStdin) {
    if let Some(mut input) = input {
        let mut buffer = vec![0; INPUT_BYTES];
        loop {
            let read = input.read(&mut buffer).await.unwrap_or(0);
            let sent = match read {
                0 => to.close().await,
                read => to.write(Bytes::copy_from_slice(&buffer[..read])).await,
            };
            if read == 0 || sent.is_err() {
                break;
            }
        }
    }
    std::future::pending().await
}

/// Tells the command's terminal the size of ours, and each change of it. Completes never.
async fn resize(tty: bool, to: ExecStdin) {
    if tty && let Ok(mut changed) = signal(SignalKind::window_change()) {
        while let Ok(size) = termios::tcgetwinsize(std::io::stdout()) {
            if to
                .resize(size.ws_col.into(), size.ws_row.into())
                .await
                .is_err()
            {
                break;
            }
            if changed.recv().await.is_none() {
                break;
            }
        }
    }
    std::future::pending().await
}

/// The terminal passes every key on instead of acting on it, until this is dropped.
struct RawMode(Termios);

impl RawMode {
    fn enter() -> Result<Option<Self>, CliError> {
        let Ok(before) = termios::tcgetattr(std::io::stdin()) else {
            return Ok(None);
        };
        let mut raw = before.clone();
        raw.make_raw();
        termios::tcsetattr(std::io::stdin(), OptionalActions::Now, &raw)
            .map_err(|error| CliError::Output(error.into()))?;
        Ok(Some(Self(before)))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        let _ = termios::tcsetattr(std::io::stdin(), OptionalActions::Now, &self.0);
    }
}
