//! The pod's sandbox: its network, its resolver's files, and everything's removal.

mod error;
mod joining;

use super::{Driver, is_host_network};
use crate::metrics::runtime_call;
use crate::pods::bandwidth;
use crate::pods::container;
use crate::pods::privileges;
use crate::pods::protections;
use crate::pods::published_logs;
use crate::pods::shared_network::joined_by;
use crate::pods::view::PodAddresses;
pub(super) use error::SandboxError;
use k8s_openapi::api::core::v1::Pod;
use pontoon_dns::internal::WatchedPod;
use pontoon_dns::resolv::{self, ClusterDns, HostAlias, PodDnsConfig, Policy, ResolvConf};
use pontoon_lifecycle::Input;
use pontoon_runtime::{Protection, SandboxSpec};
use pontoon_types::internal::signals::PodRef;
use pontoon_types::name::PodUid;
use std::fs;
use std::net::IpAddr;
use std::sync::atomic::Ordering;

/// The domain of services' names until a server has said another.
const CLUSTER_DOMAIN_DEFAULT: &str = "cluster.local";

/// Where kept writable layers are, in the pod's directory.
pub(super) const LAYERS: &str = "layers";

impl Driver {
    pub(super) async fn create_sandbox(&self, attempt: u32) -> Input {
        match self.try_create(attempt).await {
            Ok(place) => {
                let ips = place.ips.clone();
                *self.view.place.write() = place;
                self.introduce();
                Input::SandboxCreated { attempt, ips }
            }
            Err(error) => Input::SandboxFailed {
                attempt,
                message: error.to_string(),
            },
        }
    }

    async fn try_create(&self, attempt: u32) -> Result<PodAddresses, SandboxError> {
        let pod = self.snapshot().pod;
        if let Some(error) = self.handler_problem(&pod) {
            return Err(error);
        }
        super::bounds::disk_io(&pod)?;
        if let Some(name) = joined_by(&pod) {
            return Box::pin(self.join_network(&pod, attempt, name)).await;
        }
        if attempt > 0 {
            self.remove_sandboxes(Some(attempt)).await?;
        }
        let (place, logs) = tokio::join!(self.attach(&pod), self.make_logs());
        let place = place?;
        if let Some(policies) = self.node.network.policies.as_ref().filter(|_| !place.host) {
            policies
                .protect(&self.view.pod.uid, &place.ips)
                .await
                .map_err(SandboxError::Policies)?;
        }
        self.await_confinement(&place).await?;
        self.limit_bandwidth(&pod).await?;
        logs.map_err(|error| SandboxError::File {
            path: self.view.logs.clone(),
            error,
        })?;
        let mut spec = self.sandbox_spec(&pod, attempt, &place);
        // With a runtime that cannot, each container waits and says why.
        let runtime = self.view.runtime.capabilities();
        if protections::has_own_users(&pod) && runtime.enforces(Protection::UserNamespace).is_ok() {
            spec.set_own_users();
        }
        let id = runtime_call("run_podsandbox", self.view.runtime.create_sandbox(&spec)).await?;
        let own = self.view.runtime.own_network(&id);
        *self.sandbox.lock() = Some(id);
        if let Some(namespace) = own {
            let uid = PodUid::new(&self.view.pod.uid);
            let moved = self.node.network.dataplane.move_into(&uid, namespace).await;
            moved.map_err(SandboxError::Network)?;
            // The link is a new one, and needs all that was set on the first.
            self.limit_bandwidth(&pod).await?;
            let place = self.attach(&pod).await?;
            self.serve_container_dns(&place).await?;
            return Ok(place);
        }
        self.serve_container_dns(&place).await?;
        Ok(place)
    }

