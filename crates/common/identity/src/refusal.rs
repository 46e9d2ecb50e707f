//! Why a TLS handshake came to nothing, in words for whoever reads them: what is wrong, and what to
//! do about it.
//!
//! Pure. TLS tells the side that is refused one word (an alert); what its own certificate says, and
//! which port was dialled, make a sentence of it. In TLS 1.3 a client learns that its certificate
//! is refused only after its own part of the handshake, with the first bytes it reads.

use crate::certificate_summary::CertificateSummary;
use jiff::Timestamp;
use pontoon_types::internal::suggest;
use rustls::{AlertDescription, CertificateError, Error};
use rustls_pki_types::UnixTime;
use std::{fmt, io};

/// Which of a server's ports was dialled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The API's, for clients and nodes.
    Api,
    /// The peers', for servers among themselves.
    Peers,
}

/// Why a handshake came to nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// In a word, for metrics: one of a dozen.
    pub label: &'static str,
    /// What is wrong, and what to do.
    pub detail: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.detail)
    }
}

impl std::error::Error for Refusal {}

/// What rustls says of a connection that broke, if it was rustls that broke it.
fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Marks an error of the system that carries a [`Refusal`]: no socket has this kind.
const KIND: io::ErrorKind = io::ErrorKind::PermissionDenied;

impl From<Refusal> for io::Error {
    fn from(refusal: Refusal) -> Self {
        Self::new(KIND, refusal)
    }
}

impl Refusal {
    const fn new(label: &'static str, detail: String) -> Self {
        Self { label, detail }
    }

    /// Whether an error came of one, also when it passed through layers that keep no more than kind
    /// and text.
    #[must_use]
    pub fn is(error: &io::Error) -> bool {
        error.kind() == KIND
    }

    /// The refusal of a node whose name another machine has taken, if that is what `error` means.
    /// Only for errors after the handshake: anybody on the way can send an alert before its end.
    pub(crate) fn replaced(error: &io::Error, own: Option<&CertificateSummary>) -> Option<Self> {
        let node = own?.node()?;
        let is_denied = *cause(error)? == Error::AlertReceived(AlertDescription::AccessDenied);
        is_denied.then(|| {
            let detail = format!(
                "another machine has joined as node {node}, or the node was removed, so the certificate of this machine was revoked: \
                 to use this machine again, remove enrolment.json from its data directory and join with a new token and another --node-name"
            );
            Self::new("replaced", detail)
        })
    }

    /// As the side tells it that was dialled on `port`. `shown` is what the other side's
    /// certificate says, if it showed one; `now` is our time.
    #[must_use]
    pub fn answering(
        error: &io::Error,
        shown: Option<&CertificateSummary>,
        port: Port,
        now: Timestamp,
    ) -> Self {
        match (cause(error), shown) {
            (Some(Error::InvalidCertificate(why)), Some(shown)) => of_client(why, shown, port, now),
            (Some(Error::NoCertificatesPresented), _) => Self::new(
                "no-certificate",
                "no certificate was shown, and the peers' port takes servers of this cluster alone: clients and agents dial the API's \
                 port"
                    .into(),
            ),
            (Some(Error::AlertReceived(alert)), _) => refused_by_client(*alert, port),
            (Some(Error::InvalidMessage(_)), _) => Self::new(
                "not-tls",
                "what was sent is not TLS: use https://".into(),
            ),
            (Some(Error::PeerIncompatible(why)), _) => Self::new(
                "incompatible",
                format!("no common TLS version or cipher ({why:?}): this server needs TLS 1.3"),
            ),
            (Some(other), _) => Self::new("tls", other.to_string()),
            (None, _) => Self::new("gone", format!("the connection broke: {error}")),
        }
    }

    /// As the side tells it that dialled `port`; `None` when it was no matter of certificates.
    /// `own` is what its own certificate says, if it has one; `now` is its time.
    #[must_use]
    pub fn dialling(
        error: &io::Error,
        own: Option<&CertificateSummary>,
        port: Port,
        now: Timestamp,
    ) -> Option<Self> {
        match cause(error)? {
            Error::InvalidCertificate(why) => Some(of_server(why, port)),
            Error::AlertReceived(alert) => refused_by_server(*alert, own, port, now),
            Error::General(why) => Some(Self::new("refused", why.clone())),
            _ => None,
        }
    }
}

