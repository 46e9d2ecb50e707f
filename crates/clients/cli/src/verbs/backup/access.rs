//! What opens a target: its passphrase, and for S3 the keys.

use pontoon_client::internal::messages::S3Credentials;
use pontoon_operations::internal::files;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// Flags that say how S3 is reached. The keys are never flags, because `ps` shows those.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub struct AccessArgs {
    /// The URL of the S3 server [default: $AWS_ENDPOINT_URL_S3 or $AWS_ENDPOINT_URL, or else AWS in the region].
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// The region of the bucket [default: $AWS_REGION, or what the endpoint or its server says].
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// Whether the bucket's name goes into the path or the host name [default: path, if the server allows it].
    #[arg(long, value_name = "STYLE", value_parser = ["path", "virtual"])]
    address_style: Option<String>,
    /// Store no keys: each server gets and renews its own, from a credentials file, a web identity, or the role of its container or instance.
    #[arg(long, conflicts_with = "credentials_file")]
    from_server_environment: bool,
    /// A file with the S3 keys, as ~/.aws/credentials or as lines of AWS_*=VALUE [default: the AWS_* variables].
    #[arg(long, value_name = "FILE")]
    credentials_file: Option<PathBuf>,
}

impl AccessArgs {
    /// The settings for a location, if it is in S3. `variable` reads the environment.
    ///
    /// # Errors
    /// Says what is missing or cannot be read.
    #[doc(hidden)]
    pub fn s3_settings(
        &self,
        location: &str,
        variable: fn(&str) -> Option<String>,
    ) -> Result<Option<S3Credentials>, String> {
        if !location.starts_with("s3://") {
            if *self != Self::default() {
                return Err(
                    "--region, --address-style, --from-server-environment, --endpoint and --credentials-file go with a target s3://BUCKET/PREFIX".into(),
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
        let endpoint = (self.endpoint.clone())
            .or_else(|| setting("ENDPOINT_URL_S3"))
            .or_else(|| setting("ENDPOINT_URL"));
        let region = (self.region.clone())
            .or_else(|| setting("REGION"))
            .or_else(|| setting("DEFAULT_REGION"));
        let authorities = setting("CA_BUNDLE").map(|path| text(Path::new(&path)));
        let mut s3 = S3Credentials {
            endpoint: endpoint.unwrap_or_default(),
            region: region.unwrap_or_default(),
            ca_pem: authorities.transpose()?.unwrap_or_default(),
            address_style: self.address_style.clone().unwrap_or_default(),
            from_server_environment: self.from_server_environment,
            ..S3Credentials::default()
        };
        if !self.from_server_environment {
            let keys = key("ACCESS_KEY_ID").zip(key("SECRET_ACCESS_KEY"));
            (s3.access_key_id, s3.secret_access_key) =
                keys.ok_or_else(|| self.no_keys(&profile))?;
            s3.session_token = key("SESSION_TOKEN").unwrap_or_default();
        }
        if s3.endpoint.is_empty() && s3.region.is_empty() {
            return Err("S3 needs the URL of its server: give --endpoint, or set AWS_ENDPOINT_URL. For AWS, --region is enough".into());
        }
        Ok(Some(s3))
    }

    fn no_keys(&self, profile: &str) -> String {
        match &self.credentials_file {
            Some(path) => format!("{} has no aws_access_key_id and aws_secret_access_key for the profile {profile}", path.display()),
            None => "S3 needs keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --credentials-file or --from-server-environment".into(),
        }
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
    #![allow(clippy::unwrap_used, deprecated)]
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
            credentials_file: Some(path.clone()),
            ..AccessArgs::default()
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

    #[test]
    fn a_region_replaces_the_endpoint_and_the_servers_environment_replaces_the_keys() {
        let variable = |name: &str| name.contains("KEY").then(|| "mine".to_owned());
        let mut args = AccessArgs {
            from_server_environment: true,
            ..AccessArgs::default()
        };
        assert!(args.s3_settings("s3://bucket", variable).is_err());
        assert!(args.s3_settings("/directory", variable).is_err());
        args.region = Some("eu-west-1".into());
        let expected = S3Credentials {
            region: "eu-west-1".into(),
            from_server_environment: true,
            ..S3Credentials::default()
        };
        assert_eq!(
            args.s3_settings("s3://bucket", variable),
            Ok(Some(expected))
        );
    }
}