    /// Sets on a link that was repaired what the pod asks of it.
    pub(crate) async fn configure_link(&self) {
        let (pod, uid) = (self.snapshot().pod, PodUid::new(&self.view.pod.uid));
        let ports = super::host_ports::bound(&pod);
        let bound = self.node.network.dataplane.bind_ports(&uid, &ports).await;
        let limited = self.limit_bandwidth(&pod).await;
        if let Err(error) = bound
            .map_err(|error| error.to_string())
            .and(limited.map_err(|error| error.to_string()))
        {
            tracing::warn!(pod = %self.view.pod.name, error, "a repaired link lacks a setting");
        }
    }

    /// A wrong annotation keeps the pod from starting, as in Kubernetes. A node that cannot limit
    /// traffic runs the pod and says so.
    async fn limit_bandwidth(&self, pod: &Pod) -> Result<(), SandboxError> {
        let Some(limits) = bandwidth::of(pod)? else {
            return Ok(());
        };
        let limited = if is_host_network(pod) {
            Err("the pod has hostNetwork".to_owned())
        } else {
            let uid = PodUid::new(&self.view.pod.uid);
            let limited = self.node.network.dataplane.limit(&uid, limits).await;
            limited.map_err(|error| error.to_string())
        };
        if let Err(why) = limited {
            let message = format!("the bandwidth annotations have no effect: {why}");
            self.warn("BandwidthNotLimited", message, None);
        }
        Ok(())
    }

    async fn make_logs(&self) -> std::io::Result<()> {
        if !self.view.runtime.uses_files() {
            return Ok(());
        }
        if let Some(root) = &self.node.log_root
            && let Err(error) = published_logs::make(root, &self.view.logs).await
        {
            let message = format!("logs cannot be kept below {}: {error}", root.display());
            self.warn("LogsNotPublished", message, None);
        }
        published_logs::ensure(&self.view.logs).await
    }

    /// A pod whose RuntimeClass names a handler that this node has not is held back, never run by
    /// another.
    fn handler_problem(&self, pod: &Pod) -> Option<SandboxError> {
        let class = pod.spec.as_ref()?.runtime_class_name.as_ref()?;
        let references = self.snapshot().references;
        let named = references.handlers.get(class);
        match named.map(|handler| self.node.host.resolve_alias(handler)) {
            Some(handler) if self.view.runtime.other_handlers().contains(handler) => None,
            None => Some(SandboxError::NoClass {
                class: class.clone(),
            }),
            Some(handler) if !self.node.host.runtimes.contains_key(handler) => {
                Some(SandboxError::NoRuntime {
                    handler: handler.clone(),
                })
            }
            Some(handler) if handler != self.view.runtime.handler() => {
                Some(SandboxError::OtherRuntime {
                    first: self.view.runtime.handler().to_owned(),
                    handler: handler.clone(),
                })
            }
            Some(_) => None,
        }
    }

    fn sandbox_spec(&self, pod: &Pod, attempt: u32, place: &PodAddresses) -> SandboxSpec {
        let host_network = is_host_network(pod);
        let hostname = container::hostname(pod);
        SandboxSpec {
            pod: self.view.pod.clone(),
            attempt,
            labels: pod.metadata.labels.clone().unwrap_or_default(),
            netns: place.netns.clone(),
            resolv_conf: Some(self.resolv_conf(pod, host_network).render()),
            hosts: Some(self.hosts(pod, &hostname, place)),
            limits: self.sandbox_limits(pod),
            log_dir: self.view.logs.clone(),
            processes: privileges::scope(pod),
            hostname,
        }
    }

    fn cluster_domain(&self) -> String {
        let settings = self.node.cluster.settings.read();
        let domain = settings.as_ref().map(|s| s.cluster_domain.clone());
        domain
            .filter(|domain| !domain.is_empty())
            .unwrap_or_else(|| CLUSTER_DOMAIN_DEFAULT.to_owned())
    }

