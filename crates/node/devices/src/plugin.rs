//! One plugin, from its registration until it goes or another takes its place.

use crate::limits::{CALL_TIMEOUT, DIAL_ATTEMPTS, DIAL_PAUSE, NAME_BYTES, RESOURCES_COUNT};
use crate::proto::device_plugin_client::DevicePluginClient;
use crate::proto::{Empty, Options};
use crate::{Devices, Resource};
use pontoon_runtime::records;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

#[derive(Clone, Debug)]
pub(crate) struct Plugin {
    pub(crate) client: DevicePluginClient<Channel>,
    pub(crate) options: Options,
}

impl Devices {
    /// Follows the plugin at `socket` from now on, in place of any other for this resource.
    ///
    /// # Errors
    /// The answer to a plugin that is refused.
    pub fn register(self: &Arc<Self>, name: &str, socket: PathBuf) -> Result<(), Status> {
        if !is_extended(name) {
            return Err(Status::invalid_argument(format!(
                "resource name \"{name:.100}\" must be DOMAIN/NAME outside kubernetes.io, such as example.com/gpu"
            )));
        }
        let mut entered = Ok(0);
        self.resources
            .send_modify(|all| entered = self.enter(all, name));
        tokio::spawn(Arc::clone(self).follow(name.to_owned(), socket, entered?));
        Ok(())
    }

    fn enter(&self, all: &mut BTreeMap<String, Resource>, name: &str) -> Result<u64, Status> {
        if !all.contains_key(name) {
            let file = self.record.display();
            if all.len() >= RESOURCES_COUNT {
                return Err(Status::resource_exhausted(format!(
                    "a node has at most {RESOURCES_COUNT} resources; {file} lists them"
                )));
            }
            let names: Vec<&str> = all.keys().map(String::as_str).chain([name]).collect();
            let written = records::write_record(&self.record, &names);
            written.map_err(|error| Status::unavailable(format!("{file}: {error}")))?;
        }
        let resource = all.entry(name.to_owned()).or_default();
        resource.registration += 1;
        Ok(resource.registration)
    }

    async fn follow(self: Arc<Self>, name: String, socket: PathBuf, registration: u64) {
        let change = |plugin: Option<Plugin>, health: BTreeMap<String, bool>| {
            self.resources.send_modify(|all| {
                if let Some(own) = all
                    .get_mut(&name)
                    .filter(|it| it.registration == registration)
                {
                    (own.plugin, own.health) = (plugin, Arc::new(health));
                }
            });
        };
        let listen = async {
            let mut plugin = dial(&socket).await?;
            let mut listings = plugin.client.list_and_watch(Empty {}).await?.into_inner();
            tracing::info!(resource = name, "a device plugin has registered");
            while let Some(listing) = listings.message().await? {
                let health = listing
                    .devices
                    .into_iter()
                    .map(|it| (it.id, it.health == "Healthy"));
                change(Some(plugin.clone()), health.collect());
            }
            Ok::<(), Status>(())
        };
        let mut resources = self.resources();
        let replaced = async {
            drop(
                resources
                    .wait_for(|all| all[&name].registration != registration)
                    .await,
            );
        };
        tokio::select! {
            () = replaced => {}
            ended = listen => {
                let error = ended.as_ref().err().map(Status::message);
                tracing::warn!(resource = name, error, "a device plugin is gone; containers keep their devices");
                let known = Arc::clone(&self.resources.borrow()[&name].health);
                change(None, known.keys().map(|id| (id.clone(), false)).collect());
            }
        }
    }
}

async fn dial(socket: &Path) -> Result<Plugin, Status> {
    let away = || Status::unavailable(format!("nothing answers at {}", socket.display()));
    let endpoint = Endpoint::from_shared(format!("unix://{}", socket.display()));
    let endpoint = endpoint.map_err(|_| away())?.timeout(CALL_TIMEOUT);
    // Some plugins register before they listen.
    for _ in 0..DIAL_ATTEMPTS {
        if let Ok(channel) = endpoint.connect().await {
            let mut client = DevicePluginClient::new(channel);
            let options = client
                .get_device_plugin_options(Empty {})
                .await?
                .into_inner();
            return Ok(Plugin { client, options });
        }
        tokio::time::sleep(DIAL_PAUSE).await;
    }
    Err(away())
}

/// Whether pods can ask for a resource of this name, and Kubernetes does not define it.
fn is_extended(name: &str) -> bool {
    let is_word = |text: &str, signs: &str| {
        !text.is_empty()
            && text
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
    };
    let is_reserved = name.contains("kubernetes.io/") || name.starts_with("requests.");
    let parts = name
        .split_once('/')
        .filter(|_| !is_reserved && name.len() <= NAME_BYTES);
    parts.is_some_and(|(domain, own)| is_word(domain, ".-") && is_word(own, ".-_"))
}
