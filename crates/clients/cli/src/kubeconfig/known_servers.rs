//! The servers that a cluster had when this user last reached it. So a copied kubeconfig goes on
//! working when the one server that it names is dead.

use crate::limits::KNOWN_SERVERS_TIMEOUT;
use pontoon_client::Client;
use pontoon_identity::{Kubeconfig, kubeconfig::Profile};
use std::{fs, io, path::PathBuf};

/// A file with one URL a line.
#[derive(Debug)]
pub(crate) struct KnownServers(PathBuf);

impl KnownServers {
    /// `None` unless the kubeconfig's own CA vouches for each server, because they get its credentials.
    pub(crate) fn of(profile: &Profile, variable: fn(&str) -> Option<String>) -> Option<Self> {
        let path = super::note_path("servers", &profile.base, variable);
        path.filter(|_| !profile.skips_verification).map(Self)
    }

    /// They are tried after those that the kubeconfig names.
    pub(super) fn add_to(&self, kubeconfig: &mut Kubeconfig) {
        for url in fs::read_to_string(&self.0).unwrap_or_default().lines() {
            let is_server = reqwest::Url::parse(url).is_ok_and(|it| it.scheme() == "https");
            if is_server
                && url != kubeconfig.server
                && !kubeconfig.others.iter().any(|it| it == url)
            {
                kubeconfig.others.push(url.to_owned());
            }
        }
    }

    /// Asks over the connection that a command has made. A failure leaves the file as it is.
    pub(crate) async fn refresh(&self, client: &Client) {
        if !pontoon_client::internal::has_connected(client) {
            return;
        }
        if let Ok(Ok(status)) = tokio::time::timeout(KNOWN_SERVERS_TIMEOUT, client.status()).await {
            let urls = status.members.iter().filter(|it| !it.api.is_empty());
            // The command has done its work, also where the home cannot be written.
            let _ = self.write(&String::from_iter(urls.map(|it| format!("{}\n", it.api))));
        }
    }

    fn write(&self, text: &str) -> io::Result<()> {
        if fs::read_to_string(&self.0).is_ok_and(|old| old == text) {
            return Ok(());
        }
        fs::create_dir_all(self.0.with_file_name(""))?;
        pontoon_files::replace_shared(&self.0, text.as_bytes(), pontoon_files::PRIVATE)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn known_servers_come_last_and_a_damaged_line_is_skipped() {
        let home = tempfile::tempdir().unwrap();
        let known = KnownServers(home.path().join("servers/one"));
        let text = "https://c:6443\nhttps://a:6443\nhttp://d\n\0\nhttps://b:6443\n";
        known.write(text).unwrap();
        let mut kubeconfig = Kubeconfig {
            server: "https://a:6443".to_owned(),
            others: vec!["https://b:6443".to_owned()],
            server_name: None,
            authorities: Vec::new(),
            credentials: None,
            namespace: String::new(),
        };
        known.add_to(&mut kubeconfig);
        assert_eq!(kubeconfig.others, ["https://b:6443", "https://c:6443"]);
    }
}
