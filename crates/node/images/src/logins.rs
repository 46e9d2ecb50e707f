//! Logins for registries from Docker's files: `config.json` and the older `.dockercfg`.
//!
//! They are matched as kubelet does it: the host may have wildcards in each of its parts, the port
//! must be the same, and the path must begin the image's path. The more exact entry of a file comes
//! first.
//!
//! Invariant: no secret is shown by `Debug`.

use base64::Engine;
use base64::engine::GeneralPurposeConfig;
use base64::engine::{DecodePaddingMode, general_purpose::GeneralPurpose};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::fmt;

/// Who may use a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// A pod, through its pull secrets.
    Pod,
    /// The node, and with it all its pods.
    Node,
}

/// A login for a registry.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// Who may use it.
    pub owner: Owner,
    /// The user.
    pub user: String,
    /// The password.
    pub password: String,
    /// A token that is exchanged for others instead of a password.
    pub identity_token: Option<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login")
            .field("owner", &self.owner)
            .finish_non_exhaustive()
    }
}

impl Login {
    /// A digest by which the same login is known again.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        let mut sum = Sha256::new();
        for part in [
            &self.user,
            &self.password,
            self.identity_token.as_ref().unwrap_or(&String::new()),
        ] {
            sum.update((part.len() as u64).to_be_bytes());
            sum.update(part);
        }
        hex::encode(sum.finalize())
    }
}

/// The logins of one file.
#[derive(Clone, Debug, Default)]
pub struct Logins {
    /// The most exact place first.
    entries: Vec<(ImagePattern, Login)>,
    /// A program that the file names instead of logins.
    helpers: Vec<(Option<ImagePattern>, String)>,
    /// Only then are its helpers run.
    is_of_node: bool,
}

/// For which images a login is: `*.example.com:5000/team`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ImagePattern {
    host: String,
    path: String,
}

/// A file with logins is wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadLogins(String);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct File {
    auths: Option<BTreeMap<String, Entry>>,
    #[serde(default)]
    creds_store: Option<String>,
    #[serde(default)]
    cred_helpers: Option<BTreeMap<String, String>>,
}

#[derive(Default, Deserialize)]
struct Entry {
    #[serde(default)]
    auth: Option<String>,
    #[serde(default)]
    username: Option<String>,
    #[serde(default)]
    password: Option<String>,
    #[serde(default)]
    identitytoken: Option<String>,
}

impl Logins {
    /// Reads a file of either form.
    ///
    /// # Errors
    /// [`BadLogins`] names the entry and the field, and never their contents.
    pub fn parse(bytes: &[u8], owner: Owner) -> Result<Self, BadLogins> {
        let wrong = |error: serde_json::Error| {
            let (line, column) = (error.line(), error.column());
            BadLogins(format!(
                "it is not a Docker configuration (JSON with \"auths\"): see line {line}, column {column}"
            ))
        };
        let fields: BTreeMap<String, serde_json::Value> =
            serde_json::from_slice(bytes).map_err(wrong)?;
        let is_config = ["auths", "credsStore", "credHelpers"]
            .iter()
            .any(|field| fields.contains_key(*field));
        let file: File = if is_config || fields.is_empty() {
            serde_json::from_slice(bytes).map_err(wrong)?
        } else {
            File {
                auths: Some(serde_json::from_slice(bytes).map_err(wrong)?),
                creds_store: None,
                cred_helpers: None,
            }
        };
        let mut logins = Self {
            is_of_node: owner == Owner::Node,
            ..Self::default()
        };
        for (address, entry) in file.auths.unwrap_or_default() {
            if let Some(login) = read(&address, entry, owner)? {
                logins.entries.push((ImagePattern::of(&address), login));
            }
        }
        logins
            .entries
            .sort_by(|(one, _), (other, _)| other.cmp(one));
        let helpers = file.cred_helpers.unwrap_or_default().into_iter();
        let helpers = helpers.map(|(address, helper)| (Some(ImagePattern::of(&address)), helper));
        let mut helpers: Vec<(Option<ImagePattern>, String)> = helpers.collect();
        helpers.sort_by(|(one, _), (other, _)| other.cmp(one));
        let store = file.creds_store.map(|store| (None, store));
        logins.helpers = helpers.into_iter().chain(store).collect();
        Ok(logins)
    }

