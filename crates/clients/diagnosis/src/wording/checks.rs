//! What `cluster check` finds, and what `why` finds of network policies. The command observes both.

use super::{
    Age, NetworkPath,
    phrases::{after, list},
};
use crate::command::Command;

codes! {
    /// One result of `cluster check`.
    enum Check;
    NotChecked(error) = "Not checked: {error}";

    // Servers.
    ServersReady(voters: usize) = "{voters} vote and are ready.";
    MemberSilent(member: u64, address) =
        "The leader cannot reach member {member}. Start it, or allow traffic to {address}.";
    MemberNotVoting(member: u64) = "Member {member} does not vote yet.";
    MixedVersions(member: u64, version, other) =
        "Member {member} runs {version}, and another {other}. Finish the upgrade. If it was undone, repeat `pontoon cluster upgrade --undo`.";
    ServerFault(member: u64, area, message) = "Member {member}: {message}.";
    ServersNotChecked(error) = "Not checked: the servers' disks and their backups ({error}).";
    NoQuorum = "The servers have no quorum, so nothing can be read or changed.";
    TrialRestore(original) =
        "This is a trial restore of cluster {original}. It announces no address, and runs no CronJob, ACME order, alert or backup. \
         Its pods reach only the trial and the networks of --trial-egress; those with hostNetwork, CSI or NFS volumes do not start. \
         For a real cluster, stop the original's servers and restore again without --trial.";
    FewServers = "With fewer than three servers, the API stops when one fails.";
    ServerReached(url) = "{url} is reached and ready.";
    ServerTimeout(url) =
        "{url} is not reached from here. Nothing answers: the machine is down, or a firewall drops the packets.";
    ServerUnreachable(url, error) = "{url} is not reached from here. {error}.";
    ServerNotReady(url, status, failed: Vec<String>) = "{url} is not ready ({status}). {}",
        failed.join("; ").escape_debug();
    PeerPortUnreachable(address, port: u16) =
        "{address} is not reached from here. Open TCP port {port} between servers.";
    CaRotation(since, step: u64, steps: u64) =
        "The CAs are being replaced since {since}, at step {step} of {steps}. Until the end the old keys \
        work, nothing joins, and no backup goes to the target. `pontoon cluster rotate authorities` shows what it \
        waits for.";
    OldCertificate(node, advice) = "Node {node} has a certificate of the old CA. Next: {advice}";

    // Nodes and their traffic.
    NodesReady(nodes: usize) = "{nodes} of {nodes} are ready.";
    NoNodes = "The cluster has no node, so no pod can run.";
    NodeNotReported(node) = "Node {node} has not reported its state yet.";
    NodeVersion(node, version, server) =
        "Node {node} runs {version}, and a server {server}. Finish the upgrade. If it was undone, repeat `pontoon cluster upgrade --undo`.";
    NodeFault(node, condition, message, advice) = "{}{}.{}",
        match condition.as_str() {
            "Ready" => format!("Node {node} is not ready: "),
            "AgentSilent" => String::new(),
            "ClockSkew" => format!("Node {node}: "),
            _ => format!("Node {node} has {condition}: "),
        },
        message.trim_end_matches('.'), after(" Next: ", advice);
    Cordoned(node, command: Command) = "Node {node} gets no new pods until `{command}`.";
    PathsWork = "Every node reaches other nodes' pods, services and DNS.";
    PathsUntested(nodes: usize, total: usize, paths: Vec<NetworkPath>) =
        "Not checked: {nodes} of {total} nodes report no connectivity test for {}.", list(paths);
    Encrypted = "Nodes encrypt the packets of pods, apart from those between pods with hostNetwork.";
    EncryptionUnconfirmed(nodes: usize, total: usize, first) = "Encryption between nodes is on. \
        {nodes} of {total} nodes do not confirm it, and may send in the clear. The first is {first}.";
    PublicCleartext(node, address, more: usize, port: u16, command: Command) =
        "Packets of pods cross between nodes without encryption. Node {node} has a public address ({address}){}. \
        Open UDP port {port}, and turn WireGuard on with `{command}`.",
        if *more == 0 { String::new() } else { format!(", and so do {more} more") };
    PrivateCleartext = "Nodes talk at private addresses, without encryption.";
    PodAddressesClosed = "The addresses of pods are closed to machines outside the cluster.";
    PodAddressesOpen(command: Command) =
        "A machine with a route through a node reaches the addresses of pods. Close them with `{command}`.";
    PortsPublished(object, ports: Vec<String>) =
        "{object} publishes {}. A node's firewall closes that only by an explicit denial.", list(ports);
    ExcusedTraffic(message) = "From before the upgrade: {message}";

    // Admission.
    HostImageAllowed(upgraded: bool, command: Command) = "This cluster {}, so whoever may create pods can be root \
        on the nodes. When all servers run this version, end that with `{command}`.",
        match upgraded {
            true => "was upgraded from a version without a permission for image: host",
            false => "allows image: host by default",
        };
    HostImageRestricted(exceptions: Vec<String>) = "Only cluster administrators may run image: host{}.",
        after(", except in ", &list(exceptions));
    PodSecurityPrivileged(command: Command) = "The default Pod Security level is privileged, \
        which allows hostPath and privileged containers. Raise it with `{command}`.";
    PodSecurity(level) = "The default Pod Security level is {level}.";

    // Backups.
    LastBackup(location, age: Age) = "The last backup in {location} is {age} old.";
    NoBackupYet(location) = "{location} has no backup yet.";
    NoBackupTarget(claims: Vec<String>) =
        "No backup has the data of {}. Name a place for backups with `pontoon backup target`.", some(claims);
    BackupFailing(message, advice) = "The backup {message}{}", after(" Next: ", advice);
    ClaimBackupFailing(namespace, name, message) = "PVC {namespace}/{name} {message}";
    RehearsalPassed(namespace, backup, age: Age) = "The rehearsal of {namespace} last passed {age} ago, with backup {backup}.";
    RehearsalFailing(namespace, message, advice) = "The rehearsal of {namespace} {message}{}", after(" Next: ", advice);
    MoreClaimsFailing(claims: usize) = "`pontoon why` lists {claims} more PVCs.";
    ClaimsPending(claims: Vec<String>) = "The last backup still waits for {}.", some(claims);
    ClaimsNotCovered(claims: Vec<String>) = "Backups do not cover {}.", some(claims);

    // Clocks.
    ClocksAgree = "No clock of a server or a node is known to differ.";
    ClockSynchronised = "The clock is synchronised.";
    NoTimeService = "No service is known to keep the clock right. Run `timedatectl set-ntp true`.";
    ClockSkew(url, seconds: i64) = "This machine's clock is {} s {} that of {url}. \
        Certificates and tokens have dates: run `timedatectl set-ntp true` on both.",
        seconds.abs(), if *seconds > 0 { "ahead of" } else { "behind" };

    // This machine's network.
    Addresses(addresses: Vec<String>) = "This machine has {}.", list(addresses);
    AddressesNotChecked(error) = "They are not checked: {error}.";
    WrongNodeIp(error) = "--node-ip: {error}.";
    NoAddress = "This machine has no address for other machines.";
    SeveralAddresses(addresses: Vec<String>, flag, joins: bool) = "This machine has several: {}. Without {flag}, \
        the cluster uses that of {}. Traffic between pods is not encrypted by default.",
        list(addresses), if *joins { "the way to the server" } else { "the default route" };
    RangesFree(services, pods) = "No network of this machine overlaps {services} (services) or {pods} (pods).";
    DefaultRangeOverlaps(overlap) = "If the cluster has the default ranges, {overlap}.";
    RangeHidesRoute(range, overlap) = "Nodes and pods will reach no machine in {range}: {overlap}.";
    RangeOverlaps(kind, overlap) = "Addresses would have two meanings: {overlap}. \
        Move that network, or make the cluster with another `{kind}-cidr` in /etc/pontoon/server.yaml.";
    PortsFree(ports: Vec<String>) = "No other program listens on {}.", list(ports);
    PortsNotChecked = "They are not checked: install iproute2.";
    PortInUse(port: u16, purpose, program: Option<String>) =
        "Port {port} is needed for {purpose}, but {} listens there.",
        program.as_deref().unwrap_or("a program of another user");
    FirewallOpen =
        "No rule of this machine closes a port that Pontoon needs. Firewalls of the network are not checked.";
    FirewallNotChecked = "It is not checked: that needs root and the program nft.";
    LegacyIptables = "The rules of iptables-legacy are not checked.";
    TableUnreadable(table) = "The table {table} cannot be read.";
    TableOwned(table, pods, command: Option<Command>) =
        "Only its owner can change the table {table}, which may drop the traffic and DNS queries of pods. {}",
        match command {
            Some(command) => format!("Run `{command} && firewall-cmd --reload`."),
            None => format!("Accept packets from and to {pods} there."),
        };
    PortBlocked(table, protocol, port: u16, purpose) =
        "The table {table} seems to close {protocol} port {port}. Open it for {purpose}.";
    PortsMayBeBlocked(table, ports: Vec<String>) =
        "The table {table} drops some packets, and it is not known whether those for {} pass.", list(ports);

    // This machine's kernel and disk.
    KernelSupported(release) = "Linux {release} has namespaces, nftables, VXLAN, overlayfs and cgroups.";
    KernelTooOld(release, needed) =
        "A node needs Linux {needed} or later, and this is {release}. Install a newer kernel.";
    KernelUnknown(needed) = "A node needs Linux {needed} or later. The version of this one is not known.";
    KernelNotChecked(release) = "Its options are not checked: /boot/config-{release} is missing.";
    KernelOptionMissing(option, effect) = "It is built without CONFIG_{option}, so {effect}.";
    KernelModuleMissing(module, effect) = "It makes no {module} link, so {effect}. Install the package with that module, such as Ubuntu's linux-modules-extra.";
    CgroupOff(controller) = "The cgroup controller {controller} is off, so such limits of pods do not hold.";
    NftMissing = "Services need the program nft. Run `apt-get install nftables`.";
    NftTooOld(version, needed) = "nft {version} is too old. A node needs {needed} or later.";
    DiskHealthy(path, bytes: u64, microseconds: u64) = "{path} has {} GiB free, and a sync takes {:.1?}.",
        bytes >> 30, std::time::Duration::from_micros(*microseconds);
    DiskNotWritable(path, error) = "{path} cannot be written: {error}.";
    DiskSpaceLow(path, bytes: u64) = "{path} has only {} MiB free.", bytes >> 20;
    DiskInMemory(path) = "{path} is in memory. A reboot loses its data.";
    DiskSlow(path, microseconds: u64) =
        "A sync in {path} takes {:.1?}, and every write of a server waits for one. Use an SSD.",
        std::time::Duration::from_micros(*microseconds);
}

