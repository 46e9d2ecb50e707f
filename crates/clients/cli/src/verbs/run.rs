//! `run`: one pod, made of flags.

use super::create::{self, WritingArgs, bare};
use crate::{console::Console, error::CliError, exit, session::Session};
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
    /// When to restart the container.
    #[arg(
        long,
        value_enum,
        ignore_case = true,
        default_value = "Always",
        value_name = "WHEN"
    )]
    pub restart: Restart,
    /// Use the words after -- as the command, not as its arguments.
    #[arg(long)]
    pub command: bool,
    /// kubectl's flags that need a way into a pod's first process, which there is not yet.
    #[arg(short = 'i', long, hide = true)]
    pub stdin: bool,
    /// As `stdin`.
    #[arg(short = 't', long, hide = true)]
    pub tty: bool,
    /// As `stdin`.
    #[arg(long, hide = true)]
    pub attach: bool,
    /// As `stdin`.
    #[arg(long, hide = true)]
    pub rm: bool,
    #[command(flatten)]
    #[allow(
        missing_docs,
        reason = "clap shows the documentation of the fields within"
    )]
    pub writing: WritingArgs,
    /// The arguments of the container, after --.
    #[arg(last = true, value_name = "COMMAND")]
    pub words: Vec<String>,
}

impl RunArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        if self.stdin || self.tty || self.attach || self.rm {
            return Err(CliError::hinted(
                "`pontoon run` cannot attach to the new pod",
                format!(
                    "create the pod with `pontoon run {0} -- sleep infinity`, open a shell with `pontoon exec -it {0} -- sh`, \
                     and delete the pod with `pontoon delete pod {0}`",
                    self.name
                ),
            ));
        }
        let labels = self.labels()?;
        let pod = create::placed(session, self.pod(&labels)?).await?;
        create::create(session, console, &pod, &self.writing, "created").await?;
        if let Some(port) = self.port.filter(|_| self.expose) {
            let mut service = bare("v1", "Service", &self.name);
            service["spec"] = json!({
                "selector": labels,
                "ports": [{"port": port, "protocol": "TCP", "targetPort": port}],
            });
            let service = create::placed(session, service).await?;
            create::create(session, console, &service, &self.writing, "created").await?;
        }
        Ok(exit::OK)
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
                    "write the command after --, such as `pontoon run {} -- sleep 60`",
                    self.name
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
