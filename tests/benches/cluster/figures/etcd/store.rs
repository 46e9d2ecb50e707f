//! What etcd and Pontoon are both asked, and both as clusters.

use crate::{
    etcd::{Etcd, Kv},
    figures::objects,
    members::Members,
};
use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_client::{Client, Selection, target};
use pontoon_wire::pontoon::v1::WriteOptions;
use tokio_stream::StreamExt as _;

/// What is asked of either.
pub trait Store: Clone + Send + 'static {
    fn put(&mut self, name: &str) -> impl Future<Output = Result<()>> + Send;
    fn get(&mut self, name: &str) -> impl Future<Output = Result<()>> + Send;
    /// Names beginning with `w`, as they are written from now on.
    fn watch(&mut self) -> impl Future<Output = Result<impl crate::etcd::Stream>> + Send;
}

impl Store for Kv {
    async fn put(&mut self, name: &str) -> Result<()> {
        Self::put(self, name, &"x".repeat(256)).await
    }

    async fn get(&mut self, name: &str) -> Result<()> {
        Self::get(self, name).await?.context("a key is gone")?;
        Ok(())
    }

    async fn watch(&mut self) -> Result<impl crate::etcd::Stream> {
        Self::watch(self, b'w').await
    }
}

impl Store for Client {
    async fn put(&mut self, name: &str) -> Result<()> {
        let target = target::collection::<ConfigMap>(objects::NAMESPACE);
        let body = objects::config_map(name);
        self.create(target, body, WriteOptions::default()).await?;
        Ok(())
    }

    async fn get(&mut self, name: &str) -> Result<()> {
        let target = target::named::<ConfigMap>(objects::NAMESPACE, name);
        Self::get(self, target, 0).await?;
        Ok(())
    }

    async fn watch(&mut self) -> Result<impl crate::etcd::Stream> {
        let target = target::collection::<ConfigMap>(objects::NAMESPACE);
        let events = objects::watch(self, target, Selection::default()).await?;
        Ok(Box::pin(events.map(|event| {
            let object = event?.object;
            let name = object.map(|object| object.name);
            anyhow::Ok(
                name.filter(|name| name.starts_with('w'))
                    .into_iter()
                    .collect(),
            )
        })))
    }
}

/// A cluster of either.
pub trait Cluster: Sized {
    type Store: Store;

    /// Starts one that takes writes.
    fn start(members: usize) -> impl Future<Output = Result<Self>> + Send;
    /// Waits for the work that follows a start only once.
    fn settle(&self) -> impl Future<Output = Result<()>> + Send {
        async { Ok(()) }
    }
    /// Of its processes.
    fn pids(&self) -> Vec<u32>;
    /// Which member leads.
    fn leader(&self) -> impl Future<Output = Result<usize>> + Send;
    /// A client with a connection of its own to a member.
    fn connect(&self, member: usize) -> impl Future<Output = Result<Self::Store>> + Send;
    /// Ends a member without a word.
    fn kill(&mut self, member: usize);
    fn stop(self) -> Result<()>;
}

impl Cluster for Etcd {
    type Store = Kv;

    async fn start(members: usize) -> Result<Self> {
        Self::start_program("etcd".as_ref(), members).await
    }

    fn pids(&self) -> Vec<u32> {
        Self::pids(self)
    }

    async fn leader(&self) -> Result<usize> {
        Self::leader(self).await
    }

    async fn connect(&self, member: usize) -> Result<Kv> {
        self.client(member).await
    }

    fn kill(&mut self, member: usize) {
        Self::kill(self, member)
    }

    fn stop(self) -> Result<()> {
        Ok(())
    }
}

impl Cluster for Members {
    type Store = Client;

    async fn start(members: usize) -> Result<Self> {
        let cluster = Self::start(members).await?;
        objects::namespace(&mut cluster.servers[0].rest().await?).await?;
        Ok(cluster)
    }

    async fn settle(&self) -> Result<()> {
        for server in &self.servers {
            server.wait_for_backup().await?;
        }
        Ok(())
    }

    fn pids(&self) -> Vec<u32> {
        Self::pids(self)
    }

    async fn leader(&self) -> Result<usize> {
        Self::leader(self).await
    }

    async fn connect(&self, member: usize) -> Result<Client> {
        self.servers[member].grpc()
    }

    fn kill(&mut self, member: usize) {
        self.servers[member].kill();
    }

    fn stop(self) -> Result<()> {
        Self::stop(self)
    }
}
