//! Forms that released programs call.
#![allow(deprecated)]

use crate::Provider;
use clap::ArgMatches;
use pontoon_cli::{Globals, Surroundings, embed::Cluster};
use pontoon_client::transport;
use rustls::server::ResolvesServerCert;
use std::{io, net::TcpListener, process::ExitCode, sync::Arc};

/// Serves the console with the user's kubeconfig until the process is ended.
#[deprecated(note = "use `pontoon console`")]
pub fn run(matches: &ArgMatches, globals: Globals, surroundings: &Surroundings) -> ExitCode {
    crate::command::run(matches, &|| Cluster::open(&globals, surroundings))
}

/// Serves a team's console with TLS on a new thread. Users bring tokens for the servers of `api`,
/// which must have no client certificate. Without `url`, it answers only under its IP addresses.
///
/// # Errors
/// If `url` is not `https://HOST[:PORT]`, `api` has a certificate, or no thread can be started.
#[deprecated(note = "use the console that `pontoon server` serves")]
pub fn serve_team(
    listener: TcpListener,
    certificate: Arc<dyn ResolvesServerCert>,
    url: Option<&str>,
    api: transport::Config,
    provider: Option<Provider>,
) -> io::Result<()> {
    crate::server::serve_team(listener, certificate, url, api, provider, None)
}
