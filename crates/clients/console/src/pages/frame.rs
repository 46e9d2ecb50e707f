//! What surrounds every page: the document, the navigation and the form for signing in.

use crate::route::Place;
use crate::{limits, row::links::INGRESSES, sign_in::Door, user::User, view::View, widgets};
use k8s_openapi::api::core::v1::ConfigMap;
use maud::{DOCTYPE, Markup, html};
use pontoon_diagnosis::internal::cluster_name::{self, KEY, NAME, NAMESPACE};

/// The kinds that the navigation shows and a search covers.
pub const GROUPS: [(&str, &[&str]); 4] = [
    (
        "Workloads",
        &[
            "deployments.apps",
            "statefulsets.apps",
            "daemonsets.apps",
            "cronjobs.batch",
            "jobs.batch",
            "pods",
        ],
    ),
    ("Network", &["services", INGRESSES]),
    ("Data", &["configmaps", "secrets", "persistentvolumeclaims"]),
    ("Cluster", &["nodes", "namespaces", "events"]),
];

pub fn document() -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Pontoon" }
                link rel="icon" href="/assets/icon.svg";
                link rel="stylesheet" href="/assets/console.css";
                script type="module" src="/assets/console.js" {}
            }
            body {
                noscript { "The console needs JavaScript." }
                p id="connection" role="status" {}
                div id="gate" hidden {}
                div id="app" hidden {
                    button id="skip" { "Skip to the content" }
                    header id="bar" {
                        a.brand href="/" {
                            img src="/assets/icon.svg" alt="Pontoon" width="20" height="20";
                            span id="place" { span id="cluster-name" {} span.muted id="namespace-name" {} }
                        }
                        form id="finder" role="search" {
                            input id="search" type="search" aria-label="Search" placeholder="Search by name" autocomplete="off" aria-keyshortcuts="/";
                            kbd aria-hidden="true" { "/" }
                        }
                        button id="menu" aria-expanded="false" aria-controls="nav" { "Menu" }
                    }
                    nav id="nav" aria-label="Main" {}
                    main id="main" tabindex="-1" aria-busy="true" {}
                }
                dialog id="dialog" aria-labelledby="question" {}
                p id="toast" role="status" {}
            }
        }
    }
}

pub fn sign_in(door: &Door) -> Markup {
    html! {
        img src="/assets/icon.svg" alt="" width="32" height="32";
        h1 { "Sign in to Pontoon" }
        p.notice id="refusal" role="alert" {}
        @if let Door::Team { provider, .. } = door {
            @if provider.is_some() { button.primary id="authorize" { "Sign in with OpenID Connect" } }
            form id="credentials" {
                label for="token" { "Token" }
                input id="token" type="password" required autocomplete="off";
                button { "Sign in" }
            }
            p.muted { "The console has the rights of the token. To get one for a service account:" }
            (widgets::command("kubectl create token NAME"))
        } @else {
            p.muted { "Open the link that Pontoon printed in your terminal. A link works once, within a minute." }
            button.primary id="new-link" { "Print a new link" }
        }
    }
}

/// The name that an administrator gave the cluster, or else the host of its API.
pub fn cluster(view: &View<'_>) -> Option<String> {
    given_name(view).or_else(|| api_host(view.user))
}

fn given_name(view: &View<'_>) -> Option<String> {
    if !view.may("get", "configmaps", NAMESPACE, NAME) {
        return None;
    }
    let answer = view.ask(
        "cluster name".to_owned(),
        limits::SLOW_AGE,
        |cluster| async move {
            let maps = cluster.client().namespaced::<ConfigMap>(NAMESPACE);
            let map = Box::pin(maps.find(NAME)).await?;
            Ok(map.and_then(|it| cluster_name::parse(it.data?.get(KEY)?)))
        },
    );
    answer?.ok()?.as_deref().map(widgets::visible)
}

pub fn api_host(user: &User) -> Option<String> {
    let url: http::Uri = pontoon_cli::internal::server_url(&user.cluster)?
        .parse()
        .ok()?;
    url.host().map(str::to_owned)
}

/// For a phone, whose closed menu hides the choice.
pub fn namespace<'a>(view: &View<'a>) -> &'a str {
    match &view.visit.route.place {
        Place::Object(address, _) if !address.namespace.is_empty() => &address.namespace,
        _ if view.scope.is_empty() => "All namespaces",
        _ => view.scope,
    }
}

pub fn navigation(view: &View<'_>) -> Markup {
    let here = match &view.visit.route.place {
        Place::Overview => "/".to_owned(),
        Place::History | Place::Change(_) => "/history".to_owned(),
        Place::Apply => "/apply".to_owned(),
        Place::Kinds => "/kinds".to_owned(),
        Place::List(resource) => format!("/r/{resource}"),
        Place::Object(address, _) => format!("/r/{}", address.resource),
        Place::Search | Place::Unknown => String::new(),
    };
    let item = |to: &str, label: &str| html! { a href=(to) aria-current=[(to == here).then_some("page")] { (label) } };
    let group = |(title, resources): (&str, &[&str])| {
        let kinds = resources.iter().filter_map(|it| view.kind(it));
        let kinds: Vec<_> = kinds.filter(|it| view.may_list(it, view.scope)).collect();
        html! {
            @if !kinds.is_empty() { p.group { (title) } }
            @for kind in kinds { (item(&format!("/r/{}", kind.qualified_plural()), &super::list::title(kind))) }
        }
    };
    let forwards = view.user.forwards.borrow();
    html! {
        form id="scope" data-query { (namespaces(view)) }
        (item("/", "Overview"))
        (item("/history", "History"))
        @if view.may_apply() { (item("/apply", "Deploy")) }
        @if !forwards.is_empty() { p.group { "Forwarded ports" } }
        @for forward in forwards.iter() {
            form.forward id={ "forward-" (forward.local.port()) } data-ask="stop-forward" {
                input type="hidden" name="local" value=(forward.local.to_string());
                a href=(format!("http://{}/", forward.local)) target="_blank" rel="noopener noreferrer" { (forward.address.name) ":" (forward.port) }
                button { "Stop" }
            }
        }
        @for each in GROUPS { (group(each)) }
        (item("/kinds", "All kinds"))
        footer id="account" {
            p.muted { (view.user.identity.user) }
            button id="theme" { "Theme" }
            button id="leave" { "Sign out" }
        }
    }
}

/// A choice if the namespaces are few and the user may list them. Otherwise the name is typed.
fn namespaces(view: &View<'_>) -> Markup {
    let index = view
        .list("namespaces", "")
        .filter(|it| it.borrow().rows().len() <= limits::PAGE_ROWS);
    let Some(index) = index else {
        return html! { input name="ns" aria-label="Namespace" placeholder="All namespaces" value=(view.scope); };
    };
    let index = index.borrow();
    let mut names: Vec<&str> = index.rows().map(|it| it.name()).collect();
    if !view.scope.is_empty() && !names.contains(&view.scope) {
        names.push(view.scope);
    }
    html! {
        select name="ns" aria-label="Namespace" {
            @if view.may("list", "pods", "", "") { option value="" selected[view.scope.is_empty()] { "All namespaces" } }
            @for name in names { option selected[name == view.scope] { (name) } }
        }
    }
}
