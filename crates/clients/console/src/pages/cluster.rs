//! The first page's panels about servers, backups and certificates.

use crate::widgets::{self, Tone, link, section, short, state};
use crate::{
    cache::Answer, index::by_fields, limits, problem::Problem, route, row::Row, view::View,
};
use jiff::Timestamp;
use maud::{Markup, html};
use pontoon_api::kinds::duration::human;
use pontoon_client::ClientError;
use pontoon_client::internal::Backups;
use pontoon_client::internal::messages::{
    BackupStatus, BackupStatusRequest, Member, StatusResponse,
};
use pontoon_client::messages::ListCertificatesResponse;
use pontoon_identity::{CertificateSummary, Validity};

/// A server that the leader has not heard for so long has missed many heartbeats.
const SILENT_MILLISECONDS: u64 = 5000;
/// Time enough to get a new certificate by hand.
const WARNING_SECONDS: i64 = 30 * 86_400;

pub fn panels(view: &View<'_>) -> Markup {
    let status = view.ask(
        "servers".to_owned(),
        limits::QUICK_AGE,
        |cluster| async move {
            permitted(Box::pin(pontoon_client::internal::status(cluster.client())).await)
        },
    );
    let request = BackupStatusRequest {
        namespace: view.scope.to_owned(),
    };
    let backups = view.ask(
        format!("{request:?}"),
        limits::SLOW_AGE,
        |cluster| async move {
            permitted(Box::pin(Backups(cluster.client()).backup_status(request)).await)
        },
    );
    let listed = view.ask(
        "certificates".to_owned(),
        limits::IDLE,
        |cluster| async move { permitted(Box::pin(cluster.client().list_certificates()).await) },
    );
    let panels = [
        ("Servers", allowed(status, servers)),
        (
            "Backup",
            allowed(backups, |it| backup(it, view.now.as_second())),
        ),
        (
            "Certificates",
            html! { (sites(view)) (allowed(listed, |it| authorities(it, view.now))) },
        ),
    ];
    html! { @for (title, body) in panels { @if !body.0.is_empty() { (section(title, Markup::default(), body)) } } }
}

fn permitted<T>(answer: Result<T, ClientError>) -> Result<Option<T>, Problem> {
    match answer {
        Err(error) if error.reason() == Some("Forbidden") => Ok(None),
        answer => Ok(Some(answer?)),
    }
}

/// Nothing for a user who may not see it.
fn allowed<T>(answer: Answer<Option<T>>, show: impl FnOnce(&T) -> Markup) -> Markup {
    widgets::answered(answer, |it| it.as_ref().map(show).unwrap_or_default())
}

fn servers(status: &StatusResponse) -> Markup {
    let line = |member: &Member| {
        let role = match member.heard_ms {
            _ if member.id == status.leader_id => state(Tone::Well, "Leader"),
            _ if status.leader_id == 0 => state(Tone::Ill, "No leader"),
            None | Some(SILENT_MILLISECONDS..) => state(Tone::Ill, "Silent"),
            _ if member.voter => state(Tone::Well, "Follower"),
            _ => state(Tone::Busy, "Learner"),
        };
        let address = member.api.trim_start_matches("https://");
        html! { p.pair { span { (member.name) " " span.muted { (address) " v" (member.version) } } (role) } }
    };
    html! { @for member in &status.members { (line(member)) } }
}

fn backup(status: &BackupStatus, now: i64) -> Markup {
    let Some(target) = &status.target else {
        return html! {
            p.pair { "No backups are made" (state(Tone::Idle, "Off")) }
            p.quiet { "To begin, name a directory or a bucket:" br; code { "pontoon backup target s3://BUCKET" } }
        };
    };
    let claims = || status.claims.iter();
    let failing = Vec::from_iter(claims().filter_map(|it| Some((it, it.problem.as_ref()?))));
    let (first, rest) = failing.split_at(failing.len().min(limits::SECTION_ROWS / 2));
    let pending = claims().filter(|it| it.is_pending).count();
    let not_covered = claims().filter(|it| !it.is_covered).count();
    let tone = match pending {
        _ if !status.problems.is_empty() || !failing.is_empty() => Tone::Ill,
        0 => Tone::Well,
        _ => Tone::Busy,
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
        @for (claim, problem) in first {
            @let path = route::path("persistentvolumeclaims", &claim.namespace, &claim.name);
            p.quiet { "PVC " (link(&path, &claim.name)) " " (short(&problem.summary)) }
        }
        @if !rest.is_empty() { p.quiet { "And " (rest.len()) " more" } }
        @if pending > 0 { p.quiet { "PVCs whose copy is under way: " (pending) } }
        @if not_covered > 0 { p.quiet { "PVCs that backups do not cover: " (not_covered) } }
    }
}

