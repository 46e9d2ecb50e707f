//! kubelet's credential providers: programs that turn the identity of a machine into logins for
//! the registries of its cloud (KEP 2133).
//!
//! They belong to the machine and not to a runtime. So a process [installs](Providers::install)
//! them once, and all its runtimes use them.
//!
//! Invariant: what a provider prints on standard output is never part of a message.

use futures::FutureExt;
use futures::future::join_all;
use parking_lot::{Mutex, RwLock};
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::Instant;

use crate::flights::Flights;
use crate::limits::CREDENTIAL_TIME;
use crate::logins::{ImagePattern, Login, Logins, Owner};
use crate::program;
use crate::registries::duration;
use crate::registry::answer::Reason;

mod config;

static INSTALLED: RwLock<Option<Arc<Providers>>> = RwLock::new(None);

/// The credential providers of a node.
pub struct Providers(Vec<Arc<Provider>>);

/// The configuration of credential providers cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {message}", file.display())]
pub struct BadProviders {
    file: PathBuf,
    message: String,
}

/// The logins that a provider gave, or why it gave none.
type Answer = Result<Arc<Logins>, String>;

struct Provider {
    name: String,
    program: PathBuf,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    /// Of requests and responses.
    api_version: String,
    patterns: Vec<ImagePattern>,
    default_cache_time: Duration,
    cache: Mutex<HashMap<(CacheKeyType, String), Cached>>,
    runs: Flights<Answer>,
}

/// For which images a response may be used again.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Deserialize)]
enum CacheKeyType {
    Image,
    Registry,
    Global,
}

struct Cached {
    logins: Arc<Logins>,
    since: Instant,
    time: Duration,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    api_version: String,
    kind: String,
    cache_key_type: CacheKeyType,
    cache_duration: Option<String>,
    auth: Option<BTreeMap<String, AuthConfig>>,
}

#[derive(Deserialize)]
struct AuthConfig {
    #[serde(default)]
    username: String,
    #[serde(default)]
    password: String,
}

impl Providers {
    /// Reads a `CredentialProviderConfig` in YAML or JSON, or a directory of them. The programs
    /// that it names must be in `bin_dir`.
    ///
    /// # Errors
    /// [`BadProviders`] names the file and the field.
    pub fn read(config: &Path, bin_dir: &Path) -> Result<Self, BadProviders> {
        let providers: Vec<Provider> = config::read(config, bin_dir)?;
        Ok(Self(providers.into_iter().map(Arc::new).collect()))
    }

    /// From here on, all pulls of this process use these providers.
    pub fn install(self) {
        *INSTALLED.write() = Some(Arc::new(self));
    }

    pub(crate) fn installed() -> Option<Arc<Self>> {
        INSTALLED.read().clone()
    }

    /// The answers of the providers that match a repository with its host, in their order.
    pub(crate) async fn ask(&self, place: &str) -> Vec<Answer> {
        let image = ImagePattern::of(place);
        let matches = |provider: &&Arc<Provider>| {
            let mut patterns = provider.patterns.iter();
            patterns.any(|pattern| pattern.covers(&image))
        };
        let asked = self.0.iter().filter(matches);
        join_all(Vec::from_iter(asked.map(|provider| provider.ask(place)))).await
    }
}

impl fmt::Debug for Providers {
    /// Arguments and variables can be secrets, so only the names are shown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.0.iter().map(|provider| &provider.name);
        f.debug_list().entries(names).finish()
    }
}

impl CacheKeyType {
    fn key(self, place: &str) -> (Self, String) {
        let part: &str = match self {
            Self::Image => place,
            Self::Registry => place.split('/').next().unwrap_or_default(),
            Self::Global => "",
        };
        (self, part.to_owned())
    }
}

impl Provider {
    async fn ask(self: &Arc<Self>, place: &str) -> Answer {
        if let Some(logins) = self.cached(place) {
            return Ok(logins);
        }
        let run = self.runs.join(place.to_owned(), || {
            let (provider, place) = (Arc::clone(self), place.to_owned());
            async move { provider.run(&place).await }.boxed()
        });
        let named = |why: String| format!("the credential provider {:?} {why}", self.name);
        run.await.map_err(named)
    }

    fn cached(&self, place: &str) -> Option<Arc<Logins>> {
        use CacheKeyType::{Global, Image, Registry};
        let mut cache = self.cache.lock();
        cache.retain(|_, cached| cached.since.elapsed() < cached.time);
        let mut keys = [Image, Registry, Global].into_iter();
        let found = keys.find_map(|kind| cache.get(&kind.key(place)));
        found.map(|cached| Arc::clone(&cached.logins))
    }

    async fn run(&self, place: &str) -> Answer {
        let request = serde_json::json!({
            "apiVersion": self.api_version,
            "kind": "CredentialProviderRequest",
            "image": place,
        });
        let mut command = Command::new(&self.program);
        command.args(&self.arguments);
        command.envs(self.environment.iter().cloned());
        let input = format!("{request}\n");
        let output = program::run(command, input.as_bytes(), CREDENTIAL_TIME).await?;
        if !output.status.success() {
            let reason = Reason::new(&String::from_utf8_lossy(&output.stderr));
            return Err(format!("failed ({}){reason}", output.status));
        }
        let response: Option<Response> = serde_json::from_slice(&output.stdout).ok();
        let response = response.filter(|response| response.kind == "CredentialProviderResponse");
        let response: Response = response.ok_or(
            "did not answer with a CredentialProviderResponse whose cacheKeyType is Image, \
             Registry or Global",
        )?;
        if response.api_version != self.api_version {
            return Err(format!("did not answer in {}", self.api_version));
        }
        let time: Duration = match response.cache_duration.as_deref() {
            None => self.default_cache_time,
            // The time until a token expires can be negative.
            Some(text) if text.starts_with('-') => Duration::ZERO,
            Some(text) => duration(text).ok_or("answered with an unreadable cacheDuration")?,
        };
        let entries = response.auth.unwrap_or_default().into_iter();
        let logins = entries.map(|(pattern, auth)| (pattern, auth.into_login()));
        let logins = Arc::new(Logins::of_patterns(logins));
        if !time.is_zero() {
            let cached = Cached {
                logins: Arc::clone(&logins),
                since: Instant::now(),
                time,
            };
            let key = response.cache_key_type.key(place);
            self.cache.lock().insert(key, cached);
        }
        Ok(logins)
    }
}

impl AuthConfig {
    fn into_login(self) -> Login {
        Login {
            owner: Owner::Node,
            user: self.username,
            password: self.password,
            identity_token: None,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