    /// Makes the pod known to the name server, once it has an address of its own.
    pub(crate) fn introduce(&self) {
        (self.node.network_owners).note(&self.snapshot().pod, &self.view);
        if let Some(ip) = self.own_ip() {
            let conf = self.resolv_conf(&self.snapshot().pod, false);
            self.node.network.names.pod_joined(ip, &conf.searches);
            self.watch_lookups(ip, conf.searches);
            self.set_confinement(Some(&[ip][..]));
            let place = self.view.place.read().clone();
            self.join_networks(&place);
        }
    }

    fn watch_lookups(&self, ip: IpAddr, searches: Vec<String>) {
        let (own, names) = (&self.view.pod, &self.node.network.names);
        let pod = PodRef {
            namespace: own.namespace.clone(),
            name: own.name.clone(),
            uid: own.uid.clone(),
        };
        names.watch_lookups(&own.uid, Some(WatchedPod { pod, ip, searches }));
    }

    fn own_ip(&self) -> Option<IpAddr> {
        let pod = self.snapshot().pod;
        let own = !is_host_network(&pod) && joined_by(&pod).is_none();
        self.pod_ip().filter(|_| own)
    }

    fn resolv_conf(&self, pod: &Pod, host_network: bool) -> ResolvConf {
        let spec = pod.spec.as_ref();
        let policy = Policy::of(spec.and_then(|s| s.dns_policy.as_deref()), host_network);
        let cluster = ClusterDns {
            server: self.node.network.dataplane.dns_address(),
            domain: self.cluster_domain(),
        };
        let config = spec.and_then(|s| s.dns_config.as_ref());
        let config = config.map_or_else(PodDnsConfig::default, |config| PodDnsConfig {
            nameservers: config
                .nameservers
                .iter()
                .flatten()
                .filter_map(|ip| ip.parse().ok())
                .collect(),
            searches: config.searches.clone().unwrap_or_default(),
            options: config
                .options
                .iter()
                .flatten()
                .filter_map(|option| Some((option.name.clone()?, option.value.clone())))
                .collect(),
        });
        let mut node = (*self.node.network.node_resolv_conf()).clone();
        // A name server at a loopback address shows that pods share the node's network.
        if !host_network && !cluster.server.is_loopback() {
            node.replace_loopback(cluster.server);
        }
        let namespace = &self.view.pod.namespace;
        ResolvConf::for_pod(policy, namespace, &cluster, &node, &config)
    }

    /// The pod's /etc/hosts. In the node's network it is a copy of the node's.
    fn hosts(&self, pod: &Pod, hostname: &str, place: &PodAddresses) -> String {
        let spec = pod.spec.as_ref();
        let aliases = spec
            .into_iter()
            .flat_map(|s| s.host_aliases.iter().flatten());
        let aliases: Vec<HostAlias> = aliases
            .filter_map(|alias| {
                Some(HostAlias {
                    ip: alias.ip.parse().ok()?,
                    hostnames: alias.hostnames.clone().unwrap_or_default(),
                })
            })
            .chain(self.node_alias(pod))
            .collect();
        if is_host_network(pod) {
            let node = fs::read_to_string("/etc/hosts").unwrap_or_default();
            return if aliases.is_empty() {
                node
            } else {
                resolv::hosts_of_node(&node, &aliases)
            };
        }
        // A name that overrides the host name stands for itself (KEP-4762).
        let subdomain = spec
            .filter(|s| s.hostname_override.is_none())
            .and_then(|s| s.subdomain.as_deref())
            .filter(|s| !s.is_empty());
        let domain = subdomain.map(|subdomain| {
            let namespace = &self.view.pod.namespace;
            format!("{subdomain}.{namespace}.svc.{}", self.cluster_domain())
        });
        let domain = domain.as_deref();
        resolv::hosts(&place.ips, hostname, domain, &aliases)
    }

