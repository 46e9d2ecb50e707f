//! `get`: objects as tables and documents, once or as they change.

mod past;
mod sort;
mod watch;

use crate::{
    arguments::{self, Wanted},
    console::Console,
    error::CliError,
    exit,
    manifests::FileArgs,
    output::{
        self, Format,
        jsonpath::Template,
        table::{Layout, Table},
    },
    subjects::{self, SelectArgs},
};
use past::Source;
use pontoon_operations::internal::{Found, Resource, Session, Subject, found};

/// Arguments of `get`.
#[derive(Debug, clap::Args)]
pub struct GetArgs {
    /// TYPE[,TYPE...], TYPE NAME... or TYPE/NAME...
    #[arg(value_name = "TYPE[/NAME]")]
    pub resources: Vec<String>,
    /// The files to read.
    #[command(flatten)]
    pub files: FileArgs,
    /// Selectors and `-A`.
    #[command(flatten)]
    pub select: SelectArgs,
    /// json, yaml, name, wide, jsonpath=TEMPLATE, custom-columns=SPEC.
    #[arg(short, long, value_name = "FORMAT", value_parser = Format::parse)]
    pub output: Option<Format>,
    /// Keep running and print changes.
    #[arg(short, long)]
    pub watch: bool,
    /// Keep running and print only changes.
    #[arg(long)]
    pub watch_only: bool,
    /// Print no headings.
    #[arg(long)]
    pub no_headers: bool,
    /// Show all labels in the last column.
    #[arg(long)]
    pub show_labels: bool,
    /// Keep metadata.managedFields in JSON and YAML.
    #[arg(long)]
    pub show_managed_fields: bool,
    /// Show the type before each name.
    #[arg(long)]
    pub show_kind: bool,
    /// Show the values of these labels in columns of their own.
    #[arg(
        short = 'L',
        long = "label-columns",
        value_name = "LABEL",
        value_delimiter = ','
    )]
    pub label_columns: Vec<String>,
    /// Sort by a field, such as .metadata.creationTimestamp.
    #[arg(long, value_name = "PATH", value_parser = |text: &str| Template::relaxed(text).map_err(|error| error.to_string()))]
    pub sort_by: Option<Template>,
    /// Do not fail when an object does not exist.
    #[arg(long)]
    pub ignore_not_found: bool,
    /// Show the objects as they were at a revision, at a time (RFC 3339), or a duration ago (2h).
    #[arg(long, value_name = "REVISION|TIME", value_parser = past::parse)]
    pub at: Option<u64>,
    /// Objects asked for at once (accepted for kubectl's sake; pages are read anyway).
    #[arg(long, hide = true)]
    pub chunk_size: Option<u64>,
}

/// What is to be shown.
enum Shown {
    Collections(Vec<Resource>),
    Objects(Vec<Subject>),
}

/// What was found of one kind, and at which revision.
struct Group {
    resource: Resource,
    items: Vec<Found>,
    revision: u64,
}

