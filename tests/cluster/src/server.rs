//! One API server of the cluster.

use crate::{
    Cluster, node,
    store::{Faults, Store},
};
use axum::body::Body;
use http::Request;
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
};
use pontoon_apiserver::{
    ApiServer, Parts, Planner, VerbError,
    authenticate::administrator,
    authorize::BuiltIn,
    bootstrap,
    planner::{Fate, Forecast, PodForecast},
    respond,
    serve::Service,
};
use pontoon_identity::{Authorities, Presented, Roots, ServerNames, tls};
use pontoon_state::{Transaction, View, Write};
use pontoon_telemetry::{Health, Metrics};
use pontoon_world::World;
use std::{convert::Infallible, net::SocketAddr, sync::Arc};
use tokio::{
    net::{TcpListener, TcpStream},
    runtime::Runtime,
};
use tokio_rustls::TlsAcceptor;

/// A server on a runtime of its own, so that dropping it is as sudden as a kill.
pub struct Server {
    /// Where it is reached.
    pub address: SocketAddr,
    server: Arc<ApiServer>,
    runtime: Option<Runtime>,
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Server {
    /// Connects a node, whose pods echo: a log says the names of pod and container, a command says
    /// its input back and exits with its last word, a port gives back what it gets.
    pub async fn connect_node(&self, name: &str) {
        node::connect(&self.server, name).await;
    }
}

impl Cluster {
    /// Starts a server. Every server of the cluster has the same store.
    ///
    /// # Panics
    /// When no port of the loopback is free.
    pub async fn serve(&self) -> Server {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let store = Store {
            solo: self.store.clone(),
            faults: self.faults.clone(),
        };
        let parts = parts(store, &self.world, self.authorities.clone());
        let tls = self.tls();
        let faults = self.faults.clone();
        let started = runtime.spawn(async move {
            let server = ApiServer::new(parts).unwrap();
            bootstrap(&server).await.unwrap();
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            tokio::spawn(accept(listener, tls, Service::new(server.clone()), faults));
            (address, server)
        });
        let (address, server) = started.await.unwrap();
        Server {
            address,
            server,
            runtime: Some(runtime),
        }
    }

    fn tls(&self) -> tls::Server {
        let authority = &self.authorities.cluster;
        let names = ServerNames::of_cluster("cluster.local");
        let own = authority.server(&names, self.world.now()).unwrap();
        let roots = Roots::new([authority.certificate()]).unwrap();
        let strict = tls::ClientCertificate::Required;
        let own = Presented::new(&own).unwrap();
        tls::server(own, &roots, strict, tls::GRPC_PROTOCOLS, &self.world).unwrap()
    }
}

async fn accept(listener: TcpListener, tls: tls::Server, service: Service, faults: Arc<Faults>) {
    while let Ok((stream, _)) = listener.accept().await {
        let acceptor = TlsAcceptor::from(tls.handshake().config);
        tokio::spawn(connection(
            stream,
            acceptor,
            service.clone(),
            faults.clone(),
        ));
    }
}

async fn connection(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    service: Service,
    faults: Arc<Faults>,
) {
    // A client that refuses the certificate leaves.
    let Ok(stream) = acceptor.accept(stream).await else {
        return;
    };
    let answer = |mut request: Request<Incoming>| {
        let (service, faults) = (service.clone(), faults.clone());
        request
            .extensions_mut()
            .insert(administrator("pontoon-admin"));
        async move {
            if request.uri().path().ends_with("/List") && faults.refuses_page() {
                let expired = VerbError::Expired {
                    message: "The provided continue parameter is too old".to_owned(),
                    token: None,
                };
                return Ok::<_, Infallible>(respond::grpc(&expired).into_http::<Body>());
            }
            Ok(service.answer(request.map(Body::new)).await)
        }
    };
    let builder = Builder::new(TokioExecutor::new());
    let answering = builder.serve_connection(TokioIo::new(stream), service_fn(answer));
    faults.while_open(answering).await;
}

fn parts(store: Store, world: &World, authorities: Arc<Authorities>) -> Parts {
    Parts {
        replica: Arc::new(store),
        world: world.clone(),
        authorizer: Arc::new(BuiltIn),
        plugins: Vec::new(),
        planner: Arc::new(OneNode),
        service_cidr: "10.96.0.0/16".into(),
        pod_cidr: "10.244.0.0/16".into(),
        cluster_domain: "cluster.local".into(),
        advertise: None,
        others: Arc::new(pontoon_apiserver::Alone),
        health: Health::with_ping(),
        metrics: Metrics::install(),
        cluster_id: "test".into(),
        membership: Arc::new(pontoon_state::membership::Alone),
        keys: Arc::new(pontoon_state::keys::Keyless),
        authorities: Some(authorities),
        version: "0.1.0".into(),
    }
}

/// Foretells one pod on `node-1` for each Deployment.
struct OneNode;

impl Planner for OneNode {
    fn forecast(&self, _view: &View, transaction: Transaction) -> Forecast {
        let keys = transaction.writes.iter().map(Write::key);
        let deployments = keys.filter(|key| key.resource.starts_with("deployments"));
        let pods = deployments.map(|key| PodForecast {
            namespace: key.namespace.to_string(),
            name: format!("{}-*", key.name),
            fate: Fate::Made(Ok("node-1".into())),
        });
        Forecast {
            pods: pods.collect(),
            ..Forecast::nothing()
        }
    }
}
