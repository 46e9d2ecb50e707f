//! A watch of ConfigMaps by REST.

use super::objects;
use crate::rest::Rest;
use anyhow::{Context as _, Result};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;

pub struct Watcher {
    _connection: Rest,
    body: Incoming,
    /// The objects are ASCII, so no frame ends inside a character.
    unread: String,
}

impl Watcher {
    pub async fn start(mut rest: Rest, revision: &str) -> Result<Self> {
        let path = objects::path(&format!("configmaps?watch=true&resourceVersion={revision}"));
        let body = rest.stream(&path).await?;
        Ok(Self {
            _connection: rest,
            body,
            unread: String::new(),
        })
    }

    /// Reads to the end of the next event that contains `name`.
    pub async fn wait_for(&mut self, name: &str) -> Result<()> {
        loop {
            while let Some(end) = self.unread.find('\n') {
                let is_found = self.unread[..end].contains(name);
                self.unread.replace_range(..=end, "");
                if is_found {
                    return Ok(());
                }
            }
            let frame = self.body.frame().await.context("the watch ended")??;
            if let Some(data) = frame.data_ref() {
                self.unread.push_str(std::str::from_utf8(data)?);
            }
        }
    }
}

/// The revision from which a watch gets only future events.
pub async fn revision(rest: &mut Rest) -> Result<String> {
    objects::revision(rest, &objects::path("configmaps?limit=1")).await
}
