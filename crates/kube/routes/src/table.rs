//! The parts of the table's entries.

use serde::{Deserialize, Serialize};

/// What happens to TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tls {
    /// Plain HTTP.
    #[default]
    None,
    /// HTTPS with one of these certificates. Without any, the node uses a self-signed one.
    Terminate(Vec<String>),
    /// The encrypted bytes go to a backend.
    Pass(Vec<Backend>),
}

/// A certificate with its key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// PEM, the leaf first.
    pub chain: String,
    /// PEM.
    pub key: String,
}

impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificate").finish_non_exhaustive()
    }
}

/// Answers HTTP-01 on port 80 and TLS-ALPN-01 on port 443.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    /// The name to prove.
    pub host: String,
    /// The last part of the path for HTTP-01.
    pub token: String,
    /// The body for HTTP-01. TLS-ALPN-01 uses its digest.
    pub key_authorization: String,
}

/// Conditions that must all hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Match {
    /// The `*` of the host stands for exactly one label, as in an Ingress.
    pub one_label: bool,
    /// The path.
    pub path: Option<Text>,
    /// The method.
    pub method: Option<String>,
    /// Headers by name in lower case.
    pub headers: Vec<(String, Text)>,
    /// Parameters of the query.
    pub query: Vec<(String, Text)>,
    /// Cookies.
    pub cookies: Vec<(String, Text)>,
}

/// A condition on a text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Text {
    /// It is equal.
    Exact(String),
    /// It begins with these whole segments of a path.
    Segments(String),
    /// It begins with these characters.
    Prefix(String),
    /// The expression is found in it.
    Regex(String),
}

/// A change of a request or its answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Filter {
    /// Changes headers of the request.
    RequestHeaders(Headers),
    /// Changes headers of the answer.
    ResponseHeaders(Headers),
    /// Answers with a redirect.
    Redirect(Redirect),
    /// Replaces the host.
    RewriteHost(String),
    /// Changes the path.
    RewritePath(PathChange),
    /// Answers 403 to clients outside these ranges.
    AllowSources(Vec<String>),
    /// Answers 403 to clients inside these ranges.
    DenySources(Vec<String>),
    /// Answers with this status.
    Respond(u16),
    /// Answers preflight requests, and lets pages of other origins read answers.
    Cors(Cors),
}

/// What pages of other origins may do. In each list, `*` allows all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cors {
    /// Such as `https://example.com` or `https://*.example.com`.
    pub origins: Vec<String>,
    /// The methods of requests.
    pub methods: Vec<String>,
    /// The headers of requests.
    pub headers: Vec<String>,
    /// The headers of answers that the page may read.
    pub expose: Vec<String>,
    /// Whether requests may have cookies.
    pub credentials: bool,
    /// How long a browser keeps the answer to a preflight request.
    pub max_age_seconds: u64,
}

/// Changes of headers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Headers {
    /// These replace all values.
    pub set: Vec<(String, String)>,
    /// These are added.
    pub add: Vec<(String, String)>,
    /// These go.
    pub remove: Vec<String>,
}

/// What is `None` stays as in the request. A new scheme without a port has its usual port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Redirect {
    /// Such as 301.
    pub status: u16,
    /// The whole location, instead of the parts below.
    pub url: Option<String>,
    /// `http` or `https`.
    pub scheme: Option<String>,
    /// The host.
    pub host: Option<String>,
    /// The port.
    pub port: Option<u16>,
    /// The path.
    pub path: Option<PathChange>,
}

/// A new path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathChange {
    /// This one.
    Full(String),
    /// This instead of the prefix that matched.
    Prefix(String),
    /// This one, with `$1` to `$9` from the expression that matched.
    Captures(String),
}

/// Where requests go.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Backend {
    /// Its share among the backends of the rule.
    pub weight: u32,
    /// `None` is a reference that is wrong or not allowed: its share gets 500.
    pub target: Option<Target>,
    /// What the pods speak.
    pub protocol: Protocol,
    /// Done after those of the rule.
    pub filters: Vec<Filter>,
}

/// A port of a service. The node knows its endpoints; without any the answer is 503.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Target {
    /// The namespace of the service.
    pub namespace: String,
    /// Its name.
    pub service: String,
    /// The name of the port, as in EndpointSlices. It may be empty.
    pub port: String,
}

/// What the pods of a backend speak.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    /// HTTP/1.1.
    #[default]
    Http1,
    /// HTTP/2 without TLS, such as gRPC.
    Http2,
    /// HTTP/1.1 in TLS. The certificate is not checked.
    Https,
    /// HTTP/2 in TLS. The certificate is not checked.
    Https2,
}

/// `None` is the default of the data plane, and 0 is no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    /// Time for the whole request.
    pub request_millis: Option<u64>,
    /// Time for one try at one pod.
    pub backend_millis: Option<u64>,
    /// Time to connect to a pod.
    pub connect_millis: Option<u64>,
    /// Time in which a pod sends nothing.
    pub idle_millis: Option<u64>,
    /// The largest body of a request.
    pub body_bytes: Option<u64>,
    /// Whether requests are logged.
    pub access_log: Option<bool>,
    /// Keeps a client with one pod.
    pub sticky: Option<Sticky>,
}

/// A cookie that names the pod of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sticky {
    /// The name of the cookie.
    pub cookie: String,
    /// `None` lasts as long as the browser's session.
    pub max_age_seconds: Option<u64>,
}