fn authorities(listed: &ListCertificatesResponse, now: Timestamp) -> Markup {
    html! {
        @for authority in &listed.authorities {
            p.pair title=(authority.expires) {
                span { "Internal CA " span.muted { (authority.name) } }
                @if authority.due { (state(Tone::Busy, "Due for rotation")) }
                @else if let Ok(end) = authority.expires.parse() { (state(Tone::Well, &time_left(end, now))) }
            }
        }
    }
}

fn certificate(secret: &Row) -> Option<&CertificateSummary> {
    secret.links().certificate.as_deref()
}

/// The certificates in TLS Secrets that expire first.
fn sites(view: &View<'_>) -> Markup {
    let selection = by_fields(&[("type", "kubernetes.io/tls")]);
    let Some(index) = view.select("secrets", view.scope, &selection) else {
        return Markup::default();
    };
    let index = index.borrow();
    let mut secrets: Vec<_> = index.rows().collect();
    secrets.sort_by_key(|it| certificate(it).map(|it| it.validity.not_after));
    let (first, rest) = secrets.split_at(secrets.len().min(limits::SECTION_ROWS / 2));
    let all = format!("/r/secrets?fields={}", route::escape(&selection.fields));
    html! {
        @for secret in first { (site(secret, view.now)) }
        @if !rest.is_empty() { p.quiet { (link(&all, &format!("And {} more", rest.len()))) } }
        (widgets::gaps(&index))
    }
}

fn site(secret: &Row, now: Timestamp) -> Markup {
    let found = certificate(secret);
    let name = found.map(|it| it.user.as_str()).filter(|it| !it.is_empty());
    let (tone, word) = found.map_or((Tone::Ill, "Unreadable".to_owned()), |it| {
        expiry(&it.validity, now)
    });
    let path = route::path("secrets", secret.namespace(), secret.name());
    html! {
        p.pair title=[found.map(|it| it.validity.not_after.to_string())] {
            (link(&path, &short(name.unwrap_or(secret.name())))) (state(tone, &word))
        }
    }
}

/// It warns only in the last quarter of the life, when an ACME client should have renewed.
fn expiry(validity: &Validity, now: Timestamp) -> (Tone, String) {
    let [start, end] = [validity.not_before, validity.not_after].map(Timestamp::as_second);
    let tone = match end - now.as_second() {
        ..0 => Tone::Ill,
        _ if now.as_second() < start => return (Tone::Ill, "Not yet valid".to_owned()),
        left if left < WARNING_SECONDS.min((end - start) / 4) => Tone::Busy,
        _ => Tone::Well,
    };
    (tone, time_left(validity.not_after, now))
}

fn time_left(end: Timestamp, now: Timestamp) -> String {
    match end.as_second() - now.as_second() {
        left @ ..0 => format!("Expired {} ago", human(-left)),
        left => format!("{} left", human(left)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_warns_when_its_renewal_is_late() {
        let day = |number: i64| Timestamp::constant(number * 86_400, 0);
        let tone = |life, today| {
            expiry(
                &Validity {
                    not_before: day(0),
                    not_after: day(life),
                },
                day(today),
            )
            .0
        };
        assert_eq!(
            [-1, 61, 70, 91].map(|today| tone(90, today)),
            [Tone::Ill, Tone::Well, Tone::Busy, Tone::Ill]
        );
        assert_eq!([tone(6, 1), tone(3650, 3000)], [Tone::Well; 2]);
    }
}
