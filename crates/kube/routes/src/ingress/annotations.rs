//! The annotations of ingress-nginx and Traefik.
//!
//! Each one that works is taken out of a map, and those that remain are warned about. An Ingress
//! answers 403 when an annotation that may restrict access is not understood.

use super::authentication::Authentication;
use super::canary::Canary;
use super::pod_tls::PodTlsSettings;
use super::{client_limits, redirects};
use crate::guards::restricts;
use crate::limits::{ALIASES, ANNOTATION_BYTES, NGINX_IDLE_MILLIS, PATHS};
use crate::steps::Step;
use crate::store::Metadata;
use crate::{Cors, Filter, Headers, Options, Protocol, Sticky};
use std::collections::BTreeMap;

const NGINX: &str = "nginx.ingress.kubernetes.io/";
const TRAEFIK: &str = "traefik.ingress.kubernetes.io/";
const FOREIGN: [&str; 5] = [
    NGINX,
    TRAEFIK,
    "ingress.kubernetes.io/",
    "nginx.org/",
    "nginx.com/",
];

/// Parts of the names of annotations that can keep clients out.
const GUARDS: [&str; 11] = [
    "auth",
    "jwt",
    "snippet",
    "source-range",
    "modsecurity",
    "owasp",
    "ssl-verify",
    "policies",
    "middlewares",
    "tls.options",
    "entrypoints",
];

/// What the annotations of one Ingress ask for.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) warnings: Vec<String>,
    /// Warnings of annotations that have no effect.
    pub(super) ignored: Vec<String>,
    /// The filters that keep clients out. They come before all others.
    pub(super) guards: Vec<Filter>,
    /// The steps that can answer in place of a pod.
    pub(super) answers: Vec<Step>,
    pub(super) authentication: Authentication,
    /// The names of Traefik's Middlewares, without their provider.
    pub(super) middlewares: Vec<String>,
    /// The steps that those two give.
    pub(super) checks: Vec<Step>,
    /// The steps that prepare a request for its pod.
    pub(super) changes: Vec<Step>,
    pub(super) pod_tls: Option<PodTlsSettings>,
    pub(super) buffers_body: Option<bool>,
    pub(super) options: Options,
    pub(super) protocol: Option<Protocol>,
    pub(super) regex: bool,
    /// An annotation that would make the paths expressions is wrong.
    pub(super) may_be_regex: bool,
    pub(super) rewrite: Option<String>,
    pub(super) app_root: Option<String>,
    pub(super) ssl_redirect: Option<bool>,
    pub(super) force_ssl: bool,
    pub(super) passthrough: bool,
    pub(super) www: bool,
    pub(super) aliases: Vec<String>,
    /// The names in a `server-alias` that is wrong.
    pub(super) lost_aliases: Vec<String>,
    pub(super) canary: Option<Canary>,
}

/// The annotations that are not yet understood.
pub(super) struct Annotations<'a> {
    left: BTreeMap<&'a str, &'a str>,
    warnings: Vec<String>,
    ignored: Vec<String>,
    closed: bool,
}

