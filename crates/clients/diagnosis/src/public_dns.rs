//! DNS records that do not follow the healthy gateways.

use crate::{
    Subject,
    finding::{Finding, Level},
    lookup::Lookup,
    object::{ConfigMap, Kind as _},
    verdict::Verdict,
    wording::State,
};
use pontoon_types::internal::public_address::{DNS_RECORDS, PROBLEMS};
use pontoon_types::internal::suggest;

/// Whoever may not read the leader's ConfigMap is not told.
pub(crate) fn finding(look: &Lookup<'_>, scope: &str) -> Option<Finding> {
    let (namespace, name) = DNS_RECORDS;
    if !["", namespace].contains(&scope) {
        return None;
    }
    let named = format!("metadata.namespace={namespace},metadata.name={name}");
    let all = look.separate().list(ConfigMap::NAME, namespace, &named)?;
    let status: &ConfigMap = all.named(namespace, name)?;
    let problems = status.spec.data.as_ref()?.get(PROBLEMS)?.lines();
    let verdict = problems.fold(Verdict::open(), |verdict, problem| {
        verdict
            .raise(Level::AtRisk, State::DnsRecordsStale)
            .quoting(problem)
    });
    let edit = suggest!("pontoon -n {} edit secret/{}", namespace, name);
    Some(
        verdict
            .fault()?
            .next(edit)
            .about(Subject::new("Secret", namespace, name)),
    )
}
