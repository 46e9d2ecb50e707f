//! A whole order at Debian's `pebble`, which finds the records of the mock in DNS.

use super::{Account, mock};
use crate::authority::tests::settings;
use crate::secret::{self, meta};
use crate::{AUTHORITY, Store, StoreError, certificate};
use hickory_proto::op::{Message, OpCode};
use hickory_proto::rr::{RData, Record, rdata::TXT};
use parking_lot::Mutex;
use pontoon_world::World;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::process::{Child, Command};
use tokio::sync::watch;

/// Both have their proofs under one name.
const HOSTS: [&str; 2] = ["*.shop.test", "shop.test"];

/// A cluster with one Ingress.
#[derive(Clone, Default)]
struct Cluster {
    secrets: Arc<Mutex<BTreeMap<String, Value>>>,
    status: watch::Sender<String>,
}

#[async_trait::async_trait]
impl Store for Cluster {
    fn askers(&self) -> Vec<Value> {
        vec![json!({
            "metadata": {"namespace": "shop", "name": "web", "annotations": {AUTHORITY: "default"}},
            "spec": {"tls": [{"secretName": "web", "hosts": HOSTS}]},
        })]
    }

    fn secret(&self, _: &str, name: &str) -> Option<Value> {
        self.secrets.lock().get(name).cloned()
    }

    fn labelled(&self, label: &str) -> Vec<Value> {
        let all = self.secrets.lock().clone().into_values();
        all.filter(|it| secret::has_label(it, label)).collect()
    }

    fn has_cert_manager(&self) -> bool {
        false
    }

    fn nodes(&self, _: usize) -> Vec<IpAddr> {
        Vec::new()
    }

    async fn put(&self, object: Value) -> Result<(), StoreError> {
        let name = meta(&object, "name").to_owned();
        self.secrets.lock().insert(name, object);
        Ok(())
    }

    async fn tell(&self, _: Value, status: String) -> Result<(), StoreError> {
        self.status.send_replace(status);
        Ok(())
    }

    async fn remove(&self, object: Value) -> Result<(), StoreError> {
        self.secrets.lock().remove(meta(&object, "name"));
        Ok(())
    }

    async fn changed(&self) {
        std::future::pending::<()>().await;
    }
}

async fn name_server(account: Arc<Mutex<Account>>) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
            let question = Message::from_vec(&buffer[..length]).unwrap();
            let name = question.queries[0].name();
            let mut answer = Message::response(question.id, OpCode::Query);
            answer.add_query(question.queries[0].clone());
            let records = account.lock().records.clone();
            for record in records
                .iter()
                .filter(|it| it["name"] == name.to_ascii().trim_end_matches('.'))
            {
                let text = record["content"].as_str().unwrap().trim_matches('"');
                let text = RData::TXT(TXT::try_new([text.as_bytes()].into_iter()).unwrap());
                answer.add_answer(Record::from_rdata(name.clone(), 0, text));
            }
            socket
                .send_to(&answer.to_vec().unwrap(), client)
                .await
                .unwrap();
        }
    });
    address
}

/// Gives the process, its address and its certificate.
async fn pebble(directory: &Path, dns: SocketAddr) -> (Child, SocketAddr, String) {
    // Pebble does not tell which port it got. Nobody else is given one that this test holds.
    let held = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = SocketAddr::from(([127, 0, 0, 2], held.local_addr().unwrap().port()));
    let own = rcgen::generate_simple_self_signed([address.ip().to_string()]).unwrap();
    let config =
        json!({"pebble": {"listenAddress": address, "certificate": "crt", "privateKey": "key"}});
    for (name, text) in [
        ("crt", own.cert.pem()),
        ("key", own.signing_key.serialize_pem()),
        ("config", config.to_string()),
    ] {
        std::fs::write(directory.join(name), text).unwrap();
    }
    let mut child = Command::new("pebble")
        .args(["-config", "config", "-dnsserver", &dns.to_string()])
        .envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_WFE_NONCEREJECT", "0")])
        .current_dir(directory)
        .stdout(std::process::Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("`make packages` installs pebble");
    let deadline = Instant::now() + Duration::from_secs(30);
    while TcpStream::connect(address).await.is_err() {
        assert_eq!(child.try_wait().unwrap(), None, "pebble has ended");
        assert!(
            Instant::now() < deadline,
            "pebble does not listen at {address}"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    (child, address, own.cert.pem())
}

#[tokio::test]
async fn a_wildcard_is_issued_through_cloudflare_and_its_records_are_removed() {
    let (account, cluster) = (Arc::<Mutex<Account>>::default(), Cluster::default());
    let (api, dns) = (
        mock(account.clone()).await,
        name_server(account.clone()).await,
    );
    let directory = tempfile::tempdir().unwrap();
    let (_pebble, address, root) = pebble(directory.path(), dns).await;
    let pairs = format!(
        "directory=https://{address}/dir cloudflare-url={api} cloudflare-token=right dns-wait-seconds=0"
    );
    let mut authority = settings(&pairs).to_secret("default");
    secret::set(&mut authority, "ca", &root);
    cluster.put(authority).await.unwrap();
    let mut status = cluster.status.subscribe();
    tokio::spawn(crate::run(Box::new(cluster.clone()), World::real()));
    let ended = status.wait_for(|it| !it.is_empty() && !it.contains("is being ordered"));
    let ended = tokio::time::timeout(Duration::from_secs(100), ended).await;
    let said = ended.unwrap().unwrap().clone();
    assert!(said.contains("is valid until"), "{said}");
    let issued = cluster.secret("shop", "web").unwrap();
    let [chain, key] = ["tls.crt", "tls.key"].map(|it| secret::get(&issued, it).unwrap());
    assert!(certificate::life(&chain, &key, &HOSTS.map(str::to_owned).into()).is_some());
    let account = account.lock();
    assert_eq!((account.created, account.records.len()), (2, 0));
}
