//! Traefik's middlewares as annotations of an Ingress. One that is not understood is an error.

use super::labels::{Section, list, local};
use crate::limits::ROUTER_MIDDLEWARES;
use crate::node::{Node, Result};
use std::collections::BTreeMap;

/// What the middlewares of a router ask for.
#[derive(Default)]
pub(super) struct Steps<'a> {
    /// Those of ingress-nginx, without their prefix.
    pub annotations: BTreeMap<&'static str, &'a str>,
    /// Lines of htpasswd, with commas.
    pub users: Option<&'a str>,
    pub stripped_prefix: Option<&'a str>,
    pub needs_tls: bool,
    count: usize,
}

impl<'a> Steps<'a> {
    /// Adds the middlewares that a label names.
    pub(super) fn add(&mut self, names: &Node, defined: &Section<'a>) -> Result<()> {
        for name in list(names.text()?) {
            self.count += 1;
            if self.count > ROUTER_MIDDLEWARES {
                return names.refuse(format!(
                    "a router has at most {ROUTER_MIDDLEWARES} middlewares"
                ));
            }
            let Some(options) = defined.get(&local(name)).filter(|it| !it.is_empty()) else {
                return names.refuse(format!(
                    "the middleware {name} needs one definition in the labels of this project"
                ));
            };
            for (option, &node) in options {
                let is_incomplete =
                    option.starts_with("basicauth") && !options.contains_key("basicauth.users");
                if option == "chain.middlewares" {
                    self.add(node, defined)?;
                } else if is_incomplete || !self.set(option, node.text()?) {
                    return node.refuse(format!(
                        "{option} of the middleware {name} cannot be enforced"
                    ));
                }
            }
        }
        Ok(())
    }

    pub(super) fn may_guard(&self) -> bool {
        self.users.is_some() || !self.annotations.is_empty()
    }

    /// Returns whether the option holds. A second one of its kind would replace the first.
    fn set(&mut self, option: &str, value: &'a str) -> bool {
        let is_set = list(value).next().is_some();
        match option {
            "basicauth.users" => is_set && self.users.replace(value).is_none(),
            "basicauth.realm" => self.annotations.insert("auth-realm", value).is_none(),
            "ipallowlist.sourcerange" | "ipwhitelist.sourcerange" => {
                is_set
                    && self
                        .annotations
                        .insert("allowlist-source-range", value)
                        .is_none()
            }
            "buffering.maxrequestbodybytes" => {
                self.annotations.insert("proxy-body-size", value).is_none()
            }
            "stripprefix.prefixes" => value == "/" || self.stripped_prefix.replace(value).is_none(),
            "redirectscheme.scheme" | "headers.customrequestheaders.x-forwarded-proto" => {
                self.needs_tls = true;
                value == "https"
            }
            "redirectscheme.port" => value == "443",
            "basicauth.removeheader" | "redirectscheme.permanent" => true,
            _ => matches!(option.split('.').next(), Some("compress" | "retry")),
        }
    }
}
