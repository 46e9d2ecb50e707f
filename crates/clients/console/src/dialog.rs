//! From a form to a question, and from the answer to a command. The server keeps what it proposed,
//! so a confirmation runs only what was shown.

use crate::action::{self, Action, Operation};
use crate::route::{Address, Form, Place};
use crate::tab::{Tab, Visit};
use crate::{edit, forward, problem::Problem, sign_in, user::User, widgets};
use maud::{Markup, html};
use serde_json::json;
use std::rc::Rc;

const BUSY: &str = "Too many of your actions are running. Wait until one ends.";

pub struct Proposal {
    pub id: String,
    action: Action,
    /// See [`premise`].
    premise: String,
}

/// What an action would do now.
#[derive(Default)]
pub struct Plan {
    pub text: String,
    /// The command's standard input.
    pub input: Vec<u8>,
}

pub async fn ask(tab: Rc<Tab>, visit: Rc<Visit>, form: Form) {
    let user = tab.user();
    let shown = match (form.get("do"), &visit.route.place) {
        (asked @ ("reveal" | "conceal"), _) => {
            visit.is_revealed.set(asked == "reveal");
            None
        }
        ("stop-forward", _) => {
            user.forwards
                .borrow_mut()
                .retain(|it| it.local.to_string() != form.get("local"));
            None
        }
        ("forward", Place::Object(address, _)) => {
            Some(Box::pin(reach(&user, address, &form)).await)
        }
        (_, place) => Some(Box::pin(consider(&tab, place, &form)).await),
    };
    user.cache.changed.send_replace(());
    if let Some(shown) = shown {
        show(
            &tab,
            shown.unwrap_or_else(|problem| failure(&problem, None)),
        )
        .await;
    }
}

pub async fn confirm(tab: Rc<Tab>, visit: u64, proposal: Option<Proposal>) {
    let Some(proposal) = proposal else {
        let problem =
            Problem::from("This question is out of date, and nothing was done. Ask again.");
        return show(&tab, failure(&problem, None)).await;
    };
    if let Err(problem) = Box::pin(run(&tab, visit, &proposal)).await {
        show(&tab, failure(&problem, Some(&proposal.action))).await;
    }
}

async fn consider(tab: &Tab, place: &Place, form: &Form) -> Result<Markup, Problem> {
    let (user, action) = (tab.user(), Action::read(place, form)?);
    let _turn = user.actions.try_acquire().map_err(|_| BUSY)?;
    let planned = plan(&user, &action).await?;
    Ok(propose(tab, action, &planned, None))
}

async fn run(tab: &Tab, visit: u64, proposal: &Proposal) -> Result<(), Problem> {
    let (user, action) = (tab.user(), &proposal.action);
    let _turn = user.actions.try_acquire().map_err(|_| BUSY)?;
    let planned = plan(&user, action).await?;
    if premise(&planned.text) != proposal.premise {
        let warning = "The cluster has changed since the last plan. This is the new one.";
        show(tab, propose(tab, action.clone(), &planned, Some(warning))).await;
        return Ok(());
    }
    let outcome = Box::pin(user.cluster.run(&action.words(), planned.input)).await;
    if outcome.code != pontoon_cli::exit::OK {
        return Err(format!("{}{}", outcome.out, outcome.err).into());
    }
    let said = match action {
        // It prints its plan again.
        Action::Undo(_) => outcome.out.lines().next_back().unwrap_or(""),
        _ => outcome.out.trim_end(),
    };
    let text = widgets::visible(format!("{said}\n{}", outcome.err).trim());
    tab.send(json!({"type": "done", "visit": visit, "id": proposal.id, "text": text, "go": action.next()})).await;
    Ok(())
}

