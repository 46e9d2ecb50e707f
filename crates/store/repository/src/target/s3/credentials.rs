//! The keys for each request: those of the setting, or those of this process's environment.
//!
//! The environment names one source. If that source fails or is incomplete, no other one is asked.

use super::failure::{Failure, Kind};
use super::transport::{Route, Transport, wait};
use crate::S3Access;
use crate::limits::{CREDENTIALS_FILE_BYTES, S3_SILENCE};
use object_store::HeaderValue;
use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use pontoon_trust::Trust;
use std::collections::HashMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Reads a variable of the environment.
type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) enum Credentials {
    Fixed(Arc<AwsCredential>),
    /// Another program renews the file, so each request reads it.
    File {
        path: PathBuf,
        profile: String,
    },
    /// `object_store` renews these five minutes before they expire.
    Role(AwsCredentialProvider),
}

pub(super) fn check(access: &S3Access) -> Result<(), &'static str> {
    let keys = [&access.access_key_id, &access.secret_access_key];
    let given = keys.iter().filter(|it| !it.trim().is_empty()).count();
    match (access.from_server_environment, given) {
        (true, 0) | (false, 2) => Ok(()),
        (true, _) => Err("S3 takes keys or the server's environment, but not both"),
        (false, _) => Err("S3 needs an access key id and a secret access key"),
    }
}

impl Credentials {
    pub(super) fn given(access: &S3Access) -> Self {
        let token = access.session_token.as_deref().map(str::trim);
        Self::Fixed(Arc::new(AwsCredential {
            key_id: access.access_key_id.trim().to_owned(),
            secret_key: access.secret_access_key.trim().to_owned(),
            token: token.filter(|it| !it.is_empty()).map(str::to_owned),
        }))
    }

