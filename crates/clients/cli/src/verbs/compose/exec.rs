//! `compose exec`.

use super::scope::{Scope, belongs};
use crate::verbs::exec::{self, ExecOptions};
use crate::{console::Console, error::CliError};
use clap::ArgAction;
use pontoon_compose::internal::ServiceState;
use pontoon_compose_client::internal::Sources;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use pontoon_types::internal::suggest;
use std::num::NonZeroUsize;

/// The API has no exec without a connection, so a shell leaves the command behind.
const DETACH: &str = r#"command -v "$1" >/dev/null || { echo "$1: not found" >&2; exit 127; }
"$@" </dev/null >/dev/null 2>&1 &"#;

#[derive(Debug, clap::Args)]
pub(super) struct ExecArgs {
    /// Run the command in the background. The image needs sh.
    #[arg(short, long)]
    detach: bool,
    /// Which replica, counted from the oldest.
    #[arg(long, value_name = "NUMBER", default_value = "1")]
    index: NonZeroUsize,
    /// Not supported.
    #[arg(long, hide = true)]
    privileged: bool,
    #[command(flatten)]
    process: ProcessArgs,
}

// What `exec` and `run` share.
#[derive(Debug, clap::Args)]
pub(super) struct ProcessArgs {
    /// Run as this user.
    #[arg(short, long, value_name = "USER[:GROUP]")]
    pub user: Option<String>,
    /// The working directory.
    #[arg(short, long, value_name = "DIRECTORY")]
    pub workdir: Option<String>,
    /// Set a variable, or pass on one of yours; may be repeated.
    #[arg(short, long, value_name = "NAME[=VALUE]")]
    pub env: Vec<String>,
    /// Send standard input to the command.
    #[arg(short, long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true")]
    pub interactive: bool,
    /// Give the command a terminal, if input and output are one.
    #[arg(short, long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true")]
    tty: bool,
    /// Give the command no terminal.
    #[arg(short = 'T', long, alias = "no-TTY")]
    no_tty: bool,
    /// The service, and then the command. Flags behind the service are the command's.
    #[arg(value_name = "SERVICE [COMMAND]", required = true, num_args = 1.., trailing_var_arg = true)]
    words: Vec<String>,
}

impl ExecArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        super::unsupported(
            self.privileged,
            "--privileged",
            "use --user root, or `pontoon compose run --cap-add`",
        )?;
        let (process, key) = (&self.process, self.process.service());
        if process.program().is_empty() {
            return Err(CliError::hinted(
                "exec needs a command",
                suggest!("pontoon compose exec {} sh", key).to_string(),
            ));
        }
        let scope = Scope::open(session, console, sources).await?;
        let mut command = Vec::new();
        if self.detach {
            command.extend(["sh", "-c", DETACH, "sh"].map(str::to_owned));
        }
        command.extend_from_slice(process.program());
        let args = exec::ExecArgs {
            target: running_pod(&scope, key, self.index).await?,
            container: None,
            stdin: !self.detach && process.interactive,
            tty: !self.detach && process.has_terminal(console),
            quiet: true,
            command,
        };
        let options = ExecOptions {
            args,
            user: process.user.clone(),
            workdir: process.workdir.clone(),
            env: process.env.clone(),
        };
        let inside = session.in_namespace(&scope.namespace);
        Box::pin(options.run(&inside, console)).await
    }
}

impl ProcessArgs {
    pub fn service(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }

    pub fn program(&self) -> &[String] {
        match self.words.as_slice() {
            [_, dashes, rest @ ..] if dashes == "--" => rest,
            [_, rest @ ..] => rest,
            [] => &[],
        }
    }

    /// A terminal would change the line ends of output that goes to a file.
    pub fn has_terminal(&self, console: &Console) -> bool {
        let terminal = console.terminal();
        self.tty && !self.no_tty && self.interactive && terminal.input && terminal.output
    }
}

/// The name of a service's pod, counted from the oldest.
pub(super) async fn running_pod(
    scope: &Scope<'_>,
    key: &str,
    index: NonZeroUsize,
) -> Result<String, CliError> {
    let (services, mut pods) = (
        scope.choose(&[key.to_owned()])?,
        scope.list(&["pods"]).await?,
    );
    pods.retain(|it| {
        belongs(&it.value, &services)
            && matches!(ServiceState::of(&it.value), ServiceState::Running(_))
    });
    let Some(pod) = pods.get(index.get() - 1) else {
        let message = match pods.len() {
            0 => format!("service {key:?} is not running"),
            _ => format!("service {key:?} has no running replica {index}"),
        };
        return Err(CliError::hinted(
            message,
            "`pontoon compose ps -a` shows its state",
        ));
    };
    Ok(fields::name(&pod.value).to_owned())
}
