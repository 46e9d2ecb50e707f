//! The DNS names of services.

use super::{Draft, Renderer, address};
use crate::budget::NODE_BYTES;
use crate::limits::NUMBERED_NAMES;
use crate::node::{Node, Result};
use crate::units::label;
use pontoon_types::internal::container_dns::{
    self, HOME_NAMESPACE, LINKS, NAMES, NETWORK_PREFIX, SPELLING_PREFIX, is_name,
};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The value of an annotation of `container_dns`.
pub(super) fn annotation(
    key: &str,
    from: &Node,
    entries: impl IntoIterator<Item = String>,
) -> Result<Value> {
    let text = Vec::from_iter(entries).join(",");
    container_dns::check(key, &text).map_err(|why| from.at.says(format!("{key} {why}")))?;
    Ok(json!(text))
}

impl<'a> Renderer<'a> {
    /// Gives the pod its names and links. `aliases` has each alias with a network's name.
    pub(super) fn name_pod(
        &mut self,
        draft: &mut Draft<'a>,
        aliases: &[(&Node, String)],
    ) -> Result<()> {
        let service = draft.service;
        let mut names = BTreeSet::from([draft.name.clone()]);
        names.extend(self.dns_name(draft.key, service));
        for node in ["container_name", "hostname"]
            .iter()
            .filter_map(|it| service.get(it))
        {
            names.extend(self.dns_name(node.text()?, node));
        }
        for (alias, network) in aliases {
            names.extend(
                self.dns_name(alias.text()?, alias)
                    .map(|it| format!("{it}@{network}")),
            );
        }
        draft.annotations[NAMES] = annotation(NAMES, service, names)?;
        let mut links = BTreeSet::new();
        for link in service
            .items("links")
            .iter()
            .chain(service.items("external_links"))
        {
            if let Some((target, alias)) = link.text()?.split_once(':') {
                let both = self.dns_name(alias, link).zip(self.dns_name(target, link));
                links.extend(both.map(|(alias, target)| format!("{alias}={target}")));
            }
        }
        if !links.is_empty() {
            draft.annotations[LINKS] = annotation(LINKS, service, links)?;
        }
        Ok(())
    }

    pub(super) fn dns_name(&mut self, written: &str, node: &Node) -> Option<String> {
        let name = written.trim_end_matches('.').to_lowercase();
        if !name.is_empty() && !is_name(&name) {
            self.warn(
                node,
                format!("{written:?} is not a DNS name, and does not resolve"),
            );
        }
        is_name(&name).then_some(name)
    }

    pub(super) fn names(&mut self, drafts: &[Draft<'a>]) -> Result<()> {
        // A Service without pods counts as a fault.
        let tasks = BTreeSet::from_iter(
            drafts
                .iter()
                .filter(|it| self.must_end(it))
                .map(|it| it.key),
        );
        for draft in drafts.iter().filter(|it| !tasks.contains(it.key)) {
            self.own_service(draft)?;
        }
        for draft in drafts {
            for (written, key, node) in aliases(draft)? {
                self.budget.pay(&node.at, NODE_BYTES)?;
                if !written.is_empty() && !tasks.contains(key) {
                    self.alias_service(&label(written), key, node)?;
                }
            }
        }
        Ok(())
    }

    fn own_service(&mut self, draft: &Draft<'_>) -> Result<()> {
        let mut object = address::name_service(self.selector(&draft.name));
        if let Some(own) = draft.annotations[NAMES].as_str() {
            let names = std::iter::once(own.to_owned()).chain(self.numbered_names(draft)?);
            let metadata = &mut object["metadata"];
            metadata["annotations"][NAMES] = annotation(NAMES, draft.service, names)?;
            metadata["annotations"][HOME_NAMESPACE] = json!(self.namespace);
            for (key, scope) in draft.labels.as_object().into_iter().flatten() {
                if key.starts_with(NETWORK_PREFIX) || key.starts_with(SPELLING_PREFIX) {
                    metadata["labels"][key] = scope.clone();
                }
            }
        }
        self.add_for(draft.key, draft.service, "Service", &draft.name, object)
    }

    /// `PROJECT-SERVICE-N`. They are not in the pod, so scaling replaces no pod. The DNS server reads
    /// `_` as `-` in a name that it does not know.
    fn numbered_names(&self, draft: &Draft<'_>) -> Result<Vec<String>> {
        let service = draft.service;
        if !service.word("container_name")?.is_empty() {
            return Ok(Vec::new());
        }
        let replicas = service.get("deploy.replicas").or(service.get("scale"));
        let count: u16 = replicas.map_or(Ok(1), Node::number)?;
        let key = draft.key.to_lowercase().replace('_', "-");
        let names = (1..=count.clamp(1, NUMBERED_NAMES))
            .map(|it| format!("{}-{key}-{it}", self.model.name));
        Ok(names.filter(|it| is_name(it)).collect())
    }

    /// For pods outside the project's networks. The first service with a name keeps it.
    fn alias_service(&mut self, name: &str, key: &str, node: &Node) -> Result<()> {
        if self
            .positions
            .contains_key(&("Service".to_owned(), name.to_owned()))
        {
            return Ok(());
        }
        let spec = json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": self.selector(&label(key))});
        self.add_for(key, node, "Service", name, json!({"spec": spec}))
    }
}

/// The other names that a service gives, each with the service that it leads to.
fn aliases<'a>(draft: &Draft<'a>) -> Result<Vec<(&'a str, &'a str, &'a Node)>> {
    let (service, mut all) = (draft.service, Vec::new());
    let aliases = service
        .entries("networks")
        .flat_map(|it| it.1.items("aliases"));
    for alias in aliases
        .chain(service.get("container_name"))
        .chain(service.get("hostname"))
    {
        all.push((alias.text()?, draft.key, alias));
    }
    for link in service.items("links") {
        all.extend(
            link.text()?
                .split_once(':')
                .map(|(other, alias)| (alias, other, link)),
        );
    }
    Ok(all)
}