/// The server's words about a client's certificate.
fn of_client(
    why: &CertificateError,
    shown: &CertificateSummary,
    port: Port,
    now: Timestamp,
) -> Refusal {
    use CertificateError as E;
    match why {
        E::Expired | E::ExpiredContext { .. } => Refusal::new(
            "expired",
            format!(
                "the certificate of {shown} expired at {}: {}",
                shown.validity.not_after,
                another(shown)
            ),
        ),
        E::NotValidYet | E::NotValidYetContext { .. } => Refusal::new(
            "not-valid-yet",
            format!(
                "the certificate of {shown} is not valid before {}, and here it is {now}: compare the machines' clocks",
                shown.validity.not_before
            ),
        ),
        E::Revoked => Refusal::new("revoked", format!("the certificate of {shown} was revoked")),
        E::ApplicationVerificationFailure => Refusal::new(
            "revoked",
            format!(
                "the certificate of {shown} was revoked: another machine has joined under its name"
            ),
        ),
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => Refusal::new(
            "wrong-purpose",
            format!(
                "the certificate of {shown} is a server certificate, and cannot identify a client"
            ),
        ),
        E::UnknownIssuer => stranger(shown, port),
        other => Refusal::new(
            "bad-certificate",
            format!("the certificate of {shown} is refused: {other}"),
        ),
    }
}

/// A certificate that another authority signed than the one this port trusts.
fn stranger(shown: &CertificateSummary, port: Port) -> Refusal {
    match (port, &shown.member) {
        (Port::Api, Some(_)) => Refusal::new(
            "peer-as-client",
            format!(
                "the certificate of {shown} is for the servers' own port: clients show one that the cluster CA signed"
            ),
        ),
        (Port::Peers, None) => Refusal::new(
            "client-as-peer",
            format!(
                "the certificate of {shown} is a client's, and the peers' port takes servers of this cluster alone: dial the API's port"
            ),
        ),
        _ => Refusal::new(
            "unknown-authority",
            format!(
                "the certificate of {shown} was signed by {:?}, which is not a CA of this cluster: it is another cluster's",
                shown.issuer
            ),
        ),
    }
}

/// What a client said of our certificate.
fn refused_by_client(alert: AlertDescription, port: Port) -> Refusal {
    use AlertDescription as A;
    let (label, why) = match alert {
        A::UnknownCA => (
            "client-trusts-another",
            "it trusts a CA other than this cluster's: its kubeconfig is another cluster's".to_owned(),
        ),
        A::CertificateExpired => (
            "client-finds-it-expired",
            "for the client it is expired or not valid yet: compare the machines' clocks".to_owned(),
        ),
        A::BadCertificate if port == Port::Peers => (
            "client-expects-another-name",
            "it looked for another member at this address: each needs a --peer-advertise of its own".to_owned(),
        ),
        A::BadCertificate => (
            "client-expects-another-name",
            "it was dialled under a name or address that the certificate does not have: start the server with --tls-san NAME"
                .to_owned(),
        ),
        other => ("client-gave-up", format!("it said {other:?}")),
    };
    Refusal::new(
        label,
        format!("the other side refused this server's certificate: {why}"),
    )
}

/// The client's words about a server's certificate.
fn of_server(why: &CertificateError, port: Port) -> Refusal {
    use CertificateError as E;
    let whose = match port {
        Port::Api => "kubeconfig",
        Port::Peers => "peers' authority",
    };
    match why {
        E::UnknownIssuer => Refusal::new(
            "unknown-authority",
            format!(
                "the server's certificate was not signed by the CA of this {whose}: the server or the {whose} is another \
                 cluster's"
            ),
        ),
        E::NotValidForNameContext {
            expected,
            presented,
        } if port == Port::Peers => Refusal::new(
            "wrong-name",
            format!(
                "another member answers there: {}, and not {}; each needs a --peer-advertise of its own",
                named(presented),
                expected.to_str()
            ),
        ),
        E::NotValidForNameContext {
            expected,
            presented,
        } => Refusal::new(
            "wrong-name",
            format!(
                "the server's certificate is not for {}: it is for {}; dial one of these, or start the server with --advertise or \
                 --tls-san {0}",
                expected.to_str(),
                named(presented)
            ),
        ),
        E::Expired => expired(None),
        E::ExpiredContext { not_after, .. } => expired(Some(*not_after)),
        E::NotValidYet => not_yet(None),
        E::NotValidYetContext { not_before, .. } => not_yet(Some(*not_before)),
        other => Refusal::new(
            "bad-certificate",
            format!("the server's certificate is refused: {other}"),
        ),
    }
}

fn expired(not_after: Option<UnixTime>) -> Refusal {
    Refusal::new(
        "expired",
        format!(
            "the server's certificate expired{}: servers renew theirs by themselves, so compare the machines' clocks, or start the \
             server again",
            at(not_after)
        ),
    )
}

