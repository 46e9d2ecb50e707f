//! The first page: what is wrong, what runs, and what changed.

use super::{findings, history, list};
use crate::row::links::{APPLICATIONS, HTTP_ROUTES, INGRESSES};
use crate::row::{Layout, Row};
use crate::widgets::{self, Tone, link, section, short, state};
use crate::{cache::Answer, limits, problem::Problem, route, view::View};
use maud::{Markup, html};
use pontoon_api::kinds::duration::human;
use pontoon_client::messages::{
    BackupStatus, BackupStatusRequest, ListCertificatesResponse, StatusResponse,
};
use pontoon_client::{ClientError, Selection, messages::Member};
use std::rc::Rc;

pub const EXAMPLE: &str =
    "name: hello\nservices:\n  web:\n    image: nginx\n    ports: [\"8080:80\"]";

/// A server that the leader has not heard for so long has missed many heartbeats.
const SILENT_MILLISECONDS: u64 = 5000;

pub fn page(view: &View<'_>) -> Markup {
    if !view.may("list", "pods", view.scope, "") {
        return widgets::notice(&format!(
            "You may not list pods in the namespace {}. Enter one of your namespaces in the menu.",
            view.scope
        ));
    }
    html! {
        (findings::survey(view))
        (applications(view))
        (list::excerpt(view, "nodes", "", &Selection::default()))
        div.columns id="cluster" { (cluster(view)) }
        (section("Latest changes", link("/history", "All changes"), history::latest(view, None, 6)))
    }
}

fn applications(view: &View<'_>) -> Markup {
    let (mut rows, mut gaps) = (Vec::<(&str, Rc<Row>)>::new(), Vec::new());
    for resource in APPLICATIONS {
        if let Some(index) = view.list(resource, view.scope) {
            rows.extend(index.borrow().rows().map(|row| (resource, row.clone())));
            gaps.push(widgets::gaps(&index.borrow()));
        }
    }
    let gap = gaps.into_iter().find(|it| !it.0.is_empty());
    if rows.is_empty() {
        return section(
            "Applications",
            Markup::default(),
            gap.unwrap_or_else(|| welcome(view)),
        );
    }
    rows.sort_by_key(|(_, row)| row.tone());
    let total = rows.len();
    rows.truncate(2 * limits::SECTION_ROWS);
    let body = html! { @for (resource, row) in &rows { (application(view, resource, row)) } };
    let table = widgets::table(
        &["Name", "Namespace", "State", "Ready", "Address", "Rollout"],
        body,
    );
    let aside = html! { @if total > rows.len() { span.muted { (rows.len()) " of " (total) ", those in trouble first" } } };
    section(
        "Applications",
        aside,
        html! { (table) (gap.unwrap_or_default()) },
    )
}

fn application(view: &View<'_>, resource: &str, row: &Row) -> Markup {
    let path = route::path(resource, row.namespace(), row.name());
    let ready = view
        .kind(resource)
        .and_then(|it| Layout::of(it).column("Ready"));
    html! {
        tr id=(path) {
            th scope="row" { (link(&path, row.name())) }
            td.muted { (row.namespace()) }
            td { (widgets::state_of(row)) }
            td { @if let Some(column) = ready { (row.cell(column, view.now)) } }
            td { @for address in addresses(view, row).iter().take(2) { div { (widgets::outside(address)) } } }
            td.prose.muted { @if let Some(links) = &row.links { (short(&links.rollout)) } }
        }
    }
}

/// The URLs of a workload's routes, or else the addresses of its services.
fn addresses(view: &View<'_>, workload: &Row) -> Vec<String> {
    let neighbours = |resource: &str| -> Vec<Rc<Row>> {
        let index = view.list(resource, view.scope).unwrap_or_default();
        index
            .borrow()
            .within(workload.namespace())
            .cloned()
            .collect()
    };
    let mut services = neighbours("services");
    services.retain(|it| {
        it.links
            .as_ref()
            .is_some_and(|links| links.selects(workload))
    });
    let routes = [neighbours(INGRESSES), neighbours(HTTP_ROUTES)].concat();
    let backends = routes
        .iter()
        .filter_map(|it| it.links.as_ref())
        .flat_map(|it| &it.backends);
    let ours = backends
        .filter(|(service, url)| !url.is_empty() && services.iter().any(|it| it.name() == service));
    let mut found: Vec<String> = ours.map(|(_, url)| url.clone()).collect();
    if found.is_empty() {
        found.extend(
            services
                .iter()
                .filter_map(|it| it.links.as_ref())
                .flat_map(|it| it.addresses.clone()),
        );
    }
    found.dedup();
    found
}

