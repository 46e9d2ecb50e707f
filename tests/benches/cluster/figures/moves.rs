//! How long clients cannot connect to an address when its holder dies.

use crate::figures::Effort;
use crate::report::{Figure, Report};
use crate::samples::Samples;
use anyhow::{Result, ensure};
use pontoon_tests::Lan;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

const ADDRESS: &str = "192.168.78.200";

/// A machine that has come back takes part in the election again after this long.
const RECOVERY: Duration = Duration::from_secs(2);

pub fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    crate::isolation::require_root()?;
    let mut add = |name, gaps| report.add(&Figure::times(name, gaps).aim(1_000.0));
    let rounds = effort.repetitions * 2;
    let (lan, mut gaps) = (Lan::of_nodes(), Samples::default());
    lan.apply(include_str!("../../../testdata/balanced.yaml"));
    let _ = lan
        .servers
        .pontoon(1, ["rollout", "status", "daemonset/web"])
        .ok();
    for _ in 0..rounds {
        let (holder, began) = (settled(&lan, 80)?, Instant::now());
        lan.set_port(holder, "down");
        connect(&lan, 80)?;
        gaps.add_duration(began.elapsed());
        let _ = lan.holder(ADDRESS, Some(holder));
        lan.set_port(holder, "up");
    }
    add(
        "address of a pool: from the loss of its node to a new connection",
        gaps,
    );
    drop(lan);
    let (mut lan, mut gaps) = (Lan::of_servers(ADDRESS), Samples::default());
    for _ in 0..rounds {
        let (holder, began) = (settled(&lan, 6_443)?, Instant::now());
        lan.servers.kill(holder);
        connect(&lan, 6_443)?;
        gaps.add_duration(began.elapsed());
        lan.servers.start(holder, &["--shared-address", ADDRESS]);
    }
    add(
        "shared address: from kill -9 of its server to a new connection",
        gaps,
    );
    Ok(())
}

/// The holder, once the client has learnt its hardware address.
fn settled(lan: &Lan, port: u16) -> Result<u8> {
    std::thread::sleep(RECOVERY);
    connect(lan, port)?;
    Ok(lan.holder(ADDRESS, None))
}

fn connect(lan: &Lan, port: u16) -> Result<()> {
    let (address, began) = (SocketAddr::new(ADDRESS.parse()?, port), Instant::now());
    lan.servers.namespace().inside(|| {
        while TcpStream::connect_timeout(&address, Duration::from_millis(10)).is_err() {
            ensure!(began.elapsed().as_secs() < 30, "{address} does not answer");
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    })
}
