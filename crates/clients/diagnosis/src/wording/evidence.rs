//! What a finding rests on, and what it could not look at.

use super::{
    Age, Exit, NetworkPath, NodeFault, State,
    phrases::{after, count, count_is, first_of, join, list, optional},
};
use crate::{Subject, command::Command, limits::LISTENERS_COUNT};
use pontoon_api::{sleep::SLEEP_AFTER, start_order::START_AFTER};
use pontoon_types::internal::changes::FieldChange;
use std::net::SocketAddr;

codes! {
    /// A fact or a hint that supports a finding.
    enum Evidence;

    // Changes.
    BeganAfterChange(delay: Age, revision: u64, user, action, object: Subject, fields: Vec<FieldChange>) =
        "This began {} after change {revision}, which {action} {} {}{}.",
        if delay.0 == Some(0) { "right".to_owned() } else { delay.to_string() }, object.kind, object.name,
        if fields.is_empty() { String::new() } else { format!(" ({})", join(fields, "; ")) };
    ChangeReadAtStart = "That change took effect only when the pod started.";

    // Any kind.
    Message(message) = "{message}";
    Reason(reason, message) = "{reason}: {message}";
    Condition(condition, message) = "{condition}: {message}";
    ConditionStatus(condition, status, message) = "{condition} is {status}: {message}";
    Event(age: Age, count: i64, first: Age, reason, message) = "{age} ago{}, {reason}: {message}",
        if *count > 1 { format!(" (x{count} over {first})") } else { String::new() };
    Related(object: Subject, state: State, reason: Option<Box<Evidence>>) = "{} {} {state} {}",
        if object.kind == "PersistentVolumeClaim" { "PVC" } else { &object.kind }, object.name, optional(reason);
    Owners(owners: Vec<Subject>) = "It belongs to {}.",
        join(owners.iter().map(|it| format!("{} {}", it.kind, it.name)), " of ");
    RequiredObjectMissing(kind, name) = "{kind} {name} does not exist.";
    RequiredKeyMissing(kind, name, key) = "{kind} {name} has no key {key}.";
    QuotaUsage(resource, used, hard) = "Of its quota for {resource}, {used} of {hard} are used.";
    Finalizers(finalizers: Vec<String>) =
        "It stays until its finalizers are removed by the controllers that set them: {}.", list(finalizers);

    // Signals.
    AlsoMeasured(state: State) = "It {state}";
    RecentRequests(service, requests: u64, statuses: Vec<(u16, u64)>) = "The last minute had {}{}{}.",
        count(requests, "request"), after(" for Service ", service),
        after(": ", &list(statuses.iter().map(|(status, times)| match *status {
            429 if service.is_empty() => format!("{times} exceeded a limit and got status 503 or 429"),
            _ => format!("{times} got status {status}"),
        })));
    GatewayAnswered(reason) = "The gateway made the 502 itself: {reason}.";
    NeverSucceeded = "No request to that backend has succeeded lately. Compare the route's paths and rewrites with what the backend serves.";
    HandMadeEndpoints(service, addresses: Vec<String>) = "Service {service} has no selector, so its endpoints do not follow pods. They are {}.", list(addresses);
    CallerNotLocal(service, node) = "The internalTrafficPolicy of Service {service} is Local, and it has no ready pod on the caller's node {node}.";
    StickyService(service) = "The sessionAffinity of Service {service} is ClientIP, so a caller stays with a pod that fails.";
    BackendProtocol(service, setting, value) = "The pods of Service {service} must speak the protocol that {setting} names: {value}.";
    MountedReadOnly(volume, path) = "Volume {volume} is mounted read-only at {path}.";
    RootReadOnly(container) = "Container {container} has readOnlyRootFilesystem, so it can write only to volumes.";
    MountWithoutGroup(volume, user: i64) = "Its runAsUser is {user} and it has no fsGroup, so the files of volume {volume} may belong to another user.";
    FilesOnlyForRoot(volume, mode: i32) = "The files of volume {volume} belong to root, and have the defaultMode {mode:04o}. Another user needs an fsGroup or a wider mode.";
    ServiceLink(service, variable) = "That is the value of {variable}, which each new pod gets for Service {service}. Set the variable yourself, or enableServiceLinks: false.";
    ValueEndsInNewline(secrets: Vec<String>) = "The quoted value ends in a newline, as after `echo | base64`. It may come from Secret {}.", secrets.join(" or ");
    SetByChange(revision: u64, user, object: Subject, fields: Vec<FieldChange>) =
        "Change {revision} set this in {} {} ({}).", object.kind, object.name, join(fields, "; ");
    ChangeNotRead(revision: u64, source: Subject, workload: Subject) =
        "A pod of {workload} started before change {revision} of {source}. It keeps its old variables until a restart.";
    ClientsGaveUp = "Status 499 is a client that gave up waiting.";
    UsualLatency(millis: u32) = "Its usual latency is {millis} ms.";
    EndpointErrors(errors: u64, requests: u64) = "It failed {errors} of {requests} requests in the last minute.";
    EndpointRejections(rejections: u64, requests: u64) = "It answered {rejections} of {requests} requests with a 4xx in the last minute.";
    BackendLogs(pod, line) = "Pod {pod} logs: {line}";
    FailedAttempts(attempts: u64, last: Age) = "{} failed within ten minutes, the last {last} ago.", count(attempts, "attempt");
    TimesInHour(times: usize, last: Age) = "That happened {} within an hour, last {last} ago.", count(times, "time");
    AddressInVariable(container, variable) = "The address is in variable {variable} of container {container}.";
    AddressInCommand(container) = "The address is in the command or arguments of container {container}.";
    AddressInConfigMap(name, key) = "The address is in key {key} of ConfigMap {name}.";
    NoServiceOfName(namespace, name) = "Service {name} does not exist in namespace {namespace}.";
    SimilarServiceName(name) = "Service {name} has a similar name.";
    ServiceHostName(namespace, name) = "Namespace {namespace} has a Service {name}. Its host name is {name}.{namespace}.";
    HeadlessNames(name) = "Service {name} is headless: only its ready pods have DNS records. A pod's own record needs the subdomain {name}, which is the serviceName of a StatefulSet.";
    AliasUnresolved(name, target) = "Service {name} is an ExternalName for {target}.";
    UpstreamDnsFails = "The upstream DNS servers fail, so the name may exist.";
    DnsOfNode = "Its dnsPolicy is Default, which uses the node's DNS servers. Services need ClusterFirst.";
    DnsOfHostNetwork = "With hostNetwork, it needs the dnsPolicy ClusterFirstWithHostNet.";
    OwnDnsServers(servers: Vec<String>) = "Its dnsPolicy is None, and its dnsConfig has the nameservers {}.", list(servers);
    Ipv6Destination(address) = "{address} is an IPv6 address, and pods have only IPv4 unless they use hostNetwork.";
    Ipv6Node(node) = "Pods have only IPv4, and its node {node} uses IPv6. Without an IPv4 route there, pods reach nothing outside the cluster.";
    AddressFamiliesDiffer(node) = "Node {node} and another node use different address families, IPv4 and IPv6, so their pods do not reach each other.";
    ServiceLacksPort(name, port, ports: Vec<String>) = "Service {name} has no port {port}. It has {}.", list(ports);
    PolicyAllows(policy: Subject, direction, rules: Vec<Evidence>) = "{policy} allows {}.",
        if rules.is_empty() { format!("no {}", direction.to_lowercase()) }
        else { format!("{} only for {}", direction.to_lowercase(), join(rules, "; ")) };
    PolicyRule(peers: Vec<Evidence>, ports: Vec<String>) = "{}{}",
        if peers.is_empty() { "any peer".to_owned() } else { join(peers, " or ") }, after(" on ", &list(ports));
    PeerPods(pods) = "pods of its namespace{}", after(" with ", pods);
    PeerNamespaces(pods, namespaces) = "pods{} in any namespace{}", after(" with ", pods), after(" with ", namespaces);
    PeerBlock(cidr, except: Vec<String>) = "{cidr}{}", after(" except ", &list(except));
    PeerLabels(pod, labels) = "Pod {pod} has {}{labels}.", if labels.is_empty() { "no labels" } else { "the labels " };
    RightNeeded(advice) = "If it should be allowed, {advice}.";
    BoundToRole(binding: Subject, role: Subject) = "{binding} gives it {role}.";
    BoundInOtherNamespace(binding: Subject, namespace) = "{binding} names a ServiceAccount of that name, but in namespace {namespace}.";
    BoundToMissingRole(binding: Subject, role: Subject) = "{binding} refers to {role}, which does not exist.";
    SpaceUsed(percent: u64, available: u64) = "{percent}% of the space is used, and {} free.",
        match *available { 0 => "nothing is".to_owned(), 1..0x20_0000 => format!("{} KiB are", available.div_ceil(1024)), _ => format!("{} MiB are", available >> 20) };
    GrowClaim(claim) = "Delete files, or raise spec.resources.requests.storage of PVC {claim} if its class allows expansion.";
    GrowSharedMemory = "For more shared memory, mount an emptyDir with medium: Memory at /dev/shm. In a compose file, set shm_size.";
    InodesUsed(percent: u64, available: u64) = "{percent}% of the inodes are used, and {available} are free.";
    FullIn(left: Age) = "At this rate it is full in {left}.";
    ThrottledShare(percent: u8, limit) = "It was throttled {percent}% of the time{}.", after(", at a limit of ", limit);
    MemoryUsed(percent: u64, limit) = "It uses {percent}% of its memory limit{}.", after(" of ", limit);

    // Nodes.
    OwnNodeFault(fault: NodeFault) = "Its node {fault}";
    NodeFault(fault: NodeFault) = "Node {fault}";
    NodeEvent(node, event: Box<Evidence>) = "Node {node}, {event}";
    NodeMissing(node) = "Its node {node} does not exist.";
    PeerDown(node) = "It does not reach the pods of node {node}, which has a fault of its own.";
    Cordoned = "It gets no new pods: it is cordoned (spec.unschedulable).";
    Taint(key, effect) = "It has the taint {key}: only pods that tolerate the taint are placed{}.",
        if effect == "NoExecute" { " on it and stay" } else { "" };
    AgentTooOld(node, features) =
        "The agent of node {node} is too old for {features}. Upgrade it, then replace the pod.";
    NoUserNamespaces(message) = "This is the cause if the pod needs an image, a service or a name. {message}";
    NoSubordinateIds(message) = "This is the cause if the pod needs another user than root. {message}";
    NoOutboundNetwork(message) = "This is the cause if the pod needs the outside network. {message}";

    // The placement of pods.
    Preempted(pod, priority: i32, message) = "Pod {pod} made way for one with a priority above {priority}: {message}";
    StartOrder = "The annotation {START_AFTER} sets the order.";
    Gates(gates: Vec<String>) = "The scheduler places it when these gates are removed: {}.", list(gates);
    SchedulerRefusal(message) = "The scheduler says: {message}";
    OtherSchedulerRefusal(scheduler, message) = "Its scheduler {scheduler} (spec.schedulerName) says: {message}";
    DiskPressure = "The taint disk-pressure of a node means: it is short of disk space or inodes, or was a short while ago. \
        It gets new pods again after it has had enough disk space for --eviction-pressure-transition-period, by default five minutes.";
    MemoryPressure = "The taint memory-pressure of a node means: it is short of memory.";
    PidPressure = "The taint pid-pressure of a node means: it has almost no process ids left.";
    NodesNotReady = "The taint not-ready of a node means: it is not ready.";
    NodesUnreachable = "The taint unreachable of a node means: it does not answer.";
    NodesCordoned = "An unschedulable node is cordoned: `pontoon uncordon NODE` undoes that.";
    ClaimNode(claim, node) = "Its PVC {claim} has its data on node {node}, so it can run only there.";
    ClaimNodeCordoned(claim, node) = "Its PVC {claim} has its data on node {node}, which is cordoned.";
    Demands(demands: Vec<Demand>) = "It asks for {}.", list(demands);
    OtherScheduler = "Pontoon leaves it to that scheduler (spec.schedulerName), which must run in the cluster.";
    SchedulerNeedsLeader =
        "That takes a moment. If it takes longer, see `pontoon cluster status`: there may be no leader.";
    Placement(node, demands: Vec<Demand>) = "It is on node {node}{}.", after("; it asks for ", &list(demands));

    // Containers.
    PullError(image, reason, message) = "{reason}{}: {message}",
        if crate::upstream::names_image(message) { String::new() } else { format!(" of {image:?}") };
    SetRunAsUser = "Set runAsUser in its securityContext to a number other than 0.";
    InitContainersFirst = "Containers start when every init container has succeeded.";
    LastExit(exit: Exit) = "{exit}";
    ContainerExit(container, exit: Exit) = "Container {container}: {exit}";
    Restarts(restarts: i32, message) = "It was restarted {}. {}", count(restarts, "time"),
        if crate::upstream::is_back_off(message) { "" } else { message.as_str() };
    EarlierRestarts(container, restarts: i32, exit: Option<Exit>) = "Container {container} was restarted {}. {}",
        count(restarts, "time"), optional(exit);
    KilledByProbe(message) = "A probe stopped it: {message}";
    LimitFromRange(ranges: Vec<String>) =
        "The container sets no memory limit, so it got the default of a LimitRange{}.", after(": ", &ranges.join(" or "));
    ScriptHasCrlf(name, key) = "The script {key} in ConfigMap {name} has Windows line ends (CRLF). Convert them to LF.";
    AddressOverridden(pod, variable, hidden, used) =
        "Variable {variable} of pod {pod} is set twice: {used} overrides {hidden}, where it names a Service.";
    OtherServiceName(set, actual, service) =
        "StatefulSet {set} has the serviceName {actual:?}, so its pods have no DNS records under Service {service}.";
    MayBeBackend(workload: Subject) = "Only the time points at {workload}. It is not known whether these requests reach it.";
    NoPodAvailable = "It is down: none of its pods is available.";
    MemoryLimit(limit) = "Its limit of memory is {limit}.";
    RecreateForLimit = "To change its limit, delete it and create it again.";
    RecreateForCommand = "To change its command, user or volumes, delete it and create it again.";
    EmptyLog(container) = "Container {container} ended with an empty log.";
    LastLogLine(container, line) = "The log of container {container} ends with: {line}";
    ApiRefusal(pod, account, advice) = "The log of pod {pod} (service account {account}) shows a refusal: {advice}.";
    ErrorLogLine(container, line) = "The log of container {container} says: {line}";
    KilledByHook(message) = "Its postStart hook failed, which stops it: {message}";
    PostStartFirst(container) = "Container {container} counts as started only when its postStart hook has ended.";
    UseNativeSidecar = "A sidecar ends with the others only as an init container with restartPolicy: Always.";
    ProbeSettings(probe: super::Probe, action, delay: i32, timeout: i32) =
        "Its {probe} probe is {action}, with initialDelaySeconds {delay} and timeoutSeconds {timeout}.";
    LivenessAtStart(seconds: i64) = "That probe allows about {seconds}s for a start. A program that takes longer needs a startupProbe.";
    ProbeHasTime = "It is still within the time that the probe allows for a start.";
    MayBeStandby = "It may be a standby: it was never ready, and a pod of the same template is.";
    RequestMissing(container, resource) = "Container {container} has no request for {resource}, so it has no utilization.";
    NoProbeResult = "The probe fails, or has not run yet.";
    NoTrafficUntilReady = "Services send it nothing until it passes.";
    DependentsAwaitHealth = "Services that depend on it with service_healthy wait until it passes.";
    ApplyAgain = "Fix the cause, and apply the compose file again: that runs it again.";
    RepeatTakeOver = "If the command with --take-over was interrupted, repeat it.";
    ReplaceExitedPod = "Its annotation pontoon/restart allows no further start. Fix the cause, and restart its workload or create the pod again.";
    ProbeChecksNothing = "A probe that cannot run neither passes nor fails, so nothing checks the container.";
    ContainersLost(node) = "Node {node} has lost its containers too. \
        If that machine was replaced, the data of a local volume is still on the old one.";
    StillRunning(containers: usize) = "{} still running.", count_is(containers, "container");
    AwaitsNodeReport(node) = "It goes when its node {node} reports that its containers have stopped.";

    // Sockets.
    BindAllAddresses = "A loopback address is reached only from inside the pod. The program must listen on 0.0.0.0.";
    UnusedPort(port: i32, protocol) = "It declares port {port}/{protocol}, on which nothing listens.";
    Sockets(sockets: Vec<SocketAddr>) = "It listens on {}.", addresses(sockets, "TCP");
    PodSockets(pod, protocol, sockets: Vec<SocketAddr>) = "Pod {pod} listens on {}.", addresses(sockets, protocol);

    // Workloads.
    NoPods = "It has no pods.";
    MoreUnhealthyPods(pods: usize) = "{} not healthy either.", count_is(pods, "more pod");
    ReplicaFailure(message) = "Pods cannot be made: {message}";
    ResumeNeeded = "Nothing is rolled out until `pontoon rollout resume`.";
    TemplateHeldBack(deployment) = "Deployment {deployment} is paused, so its newer template does not run yet.";
    WaivePrefetch = "With the annotation {}=false, the old pods stop without waiting for the image.",
        pontoon_api::internal::rollout::PREFETCH;
    RolloutQueued = "While thousands of other new pods start, new Deployments wait for their turn.";
    Rollback(message) = "Its {message}.";
    ConfigNotRolledBack =
        "A rollback does not restore ConfigMaps and Secrets. If their data was the cause, a new pod fails too.";
    AcknowledgeRollback = "Apply a fixed version, or acknowledge the rollback.";
    OrderedStart = "Its pods start in order, each when those before it are ready.";
    FenceNode = "Switch that machine off, and start it only where it reaches a server. A pod that tolerates \
        node.kubernetes.io/unreachable without a time limit waits for its node.";
    PodTerminating(pod) = "Pod {pod} is being deleted, and is replaced only when it is gone.";
    Idle(period) = "No request came for {period} ({SLEEP_AFTER}).";
    SleepsWhenIdle(period) = "It sleeps after {period} without a request ({SLEEP_AFTER}).";
    IdleUnconfirmed =
        "A node confirms nothing while its agent is away, or while a replaced gateway still has connections.";
    ClockWasAhead = "Its last run has that time, so a server's clock was ahead.";
    JobDeadline(seconds: i64) = "Its activeDeadlineSeconds is {seconds}.";
    LastSuccess(age: Age) = "It last succeeded {age} ago.";
    ActiveRun(job, policy) = "Job {job} still runs, and concurrencyPolicy is {policy}.";

    // PersistentVolumeClaims.
    VolumeReleased(volume, claim) = "Volume {volume} is Released: its claimRef names the PVC {claim}, which was deleted or uses another volume. \
        Without spec.claimRef.uid, a new PVC of that name gets it, with its data. That data may be out of date.";
    VolumeTaken(volume, claim) = "Volume {volume} is bound to PVC {claim}.";
    VolumeDiffers(volume, field, actual, requested) = "Volume {volume} has {field} {actual:?}, and the PVC asks for {requested:?}.";
    ClaimInUse(pod) = "It is in use by pod {pod}. It goes with its last pod, and no new pod can mount it. Until then, `pontoon undo` of the deletion keeps it.";
    ClassIsImmutable = "The class of a PVC cannot be changed: create the class, or the PVC again with another.";
    ClaimCannotShrink = "A PVC cannot shrink or change its class: delete it, and create it again.";
    ForgottenVolume(node) =
        "Node {node} has that volume for this PVC, and the cluster had forgotten it, as after a restore.";
    KeptVolume(volume, node, message, command: Command) =
        "Volume {volume} on node {node} has the data of an earlier PVC with this name ({message}). To keep it for good, run `{command}`.";
    FormerVolume(volume, node, until, command: Command) = "Volume {volume} on node {node} was in use until {until}. It does not expire, and takes disk space until `{command}`.";
    UseFoundVolume(command: Command) = "`{command}` gives the PVC that data back, and keeps its present volume.";
    KeepPresentVolume(command: Command) = "To stay with the present data, run `{command}`.";
    RejoinNode(node) = "If the machine still has its disk, let it join again as {node}.";
    OlderVolume(volume, node, command: Command) = "Volume {volume} on node {node} has older data of it, which `{command}` gives back. Only the reclaim policy Retain keeps it for good.";
    JoinOnlySpares = "This is a trial restore: join only spare machines, never a node of the original.";
    StartEmpty = "The cluster has no backup target. If the data is lost for good, delete the PVC and its pods to get an empty volume.";
    PodHeld(pod) = "Pod {pod} must not run twice, so it waits for this machine without a time limit.";
    PodHeldFor(pod, left: Age) = "Pod {pod} must not run twice, so it is replaced only in about {left}.";
    RemovalEndsWait(command) = "If the machine is off and stays off, `{command}` ends the wait.";
    NodeRestorable = "If the machine is gone for good, its volumes can be restored from a backup.";
    DataNode(node) = "Its data is on node {node}.";
    Replicas(primary, current: Vec<String>) = "Its primary is on node {primary}. Its current replicas are on {}.", list(current);
    Resync(node, percent: u8) = "The resync of its replica on node {node} is at {percent}%.";
    ReplicaInconsistent(node) = "Its replica on node {node} is inconsistent until a resync has ended.";
    ForceCandidate(node) = "The replica on node {node} is crash-consistent, and so the best for `pontoon volume force-promote`. That loses any write which it lacks.";
    ReplicaError(node, error) = "Its replica on node {node}: {error}";
    ReplicaUnplaced = "A further replica needs a ready node that keeps replicas and has the disk space.";
    NodeKeepsNoReplicas(node, reason) = "Node {node} keeps no replicas{}.", after(": ", reason);
    ReplicationRefusal(reason) = "The last request for it was not carried out: {reason}";
    ReturnReplicas = "Bring those machines back with their newest disks: that loses nothing. If they are lost for good, \
        a restore or a forced promotion remains, and both can lose acknowledged writes.";
    ScrubDoesNotRepair = "A scrub repairs nothing. Check the disks, and check the data with the application's own tools.";
    EndOrRetryMove = "`pontoon uncordon` of its node ends the move, and lets its pods run there. \
        `pontoon drain --move-volumes` follows it, or tries again.";
    BackupProblem(message) = "It {message}";
    ClusterBackupProblem(message) = "The cluster's backup {message}";

    // Services.
    EndpointsNotReady(endpoints: usize) = "{endpoints} more {} not ready yet.",
        if *endpoints == 1 { "is" } else { "are" };
    NoSelector = "It has no selector: somebody has to write EndpointSlices for it.";
    WorkloadWithoutPods(kind, name) = "It selects the pods of {kind} {name}, which has none.";
    WorkloadAtZero(kind, name) = "It selects the pods of {kind} {name}, which {}.",
        if kind == "DaemonSet" { "suits no node" } else { "is scaled to 0 replicas" };
    TemplateLabels(kind, name, labels) = "The pods of {kind} {name} have the labels {labels}.";
    SelectsTwoWorkloads(selector, closed: Subject, open: Subject) =
        "Its selector {selector} matches {open}, which listens there, and also {closed}.";
    NoPodMatches(selector) = "No pod in its namespace has the labels of its selector: {selector}.";
    EndpointsFollow(pods: usize) = "{} ready: endpoints follow within moments.", count_is(pods, "pod");
    NoLocalEndpoint(node, more: usize) =
        "Its internalTrafficPolicy is Local, so pods on {} do not reach it: no ready endpoint is there.",
        if *more == 0 { format!("node {node}") } else { format!("{node} and {}", count(more, "more node")) };
    ExternalIpNeedsGrant = "A cluster administrator grants an IPv4 address by removing it from externalIPs and adding it again. That write warns of any conflict.";
    ExternalIpInUse = "Choose another port or address, or free this one. Then a cluster administrator removes the address from externalIPs and adds it again.";
    ProxyLabel(name) = "It has the label service.kubernetes.io/service-proxy-name={name}. Remove the label if no such proxy runs.";
    RefusedWhileAsleep = "Until then, connections from pods to this Service are refused.";
    PortNameUnknown(name) = "Its target port {name:?} is no port of these pods.";
    PortUndeclared(port: i32, pod, declared: Vec<i32>) =
        "Its target port is {port}, and pod {pod} declares only {}.", list(declared);

    // Ingresses and the Gateway API.
    RequestedIngressClass(class) = "It asks for the IngressClass {class}.";
    UseOwnClass = "Its class is unknown. Pontoon's class is `pontoon`.";
    RoutingProblem(message) = "Problem: {message}.";
    ListenerProblem(listener, message) = "Listener {listener}: {message}.";
    ListenerRoutes(listener, routes: usize) = "Listener {listener} has {}.", count(routes, "route");
    ParentMissing(parent: Subject) = "{parent} does not exist.";
    ParentNotServed(parent: Subject) = "{parent} is not served.";
    RouteKindNotServed(parent: Subject) = "No controller serves {parent} with this kind of route.";
    AuthServerUnhealthy(host, state: State) = "Its authentication server {host} {state}";
    AuthServerMissing(host) = "Its authentication server {host} is a Service that does not exist.";
    SecretExpired(secret, age: Age) = "Secret {secret} needs a new certificate: its own expired {age} ago.";
    SecretForOtherHosts(secret, names: Vec<String>) = "The certificate in Secret {secret} is for {}.",
        if names.is_empty() { "no host name: it lacks a subjectAltName".to_owned() } else { list(names) };
    SecretExpiring(secret, left: Age) = "Secret {secret} needs a new certificate: its own expires in {left}.";
    LoadBalancerFirst(port: i32, holder: Subject) =
        "{holder} is a LoadBalancer with port {port} at the same address, and comes before the gateway.";
    MoveLoadBalancer = "Give that service another port, or an address of a pool.";
}

