//! Resize in place. Machine, driver and ledger see only amounts for which the node has room.

use super::{Assignment, PodTask};
use crate::pods::driver::Answer;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::Input;
use pontoon_lifecycle::resize::{self, Sizes, Whole};
use std::sync::Arc;

/// The amounts of a pod's containers, and its own.
pub(super) type Amounts = (Sizes, Whole);

pub(super) fn sizes(pod: &Pod) -> Amounts {
    (resize::sizes(pod), resize::whole(pod))
}

fn set_sizes(pod: &mut Pod, (sizes, whole): Amounts) {
    resize::set_sizes(pod, sizes);
    pod.spec.get_or_insert_default().resources = whole.map(|it| *it);
}

impl PodTask {
    /// Asks for room for an updated pod. Without it, the pod gets back the amounts that it had.
    pub(super) fn allocate(&mut self, pod: &mut Pod) {
        let (wanted, held) = (sizes(pod), sizes(self.machine.pod()));
        if self.wanted.take().is_some() && wanted == held {
            self.node.admission.withdraw_resize(pod);
        }
        if wanted != held
            && let Err(pending) = self.node.admission.resize(pod)
        {
            self.wanted = Some(wanted);
            set_sizes(pod, held);
            self.feed(Input::ResizePending(Some(pending)));
        }
    }

    /// It may be the turn of the pod's deferred resize.
    pub(super) fn resize_again(&mut self) {
        let mut pod = self.machine.pod().clone();
        set_sizes(&mut pod, self.wanted.clone().unwrap_or_default());
        if self.node.admission.retry_resize(&pod).is_ok() {
            self.assign(Assignment {
                pod,
                references: self.driver.snapshot().references,
                raw: self.raw.clone(),
                trace: self.trace.clone(),
            });
        }
    }

    pub(super) fn resize_if_due(&mut self, now: Timestamp) {
        let Some(pod) = self.machine.poll_resize(now).cloned() else {
            return;
        };
        let (driver, answers) = (Arc::clone(&self.driver), self.answers.clone());
        self.actions.spawn(async move {
            let failure = driver.resize(&pod).await.err().map(|it| it.to_string());
            // The task may be over: then nobody needs to know.
            let _ = answers
                .send(Answer::Input(Input::Resized { failure }))
                .await;
        });
    }
}
