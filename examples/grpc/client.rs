//! Applies two ConfigMaps atomically, then lists and watches. See docs/guides/grpc.md.

use anyhow::{Context as _, Result, ensure};
use pb::objects_client::ObjectsClient;
use pontoon_wire::pontoon::v1 as pb;
use serde_json::json;
use std::time::Duration;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Code, Request, Status};

const TIMEOUT: Duration = Duration::from_secs(10);

struct Client {
    /// The first is in use.
    stubs: Vec<ObjectsClient<Channel>>,
    /// All changes up to this revision have arrived.
    revision: u64,
}

impl Client {
    fn connect(servers: impl Iterator<Item = String>) -> Result<Self> {
        let read = |name: &'static str| std::fs::read(name).context(name);
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(read("ca.crt")?))
            .identity(Identity::from_pem(read("app.crt")?, read("app.key")?))
            .timeout(TIMEOUT);
        let mut stubs = Vec::new();
        for server in servers {
            let endpoint = Endpoint::from_shared(format!("https://{server}"))?
                .tls_config(tls.clone())?
                .connect_timeout(TIMEOUT)
                .timeout(TIMEOUT)
                // Pings find a server that vanished without closing the connection.
                .http2_keep_alive_interval(TIMEOUT)
                .keep_alive_while_idle(true);
            stubs.push(ObjectsClient::new(endpoint.connect_lazy()));
        }
        ensure!(!stubs.is_empty(), "usage: grpc-example HOST:PORT...");
        Ok(Self { stubs, revision: 0 })
    }

    /// Changes to the next server, or returns an error that no other server would fix.
    async fn fail_over(&mut self, error: Status) -> Result<(), Status> {
        let is_from_server = error.metadata().get_bin("pontoon-status-bin").is_some();
        match error.code() {
            Code::Unavailable | Code::DeadlineExceeded => {}
            // tonic's codes for a broken connection and for its own timeout.
            Code::Unknown | Code::Cancelled | Code::Internal if !is_from_server => {}
            _ => return Err(error),
        }
        eprintln!("trying the next server: {error}");
        self.stubs.rotate_left(1);
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok(())
    }

    async fn apply(&mut self, names: &[&str]) -> Result<u64> {
        let objects = names.iter().map(
            |name| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}),
        );
        let message = pb::ApplyRequest {
            objects: objects.map(|it| it.to_string().into()).collect(),
            default_namespace: "demo".into(),
            ..Default::default()
        };
        // All attempts have the same id, so the write is done once.
        let id: AsciiMetadataValue = format!("{:032x}", rand::random::<u128>()).parse()?;
        loop {
            let mut request = Request::new(message.clone());
            request
                .metadata_mut()
                .insert("pontoon-request-id", id.clone());
            match self.stubs[0].apply(request).await {
                Ok(response) => return Ok(response.into_inner().revision),
                Err(error) => self.fail_over(error).await?,
            }
        }
    }

    async fn list(&mut self) -> Result<(), Status> {
        let mut request = pb::ListRequest {
            target: Some(target()),
            limit: 500,
            ..Default::default()
        };
        loop {
            let page = match self.stubs[0].list(request.clone()).await {
                Ok(response) => response.into_inner(),
                Err(error) => {
                    self.fail_over(error).await?;
                    continue;
                }
            };
            for item in &page.items {
                println!("listed {} {}", item.name, item.revision);
            }
            if page.continue_token.is_empty() {
                self.revision = page.revision;
                return Ok(());
            }
            request.continue_token = page.continue_token;
        }
    }

    async fn watch(&mut self) -> Result<(), Status> {
        let request = pb::WatchRequest {
            target: Some(target()),
            from_revision: self.revision,
            bookmarks: true,
            ..Default::default()
        };
        let mut events = self.stubs[0].watch(request).await?.into_inner();
        while let Some(event) = events.message().await? {
            if let Some(object) = &event.object {
                let change = event.r#type().as_str_name();
                println!("{change} {} {}", object.name, event.revision);
                self.revision = object.revision;
            } else {
                self.revision = event.revision;
            }
        }
        Ok(())
    }

    async fn follow(&mut self) -> Result<(), Status> {
        self.list().await?;
        loop {
            if let Err(error) = self.watch().await {
                self.fail_over(error).await?;
            }
        }
    }
}

fn target() -> pb::Target {
    pb::Target {
        version: "v1".into(),
        resource: "configmaps".into(),
        namespace: "demo".into(),
        ..Default::default()
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let mut client = Client::connect(std::env::args().skip(1))?;
    let revision = client.apply(&["rust-a", "rust-b"]).await?;
    println!("applied {revision}");
    loop {
        match client.follow().await {
            // A compacted revision needs a new list.
            Err(error) if error.code() == Code::OutOfRange => {}
            other => other?,
        }
    }
}
