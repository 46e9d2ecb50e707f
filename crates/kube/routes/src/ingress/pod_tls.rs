//! The annotations `proxy-ssl-*`: how the gateway greets pods that speak TLS.

use super::IngressError;
use super::annotations::{Annotations, switch};
use crate::compile::Compiler;
use crate::limits::SECRET_BYTES;
use crate::secrets::{SecretError, has_authority};
use crate::steps::PodTls;
use rustls::pki_types::ServerName;

pub(super) struct PodTlsSettings {
    name: Option<String>,
    sends_name: bool,
    verifies: bool,
    secret: Option<String>,
}

impl PodTlsSettings {
    pub(super) fn read(given: &mut Annotations<'_>) -> Option<Self> {
        let mut is_on = |name| given.take(name, "on or off", switch) == Some(true);
        let settings = Self {
            sends_name: is_on("proxy-ssl-server-name"),
            verifies: is_on("proxy-ssl-verify"),
            name: given.take("proxy-ssl-name", "a host name", |text| {
                ServerName::try_from(text).ok().map(|_| text.to_owned())
            }),
            secret: given.text("proxy-ssl-secret"),
        };
        // Chains of every length are followed.
        given.number::<u8>("proxy-ssl-verify-depth");
        (settings.sends_name || settings.verifies || settings.secret.is_some()).then_some(settings)
    }

    pub(super) fn resolve(
        &self,
        compiler: &mut Compiler<'_>,
        namespace: &str,
    ) -> Result<PodTls, IngressError> {
        if self.verifies && (self.name.is_none() || self.secret.is_none()) {
            return Err(IngressError::VerifyIncomplete);
        }
        let mut tls = PodTls {
            name: self.name.clone(),
            sends_name: self.sends_name,
            ..PodTls::default()
        };
        let Some(name) = &self.secret else {
            return Ok(tls);
        };
        let secret = compiler.own_secret(namespace, name)?;
        let [roots, chain, key] = ["ca.crt", "tls.crt", "tls.key"].map(|key| secret.text(key));
        let texts = [&roots, &chain, &key].into_iter().flatten();
        if texts.map(String::len).sum::<usize>() > SECRET_BYTES {
            let secret = name.clone();
            return Err(SecretError::TooLarge { secret }.into());
        }
        if chain.is_some() {
            let wrong = |why| IngressError::ClientCertificate {
                secret: name.clone(),
                why,
            };
            tls.certificate = Some(secret.certificate().map_err(wrong)?);
        }
        if self.verifies {
            let roots = roots.filter(|pem| has_authority(pem));
            tls.roots = Some(roots.ok_or_else(|| IngressError::NoAuthority {
                secret: name.clone(),
            })?);
        }
        Ok(tls)
    }
}