impl GetArgs {
    pub(crate) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        if self.no_headers {
            self.output = self.output.map(Format::without_headings);
        }
        // `--at 2h ago` without quotes.
        if self.at.is_some_and(past::is_duration) && self.resources.len() > 1 {
            self.resources.retain(|word| word != "ago");
        }
        let wanted = self.wanted(session, console).await?;
        let single = matches!(&wanted, Shown::Objects(objects) if objects.len() == 1);
        let (mut groups, failed) = self.fetch(session, console, &wanted).await?;
        if let Some(path) = &self.sort_by {
            for group in &mut groups {
                sort::by(path, &mut group.items)?;
            }
        }
        if self.watch || self.watch_only {
            let code = self.follow(session, console, groups, &wanted).await?;
            return Ok(code);
        }
        let code = if failed { exit::ERROR } else { exit::OK };
        match output::unless_table(self.output.as_ref()) {
            Some(format) => self.print_documents(console, format, groups, single)?,
            None => self.print_tables(session, console, &groups, failed)?,
        }
        Ok(code)
    }

    async fn wanted(&self, session: &Session, console: &mut Console) -> Result<Shown, CliError> {
        if !self.files.is_empty() {
            let manifests = self.files.read(session, console).await?;
            let named = manifests.into_iter().map(Subject::from);
            return Ok(Shown::Objects(named.collect()));
        }
        Ok(match arguments::asked(session, &self.resources).await? {
            Wanted::Collections(kinds) => Shown::Collections(kinds),
            Wanted::Objects(objects) => {
                let named = objects
                    .into_iter()
                    .map(|(resource, name)| Subject::new(&resource, &session.namespace, &name));
                Shown::Objects(named.collect())
            }
        })
    }

    /// Fetches what is wanted. What does not exist is told, and the rest still shown.
    async fn fetch(
        &self,
        session: &Session,
        console: &mut Console,
        wanted: &Shown,
    ) -> Result<(Vec<Group>, bool), CliError> {
        let source = Source::of(self.at, session, console).await?;
        if matches!(source, Source::History(_)) && (self.watch || self.watch_only) {
            return Err(CliError::usage("a watch cannot begin so long ago"));
        }
        let mut groups: Vec<Group> = Vec::new();
        let mut failed = false;
        match wanted {
            Shown::Collections(kinds) => {
                let namespace = self.select.namespace(session);
                for kind in kinds {
                    let (items, revision) = source
                        .list(session, (kind, namespace), self.select.selection())
                        .await?;
                    groups.push(Group {
                        resource: kind.clone(),
                        items,
                        revision,
                    });
                }
            }
            Shown::Objects(objects) => {
                if self.select.all_namespaces {
                    return Err(CliError::usage(
                        "a resource cannot be retrieved by name across all namespaces",
                    ));
                }
                if !self.select.is_empty() {
                    return Err(CliError::usage(
                        "name cannot be provided when a selector is specified",
                    ));
                }
                for named in objects {
                    let kind = &named.resource;
                    let object = match source.get(session, named.target()).await {
                        Ok(object) => found(kind, &object)?,
                        Err(error) if error.is_not_found() && self.ignore_not_found => continue,
                        Err(error) if error.reason().is_some() && objects.len() > 1 => {
                            console.note(&CliError::from(error).report().unwrap_or_default());
                            failed = true;
                            continue;
                        }
                        Err(error) => return Err(error.into()),
                    };
                    let revision = object.revision;
                    match groups.last_mut().filter(|group| group.resource == *kind) {
                        Some(group) => group.items.push(object),
                        None => groups.push(Group {
                            resource: kind.clone(),
                            items: vec![object],
                            revision,
                        }),
                    }
                }
            }
        }
        Ok((groups, failed))
    }

    fn print_documents(
        &self,
        console: &mut Console,
        format: &Format,
        groups: Vec<Group>,
        single: bool,
    ) -> Result<(), CliError> {
        let items: Vec<Found> = groups.into_iter().flat_map(|group| group.items).collect();
        let text = match items.as_slice() {
            [] if single => return Ok(()),
            [only] if single => output::document(format, only, self.show_managed_fields)?,
            many => output::documents(format, many, self.show_managed_fields)?,
        };
        console.print(&text)?;
        Ok(())
    }

    fn print_tables(
        &self,
        session: &Session,
        console: &mut Console,
        groups: &[Group],
        failed: bool,
    ) -> Result<(), CliError> {
        let shown: Vec<&Group> = groups
            .iter()
            .filter(|group| !group.items.is_empty())
            .collect();
        if shown.is_empty() {
            if !failed && !self.ignore_not_found {
                let namespaced = groups.iter().any(|group| group.resource.namespaced);
                subjects::nothing_found(console, session, &self.select, namespaced);
            }
            return Ok(());
        }
        // Types are told apart by name where there are several, also when only one has objects.
        let several = groups.len() > 1;
        for (index, group) in shown.iter().enumerate() {
            let mut table = self.table(console, &group.resource, several);
            let text = table.rows(&group.items, !self.no_headers, session.now());
            if index > 0 {
                console.line("")?;
            }
            console.print(&text)?;
        }
        Ok(())
    }

    fn table(&self, console: &Console, resource: &Resource, several: bool) -> Table {
        Table::new(
            resource,
            Layout {
                wide: self.output == Some(Format::Wide),
                namespace: self.select.all_namespaces && resource.namespaced,
                kind: self.show_kind || several,
                labels: self.show_labels,
                label_columns: self.label_columns.clone(),
                colour: console.colours(),
            },
        )
    }
}
