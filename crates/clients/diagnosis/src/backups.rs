//! Backups in a target. The servers judge them, and the caller answers queries for [`KIND`] with
//! their judgement: an object for each claim, and always one without a namespace for the cluster.
//! Each has `problems` with a `summary` and a `next`, and `notes`. Without a target there are none.

use crate::{
    Finding, Subject,
    collection::{Collection, Key},
    fields,
    lookup::{Look, Pass},
    verdict::Story,
};
use serde_json::Value;

/// The `apiVersion` and `kind` of these queries. The API serves no such kind.
pub const KIND: (&str, &str) = ("pontoon/v1", "Backup");

/// Whoever may not ask is not told, and the rest of a finding stands without it.
fn judged<'a>(pass: &'a Pass<'a>, namespace: &str) -> Option<&'a Collection> {
    Look::new(pass).all(KIND, namespace, "")
}

fn of_cluster(all: &Collection) -> Option<&Value> {
    all.by(&Key::Within(String::new())).next()
}

fn with_problems(story: Story, judgement: &Value) -> Story {
    fields::list(judgement, "/problems")
        .iter()
        .fold(story, |story, problem| {
            let summary = fields::text(problem, "/summary");
            let story = match story.is_ill() {
                true => story.because(format!("It {summary}")),
                false => story.but(summary),
            };
            story.next(fields::text(problem, "/next"))
        })
}

/// Adds to the story of a claim how its backups stand.
pub(crate) fn of_claim(look: &Look<'_>, mut story: Story, claim: &Value) -> Story {
    let (namespace, name) = (fields::namespace(claim), fields::name(claim));
    let Some(all) = judged(look.pass, namespace) else {
        return story;
    };
    let Some(own) = all.by(&Key::Name(namespace.into(), name.into())).next() else {
        return story;
    };
    story = with_problems(story, own);
    for note in fields::list(own, "/notes") {
        story = story.because(fields::plain(note));
    }
    let general = of_cluster(all).map_or(&[][..], |it| fields::list(it, "/problems"));
    general.iter().fold(story, |story, problem| {
        let summary = fields::text(problem, "/summary");
        (story.because(format!("The cluster's backup {summary}")))
            .next(fields::text(problem, "/next"))
    })
}

/// The finding for the backups of the cluster, if it has a target.
pub(crate) fn finding<'a>(pass: &'a Pass<'a>, namespace: &str) -> Option<Finding> {
    let judgement = of_cluster(judged(pass, namespace)?)?;
    let story = with_problems(Story::well(""), judgement);
    Some(Finding {
        subject: Subject::of(judgement),
        health: story.health,
        summary: story.headline,
        evidence: story.because,
        next: story.next,
        unchecked: Vec::new(),
        cause: None,
        workload: None,
        is_on_trial: false,
    })
}
