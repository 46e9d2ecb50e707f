//! The catalogue of settings: their names, defaults and help texts, and the flags made of them.

use clap::{Arg, ArgAction};

/// One setting.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setting {
    /// Its name as a flag and in the file: `data-dir`.
    pub name: &'static str,
    /// What stands for its value in help texts.
    pub value: &'static str,
    /// What holds when nobody says otherwise; empty for unset.
    pub default: &'static str,
    /// What it does, for help texts.
    pub help: &'static str,
}

/// Settings that `server` has and `dev` has not.
const SERVER_SETTINGS: &[&str] = &[
    "shared-address",
    "peer-listen",
    "advertise",
    "peer-advertise",
    "join",
    "token",
    "snapshot-entries",
    "history-seconds",
    "node-suspect-seconds",
    "node-spare-seconds",
    "node-grace-seconds",
    "new-formats",
    "repair",
];

/// The setting whose value is nobody's business.
pub(super) const SECRET: &str = "token";

/// The setting that only an agent has.
pub(super) const NODE_IP: &str = "node-ip";

/// Every setting of `dev`, `server` and `agent`.
pub(super) const SETTINGS: &[Setting] = &[
    Setting {
        name: "data-dir",
        value: "DIR",
        default: "",
        help: "The directory for all data [default for dev: pontoon/dev in the user's data directory]",
    },
    Setting {
        name: "listen",
        value: "ADDR:PORT",
        default: "127.0.0.1:6443",
        help: "The address of the API; port 0 picks a free port",
    },
    Setting {
        name: "peer-listen",
        value: "ADDR:PORT",
        default: "",
        help: "The address to listen on for other servers [default: the API's address, with the next port]",
    },
    Setting {
        name: "advertise",
        value: "HOST[:PORT]",
        default: "",
        help: "The address at which clients reach the API [default: that of --listen]",
    },
    Setting {
        name: "shared-address",
        value: "IP",
        default: "",
        help: "An unused address of the servers' network that one healthy server holds at a time. The same on all servers",
    },
    Setting {
        name: "tls-san",
        value: "NAME[,NAME]",
        default: "",
        help: "More names and addresses for the API's certificate, such as those of a load balancer",
    },
    Setting {
        name: "peer-advertise",
        value: "HOST[:PORT]",
        default: "",
        help: "The address at which other servers reach this server [default: --advertise's host, --peer-listen's port]",
    },
    Setting {
        name: "join",
        value: "URL",
        default: "",
        help: "A server of the cluster to join, such as https://10.0.0.1:6443. A server that has joined asks there for servers that have moved",
    },
    Setting {
        name: "token",
        value: "TOKEN",
        default: "",
        help: "The join token, from `pontoon cluster token create --role server`",
    },
    Setting {
        name: "snapshot-entries",
        value: "N",
        default: "100000",
        help: "Log entries between two snapshots. As many older entries are kept for slow servers. The same on all servers",
    },
    Setting {
        name: "history-seconds",
        value: "N",
        default: "300",
        help: "How long old revisions are kept, for watches that resume and for --at. The same on all servers",
    },
    Setting {
        name: "node-suspect-seconds",
        value: "N|off",
        default: "2",
        help: "A node that neither servers nor other nodes reach for this long gets no traffic. The same on all servers",
    },
    Setting {
        name: "node-spare-seconds",
        value: "N",
        default: "5",
        help: "How long after that ReplicaSets start spare pods on other nodes. The same on all servers",
    },
    Setting {
        name: "node-grace-seconds",
        value: "N",
        default: "50",
        help: "A node that is silent for this long is not ready, and the toleration time of its pods begins. The same on all servers",
    },
    Setting {
        name: "encryption-key-file",
        value: "FILE",
        default: "",
        help: "A file with the key that encrypts the keyring: 32 bytes in base64 or hexadecimal, mode 0600 [default: the keyring is not encrypted]",
    },
    Setting {
        name: "encryption-key-command",
        value: "COMMAND",
        default: "",
        help: "A command that prints this key, for example from a key management service, a TPM or a vault",
    },
    Setting {
        name: "encryption-old-key-file",
        value: "FILE",
        default: "",
        help: "A file with the previous key, while you change the key",
    },
    Setting {
        name: "encryption-old-key-command",
        value: "COMMAND",
        default: "",
        help: "A command that prints the previous key, while you change the key",
    },
    Setting {
        name: "oidc-issuer-url",
        value: "URL",
        default: "",
        help: "An OpenID Connect provider whose ID tokens sign people in",
    },
    Setting {
        name: "oidc-client-id",
        value: "ID",
        default: "",
        help: "The audience that ID tokens must have",
    },
    Setting {
        name: "oidc-ca-file",
        value: "FILE",
        default: "",
        help: "The authorities of the provider's certificate [default: the system's]",
    },
    Setting {
        name: "oidc-username-claim",
        value: "CLAIM",
        default: "sub",
        help: "The claim with the user's name",
    },
    Setting {
        name: "oidc-username-prefix",
        value: "TEXT",
        default: "",
        help: "A prefix for user names, or - for no prefix [default: the issuer and #; no prefix for the claim email]",
    },
    Setting {
        name: "oidc-groups-claim",
        value: "CLAIM",
        default: "",
        help: "The claim with the user's groups",
    },
    Setting {
        name: "oidc-groups-prefix",
        value: "TEXT",
        default: "",
        help: "A prefix for group names",
    },
    Setting {
        name: "audit-log-path",
        value: "FILE",
        default: "",
        help: "The file that records each request as a line of JSON",
    },
    Setting {
        name: "audit-policy-file",
        value: "FILE",
        default: "",
        help: "A Policy of audit.k8s.io/v1 that says which requests are recorded, and with which bodies [default: all, without bodies]",
    },
    Setting {
        name: "new-formats",
        value: "auto|off",
        default: "auto",
        help: "auto uses new forms of stored data when all servers are upgraded; off on one server lets you go back to the old version",
    },
    Setting {
        name: "repair",
        value: "auto|off",
        default: "auto",
        help: "What a server does when it finds its data damaged at the start: auto joins again as a new member, off refuses to start",
    },
    Setting {
        name: "node-name",
        value: "NAME",
        default: "",
        help: "The node's name [default: the host's name]",
    },
    Setting {
        name: NODE_IP,
        value: "IP",
        default: "",
        help: "The IPv4 address of this machine at which other nodes reach it [default: the one on the way to the server that it joins]",
    },
    Setting {
        name: "cluster-domain",
        value: "DOMAIN",
        default: "cluster.local",
        help: "The domain of services' names",
    },
    Setting {
        name: "service-cidr",
        value: "CIDR",
        default: "10.96.0.0/16",
        help: "Addresses of services",
    },
    Setting {
        name: "pod-cidr",
        value: "CIDR",
        default: "10.244.0.0/16",
        help: "Addresses of pods; each node gets a /24 of it",
    },
    Setting {
        name: "log-format",
        value: "FORMAT",
        default: "auto",
        help: "auto, human or json",
    },
    Setting {
        name: "log-filter",
        value: "FILTER",
        default: "",
        help: "The log filter, such as `info,pontoon_agent=debug` [default: RUST_LOG, else info; warn for dev in a terminal]",
    },
    Setting {
        name: "otlp-endpoint",
        value: "URL",
        default: "",
        help: "The OTLP/gRPC endpoint for traces. Without it, tracing is off",
    },
];

