//! Whether so many nodes are unwell that the fault is probably here.

use super::{NodeHealth, silence};
use crate::controller::Context;
use pontoon_state::View;
use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

/// As few as this may always be given up (Kubernetes' `ComputeZoneState`).
const FEW: usize = 2;

/// Share of nodes, in percent, from which on unwell ones are a disruption: `--unhealthy-zone-threshold`.
const DISRUPTION_PERCENT: usize = 55;

/// What is found out once for all the plans that are made of one view at one time, because it takes a look at every node.
#[derive(Debug, Default)]
pub struct Survey {
    disrupted: OnceCell<bool>,
    mass_loss: OnceCell<bool>,
    silent_agents: OnceCell<Vec<Arc<str>>>,
}

impl Survey {
    /// Whether no node is well, or most are not. Nodes that were cut off together are given up one after the other, as their last
    /// signs of life were: half the grace counts as silence here, so that the first of them is not alone.
    pub(super) fn is_disrupted(&self, view: &View, context: &Context<'_>) -> bool {
        let patience = context.liveness.timing().grace / 2;
        *self
            .disrupted
            .get_or_init(|| most_are_unwell(view, context, |_| patience))
    }

    /// See [`super::silence::due`].
    pub(super) fn silent_agents(&self, view: &View, context: &Context<'_>) -> &[Arc<str>] {
        self.silent_agents
            .get_or_init(|| silence::due(view, context))
    }

    /// [`Survey::is_disrupted`] in the seconds of a suspicion, for the nodes that can be suspected.
    pub(crate) fn is_mass_loss(&self, view: &View, context: &Context<'_>) -> bool {
        let timing = context.liveness.timing();
        let patience = |node: &NodeHealth| match timing.suspect {
            Some(after) if node.is_watched => after * 2 / 3,
            _ => timing.grace / 2,
        };
        *self
            .mass_loss
            .get_or_init(|| most_are_unwell(view, context, patience))
    }
}

fn most_are_unwell(
    view: &View,
    context: &Context<'_>,
    patience: impl Fn(&NodeHealth) -> Duration,
) -> bool {
    let (mut all, mut unwell) = (0, 0);
    for object in view.list(super::RESOURCE, None) {
        let node = NodeHealth::or_unreported(view, object);
        let is_well = silence(&object.key.name, context) < patience(&node) && node.is_ready();
        all += 1;
        unwell += usize::from(!is_well);
    }
    unwell == all || (unwell > FEW && unwell * 100 >= all * DISRUPTION_PERCENT)
}
