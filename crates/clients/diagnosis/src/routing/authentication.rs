//! The server that an Ingress asks about each request. Without it, the Ingress is closed.

use crate::{
    Health,
    fields::text,
    lookup::{Look, SERVICES},
    service,
    verdict::{Story, verb},
};
use serde_json::Value;

const AUTH_URL: &str = "/metadata/annotations/nginx.ingress.kubernetes.io~1auth-url";

pub(super) fn server(look: &Look<'_>, mut story: Story, ingress: &Value) -> Story {
    let Some((_, rest)) = text(ingress, AUTH_URL).split_once("://") else {
        return story;
    };
    let host = rest.split([':', '/', '?']).next().unwrap_or(rest);
    let labels: Vec<&str> = host.split('.').collect();
    let found = match labels[..] {
        [name, namespace] | [name, namespace, "svc", ..] => look.get(SERVICES, namespace, name),
        _ => None,
    };
    match found {
        Some(Some(server)) => {
            let found = service::finding(look, server);
            if found.health != Health::Ill {
                return story;
            }
            if !story.is_ill() {
                story = story.caused_by(server);
            }
            super::failing(story)
                .because(format!(
                    "Its authentication server {host} {}",
                    found.summary
                ))
                .next(verb("why", server))
        }
        // Two labels can also be a name outside the cluster.
        Some(None) if labels.len() > 2 => super::failing(story).because(format!(
            "Its authentication server {host} is a Service that does not exist."
        )),
        _ => {
            look.not_checked(
                format!("the authentication server {host}"),
                "no request is sent to it",
            );
            story
        }
    }
}
