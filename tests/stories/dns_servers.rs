//! DNS servers outside the cluster: Debian's BIND, and a resolver that knows every name.

use crate::background::Logged;
use pontoon_tests::{NetworkNamespace, PATIENCE, Servers};
use std::fs;
use std::net::UdpSocket;

/// "a key for tests and for nothing else" in base64.
pub(crate) const KEY: &str = "YSBrZXkgZm9yIHRlc3RzIGFuZCBmb3Igbm90aGluZyBlbHNl";

/// BIND with the zone `shop.test`, in the servers' network. It logs to their `named.log`.
pub(crate) struct Bind<'a> {
    /// It listens at port 5353 there.
    pub(crate) address: &'a str,
    pub(crate) zone: &'a str,
    /// The TSIG name of [`KEY`].
    pub(crate) key_name: &'a str,
    /// The types of records that the key may update.
    pub(crate) types: &'a str,
}

impl Bind<'_> {
    pub(crate) fn start(&self, servers: &Servers) -> Logged {
        let (address, name, types) = (self.address, self.key_name, self.types);
        let config = format!(
            r#"options {{ directory "."; pid-file none; session-keyfile none; recursion no; notify no;
                 dnssec-validation no; listen-on port 5353 {{ {address}; }}; listen-on-v6 {{ none; }}; }};
               controls {{ }};
               key {name} {{ algorithm hmac-sha256; secret "{KEY}"; }};
               zone shop.test {{ type primary; file "zone"; update-policy {{ grant {name} zonesub {types}; }}; }};"#
        );
        let directory = servers.directory();
        let file = directory.join("named.conf");
        fs::write(directory.join("zone"), self.zone).unwrap();
        fs::write(&file, config).unwrap();
        let mut command = servers.namespace().command("/usr/sbin/named");
        command.args(["-g", "-n", "1", "-c"]).arg(file);
        let named = Logged::start(command.current_dir(directory), directory.join("named.log"));
        named.says(" running\n");
        named
    }
}

/// Answers each question for an IPv4 address at 127.0.0.53 of a machine, until none has come for a while.
pub(crate) fn resolve_all(machine: &NetworkNamespace, address: [u8; 4], ttl_seconds: u8) {
    let socket = machine.inside(|| UdpSocket::bind("127.0.0.53:53").unwrap());
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((12.., peer)) = socket.recv_from(&mut query) {
            let name = query[12..].iter().position(|byte| *byte == 0).unwrap();
            let mut answer = query[..12 + name + 5].to_vec();
            let is_a = answer.ends_with(&[0, 1, 0, 1]);
            answer[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, is_a.into(), 0, 0, 0, 0]);
            if is_a {
                answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, ttl_seconds, 0, 4]);
                answer.extend(address);
            }
            socket.send_to(&answer, peer).unwrap();
        }
    });
}