    /// Logins by the patterns of their images, as a credential provider gives them.
    pub(crate) fn of_patterns(logins: impl Iterator<Item = (String, Login)>) -> Self {
        let entries = logins.map(|(pattern, login)| (ImagePattern::of(&pattern), login));
        let mut entries: Vec<(ImagePattern, Login)> = entries.collect();
        entries.sort_by(|(one, _), (other, _)| other.cmp(one));
        Self {
            entries,
            ..Self::default()
        }
    }

    /// Whether this is the node's own file, and no pull secret.
    pub(crate) fn is_of_node(&self) -> bool {
        self.is_of_node
    }

    /// The logins for a repository with its host, such as `docker.io/library/redis`.
    pub fn matching(&self, repository: &str) -> impl Iterator<Item = &Login> {
        let wanted = ImagePattern::of(repository);
        let entries = self.entries.iter();
        entries.filter_map(move |(place, login)| place.covers(&wanted).then_some(login))
    }

    /// The credential helper that knows a login for a repository. An empty name means none.
    #[must_use]
    pub fn helper(&self, repository: &str) -> Option<&str> {
        let wanted = ImagePattern::of(repository);
        let fits =
            |place: &Option<ImagePattern>| place.as_ref().is_none_or(|place| place.covers(&wanted));
        let found = self.helpers.iter().find(|(place, _)| fits(place));
        let helper = found.map(|(_, helper)| helper.as_str());
        helper.filter(|helper| !helper.is_empty())
    }
}

/// `None` for an entry without a login, as Docker writes it when a program keeps the login.
fn read(address: &str, entry: Entry, owner: Owner) -> Result<Option<Login>, BadLogins> {
    let given = |text: Option<String>| text.filter(|text| !text.is_empty());
    let identity_token: Option<String> = given(entry.identitytoken);
    let (mut user, mut password) = (given(entry.username), given(entry.password));
    if let Some(auth) = given(entry.auth) {
        let (decoded_user, decoded_password) = decode(&auth).ok_or_else(|| {
            BadLogins(format!(
                "auths.{address:?}.auth is not USER:PASSWORD in base64"
            ))
        })?;
        user = Some(decoded_user);
        password = Some(decoded_password);
    }
    if user.is_none() && password.is_none() && identity_token.is_none() {
        return Ok(None);
    }
    Ok(Some(Login {
        owner,
        user: user.unwrap_or_default(),
        password: password.unwrap_or_default(),
        identity_token,
    }))
}

fn decode(auth: &str) -> Option<(String, String)> {
    let config =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    let engine = GeneralPurpose::new(&base64::alphabet::STANDARD, config);
    let text = String::from_utf8(engine.decode(auth.trim()).ok()?).ok()?;
    let (user, password) = text.split_once(':')?;
    Some((user.to_owned(), password.trim_end_matches('\0').to_owned()))
}

impl ImagePattern {
    /// Docker's own registry has several names, and old entries name the version of its API.
    pub(crate) fn of(address: &str) -> Self {
        let address = address.split_once("://").map_or(address, |(_, rest)| rest);
        let (host, path) = address.split_once('/').unwrap_or((address, ""));
        let path = match path.trim_end_matches('/') {
            "v1" | "v2" => "",
            path => path
                .strip_prefix("v1/")
                .or(path.strip_prefix("v2/"))
                .unwrap_or(path),
        };
        let host = match host {
            "index.docker.io" | "registry-1.docker.io" => "docker.io",
            host => host,
        };
        Self {
            host: host.to_owned(),
            path: path.to_owned(),
        }
    }

    pub(crate) fn covers(&self, image: &Self) -> bool {
        let (own, own_port) = self.host.split_once(':').unwrap_or((&self.host, ""));
        let (host, port) = image.host.split_once(':').unwrap_or((&image.host, ""));
        own_port == port
            && image.path.starts_with(&self.path)
            && own.split('.').count() == host.split('.').count()
            && own
                .split('.')
                .zip(host.split('.'))
                .all(|(pattern, part)| fits(pattern.as_bytes(), part.as_bytes()))
    }
}

/// Whether a text has the form of a pattern with `*`, `?` and `[a-z]`. A later `*` never needs an
/// earlier one to give something back, so no pattern takes long.
fn fits(mut pattern: &[u8], mut text: &[u8]) -> bool {
    let mut star: Option<(&[u8], &[u8])> = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            star = Some((rest, text));
            pattern = rest;
            continue;
        }
        let Some((byte, left)) = text.split_first() else {
            return pattern.is_empty();
        };
        if let Some(rest) = fits_one(pattern, *byte) {
            (pattern, text) = (rest, left);
            continue;
        }
        let Some((after, [_, left @ ..])) = star else {
            return false;
        };
        star = Some((after, left));
        (pattern, text) = (after, left);
    }
}