codes! {
    /// What network policies do to a pod or to a connection.
    enum Traffic;
    Connection(from, to, port: u16, protocol, allowed: bool) =
        "A connection from {from} to {to} on port {port}/{protocol} is {}.",
        if *allowed { "allowed" } else { "stopped" };
    OnlyIpv4 = "Pods have only IPv4. IPv6 needs hostNetwork, or the gateway for visitors.";
    OwnNode = "A node always reaches its own pods.";
    Unrestricted(direction, party) = "{direction} of {party}: no policy limits it.";
    Allowed(direction, party, policy) = "{direction} of {party}: NetworkPolicy {policy} allows it.";
    Denied(direction, party, policies: Vec<String>) =
        "{direction} of {party}: isolated by NetworkPolicy {}, and no rule there matches.", policies.join(" and ");
    AllowGateway(key, value, namespace) = "allow ingress from pods with {key}={value} in namespace {namespace}";
    Isolated(direction, pod, policies: Vec<String>) =
        "{direction} of pod {pod} is limited by NetworkPolicy {}. Check a connection with {} PEER.",
        policies.join(" and "), if direction == "Ingress" { "--from" } else { "--to" };
    DnsDenied(advice) = "So it cannot look up names: {advice}.";
}

/// Such as `claim a/b` or `7 claims, such as a/b`.
fn some(claims: &[String]) -> String {
    match claims {
        [first, _, ..] => format!("{} PVCs, such as {first}", claims.len()),
        _ => format!("PVC {}", list(claims)),
    }
}