    /// The variables are those of the AWS SDKs. It sends no request.
    pub(super) fn of_environment(variables: Variables<'_>, trust: &Trust) -> Result<Self, String> {
        let variable = |name: &str| variables(name).filter(|it| !it.is_empty());
        if variable("AWS_ACCESS_KEY_ID").is_some() {
            let keys = keys(&variable).ok_or("AWS_ACCESS_KEY_ID needs AWS_SECRET_ACCESS_KEY")?;
            return Ok(Self::Fixed(keys));
        }
        if let Some(token_file) = variable("AWS_WEB_IDENTITY_TOKEN_FILE") {
            return web_identity(token_file, &variable, trust);
        }
        let usual = variable("HOME").map(|home| Path::new(&home).join(".aws/credentials"));
        let named = variable("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
        if let Some(path) = named.or_else(|| usual.filter(|it| it.exists())) {
            let profile = variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
            return Ok(Self::File { path, profile });
        }
        for (name, missing) in [
            ("AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY_ID"),
            ("AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"),
            (
                "AWS_PROFILE",
                "~/.aws/credentials or AWS_SHARED_CREDENTIALS_FILE",
            ),
        ] {
            if variable(name).is_some() {
                return Err(format!("{name} needs {missing}"));
            }
        }
        machine_role(&variable, trust)
    }

    pub(super) fn expire(&self) -> bool {
        !matches!(self, Self::Fixed(keys) if keys.token.is_none())
    }

    pub(super) fn current(&self) -> Result<Arc<AwsCredential>, Failure> {
        let missing = |why: String| Failure::new(Kind::NoCredentials, &why);
        match self {
            Self::Fixed(keys) => Ok(Arc::clone(keys)),
            Self::File { path, profile } => {
                read(path, profile).map_err(|why| missing(format!("{}: {why}", path.display())))
            }
            Self::Role(provider) => {
                let provider = Arc::clone(provider);
                let keys = wait(async move {
                    // Callers queue for one renewal, so the transport's limit is not enough.
                    let keys = tokio::time::timeout(S3_SILENCE, provider.get_credential()).await;
                    Ok(keys.map_err(|late| Failure::caused_by(Kind::Outage, &late))??)
                });
                keys.map_err(|it| missing(format!("the request for a role failed: {}", it.detail)))
            }
        }
    }
}

fn web_identity(
    token_file: String,
    variable: Variables<'_>,
    trust: &Trust,
) -> Result<Credentials, String> {
    let arn = variable("AWS_ROLE_ARN").ok_or("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN")?;
    let session = variable("AWS_ROLE_SESSION_NAME").unwrap_or_else(|| "pontoon".to_owned());
    let mut builder = AmazonS3Builder::new()
        .with_config(Key::WebIdentityTokenFile, token_file)
        .with_config(Key::RoleArn, arn)
        .with_config(Key::RoleSessionName, session);
    if let Some(region) = variable("AWS_REGION") {
        builder = builder.with_region(region);
    }
    let mut route = Route::Proxied;
    if let Some(url) = variable("AWS_ENDPOINT_URL_STS").or_else(|| variable("AWS_ENDPOINT_URL")) {
        route = Route::to(&url);
        builder = builder.with_config(Key::StsEndpoint, url);
    }
    role(builder, Transport::new(trust.clone(), route)?)
}

/// The role of the container, or else of the instance. A proxy would get its own role.
fn machine_role(variable: Variables<'_>, trust: &Trust) -> Result<Credentials, String> {
    let mut transport = Transport::new(trust.clone(), Route::Direct)?;
    let mut builder = AmazonS3Builder::new();
    let disabled = variable("AWS_EC2_METADATA_DISABLED").unwrap_or_default();
    if let Some(path) = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
        builder = builder.with_config(Key::ContainerCredentialsRelativeUri, path);
    } else if let Some(url) = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") {
        let file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
        let token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").filter(|_| file.is_none());
        transport.authorization = (token.as_deref().map(HeaderValue::from_str).transpose())
            .map_err(|_| "AWS_CONTAINER_AUTHORIZATION_TOKEN is not valid in a header")?;
        // Without a file, `object_store` would ignore the URL and ask for the instance's role.
        // It is given no other address for that either.
        let file = file.as_deref().unwrap_or("/dev/null");
        builder = builder
            .with_metadata_endpoint(&url)
            .with_config(Key::ContainerCredentialsFullUri, url)
            .with_config(Key::ContainerAuthorizationTokenFile, file);
    } else if disabled.eq_ignore_ascii_case("true") {
        return Err("the environment names no credentials for S3".to_owned());
    } else if let Some(url) = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        builder = builder.with_metadata_endpoint(url.trim_end_matches('/'));
    }
    role(builder, transport)
}

/// `object_store` makes its providers only as a part of a client.
fn role(builder: AmazonS3Builder, transport: Transport) -> Result<Credentials, String> {
    let builder = builder.with_bucket_name("unused");
    let client = builder.with_http_connector(transport).build();
    let client = client.map_err(|error| error.to_string())?;
    Ok(Credentials::Role(Arc::clone(client.credentials())))
}

fn keys(variable: Variables<'_>) -> Option<Arc<AwsCredential>> {
    let value = |name: &str| variable(name).filter(|it| !it.is_empty());
    Some(Arc::new(AwsCredential {
        key_id: value("AWS_ACCESS_KEY_ID")?,
        secret_key: value("AWS_SECRET_ACCESS_KEY")?,
        token: value("AWS_SESSION_TOKEN"),
    }))
}

/// One profile of a file like `~/.aws/credentials`.
fn read(path: &Path, profile: &str) -> io::Result<Arc<AwsCredential>> {
    let text = io::read_to_string(std::fs::File::open(path)?.take(CREDENTIALS_FILE_BYTES))?;
    let (mut entries, mut section) = (HashMap::<String, String>::new(), profile);
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|it| it.split_once(']')) {
            section = name.trim();
        } else if let Some((name, value)) = line.split_once('=').filter(|_| section == profile) {
            entries.insert(name.trim().to_uppercase(), value.trim().to_owned());
        }
    }
    keys(&|name| entries.get(name).cloned())
        .ok_or_else(|| io::Error::other(format!("it has no keys for the profile {profile}")))
}
