//! Why a name does not resolve.

use super::{
    limits::{LETTERS_PER_TYPO_COUNT, TYPOS_COUNT},
    pods::{Symptom, notice},
    services, settings,
};
use crate::{
    Subject,
    collection::Key,
    limits::NAMED_COUNT,
    lookup::Lookup,
    object::{Items as _, Pod, Service, Text as _},
    verdict::Verdict,
    wording::{Evidence, State},
};
use pontoon_types::internal::signals::FailedLookup;
use pontoon_types::internal::suggest;

pub(super) fn symptom(look: &Lookup<'_>, pod: &Pod, lookup: &FailedLookup) -> Option<Symptom> {
    let host = lookup.name.trim_end_matches('.');
    let verdict = notice(State::name_unresolved(host));
    let verdict = match in_cluster(look, pod, host) {
        Some((_, Some(service)))
            if look.is_recent(service.created, lookup.tally.last_ago.into()) =>
        {
            return None;
        }
        Some((meant, Some(service))) => existing(look, verdict.involving(meant), pod, service),
        Some((meant, None)) => missing(look, verdict, pod, meant),
        None if lookup.is_upstream_failure => verdict.because(Evidence::UpstreamDnsFails),
        None => verdict,
    };
    let verdict = settings::naming(look, verdict, pod, None, |it| it.eq_ignore_ascii_case(host));
    Some(Symptom::counted(look, verdict, &lookup.tally))
}

/// A setting that keeps the name of a Service from the cluster's DNS server, which so sees no failure.
pub(super) fn bypass(look: &Lookup<'_>, pod: &Pod) -> Option<Verdict> {
    for alias in pod.spec.host_aliases.items() {
        for host in alias.hostnames.items() {
            if let Some((_, Some(service))) = in_cluster(look, pod, host)
                && service.spec.cluster_ip.text() != alias.ip
                && !services::selects(service, pod)
            {
                return Some(notice(State::host_alias_hides_service(host, &alias.ip)));
            }
        }
    }
    let servers = || {
        pod.spec
            .dns_config
            .iter()
            .flat_map(|it| it.nameservers.items())
    };
    let reason = match pod.spec.dns_policy.text() {
        "Default" => Evidence::DnsOfNode,
        "None" if servers().all(|it| services::at(look, pod, it).is_none()) => {
            Evidence::own_dns_servers(Vec::from_iter(servers().cloned()))
        }
        "" | "ClusterFirst" if pod.spec.host_network == Some(true) => Evidence::DnsOfHostNetwork,
        _ => return None,
    };
    let needed = settings::backends(look, pod).into_iter().next()?;
    Some(notice(State::cluster_dns_bypassed(&needed.name)).because(reason))
}

/// The Service that a name stands for, and that Service if it exists.
fn in_cluster<'a>(
    look: &Lookup<'a>,
    pod: &Pod,
    host: &str,
) -> Option<(Subject, Option<&'a Service>)> {
    let meant = services::meant_by(host, &pod.namespace)?;
    let found = services::resolve(look, pod, &meant)?;
    if found.is_some() || meant.namespace == pod.namespace || host.contains(".svc") {
        return Some((meant, found));
    }
    // Two labels are a pod of a headless Service, a Service of a namespace, or a public name.
    if let Some(Some(headless)) = services::named(look, &pod.namespace, &meant.namespace) {
        return Some((headless.subject(), Some(headless)));
    }
    let is_namespace = !services::by(look, "", &Key::Within(meant.namespace.clone())).is_empty();
    is_namespace.then_some((meant, None))
}

fn existing(look: &Lookup<'_>, verdict: Verdict, pod: &Pod, service: &Service) -> Verdict {
    let name = &service.name;
    if service.spec.type_.text() == "ExternalName" {
        let target = service.spec.external_name.text();
        verdict
            .because(Evidence::alias_unresolved(name, target))
            .see(service)
    } else if service.spec.cluster_ip.text() == "None" {
        services::blame(
            look,
            verdict.because(Evidence::headless_names(name)),
            pod,
            service,
        )
    } else {
        verdict.because(Evidence::service_host_name(&service.namespace, name))
    }
}

fn missing(look: &Lookup<'_>, verdict: Verdict, pod: &Pod, meant: Subject) -> Verdict {
    let mut verdict = verdict.because(Evidence::no_service_of_name(&meant.namespace, &meant.name));
    let among = if meant.namespace == pod.namespace {
        pod.namespace.as_str()
    } else {
        ""
    };
    let mut near = services::by(look, among, &Key::Within(meant.namespace.clone()));
    let distance = |it: &Service| strsim::osa_distance(&it.name, &meant.name);
    let extends = |long: &str, short: &str| {
        long.strip_prefix(short)
            .is_some_and(|it| it.starts_with('-'))
    };
    let typos = (meant.name.len() / LETTERS_PER_TYPO_COUNT).min(TYPOS_COUNT);
    near.retain(|it| !services::selects(it, pod));
    near.retain(|it| {
        distance(it) <= typos || extends(&it.name, &meant.name) || extends(&meant.name, &it.name)
    });
    if let Some(similar) = near.into_iter().min_by_key(|it| distance(it)) {
        verdict = verdict.because(Evidence::similar_service_name(&similar.name));
    }
    let mut others = services::by(look, "", &Key::ServiceName(meant.name.clone()));
    if others.iter().any(|it| it.namespace == pod.namespace) {
        others.retain(|it| it.namespace == pod.namespace);
    }
    // A name that many namespaces have is one that each has for itself.
    if others.len() <= NAMED_COUNT {
        for it in others {
            verdict = verdict.because(Evidence::service_host_name(&it.namespace, &it.name));
        }
    }
    verdict
        .involving(meant)
        .next(pod.command(suggest!("pontoon get services")))
}
