//! Rewrites the short forms of a file as long ones, and its paths as absolute ones.

use crate::budget::{Budget, MAP_BYTES, NODE_BYTES};
use crate::limits::SERVICE_PORTS;
use crate::machine::join;
use crate::node::{Content, Map, Node, Result, Tag};
use std::{ops::RangeInclusive, path::Path};

/// What the paths of a file count from.
pub(crate) struct Origin<'a> {
    pub directory: &'a Path,
    pub home: Option<String>,
    pub budget: &'a Budget,
}

impl Origin<'_> {
    pub fn document(&self, root: &mut Node) -> Result<()> {
        for section in ["services", "volumes", "networks", "secrets", "configs"] {
            let Some(all) = root
                .get_mut(section)
                .filter(|it| it.tag != Some(Tag::Reset))
            else {
                continue;
            };
            all.map()?;
            for (_, node) in all.entries_mut() {
                node.map()?;
                self.resolve(node, "file")?;
                if section == "services" {
                    node.entries_mut()
                        .try_for_each(|(key, value)| self.attribute(key, value))?;
                } else if section == "volumes"
                    && let Some(options) = node.get_mut("driver_opts")
                {
                    self.bound_device(options)?;
                }
            }
        }
        Ok(())
    }

    pub fn attribute(&self, key: &str, node: &mut Node) -> Result<()> {
        if node.is_null() || node.tag == Some(Tag::Reset) {
            return Ok(());
        }
        match key {
            "labels" | "annotations" => {
                pairs(node)?;
                for (_, it) in node.entries_mut().filter(|it| it.1.is_null()) {
                    it.content = Content::Text(String::new());
                }
                Ok(())
            }
            "environment" | "sysctls" | "networks" => pairs(node),
            "depends_on" => dependencies(node, self.budget),
            "command" | "entrypoint" => words(node, self.budget),
            "build" => {
                widen(node, "context");
                let context = node.word("context")?;
                if !context.contains("://") && !context.starts_with("git@") {
                    self.resolve(node, "context")?;
                }
                let mut lists = node
                    .entries_mut()
                    .filter(|(key, _)| matches!(key.as_str(), "args" | "labels"));
                lists.try_for_each(|(_, it)| pairs(it))
            }
            "extends" => {
                widen(node, "service");
                self.resolve(node, "file")
            }
            "ports" => ports(node, self.budget),
            "deploy" => node
                .get_mut("labels")
                .map_or(Ok(()), |it| self.attribute("labels", it)),
            "extra_hosts" => hosts(node, self.budget),
            "dns" | "dns_opt" | "dns_search" | "tmpfs" => each(node, self.budget, |_| Ok(())),
            "env_file" => each(node, self.budget, |it| {
                widen(it, "path");
                self.resolve(it, "path")
            }),
            "volumes" => each(node, self.budget, |it| self.mount(it)),
            "secrets" => each(node, self.budget, |it| grant(it, "/run/secrets")),
            "configs" => each(node, self.budget, |it| grant(it, "/")),
            _ => Ok(()),
        }
    }

    fn resolve(&self, parent: &mut Node, key: &str) -> Result<()> {
        let Some(node) = parent.get_mut(key).filter(|it| !it.is_null()) else {
            return Ok(());
        };
        let path = match (node.text()?.strip_prefix('~'), &self.home) {
            (Some(rest), Some(home)) => join(Path::new(home), rest.trim_start_matches('/')),
            (Some(_), None) => return node.refuse("~ needs the variable HOME"),
            (None, _) => join(self.directory, node.text()?),
        };
        self.budget.pay(&node.at, path.as_os_str().len())?;
        node.content = Content::Text(path.display().to_string());
        Ok(())
    }

    /// Other devices, such as `:/export` of NFS, are no paths.
    fn bound_device(&self, options: &mut Node) -> Result<()> {
        let device = options.word("device")?;
        if options.word("o")? != "bind" || device.is_empty() || device.starts_with('/') {
            return Ok(());
        }
        // A pasted file has no directory, and its `./etc` must not become the node's `/etc`.
        if self.directory.parent().is_none() {
            return options.refuse("without a project directory, device must be an absolute path");
        }
        self.resolve(options, "device")
    }

    fn mount(&self, node: &mut Node) -> Result<()> {
        if let Some(text) = node.scalar() {
            let parts: Vec<&str> = text.splitn(4, ':').collect();
            let (source, target, options) = match (&parts[..], parts.contains(&"")) {
                (&[target], false) => ("", target, ""),
                (&[source, target], false) => (source, target, ""),
                (&[source, target, options], false) => (source, target, options),
                _ => {
                    return node.refuse(format!(
                        "the volume {text:?} is not [SOURCE:]TARGET[:OPTIONS]"
                    ));
                }
            };
            let kind = if source.starts_with(['.', '/', '~']) {
                "bind"
            } else {
                "volume"
            };
            let mut long =
                node.at
                    .fields(&[("type", kind), ("source", source), ("target", target)]);
            for option in options.split(',') {
                match option {
                    "ro" => long.set("read_only", node.at.text("true")),
                    "nocopy" => long.set("volume", node.at.fields(&[("nocopy", "true")])),
                    "shared" | "rshared" | "slave" | "rslave" => {
                        long.set("bind", node.at.fields(&[("propagation", option)]))
                    }
                    "" | "rw" | "z" | "Z" | "private" | "rprivate" | "cached" | "delegated"
                    | "consistent" => {}
                    // Docker Compose ignores it too, and official files have such options.
                    _ => long.set("x-unknown", node.at.text(option)),
                }
            }
            node.content = long.content;
        }
        let target = join(Path::new("/"), node.need("target")?.text()?);
        node.set("target", node.at.text(target.display().to_string()));
        if node.word("type")? == "bind" {
            let source = node.need("source")?.text()?;
            if source.is_empty() {
                return node.refuse("source is empty");
            }
            if source.starts_with(".\\") || source.starts_with("..\\") || source.starts_with("~\\")
            {
                let portable = node.at.text(source.replace('\\', "/"));
                node.set("source", portable);
            }
            // A relative path means this machine, and an absolute one the node.
            if !node.word("source")?.starts_with('/') {
                node.set("x-relative", node.at.text("true"));
            }
            self.resolve(node, "source")?;
        }
        Ok(())
    }
}

