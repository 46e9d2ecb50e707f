//! Tables of objects.

use super::usage;
use crate::index::{Needle, Order};
use crate::route::{self, Place, escape};
use crate::row::{Layout, Row, links::APPLICATIONS};
use crate::widgets::{self, Tone, link};
use crate::{limits, view::View};
use maud::{Markup, html};
use pontoon_cli::embed::Resource;
use pontoon_client::Selection;

/// The plural with the capitals of the kind, such as `NetworkPolicies`.
pub fn title(kind: &Resource) -> String {
    let mut cased = kind.kind.chars();
    kind.plural
        .chars()
        .filter(|it| *it != '-')
        .map(|plain| {
            cased
                .next()
                .filter(|it| it.eq_ignore_ascii_case(&plain))
                .unwrap_or(plain)
        })
        .collect()
}

pub fn page(view: &View<'_>, kind: &Resource) -> Markup {
    let query = view.query;
    let selection = Selection {
        labels: query.get("labels").to_owned(),
        fields: query.get("fields").to_owned(),
        at_revision: 0,
    };
    let Some(index) = view.select(&kind.qualified_plural(), view.scope, &selection) else {
        return widgets::notice(&format!("You may not list {} here.", kind.plural));
    };
    let index = index.borrow();
    let number = query.get("page").parse::<usize>().unwrap_or(1).max(1);
    let skip = (number - 1).saturating_mul(limits::PAGE_ROWS);
    let (rows, total) = index.page(
        &Needle::new(query.get("q")),
        order(kind, query.get("sort")),
        skip,
        limits::PAGE_ROWS,
    );
    let end = skip.min(total) + rows.len();
    html! {
        form.tools id="filter" data-query {
            input type="search" name="q" data-live aria-label="Filter" placeholder="Filter" value=(query.get("q")) autocomplete="off";
            input name="labels" aria-label="Labels" placeholder="Labels, such as app=web" value=(selection.labels);
            @if !selection.fields.is_empty() { a.button href=(query.with("fields", "")) title="Remove this filter" { (selection.fields) " ×" } }
            span.count.muted { @if !rows.is_empty() { (skip + 1) "–" (end) " of " (total) } }
            @if number > 1 { a.button id="previous" href=(query.with("page", &(number - 1).to_string())) { "Previous" } }
            @if end < total { a.button id="next" href=(query.with("page", &(number + 1).to_string())) { "Next" } }
        }
        div.card id="rows" {
            (widgets::gaps(&index))
            @if !rows.is_empty() { (table(view, kind, view.scope, &rows)) }
            @else if total > 0 { (widgets::quiet(&format!("All {total} are on earlier pages."))) }
            @else if index.is_complete { (widgets::quiet(&format!("No {} found.", kind.plural))) }
        }
    }
}

/// A section with the first rows of a list: the newest events, or the objects in trouble.
pub fn excerpt(view: &View<'_>, resource: &str, namespace: &str, selection: &Selection) -> Markup {
    let (Some(kind), Some(index)) = (
        view.kind(resource),
        view.select(resource, namespace, selection),
    ) else {
        return Markup::default();
    };
    let index = index.borrow();
    let (mut rows, total) = index.page(&Needle::new(""), order(kind, ""), 0, usize::MAX);
    rows.sort_by_key(|row| row.tone());
    rows.truncate(limits::SECTION_ROWS);
    let all = format!(
        "/r/{resource}?ns={}&labels={}&fields={}",
        escape(namespace),
        escape(&selection.labels),
        escape(&selection.fields)
    );
    let body = html! {
        @if !rows.is_empty() { (table(view, kind, namespace, &rows)) }
        @else if index.is_complete { (widgets::quiet(&format!("No {resource}."))) }
        (widgets::gaps(&index))
    };
    widgets::section(
        &title(kind),
        html! { @if total > rows.len() { (link(&all, &format!("All {total}"))) } },
        body,
    )
}

fn order(kind: &Resource, sort: &str) -> Option<Order> {
    let layout = Layout::of(kind);
    let column = layout
        .column(sort.trim_start_matches('-'))
        .or_else(|| layout.column("Last Seen"))?;
    Some(Order {
        column,
        is_reversed: sort.starts_with('-'),
    })
}

