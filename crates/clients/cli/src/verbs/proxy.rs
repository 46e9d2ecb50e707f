//! `proxy`: a local door to the cluster for kubectl, that stays open when a server goes.

use crate::{console::Console, error::CliError, exit, invocation::Invocation, kubeconfig};
use pontoon_proxy::Proxy;
use std::net::SocketAddr;
use std::path::PathBuf;
use tokio::signal::unix::{SignalKind, signal};

/// Arguments of `proxy`.
#[derive(Debug, clap::Args)]
pub struct ProxyArgs {
    /// The local address to listen on (port 0 for any free port).
    #[arg(long, default_value = "127.0.0.1:7443", value_name = "ADDRESS:PORT")]
    pub listen: SocketAddr,
    /// The directory for the proxy's certificates and for kubectl's kubeconfig [default: in the
    /// user's data].
    #[arg(long, value_name = "DIRECTORY")]
    pub data_dir: Option<PathBuf>,
}

impl ProxyArgs {
    pub(crate) async fn run(
        self,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (globals, surroundings) = (&invocation.globals, &invocation.surroundings);
        let files = kubeconfig::files(globals, surroundings)?;
        let upstream = kubeconfig::read_files(invocation, &files, globals.context.as_deref())?;
        // It stays with this cluster when the user chooses another.
        let read = || kubeconfig::read_files(invocation, &files, Some(&upstream.context)).ok();
        let directory = match self.data_dir {
            Some(directory) => directory,
            None => kubeconfig::data_home(surroundings.variable)
                .ok_or_else(|| {
                    CliError::usage("give a directory for the proxy's certificates with --data-dir")
                })?
                .join("pontoon/proxy"),
        };
        let agent = format!("pontoon-proxy/{}", surroundings.version);
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let proxy = Proxy::bind(&upstream, self.listen, &directory, &agent).await?;
        console.line(&format!(
            "Serving https://{} for {}; kubeconfig: {}",
            proxy.address(),
            proxy.servers().join(", "),
            proxy.kubeconfig().display()
        ))?;
        Box::pin(proxy.run(read, async {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        }))
        .await?;
        Ok(exit::OK)
    }
}
