//! The settings of the web console.

use super::{ConfigError, Values};
use std::net::SocketAddr;
use std::path::PathBuf;

#[derive(Debug, Clone)]
pub(crate) struct Console {
    /// `None` when the console is off.
    pub(crate) listen: Option<SocketAddr>,
    /// Where browsers reach it.
    pub(crate) url: Option<String>,
    /// The files of its certificate and its key.
    pub(crate) tls: Option<(PathBuf, PathBuf)>,
}

impl Console {
    pub(super) fn read(values: &Values) -> Result<Self, ConfigError> {
        Ok(Self {
            listen: values.listener("console-listen")?,
            url: values.parsed("console-url", url)?,
            tls: values.pair("console-tls-cert", "console-tls-key")?,
        })
    }
}

fn url(text: &str) -> Result<String, &'static str> {
    match text.parse::<http::Uri>() {
        Ok(url) if matches!(url.scheme_str(), Some("http" | "https")) => Ok(text.to_owned()),
        _ => Err("write a URL such as https://console.example.com"),
    }
}