impl Settings {
    pub(super) fn of(metadata: &Metadata) -> Self {
        let all = metadata
            .annotations
            .iter()
            .map(|(name, value)| (name.as_str(), value.trim()));
        let left = all.filter(|(name, value)| {
            !value.is_empty() && FOREIGN.iter().any(|prefix| name.starts_with(prefix))
        });
        let mut given = Annotations {
            left: left.collect(),
            warnings: Vec::new(),
            ignored: Vec::new(),
            closed: false,
        };
        if given.left.is_empty() {
            return Self::default();
        }
        let mut guards = given.sources();
        let mut settings = Self {
            warnings: Vec::new(),
            ignored: Vec::new(),
            authentication: Authentication::read(&mut given, &mut guards),
            middlewares: given.middlewares(),
            checks: Vec::new(),
            guards,
            answers: given.answers(),
            changes: given.changes(),
            pod_tls: PodTlsSettings::read(&mut given),
            buffers_body: given.take("proxy-request-buffering", "on or off", switch),
            options: given.options(),
            protocol: given.take("backend-protocol", "HTTP, HTTPS, GRPC or GRPCS", protocol),
            may_be_regex: given
                .wrong("use-regex", flag)
                .or(given.wrong("rewrite-target", rewrite))
                .is_some(),
            lost_aliases: given.lost_aliases(),
            regex: given.is_on("use-regex"),
            rewrite: given.take(
                "rewrite-target",
                "a URL, or a path with no variables but $1 to $9",
                rewrite,
            ),
            app_root: given.take("app-root", "a path below /", |text| {
                word(text).filter(|path| path.starts_with('/') && path != "/")
            }),
            ssl_redirect: given.flag("ssl-redirect"),
            force_ssl: given.is_on("force-ssl-redirect") | given.traefik_wants_tls(),
            passthrough: given.is_on("ssl-passthrough"),
            www: given.is_on("from-to-www-redirect"),
            aliases: given
                .take(
                    "server-alias",
                    &format!("at most {ALIASES} host names without ports"),
                    aliases,
                )
                .unwrap_or_default(),
            canary: Canary::read(&mut given),
        };
        if settings.passthrough && !settings.guards.is_empty() {
            given.refuse(
                &format!("{NGINX}*-source-range"),
                "cannot be combined with ssl-passthrough",
            );
        }
        if settings.passthrough && settings.authentication.is_asked() {
            given.refuse(
                &format!("{NGINX}auth-*"),
                "cannot be combined with ssl-passthrough",
            );
        }
        if settings.passthrough && !settings.middlewares.is_empty() {
            given.refuse(
                &format!("{TRAEFIK}router.middlewares"),
                "cannot be combined with ssl-passthrough",
            );
        }
        given.tuning();
        for (name, value) in std::mem::take(&mut given.left) {
            if !(is_guard(name) && matches!(value, "false" | "off")) {
                given.refuse(name, "is not supported");
            }
        }
        if given.closed {
            settings.close();
        }
        settings.warnings = given.warnings;
        settings.ignored = given.ignored;
        settings
    }

    pub(super) fn is_guarded(&self) -> bool {
        !self.guards.is_empty() || !self.checks.is_empty()
    }

    /// Whether it keeps clients out. Unlike for [`Self::is_guarded`], not every Middleware counts.
    pub(super) fn restricts(&self) -> bool {
        self.guards.iter().any(restricts) || self.checks.iter().any(Step::is_guard)
    }

    /// Has every path answer 403.
    pub(super) fn close(&mut self) {
        self.guards = vec![Filter::Respond(403)];
        self.answers.clear();
        self.authentication = Authentication::default();
        self.middlewares.clear();
        self.checks.clear();
        self.changes.clear();
        self.pod_tls = None;
        self.passthrough = false;
    }
}

