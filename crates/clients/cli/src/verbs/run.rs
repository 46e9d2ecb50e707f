//! `run`: one pod, made of flags.

pub(super) mod attached;

use super::create::{self, WritingArgs, bare};
use super::written::DryRun;
use crate::{console::Console, error::CliError, exit, manifests::Manifest};
use attached::{Interrupts, Program};
use pontoon_operations::internal::{Found, Session};
use pontoon_types::internal::suggest;
use serde_json::{Map, Value, json};

/// When the container is started again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Restart {
    /// Whenever it ends.
    #[value(name = "Always")]
    Always,
    /// When it fails.
    #[value(name = "OnFailure")]
    OnFailure,
    /// Never.
    #[value(name = "Never")]
    Never,
}

/// Arguments of `run`.
#[derive(Debug, clap::Args)]
pub struct RunArgs {
    /// The name of the pod.
    pub name: String,
    /// The image. `host` runs a program of the node itself.
    #[arg(long, value_name = "IMAGE", default_value = "host")]
    pub image: String,
    /// An environment variable. May be repeated.
    #[arg(long, value_name = "NAME=VALUE")]
    pub env: Vec<String>,
    /// Labels of the pod [default: run=NAME].
    #[arg(short, long, value_name = "KEY=VALUE", value_delimiter = ',')]
    pub labels: Vec<String>,
    /// The port on which the container listens.
    #[arg(long, value_name = "PORT")]
    pub port: Option<u16>,
    /// Also create a Service with the same name for the pod.
    #[arg(long, requires = "port")]
    pub expose: bool,
    /// When to restart the container. With --stdin or --attach the default is Never.
    #[arg(
        long,
        value_enum,
        ignore_case = true,
        default_value = "Always",
        default_value_if("stdin", "true", "Never"),
        default_value_if("attach", "true", "Never"),
        value_name = "WHEN"
    )]
    pub restart: Restart,
    /// Use the words after -- as the command, not as its arguments.
    #[arg(long)]
    pub command: bool,
    /// Send standard input to the program. It implies --attach.
    #[arg(short = 'i', long)]
    pub stdin: bool,
    /// With --stdin: give the program a terminal.
    #[arg(short = 't', long, requires = "stdin")]
    pub tty: bool,
    /// Print the program's output, and end with its exit code.
    #[arg(long)]
    pub attach: bool,
    /// With --stdin or --attach: delete the pod at the end, also after Ctrl-C.
    #[arg(long)]
    pub rm: bool,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
    /// The arguments of the container, after --.
    #[arg(last = true, value_name = "COMMAND")]
    pub words: Vec<String>,
}

impl RunArgs {
    pub(crate) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let attaches = self.stdin || self.attach;
        if self.rm && !attaches {
            return Err(CliError::usage("--rm needs --stdin or --attach"));
        }
        if attaches && self.writing.dry_run.dry_run == DryRun::None {
            if self.tty && !console.terminal().input {
                console.note("Warning: the input is not a terminal, so --tty has no effect");
                self.tty = false;
            }
            return Box::pin(self.attached(session, console)).await;
        }
        for manifest in self.manifests(session).await? {
            create::create(session, console, &manifest, &self.writing, "created").await?;
        }
        Ok(exit::OK)
    }

    async fn attached(&self, session: &Session, console: &mut Console) -> Result<u8, CliError> {
        let mut interrupts = Interrupts::catch()?;
        let mut made = Vec::new();
        // A signal waits for this: only the answer tells what there is to delete.
        let created = Box::pin(self.create(session, console, &mut made)).await;
        let Some(pod) = made.first() else {
            return created.map(|()| exit::ERROR);
        };
        let program = Program {
            session,
            container: &self.name,
            stdin: self.stdin,
            tty: self.tty,
            separates_errors: false,
            pod,
        };
        let done = match created {
            Ok(()) => interrupts.unless(Box::pin(program.follow(console))).await,
            Err(error) => Err(error),
        };
        if !self.rm {
            return done;
        }
        let removal = Box::pin(attached::remove(session, console, &made));
        let removed = interrupts.unless(removal).await?;
        let code = done?;
        if removed == exit::OK {
            interrupts.unless(attached::gone(session, pod)).await?;
        }
        Ok(code.max(removed))
    }

    async fn create(
        &self,
        session: &Session,
        console: &mut Console,
        made: &mut Vec<Found>,
    ) -> Result<(), CliError> {
        for manifest in self.manifests(session).await? {
            made.push(create::write(session, console, &manifest, &self.writing).await?);
        }
        Ok(())
    }

    /// The pod, and then its Service.
    async fn manifests(&self, session: &Session) -> Result<Vec<Manifest>, CliError> {
        let labels = self.labels()?;
        let mut all = vec![create::placed(session, self.pod(&labels)?).await?];
        if let Some(port) = self.port.filter(|_| self.expose) {
            let mut service = bare("v1", "Service", &self.name);
            service["spec"] = json!({
                "selector": labels,
                "ports": [{"port": port, "protocol": "TCP", "targetPort": port}],
            });
            all.push(create::placed(session, service).await?);
        }
        Ok(all)
    }

    fn labels(&self) -> Result<Map<String, Value>, CliError> {
        if self.labels.is_empty() {
            return Ok(Map::from_iter([(
                "run".to_owned(),
                self.name.clone().into(),
            )]));
        }
        create::pairs(&self.labels)
    }

    fn pod(&self, labels: &Map<String, Value>) -> Result<Value, CliError> {
        if self.image == "host" && self.words.is_empty() {
            return Err(CliError::hinted(
                "the pod has no command to run",
                format!(
                    "write the command after --, such as `{command}`",
                    command = suggest!("pontoon run {} -- sleep 60", self.name)
                ),
            ));
        }
        let mut container = json!({"name": self.name, "image": self.image});
        if !self.words.is_empty() {
            let field = if self.command { "command" } else { "args" };
            container[field] = json!(self.words);
        }
        if let Some(port) = self.port {
            container["ports"] = json!([{"containerPort": port}]);
        }
        for (field, is_set) in [
            ("stdin", self.stdin),
            ("stdinOnce", self.stdin),
            ("tty", self.tty),
        ] {
            if is_set {
                container[field] = true.into();
            }
        }
        // In their order: one may speak of those before it.
        let env: Vec<(String, Value)> = create::pairs(&self.env)?;
        if !env.is_empty() {
            let variable = |(name, value): (String, Value)| json!({"name": name, "value": value});
            container["env"] = env.into_iter().map(variable).collect();
        }
        let restart = match self.restart {
            Restart::Always => "Always",
            Restart::OnFailure => "OnFailure",
            Restart::Never => "Never",
        };
        let mut pod = bare("v1", "Pod", &self.name);
        pod["metadata"]["labels"] = labels.clone().into();
        pod["spec"] = json!({"containers": [container], "restartPolicy": restart});
        Ok(pod)
    }
}
