//! How long a pod stops when its volume moves. The volume has one large file to which the pod writes
//! all the time, so the source must read all of it during the stop.

use crate::figures::Effort;
use crate::report::{Figure, Report};
use crate::samples::Samples;
use anyhow::Result;
use pontoon_tests::{Lan, eventually_within};
use std::time::{Duration, Instant};

/// It writes a page at a random place a hundred times a second, and notes the time of each.
const MANIFEST: &str = r"
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: writer}
spec:
  selector: {matchLabels: {app: writer}}
  template:
    metadata: {labels: {app: writer}}
    spec:
      containers:
      - name: main
        image: host
        volumeMounts: [{name: data, mountPath: /data}]
        command:
        - python3
        - -c
        - |
          import os, random, signal, time
          signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
          file, times = os.open('/data/file', os.O_RDWR | os.O_CREAT), open('TIMES', 'a', 1)
          while os.lseek(file, 0, os.SEEK_END) < MEGABYTES << 20:
              os.write(file, os.urandom(1 << 20))
          while True:
              os.pwrite(file, os.urandom(4096), random.randrange(MEGABYTES << 8) << 12)
              os.fdatasync(file)
              print(time.monotonic(), file=times)
              time.sleep(0.01)
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: CAPACITYMi}}}
";

/// Of the stop, for each GiB.
const AIM_MILLISECONDS: f64 = 2_000.0;

pub fn measure(gibibytes: u8, effort: Effort, report: &mut Report) -> Result<()> {
    crate::isolation::require_root()?;
    let (lan, megabytes) = (Lan::of_nodes(), effort.of(1_024 * usize::from(gibibytes)));
    let run = |words: &str| lan.servers.pontoon(1, words.split(' ')).ok();
    let file = lan.servers.directory().join("times");
    run("wait --for=condition=Ready nodes --all --timeout=60s");
    let manifest = MANIFEST.replace("TIMES", &file.to_string_lossy());
    let manifest = manifest.replace("MEGABYTES", &megabytes.to_string());
    lan.apply(&manifest.replace("CAPACITY", &(megabytes * 3 / 2).to_string()));
    let times = || -> Vec<f64> {
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        text.lines().filter_map(|line| line.parse().ok()).collect()
    };
    let await_write = || {
        let before = times().len();
        eventually_within(Duration::from_mins(10), "the pod writes", || {
            (times().len() > before)
                .then_some(())
                .ok_or_else(String::new)
        });
        before
    };
    let (mut stops, mut wholes) = (Samples::default(), Samples::default());
    for _ in 0..effort.repetitions {
        let first = await_write();
        let node = run("get pod writer-0 -o jsonpath={.spec.nodeName}");
        let began = Instant::now();
        run(&format!("drain {node} --move-volumes --timeout=10m"));
        await_write();
        wholes.add_duration(began.elapsed());
        let times = times();
        let gaps = times[first..].windows(2).map(|pair| pair[1] - pair[0]);
        stops.add_duration(Duration::from_secs_f64(gaps.fold(0.0, f64::max)));
        run(&format!("uncordon {node}"));
    }
    let name = |what| format!("move of a volume with {megabytes} MiB under writes: {what}");
    let stop = name("the longest time without a write");
    report.add(&Figure::times(stop, stops).aim(AIM_MILLISECONDS * f64::from(gibibytes)));
    report.add(&Figure::times(name("in all"), wholes));
    Ok(())
}
