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
    pub fn of_server(name: impl std::fmt::Display, area: &str, message: &str) -> Self {
        Verdict::unhealthy(State::server_fault(area, message))
            .next(suggest!("pontoon cluster status"))
            .about(Subject::new("Server", "", &name.to_string()))
    }
}

impl Survey {
    /// Puts the faults of servers first. A silent server whose node is down too is one dead machine.
    pub fn add_server_faults(&mut self, faults: impl DoubleEndedIterator<Item = Finding>) {
        for fault in faults.rev() {
            let is_silent =
                matches!(&fault.state, State::ServerFault { area, .. } if area == "majority");
            let is_own_node = |it: &Finding| {
                use State::{NodeAgentSilent, NodeSuspected, NodeUnreachable};
                it.subject == Subject::new("Node", "", &fault.subject.name)
                    && matches!(it.state, NodeUnreachable | NodeSuspected | NodeAgentSilent)
            };
            let node = self
                .causes
                .iter()
                .position(|it| is_silent && is_own_node(&it.0));
            match (node, self.unless_acknowledged(fault)) {
                (Some(node), Some(fault)) => self.causes[node].1.insert(0, fault),
                (None, Some(fault)) => self.causes.insert(0, (fault, Vec::new())),
                (_, None) => {}
            }
        }
    }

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
    fn a_dead_machine_is_one_fault() {
        let mut found = survey(&["Node /a", "Node /b"]);
        found.causes[0].0.state = crate::wording::State::NodeUnreachable;
        let faults = [("a", "majority"), ("a", "disk"), ("b", "majority")];
        found.add_server_faults(
            faults
                .iter()
                .map(|it| super::Finding::of_server(it.0, it.1, "")),
        );
        let causes = found
            .causes
            .iter()
            .map(|it| (&*it.0.subject.kind, &*it.0.subject.name, it.1.len()));
        let expected = [
            ("Server", "a", 0),
            ("Server", "b", 0),
            ("Node", "a", 1),
            ("Node", "b", 0),
        ];
        assert_eq!(Vec::from_iter(causes), expected);
    }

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
