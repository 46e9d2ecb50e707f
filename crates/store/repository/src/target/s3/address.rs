//! The URL and the region of a bucket. Pure.

use super::failure::{Failure, Kind};
use crate::target::{S3Access, is_path};
use reqwest::Url;
use serde::{Deserialize, Serialize};

/// Where a request names its bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AddressStyle {
    /// `https://HOST/BUCKET/KEY`.
    Path,
    /// `https://BUCKET.HOST/KEY`.
    Virtual,
}

pub(super) struct Address {
    /// Of the bucket, without a slash at its end.
    pub(super) url: String,
    pub(super) region: String,
    pub(super) bucket: String,
    pub(super) prefix: String,
    endpoint: Url,
}

/// The endpoint with its scheme.
pub(crate) fn endpoint(access: &S3Access) -> String {
    let given = access.endpoint.as_deref().unwrap_or_default();
    match given.trim().trim_end_matches('/') {
        given if given.contains("://") => given.to_owned(),
        given => format!("https://{given}"),
    }
}

pub(super) fn aws_endpoint(region: &str) -> String {
    let country = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://s3.{region}.amazonaws.com{country}")
}

/// A region can become a part of a host's name, so it has no dot and no slash.
pub(super) fn is_region(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    (1..64).contains(&text.len()) && text.bytes().all(is_plain)
}

/// The region that belongs to the host of a known provider.
fn region_of(host: &str) -> Option<&str> {
    let labels: Vec<&str> = host.trim_end_matches(".cn").split('.').collect();
    match labels[..] {
        [.., "r2", "cloudflarestorage", "com"] | [.., "storage", "googleapis", "com"] => {
            Some("auto")
        }
        [
            ..,
            "s3" | "s3-fips" | "dualstack",
            region,
            "amazonaws",
            "com",
        ]
        | [.., "s3", region, "backblazeb2", "com"] => Some(region),
        _ => None,
    }
}

impl Address {
    /// Of `BUCKET[/PREFIX]`. It takes the settings as they are.
    pub(super) fn new(place: &str, access: &S3Access) -> Result<Self, String> {
        if !is_path(place) {
            return Err("a bucket and a prefix have only letters, digits and `-_./`".to_owned());
        }
        let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
        let is_bare = |url: &Url| {
            matches!(url.scheme(), "http" | "https")
                && url.username().is_empty()
                && url.password().or(url.query()).or(url.fragment()).is_none()
        };
        let endpoint = (Url::parse(&endpoint(access)).ok().filter(is_bare)).ok_or(
            "S3 needs a region of AWS, or an endpoint such as https://s3.example.com, without credentials in it",
        )?;
        let base = endpoint.as_str().trim_end_matches('/');
        let url = match access.address_style {
            Some(AddressStyle::Virtual) if endpoint.domain().is_none() => {
                return Err("the address style `virtual` needs an endpoint with a DNS name".into());
            }
            Some(AddressStyle::Virtual) => base.replacen("://", &format!("://{bucket}."), 1),
            Some(AddressStyle::Path) | None => format!("{base}/{bucket}"),
        };
        let region = (access.region.as_deref()).or_else(|| region_of(endpoint.domain()?));
        Ok(Self {
            url,
            region: region.unwrap_or("us-east-1").trim().to_owned(),
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            endpoint,
        })
    }

    pub(super) fn is_backblaze(&self) -> bool {
        self.host().ends_with(".backblazeb2.com")
    }

    /// The settings to try first, and then. Providers show URLs that contain the bucket. But the
    /// server `backup.example.com` can also have a bucket `backup`, so only a request can decide.
    pub(super) fn readings(&self, given: &S3Access) -> (S3Access, Option<S3Access>) {
        let (bucket, base) = (&self.bucket, self.endpoint.as_str().trim_end_matches('/'));
        let (mut other, suffix) = (given.clone(), format!("/{bucket}"));
        if self.endpoint.path().ends_with(&suffix) {
            other.endpoint = base.strip_suffix(&suffix).map(str::to_owned);
        } else if self.host().starts_with(&format!("{bucket}.")) {
            other.endpoint = Some(base.replacen(&format!("://{bucket}."), "://", 1));
            other.address_style = Some(AddressStyle::Virtual);
        } else {
            return (other, None);
        }
        match given.address_style {
            Some(AddressStyle::Virtual) => (other, Some(given.clone())),
            _ => (given.clone(), Some(other)),
        }
    }

    /// Changes `access` as a refusal of this address suggests. False if it suggests nothing. The
    /// server cannot name a host: only a regional endpoint of AWS is exchanged, for another one.
    pub(super) fn correct(&self, access: &mut S3Access, failure: &Failure) -> bool {
        if failure.kind == Kind::WrongStyle && access.address_style.is_none() {
            access.address_style = Some(AddressStyle::Virtual);
            return true;
        }
        let (before, of_host) = (access.clone(), region_of(self.host()));
        let region = failure.region.as_deref().or(of_host);
        let Some(region) = region.filter(|_| !failure.may_pass()) else {
            return false;
        };
        if region != self.region {
            access.region = Some(region.to_owned());
        }
        let is_regional = of_host.is_some_and(|it| aws_endpoint(it) == endpoint(&before));
        if is_regional || self.host() == "s3.amazonaws.com" {
            access.endpoint = Some(aws_endpoint(region));
        }
        *access != before
    }

    fn host(&self) -> &str {
        self.endpoint.domain().unwrap_or_default()
    }
}
