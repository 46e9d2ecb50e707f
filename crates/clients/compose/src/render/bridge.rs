//! Warns where a project names the address of Docker's default bridge, to reach its machine.

use super::Renderer;
use crate::Entry;
use crate::limits::SEARCHED_ENTRIES;
use crate::node::{Content, Node};
use std::collections::VecDeque;
use std::{net::Ipv4Addr, path::Path};

const ADDRESS: &str = "172.17.0.1";
const FAULT: &str = "is the address of Docker's bridge, which a node without Docker lacks";
const USE_NAME: &str =
    "use host.docker.internal, with extra_hosts: [host.docker.internal:host-gateway]";
const RANGE: &str = "this names addresses of Docker's networks, which pods do not have; add the cluster's pod network";

fn has_address(text: &str) -> bool {
    text.split(|it: char| !it.is_ascii_digit() && it != '.')
        .any(|it| it.trim_matches('.') == ADDRESS)
}

/// Whether the text has a network within 172.16.0.0/12, as a list of trusted proxies does.
fn has_range(text: &str) -> bool {
    let words = text.split(|it: char| !it.is_ascii_digit() && !matches!(it, '.' | '/'));
    let mut addresses = words.filter_map(|it| it.split_once('/')?.0.parse::<Ipv4Addr>().ok());
    !text.contains("10.0.0.0/8") && addresses.any(|it| matches!(it.octets(), [172, 16..=31, ..]))
}

/// Other files of a mount may be large data.
fn is_configuration(path: &Path) -> bool {
    let ending = path.extension().or(path.file_name());
    matches!(
        ending.and_then(|it| it.to_str()),
        Some("yml" | "yaml" | "conf" | "cfg" | "ini" | "toml" | "env" | ".env" | "Caddyfile")
    )
}

impl Renderer<'_> {
    pub(super) fn find_bridge_in_service(&mut self, service: &Node) {
        for (key, value) in service.map().into_iter().flatten() {
            let advice = match key.as_str() {
                // Docker runs the build.
                "build" => continue,
                other if other.starts_with("x-") => continue,
                "extra_hosts" => "write host-gateway in its place",
                "ports" => "publish at 127.0.0.1, and let other services use this one's name",
                "dns" => "give an address of the node",
                _ => USE_NAME,
            };
            self.find_bridge_in_value(value, advice);
        }
    }

    fn find_bridge_in_value(&mut self, value: &Node, advice: &str) {
        match &value.content {
            Content::Text(text) if has_address(text) => {
                self.warn(value, format!("{ADDRESS} {FAULT}; {advice}"));
            }
            Content::Text(text) if has_range(text) => self.warn(value, RANGE),
            Content::List(items) => {
                for item in items {
                    self.find_bridge_in_value(item, advice);
                }
            }
            Content::Map(map) => {
                for item in map.values() {
                    self.find_bridge_in_value(item, advice);
                }
            }
            Content::Text(_) | Content::Null => {}
        }
    }

    /// `name` is the file's path below the mount `from`, and empty for a single file.
    pub(super) fn find_bridge_in_file(&mut self, from: &Node, name: &str, bytes: &[u8]) {
        let mut lines = std::str::from_utf8(bytes).unwrap_or_default().lines();
        let found = lines.position(|it| !it.trim_start().starts_with('#') && has_address(it));
        if let Some(line) = found.map(|it| it + 1) {
            let name = if name.is_empty() { "this file" } else { name };
            self.warn(
                from,
                format!("{ADDRESS} in line {line} of {name} {FAULT}; {USE_NAME}"),
            );
        }
    }

    /// It skips what this user cannot read, because the node mounts that all the same.
    pub(super) fn find_bridge_in_mount(&mut self, from: &Node, root: &Path) {
        let (mut paths, mut left) = (VecDeque::from([root.to_owned()]), SEARCHED_ENTRIES);
        while let Some(path) = paths.pop_front() {
            match self.machine.entry(&path) {
                Ok(Entry::Directory) if left > 0 => {
                    let mut names = self.machine.names(&path).unwrap_or_default();
                    names.sort();
                    names.truncate(left);
                    left -= names.len();
                    paths.extend(names.iter().map(|it| path.join(it)));
                }
                Ok(Entry::File | Entry::Program) if path == root || is_configuration(&path) => {
                    let bytes = self.machine.bytes(&path).unwrap_or_default();
                    let name = path.strip_prefix(root).unwrap_or(&path);
                    self.find_bridge_in_file(from, &name.to_string_lossy(), &bytes);
                }
                _ => {}
            }
        }
    }
}