fn table(view: &View<'_>, kind: &Resource, namespace: &str, rows: &[&Row]) -> Markup {
    let (layout, resource) = (Layout::of(kind), kind.qualified_plural());
    let mut columns: Vec<usize> = [1, 0].into_iter().chain(2..layout.headings.len()).collect();
    columns.retain(|column| match column {
        0 => kind.namespaced && namespace.is_empty(),
        1 => resource != "events",
        _ if layout.headings[*column] == "Object"
            && matches!(view.visit.route.place, Place::Object(..)) =>
        {
            false
        }
        _ => rows
            .iter()
            .any(|row| !widgets::is_blank(&row.cell(*column, view.now))),
    });
    // A phone shows only the first columns.
    columns.sort_by_key(|it| !matches!(layout.headings[*it].as_str(), "Name" | "Status"));
    let is_application = APPLICATIONS.contains(&resource.as_str());
    let has_logs = (is_application
        || matches!(resource.as_str(), "pods" | "jobs.batch" | "cronjobs.batch"))
        && view.may("get", "pods/log", namespace, "");
    let has_shell = resource == "pods" && view.may("create", "pods/exec", namespace, "");
    let used = if resource == "nodes" {
        usage::of_nodes(view)
    } else {
        None
    };
    html! {
        table id={ "table-" (resource) } aria-label=(title(kind)) {
            thead { tr {
                @for column in &columns {
                    (heading(view, &layout.headings[*column]))
                    @if is_application && *column == 1 { th { "State" } }
                }
                @if used.is_some() { th { "CPU" } th { "Memory" } }
                @if has_logs || has_shell { th aria-label="Shortcuts" {} }
            } }
            tbody {
                @for row in rows {
                    @let path = route::path(&resource, row.namespace(), row.name());
                    tr id=(path) {
                        @for column in &columns {
                            (cell(view, &layout.headings[*column], &row.cell(*column, view.now), row, &path))
                            @if is_application && *column == 1 { td { (widgets::state_of(row)) } }
                        }
                        @if let Some(used) = &used { (usage::meters(used, row)) }
                        @if has_logs || has_shell {
                            td.shortcuts {
                                @if has_shell && row.tone() != Tone::Idle { a href={ (path) "/shell" } { "Shell" } }
                                @if has_logs { a href={ (path) "/logs" } { "Logs" } }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn heading(view: &View<'_>, name: &str) -> Markup {
    if !matches!(view.visit.route.place, Place::List(_)) {
        return html! { th { (name) } };
    }
    let reversed = format!("-{name}");
    let (direction, next) = match view.query.get("sort") {
        sort if sort == name => (Some("ascending"), reversed.as_str()),
        sort => ((sort == reversed).then_some("descending"), name),
    };
    html! { th aria-sort=[direction] { (link(&view.query.with("sort", next), name)) } }
}

fn cell(view: &View<'_>, heading: &str, text: &str, row: &Row, path: &str) -> Markup {
    match (heading, text) {
        ("Name", _) => html! { th scope="row" { (link(path, text)) } },
        _ if widgets::is_blank(text) => html! { td.muted { "–" } },
        ("Status", _) if row.state.is_some() => html! { td { (widgets::state_of(row)) } },
        ("Type", "Warning") => html! { td { (widgets::state(Tone::Busy, text)) } },
        ("Object", _) if let Some(path) = involved(view, row, text) => {
            html! { td { (link(&path, text)) } }
        }
        ("Message", _) => html! { td.prose { (text) } },
        ("Namespace" | "Age" | "Last Seen", _) => html! { td.muted { (text) } },
        _ => html! { td { (text) } },
    }
}

/// The page of an event's object, which is given as `pod/web`.
fn involved(view: &View<'_>, event: &Row, object: &str) -> Option<String> {
    let (kind, name) = object.split_once('/')?;
    let is_kind = |it: &Resource| it.kind.eq_ignore_ascii_case(kind);
    view.path(is_kind, event.namespace(), name)
}
