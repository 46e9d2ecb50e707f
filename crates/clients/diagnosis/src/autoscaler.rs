//! HorizontalPodAutoscalers. One that is at a limit, or whose target is scaled to zero, has no fault.

use crate::{
    diagnose,
    limits::FIRST_METRICS_SECONDS,
    lookup::Lookup,
    object::{HorizontalPodAutoscaler, Text as _},
    verdict::Verdict,
    wording::{Evidence, State},
};

pub(crate) fn verdict(look: &Lookup<'_>, hpa: &HorizontalPodAutoscaler) -> Verdict {
    let target = &hpa.spec.scale_target_ref;
    let lacks_metrics = hpa.reason("ScalingActive").starts_with("FailedGet");
    let since = hpa.condition("ScalingActive").and_then(|it| it.since);
    let waits = lacks_metrics && look.is_recent(since.or(hpa.created), FIRST_METRICS_SECONDS);
    let mut verdict = match hpa.holds("ScalingActive") {
        Some(it) => Verdict::healthy(State::reported_healthy(&it.r#type)),
        None if waits => Verdict::unknown(State::MetricsPending),
        None if hpa.conditions.is_empty() => Verdict::unknown(State::NoConditions),
        None => Verdict::unknown(State::NoAdverseConditions),
    };
    for it in &hpa.conditions {
        verdict = match (&*it.r#type, it.is_true(), it.reason.text()) {
            ("ScalingLimited", true, _) | (_, false, "ScalingDisabled") => verdict,
            ("ScalingActive", false, _) if waits => verdict,
            ("AbleToScale" | "ScalingActive", false, _) => {
                verdict.but(State::cannot_scale(&target.kind, &target.name))
            }
            _ => continue,
        };
        let evidence = Evidence::condition_status(&it.r#type, &it.status, it.explanation());
        verdict = verdict.because(evidence);
    }
    // Pods that do not run have no metrics.
    if lacks_metrics
        && !waits
        && let Some(Some(it)) = look.object(("apps/v1", &target.kind), &hpa.namespace, &target.name)
        && diagnose::finding(look, it).is_fault()
    {
        verdict = verdict.caused_by(it.head()).see(it.head());
    }
    verdict
}
