//! Adds to a survey what was learned beside it or after it.

use super::Survey;
use crate::{
    Subject,
    finding::{Finding, Unchecked},
    verdict::Verdict,
    wording::{Scope, State},
};
use pontoon_types::internal::suggest;

impl Finding {
    /// The fault of a server. The subject's kind is `Server`, which the API does not serve.
    #[must_use]
    pub fn of_server(member: u64, area: &str, message: &str) -> Self {
        Verdict::unhealthy(State::server_fault(area, message))
            .next(suggest!("pontoon cluster check"))
            .about(Subject::new("Server", "", &member.to_string()))
    }
}

impl Survey {
    /// Takes the fault of a server if it is acknowledged, and otherwise gives it back.
    pub fn unless_acknowledged(&mut self, mut fault: Finding) -> Option<Finding> {
        let Some(record) = self.cluster_acknowledgements.covering(&fault) else {
            return Some(fault);
        };
        fault.acknowledged = Some(record.terms());
        self.acknowledged.push(fault);
        None
    }

    /// Replaces what is said of one namespace with a newer survey of that namespace.
    pub fn renew(&mut self, renewed: &str, newer: &Self) {
        if pontoon_types::internal::scratch::is_scratch(renewed) {
            return;
        }
        let is_inside = |it: &&Unchecked| match &it.what {
            Scope::Log { namespace, .. } | Scope::Listeners { namespace, .. } => {
                namespace == renewed
            }
            _ => false,
        };
        self.unchecked.retain(|it| !is_inside(&it));
        self.unchecked
            .extend(newer.unchecked.iter().filter(is_inside).cloned());
        renew(&mut self.causes, renewed, &newer.causes, |it| &it.subject);
        for (own, newer) in [
            (&mut self.notices, &newer.notices),
            (&mut self.acknowledged, &newer.acknowledged),
        ] {
            own.retain(|it| it.subject.namespace != renewed);
            own.extend(
                newer
                    .iter()
                    .filter(|it| it.subject.namespace == renewed)
                    .cloned(),
            );
        }
    }
}

pub(crate) fn renew<F: Clone>(
    causes: &mut Vec<(F, Vec<F>)>,
    namespace: &str,
    newer: &[(F, Vec<F>)],
    subject: fn(&F) -> &Subject,
) {
    let is_inside = |finding: &F| subject(finding).namespace == namespace;
    causes.retain_mut(|(cause, effects)| {
        effects.retain(|it| !is_inside(it));
        !is_inside(cause)
    });
    let others = causes.len();
    for (cause, effects) in newer {
        let mut known = causes[..others].iter_mut();
        match known.find(|(known, _)| subject(known) == subject(cause)) {
            Some((_, known)) => known.extend(effects.iter().filter(|it| is_inside(it)).cloned()),
            None => causes.push((cause.clone(), effects.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::alerts::tests::survey;

    #[test]
    fn a_newer_look_at_one_namespace_leaves_the_others() {
        let mut whole = survey(&["Node /n, Pod a/1, Pod b/1", "Pod a/2", "Pod b/2"]);
        whole.renew("a", &survey(&["Node /n, Pod a/3", "Pod a/4"]));
        assert_eq!(
            whole,
            survey(&["Node /n, Pod b/1, Pod a/3", "Pod b/2", "Pod a/4"])
        );
    }
}
