//! Which objects a verb is about: arguments, files, selectors.

use crate::{
    arguments::{self, Wanted},
    console::Console,
    error::CliError,
    manifests::{FileArgs, Manifest},
};
use pontoon_client::Selection;
use pontoon_operations::internal::{Resource, Session, Subject};

/// Which objects of a collection.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub struct SelectArgs {
    /// Only objects with these labels, such as app=web,tier!=cache.
    #[arg(short = 'l', long = "selector", value_name = "SELECTOR")]
    pub labels: Option<String>,
    /// Only objects with these fields, such as status.phase=Running.
    #[arg(long = "field-selector", value_name = "SELECTOR")]
    pub fields: Option<String>,
    /// Use all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
}

impl SelectArgs {
    /// Whether nothing is selected by it.
    pub fn is_empty(&self) -> bool {
        self.labels.is_none() && self.fields.is_none()
    }

    /// As a list takes it.
    pub fn selection(&self) -> Selection {
        Selection {
            labels: self.labels.clone().unwrap_or_default(),
            fields: self.fields.clone().unwrap_or_default(),
            at_revision: 0,
        }
    }

    /// The namespace to list; empty for all.
    pub fn namespace<'s>(&self, session: &'s Session) -> &'s str {
        if self.all_namespaces {
            ""
        } else {
            &session.namespace
        }
    }
}

/// Arguments, files and selectors.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub struct SubjectArgs {
    /// TYPE NAME..., TYPE/NAME..., or TYPE[,TYPE...] with a selector.
    #[arg(value_name = "TYPE[/NAME]")]
    pub resources: Vec<String>,
    /// The files to read.
    #[command(flatten)]
    pub files: FileArgs,
    /// Selectors and `-A`.
    #[command(flatten)]
    pub select: SelectArgs,
    /// Use all objects of the types.
    #[arg(long)]
    pub all: bool,
}

impl From<Manifest> for Subject {
    fn from(manifest: Manifest) -> Self {
        Self {
            source: manifest.place.file().to_owned(),
            ..Self::new(&manifest.resource, manifest.namespace(), manifest.name())
        }
    }
}

impl SubjectArgs {
    /// What is named. Collections are listed; they need a selector or `--all`.
    pub async fn find(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Vec<Subject>, CliError> {
        if !self.files.is_empty() {
            if !self.resources.is_empty() {
                return Err(CliError::usage(
                    "when paths are provided as input, you may not specify resource arguments as well",
                ));
            }
            let manifests = self.files.read(session, console).await?;
            return Ok(manifests.into_iter().map(Subject::from).collect());
        }
        match arguments::asked(session, &self.resources).await? {
            Wanted::Objects(named) => {
                if self.all || !self.select.is_empty() {
                    return Err(CliError::usage(
                        "name cannot be provided when a selector is specified",
                    ));
                }
                if self.select.all_namespaces {
                    return Err(CliError::usage(
                        "a resource cannot be retrieved by name across all namespaces",
                    ));
                }
                Ok(named
                    .into_iter()
                    .map(|(resource, name)| Subject::new(&resource, &session.namespace, &name))
                    .collect())
            }
            Wanted::Collections(_) if !self.all && self.select.is_empty() => Err(CliError::hinted(
                "resource(s) were provided, but no name was specified",
                "name the objects, choose them with -l, or use --all",
            )),
            Wanted::Collections(kinds) => self.list(session, &kinds).await,
        }
    }

    /// As [`Self::find`], but a compose project stands only for its objects of these kinds.
    pub(crate) async fn find_workloads(
        &self,
        session: &Session,
        console: &mut Console,
        kinds: &[&str],
    ) -> Result<Vec<Subject>, CliError> {
        if self.files.is_empty() || !self.resources.is_empty() {
            return Box::pin(self.find(session, console)).await;
        }
        let files = Box::pin(self.files.open(session, console)).await?;
        let mut manifests = files.of_project(session).await?;
        manifests.retain(|it| kinds.contains(&it.resource.kind.as_str()));
        Ok(manifests
            .into_iter()
            .chain(files.plain)
            .map(Subject::from)
            .collect())
    }

    async fn list(&self, session: &Session, kinds: &[Resource]) -> Result<Vec<Subject>, CliError> {
        let mut subjects = Vec::new();
        for kind in kinds {
            let namespace = self.select.namespace(session);
            let (found, _) = session
                .list(kind, namespace, &self.select.selection())
                .await?;
            for found in found {
                let mut subject = Subject::from(&found);
                subject.found = Some(found);
                subjects.push(subject);
            }
        }
        Ok(subjects)
    }
}

/// Tells that a selection found nothing, as kubectl does.
pub fn nothing_found(
    console: &mut Console,
    session: &Session,
    select: &SelectArgs,
    namespaced: bool,
) {
    if select.all_namespaces || !namespaced {
        console.note("No resources found");
    } else {
        console.note(&format!(
            "No resources found in {} namespace.",
            session.namespace
        ));
    }
}