codes! {
    /// What narrows a pod's choice of nodes.
    enum Demand;
    Resource(resource, amounts: Vec<String>) = "{} {resource}", amounts.join(" + ");
    NodeLabel(key, value) = "a node labelled {key}={value}";
    Affinity = "a node that the rules in its spec.affinity allow";
    NodeRule(key, operator, values: Vec<String>) = "a node with {key} {operator}{}", after(" ", &values.join(" or "));
    HostPort(port: i32) = "host port {port}";
    RuntimeClass(name) = "the runtime class {name}";
}

codes! {
    /// What was not checked.
    #[derive(PartialOrd, Ord)]
    enum Scope;
    Object(kind, name) = "{kind} {name}";
    List(kind, namespace) = "the {} in {namespace}", plural(kind);
    ClusterList(kind) = "the cluster's {}", plural(kind);
    Log(namespace, pod) = "the log of pod {namespace}/{pod}";
    Listeners(namespace, pod) = "what pod {namespace}/{pod} listens on";
    NodeNetwork(node) = "the network of node {node}";
    Signals = "traffic and resource signals";
    NodeSignals(node) = "the signals of node {node}";
    ResourceSignals(resource) = "the signals of {resource}";
    SomeSignals(namespace) = "some signals in {namespace}";
    AuthServer(host) = "the authentication server {host}";
    SomePods(skipped: usize, total: usize) = "{skipped} of {total} pods";
}

codes! {
    /// Why something was not checked.
    #[derive(PartialOrd, Ord)]
    enum Unavailable;
    Forbidden = "forbidden";
    NodeTimeout = "its node did not answer in time";
    Unsupported = "this command cannot";
    Failed(error) = "{error}";
    Untested(paths: Vec<NetworkPath>) = "it reports no connectivity test for {}", list(paths);
    NoRecentReport = "it has sent none lately";
    ServerTooOld = "the server is too old to measure them";
    TooManySignals = "there are more than are kept";
    NotProbed = "no request is sent to it";
    Sampled = "others of the same owner and state stand for them";
}

fn addresses(sockets: &[SocketAddr], protocol: &str) -> String {
    match sockets {
        [] => format!("no {protocol} port"),
        _ => first_of(sockets, LISTENERS_COUNT),
    }
}

fn plural(kind: &str) -> String {
    format!("{kind}{}", if kind.ends_with('s') { "es" } else { "s" })
}
