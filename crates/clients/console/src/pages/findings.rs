//! The sentences of `why`.

use crate::cache::{Answer, Feed};
use crate::widgets::{self, Tone, quiet, short, state};
use crate::{
    acknowledge, limits,
    problem::Problem,
    route::{self, Place},
    team::Team,
    view::View,
};
use futures::StreamExt as _;
use maud::{Markup, html};
use pontoon_cli::{
    embed::Cluster,
    internal::{diagnose, surveys},
};
use pontoon_diagnosis::{
    Health, Subject, fields,
    internal::{Evidence, Finding, Level, Next, Survey, suggest},
};
use serde_json::Value;
use std::rc::Rc;

/// What is wrong in the chosen namespace.
pub fn latest(view: &View<'_>) -> Answer<Survey> {
    let latest = view.user.cache.feed(
        format!("survey {}", view.scope),
        |feed: Feed<Answer<Survey>>| {
            let (cluster, team) = (view.user.cluster.clone(), view.user.team.clone());
            let scope = view.scope.to_owned();
            async move {
                let _turn = team.surveys.acquire().await;
                let mut surveys = surveys(&cluster, &scope, team.share.clone());
                while let Some(survey) = surveys.next().await {
                    feed.update(|last| *last = Some(survey.map(Rc::new).map_err(Problem::from)));
                }
            }
        },
    );
    let latest = latest.borrow().clone();
    if view.user.team.surveys.available_permits() == 0 {
        view.user
            .cache
            .drop_if(|key, idle| key.starts_with("survey ") && idle > limits::SURVEY_IDLE);
    }
    view.wait_if(latest.is_none());
    latest
}

pub fn survey(view: &View<'_>, latest: Answer<Survey>) -> Markup {
    let body = match latest {
        None => html! { p.verdict { (state(Tone::Busy, "The first check is still under way")) } },
        known => widgets::answered(known, |survey| causes(view, survey)),
    };
    html! { section.card id="Health" aria-label="Health" { (body) } }
}

/// It is green only if everything was checked, and no fault is hidden.
fn verdict(survey: &Survey) -> (Tone, String) {
    let count = |level| survey.faults().filter(|it| it.level == Some(level)).count();
    let is_hiding = survey
        .acknowledged
        .iter()
        .any(|it| it.health == Health::Ill);
    match (count(Level::Failing), count(Level::AtRisk)) {
        (0, 0) if !survey.unchecked.is_empty() => (
            Tone::Idle,
            "No fault was found, but not everything was checked".into(),
        ),
        (0, 0) if is_hiding => (Tone::Idle, "All faults are acknowledged".into()),
        (0, 0) => (Tone::Well, "Nothing is wrong".into()),
        (0, at_risk) => (Tone::Busy, format!("{at_risk} at risk")),
        (failing, 0) => (Tone::Ill, format!("{failing} failing")),
        (failing, at_risk) => (Tone::Ill, format!("{failing} failing, {at_risk} at risk")),
    }
}

/// Each level has its own colour, shape and word.
pub const fn badge(level: Level) -> (Tone, &'static str) {
    match level {
        Level::Failing => (Tone::Ill, "Failing"),
        Level::AtRisk => (Tone::Busy, "At risk"),
        Level::Notice => (Tone::Idle, "Notice"),
    }
}

fn causes(view: &View<'_>, survey: &Survey) -> Markup {
    let (tone, verdict) = verdict(survey);
    let notices = survey.notices.iter().take(limits::SECTION_ROWS);
    let all_known = survey.acknowledgements();
    let known = all_known.iter().copied().take(limits::SECTION_ROWS);
    let mut bytes = 0;
    let fits = |it: &Markup| {
        let had_room = bytes < limits::FINDINGS_BYTES;
        bytes += it.0.len();
        had_room
    };
    let shown: Vec<_> = survey
        .causes
        .iter()
        .map(|(cause, effects)| finding(view, cause, effects))
        .chain(notices.map(|it| finding(view, it, &[])))
        .chain(known.map(|it| acknowledged(view, it)))
        .take_while(fits)
        .collect();
    let more = survey.causes.len() + survey.notices.len() + all_known.len() - shown.len();
    html! {
        p.verdict { (state(tone, &verdict)) span.muted { (survey.objects) " objects checked by " code { "pontoon why" } } }
        @for cause in shown { (cause) }
        @if more > 0 { (quiet(&format!("And {more} more. Choose a namespace to see them."))) }
        @for unchecked in survey.unchecked.iter().take(limits::SECTION_ROWS) { (quiet(&short(&unchecked.to_string()))) }
    }
}

