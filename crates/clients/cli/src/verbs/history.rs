//! `history`: what people and their tools changed, by whom and when.

pub(crate) mod wording;

use crate::{
    console::Console, error::CliError, exit, limits::HISTORY_OBJECTS_SHOWN, output::sheet::align,
};
use jiff::Timestamp;
use pontoon_api::kinds::duration::since;
use pontoon_client::internal::History;
use pontoon_client::internal::messages::{HistoryChange, HistoryObject, HistoryRequest};
use pontoon_operations::internal::{Session, changed_fields};
use serde_json::{Value, json};
use wording::{field_lines, first_field, history_action};

/// Arguments of `history`.
#[derive(Debug, clap::Args)]
#[non_exhaustive]
pub struct HistoryArgs {
    /// One change with all its objects, or only the changes of a type or an object.
    #[arg(value_name = "REVISION | TYPE[/NAME]")]
    pub subject: Option<String>,
    /// Only the changes of this user.
    #[arg(long, value_name = "USER")]
    pub by: Option<String>,
    /// How many changes to list.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: u32,
    /// All namespaces, which is the default without --namespace.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Print JSON instead of a table.
    #[arg(short, long, value_name = "FORMAT", value_parser = ["json"])]
    pub output: Option<String>,
}

impl HistoryArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let request = self.request(session).await?;
        let is_one = request.revision != 0;
        let history = History(&session.client).list(request).await?;
        let now = session.now();
        if self.output.is_some() {
            let changes: Value = history.changes.iter().map(document).collect();
            console.line(&format!("{:#}", json!({"changes": changes})))?;
        } else if history.changes.is_empty() {
            console.note("No changes found in the last seven days.");
        } else if is_one {
            console.print(&details(&history.changes[0], now))?;
        } else {
            console.print(&table(&history.changes, now))?;
        }
        if history.more {
            console.note("note: there are older changes: raise --limit, or name a namespace, an object or a user.");
        }
        if history.crowded_out != 0 && !is_one {
            console.note(&format!(
                "note: the history is full ({} MiB). It has dropped the oldest changes of those who wrote most, up to {}.",
                history.limit_bytes >> 20,
                moment(history.crowded_out)
            ));
        }
        Ok(exit::OK)
    }

    async fn request(&self, session: &Session) -> Result<HistoryRequest, CliError> {
        let mut request = HistoryRequest {
            limit: self.limit,
            details: true,
            user: self.by.clone().unwrap_or_default(),
            ..HistoryRequest::default()
        };
        if session.namespace_is_given && !self.all_namespaces {
            request.namespace.clone_from(&session.namespace);
        }
        match self.subject.as_deref() {
            None => {}
            Some(number) if number.starts_with(|c: char| c.is_ascii_digit()) => {
                request.revision = revision(number).map_err(CliError::usage)?;
            }
            Some(subject) => {
                let (word, name) = subject.split_once('/').unwrap_or((subject, ""));
                request.resource = session.resource(word).await?.qualified_plural();
                name.clone_into(&mut request.name);
            }
        }
        Ok(request)
    }
}

/// Reads the revision of a change.
pub(super) fn revision(text: &str) -> Result<u64, String> {
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| format!("{text:?} is not a revision: `pontoon history` lists them"))
}

/// A text of another user, without what would steer a terminal or break a table.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}

/// A time in milliseconds since 1970, as Kubernetes writes times.
pub(super) fn moment(time: i64) -> String {
    let time = Timestamp::from_millisecond(time).unwrap_or_default();
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// `deployment.apps/web in shop`.
pub(super) fn name(object: &HistoryObject) -> String {
    let place = if object.namespace.is_empty() {
        ""
    } else {
        " in "
    };
    printable(&format!(
        "{}/{}{place}{}",
        object.r#type, object.name, object.namespace
    ))
}

/// One line that says which change it is.
pub(super) fn heading(change: &HistoryChange, now: Timestamp) -> String {
    let (revision, user, time) = (
        change.revision,
        printable(&change.user),
        moment(change.time),
    );
    let (command, age) = (command(change), age(change, now));
    format!("Change {revision} by {user} with {command}, at {time} ({age} ago)")
}

fn age(change: &HistoryChange, now: Timestamp) -> String {
    let time = Timestamp::from_millisecond(change.time).ok();
    since(time.map(|time| time.min(now)), now)
}

fn command(change: &HistoryChange) -> String {
    match change.undoes {
        0 => printable(&change.command),
        undone => format!("{} {undone}", printable(&change.command)),
    }
}

fn table(changes: &[HistoryChange], now: Timestamp) -> String {
    let mut text = "REVISION\tTIME\tAGE\tUSER\tCOMMAND\tOBJECTS\n".to_owned();
    for change in changes {
        let (revision, time, user) = (
            change.revision,
            moment(change.time),
            printable(&change.user),
        );
        let (age, command, objects) = (age(change, now), command(change), summary(change));
        text.push_str(&format!(
            "{revision}\t{time}\t{age}\t{user}\t{command}\t{objects}\n"
        ));
    }
    align(&text, 0, 3)
}

fn summary(change: &HistoryChange) -> String {
    let own = change.objects.iter().enumerate();
    let own = own.filter(|(index, object)| *index == 0 || object.action != "cascaded");
    let shown = own.take(HISTORY_OBJECTS_SHOWN);
    let mut parts: Vec<String> = shown
        .map(|(_, it)| format!("{} {}{}", history_action(it), name(it), first_field(it)))
        .collect();
    match change.object_count.saturating_sub(parts.len() as u64) {
        0 => {}
        more => parts.push(format!("and {more} more")),
    }
    parts.join(", ")
}

fn details(change: &HistoryChange, now: Timestamp) -> String {
    let mut text = format!("{}\n", heading(change, now));
    for object in &change.objects {
        let cause = if object.action == "cascaded" {
            " (cascaded)"
        } else {
            ""
        };
        text.push_str(&format!(
            "  {} {}{cause}\n",
            history_action(object),
            name(object)
        ));
        for line in field_lines(object) {
            text.push_str(&format!("    {line}\n"));
        }
    }
    match change
        .object_count
        .saturating_sub(change.objects.len() as u64)
    {
        0 => text,
        more => format!("{text}  and {more} more\n"),
    }
}

fn document(change: &HistoryChange) -> Value {
    let objects = change.objects.iter().map(|it| {
        json!({
            "type": it.r#type, "namespace": it.namespace, "name": it.name, "action": it.action,
            "fields": changed_fields(it), "fieldCount": it.field_count,
        })
    });
    let time = Timestamp::from_millisecond(change.time).unwrap_or_default();
    json!({
        "revision": change.revision, "time": time.to_string(), "user": change.user,
        "command": change.command, "undoes": (change.undoes != 0).then_some(change.undoes),
        "objects": objects.collect::<Value>(), "objectCount": change.object_count,
    })
}
