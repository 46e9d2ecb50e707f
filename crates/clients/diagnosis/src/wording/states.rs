//! The state of an object. Its sentence follows the object's name.

use super::{
    Age, JobCounts, Probe, Rollout,
    phrases::{count, count_is, list},
};
use jiff::Timestamp;
use pontoon_api::start_order::START_AFTER;
use std::net::IpAddr;

codes! {
    /// What a finding says of its object.
    enum State;

    // Any kind.
    Exists = "exists.";
    Unreadable(error) = "cannot be read: {error}.";
    Deleting = "is being deleted.";
    InGracePeriod(left: Age) = "is being deleted, and has {left} left.";
    DeletionOverdue(age: Age) = "is being deleted. It should have been gone {age} ago.";
    ChangeNotObserved = "waits: its controller has not seen its last change.";
    ReportedHealthy(condition) = "its controller reports it as {condition}.";
    InPhase(phase) = "is in the phase {phase}.";
    NoConditions = "exists, and reports no conditions.";
    NoAdverseConditions = "reports no fault in its conditions.";
    AdverseConditions = "has conditions that may tell of a fault.";

    // Signals.
    RouteDown = "fails its visitors: requests end in errors.";
    RouteErrors(percent: u64) = "fails {percent}% of the requests to a backend.";
    RouteRejects(status: u16) = "answers the latest requests to a backend with status {status}{}.",
        if *status == 429 { ", or 503 from a limit of the gateway" } else { "" };
    RouteSlow(millis: u32) = "is slow: its mean latency is {millis} ms.";
    RouteFailedLately(errors: u64, requests: u64) = "failed {errors} of {requests} requests to a backend in the last ten minutes.";
    RouteDeleted(route: crate::Subject) = "is cut off from its visitors: {route} was deleted, and their requests get status 404.";
    FailsRequests(route: crate::Subject) = "is ready, but its requests from {route} fail or are slow.";
    GatewayBlocked(port: u16) = "is not reached from the gateway: a NetworkPolicy blocks it at port {port}.";
    PodImpaired(pod) = "is affected by a fault of pod {pod}.";
    FailsUnlikePeers = "fails requests, while other pods of its Service answer them.";
    NameUnresolved(host) = "cannot resolve the DNS name {host}.";
    ClusterDnsBypassed(service) = "does not use the cluster's DNS server, though its settings name Service {service}.";
    HostAliasHidesService(host, address) = "resolves {host} to {address} by its hostAliases, and not to the Service of that name.";
    DnsBlocked = "cannot resolve names: a NetworkPolicy blocks its egress to DNS on port 53.";
    ConnectionBlocked(target, port: u16) = "cannot connect to {target}: a NetworkPolicy blocks it at port {port}.";
    ConnectionRefused(target, port: u16) = "cannot connect to {target}: connections to port {port} are refused.";
    ConnectionUnanswered(target, port: u16) = "cannot connect to {target}: connections to port {port} time out.";
    CallerBlocked(source: IpAddr, port: u16) = "is not reached from {source}: a NetworkPolicy blocks it at port {port}.";
    ApiCallDenied(account, verb, resource) = "makes API calls that RBAC denies as forbidden: ServiceAccount {account} may not {verb} {resource}.";
    FileSystemFull(volume) = "has no space left: volume {volume} is full.";
    OutOfInodes(volume) = "cannot create files: volume {volume} has run out of inodes.";
    FileSystemFilling(volume) = "is running out of space: volume {volume} is filling up.";
    FileSystemNearlyFull(volume) = "has little space left: volume {volume} is nearly full.";
    CpuThrottled(container) = "is throttled: container {container} is held at its CPU limit.";
    MemoryGrowing(container) = "may run out of memory: container {container} grows steadily towards its limit.";
    MemoryNearLimit(container) = "has little memory left: container {container} is near its limit.";
    RecentOomKill(container) = "ran out of memory: a process of container {container} was OOM-killed.";
    KeepsRestarting(container) = "runs, but container {container} keeps restarting.";

    // Budgets, quotas and webhooks.
    BudgetAllows(pods: i32) = "allows {} at present.", count(pods, "eviction");
    BudgetSelectsNothing(selector) = "protects nothing: no pod matches its selector {selector:?}.";
    BudgetBlocksEviction(needed: i32, pods: i32) =
        "never allows an eviction, and so blocks a drain: {needed} of {pods} pods must stay available.";
    QuotaAvailable = "is not used up.";
    QuotaUsedUp = "is used up: it refuses more, also the extra pod of a rollout.";
    WebhookDown(webhook) = "refuses the requests that it matches: webhook {webhook} has no working backend.";
    WebhookSkipped(webhook) = "is ignored: webhook {webhook} has no working backend.";

    // HorizontalPodAutoscalers.
    AtMaxReplicas(pods: i32) = "needs more pods than its maximum: maxReplicas is {pods}.";
    MetricsPending = "waits for metrics.";
    CannotScale(kind, name) = "cannot scale {kind} {name}.";

    // Nodes and servers.
    NodeReady(age: Age) = "has been ready for {age}.";
    NodeNotReported = "has not reported its state yet.";
    NodeUnreachable = "does not answer.";
    NodeRenewalRefused = "cannot connect: its certificate is not valid, and its renewal was refused.";
    NodeSuspected = "seems to be down.";
    NodeAgentSilent = "has a silent agent.";
    NodeCordoned = "is ready, and cordoned.";
    NodeNotReady = "is not ready.";
    KeptDataDeleted = "has deleted the kept data of a PVC early, because its disk was full.";
    NodeDegraded(condition) = "is ready, but has {condition}.";
    ServerFault(area, message) = "has a fault: {message}.";
    ManifestsNotApplied = "cannot keep its manifests-dir applied.";
    PoolWithoutNode(pool) = "selects no Ready node for the pool {pool}, so no node holds its addresses.";
    PoolWithoutHook(pool) = "selects only a node without --address-hook for the pool {pool}, so the provider does not route its addresses there.";
    DnsRecordsStale = "asks for DNS records, which do not follow the healthy gateways.";
    AlertsLeftOut(faults: usize) = "stands for faults beyond the limit of open alerts: {faults} at present.";
    AlertsNotDelivered(error) = "asks for alerts, which are not delivered: {error}.";
    BackupFailing(message) = "{message}";
    MaintenanceStopped(message) = "has stopped: {message}.";
    UpgradeIncomplete(version) = "was cancelled midway: some machines run {version}, and new formats are held back.";
    UpgradeUnfinished(version) = "is not finished: the machines run {version}, and new formats are held back.";

    // Pods without a node.
    StartOrderPending = "waits for its turn to start ({START_AFTER}).";
    StartOrderWaiting(message) = "waits for its turn to start: {message}.";
    HeldBack = "is held back: this cluster is a trial restore.";
    TakeOverUnfinished = "holds the volumes of a take-over from Docker, which has not finished.";
    SchedulingGated = "waits: it has scheduling gates.";
    Unschedulable = "waits for a node: no node fits.";
    OtherSchedulerPending(scheduler) = "waits for a node: the scheduler {scheduler} has not placed it.";
    SchedulerPending = "waits for a node: the scheduler has not looked at it yet.";

    // Pods that start.
    PodClaimMissing(claim) = "waits: its PVC {claim} does not exist.";
    PodAwaitsPrimary(claim) = "waits for the primary replica of its PVC {claim}.";
    PodClaimPending(claim) = "waits for its PVC {claim}.";
    MountFailed(volume: Option<String>) = "waits: {} cannot be mounted.",
        volume.as_ref().map_or("a volume".to_owned(), |it| format!("its volume {it}"));
    PodNotReported(node) = "waits: node {node} has not reported its state yet.";
    PullingImage(node) = "waits: node {node} is pulling an image for it.";
    ImagePullFailed(container) = "waits: the image of container {container} cannot be pulled.";
    RootForbidden(container) = "waits: container {container} has runAsNonRoot, but its user is root or has no numeric id.";
    ConfigMissing(container) = "waits: container {container} uses an object or a key that does not exist.";
    StartFailed(container) = "fails: container {container} cannot be started.";
    Initializing(container) = "is starting: init container {container} has not ended yet.";
    InitStuck(container) = "does not start: init container {container} keeps waiting or failing.";
    CreatingContainers(node) = "is starting: node {node} is making its containers.";

    // Pods that have run.
    PodReady(age: Age) = "it runs, and has been ready for {age}.";
    PodSucceeded = "is done: every container ended without an error.";
    PodStopped = "is stopped on request, by `pontoon compose stop` or the annotation pontoon/hold.";
    ContainersFailed = "failed: its containers stopped and are not restarted.";
    PodEvicted = "failed: its node evicted it.";
    PodFailed(reason) = "failed: {reason}.";
    CrashLoop(container) = "fails: container {container} stops again and again, and waits for its next start.";
    ContainerLost(container) = "fails: container {container} has stopped, and waits for its next start.";
    BetweenCrashes(container) = "runs for now, but container {container} stops again and again.";
    ContainerLingers(container, done) = "has not finished: container {container} still runs, and {done} has completed.";
    PodNotReady = "runs and is not ready.";
    ContainerNotReady(container) = "runs and is not ready: container {container} is not.";
    ProbeFailing(container, probe: Probe) =
        "runs and is not ready: container {container} does not pass its {probe} probe.";
    ProbeCannotRun(container, probe: Probe) =
        "counts as ready, but the {probe} probe of container {container} cannot run.";
    PortOnLoopback(port: i32, address: IpAddr) = "runs and is ready, but listens on port {port} only at {address}.";
    PortClosed(port: i32, protocol) = "runs and is ready, but nothing listens on its port {port}/{protocol}.";
    OnlyLoopback = "runs and is ready, and only its own containers can reach it.";
    PodClaimDamaged(claim) = "cannot write to its PVC {claim}.";
    PodAwaitsNode(node) =
        "stopped for a shutdown of node {node}. It starts again when that node is up and reaches a server.";
    PodNodeUnreachable(node) = "is not ready: its node {node} does not answer.";
    PodNodeGone = "was last reported as ready, but its node is gone.";
    PodNodeSilent(node) = "was last reported as ready, but the agent of its node {node} is silent.";
    PodNodeDown(node) = "was last reported as ready, but its node {node} may be down.";
    PodNetworkFault(node) = "runs and is ready, but the network of its node {node} has a fault.";
    FeaturesIgnored(node, features) = "runs and is ready, but its node {node} ignores {features}.";

    // Workloads.
    RolledOut(pods: i32) = "it is rolled out, and {} available.", count_is(pods, "pod");
    RolledBack(pods: i32) = "runs its last good revision, and {} available.", count_is(pods, "pod");
    RollingOut(rollout: Rollout) = "{}: {rollout}.",
        if matches!(rollout, Rollout::Unavailable { .. } | Rollout::NotReady { .. }) { "lacks pods" } else { "is rolling out" };
    RolloutPaused = "waits: its rollout is paused.";
    MayRunTwice(pod, node) = "may run twice: pod {pod} is replaced when its toleration ends, though it may \
        still run on the unreachable node {node}.";
    RolloutNotBegun = "has not begun its first rollout.";
    RolloutStuck = "is stuck: its rollout made no progress within its deadline.";
    PodsUnavailable(available: i32, desired: i32) = "lacks pods: {available} of {desired} are available.";
    PodsMissing(created: i32, desired: i32) = "lacks pods: {created} of {desired} are made.";
    PodsNotReady(ready: i32, desired: i32) = "waits for its pods: {ready} of {desired} are ready.";
    ReplicasReady(ready: i32, desired: i32) = "{ready} of {desired} pods are ready.";
    PodsEvicted(pods: usize) = "had {} evicted lately.", count(pods, "pod");
    PodPreempted = "had a pod preempted lately.";
    NextStartFails(kind, name) = "will fail at its next start, which needs {kind} {name}.";
    AllPodsReady = "all its pods are ready.";
    PodsUnhealthy = "has all its pods, but at least one has a fault.";
    ScaledToZero = "is asked for no pods: it is an old revision, or scaled down.";
    NoSuitableNode = "has no pods: no node suits its node selector, affinity and tolerations.";
    Asleep = "it sleeps, and the next request wakes it.";
    AsleepAfterRollback = "sleeps at its last good revision.";
    CannotSleep = "runs, but cannot sleep.";
    SleepUnconfirmed = "runs, but cannot sleep: a node does not confirm that it is idle.";

    // Jobs and CronJobs.
    Suspended = "is suspended (spec.suspend): it starts nothing.";
    JobComplete(pods: JobCounts) = "is complete: {pods}.";
    JobFailed(pods: JobCounts) = "has failed: {pods}.";
    JobFinishing = "has succeeded, and waits for its other pods to stop.";
    JobManagedElsewhere(controller) = "is left to the controller {controller} (spec.managedBy).";
    JobWithoutParallelism = "starts no pods: spec.parallelism is 0.";
    JobBackingOff(pods: JobCounts) = "waits before it tries again: {pods}.";
    JobUnfinished(pods: JobCounts) = "has not finished: {pods}, {} active.", pods.active;
    RunUnhealthy = "has a run with a fault.";
    NeverScheduled = "never runs: the day of its schedule does not come.";
    RunScheduled(time: Timestamp, left: Age) = "runs next in {left}, at {time}.";
    RunDue(time: Timestamp) = "is about to start the run of {time}.";
    RunMissed(time: Timestamp) = "has not started the run of {time}.";
    LastRunInFuture(time: Timestamp) = "runs nothing before {time}.";
    LastRunFailed(state: Box<State>) = "{state} Its last run did not succeed.";

    // PersistentVolumeClaims.
    Bound(volume, size) = "is bound to volume {volume} of {size}.";
    VolumeLost(volume) = "has lost its volume {volume}.";
    NoVolumeFits = "waits: it has no storage class, and no free volume fits.";
    VolumesDoNotFit = "waits: it cannot use the volumes that exist.";
    VolumePending(volume) = "waits for the volume {volume}.";
    StorageClassMissing(class) = "waits: its storage class {class} does not exist.";
    ProvisioningFailed(class) = "waits: class {class} has not made its volume.";
    Provisioning(provisioner) = "waits for {provisioner} to make its volume.";
    NoDiskSpace = "waits: no node has the disk space for it.";
    AwaitsFirstPod = "has no volume yet: it gets one when a pod that uses it is placed.";
    Unbound = "has no volume yet.";
    DataMissing = "has lost its data.";
    FileSystemError = "has errors in its file system.";
    SpaceNotReserved = "has no space reserved on its node's disk.";
    SizeNotEnforced = "did not get its size, and is still a plain directory.";
    NewerVolumeFound(volume) = "may have newer data in volume {volume}.";
    HasFormerVolume(volume) = "still has former data in volume {volume}.";
    ResizePending(size, requested) = "has not grown yet: it has {size}, and asks for {requested}.";
    ClaimDegraded(condition) = "is bound, but has {condition}.";
    DataNodeGone(node) = "has its data on node {node}, which does not exist.";
    DataNodeDown(node) = "has its data on node {node}, which is not available.";
    TooFewReplicaNodes(capable: usize) = "needs two nodes that can keep a replica, and the cluster has {capable}.";
    ReplicationNotBegun = "is to be replicated, but the servers report no replicas. No new pod can mount it.";
    ConversionRefused = "is bound, but the servers refuse to replicate it.";
    NoPrimary = "has no primary replica, so no new pod can mount it.";
    PrimaryNodeDown(node) = "has its primary on node {node}, which is not available. Another replica takes over if the primary is silent, or its pods have ended or are evicted.";
    LastReplicaDown(node) = "has its primary on node {node}, which is not available, and no current replica can take over.";
    AwaitsReplicas(nodes: Vec<String>) = "waits for its replicas on {}, which may have the newest data.", list(nodes);
    AwaitsFormerPrimary(node) = "waits until its former primary on node {node} has stopped, or its lease has ended.";
    ReplicasUnverified(nodes: Vec<String>) = "cannot fail over until its replicas on {} report, because the cluster was restored.", list(nodes);
    ReplicasOutdated(nodes: Vec<String>) = "waits: its replicas on {} have come back with older data, or with none.", list(nodes);
    ReplicasUnfit(nodes: Vec<String>) = "waits: its replicas on {} have the data, but have a fault or cannot take its pods.", list(nodes);
    ReplicasMissing(current: usize, desired: usize) = "is degraded, with {current} of {desired} replicas current.";
    ReplicaFailing(node) = "has an error at its replica on node {node}.";
    ReplicasDiffer(bytes: u64) = "has replicas that differed in up to {bytes} bytes at the last scrub.";
    MoveFailed = "did not move, and keeps its volume.";
    MoveStuck = "is stuck in a move.";
    MoveFinishing = "is in the last part of a move, without its pods.";

    // Services.
    EndpointsReady(ready: usize) = "{} ready behind it.", count_is(ready, "endpoint");
    ManualEndpoints(ready: usize) = "has {}, and no selector.", count(ready, "ready endpoint");
    EndpointUnhealthy(ready: usize) = "has {}, but a pod behind it has a fault.", count(ready, "ready endpoint");
    UnreachableFromNode(ready: usize, node) = "has {}, but pods on node {node} may not reach it.",
        count(ready, "ready endpoint");
    NoEndpoints = "has no ready endpoint: connections to it are refused.";
    BackendAsleep(deployment) = "Deployment {deployment} sleeps, and the next request through the gateway wakes it.";
    JobPodsEnded = "names the pods of a Job, which have ended.";
    Alias(target) = "is an alias: DNS answers with {target}.";
    AliasNotFollowed = "is an alias that a gateway did not follow.";
    GatewayAddress = "holds an address for the gateway, and needs no endpoints.";
    NoExternalAddress = "has no external address.";
    ExternalIpUnserved = "has an external IP that nodes do not serve.";
    LeftToOtherProxy = "is left to another proxy: nodes make no rules for it.";
    TargetPortUnknown(port: i32) = "leads nowhere on port {port}.";
    TargetOnLoopback(port: i32, pod, address: IpAddr) =
        "leads to port {port}, on which pod {pod} listens only at {address}.";
    TargetPortClosed(port: i32, pod) = "leads to port {port}, on which pod {pod} does not listen.";

    // Ingresses and the Gateway API.
    Served(addresses: Vec<String>) = "is served at {}.", list(addresses);
    RequestsMayFail(state: Box<State>) = "{state} Requests may fail.";
    OtherController = "is not served by Pontoon: its class belongs to another controller.";
    IngressClassUnknown = "is not served by Pontoon.";
    NoGatewayNode = "is not served: no node runs a gateway.";
    GatewayClassUnclaimed(class) = "is not served: no controller has taken its class {class}.";
    GatewayMissing(namespace, name) = "is not served: Gateway {namespace}/{name} does not exist.";
    NotProgrammed = "is not served.";
    RouteNotAccepted = "is not served: no Gateway accepts it.";
    RouteAccepted(parents: usize) = "is accepted by {}.", count(parents, "parent");
    PolicyUnused = "has no effect: no route of a Gateway leads to its services.";
    PolicyApplied(gateways: usize) = "applies to {}.", count(gateways, "Gateway");
    PortTaken(port: i32, holder: crate::Subject) = "gets no requests on port {port}: {holder} has taken it.";
    PortNotOpened(port: i32, addresses: Vec<String>) =
        "may not be served at {}: a node could not open port {port}.", list(addresses);
    CertificateExpired(age: Age) = "has a certificate that expired {age} ago.";
    CertificateMismatch(host) = "has a certificate that is not valid for {host}.";
    CertificateExpiring(left: Age) = "has a certificate that expires in {left}.";
}

impl State {
    /// Whether its sentence is a reason to call the object healthy, and so needs a lead.
    pub(super) const fn needs_lead(&self) -> bool {
        matches!(
            self,
            Self::ReportedHealthy { .. }
                | Self::PodReady { .. }
                | Self::RolledOut { .. }
                | Self::ReplicasReady { .. }
                | Self::AllPodsReady
                | Self::Asleep
                | Self::EndpointsReady { .. }
                | Self::BackendAsleep { .. }
        )
    }
}
