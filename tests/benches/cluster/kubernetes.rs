//! kube-apiserver and its etcd as processes on loopback, without controllers, scheduler or nodes.

use crate::etcd::{Etcd, free_port};
use crate::server;
use anyhow::{Context as _, Result};
use pontoon_identity::{Credentials, Kubeconfig};
use pontoon_launcher::{Daemon, run};
use std::{ffi::OsStr, fs, path::Path, process::Command, sync::Arc, time::Duration};
use tempfile::TempDir;

/// Admission plugins, feature gates and the watch cache keep their defaults.
const FLAGS: &[&str] = &[
    "--bind-address=127.0.0.1",
    "--advertise-address=127.0.0.1",
    // An endpoint of the Service `kubernetes` may not be a loopback address.
    "--endpoint-reconciler-type=none",
    "--tls-cert-file=server.crt",
    "--tls-private-key-file=server.key",
    "--client-ca-file=ca.crt",
    "--authorization-mode=RBAC",
    "--service-account-issuer=https://kubernetes.default.svc",
    "--service-account-key-file=server.key",
    "--service-account-signing-key-file=server.key",
    "--service-cluster-ip-range=10.96.0.0/16",
    // It would queue the 128 clients of a service account. The limits below add up to Pontoon's.
    "--enable-priority-and-fairness=false",
    "--max-requests-inflight=800",
    "--max-mutating-requests-inflight=400",
];

/// Arguments of openssl. kube-apiserver verifies the client's certificate in every request, so the
/// keys are RSA, which is kubeadm's default and quick to verify.
const CERTIFICATE: &str = "req -x509 -config /dev/null -newkey rsa:2048 -nodes -days 1";
const CERTIFICATES: [&str; 3] = [
    "-keyout ca.key -out ca.crt -subj /CN=ca -addext basicConstraints=critical,CA:TRUE",
    "-keyout server.key -out server.crt -subj /CN=server -CA ca.crt -CAkey ca.key -addext subjectAltName=IP:127.0.0.1",
    "-keyout admin.key -out admin.crt -subj /O=system:masters/CN=admin -CA ca.crt -CAkey ca.key -addext extendedKeyUsage=clientAuth",
];

/// Killed when dropped.
#[derive(Debug)]
pub struct Kubernetes {
    /// Of the administrator.
    pub kubeconfig: Kubeconfig,
    daemon: Daemon,
    etcd: Etcd,
    _directory: Arc<TempDir>,
}

impl Kubernetes {
    /// Starts the programs that `KUBE` and `KUBE_ETCD` name, and waits until the API is ready.
    pub async fn start() -> Result<Self> {
        let program = std::env::var_os("KUBE").context("set KUBE to a kube-apiserver")?;
        let etcd = std::env::var_os("KUBE_ETCD").context("set KUBE_ETCD to an etcd")?;
        println!("{}, {}", version(&program)?, version(&etcd)?);
        let etcd = Etcd::start_program(&etcd, 1).await?;
        let (directory, port) = (server::directory()?, free_port()?);
        let kubeconfig = create_certificates(directory.path(), port)?;
        let mut command = Command::new(std::path::absolute(program)?);
        command.current_dir(directory.path()).args(FLAGS);
        command.arg(format!("--etcd-servers={}", etcd.url(0)));
        command.arg(format!("--secure-port={port}"));
        let mut daemon = Daemon::spawn(&mut command, directory.path().join("log"))?;
        let pause = Duration::from_millis(200);
        server::wait_ready(&mut daemon, pause, || Ok(kubeconfig.clone())).await?;
        Ok(Self {
            kubeconfig,
            daemon,
            etcd,
            _directory: directory,
        })
    }

    pub fn pids(&self) -> Vec<u32> {
        let mut pids = self.etcd.pids();
        pids.extend(self.daemon.pid());
        pids
    }
}

fn version(program: &OsStr) -> Result<String> {
    let text = run(Command::new(program).arg("--version"))?;
    Ok(text.lines().next().unwrap_or_default().to_owned())
}

/// Returns the administrator's kubeconfig.
fn create_certificates(directory: &Path, port: u16) -> Result<Kubeconfig> {
    for arguments in CERTIFICATES {
        let words = CERTIFICATE.split(' ').chain(arguments.split(' '));
        run(Command::new("openssl").current_dir(directory).args(words))?;
    }
    let read = |name: &str| fs::read_to_string(directory.join(name));
    let admin = Credentials::from_pem("admin", read("admin.crt")?, read("admin.key")?)?;
    let path = directory.join("kubeconfig");
    let url = format!("https://127.0.0.1:{port}");
    Kubeconfig::write(&path, &url, &[], &read("ca.crt")?, "admin", &admin)?;
    Ok(Kubeconfig::read(&path, None)?)
}
