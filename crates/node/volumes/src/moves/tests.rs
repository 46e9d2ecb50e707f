#![allow(clippy::unwrap_used)]

use super::*;
use std::fs;
use std::thread::JoinHandle;

/// One end in a thread, as its tunnel sees it.
struct Running {
    input: mpsc::Sender<Bytes>,
    output: mpsc::Receiver<TunnelFrame>,
    thread: JoinHandle<io::Result<()>>,
}

impl Running {
    fn start(directory: &Path, orders: Vec<Order>) -> Self {
        let ((input, orders_in), (out, output)) = (mpsc::channel(64), mpsc::channel(64));
        for order in orders {
            let order = MoveOrder { order: Some(order) }.encode_to_vec();
            input.try_send(order.into()).unwrap();
        }
        let end = End {
            volumes: LocalVolumes::new(directory),
            world: World::real(),
            input: orders_in,
            output: out,
            progress: Arc::default(),
        };
        let directory = directory.to_owned();
        Self {
            input,
            output,
            thread: std::thread::spawn(move || end.run(&directory)),
        }
    }
}

#[test]
fn a_stream_that_is_cut_anywhere_leaves_no_volume_and_a_whole_one_is_made_once() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let volumes = LocalVolumes::new(from.path());
    volumes.make("a", None).unwrap();
    let data = volumes.directory("a").unwrap();
    let content: Vec<u8> = (0..1 << 18).flat_map(u32::to_le_bytes).collect();
    fs::write(data.join("file"), content).unwrap();
    let passes = vec![
        Order::Send("a".into()),
        Order::Pass(true),
        Order::LastPass(9),
    ];
    let mut source = Running::start(from.path(), passes);
    let frames = std::iter::from_fn(|| source.output.blocking_recv());
    let stream: Vec<Bytes> = frames
        .filter_map(|frame| match frame.frame {
            Some(Frame::Stdout(bytes)) => Some(bytes),
            _ => None,
        })
        .collect();
    source.thread.join().unwrap().unwrap();
    assert!(data.with_file_name("seal").is_symlink());
    let receive = |frames: &[Bytes], used_bytes| {
        let order = Order::Receive(ReceiveVolume {
            name: "b".into(),
            used_bytes,
            ..ReceiveVolume::default()
        });
        let end = Running::start(to.path(), vec![order]);
        for frame in frames {
            // An end that refuses reads no more.
            let _ = end.input.try_send(frame.clone());
        }
        drop(end.input);
        end.thread.join().unwrap().map_err(|it| it.to_string())
    };
    for cut in 0..stream.len() {
        assert_eq!(
            receive(&stream[..cut], 0).unwrap_err(),
            "the move broke off"
        );
        assert_eq!(fs::read_dir(to.path().join("volumes")).unwrap().count(), 0);
    }
    assert!(receive(&stream, u64::MAX).unwrap_err().contains("No space"));
    receive(&stream, 0).unwrap();
    assert!(receive(&stream, 0).unwrap_err().contains("exists already"));
    let copy = LocalVolumes::new(to.path()).directory("b").unwrap();
    let archive = |root: &Path| {
        let tar = "tar --sort=name --numeric-owner --xattrs --xattrs-include='*' --format=posix \
                   --pax-option=exthdr.name=x,delete=atime,delete=ctime -cf - .";
        let mut shell = std::process::Command::new("bash");
        let output = shell.args(["-ec", tar]).current_dir(root).output().unwrap();
        assert!(output.status.success());
        output.stdout
    };
    assert!(archive(&copy) == archive(&data), "the copy differs");
}
