//! The names of images as people write them, and their normal form.
//!
//! `redis` means `docker.io/library/redis:latest`. The rules are those of Docker's references, so a
//! name means the same here as in every other tool.
//!
//! Invariant: the normal form of a name is a name, and means the same.

use std::fmt;
use std::str::FromStr;

use crate::image::Digest;
use crate::limits::{REPOSITORY_CHARS, TAG_CHARS};

/// The registry of names that say none.
const HUB: &str = "docker.io";

/// A name of an image, read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    registry: String,
    repository: String,
    version: Version,
}

/// Which image of a repository.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Version {
    /// The one that the registry calls so today.
    Tag(String),
    /// Exactly this one.
    Digest(Digest),
}

/// A text is not the name of an image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadReference(String);

impl Reference {
    /// The host of the registry, with its port if the name says one: `docker.io`, `localhost:5000`.
    #[must_use]
    pub fn registry(&self) -> &str {
        &self.registry
    }

    /// The path at the registry: `library/redis`.
    #[must_use]
    pub fn repository(&self) -> &str {
        &self.repository
    }

    /// Which image of the repository. A digest wins over a tag, as it does for Docker.
    #[must_use]
    pub fn version(&self) -> &Version {
        &self.version
    }

    /// The repository with its host, without tag and digest.
    #[must_use]
    pub fn place(&self) -> String {
        format!("{}/{}", self.registry, self.repository)
    }

    /// The exact name of an image of this repository: `docker.io/library/redis@sha256:...`.
    #[must_use]
    pub fn at(&self, digest: &Digest) -> String {
        format!("{}@{digest}", self.place())
    }
}

impl fmt::Display for Reference {
    /// The normal form, under which a library keeps the image.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            registry,
            repository,
            version,
        } = self;
        match version {
            Version::Tag(tag) => write!(f, "{registry}/{repository}:{tag}"),
            Version::Digest(digest) => write!(f, "{registry}/{repository}@{digest}"),
        }
    }
}

impl FromStr for Reference {
    type Err = BadReference;

    fn from_str(text: &str) -> Result<Self, BadReference> {
        if text.is_empty() {
            return bad("the name is empty");
        }
        if text.contains("://") {
            return bad("the name of an image has no scheme; leave out what stands before \"://\"");
        }
        if let Some(odd) = text.chars().find(|c| c.is_whitespace() || c.is_control()) {
            return bad(format!("the name must not contain {odd:?}"));
        }
        let (named, digest) = match text.split_once('@') {
            Some((named, digest)) => (named, Some(digest)),
            None => (text, None),
        };
        let digest: Option<Digest> = digest
            .map(str::parse)
            .transpose()
            .map_err(|error: crate::image::BadDigest| BadReference(error.to_string()))?;
        let (place, tag) = split_tag(named);
        if let Some(tag) = tag {
            check_tag(tag)?;
        }
        let (registry, repository) = split_registry(place)?;
        check_repository(&repository)?;
        let version = match (digest, tag) {
            (Some(digest), _) => Version::Digest(digest),
            (None, tag) => Version::Tag(tag.unwrap_or("latest").to_owned()),
        };
        Ok(Self {
            registry,
            repository,
            version,
        })
    }
}

fn bad<T>(message: impl Into<String>) -> Result<T, BadReference> {
    Err(BadReference(message.into()))
}

/// A colon after the last slash begins a tag; an earlier one begins a port.
fn split_tag(named: &str) -> (&str, Option<&str>) {
    match named.rsplit_once(':') {
        Some((place, tag)) if !tag.contains('/') => (place, Some(tag)),
        _ => (named, None),
    }
}

/// The first part is a host if it cannot be part of a path: it has a dot, a port or a capital
/// letter, or is `localhost`.
fn split_registry(place: &str) -> Result<(String, String), BadReference> {
    let is_host = |part: &str| {
        part == "localhost" || part.contains(['.', ':']) || part.chars().any(char::is_uppercase)
    };
    let (registry, repository) = match place.split_once('/') {
        Some((first, rest)) if is_host(first) => (first, rest),
        _ => (HUB, place),
    };
    check_host(registry)?;
    let registry = match registry {
        "index.docker.io" => HUB,
        other => other,
    };
    let official = registry == HUB && !repository.contains('/');
    let repository = if official {
        format!("library/{repository}")
    } else {
        repository.to_owned()
    };
    Ok((registry.to_owned(), repository))
}

/// A host name, an IPv4 address or an IPv6 address in brackets, with or without a port.
fn check_host(registry: &str) -> Result<(), BadReference> {
    let (host, port) = match registry.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (registry, None),
    };
    if port.is_some_and(|port| port.parse::<u16>().is_err() || port.starts_with('+')) {
        return bad(format!("{registry:?} does not end in a port number"));
    }
    let inside = host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    if let Some(address) = inside {
        return match address.parse::<std::net::Ipv6Addr>() {
            Ok(_) => Ok(()),
            Err(_) => bad(format!("{address:?} is not an IPv6 address")),
        };
    }
    let label = |part: &str| {
        let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        !part.is_empty()
            && part.bytes().all(known)
            && !part.starts_with('-')
            && !part.ends_with('-')
    };
    if host.split('.').all(label) {
        Ok(())
    } else {
        bad(format!("{registry:?} is not the host of a registry"))
    }
}

fn check_repository(repository: &str) -> Result<(), BadReference> {
    if repository.chars().any(|c| c.is_ascii_uppercase()) {
        let lower = repository.to_ascii_lowercase();
        return bad(format!("write the repository in lower case: {lower:?}"));
    }
    if repository.len() > REPOSITORY_CHARS {
        let message = format!("the repository is longer than {REPOSITORY_CHARS} characters");
        return bad(message);
    }
    match repository.split('/').find(|part| !is_path_part(part)) {
        None => Ok(()),
        Some("") => bad("the name has an empty part; it must look like registry/repository:tag"),
        Some(part) => bad(format!(
            "{part:?} must be lower-case letters and digits, with single \".\", one or two \"_\" or \
             any number of \"-\" between them"
        )),
    }
}

/// Letters and digits, with separators only between them.
fn is_path_part(part: &str) -> bool {
    let word = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = part.as_bytes();
    let ends = bytes.first().is_some_and(word) && bytes.last().is_some_and(word);
    let separators = bytes.split(word).filter(|separator| !separator.is_empty());
    ends && separators.into_iter().all(|separator| {
        matches!(separator, b"." | b"_" | b"__") || separator.iter().all(|byte| *byte == b'-')
    })
}

fn check_tag(tag: &str) -> Result<(), BadReference> {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-');
    if tag.is_empty() {
        return bad("the tag after \":\" is empty");
    }
    if tag.len() > TAG_CHARS {
        return bad(format!("the tag is longer than {TAG_CHARS} characters"));
    }
    if !tag.bytes().all(known) || tag.starts_with(['.', '-']) {
        return bad(format!(
            "the tag {tag:?} must be letters, digits, \"_\", \".\" and \"-\", and begin with a letter, \
             a digit or \"_\""
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
