//! `pontoon restore cluster --from TARGET`: the archive comes from a backup target, and the new
//! cluster gets its volumes back from there.

use anyhow::{anyhow, bail};
use clap::{ArgMatches, Args as _, Command as Clap, FromArgMatches as _};
use pontoon_backups::Recovery;
use pontoon_cli::verbs::backup::{AccessArgs, described};
use pontoon_state::{Transaction, View};
use std::io::IsTerminal as _;
use std::path::Path;

/// The flags that go with a target.
#[derive(Debug, Default, clap::Args)]
pub(super) struct TargetArgs {
    /// The backup in a target: its id, or a time [default: the newest].
    #[arg(long, value_name = "ID | TIME")]
    backup: Option<String>,
    /// The old nodes are lost too: forget them, so that their pods and volumes go to the nodes that join.
    #[arg(long)]
    forget_nodes: bool,
    /// Show what the target has, and restore nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    access: AccessArgs,
}

/// A backup that was read from a target.
#[derive(Debug)]
pub(super) struct Fetched {
    pub(super) recovery: Recovery,
    forgets_nodes: bool,
}

/// What `--from` turns out to be.
pub(super) enum Source {
    File,
    Target(Box<Fetched>),
    /// A target, of which the user wanted only the preview.
    Shown,
}

impl TargetArgs {
    pub(super) fn add_to(command: Clap) -> Clap {
        let command = command.mut_arg("from", |from| {
            let files = from.get_help().map(ToString::to_string).unwrap_or_default();
            let help = format!("{files}. Or a backup target: its directory, or s3://BUCKET/PREFIX");
            from.value_name("FILE | TARGET").help(help)
        });
        // Clap takes the doc comments of the flags' types for the command's own.
        let [about, long_about] = [command.get_about(), command.get_long_about()]
            .map(|it| it.cloned().unwrap_or_default());
        Self::augment_args(command)
            .about(about)
            .long_about(long_about)
    }

    pub(super) fn read(given: &ArgMatches) -> Self {
        Self::from_arg_matches(given).unwrap_or_default()
    }

    /// Reads the backup if `from` is a target, shows it, and asks a person who sits there. It blocks.
    pub(super) fn fetch(
        &self,
        from: &Path,
        passphrase_file: Option<&Path>,
    ) -> anyhow::Result<Source> {
        let location = match from.to_string_lossy() {
            text if text.starts_with("s3://") => text.into_owned(),
            _ if from.is_dir() => std::path::absolute(from)?.display().to_string(),
            _ if self.backup.is_some() || self.forget_nodes || self.dry_run => bail!(
                "{} is no backup target, which --backup, --forget-nodes and --dry-run need",
                from.display()
            ),
            _ => return Ok(Source::File),
        };
        let Some(passphrase_file) = passphrase_file else {
            bail!("a backup target needs its passphrase: give --passphrase-file");
        };
        let passphrase = AccessArgs::passphrase(passphrase_file).map_err(|why| anyhow!(why))?;
        let s3 = self
            .access
            .s3_settings(&location, |name| std::env::var(name).ok());
        let backup = self.backup.as_deref().unwrap_or_default();
        let on_wait: fn(&_) = |error| eprintln!("Trying again for up to 15 minutes: {error}");
        let recovery = Recovery::fetch(
            &location,
            s3.map_err(|why| anyhow!(why))?,
            &passphrase,
            backup,
            (!self.dry_run).then_some(on_wait),
        )?;
        print!("{}", described(recovery.summary(), recovery.volumes()));
        // Nothing is overwritten, so a script need not say yes.
        let asks = !self.yes && std::io::stdin().is_terminal();
        if self.dry_run || asks {
            for warning in recovery.preview_warnings()? {
                println!("Warning: {warning}");
            }
        }
        if self.dry_run {
            return Ok(Source::Shown);
        }
        if asks {
            eprint!("Restore this? [y/N] ");
            let answer = std::io::stdin()
                .lines()
                .next()
                .transpose()?
                .unwrap_or_default();
            if !matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
                bail!("nothing was restored");
            }
        }
        Ok(Source::Target(Box::new(Fetched {
            recovery,
            forgets_nodes: self.forget_nodes,
        })))
    }
}

impl Fetched {
    /// What to commit after the objects.
    pub(super) fn transactions(&self, view: &View) -> Vec<Transaction> {
        self.recovery.transactions(view, self.forgets_nodes)
    }

    /// What is left to do when the server runs.
    pub(super) fn advice(&self) -> String {
        let nodes = match self.forgets_nodes {
            true => "Join the new nodes under any names: they get the volumes from the target.",
            false => {
                "A node that returns keeps its volumes, and one that joins under an old name gets them from the target. \
                 Delete the nodes that are gone (`pontoon delete node NAME...`): others then get their volumes."
            }
        };
        format!(
            "{nodes} `pontoon restore` waits for that.\n\
             The new cluster only reads the target. `pontoon backup target --take-over` lets it make backups there."
        )
    }
}