impl Annotations<'_> {
    pub(super) fn take<T>(
        &mut self,
        name: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Option<T> {
        self.take_whole(&format!("{NGINX}{name}"), expected, parse)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.left.contains_key(&*format!("{NGINX}{name}"))
    }

    pub(super) fn is_on(&mut self, name: &str) -> bool {
        self.flag(name) == Some(true)
    }

    pub(super) fn number<T: std::str::FromStr>(&mut self, name: &str) -> Option<T> {
        self.take(name, "a whole number", |text| text.parse().ok())
    }

    pub(super) fn text(&mut self, name: &str) -> Option<String> {
        self.take(name, "text", |text| Some(text.to_owned()))
    }

    /// The name of a header or cookie.
    pub(super) fn token(&mut self, name: &str) -> Option<String> {
        self.take(name, "letters, digits, '-', '_' or '.'", |text| {
            made_of(text, "-_.")
        })
    }

    /// The value of an annotation that [`Self::take`] will refuse.
    fn wrong<T>(&self, name: &str, parse: fn(&str) -> Option<T>) -> Option<&str> {
        let value = *self.left.get(&*format!("{NGINX}{name}"))?;
        (value.len() > ANNOTATION_BYTES || parse(value).is_none()).then_some(value)
    }

    fn lost_aliases(&self) -> Vec<String> {
        let names = list(self.wrong("server-alias", aliases).unwrap_or_default());
        let hosts = names.filter_map(|it| aliases(it.split(':').next()?));
        hosts.flatten().take(PATHS).collect()
    }

    fn take_whole<T>(
        &mut self,
        name: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Option<T> {
        let value = self.left.remove(name)?;
        if value.len() > ANNOTATION_BYTES {
            self.refuse(name, &format!("has more than {ANNOTATION_BYTES} bytes"));
            return None;
        }
        let parsed = parse(value);
        if parsed.is_none() {
            self.refuse(name, &format!("must be {expected}"));
        }
        parsed
    }

    fn refuse(&mut self, name: &str, why: &str) {
        if is_guard(name) {
            self.closed = true;
            self.warnings.insert(0, format!("annotation {name} {why}; it may restrict access, so the Ingress answers 403 while it is there"));
        } else {
            self.ignored
                .push(format!("annotation {name} {why}; it has no effect"));
        }
    }

    fn flag(&mut self, name: &str) -> Option<bool> {
        self.take(name, "true or false", flag)
    }

    fn traefik_wants_tls(&mut self) -> bool {
        let only_secure = self.take_whole(
            &format!("{TRAEFIK}router.entrypoints"),
            "web or websecure",
            |text| {
                let known = list(text).all(|name| matches!(name, "web" | "websecure"));
                known.then(|| list(text).all(|name| name != "web"))
            },
        );
        let tls = self.take_whole(&format!("{TRAEFIK}router.tls"), "true or false", flag);
        only_secure == Some(true) || tls == Some(true)
    }

    fn middlewares(&mut self) -> Vec<String> {
        let names = |text: &str| {
            let names =
                list(text).map(|name| name.strip_suffix("@kubernetescrd").map(str::to_owned));
            names.collect()
        };
        let name = format!("{TRAEFIK}router.middlewares");
        (self.take_whole(&name, "a list of NAMESPACE-NAME@kubernetescrd", names))
            .unwrap_or_default()
    }

    /// These size the buffers of nginx, or ask for what the gateway always does.
    fn tuning(&mut self) {
        for name in [
            "proxy-buffer-size",
            "proxy-busy-buffers-size",
            "proxy-max-temp-file-size",
            "client-body-buffer-size",
        ] {
            self.take(name, "a size such as 8k", size);
        }
        self.number::<u32>("proxy-buffers-number");
        self.take("proxy-buffering", "on or off", switch);
        for (name, usual) in [
            ("proxy-http-version", "1.1"),
            ("load-balance", "round_robin"),
        ] {
            self.take(name, usual, |text| (text == usual).then_some(()));
        }
    }

    fn sources(&mut self) -> Vec<Filter> {
        let mut take = |name| {
            self.take(
                name,
                "a list of addresses or ranges, such as 10.0.0.0/8",
                ranges,
            )
        };
        let filters = [
            take("denylist-source-range").map(Filter::DenySources),
            take("allowlist-source-range").map(Filter::AllowSources),
            take("whitelist-source-range").map(Filter::AllowSources),
        ];
        filters.into_iter().flatten().collect()
    }

    fn answers(&mut self) -> Vec<Step> {
        let steps = [
            self.cors().map(Step::Filter),
            redirects::read(self, "temporal-redirect", 302),
            redirects::read(self, "permanent-redirect", 301),
        ];
        steps
            .into_iter()
            .flatten()
            .chain(client_limits::read(self))
            .collect()
    }

    fn changes(&mut self) -> Vec<Step> {
        let prefix = self.take("x-forwarded-prefix", "a path without variables", word);
        let filters = [
            self.take("upstream-vhost", "a host name", |text| {
                made_of(text, "-_.:")
            })
            .map(Filter::RewriteHost),
            prefix.map(|prefix| {
                Filter::RequestHeaders(Headers {
                    set: vec![("x-forwarded-prefix".to_owned(), prefix)],
                    ..Headers::default()
                })
            }),
        ];
        filters.into_iter().flatten().map(Step::Filter).collect()
    }

    /// The defaults are those of ingress-nginx.
    fn cors(&mut self) -> Option<Filter> {
        let credentials = self.flag("cors-allow-credentials").unwrap_or(true);
        let max_age_seconds = self.number("cors-max-age").unwrap_or(1_728_000);
        // A list that cannot be read is empty: the default would allow more than was meant.
        let mut words = |name: &str, usual: &str| -> Vec<String> {
            if !self.has(name) {
                return list(usual).map(str::to_owned).collect();
            }
            self.take(name, "a list without variables", |text| {
                list(text).map(word).collect()
            })
            .unwrap_or_default()
        };
        let origins = words("cors-allow-origin", "*");
        let cors = Cors {
            // nginx answers `*`, with which browsers share nothing that needed credentials.
            credentials: credentials && origins.iter().all(|origin| origin != "*"),
            origins,
            methods: words("cors-allow-methods", "GET,PUT,POST,DELETE,PATCH,OPTIONS"),
            headers: words(
                "cors-allow-headers",
                "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization",
            ),
            expose: words("cors-expose-headers", ""),
            max_age_seconds,
        };
        self.is_on("enable-cors").then_some(Filter::Cors(cors))
    }

    fn options(&mut self) -> Options {
        let sticky = Sticky {
            cookie: self
                .token("session-cookie-name")
                .unwrap_or_else(|| "INGRESSCOOKIE".to_owned()),
            max_age_seconds: self
                .number("session-cookie-max-age")
                .or(self.number("session-cookie-expires")),
        };
        let mut millis = |name| {
            self.take(name, "a number of seconds", |text| {
                Some(u64::from(text.trim_end_matches('s').parse::<u32>().ok()?) * 1_000)
            })
        };
        let (read, send) = (millis("proxy-read-timeout"), millis("proxy-send-timeout"));
        Options {
            connect_millis: millis("proxy-connect-timeout"),
            // One limit stands for both directions, so the longer one holds.
            idle_millis: read.or(send.map(|_| NGINX_IDLE_MILLIS)).max(send),
            body_bytes: self.take("proxy-body-size", "a size such as 8m", size),
            access_log: self.flag("enable-access-log"),
            sticky: self.take("affinity", "cookie", |text| {
                (text == "cookie").then_some(sticky)
            }),
            ..Options::default()
        }
    }
}

fn is_guard(name: &str) -> bool {
    GUARDS.iter().any(|part| name.contains(part))
}

pub(super) fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ' ', '\n']).filter(|item| !item.is_empty())
}