    pub(super) async fn stop_sandbox(&self) -> Input {
        let id = self.sandbox.lock().clone();
        if let Some(id) = id
            && let Err(error) =
                runtime_call("stop_podsandbox", self.view.runtime.stop_sandbox(&id)).await
        {
            return Input::SandboxTeardownFailed {
                message: error.to_string(),
            };
        }
        // It keeps its emptyDirs, tokens and devices. But a CSI driver may have writes to flush, and
        // unmounts only when the pod's directory is gone.
        if self.is_suspended.load(Ordering::SeqCst) && !self.volumes.needs_csi_driver() {
            return Input::SandboxStopped;
        }
        match self.free().await {
            Ok(()) => Input::SandboxStopped,
            Err(error) => Input::SandboxTeardownFailed {
                message: error.to_string(),
            },
        }
    }

    /// Frees the pod's network, volumes and devices.
    async fn free(&self) -> Result<(), SandboxError> {
        if let Some(ip) = self.own_ip() {
            self.node.network.names.pod_left(ip);
        }
        let uid = PodUid::new(&self.view.pod.uid);
        self.node.network.names.set_container(uid.as_str(), None);
        self.node.network.names.watch_lookups(uid.as_str(), None);
        let detached = self.node.network.dataplane.detach(&uid).await;
        detached.map_err(SandboxError::Network)?;
        (self.node.network_owners).note(&self.snapshot().pod, &self.view);
        self.set_confinement(None);
        self.volumes
            .release()
            .await
            .map_err(SandboxError::Volumes)?;
        Ok(self.node.plugins.release(&self.view.pod.uid).await?)
    }

    pub(super) async fn remove_sandbox(&self) -> Input {
        match self.remove_everything().await {
            Ok(()) => Input::SandboxRemoved,
            Err(error) => Input::SandboxTeardownFailed {
                message: error.to_string(),
            },
        }
    }

    /// Leaves only the kept writable layers, for a pod that the next agent runs again.
    pub(crate) async fn remove_all_but_layers(&self) -> Result<(), SandboxError> {
        let home = self.node.host.pod_directory(&self.view.pod.uid);
        let (layers, aside) = (home.join(LAYERS), home.with_extension(LAYERS));
        if !layers.exists() {
            return self.remove_everything().await;
        }
        let failed = |error: std::io::Error| SandboxError::File {
            path: layers.clone(),
            error,
        };
        let mode = fs::metadata(&home).map_err(failed)?.permissions();
        self.remove_sandboxes(None).await?;
        // Volumes are released only with the whole directory.
        fs::rename(&layers, &aside).map_err(failed)?;
        let removed = self.remove_everything().await;
        fs::create_dir_all(&home).map_err(failed)?;
        fs::set_permissions(&home, mode).map_err(failed)?;
        fs::rename(&aside, &layers).map_err(failed)?;
        removed
    }

    /// Removes all there is of the pod: sandboxes, containers, network, volumes, logs.
    async fn remove_everything(&self) -> Result<(), SandboxError> {
        self.remove_sandboxes(None).await?;
        self.free().await?;
        let (uid, logs) = (self.view.pod.uid.clone(), self.view.logs.clone());
        self.node
            .past
            .run(move |past| past.logs.keep_pod(&uid, &logs))
            .await;
        let removed = published_logs::remove(&self.view.logs).await;
        removed.map_err(|error| SandboxError::File {
            path: self.view.logs.clone(),
            error,
        })
    }

    /// Removes the pod's sandboxes, but for the one of this attempt.
    async fn remove_sandboxes(&self, keep: Option<u32>) -> Result<(), SandboxError> {
        let runtime = &self.view.runtime;
        let inventory = runtime.list().await?;
        let uid = &self.view.pod.uid;
        let ours = inventory
            .sandboxes
            .into_iter()
            .filter(|s| s.pod.uid == *uid);
        for sandbox in ours.filter(|s| Some(s.attempt) != keep) {
            runtime_call("remove_podsandbox", runtime.remove_sandbox(&sandbox.id)).await?;
        }
        Ok(())
    }
}
