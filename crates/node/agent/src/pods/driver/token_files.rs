//! The tokens of service accounts in a pod's volumes: which the pod asks for, and when each is to
//! be renewed.
//!
//! An agent that starts again goes on with the token in the volume. That is in memory, and only a
//! server makes tokens. So the pod's directory has a copy that only the agent reads, with which the
//! pod starts after a reboot while no server answers.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use pontoon_identity::account_token::lifetime;
use pontoon_lifecycle::internal::volumes;
use pontoon_volumes::internal::{TokenFile, Tokens};
use pontoon_world::Clock;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

/// Kubernetes' default for a source that does not say how long its token lasts, in seconds.
const SECONDS: i64 = 3_600;

/// A token is renewed after this share of its life, in percent, as kubelet does.
const RENEWAL_PERCENT: i64 = 80;

/// A token is renewed after this time, however long it lasts, as kubelet does.
const RENEWAL_MAX: SignedDuration = SignedDuration::from_hours(24);

/// The copy of a pod's tokens, beside its directory of volumes.
const COPY: &str = "tokens.json";

/// A token that a pod asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) place: TokenFile,
    /// Empty for the API itself.
    pub(crate) audience: String,
    pub(crate) seconds: i64,
}

/// The tokens that a pod's volumes ask for.
pub(crate) fn wanted(pod: &Pod) -> Vec<Wanted> {
    let sources = volumes(pod).flat_map(|volume| {
        let projected = volume.projected.iter();
        let sources = projected.flat_map(|projected| projected.sources.iter().flatten());
        sources.filter_map(move |source| Some((volume, source.service_account_token.as_ref()?)))
    });
    sources
        .map(|(volume, source)| Wanted {
            place: (volume.name.clone(), source.path.clone()),
            audience: source.audience.clone().unwrap_or_default(),
            seconds: source.expiration_seconds.unwrap_or(SECONDS),
        })
        .collect()
}

/// The token that is in its file, or else in the copy. `None` when there is none, or something else.
pub(crate) fn present(directory: &Path, place: &TokenFile) -> Option<String> {
    let (volume, path) = place;
    let in_volume = fs::read_to_string(directory.join(volume).join(path)).ok();
    let token = in_volume.or_else(|| copied(directory).remove(place))?;
    lifetime(&token).map(|_| token)
}

fn copied(directory: &Path) -> Tokens {
    let bytes = fs::read(directory.with_file_name(COPY)).unwrap_or_default();
    Tokens::from_iter(serde_json::from_slice::<Vec<_>>(&bytes).unwrap_or_default())
}

/// Brings the copy up to date. It is not synced: a pod that loses it waits for a server.
pub(crate) fn keep_copy(directory: &Path, tokens: &Tokens) -> io::Result<()> {
    if tokens.is_empty() || copied(directory) == *tokens {
        return Ok(());
    }
    let mut options = fs::File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(directory.with_file_name(COPY))?;
    file.write_all(&serde_json::to_vec(&Vec::from_iter(tokens))?)
}

/// When each token of a pod is to be renewed on the monotonic clock. So a clock that was set back
/// does not let a token expire.
#[derive(Debug, Default)]
pub(crate) struct Renewals(BTreeMap<TokenFile, (String, Duration)>);

impl Renewals {
    /// The time until a token is due by either clock. The time of day counts too, because the
    /// monotonic clock stands still while a machine sleeps.
    pub(crate) fn left(&mut self, place: &TokenFile, token: &str, clock: &dyn Clock) -> Duration {
        let (due, monotonic) = (renewal(token), clock.monotonic());
        let until_due = |from| Duration::try_from(due.duration_since(from)).unwrap_or_default();
        let known = self.0.entry(place.clone()).or_default();
        if known.0 != token {
            let issued = lifetime(token).and_then(|(at, _)| Timestamp::from_second(at).ok());
            let period = issued.map_or(Duration::ZERO, until_due);
            *known = (token.to_owned(), monotonic + period);
        }
        until_due(clock.now()).min(known.1.saturating_sub(monotonic))
    }
}

/// The time of day at which a token is to be renewed.
fn renewal(token: &str) -> Timestamp {
    let Some((issued, expires)) = lifetime(token) else {
        return Timestamp::MIN;
    };
    let share = expires
        .saturating_sub(issued)
        .saturating_mul(RENEWAL_PERCENT)
        / 100;
    let after = share.min(RENEWAL_MAX.as_secs());
    Timestamp::from_second(issued.saturating_add(after)).unwrap_or(Timestamp::MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    #[test]
    fn a_token_is_renewed_after_most_of_its_life_and_at_the_latest_after_a_day() {
        let token = |life: i64| {
            let claims = format!(r#"{{"iat":1000,"exp":{}}}"#, 1_000 + life);
            format!("h.{}.s", URL_SAFE_NO_PAD.encode(claims))
        };
        let after = |life| renewal(&token(life)).as_second() - 1_000;
        assert_eq!(after(1_000), 800);
        assert_eq!(after(3_607), 2_885);
        assert_eq!(after(31_536_000), 86_400);
        assert_eq!(renewal("gibberish"), Timestamp::MIN);
    }
}
