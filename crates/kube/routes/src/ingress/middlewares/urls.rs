//! The Middlewares that redirect, or change the path.

use super::{MiddlewareError, parse};
use crate::ingress::annotations::word;
use crate::limits::{REPLACEMENT_BYTES, REPLACEMENT_GROUPS};
use crate::steps::Step;
use crate::store::Reader;
use crate::{Filter, PathChange};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

/// The fields of all of them. Their definition gives each kind only its own.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Spec {
    scheme: String,
    port: String,
    permanent: bool,
    regex: String,
    replacement: String,
    prefix: String,
    prefixes: Vec<String>,
    path: String,
    /// A path always begins with a slash.
    #[serde(rename = "forceSlash")]
    _forces_slash: IgnoredAny,
}

pub(super) fn step(
    reader: &mut Reader<'_>,
    kind: &str,
    spec: &Value,
) -> Result<Step, MiddlewareError> {
    let path = |text: &str| {
        word(text)
            .filter(|it| it.starts_with('/'))
            .ok_or(MiddlewareError::RelativePath)
    };
    let spec = || parse::<Spec>(spec);
    Ok(match kind {
        "redirectScheme" => to_scheme(&spec()?).ok_or(MiddlewareError::Scheme)?,
        "redirectRegex" => {
            let Spec {
                regex,
                replacement,
                permanent,
                ..
            } = checked(reader, spec()?)?;
            Step::ReplaceUrl {
                pattern: regex,
                replacement,
                permanent,
            }
        }
        "replacePathRegex" => {
            let Spec {
                regex, replacement, ..
            } = checked(reader, spec()?)?;
            Step::ReplacePath {
                pattern: regex,
                replacement,
            }
        }
        "addPrefix" => Step::ReplacePath {
            pattern: "^".to_owned(),
            replacement: path(&spec()?.prefix)?,
        },
        "replacePath" => Step::Filter(Filter::RewritePath(PathChange::Full(path(&spec()?.path)?))),
        "stripPrefix" => Step::StripPrefix(
            spec()?
                .prefixes
                .iter()
                .map(|it| path(it))
                .collect::<Result<_, _>>()?,
        ),
        _ => {
            return Err(MiddlewareError::Unsupported {
                kind: kind.to_owned(),
            });
        }
    })
}

fn to_scheme(spec: &Spec) -> Option<Step> {
    let (other, usual) = match &*spec.scheme {
        "https" => ("http", "443"),
        "http" => ("https", "80"),
        _ => return None,
    };
    let port = match &*spec.port {
        port if port.is_empty() || port == usual => String::new(),
        port => format!(":{}", port.parse::<u16>().ok()?),
    };
    Some(Step::ReplaceUrl {
        pattern: format!(r"^{other}://(\[[^/]*\]|[^/:]*)[^/]*"),
        replacement: format!("{}://${{1}}{port}", spec.scheme),
        permanent: spec.permanent,
    })
}

fn checked(reader: &mut Reader<'_>, spec: Spec) -> Result<Spec, MiddlewareError> {
    reader.check_pattern(&spec.regex)?;
    if spec.replacement.len() > REPLACEMENT_BYTES
        || spec.replacement.matches('$').count() > REPLACEMENT_GROUPS
    {
        return Err(MiddlewareError::ReplacementTooLarge);
    }
    Ok(spec)
}
