//! The kinds of dynamic resource allocation. The rules are those of Kubernetes'
//! `pkg/apis/resource/validation`. Admission compiles selectors, because this crate has no CEL.

mod capacity;
mod claim;
mod claim_status;
mod class;
mod device;
mod requests;
mod rules;
mod slice;

use crate::kind::Behaviour;

pub(super) use claim::{ClaimTemplates, Claims};
pub(super) use class::Classes;
pub(super) use slice::Slices;

/// The level is `state::level::DEVICES`.
const BEHAVIOUR: Behaviour = Behaviour {
    answers_deleted: true,
    level: 8,
    ..Behaviour::USUAL
};