/// The rest of a pattern whose first part fits a byte.
fn fits_one(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    match pattern {
        [b'?', rest @ ..] => Some(rest),
        [b'[', class @ ..] => {
            let end = class.iter().position(|byte| *byte == b']')?;
            is_in_class(&class[..end], byte).then_some(&class[end + 1..])
        }
        [own, rest @ ..] => (*own == byte).then_some(rest),
        [] => None,
    }
}

fn is_in_class(class: &[u8], byte: u8) -> bool {
    let (class, wanted) = match class {
        [b'^', class @ ..] => (class, false),
        class => (class, true),
    };
    let mut rest: &[u8] = class;
    let mut found = false;
    while let [first, after @ ..] = rest {
        let last = match after {
            [b'-', last, after @ ..] => {
                rest = after;
                last
            }
            _ => {
                rest = after;
                first
            }
        };
        found |= (*first..=*last).contains(&byte);
    }
    found == wanted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn users(file: &str, repository: &str) -> Vec<String> {
        let logins = Logins::parse(file.as_bytes(), Owner::Pod).expect("logins");
        let users = logins.matching(repository).map(|login| login.user.clone());
        users.collect()
    }

    #[test]
    fn entries_match_as_kubelet_matches_them() {
        let file = r#"{"auths": {
            "https://index.docker.io/v1/": {"auth": "aHViOnNlY3JldA=="},
            "*.example.com": {"username": "glob", "password": "x"},
            "a.example.com/team": {"username": "team", "password": "x"},
            "a.example.com": {"username": "host", "password": "x"},
            "r[0-9].org:5000": {"username": "port", "password": "x"}
        }}"#;
        for (repository, expected) in [
            ("docker.io/library/redis", vec!["hub"]),
            ("a.example.com/team/app", vec!["team", "host", "glob"]),
            ("b.example.com/app", vec!["glob"]),
            ("a.b.example.com/app", vec![]),
            ("r7.org:5000/app", vec!["port"]),
            ("r7.org/app", vec![]),
        ] {
            assert_eq!(users(file, repository), expected, "{repository}");
        }
    }

    #[test]
    fn a_pattern_of_many_stars_is_quick() {
        let text = [b'a'; 63];
        assert!(!fits(
            "*a".repeat(30).as_bytes(),
            [&text[..], b"b"].concat().as_slice()
        ));
        assert!(fits("*a".repeat(30).as_bytes(), &text) && fits(b"a*c?", b"abcacx"));
    }

    #[test]
    fn the_older_form_is_read_and_secrets_are_not_shown() {
        let file = r#"{"ex.org": {"auth": "dXNlcjpwYXNzOndvcmQ", "email": "a@b"}}"#;
        let logins = Logins::parse(file.as_bytes(), Owner::Node).expect("logins");
        let login = logins.matching("ex.org/a").next().expect("a login");
        assert_eq!(
            (login.user.as_str(), login.password.as_str()),
            ("user", "pass:word")
        );
        assert!(!format!("{logins:?}").contains("pass"), "{logins:?}");
    }

    #[test]
    fn helpers_are_named_and_mistakes_show_no_secret() {
        let file = r#"{"credsStore": "desktop", "credHelpers": {"ex.org": "ecr"},
            "auths": {"ex.org": {}}}"#;
        let logins = Logins::parse(file.as_bytes(), Owner::Node).expect("logins");
        assert_eq!(logins.matching("ex.org/a").count(), 0);
        assert_eq!(logins.helper("ex.org/a"), Some("ecr"));
        assert_eq!(logins.helper("other.org/a"), Some("desktop"));
        for (file, part) in [
            (
                r#"{"auths": {"ex.org": {"auth": "c2VjcmV0"}}}"#,
                "auths.\"ex.org\".auth",
            ),
            (r#"{"auths": {"ex.org": {"auth": "secret"#, "line 1"),
            (r#"{"auths": {"ex.org": "secret"}}"#, "line 1"),
        ] {
            let message = Logins::parse(file.as_bytes(), Owner::Pod)
                .expect_err(part)
                .to_string();
            assert!(
                message.contains(part) && !message.contains("secret"),
                "{message}"
            );
        }
    }
}