/// Makes a single value the one field of a mapping.
pub(crate) fn widen(node: &mut Node, key: &str) {
    if let Some(text) = node.scalar() {
        node.content = node.at.fields(&[(key, text)]).content;
    }
}

/// Splits a command as a shell does, but knows no comments.
pub(crate) fn words(node: &mut Node, budget: &Budget) -> Result<()> {
    if let Some(text) = node.scalar() {
        budget.pay(&node.at, text.split_whitespace().count() * NODE_BYTES)?;
        // No argument can contain NUL, so it can hide a `#` from the splitter.
        let words = shell_words::split(&text.replace('#', "\0"))
            .or_else(|_| node.refuse("a quote in the command is not closed"))?;
        node.content = Content::List(
            words
                .iter()
                .map(|it| node.at.text(it.replace('\0', "#")))
                .collect(),
        );
    }
    Ok(())
}

fn each(node: &mut Node, budget: &Budget, change: impl Fn(&mut Node) -> Result<()>) -> Result<()> {
    budget.pay(&node.at, node.as_list().len() * MAP_BYTES)?;
    let mut items = node.as_list().to_vec();
    items.iter_mut().try_for_each(change)?;
    node.content = Content::List(items);
    Ok(())
}

fn pairs(node: &mut Node) -> Result<()> {
    let Content::List(items) = &node.content else {
        return node.map().map(drop);
    };
    let mut map = Map::new();
    for item in items {
        let (key, content) = match item.text()?.split_once('=') {
            Some((key, value)) => (key, Content::Text(value.to_owned())),
            None => (item.text()?, Content::Null),
        };
        map.insert(
            key.to_owned(),
            Node {
                content,
                ..item.clone()
            },
        );
    }
    node.content = Content::Map(map);
    Ok(())
}

fn dependencies(node: &mut Node, budget: &Budget) -> Result<()> {
    pairs(node)?;
    for (_, it) in node.entries_mut().filter(|(_, it)| it.is_null()) {
        budget.pay(&it.at, MAP_BYTES)?;
        it.content = it
            .at
            .fields(&[("condition", "service_started"), ("required", "true")])
            .content;
    }
    Ok(())
}

fn hosts(node: &mut Node, budget: &Budget) -> Result<()> {
    if let Content::Map(map) = &node.content {
        let mut items = Vec::new();
        for (host, addresses) in map {
            for address in addresses.as_list() {
                budget.pay(&address.at, host.len())?;
                items.push(address.at.text(format!("{host}={}", address.text()?)));
            }
        }
        node.content = Content::List(items);
    }
    Ok(())
}

fn grant(node: &mut Node, directory: &str) -> Result<()> {
    widen(node, "source");
    let name = node.get("target").unwrap_or(node.need("source")?).text()?;
    let target = join(Path::new(directory), name);
    node.set("target", node.at.text(target.display().to_string()));
    Ok(())
}

pub(crate) fn port_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
}

fn ports(node: &mut Node, budget: &Budget) -> Result<()> {
    let mut all = Vec::new();
    for item in node.as_list() {
        let fits = |count: usize| {
            if count <= SERVICE_PORTS {
                return Ok(());
            }
            item.refuse(format!(
                "a service publishes at most {SERVICE_PORTS} ports; use network_mode: host"
            ))
        };
        let Some(text) = item.scalar() else {
            fits(all.len() + 1)?;
            all.push(item.clone());
            continue;
        };
        let long = short_port(item, text).ok_or_else(|| {
            item.at.says(format!(
                "the port {text:?} is not [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]"
            ))
        })?;
        fits(all.len() + long.len())?;
        budget.pay(&item.at, long.len() * (MAP_BYTES + NODE_BYTES + text.len()))?;
        all.extend(long);
    }
    for port in all.iter_mut().filter(|it| it.get("protocol").is_none()) {
        port.set("protocol", port.at.text("tcp"));
    }
    node.content = Content::List(all);
    Ok(())
}

fn short_port(item: &Node, text: &str) -> Option<impl ExactSizeIterator<Item = Node>> {
    let (text, protocol) = text.split_once('/').unwrap_or((text, ""));
    let mut parts = text.rsplitn(3, ':');
    let targets = port_range(parts.next()?)?;
    let published = parts.next().unwrap_or_default();
    let address = parts.next().unwrap_or_default().trim_matches(['[', ']']);
    let mut outer = None;
    if targets.len() > 1 && !published.is_empty() {
        outer = Some(port_range(published).filter(|it| it.len() == targets.len())?);
    }
    let long = move |target: u16| {
        let own = outer
            .as_mut()
            .and_then(Iterator::next)
            .map(|it| it.to_string());
        item.at.fields(&[
            ("host_ip", address),
            ("published", own.as_deref().unwrap_or(published)),
            ("target", &target.to_string()),
            ("protocol", &protocol.to_lowercase()),
        ])
    };
    Some(targets.map(long))
}