/// The environment variable of a setting.
pub(super) fn variable(name: &str) -> String {
    format!("PONTOON_{}", name.replace('-', "_").to_uppercase())
}

/// The flags of `dev`: every setting but a server's own, and `--config`.
pub fn dev_arguments() -> Vec<Arg> {
    let all = server_arguments().into_iter();
    all.filter(|argument| !SERVER_SETTINGS.contains(&argument.get_id().as_str()))
        .collect()
}

/// The flags of `server`.
pub fn server_arguments() -> Vec<Arg> {
    let all = arguments().into_iter();
    all.filter(|argument| argument.get_id() != NODE_IP)
        .collect()
}

/// The flags of every setting, and `--config`.
pub fn arguments() -> Vec<Arg> {
    let setting = |setting: &Setting| {
        let default = if setting.default.is_empty() {
            String::new()
        } else {
            format!(" [default: {}]", setting.default)
        };
        Arg::new(setting.name)
            .long(setting.name)
            .value_name(setting.value)
            .action(ArgAction::Set)
            .help(format!(
                "{}{default} [env: {}]",
                setting.help,
                variable(setting.name)
            ))
    };
    let file = Arg::new("config")
        .long("config")
        .value_name("FILE")
        .help("A YAML file of settings. Its keys are the names of the flags [env: PONTOON_CONFIG]");
    SETTINGS.iter().map(setting).chain([file]).collect()
}

/// Settings that an agent has too; the cluster says the rest.
const AGENT_SETTINGS: [&str; 6] = [
    "data-dir",
    "node-name",
    NODE_IP,
    "log-format",
    "log-filter",
    "otlp-endpoint",
];

/// The flags of an agent's settings.
pub fn agent_arguments() -> Vec<Arg> {
    let ours = |argument: &Arg| {
        let name = argument.get_id().as_str();
        AGENT_SETTINGS.contains(&name) || name == "config"
    };
    arguments().into_iter().filter(ours).collect()
}
