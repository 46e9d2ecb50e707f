//! The sentences of `why`.

use crate::cache::{Answer, Feed};
use crate::widgets::{self, Tone, quiet, short, state};
use crate::{limits, problem::Problem, route, view::View};
use futures::StreamExt as _;
use maud::{Markup, html};
use pontoon_cli::embed::Cluster;
use pontoon_diagnosis::{Finding, Health, Subject, Survey, fields};
use serde_json::Value;
use std::rc::Rc;

/// What is wrong in the chosen namespace.
pub fn survey(view: &View<'_>) -> Markup {
    let latest = view.user.cache.feed(
        format!("survey {}", view.scope),
        |feed: Feed<Answer<Survey>>| {
            let mut surveys = view.user.cluster.surveys(view.scope);
            async move {
                while let Some(survey) = surveys.next().await {
                    feed.update(|last| *last = Some(survey.map(Rc::new).map_err(Problem::from)));
                }
            }
        },
    );
    let latest = latest.borrow().clone();
    view.wait_if(latest.is_none());
    let body = match latest {
        None => html! { p.verdict { (state(Tone::Busy, "The first check is still under way")) } },
        known => widgets::answered(known, |survey| causes(view, survey)),
    };
    widgets::section("Health", html! { code.muted { "pontoon why" } }, body)
}

fn causes(view: &View<'_>, survey: &Survey) -> Markup {
    let verdict = match survey.causes.len() {
        0 if survey.unchecked.is_empty() => state(Tone::Well, "Nothing is wrong"),
        0 => state(Tone::Idle, "Nothing is wrong in what could be checked"),
        1 => state(Tone::Ill, "1 problem"),
        count => state(Tone::Ill, &format!("{count} problems")),
    };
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
        .take_while(fits)
        .collect();
    let more = survey.causes.len() - shown.len();
    html! {
        p.verdict { (verdict) span.muted { (survey.objects) " objects checked" } }
        @for cause in shown { (cause) }
        @if more > 0 { (quiet(&format!("And {more} more. Choose a namespace to see them."))) }
        @for unchecked in survey.unchecked.iter().take(limits::SECTION_ROWS) { (quiet(&short(&unchecked.to_string()))) }
    }
}

/// What `why` says of one object.
pub fn diagnosis(view: &View<'_>, object: &Rc<Value>) -> Markup {
    let key = format!("diagnosis {}", fields::text(object, "/metadata/uid"));
    let object = object.clone();
    let answer = view.ask(
        key,
        view.until_change(limits::QUICK_AGE),
        |cluster| async move {
            let (client, runtime) = (cluster.client().clone(), tokio::runtime::Handle::current());
            let object = Rc::unwrap_or_clone(object);
            // It may decode thousands of pods, which would hold up all tabs on the console's thread.
            let work = tokio::task::spawn_blocking(move || {
                let cluster = Cluster::new(client);
                runtime
                    .block_on(Box::pin(cluster.diagnose(&object)))
                    .map_err(Problem::from)
            });
            work.await.map_err(|error| error.to_string())?
        },
    );
    widgets::section(
        "State",
        html! { code.muted { "pontoon why" } },
        widgets::answered(answer, |it| finding(view, it, &[])),
    )
}

fn finding(view: &View<'_>, found: &Finding, effects: &[Finding]) -> Markup {
    let verdict = match found.health {
        Health::Well => state(Tone::Well, "Healthy"),
        Health::Ill => state(Tone::Ill, "Problem"),
        _ => state(Tone::Idle, "Unknown"),
    };
    let evidence: Vec<_> = found
        .evidence
        .iter()
        .take(limits::SECTION_ROWS)
        .map(|it| short(it))
        .collect();
    html! {
        article.finding id=(route::escape(&found.subject.to_string())) {
            (verdict)
            div {
                p { (subject(view, &found.subject)) " " (short(&found.summary)) }
                @if !evidence.is_empty() { pre { (evidence.join("\n")) } }
                @if let Some(cause) = &found.cause { p.muted { "Cause: " (subject(view, cause)) } }
                @for next in found.next.iter().take(3) {
                    p.muted { "Next: " @if next.starts_with("pontoon ") { code { (short(next)) } } @else { (short(next)) } }
                }
                @for unchecked in found.unchecked.iter().take(3) { p.muted { (short(&unchecked.to_string())) } }
                @if !effects.is_empty() {
                    p.muted {
                        "Affects "
                        @for (at, effect) in effects.iter().take(4).enumerate() { @if at > 0 { ", " } (subject(view, &effect.subject)) }
                        @if effects.len() > 4 { " and " (effects.len() - 4) " more" }
                    }
                }
            }
        }
    }
}

fn subject(view: &View<'_>, subject: &Subject) -> Markup {
    let text = subject.to_string();
    match view.kinds.iter().find(|it| it.kind == subject.kind) {
        Some(kind) => widgets::link(
            &route::path(&kind.qualified_plural(), &subject.namespace, &subject.name),
            &text,
        ),
        None => html! { strong { (text) } },
    }
}
