//! Adds to a survey what was learned beside it or after it.

use crate::{Finding, Health, Subject, Survey};

impl Survey {
    /// Puts the fault of a server first. The subject's kind is `Server`, which the API does not serve.
    pub fn add_server_fault(&mut self, member: u64, message: &str) {
        let finding = Finding {
            subject: Subject {
                kind: "Server".to_owned(),
                namespace: String::new(),
                name: member.to_string(),
            },
            health: Health::Ill,
            summary: format!("has a fault: {message}."),
            evidence: Vec::new(),
            next: vec!["pontoon cluster check".to_owned()],
            unchecked: Vec::new(),
            cause: None,
            workload: None,
            is_on_trial: false,
        };
        self.causes.insert(0, (finding, Vec::new()));
    }

    /// Replaces what is said of one namespace with a newer survey of that namespace.
    pub fn renew(&mut self, namespace: &str, newer: &Self) {
        let is_inside = |finding: &Finding| finding.subject.namespace == namespace;
        self.causes.retain_mut(|(cause, effects)| {
            effects.retain(|it| !is_inside(it));
            !is_inside(cause)
        });
        let of_pod = format!("pod {namespace}/");
        self.unchecked.retain(|it| !it.what.contains(&of_pod));
        self.unchecked.extend(
            newer
                .unchecked
                .iter()
                .filter(|it| it.what.contains(&of_pod))
                .cloned(),
        );
        let others = self.causes.len();
        for (cause, effects) in &newer.causes {
            let mut known = self.causes[..others].iter_mut();
            match known.find(|(known, _)| known.subject == cause.subject) {
                Some((_, known)) => {
                    known.extend(effects.iter().filter(|it| is_inside(it)).cloned())
                }
                None => self.causes.push((cause.clone(), effects.clone())),
            }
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
