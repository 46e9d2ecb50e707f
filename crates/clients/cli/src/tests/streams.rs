//! Logs, commands and forwarded ports.

use super::pod;
use super::rollouts::deployment;
use crate::harness::{Captured, Harness, assert_contains};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

#[tokio::test]
async fn logs_come_from_the_pods_behind_an_object() {
    let at = Harness::new().await;
    at.server.connect_node("one").await;
    at.cluster.put(pod("web-1", "Running"));
    assert_eq!(
        at.run("logs web-1").await.fine(),
        "web-1/web one\nweb-1/web two\n"
    );
    at.cluster.put(pod("web-2", "Running"));
    at.cluster.put(deployment(2));
    let done = at.run("logs deploy/web -f").await;
    assert_eq!(done.errors, "Found 2 pods, using pod/web-1\n");
    let both = at.run("logs -l app=web --prefix -f").await.fine();
    assert_contains(&both, "[pod/web-2/web] web-2/web two\n");
    let told = at.run("logs web-1 -c none").await.failed();
    assert_eq!(
        told,
        "error: container none is not valid for pod web-1\nhint: its containers are web\n"
    );
}

#[tokio::test]
async fn a_command_gets_input_and_gives_its_exit_code() {
    let at = Harness::new().await;
    at.server.connect_node("one").await;
    at.cluster.put(pod("web-1", "Running"));
    let done = at.run_with("exec -i web-1 -- cat 3", "hello").await;
    assert_eq!((done.code, done.output.as_str()), (3, "hello"));
    assert_eq!(done.errors, "webcommand terminated with exit code 3\n");
    let done = at.run("exec pod/web-1 -- true").await;
    assert_eq!((done.code, done.errors.as_str()), (0, "web"));
}

#[tokio::test]
async fn a_local_port_leads_to_the_pod() {
    let at = Harness::new().await;
    at.server.connect_node("one").await;
    at.cluster.put(pod("web-1", "Running"));
    let calling = async |output: &Captured| {
        output.until(" -> 8080\n").await;
        let text = output.text();
        let rest = text.strip_prefix("Forwarding from ").unwrap();
        let address = rest.split(' ').next().unwrap();
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        stream.write_all(b"ping").await.unwrap();
        let mut answer = [0; 4];
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(&answer, b"ping");
    };
    let line = "port-forward web-1 :http --address 127.0.0.1";
    let told = at.interrupt(line, calling).await;
    assert_contains(&told, "Handling connection for ");
    at.cluster.put(pod("web-1", "Pending"));
    let told = at.run("port-forward web-1 80").await.failed();
    assert!(told.starts_with(
        "error: unable to forward port because pod is not running. Current status=Pending"
    ));
}
