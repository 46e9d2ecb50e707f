//! `events`: what happened, the latest last.

use crate::{
    arguments,
    console::Console,
    error::CliError,
    exit,
    output::{
        self, Format,
        table::{Layout, Table},
    },
    subjects,
};
use futures::StreamExt as _;
use pontoon_client::messages::watch_event::Type;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, found};
use serde_json::Value;

#[allow(deprecated)]
pub use pontoon_diagnosis::events::{first_seen, last_seen};

/// Arguments of `events`.
#[derive(Debug, clap::Args)]
pub struct EventsArgs {
    /// Show only events of this object.
    #[arg(long = "for", value_name = "TYPE/NAME")]
    pub about: Option<String>,
    /// Show only events of these types: Normal, Warning.
    #[arg(long, value_delimiter = ',', value_name = "TYPE")]
    pub types: Vec<String>,
    /// Use all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Keep running and print what comes.
    #[arg(short, long)]
    pub watch: bool,
    /// Print no headings.
    #[arg(long)]
    pub no_headers: bool,
    /// json, yaml, name, wide, jsonpath=TEMPLATE.
    #[arg(short, long, value_name = "FORMAT", value_parser = Format::parse)]
    pub output: Option<Format>,
}

impl EventsArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let kind = session.builtin("events");
        let select = subjects::SelectArgs {
            labels: None,
            fields: Some(self.fields(session).await?),
            all_namespaces: self.all_namespaces,
        };
        let (namespace, selection) = (select.namespace(session), select.selection());
        let (mut events, revision) = session.list(&kind, namespace, &selection).await?;
        events.retain(|event| self.wants(&event.value));
        events.sort_by_key(|event| (last_seen(&event.value), event.revision));
        let mut table = Table::new(
            &kind,
            Layout {
                wide: self.output == Some(Format::Wide),
                namespace: self.all_namespaces,
                colour: console.colours(),
                ..Layout::default()
            },
        );
        let mut headings = !self.no_headers;
        if events.is_empty() && !self.watch {
            subjects::nothing_found(console, session, &select, true);
            return Ok(exit::OK);
        }
        if !events.is_empty() {
            self.print(session, console, &mut table, &events, headings)?;
            headings = false;
        }
        if !self.watch {
            return Ok(exit::OK);
        }
        let mut changes = session
            .client
            .watch(&kind.target(namespace, ""), &selection, revision)
            .await?;
        while let Some(change) = changes.next().await {
            let change = change?;
            let (Type::Added | Type::Modified, Some(object)) = (change.r#type(), &change.object)
            else {
                continue;
            };
            let event = found(&kind, object)?;
            if self.wants(&event.value) {
                self.print(session, console, &mut table, &[event], headings)?;
                headings = false;
            }
        }
        Ok(exit::OK)
    }

    async fn fields(&self, session: &Session) -> Result<String, CliError> {
        let Some(about) = &self.about else {
            return Ok(String::new());
        };
        if !about.contains('/') {
            return Err(CliError::usage("--for must be in resource/name form"));
        }
        let (resource, name) = arguments::object(session, about).await?;
        Ok(format!(
            "involvedObject.kind={},involvedObject.name={name}",
            resource.kind
        ))
    }

    fn wants(&self, event: &Value) -> bool {
        let kind = fields::text(event, "/type");
        self.types.is_empty()
            || self
                .types
                .iter()
                .any(|wanted| wanted.eq_ignore_ascii_case(kind))
    }

    fn print(
        &self,
        session: &Session,
        console: &mut Console,
        table: &mut Table,
        events: &[Found],
        headings: bool,
    ) -> Result<(), CliError> {
        match output::unless_table(self.output.as_ref()) {
            None => console.print(&table.rows(events, headings, session.now()))?,
            Some(format) => console.print(&output::documents(format, events, false)?)?,
        }
        Ok(())
    }
}
