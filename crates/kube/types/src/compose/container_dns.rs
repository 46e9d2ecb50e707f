//! The labels and annotations that give pods Docker's networks and DNS names.

use std::net::IpAddr;

/// On a Service: its names for the members of its networks. On a pod: its own names, and the request
/// for Docker's way to resolve. See [`names`].
pub const NAMES: &str = "pontoon/dns-names";
/// On a Service: other namespaces see its names only while it is in this namespace. So a restored
/// copy takes no traffic from the original.
pub const HOME_NAMESPACE: &str = "pontoon/dns-namespace";
/// On a pod. See [`links`].
pub const LINKS: &str = "pontoon/dns-links";
/// On a pod. See [`servers`].
pub const SERVERS: &str = "pontoon/dns-servers";
/// On a pod. See [`node_aliases`].
pub const NODE_ALIASES: &str = "pontoon/node-aliases";

/// On a pod: the Service that leads to it.
pub const SERVICE_LABEL: &str = "compose.pontoon/service";
/// With a network's name, a label of its pods and Services. The value is [`ALL_PROJECTS`],
/// [`THIS_NAMESPACE`] or a project.
pub const NETWORK_PREFIX: &str = "network.compose.pontoon/";
/// With a shared network's name, a label with the digest of that name as it was written. It tells
/// `a-b_c` from `a_b-c`. A member without it is in both.
pub const SPELLING_PREFIX: &str = "spelling.compose.pontoon/";
/// The network spans namespaces. Admission decides who may say so.
pub const ALL_PROJECTS: &str = "all.projects";
/// The network spans the projects of one namespace.
pub const THIS_NAMESPACE: &str = "this.namespace";

/// The entries of one annotation. Every node keeps the names of every Service.
pub const ENTRIES_COUNT: usize = 256;
/// `MAXNS` of resolv.conf(5).
pub const SERVERS_COUNT: usize = 3;
/// The ports of a pod that pass its node's queries on to its [`servers`]. They are above the
/// ephemeral range.
pub const RELAY_PORTS: [u16; SERVERS_COUNT] = [65_351, 65_352, 65_353];

/// Whether it is a DNS name in lower case. Unlike a host name, it may have underscores.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let is_allowed = |it: u8| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    let is_label = |it: &str| (1..=63).contains(&it.len()) && it.bytes().all(is_allowed);
    text.len() <= 253 && text.split('.').all(is_label)
}

/// Whether a pod may have this DNS server.
#[must_use]
pub fn is_server(address: IpAddr) -> bool {
    let address = address.to_canonical();
    let is_of_link = match address {
        IpAddr::V4(it) => it.is_link_local() || it.is_broadcast(),
        IpAddr::V6(it) => it.is_unicast_link_local(),
    };
    !(is_of_link || address.is_unspecified() || address.is_multicast())
}

/// Reads `NAME[@NETWORK],...`. A name without a network counts in all networks of its object.
///
/// # Errors
/// What the text must be.
pub fn names(text: &str) -> Result<Vec<(String, Option<String>)>, String> {
    let read = |it: &str| match it.split_once('@') {
        Some((own, network)) => Some((name(own)?, Some(name(network)?))),
        None => Some((name(it)?, None)),
    };
    list(text, ENTRIES_COUNT, "NAME[@NETWORK] in lower case", read)
}

/// Reads `ALIAS=NAME,...`: aliases that only this pod sees.
///
/// # Errors
/// What the text must be.
pub fn links(text: &str) -> Result<Vec<(String, String)>, String> {
    list(text, ENTRIES_COUNT, "ALIAS=NAME in lower case", |it| {
        let (alias, target) = it.split_once('=')?;
        name(alias).zip(name(target))
    })
}

/// Reads the servers that resolve names outside the cluster.
///
/// # Errors
/// What the text must be.
pub fn servers(text: &str) -> Result<Vec<IpAddr>, String> {
    let form = "a unicast IP address that is not link-local";
    list(text, SERVERS_COUNT, form, |it| {
        let address = it.parse::<IpAddr>().ok()?.to_canonical();
        is_server(address).then_some(address)
    })
}

/// Reads the names that the pod's /etc/hosts gives to its node.
///
/// # Errors
/// What the text must be.
pub fn node_aliases(text: &str) -> Result<Vec<String>, String> {
    list(text, ENTRIES_COUNT, "a DNS name in lower case", name)
}

/// Checks an annotation of this module. Others pass.
///
/// # Errors
/// What the text must be.
pub fn check(annotation: &str, text: &str) -> Result<(), String> {
    match annotation {
        NAMES => names(text).map(drop),
        LINKS => links(text).map(drop),
        SERVERS => servers(text).map(drop),
        NODE_ALIASES => node_aliases(text).map(drop),
        HOME_NAMESPACE if !is_name(text) => Err("must be the name of a namespace".to_owned()),
        _ => Ok(()),
    }
}

fn name(text: &str) -> Option<String> {
    is_name(text).then(|| text.to_owned())
}

fn list<T>(
    text: &str,
    most: usize,
    form: &str,
    read: impl Fn(&str) -> Option<T>,
) -> Result<Vec<T>, String> {
    let entries = text.split_terminator(',').take(most + 1);
    let all: Option<Vec<T>> = entries.map(|it| read(it.trim())).collect();
    all.filter(|it| it.len() <= most)
        .ok_or_else(|| format!("must be at most {most} entries with commas, each {form}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_formed_lists_pass() {
        for (annotation, good, bad) in [
            (NAMES, "my_db,a.b@back", "a..b"),
            (LINKS, "db=postgres", "db"),
            (SERVERS, "192.0.2.1,::1", "::ffff:0.0.0.0"),
            (NODE_ALIASES, "host.docker.internal", "a\n192.0.2.1 b"),
        ] {
            assert_eq!(check(annotation, good), Ok(()));
            assert!(check(annotation, bad).is_err(), "{bad}");
        }
    }
}