/// Runs `work` on a thread. It may decode thousands of pods, which would hold up all tabs of the team.
pub async fn compute<T: Send + 'static, F: Future<Output = Result<T, Problem>>>(
    team: &Team,
    cluster: &Cluster,
    work: impl FnOnce(Cluster) -> F + Send + 'static,
) -> Result<T, Problem> {
    let turn = team.diagnoses.clone().acquire_owned().await;
    let (share, client) = (team.share.clone(), cluster.client().clone());
    let runtime = tokio::runtime::Handle::current();
    let thread = tokio::task::spawn_blocking(move || {
        let mut found = None;
        runtime.block_on(share.run(Box::pin(async {
            found = Some(work(Cluster::new(client)).await);
        })));
        drop(turn);
        found.expect("the work has ended")
    });
    thread.await.map_err(|error| error.to_string())?
}

/// What `why` says of one object.
pub fn diagnosis(view: &View<'_>, object: &Rc<Value>) -> Markup {
    let body = widgets::answered(about(view, object), |it| finding(view, it, &[]));
    html! { section.card id="State" aria-label="State" { (body) } }
}

/// The level of an object's fault. The page does not wait for it.
pub fn level(view: &View<'_>, object: &Rc<Value>) -> Option<Level> {
    object.get("status")?;
    let was_waiting = view.is_waiting.get();
    let answer = about(view, object);
    view.is_waiting.set(was_waiting);
    answer?.ok().filter(|it| it.is_fault())?.level
}

fn about(view: &View<'_>, object: &Rc<Value>) -> Answer<Finding> {
    let key = format!("diagnosis {}", fields::text(object, "/metadata/uid"));
    let (object, team) = (object.clone(), view.user.team.clone());
    let expiry = view.until_change(limits::QUICK_AGE);
    view.ask(key, expiry, |cluster| async move {
        let object = Rc::unwrap_or_clone(object);
        let work = move |cluster: Cluster| async move {
            Box::pin(diagnose(&cluster, &object))
                .await
                .map_err(Problem::from)
        };
        compute(&team, &cluster, work).await
    })
}

fn acknowledged(view: &View<'_>, found: &Finding) -> Markup {
    html! {
        article.finding id=(route::escape(&found.subject.to_string())) {
            (state(Tone::Idle, "Known"))
            div {
                p.muted { (subject(view, &found.subject)) " " (short(&found.summary())) }
                (acknowledgement(view, found))
            }
        }
    }
}

fn acknowledgement(view: &View<'_>, found: &Finding) -> Markup {
    html! {
        @if let Some(terms) = &found.acknowledged { p.muted { "Acknowledged " (terms) } }
        (acknowledge::button(view, found).unwrap_or_default())
    }
}

