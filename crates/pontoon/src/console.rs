//! The web console of `pontoon server` and `pontoon dev`.

use crate::config::Config;
use crate::limits::CONSOLE_CERTIFICATE_PERIOD;
use crate::wiring::{self, ControlPlane};
use anyhow::Context as _;
use pontoon_client::{Client, Transport};
use pontoon_console::{USER_AGENT, internal::serve_team};
use pontoon_identity::{Credentials, Kubeconfig, Presented};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::runtime::Handle;

/// The console's listener, before it is served.
pub(crate) struct Port {
    listener: TcpListener,
    /// A runtime in the machine's network namespace, if the process has left that (ADR 5). The
    /// console's thread is started from there, so it reaches the API and can forward ports.
    pub(crate) machine_network: Option<Handle>,
}

impl Port {
    /// None if the console is off.
    pub(crate) fn bind(config: &Config) -> anyhow::Result<Option<Self>> {
        let listener = config
            .console
            .listen
            .map(|address| wiring::bind(address, "--console-listen"));
        Ok(listener.transpose()?.map(|listener| Self {
            listener,
            machine_network: None,
        }))
    }

    /// On loopback, gives a link that signs in as the administrator. With another address, a name or
    /// a certificate, it is a team's console.
    pub(crate) async fn serve_dev(
        self,
        config: &Config,
        control: &ControlPlane,
    ) -> anyhow::Result<String> {
        let is_named = config.console.url.is_some() || config.console.tls.is_some();
        if is_named || !self.listener.local_addr()?.ip().is_loopback() {
            return self.serve_team(config, control).await;
        }
        let kubeconfig = control.kubeconfig();
        let connect = move || administrator(&kubeconfig).map_err(|error| format!("{error:#}"));
        self.start(move |listener| pontoon_console::serve_own(listener, connect))
            .await
    }

    /// Serves those who bring a token, and gives the console's URL.
    pub(crate) async fn serve_team(
        self,
        config: &Config,
        control: &ControlPlane,
    ) -> anyhow::Result<String> {
        let (mut certificate, api) = control.console_tls()?;
        if let Some(files) = &config.console.tls {
            let presented =
                Presented::new(&credentials(files)?).context("console-tls-key cannot be used")?;
            tokio::spawn(follow(files.clone(), presented.clone()));
            certificate = presented;
        }
        let (url, provider) = (
            config.console.url.clone(),
            config.access.console_provider()?,
        );
        let flow = Some(control.flow_control());
        self.start(move |listener| {
            let address = listener.local_addr()?;
            serve_team(listener, certificate, url.as_deref(), api, provider, flow)?;
            Ok(url.unwrap_or_else(|| format!("https://{address}")))
        })
        .await
    }

    async fn start(
        self,
        serve: impl FnOnce(TcpListener) -> std::io::Result<String> + Send + 'static,
    ) -> anyhow::Result<String> {
        let (listener, runtime) = (
            self.listener,
            self.machine_network.unwrap_or_else(Handle::current),
        );
        // Not `spawn_blocking`: that would start its thread from this one, in this namespace.
        let started = runtime.spawn(async move { serve(listener) }).await?;
        started.context("the console cannot be started")
    }
}

fn administrator(kubeconfig: &Path) -> anyhow::Result<Client> {
    let kubeconfig = Kubeconfig::read(kubeconfig, None)?;
    Ok(Client::new(&Transport::from_kubeconfig(
        &kubeconfig,
        USER_AGENT,
    )?))
}

fn credentials((certificate, key): &(PathBuf, PathBuf)) -> anyhow::Result<Credentials> {
    let text =
        |path: &Path| anyhow::Ok(pontoon_api::text::read(&std::fs::read(path)?)?.into_owned());
    let read =
        |path: &Path| text(path).with_context(|| format!("{} cannot be read", path.display()));
    Ok(Credentials::from_pem(
        "console-tls-cert or console-tls-key",
        read(certificate)?,
        read(key)?,
    )?)
}

/// Takes up a renewed certificate.
async fn follow(files: (PathBuf, PathBuf), presented: Arc<Presented>) {
    loop {
        tokio::time::sleep(CONSOLE_CERTIFICATE_PERIOD).await;
        if let Err(error) = credentials(&files).and_then(|new| Ok(presented.replace(&new)?)) {
            tracing::warn!(
                error = format!("{error:#}"),
                "the console keeps its old certificate"
            );
        }
    }
}
