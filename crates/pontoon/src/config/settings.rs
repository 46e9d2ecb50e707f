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
    "new-formats",
    "repair",
];

/// The setting whose value is nobody's business.
pub(super) const SECRET: &str = "token";

/// Every setting of `dev` and `server`.
pub(super) const SETTINGS: &[Setting] = &[
    Setting {
        name: "data-dir",
        value: "DIR",
        default: "",
        help: "Where everything is kept [dev's default: pontoon/dev under the user's data directory]",
    },
    Setting {
        name: "listen",
        value: "ADDR:PORT",
        default: "127.0.0.1:6443",
        help: "Where the API is served; port 0 picks a free one",
    },
    Setting {
        name: "peer-listen",
        value: "ADDR:PORT",
        default: "",
        help: "Where other servers are answered [default: the API's address, the next port]",
    },
    Setting {
        name: "advertise",
        value: "HOST[:PORT]",
        default: "",
        help: "Where clients reach the API [default: where it listens]",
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
        help: "More names and addresses that clients may know the API by, such as a load balancer's",
    },
    Setting {
        name: "peer-advertise",
        value: "HOST[:PORT]",
        default: "",
        help: "Where other servers reach this one [default: --advertise's host, --peer-listen's port]",
    },
    Setting {
        name: "join",
        value: "URL",
        default: "",
        help: "A server of the cluster to join, such as https://10.0.0.1:6443; a data directory that has a cluster stays with it",
    },
    Setting {
        name: "token",
        value: "TOKEN",
        default: "",
        help: "What to join with; `pontoon cluster token create --role server` makes one",
    },
    Setting {
        name: "snapshot-entries",
        value: "N",
        default: "100000",
        help: "Log entries between two snapshots; as many are kept behind one, for servers that lag. The same on all servers",
    },
    Setting {
        name: "history-seconds",
        value: "N",
        default: "300",
        help: "How long old revisions are kept, for watches that resume and for --at. The same on all servers",
    },
    Setting {
        name: "encryption-key-file",
        value: "FILE",
        default: "",
        help: "Wraps the keys of what is stored: 32 bytes in base64 or hexadecimal, mode 0600 [default: the keys are in a file of that mode]",
    },
    Setting {
        name: "encryption-key-command",
        value: "COMMAND",
        default: "",
        help: "Prints what --encryption-key-file would hold: for a key management service, a TPM or a vault",
    },
    Setting {
        name: "encryption-old-key-file",
        value: "FILE",
        default: "",
        help: "What --encryption-key-file held before, to change it",
    },
    Setting {
        name: "encryption-old-key-command",
        value: "COMMAND",
        default: "",
        help: "Prints what --encryption-key-command printed before, to change it",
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
        help: "Put before user names; - for none [default: the issuer and #, none for the claim email]",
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
        help: "Put before the names of groups",
    },
    Setting {
        name: "audit-log-path",
        value: "FILE",
        default: "",
        help: "Where each request is recorded as a line of JSON",
    },
    Setting {
        name: "new-formats",
        value: "auto|off",
        default: "auto",
        help: "auto uses new forms of stored data when all servers are upgraded; off on one server keeps the way back to the old version open",
    },
    Setting {
        name: "repair",
        value: "auto|off",
        default: "auto",
        help: "What a server does whose log or state is found damaged at its start: auto has the others give it a new place, off refuses to start",
    },
    Setting {
        name: "node-name",
        value: "NAME",
        default: "",
        help: "The node's name [default: the host's name]",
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
        help: "What is logged, such as `info,pontoon_agent=debug` [default: RUST_LOG, else info; warn for dev in a terminal]",
    },
    Setting {
        name: "otlp-endpoint",
        value: "URL",
        default: "",
        help: "Where traces go by OTLP over gRPC; none are made without it",
    },
];

/// The environment variable of a setting.
pub(super) fn variable(name: &str) -> String {
    format!("PONTOON_{}", name.replace('-', "_").to_uppercase())
}

/// The flags of `dev`: every setting but a server's own, and `--config`.
pub fn dev_arguments() -> Vec<Arg> {
    let all = arguments().into_iter();
    all.filter(|argument| !SERVER_SETTINGS.contains(&argument.get_id().as_str()))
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
        .help("A YAML file of settings, by their flags' names [env: PONTOON_CONFIG]");
    SETTINGS.iter().map(setting).chain([file]).collect()
}

/// Settings that an agent has too; the cluster says the rest.
const AGENT_SETTINGS: [&str; 5] = [
    "data-dir",
    "node-name",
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
