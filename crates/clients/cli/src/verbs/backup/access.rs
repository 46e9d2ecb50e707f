//! What opens a target: its passphrase, and for S3 the keys.

use crate::files;
use pontoon_client::messages::S3Credentials;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// Flags that say how S3 is reached. The keys are never flags, because `ps` shows those.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct AccessArgs {
    /// The URL of the S3 server [default: $AWS_ENDPOINT_URL_S3 or $AWS_ENDPOINT_URL].
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// A file with the S3 keys, as ~/.aws/credentials or as lines of AWS_*=VALUE [default: the AWS_* variables].
    #[arg(long, value_name = "FILE")]
    credentials_file: Option<PathBuf>,
}

impl AccessArgs {
    /// The credentials for a location, if it is in S3. `variable` reads the environment.
    ///
    /// # Errors
    /// Says what is missing or cannot be read.
    pub fn credentials(
        &self,
        location: &str,
        variable: fn(&str) -> Option<String>,
    ) -> Result<Option<S3Credentials>, String> {
        if !location.starts_with("s3://") {
            if self.endpoint.is_some() || self.credentials_file.is_some() {
                return Err(
                    "--endpoint and --credentials-file go with a target s3://BUCKET/PREFIX".into(),
                );
            }
            return Ok(None);
        }
        let variable = |name: &str| variable(name).filter(|value| !value.is_empty());
        let profile = variable("AWS_PROFILE").unwrap_or_else(|| "default".into());
        let file = self.credentials_file.as_deref().map(text).transpose()?;
        let file = file.map(|text| entries(&text, &profile));
        // Keys are never mixed from two places.
        let key = |name: &str| match &file {
            Some(file) => file.get(name).cloned(),
            None => variable(&format!("AWS_{name}")),
        };
        let setting = |name: &str| key(name).or_else(|| variable(&format!("AWS_{name}")));
        let (Some(access_key_id), Some(secret_access_key)) =
            (key("ACCESS_KEY_ID"), key("SECRET_ACCESS_KEY"))
        else {
            return Err(match &self.credentials_file {
                Some(path) => format!("{} has no aws_access_key_id and aws_secret_access_key for the profile {profile}", path.display()),
                None => "S3 needs keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --credentials-file".into(),
            });
        };
        let endpoint = (self.endpoint.clone())
            .or_else(|| setting("ENDPOINT_URL_S3"))
            .or_else(|| setting("ENDPOINT_URL"));
        let authorities = setting("CA_BUNDLE").map(|path| text(Path::new(&path)));
        Ok(Some(S3Credentials {
            endpoint: endpoint.ok_or(
                "S3 needs the URL of its server: give --endpoint, or set AWS_ENDPOINT_URL",
            )?,
            region: (setting("REGION").or_else(|| setting("DEFAULT_REGION"))).unwrap_or_default(),
            access_key_id,
            secret_access_key,
            session_token: key("SESSION_TOKEN").unwrap_or_default(),
            ca_pem: authorities.transpose()?.unwrap_or_default(),
        }))
    }

    /// The passphrase in a file. As for restic, white space around it does not count.
    ///
    /// # Errors
    /// When the file cannot be read or is empty.
    pub fn passphrase(path: &Path) -> Result<String, String> {
        match text(path)?.trim() {
            "" => Err(format!(
                "{} is empty: write the passphrase into it",
                path.display()
            )),
            passphrase => Ok(passphrase.to_owned()),
        }
    }
}

fn text(path: &Path) -> Result<String, String> {
    files::read_text(path).map_err(|error| error.to_string())
}

/// The `NAME = VALUE` lines outside of sections and in the profile's. Names are in upper case,
/// without `AWS_`.
fn entries(text: &str, profile: &str) -> HashMap<String, String> {
    let (mut found, mut counts) = (HashMap::new(), true);
    for line in pontoon_api::text::lines(text).map(str::trim) {
        if let Some(section) = line.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            counts = section.trim().trim_start_matches("profile ") == profile;
        } else if let Some((name, value)) = line.split_once('=').filter(|_| counts) {
            let name = name.trim_start_matches("export ").trim().to_uppercase();
            let value = value.trim().trim_matches(['"', '\'']);
            found.insert(name.trim_start_matches("AWS_").to_owned(), value.to_owned());
        }
    }
    found
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn keys_come_from_either_kind_of_file_and_are_not_mixed_with_the_environment() {
        let variable = |name: &str| match name {
            "AWS_ENDPOINT_URL" => Some("https://s3.test".to_owned()),
            "AWS_SESSION_TOKEN" => Some("of other keys".to_owned()),
            _ => None,
        };
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys");
        let args = AccessArgs {
            endpoint: None,
            credentials_file: Some(path.clone()),
        };
        for text in [
            "\u{feff}[default]\r\naws_access_key_id = id\r\naws_secret_access_key = a=b\r\n[other]\r\naws_access_key_id = no\r\n",
            "# keys\nexport AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=\"a=b\"\n#AWS_ACCESS_KEY_ID=old",
        ] {
            std::fs::write(&path, text).unwrap();
            let found = args.credentials("s3://bucket", variable).unwrap().unwrap();
            let found = [
                found.endpoint,
                found.access_key_id,
                found.secret_access_key,
                found.session_token,
            ];
            assert_eq!(found, ["https://s3.test", "id", "a=b", ""]);
        }
        let missing = AccessArgs::default().credentials("s3://bucket", variable);
        assert!(missing.unwrap_err().contains("AWS_ACCESS_KEY_ID"));
    }
}