fn finding(view: &View<'_>, found: &Finding, effects: &[Finding]) -> Markup {
    let (tone, word) = match found.level {
        Some(_) if found.acknowledged.is_some() => (Tone::Idle, "Known"),
        Some(_) if found.is_on_trial && effects.is_empty() => (Tone::Busy, "Canary"),
        Some(level) => badge(level),
        None if found.health == Health::Well => (Tone::Well, "Healthy"),
        None => (Tone::Idle, "Unknown"),
    };
    let verdict = state(tone, word);
    let mut shown = found.shown_evidence();
    shown.truncate(limits::SECTION_ROWS);
    html! {
        article.finding id=(route::escape(&found.subject.to_string())) {
            (verdict)
            div {
                p { (subject(view, &found.subject)) " " (short(&found.summary())) }
                @if !shown.is_empty() { ul.evidence { @for it in shown { li { (evidence(it)) } } } }
                @if found.level.is_some() && !found.sites.is_empty() { p { "Sites: " (short(&found.sites.join(", "))) } }
                @if let Some(cause) = &found.cause { p.muted { "Cause: " (subject(view, cause)) } }
                @for unchecked in found.unchecked.iter().take(3) { p.muted { (short(&unchecked.to_string())) } }
                @if !effects.is_empty() {
                    p.muted {
                        "Affects "
                        @for (at, effect) in effects.iter().take(4).enumerate() { @if at > 0 { ", " } (subject(view, &effect.subject)) }
                        @if effects.len() > 4 { " and " (effects.len() - 4) " more" }
                    }
                }
                @if let Some(revision) = change_to_undo(found) {
                    p { a.button href={ "/history/" (revision) } { "Undo change " (revision) "…" } }
                }
                @for next in found.next.iter().take(3) {
                    @let text = next.to_string();
                    // A command that is cut short must not be copied.
                    @if matches!(next, Next::Command(_)) && text.len() <= limits::TEXT_BYTES { (widgets::command(&text)) }
                    @else { p { "Next: " (short(&text)) } }
                }
                (acknowledgement(view, found))
            }
        }
    }
}

/// Sets a quoted log apart. A node's words about a back-off only repeat the summary with ids.
fn evidence(it: &Evidence) -> Markup {
    match it {
        Evidence::LastLogLine { container, line } => {
            html! { (Evidence::last_log_line(container, "")) samp { (short(line)) } }
        }
        Evidence::ErrorLogLine { container, line } => {
            html! { (Evidence::error_log_line(container, "")) samp { (short(line)) } }
        }
        Evidence::Restarts { restarts, .. } => html! { (Evidence::restarts(*restarts, "")) },
        Evidence::Event { reason, .. } if reason == "BackOff" => Markup::default(),
        Evidence::BackendLogs { pod, line } => {
            html! { (Evidence::backend_logs(pod, "")) samp { (short(line)) } }
        }
        Evidence::BeganAfterChange { revision, .. } => {
            html! { (widgets::link(&format!("/history/{revision}"), &short(&it.to_string()))) }
        }
        _ => html! { (short(it.to_string().trim())) },
    }
}

/// The change whose undo is advised. Its page shows what the undo would do.
fn change_to_undo(found: &Finding) -> Option<u64> {
    found.evidence.iter().find_map(|it| {
        let Evidence::BeganAfterChange { revision, .. } = it else {
            return None;
        };
        let undo = suggest!("pontoon undo {} --yes", revision);
        found
            .next
            .contains(&Next::Command(undo))
            .then_some(*revision)
    })
}

/// Servers and backups have no page, even if a custom kind is called the same.
fn subject(view: &View<'_>, subject: &Subject) -> Markup {
    let Subject {
        kind,
        namespace,
        name,
        ..
    } = subject;
    let found = view
        .kinds
        .iter()
        .find(|it| it.kind == *kind && !matches!(kind.as_str(), "Server" | "Backup"));
    let is_here =
        |path: &str| matches!(&view.visit.route.place, Place::Object(it, _) if it.path() == path);
    let path = found.map(|it| route::path(&it.qualified_plural(), namespace, name));
    match path.filter(|it| !is_here(it)) {
        Some(path) => widgets::link(&path, &subject.to_string()),
        None => html! { strong { (subject) } },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_diagnosis::internal::{Scope, Unavailable, Unchecked};

    #[test]
    fn the_verdict_is_green_only_if_everything_was_checked() {
        let mut survey = Survey::default();
        assert_eq!(verdict(&survey).0, Tone::Well);
        survey.unchecked.insert(Unchecked {
            what: Scope::cluster_list("Node"),
            why: Unavailable::Forbidden,
        });
        assert_eq!(verdict(&survey).0, Tone::Idle);
    }
}