async fn plan(user: &User, action: &Action) -> Result<Plan, Problem> {
    let input = match action {
        Action::On(address, Operation::Edit { text, opened }) => {
            return Box::pin(edit::plan(user, address, text, opened)).await;
        }
        Action::Apply { text, .. } => text.clone().into_bytes(),
        _ => Vec::new(),
    };
    let Some(words) = action.plan() else {
        return Ok(Plan::default());
    };
    let outcome = Box::pin(user.cluster.run(&words, input.clone())).await;
    let text = format!("{}{}", outcome.out, outcome.err);
    // `plan` ends with 1 if it finds a difference.
    let worst = u8::from(matches!(action, Action::Apply { .. }));
    if outcome.code > worst || !outcome.out.lines().any(|it| it.starts_with("Plan: ")) {
        return Err(text.into());
    }
    Ok(Plan { text, input })
}

/// What a plan says about the present objects. Added lines are left out: they follow from the
/// input, or differ each time, as a new service's address does. So are ages and the places of pods.
fn premise(plan: &str) -> String {
    let lines = plan.lines().take_while(|it| !it.starts_with("Plan: "));
    let lines: Vec<_> = lines
        .filter(|it| !it.starts_with("  +") && !it.starts_with("Change "))
        .collect();
    lines.join("\n")
}

fn propose(tab: &Tab, action: Action, planned: &Plan, warning: Option<&str>) -> Markup {
    let (id, (verb, subject, effect)) = (sign_in::secret(), action.describe());
    let style = if matches!(verb, "Delete" | "Drain") {
        "danger"
    } else {
        "primary"
    };
    let question = html! {
        h2 id="question" { (verb) " " (subject) "?" }
        @if let Some(warning) = warning { (widgets::notice(warning)) }
        p.muted { (effect) }
        @if !planned.text.is_empty() { (widgets::difference(&planned.text)) }
        (widgets::command(&action::line(&action.words())))
        footer {
            button data-close autofocus { "Cancel" }
            button class=(style) data-confirm=(id) { (verb) }
        }
    };
    tab.proposal.replace(Some(Proposal {
        id,
        action,
        premise: premise(&planned.text),
    }));
    question
}

fn failure(problem: &Problem, action: Option<&Action>) -> Markup {
    let needs_force = ["--force", "--delete-emptydir-data"]
        .iter()
        .any(|flag| problem.text.contains(flag));
    let may_force = needs_force && matches!(action, Some(Action::On(_, Operation::Drain)));
    html! {
        h2 id="question" { "That did not work" }
        div role="alert" { (widgets::difference(&problem.text)) }
        @if let Some(action) = action { (widgets::command(&action::line(&action.words()))) }
        footer {
            @if may_force { (widgets::button("force-drain", "Drain anyway")) }
            button data-close autofocus { "Close" }
        }
    }
}

async fn reach(user: &User, address: &Address, form: &Form) -> Result<Markup, Problem> {
    let port = form.get("port").parse::<u16>().ok().filter(|it| *it > 0);
    let port = port.ok_or("A port is a number from 1 to 65535.")?;
    let local = if user.is_local {
        Some(forward::start(user, address, port).await?)
    } else {
        None
    };
    let mut words = action::about("port-forward", address);
    words.push(format!(":{port}"));
    Ok(html! {
        h2 id="question" { "Port " (port) " of " (address.name) }
        @if let Some(local) = local {
            p { "It answers at " (widgets::outside(&format!("http://{local}/"))) " while the console is open." }
        } @else {
            p { "This console runs on a server. Run the command on your own machine." }
        }
        (widgets::command(&action::line(&words)))
        footer { button data-close autofocus { "Close" } }
    })
}

async fn show(tab: &Tab, dialog: Markup) {
    tab.send(json!({"type": "dialog", "html": widgets::visible(&dialog.0)}))
        .await;
}

#[cfg(test)]
mod tests {
    use super::premise;

    #[test]
    fn a_plan_is_stale_if_it_would_overwrite_something_else() {
        let of = |old: u8, new: u8| {
            premise(&format!(
                "service/a would be changed\n  -  port: {old}\n  +  nodePort: {new}\nPlan: 1\nnode-{new}"
            ))
        };
        assert_eq!(of(1, 1), of(1, 2));
        assert_ne!(of(1, 1), of(2, 1));
    }
}