fn welcome(view: &View<'_>) -> Markup {
    html! {
        div.welcome {
            h3 { "No applications yet" }
            @if view.may_apply() {
                p.muted { "Paste Kubernetes manifests or a compose file, or apply them from your terminal." }
                (widgets::command("pontoon apply -f compose.yaml"))
                a.button.primary href="/apply" { "Deploy something" }
            }
        }
    }
}

fn cluster(view: &View<'_>) -> Markup {
    let status = view.ask(
        "servers".to_owned(),
        limits::QUICK_AGE,
        |cluster| async move { permitted(Box::pin(cluster.client().status()).await) },
    );
    let request = BackupStatusRequest {
        namespace: view.scope.to_owned(),
    };
    let backups = view.ask(
        format!("{request:?}"),
        limits::SLOW_AGE,
        |cluster| async move { permitted(Box::pin(cluster.client().backup_status(request)).await) },
    );
    let authorities = view.ask(
        "certificates".to_owned(),
        limits::IDLE,
        |cluster| async move { permitted(Box::pin(cluster.client().list_certificates()).await) },
    );
    html! {
        (panel("Servers", status, servers))
        (panel("Backup", backups, |it| backup(it, view.now.as_second())))
        (panel("Certificates", authorities, certificates))
    }
}

fn permitted<T>(answer: Result<T, ClientError>) -> Result<Option<T>, Problem> {
    match answer {
        Err(error) if error.reason() == Some("Forbidden") => Ok(None),
        answer => Ok(Some(answer?)),
    }
}

/// Nothing for a user who may not see it.
fn panel<T>(title: &str, answer: Answer<Option<T>>, show: impl FnOnce(&T) -> Markup) -> Markup {
    let body = widgets::answered(answer, |it| it.as_ref().map(show).unwrap_or_default());
    if body.0.is_empty() {
        body
    } else {
        section(title, Markup::default(), body)
    }
}

fn servers(status: &StatusResponse) -> Markup {
    let line = |member: &Member| {
        let role = match member.heard_ms {
            _ if member.id == status.leader_id => state(Tone::Well, "Leader"),
            None | Some(SILENT_MILLISECONDS..) => state(Tone::Ill, "Silent"),
            _ if member.voter => state(Tone::Well, "Follower"),
            _ => state(Tone::Busy, "Learner"),
        };
        html! { p.pair { span { (member.api.trim_start_matches("https://")) " " span.muted { (member.version) } } (role) } }
    };
    html! { @for member in &status.members { (line(member)) } }
}

fn backup(status: &BackupStatus, now: i64) -> Markup {
    let Some(target) = &status.target else {
        return html! { p.pair { code { "pontoon backup target" } (state(Tone::Idle, "No target")) } };
    };
    let tone = if status.problems.is_empty() {
        Tone::Well
    } else {
        Tone::Ill
    };
    let last = match &status.last {
        Some(last) => state(
            tone,
            &format!("Made {} ago", human((now - last.time).max(0))),
        ),
        None => state(Tone::Busy, "None yet"),
    };
    html! {
        p.pair { span { (target.location) } (last) }
        @for problem in &status.problems { p.quiet { "The backup " (short(&problem.summary)) } }
    }
}

fn certificates(listed: &ListCertificatesResponse) -> Markup {
    html! {
        @for authority in &listed.authorities {
            p.pair {
                span { "Authority " (authority.name) " " span.muted { "until " (authority.expires.get(..10).unwrap_or("")) } }
                @if authority.due { (state(Tone::Busy, "Due")) } @else { (state(Tone::Well, "Valid")) }
            }
        }
    }
}
