//! One HTTP router of Traefik.

use super::labels::{Options, Section, list, local, word};
use super::middlewares::Steps;
use crate::node::{Node, Result};
use crate::render::Draft;
use std::num::NonZeroU16;

/// The usual names of the entry points at the ports 80 and 443. Others may be private.
const PLAIN: [&str; 2] = ["web", "http"];
const SECURE: [&str; 4] = ["websecure", "web-secure", "web-secured", "https"];

pub(super) struct Router<'a> {
    pub service: &'a str,
    pub rule: &'a Node,
    pub priority: i64,
    pub has_tls: bool,
    /// It names entry points, and all are for plain HTTP.
    pub is_plain_only: bool,
    pub wants_certificate: bool,
    /// The port and the middlewares, or why it cannot be served.
    pub backend: Result<(u16, Steps<'a>)>,
}

impl<'a> Router<'a> {
    pub(super) fn read(
        draft: &Draft<'a>,
        rule: &'a Node,
        options: &Options<'a>,
        services: &Section<'a>,
        middlewares: &Section<'a>,
    ) -> Self {
        let names_tls =
            options.keys().any(|it| it.starts_with("tls")) && word(options, "tls") != "false";
        let is_secure = list(word(options, "entrypoints")).any(|it| SECURE.contains(&it));
        let priority = word(options, "priority")
            .parse::<i64>()
            .ok()
            .filter(|it| *it != 0);
        Self {
            service: draft.key,
            rule,
            priority: priority.unwrap_or(word(options, "rule").len() as i64),
            has_tls: names_tls || is_secure,
            is_plain_only: options.contains_key("entrypoints")
                && list(word(options, "entrypoints")).all(|it| PLAIN.contains(&it)),
            wants_certificate: options.contains_key("tls.certresolver")
                || (is_secure && !names_tls),
            backend: steps(options, middlewares).and_then(|mut steps| {
                let port = port(draft, rule, service(rule, options, services)?, &mut steps)?;
                Ok((port, steps))
            }),
        }
    }
}

fn steps<'a>(options: &Options<'a>, middlewares: &Section<'a>) -> Result<Steps<'a>> {
    let mut steps = Steps::default();
    for (option, node) in options {
        match option.as_str() {
            "middlewares" => steps.add(node, middlewares)?,
            "entrypoints"
                if list(node.text()?).any(|it| PLAIN.contains(&it) || SECURE.contains(&it)) => {}
            "entrypoints" => {
                return node.refuse("the gateway has only the entry points web and websecure");
            }
            "rule" | "service" | "priority" | "tls" | "tls.certresolver" => {}
            _ if option.starts_with("tls.domains") || option.starts_with("observability.") => {}
            _ => return node.refuse(format!("{option} of a router cannot be enforced")),
        }
    }
    Ok(steps)
}

fn service<'s, 'a>(
    rule: &Node,
    options: &Options<'a>,
    services: &'s Section<'a>,
) -> Result<Option<&'s Options<'a>>> {
    match options.get("service") {
        None if services.len() > 1 => {
            rule.refuse("the router must name one of the Traefik services")
        }
        None => Ok(services.values().next()),
        Some(name) => match services.get(&local(name.text()?)) {
            None => name.refuse("the labels of this service do not define that Traefik service"),
            found => Ok(found),
        },
    }
}

/// Without a label it is the lowest exposed port, as in Traefik.
fn port(
    draft: &Draft<'_>,
    rule: &Node,
    service: Option<&Options<'_>>,
    steps: &mut Steps<'_>,
) -> Result<u16> {
    let mut named = None;
    for (option, node) in service.into_iter().flatten() {
        match (option.trim_start_matches("loadbalancer."), node.text()?) {
            ("server.port", _) => named = Some(node.number::<NonZeroU16>()?.get()),
            ("server.scheme", "https") => _ = steps.annotations.insert("backend-protocol", "HTTPS"),
            ("server.scheme", "h2c") => _ = steps.annotations.insert("backend-protocol", "GRPC"),
            ("sticky" | "sticky.cookie", "true") => {
                _ = steps.annotations.insert("affinity", "cookie")
            }
            ("server.scheme", "http") | ("passhostheader", "true") => {}
            (other, _) if other.starts_with("healthcheck.") => {}
            _ => return node.refuse(format!("{option} has no counterpart")),
        }
    }
    let published = draft
        .service
        .items("ports")
        .iter()
        .filter(|it| it.word("protocol") == Ok("tcp"));
    let of_file = published
        .filter_map(|it| it.get("target"))
        .chain(draft.service.items("expose"))
        .filter_map(|it| it.scalar()?.trim_end_matches("/tcp").parse::<u16>().ok());
    let of_image = draft.image.into_iter().flat_map(|it| &it.exposed_ports);
    let exposed = of_file.chain(of_image.filter(|it| it.1 == "TCP").map(|it| it.0));
    named.or_else(|| exposed.min()).ok_or_else(|| {
        rule.at.says("the port is unknown without the label traefik.http.services.NAME.loadbalancer.server.port")
    })
}
