//! The released form of the settings for S3.

use crate::verbs::backup::AccessArgs;
use pontoon_client::messages::S3Credentials;

impl AccessArgs {
    /// The credentials for a location, if it is in S3. `variable` reads the environment.
    ///
    /// # Errors
    /// Says what is missing, cannot be read, or has no field in the result.
    #[deprecated(note = "use `AccessArgs::s3_settings`")]
    pub fn credentials(
        &self,
        location: &str,
        variable: fn(&str) -> Option<String>,
    ) -> Result<Option<S3Credentials>, String> {
        let Some(s3) = self.s3_settings(location, variable)? else {
            return Ok(None);
        };
        if s3.from_server_environment || !s3.address_style.is_empty() {
            return Err(
                "this program takes no --address-style or --from-server-environment".into(),
            );
        }
        Ok(Some(S3Credentials {
            endpoint: s3.endpoint,
            region: s3.region,
            access_key_id: s3.access_key_id,
            secret_access_key: s3.secret_access_key,
            session_token: s3.session_token,
            ca_pem: s3.ca_pem,
        }))
    }
}
