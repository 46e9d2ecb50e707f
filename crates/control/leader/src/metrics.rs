//! Metrics of the leader's tasks.

use metrics::{Gauge, counter, describe_counter, describe_gauge, gauge};

const ACTIVE: &str = "pontoon_leader_task_active";
const STEPS: &str = "pontoon_leader_steps_total";

/// Shows a task as active until it is dropped.
pub(crate) struct Active(Gauge);

impl Active {
    pub(crate) fn new(task: &'static str) -> Self {
        describe_gauge!(ACTIVE, "1 while this server leads and runs the task.");
        describe_counter!(STEPS, "Steps of the leader's tasks: ok, error or panic.");
        let gauge = gauge!(ACTIVE, "task" => task);
        gauge.set(1);
        Self(gauge)
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        self.0.set(0);
    }
}

pub(crate) fn step(task: &'static str, result: &'static str) {
    counter!(STEPS, "task" => task, "result" => result).increment(1);
}
