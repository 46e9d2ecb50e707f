//! The page of one object: its actions and its parts.

use super::{faults, findings, history, list, summary};
use crate::route::{Address, PARTS, Part, escape};
use crate::row::{
    Layout, Row,
    links::{self, APPLICATIONS},
};
use crate::widgets::{self, button, link};
use crate::{
    action, cache::Answer, debug, edit, forward, index::by_fields, limits, logs, user, values,
    view::View,
};
use maud::{Markup, html};
use pontoon_cli::embed::{self, Resource};
use pontoon_diagnosis::fields;
use serde_json::Value;
use std::rc::Rc;

/// An object on its page.
pub struct Shown<'a> {
    pub view: &'a View<'a>,
    pub address: &'a Address,
    pub object: Rc<Value>,
    pub layout: Layout,
    pub row: Rc<Row>,
    /// Empty for a custom kind.
    pub kind: &'a str,
    /// It is a Secret, and `object` lacks its values.
    pub is_concealed: bool,
}

pub fn page(view: &View<'_>, resource: &Resource, address: &Address, part: Part) -> Markup {
    let is_concealed = resource.qualified_plural() == "secrets" && !view.visit.is_revealed.get();
    let title = |state: Markup, actions: Markup| {
        html! {
            header.title {
                div {
                    p.muted {
                        (link(&format!("/r/{}", address.resource), &list::title(resource)))
                        @if resource.namespaced { " in " (link(&format!("/?ns={}", escape(&address.namespace)), &address.namespace)) }
                    }
                    div.tools { h1 { (address.name) } (state) }
                }
                div.tools role="group" aria-label="Actions" { (actions) }
            }
        }
    };
    let (object, row) = match read(view, resource, address, is_concealed) {
        Some(Ok(both)) => Rc::unwrap_or_clone(both),
        missing => {
            return html! { (title(Markup::default(), Markup::default())) (widgets::answered(missing, |_| Markup::default())) };
        }
    };
    let layout = Layout::of(resource);
    let kind = resource.builtin().map_or("", |it| it.descriptor().kind);
    let shown = Shown {
        view,
        address,
        object,
        layout,
        row,
        kind,
        is_concealed,
    };
    let parts: Vec<_> = PARTS.into_iter().filter(|it| shown.offers(it.0)).collect();
    // Its lists come first, so that their changes renew the diagnosis.
    let body = shown.part(part);
    let fault = findings::level(view, &shown.object);
    html! {
        (title(faults::state(&shown.row, fault), shown.actions()))
        nav.tabs aria-label="Parts" {
            @for (each, end, label) in parts { a href={ (address.path()) (end) } aria-current=[(each == part).then_some("page")] { (label) } }
        }
        (body)
    }
}

fn read(
    view: &View<'_>,
    resource: &Resource,
    address: &Address,
    is_concealed: bool,
) -> Answer<(Rc<Value>, Rc<Row>)> {
    // The watch tells when to read again.
    view.select(
        &address.resource,
        &address.namespace,
        &by_fields(&[("metadata.name", &address.name)]),
    );
    let layout = Layout::of(resource);
    let target = resource.target(&address.namespace, &address.name);
    // Each visit reads for itself, so an editor never begins with an old text.
    let key = format!("{}{address:?} {is_concealed}", view.visit.key());
    view.ask(
        key,
        view.until_change(limits::QUICK_AGE),
        |cluster| async move {
            let mut object = user::get(cluster.client(), target).await?;
            edit::tidy(&mut object);
            // A concealed Secret is not valid, and would have no cells.
            let row = Rc::new(layout.row(&object, true));
            if is_concealed {
                edit::conceal(&mut object);
            }
            Ok((Rc::new(object), row))
        },
    )
}

