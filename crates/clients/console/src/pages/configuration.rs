//! The variables, mounts and probes of containers. It links to Secrets, and reads none.

use super::{object::Shown, summary::listing};
use crate::references::{self, Reference};
use crate::{
    limits,
    widgets::{link, short},
};
use k8s_openapi::api::core::v1::{Container, EnvVar, PodSpec, Volume};
use maud::{Markup, html};
use pontoon_cli::{embed::Resource, internal::describe_probe};

/// Names with their values.
type Rows = Vec<(String, Markup)>;

pub fn sections(shown: &Shown<'_>) -> Markup {
    if !shown.owns_pods() && !matches!(shown.kind, "Pod" | "CronJob") {
        return Markup::default();
    }
    let pod = references::template(&shown.object).spec.unwrap_or_default();
    html! {
        (table(&pod, ["Variables", "Name", "Value"], |it| variables(shown, it)))
        (table(&pod, ["Mounts", "Path", "Source"], |it| mounts(shown, &pod, it)))
        (table(&pod, ["Probes", "Probe", "Check"], probes))
    }
}

fn table(
    pod: &PodSpec,
    [title, left, right]: [&str; 3],
    rows: impl Fn(&Container) -> Rows,
) -> Markup {
    let mut all = references::containers(pod)
        .flat_map(|it| rows(it).into_iter().map(move |row| (&it.name, row)));
    let body = html! {
        @for (container, (name, value)) in all.by_ref().take(limits::PAGE_ROWS) {
            tr { th scope="row" { code { (short(&name)) } } td.prose { (value) } td.muted { (container) } }
        }
        @if all.next().is_some() { tr { td.muted colspan="3" { "The YAML has more." } } }
    };
    listing(title, &[left, right, "Container"], body)
}

fn refer(shown: &Shown<'_>, (kind, name): Reference<'_>) -> Markup {
    let is_kind = |it: &Resource| it.kind == kind && it.group.is_empty();
    let path = shown.view.path(is_kind, &shown.address.namespace, name);
    html! { span.muted { (kind) " " } (link(&path.unwrap_or_default(), name)) " " }
}

fn variables(shown: &Shown<'_>, container: &Container) -> Rows {
    let whole = container.env_from.iter().flatten().filter_map(|it| {
        let name = format!("{}*", it.prefix.as_deref().unwrap_or(""));
        Some((name, refer(shown, references::of_source(it)?)))
    });
    let single = container
        .env
        .iter()
        .flatten()
        .map(|it| (it.name.clone(), value(shown, it)));
    whole.chain(single).take(limits::PAGE_ROWS + 1).collect()
}

fn value(shown: &Shown<'_>, variable: &EnvVar) -> Markup {
    if let Some((reference, key)) = references::of_variable(variable) {
        return html! { (refer(shown, reference)) span.muted { "key " } code { (key) } };
    }
    let Some(from) = &variable.value_from else {
        return html! { code { (short(variable.value.as_deref().unwrap_or(""))) } };
    };
    let field = from.field_ref.as_ref().map(|it| &*it.field_path);
    let resource = from.resource_field_ref.as_ref().map(|it| &*it.resource);
    html! { span.muted { "from " (field.or(resource).unwrap_or("a file")) } }
}

fn mounts(shown: &Shown<'_>, pod: &PodSpec, container: &Container) -> Rows {
    let mut rows = Rows::new();
    for mount in container
        .volume_mounts
        .iter()
        .flatten()
        .take(limits::PAGE_ROWS + 1)
    {
        let volume = pod
            .volumes
            .iter()
            .flatten()
            .find(|it| it.name == mount.name);
        let named = volume.map(references::of_volume).unwrap_or_default();
        let source = html! {
            @for reference in named.iter().take(limits::SECTION_ROWS) { (refer(shown, *reference)) }
            @if named.is_empty() { (mount.name) " " span.muted { (origin(volume)) " " } }
            @if let Some(path) = &mount.sub_path { code { (short(path)) } " " }
            @if mount.read_only == Some(true) { span.muted { "read-only" } }
        };
        rows.push((mount.mount_path.clone(), source));
    }
    rows
}

fn origin(volume: Option<&Volume>) -> String {
    match volume {
        // Only a StatefulSet mounts volumes that its template lacks.
        None => "a PVC for each pod".to_owned(),
        Some(Volume {
            host_path: Some(host),
            ..
        }) => format!("hostPath {}", short(&host.path)),
        Some(it) if it.empty_dir.is_some() => "emptyDir".to_owned(),
        Some(_) => String::new(),
    }
}

fn probes(container: &Container) -> Rows {
    let all = [
        ("Startup", &container.startup_probe),
        ("Readiness", &container.readiness_probe),
        ("Liveness", &container.liveness_probe),
    ];
    let set = all
        .into_iter()
        .filter_map(|(name, probe)| Some((name, probe.as_ref()?)));
    set.map(|(name, probe)| {
        let text = short(&describe_probe(probe));
        (name.to_owned(), html! { code { (text) } })
    })
    .collect()
}
