//! What `why` has found, and its forms as text, JSON and exit code.

use crate::exit;
use pontoon_diagnosis::internal::{Check, Finding, State, Survey, Traffic};
use pontoon_operations::internal::servers::Fault;
use serde_json::{Value, json};
use std::fmt;

pub(super) enum Report {
    /// The faults of servers and of objects.
    Survey(Survey, Option<Box<TrialReport>>),
    /// Each named object, with what network policies do to its pods.
    Objects(Vec<(Finding, Vec<Traffic>)>),
    Connections(Vec<ConnectionReport>),
}

#[derive(serde::Serialize)]
pub(super) struct ConnectionReport {
    pub(super) state: Traffic,
    pub(super) evidence: Vec<Traffic>,
    pub(super) advice: Option<Traffic>,
}

/// What a trial restore does on purpose, and what is therefore no fault.
#[derive(serde::Serialize)]
pub(super) struct TrialReport {
    state: Check,
    held: Vec<Finding>,
}

impl Report {
    pub(super) fn of_survey(servers: &[Fault], mut survey: Survey, trial: Option<Check>) -> Self {
        survey.add_server_faults(servers.iter().map(Fault::finding));
        let trial = trial.map(|state| {
            let held = survey
                .causes
                .extract_if(.., |it| it.0.state == State::HeldBack);
            let held = held.map(|(cause, _)| cause).collect();
            Box::new(TrialReport { state, held })
        });
        Self::Survey(survey, trial)
    }

    /// For `--exit-code`.
    pub(super) fn exit_code(&self) -> u8 {
        match self {
            _ if self.faults() > 0 => exit::ERROR,
            Self::Survey(it, _) if it.is_blind() => exit::TROUBLE,
            _ => exit::OK,
        }
    }

    pub(super) fn document(&self) -> Value {
        let with = |finding: &Finding, key: &str, more: Value| {
            let mut finding = json!(finding);
            finding[key] = more;
            finding
        };
        let faults = self.faults();
        match self {
            Self::Survey(survey, trial) => {
                let causes = survey.causes.iter();
                let findings = causes.map(|(it, effects)| with(it, "effects", json!(effects)));
                let mut document = json!({
                    "faults": faults, "findings": Vec::from_iter(findings),
                    "objects": survey.objects, "unchecked": survey.unchecked,
                    "notices": survey.notices, "acknowledged": survey.acknowledged,
                });
                if let Some(trial) = trial {
                    document["trial"] = json!(trial);
                }
                document
            }
            Self::Objects(all) => {
                let findings = all.iter().map(|it| with(&it.0, "isolation", json!(it.1)));
                json!({"faults": faults, "findings": Vec::from_iter(findings)})
            }
            Self::Connections(all) => json!({"faults": faults, "connections": all}),
        }
    }

    fn faults(&self) -> usize {
        match self {
            Self::Survey(survey, _) => survey.faults().count(),
            Self::Objects(all) => all.iter().filter(|it| it.0.is_fault()).count(),
            Self::Connections(all) => all
                .iter()
                .filter(|it| matches!(it.state, Traffic::Connection { allowed: false, .. }))
                .count(),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Survey(survey, trial) => {
                if let Some(trial) = trial {
                    writeln!(f, "{}\n", trial.state)?;
                    trial.held.iter().try_for_each(|it| writeln!(f, "{it}"))?;
                }
                write!(f, "{survey}")
            }
            Self::Objects(all) => (0..).zip(all).try_for_each(|(at, (finding, isolation))| {
                write!(f, "{}{finding}", if at > 0 { "\n" } else { "" })?;
                write!(f, "{}", finding.urgency())?;
                isolation.iter().try_for_each(|it| writeln!(f, "{it}"))
            }),
            Self::Connections(all) => all.iter().try_for_each(|it| {
                writeln!(f, "{}", it.state)?;
                it.evidence
                    .iter()
                    .try_for_each(|it| writeln!(f, "  - {it}"))?;
                it.advice
                    .iter()
                    .try_for_each(|it| writeln!(f, "Next: {it}"))
            }),
        }
    }
}
