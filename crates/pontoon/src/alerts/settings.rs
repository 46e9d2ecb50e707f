//! Reads the Secret. A mistake costs only the receiver that has it, and no error quotes a token.

use super::alertmanager::{self, Alertmanager};
use super::formats::{Format, parameter};
use super::receiver::{Channel, Target};
use super::{mail::Mailer, webhook::Webhook};
use crate::limits::{ALERT_AFTER, ALERT_RECEIVERS};
use clap::ValueEnum as _;
use k8s_openapi::api::core::v1::Secret;
use pontoon_operations::internal::parse_duration;
use reqwest::Url;
use std::{collections::BTreeMap, time::Duration};

const HEARTBEAT: &str = "heartbeat";
const FIELDS: [&str; 8] = [
    "url",
    "format",
    "authorization",
    "ca.crt",
    "from",
    "to",
    "username",
    "password",
];
const HTTP: &str = "an address that begins with https:// or http://";
const FORMATS: &str = "json, slack, discord, teams, ntfy, telegram or alertmanager";

/// The keys of one receiver, without its name.
pub(super) type Fields = BTreeMap<String, String>;

pub(super) struct Settings {
    /// How much bad time raises an alert, and how much calm ends it.
    pub(super) after: Duration,
    pub(super) console: Option<Url>,
    /// By name. Keys without a prefix have the empty name.
    pub(super) receivers: BTreeMap<String, Result<Target, SettingError>>,
    /// The mistakes that belong to no receiver.
    pub(super) errors: Vec<SettingError>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum SettingError {
    #[error("its key {0} must hold {1}")]
    Invalid(&'static str, &'static str),
    #[error("{0}: {1}")]
    Unreadable(String, String),
    #[error("its key {0:?} is none of after, console-url, {all}", all = FIELDS.join(", "))]
    Unknown(String),
    #[error("its key {0} does not apply to this kind of receiver")]
    Unused(String),
    #[error("ca.crt holds no certificate")]
    NoCertificate,
    #[error("a password needs TLS, so use smtp:// or smtps://")]
    PasswordInClear,
    #[error("it needs both username and password, or neither")]
    HalfLogin,
    #[error("only the first {max} receivers are used", max = ALERT_RECEIVERS)]
    TooMany,
    #[error("its HTTP client cannot be set up")]
    Client(#[from] reqwest::Error),
}

impl Settings {
    pub(super) fn read(secret: &Secret) -> Self {
        let mut settings = Self {
            after: ALERT_AFTER,
            console: None,
            receivers: BTreeMap::new(),
            errors: Vec::new(),
        };
        let mut all = BTreeMap::new();
        for (key, bytes) in secret.data.iter().flatten() {
            let result = settings.set(key, &bytes.0, &mut all);
            settings.errors.extend(result.err());
        }
        if all.is_empty() {
            settings.errors.push(SettingError::Invalid("url", HTTP));
        } else if all.len() > ALERT_RECEIVERS {
            settings.errors.push(SettingError::TooMany);
        }
        for (name, mut fields) in all.into_iter().take(ALERT_RECEIVERS) {
            let target = target(&name, &mut fields).and_then(|it| match fields.pop_first() {
                Some((key, _)) => Err(SettingError::Unused(key)),
                None => Ok(it),
            });
            settings.receivers.insert(name, target);
        }
        settings
    }

    fn set(
        &mut self,
        key: &str,
        bytes: &[u8],
        all: &mut BTreeMap<String, Fields>,
    ) -> Result<(), SettingError> {
        let unreadable =
            |why: &dyn ToString| SettingError::Unreadable(key.to_owned(), why.to_string());
        let text = pontoon_api::text::read(bytes).map_err(|why| unreadable(&why))?;
        let text = text.trim();
        match key
            .split_once('.')
            .filter(|_| key != "ca.crt")
            .unwrap_or(("", key))
        {
            ("", "after") => self.after = parse_duration(text).map_err(|why| unreadable(&why))?,
            ("", "console-url") => {
                let url = Url::parse(text).ok().filter(is_http);
                self.console = Some(url.ok_or(SettingError::Invalid("console-url", HTTP))?);
            }
            (name, field) if FIELDS.contains(&field) => {
                all.entry(name.to_owned())
                    .or_default()
                    .insert(field.to_owned(), text.to_owned());
            }
            _ => return Err(SettingError::Unknown(key.to_owned())),
        }
        Ok(())
    }
}

fn is_http(url: &Url) -> bool {
    ["http", "https"].contains(&url.scheme())
}

fn target(name: &str, fields: &mut Fields) -> Result<Target, SettingError> {
    let url = match fields.remove("url").and_then(|it| Url::parse(&it).ok()) {
        Some(url) if is_http(&url) => url,
        _ if name == HEARTBEAT => return Err(SettingError::Invalid("url", HTTP)),
        Some(url) if ["smtp", "smtps", "smtp+insecure"].contains(&url.scheme()) => {
            return Ok(Target::Messages(Channel::Mail(Box::new(Mailer::new(
                &url, fields,
            )?))));
        }
        _ => {
            let wanted = "an address that begins with https://, http://, smtp:// or smtps://";
            return Err(SettingError::Invalid("url", wanted));
        }
    };
    let webhook = Webhook::new(
        url.clone(),
        fields.remove("authorization"),
        fields.remove("ca.crt"),
    )?;
    if name == HEARTBEAT {
        return Ok(Target::Heartbeat(webhook));
    }
    let detected = url
        .path()
        .ends_with(alertmanager::PATH)
        .then_some("alertmanager");
    let format = match fields.remove("format").as_deref().or(detected) {
        Some("alertmanager") => return Ok(Target::Alertmanager(Alertmanager::new(webhook))),
        Some(word) => {
            Format::from_str(word, false).map_err(|_| SettingError::Invalid("format", FORMATS))?
        }
        None => Format::detect(&url),
    };
    if format == Format::Telegram && parameter(&url, "chat_id").is_none() {
        return Err(SettingError::Invalid("url", "?chat_id=ID for Telegram"));
    }
    Ok(Target::Messages(Channel::Webhook(webhook, format)))
}