impl Shown<'_> {
    /// Whether its selector names pods that it makes.
    pub fn owns_pods(&self) -> bool {
        matches!(
            self.kind,
            "Deployment"
                | "StatefulSet"
                | "DaemonSet"
                | "ReplicaSet"
                | "ReplicationController"
                | "Job"
        )
    }

    pub fn has_values(&self) -> bool {
        matches!(self.kind, "ConfigMap" | "Secret")
    }

    fn may(&self, verb: &str, part: &str) -> bool {
        let Address {
            resource,
            namespace,
            name,
        } = self.address;
        self.view
            .may(verb, &format!("{resource}{part}"), namespace, name)
    }

    fn may_nearby(&self, verb: &str, what: &str) -> bool {
        self.view.may(verb, what, &self.address.namespace, "")
    }

    fn offers(&self, part: Part) -> bool {
        match part {
            Part::Logs if self.kind == "Pod" => self.may("get", "/log"),
            Part::Logs => {
                (self.owns_pods() || self.kind == "CronJob") && self.may_nearby("get", "pods/log")
            }
            Part::Shell => {
                self.kind == "Pod"
                    && !matches!(
                        fields::text(&self.object, "/status/phase"),
                        "Succeeded" | "Failed"
                    )
                    && self.may("create", "/exec")
            }
            Part::Edit => self.may("update", ""),
            Part::EditYaml => self.has_values() && self.may("update", ""),
            Part::Summary | Part::Yaml | Part::History => true,
        }
    }

    fn actions(&self) -> Markup {
        let object = &*self.object;
        let rolls = APPLICATIONS.contains(&self.address.resource.as_str()) && self.may("patch", "");
        let cordons = self.kind == "Node" && self.may("patch", "");
        let [is_paused, is_cordoned] =
            ["/spec/paused", "/spec/unschedulable"].map(|it| fields::is_true(object, it));
        let buttons = [
            ("promote", "Promote", rolls && action::has_canary(object)),
            ("resume", "Resume", rolls && is_paused),
            ("restart", "Restart", rolls && !is_paused),
            ("roll-back", "Roll back", rolls && !is_paused),
            ("cordon", "Cordon", cordons && !is_cordoned),
            ("uncordon", "Uncordon", cordons && is_cordoned),
            (
                "drain",
                "Drain",
                cordons && self.may_nearby("create", "pods/eviction"),
            ),
            (
                "run",
                "Run now",
                self.kind == "CronJob" && self.may_nearby("create", "jobs.batch"),
            ),
            ("reveal", "Reveal", self.is_concealed),
            (
                "conceal",
                "Hide",
                self.kind == "Secret" && !self.is_concealed,
            ),
            ("delete", "Delete", self.may("delete", "")),
        ];
        let replicas = fields::integer(object, "/spec/replicas")
            .filter(|_| self.owns_pods() && self.may("patch", "/scale"));
        html! {
            @if let Some(replicas) = replicas {
                form.joined id="do-scale" data-ask="scale" {
                    input type="number" name="replicas" aria-label="Replicas" min="0" required value=(replicas);
                    button { "Scale" }
                }
            }
            @for (name, label, _) in buttons.into_iter().filter(|it| it.2) { (button(name, label)) }
        }
    }

    /// The form that forwards a port.
    pub fn port(&self) -> Markup {
        let has_pods = self.kind == "Pod"
            || ((self.owns_pods() || self.kind == "Service")
                && links::selector(&self.object).is_some());
        html! {
            @if has_pods && self.may_nearby("create", "pods/portforward") {
                form.joined id="do-forward" data-ask="forward" {
                    input type="number" name="port" aria-label="Port" placeholder="Port" min="1" max="65535" required value=[forward::first_port(&self.object)];
                    button { "Forward port" }
                }
            }
        }
    }

    fn part(&self, part: Part) -> Markup {
        match part {
            _ if !self.offers(part) => {
                widgets::notice("This object has no such page, or you lack the right for it.")
            }
            Part::Summary => summary::page(self),
            Part::Logs => super::log::page(self),
            Part::Shell => self.shell(),
            Part::Yaml => html! {
                div.card { (widgets::yaml(&embed::yaml(&self.object))) }
                (self.command("get", action::split("-o yaml")))
            },
            Part::Edit | Part::EditYaml if self.is_concealed => widgets::quiet(
                "The editor shows the values of this Secret. Choose Reveal to open it.",
            ),
            Part::Edit if self.has_values() => values::editor(&self.object),
            Part::Edit | Part::EditYaml => html! {
                form.editor id="editor" data-keep data-ask="edit" {
                    input type="hidden" name="opened" value=(edit::digest(&self.object));
                    textarea name="text" aria-label="YAML" spellcheck="false" autocapitalize="off" wrap="off" { (edit::text(&self.object)) }
                    div.tools { button.primary { "Plan" } span.muted { "You see the plan before anything changes." } }
                }
            },
            Part::History => {
                html! { div.card { (history::latest(self.view, Some(self.address), limits::PAGE_ROWS)) } }
            }
        }
    }

    pub fn command(&self, verb: &str, flags: Vec<String>) -> Markup {
        widgets::command(&action::line(
            &[action::about(verb, self.address), flags].concat(),
        ))
    }

    /// The flag for a field of the query, if that is set.
    pub fn flag(&self, field: &str, flag: &str, unit: &str) -> Option<String> {
        let value = self.view.query.get(field);
        (!value.is_empty()).then(|| format!("--{flag}={value}{unit}"))
    }

    pub fn containers(&self) -> Markup {
        let chosen = self.view.query.get("container");
        html! { @for name in logs::containers(&self.object) { option selected[name == chosen] { (name) } } }
    }

    fn shell(&self) -> Markup {
        let chosen = self.view.query.get("container");
        let flags = self
            .flag("container", "container", "")
            .into_iter()
            .chain(action::split("-it -- sh"))
            .collect();
        html! {
            form.tools id="filter" data-query {
                select name="container" aria-label="Container" {
                    (self.containers())
                    @for name in debug::names(&self.object) { option selected[name == chosen] { (name) } }
                }
                button type="button" id="new-shell" { "New shell" }
                span.muted id="shell-state" data-keep role="status" {}
                span.count.muted { "Shift+Tab leaves the terminal." }
            }
            @if self.may("patch", "/ephemeralcontainers") {
                form.tools id="do-debug" data-ask="debug" {
                    input type="hidden" name="container" value=(chosen);
                    label { span.muted { "No shell in the image?" } input name="image" required placeholder="Image, such as busybox" autocapitalize="off"; }
                    input name="user" size="20" aria-label="User and group" placeholder="UID:GID (optional)";
                    button { "Add debug container" }
                }
            }
            div id="terminal" data-keep role="group" aria-label="Terminal" {}
            (self.command("exec", flags))
        }
    }
}
