//! Moves between two instances. The test joins them, as a server does.

use crate::node::{MIB, Node, pod};
use futures::StreamExt as _;
use pontoon_wire::node::v1::{
    MoveOrder, MoveReport, ReceiveVolume, TunnelFrame, move_order::Order, tunnel_frame::Frame,
};
use prost::Message as _;
use std::fs;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;

fn open(node: &Node) -> (Sender<Frame>, Receiver<TunnelFrame>, JoinHandle<Frame>) {
    let ((input, down), (up, output)) = (channel(16), channel(1024));
    let down = ReceiverStream::new(down).map(|it| Ok(TunnelFrame { frame: Some(it) }));
    let storage = node.storage.clone();
    let end = tokio::spawn(async move { storage.serve_move(&up, down).await });
    (input, output, end)
}

async fn give(to: &Sender<Frame>, order: Order) {
    let order = MoveOrder { order: Some(order) }.encode_to_vec();
    to.send(Frame::Stdin(order.into())).await.unwrap();
}

#[tokio::test]
async fn a_moved_volume_has_the_last_write_and_its_source_takes_no_pod() {
    let (mut from, to) = (Node::new(), Node::new());
    from.make("a", 20).await;
    let (writer, data) = from.run(pod("writer", "a")).await.unwrap();
    fs::write(data.join("row"), "first").unwrap();
    // More than a new volume of 16 MiB holds, as in a volume that has grown.
    let table = vec![7_u8; 12 << 20];
    fs::create_dir(data.join("base")).unwrap();
    fs::write(data.join("base/table"), &table).unwrap();

    let (source, mut changes, sent) = open(&from);
    let (target, mut reports, received) = open(&to);
    let copy = ReceiveVolume {
        name: "b".into(),
        bytes: 16 * MIB,
        enforce_size: true,
        ..ReceiveVolume::default()
    };
    give(&target, Order::Receive(copy)).await;
    give(&source, Order::Send("a".into())).await;
    give(&source, Order::Pass(true)).await;
    let relay = target.clone();
    tokio::spawn(async move {
        while let Some(frame) = changes.recv().await {
            if let Some(Frame::Stdout(bytes)) = frame.frame {
                relay.send(Frame::Stdin(bytes)).await.unwrap();
            }
        }
    });
    while let Some(Frame::Stderr(report)) = reports.recv().await.unwrap().frame
        && !MoveReport::decode(report).unwrap().done
    {}
    give(&source, Order::LastPass(5)).await;
    assert!(to.run(pod("early", "b")).await.is_err());
    fs::write(data.join("row"), "last").unwrap();
    writer.release().await.unwrap();
    assert_eq!(sent.await.unwrap(), Frame::ExitCode(0));
    assert_eq!(received.await.unwrap(), Frame::ExitCode(0));

    let (_, data) = to.run(pod("reader", "b")).await.unwrap();
    assert_eq!(fs::read(data.join("row")).unwrap(), b"last");
    assert!(fs::read(data.join("base/table")).unwrap() == table);
    from.restart().await;
    let refusal = from.run(pod("writer", "a")).await.err().unwrap();
    assert!(refusal.message.contains("handed over"), "{refusal}");
}
