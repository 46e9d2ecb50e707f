//! What a change waits for.

use super::{Evidence, State, phrases::optional};

codes! {
    /// How far the rollout of a workload has come, in kubectl's words.
    enum Rollout;
    Unobserved(kind) = "waiting for {} spec update to be observed", noun(kind);
    ConfigUnobserved(source) = "waiting for the change of {source} to be observed";
    OnTrial(updated: i32, total: i32, message) = "{updated} of {total} pods at {message}";
    Updating(kind, updated: i32, desired: i32) = "{updated} out of {desired} new {} have been updated", unit(kind);
    PullingImages = "the old pods run until the new images are pulled";
    ImagesMissing(message) = "the old pods keep running, because an image is missing on {message}";
    OldTerminating(pods: i32) = "{pods} old replicas are pending termination";
    Unavailable(kind, available: i32, desired: i32) = "{available} of {desired} updated {} are available", unit(kind);
    NotReady(pods: i32) = "waiting for {pods} pods to be ready";
    ScalingDown(pods: i32) = "waiting for {pods} pods to be deleted";
    DeadlineExceeded(name) = "deployment {name:?} exceeded its progress deadline";
    Complete(kind, name) = "{} {name:?} successfully rolled out", noun(kind);
    CompleteAsleep(name) = "deployment {name:?} successfully rolled out; it sleeps until the next request";
    PartitionComplete(updated: i32) = "partitioned roll out complete: {updated} new pods have been updated...";
    RevisionComplete(updated: i32, revision) =
        "statefulset rolling update complete {updated} pods at revision {revision}...";
}

codes! {
    /// What a wait reports.
    enum Wait;
    Recreated = "it was deleted and created again";
    TemplateChanged = "somebody else has changed its pods' template since";
    RolledBack(message) = "{message}";
    Rollout(rollout: Rollout) = "{}", rollout.with_bar();
    ConfigRolloutPending(source: Box<Wait>) = "the rollout for {source} has not begun";
    ConfigSource(kind, name) = "{kind} {name}";
    AnyConfig = "its configuration";
    JobFailed(message) = "the job failed: {message}";
    TaskFailed(message) = "the job failed: {}. {}", clause(message), Evidence::ApplyAgain;
    Exited(pod, status: i32, cure: Evidence) = "pod {pod} has exited with status {status}. {cure}";
    JobIncomplete = "not complete";
    ControllerBehind = "its controller has not seen the change";
    Replicas(ready: i32, desired: i32) = "{ready} of {desired} replicas are ready";
    PodFailed = "the pod failed";
    NodeBehind = "its node has not seen the change";
    PodNotReady = "not ready";
    InState(state: State) = "{}", clause(state.to_string().trim_start_matches("waits: "));
    NoController = "no controller serves its class";
    ServiceMissing(name) = "Service {name} does not exist";
    RoutingProblem(message) = "{message}";
    NoGatewayNode = "no node runs a gateway";
    ContainerStopped(pod, container) = "container {container} of pod {pod} has stopped";
    JustStarted(pod) = "pod {pod} has only just started";
    // The progress comes first, because a spinner loses what is wider than the terminal.
    Pulling(pod, image, progress) = "{progress}, pulling image \"{image}\" (pod {pod})";
    PullFailed(pod, error: Evidence) = "{error} (pod {pod})";
    PodState(pod, state: State, reason: Option<Evidence>) = "pod {pod} {}",
        clause(&format!("{state} {}", optional(reason)));
}

impl Rollout {
    /// For a terminal: a trial begins with its share of the pods, such as `[##........]`.
    pub(crate) fn with_bar(&self) -> String {
        let Self::OnTrial { updated, total, .. } = *self else {
            return self.to_string();
        };
        let is_full = |cell: i32| total.saturating_mul(cell) < updated.saturating_mul(10);
        let cells = (0..10).map(|cell| if is_full(cell) { '#' } else { '.' });
        format!("[{}] {self}", String::from_iter(cells))
    }

    /// The line of `kubectl rollout status` for the workload of this kind and name.
    #[must_use]
    pub fn status_line(&self, kind: &str, name: &str) -> String {
        let what = self.with_bar();
        match self {
            _ if !self.is_waiting() => what,
            Self::Unobserved { .. }
            | Self::ConfigUnobserved { .. }
            | Self::NotReady { .. }
            | Self::ScalingDown { .. } => {
                format!("{}{}...", what[..1].to_uppercase(), &what[1..])
            }
            _ if kind == "StatefulSet" => {
                format!("Waiting for statefulset rollout to finish: {what}...")
            }
            _ => format!(
                "Waiting for {} {name:?} rollout to finish: {what}...",
                noun(kind)
            ),
        }
    }
}

fn noun(kind: &str) -> &str {
    match kind {
        "StatefulSet" => "statefulset",
        "DaemonSet" => "daemon set",
        _ => "deployment",
    }
}

fn unit(kind: &str) -> &str {
    match kind {
        "Deployment" => "replicas",
        _ => "pods",
    }
}

fn clause(sentence: &str) -> &str {
    sentence.trim_end().trim_end_matches('.')
}
