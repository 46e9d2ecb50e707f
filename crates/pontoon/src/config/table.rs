//! Every setting of `dev`, `server` and `agent`, in the order of `--help`.
//!
//! To add one, add its row, read it from [`super::Values`], and run `make reference`. The row gives it
//! a flag, a variable, a key in the file and a line in `config show`.

use super::settings::Role::{self, Agent, Dev, Server};
use super::settings::Setting;

const ALL: &[Role] = &[Dev, Server, Agent];
const CONTROL: &[Role] = &[Dev, Server];
const NODE: &[Role] = &[Dev, Agent];
const JOINING: &[Role] = &[Server, Agent];
const SERVER: &[Role] = &[Server];
const AGENT: &[Role] = &[Agent];

/// The settings under their headings.
#[rustfmt::skip]
pub(crate) const GROUPS: &[(&str, &[Setting])] = &[
    ("Common settings", &[
        Setting::new(ALL, "data-dir", "DIR")
            .help("The directory for all data [default: pontoon/dev in the user's data directory; pontoon/agent for an agent]"),
        Setting::new(ALL, "node-name", "NAME")
            .help("The machine's name in the cluster [default: the name that it has had, or else the host's name]"),
        Setting::new(CONTROL, "listen", "ADDR:PORT").or("127.0.0.1:6443")
            .help("The address of the API; port 0 picks a free port"),
        Setting::new(SERVER, "advertise", "HOST[:PORT]")
            .help("The address at which clients reach the API [default: that of --listen]"),
        Setting::new(SERVER, "join", "URL")
            .help("A server of the cluster to join, such as https://10.0.0.1:6443. A server that has joined asks there for servers that have moved"),
        Setting::new(AGENT, "server", "URL[,URL]").list()
            .help("The servers, each as https://HOST:PORT. One is enough: the agent learns the others from it"),
        Setting::new(JOINING, "token", "TOKEN")
            .help("The join token, from `pontoon cluster token create --role server` or `--role agent`. Only the first start needs it"),
        Setting::new(AGENT, "node-ip", "IP")
            .help("The IPv4 or IPv6 address of this machine at which other nodes reach it [default: the one on the way to the server that it joins]"),
        Setting::new(AGENT, "runtime", "RUNTIME[,RUNTIME]").or("process").list()
            .help("The runtimes for pods: process, containerd or docker. A pod chooses one with a RuntimeClass, or gets the first. hollow only simulates pods"),
        Setting::new(NODE, "gateway-ports", "PORT=[ADDR:]PORT[,...]").list()
            .help("Serve these ports of Ingresses and Gateways elsewhere [default without root: 80=127.0.0.1:8080,443=127.0.0.1:8443]"),
        Setting::new(AGENT, "address-hook", "FILE")
            .help("Run this program with the address and the node's name when the node takes a floating IP"),
        Setting::new(CONTROL, "manifests-dir", "DIR")
            .help("A directory of manifests that the cluster keeps applied"),
    ]),
    ("Network", &[
        Setting::new(CONTROL, "tls-san", "NAME[,NAME]").list()
            .help("More names and addresses for the API's certificate, such as those of a load balancer"),
        Setting::new(CONTROL, "cluster-domain", "DOMAIN").or("cluster.local")
            .help("The domain of services' names"),
        Setting::new(CONTROL, "service-cidr", "CIDR").or("10.96.0.0/16")
            .help("Addresses of services"),
        Setting::new(CONTROL, "pod-cidr", "CIDR").or("10.244.0.0/16")
            .help("Addresses of pods; each node gets a /24 of it"),
        Setting::new(SERVER, "peer-listen", "ADDR:PORT")
            .help("The address to listen on for other servers [default: the API's address, with the next port]"),
        Setting::new(SERVER, "peer-advertise", "HOST[:PORT]")
            .help("The address at which other servers reach this server [default: --advertise's host, --peer-listen's port]"),
        Setting::new(SERVER, "shared-address", "IP")
            .help("An unused address of the servers' network that one healthy server holds at a time. The same on all servers"),
        Setting::new(NODE, "gateway-trusted-proxies", "CIDR[,CIDR]").list()
            .help("Proxies in front of the node whose X-Forwarded headers are believed"),
    ]),
    ("Console", &[
        Setting::new(CONTROL, "console-listen", "ADDR:PORT|off")
            .help("The address of the web console [default: off; 127.0.0.1:0 for dev]"),
        Setting::new(CONTROL, "console-url", "URL")
            .help("The address at which browsers reach the console, such as that of a proxy in front of it"),
        Setting::new(CONTROL, "console-tls-cert", "FILE")
            .help("The console's certificate chain, in PEM"),
        Setting::new(CONTROL, "console-tls-key", "FILE")
            .help("The key of that certificate, in PEM"),
    ]),
    ("Logs and metrics", &[
        Setting::new(ALL, "log-format", "FORMAT").or("auto")
            .help("auto, human or json"),
        Setting::new(ALL, "log-filter", "FILTER")
            .help("The log filter, such as `info,pontoon_agent=debug` [default: RUST_LOG, else info; warn for dev in a terminal or detached]"),
        Setting::new(ALL, "otlp-endpoint", "URL")
            .help("The OTLP/gRPC endpoint for traces. It overrides that of the OpenTelemetry variables"),
        Setting::new(NODE, "kept-logs", "SIZE").or("512Mi")
            .help("Disk space for the logs of pods that are gone; 0 keeps none"),
        Setting::new(NODE, "gateway-access-log", "failed|all").or("failed")
            .help("Which requests are written to gateway/access.log in the data directory"),
        Setting::new(AGENT, "container-logs", "DIR")
            .help("Keep the logs of containers in DIR/pods and DIR/containers [default for root: /var/log]"),
        Setting::new(AGENT, "metrics-listen", "ADDR:PORT")
            .help("Serve /metrics, /livez and /readyz at this address, over HTTP without authentication [default: off]"),
        Setting::new(AGENT, "kubelet-port", "on|off").or("on")
            .help("Whether port 10250 of the node's address serves metrics and statistics, over TLS to those whose roles allow it, and images to other nodes. It also switches kube-proxy's ports 10256 and 10249"),
    ]),
    ("Pods and runtimes", &[
        Setting::new(NODE, "host-image", "on|off").or("on")
            .help("Whether this node runs pods with image: host, which have the agent's rights. off also ends those that run"),
        Setting::new(NODE, "allowed-unsafe-sysctls", "NAME[,PREFIX*]").list()
            .help("Kernel parameters that pods may set beside the safe ones, such as net.core.somaxconn"),
        Setting::new(NODE, "runtime-alias", "NAME=RUNTIME").list().in_variable("PONTOON_RUNTIME_ALIASES")
            .help("One more handler for RuntimeClasses, which is only another name for a runtime of this node, such as runc=process"),
        Setting::new(NODE, "image-credential-provider-config", "PATH")
            .help("A CredentialProviderConfig, or a directory of them: programs that give logins for registries"),
        Setting::new(NODE, "image-credential-provider-bin-dir", "DIR")
            .help("The directory with the programs of the credential providers"),
        Setting::new(AGENT, "containerd-socket", "PATH").or("/run/containerd/containerd.sock")
            .help("With --runtime containerd: its socket"),
        Setting::new(AGENT, "containerd-handler", "NAME=SHIM|NAME=/PROGRAM").list().in_variable("PONTOON_CONTAINERD_HANDLERS")
            .help("With --runtime containerd: one more handler for RuntimeClasses, with another shim or another program than runc"),
        Setting::new(AGENT, "docker-socket", "PATH").or("/var/run/docker.sock")
            .help("With --runtime docker: its socket"),
        Setting::new(AGENT, "kubelet-dir", "DIR")
            .help("Where device plugins, CSI drivers and backup tools look for kubelet [default for root: /var/lib/kubelet]"),
        Setting::new(AGENT, "shutdown-grace", "DURATION").or("30")
            .help("How long pods have to end when the machine shuts down; 0 leaves them alone"),
        Setting::new(AGENT, "nodes", "N").or("1")
            .help("With --runtime hollow: the number of simulated nodes, named NODE-NAME-1, NODE-NAME-2 and so on. Each needs its own token"),
    ]),
    ("Eviction and reserves", &[
        Setting::new(NODE, "eviction-hard", "SIGNAL<AMOUNT,...").list()
            .help("When pods are evicted, such as memory.available<500Mi,nodefs.available<10%"),
        Setting::new(NODE, "eviction-pressure-transition-period", "DURATION")
            .help("How long the node takes no pods after a shortage [default: 5m]"),
        Setting::new(NODE, "system-reserved", "NAME=AMOUNT,...").list()
            .help("Resources that are reserved for the system, such as cpu=200m,memory=512Mi,pid=1000"),
        Setting::new(NODE, "pod-max-pids", "N")
            .help("Most processes and threads of one pod; -1 for no limit [default: a quarter of the machine's]"),
        Setting::new(NODE, "housekeeping-interval", "DURATION")
            .help("How often disks and the files of pods are measured [default: 10s]"),
    ]),
    ("Sign-in and audit", &[
        Setting::new(AGENT, "token-file", "FILE")
            .help("A file with one token on each line. It keeps tokens out of the process list, and --nodes needs it"),
        Setting::new(CONTROL, "oidc-issuer-url", "URL")
            .help("An OpenID Connect provider whose ID tokens sign people in"),
        Setting::new(CONTROL, "oidc-client-id", "ID")
            .help("The audience that ID tokens must have"),
        Setting::new(CONTROL, "oidc-ca-file", "FILE")
            .help("The CAs of the provider's certificate [default: the system's]"),
        Setting::new(CONTROL, "oidc-username-claim", "CLAIM").or("sub")
            .help("The claim with the user's name"),
        Setting::new(CONTROL, "oidc-username-prefix", "TEXT")
            .help("A prefix for user names, or - for no prefix [default: the issuer and #; no prefix for the claim email]"),
        Setting::new(CONTROL, "oidc-groups-claim", "CLAIM")
            .help("The claim with the user's groups"),
        Setting::new(CONTROL, "oidc-groups-prefix", "TEXT")
            .help("A prefix for group names"),
        Setting::new(CONTROL, "audit-log-path", "FILE")
            .help("The file that records each request as a line of JSON"),
        Setting::new(CONTROL, "audit-policy-file", "FILE")
            .help("A Policy of audit.k8s.io/v1 that says which requests are recorded, and with which bodies [default: all, without bodies]"),
    ]),
    ("Stored data", &[
        Setting::new(CONTROL, "history-seconds", "DURATION").or("300")
            .help("How long old revisions are kept, for watches that resume and for --at. The same on all servers"),
        Setting::new(CONTROL, "store-quota", "SIZE")
            .help("What all objects may take, or 0 for no limit. The lowest value among the servers holds [default: up to a quarter of the memory or disk]"),
        Setting::new(CONTROL, "snapshot-entries", "N").or("100000")
            .help("Log entries between two snapshots. As many older entries are kept for slow servers. The same on all servers"),
        Setting::new(CONTROL, "new-formats", "auto|off").or("auto")
            .help("auto uses new forms of stored data when all servers are upgraded; off on one server lets you go back to the old version"),
        Setting::new(JOINING, "updater-dir", "DIR").or(pontoon_release::internal::DEFAULT_DIRECTORY)
            .help("The directory of this machine's updater, through which the cluster upgrades and reboots the machine"),
        Setting::new(SERVER, "repair", "auto|off").or("auto")
            .help("What a server does when it finds its data damaged at the start: auto joins again as a new member, off refuses to start"),
        Setting::new(CONTROL, "encryption-key-file", "FILE")
            .help("A file with the key that encrypts the keyring: 32 bytes in base64 or hexadecimal, mode 0600 [default: the keyring is not encrypted]"),
        Setting::new(CONTROL, "encryption-key-command", "COMMAND")
            .help("A command that prints this key, for example from a key management service, a TPM or a vault"),
        Setting::new(CONTROL, "encryption-old-key-file", "FILE")
            .help("A file with the previous key, while you change the key"),
        Setting::new(CONTROL, "encryption-old-key-command", "COMMAND")
            .help("A command that prints the previous key, while you change the key"),
    ]),
    ("Failed nodes", &[
        Setting::new(SERVER, "node-suspect-seconds", "DURATION|off").or("2")
            .help("A node that neither servers nor other nodes reach for this long gets no traffic. The same on all servers"),
        Setting::new(SERVER, "node-spare-seconds", "DURATION").or("5")
            .help("How long after that ReplicaSets start spare pods on other nodes. The same on all servers"),
        Setting::new(SERVER, "node-grace-seconds", "DURATION").or("50")
            .help("A node that is silent for this long is not ready, and the toleration time of its pods begins. The same on all servers"),
    ]),
];
