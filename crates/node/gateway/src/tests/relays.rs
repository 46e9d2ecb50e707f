//! The ports of TCP and UDP listeners.

use super::*;
use pontoon_routes::Port;

fn relay(port: Port, backends: Vec<Backend>) -> Entry {
    Entry::Site(Site::relay(None, port, backends))
}

#[tokio::test]
async fn a_pod_speaks_first_and_answers_after_the_client_has_closed_its_half() {
    let pod = pod(|mut stream| async move {
        let heard = talk(&mut stream, "ready\n").await;
        say(&mut stream, &heard.to_uppercase()).await;
    });
    let gateway = Gateway::on_loopback();
    gateway.put("relay", relay(Port::Tcp(25), vec![backend("web", 1)]));
    gateway.point("web", &[pod.await.address]);
    let mut stream = gateway.dial(25).await;
    assert_eq!(hear(&mut stream, "\n").await, "ready\r\n");
    say(&mut stream, "mail").await;
    stream.shutdown().await.unwrap();
    assert_eq!(hear(&mut stream, "\n").await, "MAIL");

    gateway.put("relay", relay(Port::Tcp(25), Vec::new()));
    assert_eq!(hear(&mut gateway.dial(25).await, "\n").await, "");
}

#[tokio::test]
async fn a_relay_of_the_nodes_gets_nothing_of_a_site_with_its_own_address() {
    let gateway = Gateway::on_loopback();
    gateway.put("relay", relay(Port::Tcp(80), vec![backend("web", 1)]));
    gateway.point("web", &[echo("relayed").await.address]);
    has(&gateway.get("/").await, "<relayed>");
    let own = Site {
        address: Some([127, 0, 0, 1].into()),
        ..site(Vec::new())
    };
    gateway.put("site", Entry::Site(own));
    has(&gateway.get("/").await, "404 Not");
}