pub(super) fn switch(text: &str) -> Option<bool> {
    matches!(text, "on" | "off").then_some(text == "on")
}

fn flag(text: &str) -> Option<bool> {
    text.to_ascii_lowercase().parse().ok()
}

pub(super) fn made_of(text: &str, signs: &str) -> Option<String> {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
        .then(|| text.to_owned())
}

/// Text without spaces and without variables of nginx.
pub(super) fn word(text: &str) -> Option<String> {
    text.chars()
        .all(|c| c.is_ascii_graphic() && c != '$')
        .then(|| text.to_owned())
}

fn rewrite(text: &str) -> Option<String> {
    if redirects::of_rewrite(text).is_some() {
        return Some(text.to_owned());
    }
    let mut parts = text.split('$');
    let begin = word(parts.next()?)?;
    let numbered =
        parts.all(|part| matches!(part.bytes().next(), Some(b'1'..=b'9')) && word(part).is_some());
    (numbered && (begin.is_empty() || begin.starts_with('/'))).then(|| text.to_owned())
}

fn aliases(text: &str) -> Option<Vec<String>> {
    let is_host = |host: &str| {
        host.len() <= 253 && made_of(host.strip_prefix("*.").unwrap_or(host), "-.").is_some()
    };
    let hosts: Option<Vec<_>> = list(text)
        .map(|host| host.trim_end_matches('.'))
        .map(|host| is_host(host).then(|| host.to_ascii_lowercase()))
        .collect();
    hosts.filter(|hosts| hosts.len() <= ALIASES)
}

pub(super) fn ranges(text: &str) -> Option<Vec<String>> {
    let range = |text: &str| {
        let single = text.parse::<std::net::IpAddr>().map(ipnet::IpNet::from);
        Some(single.or_else(|_| text.parse()).ok()?.to_string())
    };
    list(text).map(range).collect()
}

fn size(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let unit = ["", "k", "m", "g"]
        .iter()
        .position(|unit| text[digits.len()..].eq_ignore_ascii_case(unit))?;
    digits.parse::<u64>().ok()?.checked_mul(1 << (10 * unit))
}

fn protocol(text: &str) -> Option<Protocol> {
    match &*text.to_ascii_uppercase() {
        "HTTP" => Some(Protocol::Http1),
        "HTTPS" => Some(Protocol::Https),
        "GRPC" => Some(Protocol::Http2),
        "GRPCS" => Some(Protocol::Https2),
        _ => None,
    }
}
