//! `attach`: the streams of a container's own program. The program goes on when the caller leaves.

use super::exec::ExecArgs;
use crate::{console::Console, error::CliError};
use pontoon_operations::internal::Session;

/// Arguments of `attach`.
#[derive(Debug, clap::Args)]
pub struct AttachArgs {
    /// POD or TYPE/NAME such as deploy/web.
    #[arg(value_name = "POD | TYPE/NAME")]
    pub target: String,
    /// The container's name.
    #[arg(short, long, value_name = "NAME")]
    pub container: Option<String>,
    /// Send standard input to the program. The container needs `stdin: true`.
    #[arg(short = 'i', long)]
    pub stdin: bool,
    /// With --stdin: use the program's terminal. The container needs `tty: true`.
    #[arg(short = 't', long)]
    pub tty: bool,
    /// Print nothing but the program's output.
    #[arg(short, long)]
    pub quiet: bool,
}

impl AttachArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let args = ExecArgs {
            target: self.target,
            container: self.container,
            stdin: self.stdin,
            // A raw terminal that nobody reads could not even be left with Ctrl-C.
            tty: self.tty && self.stdin,
            quiet: self.quiet,
            command: Vec::new(),
        };
        let (mut start, pod) = args.start(session, console).await?;
        let name = start.container.clone();
        let has = |field: &str| {
            ["containers", "initContainers", "ephemeralContainers"]
                .into_iter()
                .filter_map(|list| pod["spec"][list].as_array())
                .flatten()
                .any(|container| container["name"] == name && container[field] == true)
        };
        if start.stdin && !has("stdin") {
            return Err(CliError::hinted(
                format!("container {name} takes no input"),
                "set `stdin: true` in the container, or leave out --stdin",
            ));
        }
        if start.tty && !has("tty") {
            console.note(&format!("Container {name} has no terminal."));
            (start.tty, start.stderr) = (false, true);
        }
        let tty = start.tty;
        let attached = session.client.attach(start).await?;
        if tty && !args.quiet {
            console.note("If you see no prompt, press Enter.");
        }
        args.carry(attached, tty, console).await
    }
}
