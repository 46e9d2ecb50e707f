//! The pod's phase, computed from its containers as kubelet's `getPhase` does.

use crate::slot::{Role, Slot};

/// `status.phase`. The order is that of a life: it only moves forward, and the last two are ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// Something has to happen before its containers run.
    Pending,
    /// Its containers run, or run again.
    Running,
    /// All ended well.
    Succeeded,
    /// All ended, and one did not end well.
    Failed,
}

impl Phase {
    /// Kubernetes' word.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Running => "Running",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
        }
    }

    /// Reads Kubernetes' word; what is not known is `Pending`.
    #[must_use]
    pub fn parse(word: Option<&str>) -> Self {
        match word {
            Some("Running") => Self::Running,
            Some("Succeeded") => Self::Succeeded,
            Some("Failed") => Self::Failed,
            _ => Self::Pending,
        }
    }

    /// Whether the pod has ended.
    #[must_use]
    pub fn is_terminal(self) -> bool {
        self >= Self::Succeeded
    }
}

/// How a container has ended, until it runs again.
fn stopped_with(slot: &Slot) -> Option<i32> {
    let ended = slot.ended.as_ref().filter(|_| slot.running().is_none())?;
    Some(ended.exit.exit_code)
}

/// The phase that the containers speak for. `ended` says that nothing of the pod runs or will run again: only then is it
/// one of the two ends, as kubelet's status manager holds an end back until every container has stopped.
pub(crate) fn of(slots: &[Slot], initialized: bool, ended: bool) -> Phase {
    let all = |role| slots.iter().filter(move |slot| slot.role == role);
    let mut lasting = all(Role::Main).chain(all(Role::Sidecar));
    let any_waits = lasting.any(|slot| slot.running().is_none() && slot.ended.is_none());
    if ended {
        let codes = |role| all(role).filter_map(stopped_with);
        let none_failed = codes(Role::Init).chain(codes(Role::Main)).all(|it| it == 0);
        let well = none_failed && !any_waits && codes(Role::Main).next().is_some();
        return if well {
            Phase::Succeeded
        } else {
            Phase::Failed
        };
    }
    let initializing = all(Role::Init).any(|slot| stopped_with(slot) != Some(0))
        || all(Role::Sidecar).any(|slot| slot.running().is_some() && !slot.is_started());
    if (initializing && !initialized) || any_waits {
        Phase::Pending
    } else {
        Phase::Running
    }
}
