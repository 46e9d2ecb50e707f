//! Why an Ingress, or a part of it, is not served.

use super::middlewares::MiddlewareError;
use crate::limits::{MIDDLEWARES, PATHS};
use crate::object::Name;
use crate::secrets::{CertificateError, SecretError};
use crate::sites::SiteError;
use crate::store::PatternError;
use crate::tenancy::{ServerError, TenancyError};

#[derive(Debug, thiserror::Error)]
pub(super) enum IngressError {
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Server(#[from] ServerError),
    #[error(transparent)]
    Site(#[from] SiteError),
    #[error(transparent)]
    Tenancy(#[from] TenancyError),
    #[error("it has too many paths for its annotations and Secrets: split it")]
    TooLarge,
    #[error("it has more than {PATHS} paths; split it")]
    TooManyPaths,
    #[error("{host}{written} belongs to the older {older}: remove it from one of them")]
    PathTaken {
        host: String,
        written: String,
        older: Name,
    },
    #[error("it is a canary with another authentication than {main}, so it gets no requests")]
    CanaryAuthentication { main: Name },
    #[error("it is a canary, but no other Ingress of its namespace serves {host}{written}")]
    CanaryAlone { host: String, written: String },
    #[error("Secret {secret} has no key auth")]
    NoAuthKey { secret: String },
    #[error("proxy-ssl-verify needs proxy-ssl-name and proxy-ssl-secret")]
    VerifyIncomplete,
    #[error("Secret {secret} {why}")]
    ClientCertificate {
        secret: String,
        why: CertificateError,
    },
    #[error("Secret {secret} has no certificate in PEM under ca.crt")]
    NoAuthority { secret: String },
    #[error("Middleware {name} does not exist")]
    NoMiddleware { name: String },
    #[error("it has more than {MIDDLEWARES} Middlewares")]
    TooManyMiddlewares,
    #[error("Middleware {namespace}/{name}: {why}")]
    Middleware {
        namespace: String,
        name: String,
        why: Box<MiddlewareError>,
    },
}
