//! `completion`: a script that completes the command line, and the hidden verb that it calls.

mod line;

use crate::{
    console::Console,
    error::CliError,
    exit,
    globals::{Globals, Surroundings},
    invocation::Invocation,
    kubeconfig,
    limits::COMPLETION_ANSWER,
    session,
};
use clap_complete::Shell;
use line::{Line, Wanted};
use pontoon_client::Selection;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Catalog;
use std::{collections::BTreeSet, path::PathBuf};

/// Arguments of `completion`.
#[derive(Debug, clap::Args)]
pub struct CompletionArgs {
    /// The shell.
    #[arg(value_enum)]
    pub shell: Shell,
}

/// Arguments of `__complete`. It prints one offer a line, or `:files` to let the shell offer files.
#[derive(Debug, clap::Args)]
#[non_exhaustive]
pub struct CompleteArgs {
    /// The words behind the program's name. The last one is unfinished, and may be empty.
    #[arg(last = true)]
    pub words: Vec<String>,
}

impl CompletionArgs {
    pub(crate) fn run(
        self,
        surroundings: &Surroundings,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let mut command = (surroundings.command)();
        let name = command.get_name().to_owned();
        let script = match self.shell {
            Shell::Bash => include_str!("completion/script.bash"),
            Shell::Zsh => include_str!("completion/script.zsh"),
            Shell::Fish => include_str!("completion/script.fish"),
            other => {
                let mut script = Vec::new();
                clap_complete::generate(other, &mut command, name, &mut script);
                console.bytes(&script)?;
                return Ok(exit::OK);
            }
        };
        console.print(&script.replace("PROGRAM", &name))?;
        Ok(exit::OK)
    }
}

impl CompleteArgs {
    pub(crate) async fn run(
        mut self,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let surroundings = &invocation.surroundings;
        let mut command = (surroundings.command)();
        command.build();
        let word = self.words.pop().unwrap_or_default();
        let Some(line) = Line::read(&command, &self.words) else {
            return Ok(exit::OK);
        };
        let (wanted, start) = line.wanted(&word);
        if wanted == Wanted::Files {
            console.line(":files")?;
        }
        let invocation = invocation.with(globals(&line, surroundings));
        let mut offers = BTreeSet::new();
        let gathering = Box::pin(gather(wanted, &invocation, &mut offers));
        // After an error or too long a wait, what is known so far is offered.
        let _ = tokio::time::timeout(COMPLETION_ANSWER, gathering).await;
        for offer in offers.iter().filter(|it| !it.contains(char::is_control)) {
            if let Some(rest) = offer.strip_prefix(start) {
                console.line(&format!("{word}{rest}"))?;
            }
        }
        Ok(exit::OK)
    }
}

fn globals(line: &Line<'_>, surroundings: &Surroundings) -> Globals {
    let flag = |name: &str| line.flags.get(name).map(|&value| value.to_owned());
    // The shell has not expanded the words yet.
    let expanded = |path: String| match (path.strip_prefix("~/"), (surroundings.variable)("HOME")) {
        (Some(rest), Some(home)) => PathBuf::from(home).join(rest),
        _ => PathBuf::from(&path),
    };
    Globals {
        kubeconfig: flag("kubeconfig").map(expanded),
        context: flag("context"),
        namespace: flag("namespace"),
        request_timeout: None,
    }
}

async fn gather(
    wanted: Wanted,
    invocation: &Invocation,
    offers: &mut BTreeSet<String>,
) -> Result<(), CliError> {
    match wanted {
        Wanted::Files => {}
        Wanted::Words(words) => offers.extend(words),
        Wanted::Contexts => {
            let merged =
                kubeconfig::contexts(&invocation.globals, &invocation.surroundings)?.merged();
            let contexts = fields::list(&merged, "/contexts").iter();
            offers.extend(contexts.map(|it| fields::text(it, "/name").to_owned()));
        }
        Wanted::Kinds => {
            offers.extend(Catalog::builtin().0.into_iter().map(|kind| kind.plural));
            let session = session::open(invocation)?;
            offers.extend(
                session
                    .served()
                    .await?
                    .0
                    .iter()
                    .map(|kind| kind.plural.clone()),
            );
        }
        Wanted::Names(kind) => {
            let session = session::open(invocation)?;
            let target = session
                .resource(&kind)
                .await?
                .target(&session.namespace, "");
            let (all, mut token) = (Selection::default(), String::new());
            loop {
                let page = session.client.list_page(&target, &all, &token).await?;
                offers.extend(page.items.into_iter().map(|object| object.name));
                token = page.continue_token;
                if token.is_empty() {
                    break;
                }
            }
        }
    }
    Ok(())
}
