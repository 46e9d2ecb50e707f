//! Asynchronous clients in a cluster's network.

use kube::Client;
use kube::config::{KubeConfigOptions, Kubeconfig};
use pontoon_tests::Cluster;
use std::path::Path;

/// Runs a future to its end in this thread, and so in this thread's network.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build().unwrap().block_on(future)
}

pub(crate) async fn client_config(kubeconfig: &Path) -> kube::Config {
    let file = Kubeconfig::read_from(kubeconfig).unwrap();
    let options = KubeConfigOptions::default();
    let config = kube::Config::from_custom_kubeconfig(file, &options).await;
    config.unwrap()
}

/// Gives `work` a client of the kube crate that uses the cluster's kubeconfig as it is.
pub(crate) fn with_client<T: Send>(
    cluster: &Cluster,
    work: impl AsyncFnOnce(Client) -> T + Send,
) -> T {
    let kubeconfig = cluster.kubeconfig();
    cluster.namespace().inside(|| {
        block_on(async { work(Client::try_from(client_config(&kubeconfig).await).unwrap()).await })
    })
}