fn not_yet(not_before: Option<UnixTime>) -> Refusal {
    let at = at(not_before);
    let when = if at.is_empty() {
        " yet".to_owned()
    } else {
        format!(" before{}", at.trim_start_matches(" at"))
    };
    Refusal::new(
        "not-valid-yet",
        format!("the server's certificate is not valid{when}: compare the machines' clocks"),
    )
}

fn at(time: Option<UnixTime>) -> String {
    let seconds = time.and_then(|time| i64::try_from(time.as_secs()).ok());
    let moment = seconds.and_then(|seconds| Timestamp::from_second(seconds).ok());
    moment.map_or_else(String::new, |moment| format!(" at {moment}"))
}

/// The names of a certificate as rustls lists them, a few at most.
fn named(presented: &[String]) -> String {
    const SHOWN_COUNT: usize = 12;
    let plain = |name: &String| {
        let inner = name
            .strip_prefix("DnsName(\"")
            .or_else(|| name.strip_prefix("IpAddress("));
        inner.map_or_else(
            || name.clone(),
            |inner| inner.trim_end_matches([')', '"']).to_owned(),
        )
    };
    // A member's certificate says who it is as a URI too, which nobody dials.
    let dialled = presented
        .iter()
        .filter(|name| !name.starts_with("UniformResourceIdentifier"));
    let mut names: Vec<String> = dialled.take(SHOWN_COUNT).map(plain).collect();
    if presented.len() > SHOWN_COUNT {
        names.push("others".into());
    }
    names.join(", ")
}

/// What a server said of our certificate.
fn refused_by_server(
    alert: AlertDescription,
    own: Option<&CertificateSummary>,
    port: Port,
    now: Timestamp,
) -> Option<Refusal> {
    use AlertDescription as A;
    let mine = own.map_or_else(
        || "this client's certificate".to_owned(),
        |own| format!("the certificate of {own}"),
    );
    let told = |label, why: String| {
        Some(Refusal::new(
            label,
            format!("the server refuses {mine}: {why}"),
        ))
    };
    match (alert, own) {
        (A::CertificateExpired, Some(own)) if own.validity.not_after < now => told(
            "expired",
            format!("it expired at {}: {}", own.validity.not_after, another(own)),
        ),
        (A::CertificateExpired, Some(own)) => told(
            "clocks",
            format!(
                "by the server's clock it is not valid, and it is from {} to {}: compare the machines' clocks (here it is {now})",
                own.validity.not_before, own.validity.not_after
            ),
        ),
        (A::CertificateExpired, None) => told("expired", "it expired, or is not valid yet".into()),
        (A::CertificateRevoked, _) => told(
            "revoked",
            "it was revoked: ask an administrator of the cluster for another".into(),
        ),
        (A::UnknownCA, Some(own)) if port == Port::Api && own.member.is_some() => told(
            "peer-as-client",
            "it is for the servers' own port: use a kubeconfig, such as the server's admin.kubeconfig".into(),
        ),
        (A::UnknownCA, Some(own)) if port == Port::Peers && own.member.is_none() => told(
            "client-as-peer",
            "it is a client's, and this port is for servers alone: dial the API's port".into(),
        ),
        (A::UnknownCA, _) => told(
            "unknown-authority",
            "no CA of its cluster signed it: it is another cluster's, or the CAs were replaced".into(),
        ),
        (A::UnsupportedCertificate, _) => told(
            "wrong-purpose",
            "it is a server certificate, and cannot identify a client: use a kubeconfig".into(),
        ),
        (A::CertificateRequired, _) => Some(Refusal::new(
            "no-certificate",
            "the server demands a certificate, and none was shown".into(),
        )),
        (A::BadCertificate | A::CertificateUnknown | A::AccessDenied | A::DecryptError, _) => {
            told("bad-certificate", format!("it said {alert:?}"))
        }
        _ => None,
    }
}

/// How whoever has a certificate gets another.
fn another(summary: &CertificateSummary) -> String {
    match (summary.node(), &summary.member) {
        (Some(node), _) => format!(
            "its agent renews it with the node's key. If that is refused, \
             join the node again: `{command}` makes a token, and without \
             enrolment.json in its data directory the agent uses it",
            command = suggest!("pontoon cluster token create --role agent --node {}", node)
        ),
        (None, Some(_)) => "restart that server: it then makes a new certificate".into(),
        (None, None) => {
            "take a fresh kubeconfig: each server keeps one in its data directory, admin.kubeconfig"
                .into()
        }
    }
}
