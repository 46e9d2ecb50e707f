//! What Traefik reads from a Service: the protocol of its pods, and a sticky cookie.

use crate::compile::Compiler;
use crate::object::{Kind, Name};
use crate::services::Service;
use crate::{Backend, Protocol, Sticky};

const PREFIX: &str = "traefik.ingress.kubernetes.io/service.";

/// Sets the protocol of a backend, and gives its cookie. `is_traefik` is for an Ingress of that class.
pub(super) fn adapt(
    compiler: &mut Compiler<'_>,
    by: &Name,
    backend: &mut Backend,
    is_traefik: bool,
) -> Option<Sticky> {
    let target = backend.target.as_ref()?;
    let service =
        (compiler.reader).one::<Service>(Kind::Service, &target.namespace, &target.service)?;
    if is_traefik && service.looks_encrypted(&target.port) {
        backend.protocol = Protocol::Https;
    }
    let (mut is_sticky, mut sticky) = (false, Sticky::default());
    for (key, value) in &service.metadata.annotations {
        let Some(name) = key.strip_prefix(PREFIX) else {
            continue;
        };
        let is_token =
            || (value.bytes()).all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it));
        match (&*name.to_ascii_lowercase(), value.as_str()) {
            ("serversscheme", "http") => backend.protocol = Protocol::Http1,
            ("serversscheme", "https") => backend.protocol = Protocol::Https,
            ("serversscheme", "h2c") => backend.protocol = Protocol::Http2,
            ("sticky.cookie", "true" | "false") => is_sticky |= value == "true",
            ("sticky.cookie.name", _) if is_token() => {
                (is_sticky, sticky.cookie) = (true, value.clone());
            }
            ("sticky.cookie.maxage", _) if value.parse::<u64>().is_ok() => {
                sticky.max_age_seconds = value.parse().ok().filter(|age| *age > 0);
            }
            ("passhostheader" | "sticky.cookie.httponly" | "sticky.cookie.secure", "true") => {}
            _ => compiler.ignore(
                by,
                format!(
                    "annotation {key} of Service {} is not supported with this value; it has no effect",
                    target.service
                ),
            ),
        }
    }
    if sticky.cookie.is_empty() {
        sticky.cookie = format!("_{}", target.service);
    }
    is_sticky.then_some(sticky)
}
