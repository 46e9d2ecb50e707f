//! Logs, commands and forwarded ports beside everything else: readers that stop, nodes that go, and
//! kubectl's own streams.

use crate::background::spawn;
use crate::cli::Cli;
use crate::expect::{until_equals, until_succeeds};
use crate::manifests::service;
use crate::membership::join_node;
use pontoon_fixtures::KillOnDrop;
use pontoon_tests::{AgentProcess, Caller, ProxyProcess, Servers, client_program};
use std::io::{BufRead as _, Read as _, Write as _};
use std::process::Stdio;

/// A pod that has printed more than all windows and pipes on the way to a reader hold, and runs on.
const TALKER: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: talker}\nspec:\n  containers:\n  - name: main\n    image: host\n    \
     command: [sh, -c, 'yes \"many words, and nobody who reads them\" | head -n 300000; echo done; exec sleep 1000']\n";

/// Two servers and a node that has its session with one of them; the pod is ready, and has said
/// everything.
fn talking() -> (Servers, AgentProcess) {
    let servers = Servers::of(2);
    let agent = join_node(&servers, "worker", &[]);
    servers.submit(TALKER);
    let log = || servers.ask("logs talker --tail=1").stdout;
    until_equals("the pod has said everything", "done\n", log);
    (servers, agent)
}

/// Programs that are started at once.
const AT_ONCE: usize = 6;

/// Readers that read one byte and stop; killed when dropped.
struct Stopped(Vec<KillOnDrop>);

impl Stopped {
    fn new(callers: &[Caller], count: usize) -> Self {
        let mut readers = Self(Vec::new());
        // kubectl gives up when it is not answered soon, and each one takes a processor for a
        // while: a few at a time.
        while readers.0.len() < count {
            let begun = readers.0.len();
            for number in begun..(begun + AT_ONCE).min(count) {
                let caller = &callers[number % callers.len()];
                let mut command =
                    caller.command(client_program("kubectl"), ["logs", "--follow", "talker"]);
                readers.0.push(spawn(command.stderr(Stdio::inherit())));
            }
            for reader in &mut readers.0[begun..] {
                let output = reader.0.stdout.as_mut().unwrap();
                output.read_exact(&mut [0]).unwrap();
            }
        }
        readers
    }
}

#[test]
fn sixty_readers_that_stop_disturb_nobody() {
    let (servers, _agent) = talking();
    let proxy = ProxyProcess::start(&servers, 1);
    let mut callers: Vec<Caller> = [1, 2]
        .map(|via| Caller::new(&servers, servers.kubeconfig(via)))
        .into();
    callers.push(proxy.caller());
    let _readers = Stopped::new(&callers, 60);
    for caller in &callers {
        // A command needs the node's session, and a tunnel beside those that nobody reads.
        let said = caller.pontoon(["exec", "talker", "--", "hostname"]);
        assert_eq!(said.ok(), "talker\n");
        assert!(caller.kubectl(["get", "pods"]).ok().contains("talker"));
        let log = caller.kubectl(["logs", "talker", "--limit-bytes=9000000"]);
        assert_eq!(log.ok().len(), 9_000_000);
    }
}

#[test]
fn a_log_whose_node_goes_ends_with_an_error() {
    let (servers, mut agent) = talking();
    let caller = Caller::new(&servers, servers.kubeconfig(2));
    let programs = [client_program("kubectl"), pontoon_tests::binary()];
    let readers = programs.map(|program| {
        let mut command = caller.command(program, ["logs", "--follow", "--tail=1", "talker"]);
        let mut reader = command.spawn().unwrap();
        let mut line = [0; 5];
        reader
            .stdout
            .as_mut()
            .unwrap()
            .read_exact(&mut line)
            .unwrap();
        assert_eq!(&line, b"done\n");
        reader
    });
    agent.kill();
    for reader in readers {
        let ended = reader.wait_with_output().unwrap();
        let words = String::from_utf8_lossy(&ended.stderr).to_lowercase();
        assert!(!ended.status.success(), "{words}");
        assert!(words.contains("error"), "{words}");
    }
}

#[test]
fn kubectl_runs_commands_in_pods() {
    let (servers, _agent) = talking();
    let proxy = ProxyProcess::start(&servers, 1);
    for caller in [Caller::new(&servers, servers.kubeconfig(2)), proxy.caller()] {
        let said = caller.kubectl([
            "exec",
            "talker",
            "--",
            "sh",
            "-c",
            "hostname; echo aside >&2",
        ]);
        assert_eq!(
            (said.code, said.stdout.as_str()),
            (0, "talker\n"),
            "{}",
            said.stderr
        );
        assert!(said.stderr.contains("aside"), "{}", said.stderr);
        let failed = caller.kubectl(["exec", "talker", "--", "sh", "-c", "exit 7"]);
        assert_eq!(failed.code, 7, "{}", failed.stderr);
        // More than the way holds, there and back.
        let mut command = caller.command(
            client_program("kubectl"),
            ["exec", "-i", "talker", "--", "cat"],
        );
        let mut cat = command.spawn().unwrap();
        let mut input = cat.stdin.take().unwrap();
        let sent = "0123456789abcde\n".repeat(1 << 19);
        let text = sent.clone();
        let sending = std::thread::spawn(move || input.write_all(text.as_bytes()));
        let back = cat.wait_with_output().unwrap();
        sending.join().unwrap().unwrap();
        assert!(
            back.status.success() && back.stdout == sent.as_bytes(),
            "{}",
            back.stdout.len()
        );
        let file = servers.directory().join("copied");
        std::fs::write(&file, "a file\n").unwrap();
        let (from, to) = (file.to_str().unwrap(), servers.directory().join("back"));
        let _ = caller.kubectl(["cp", from, "talker:/tmp/copied"]).ok();
        let _ = caller
            .kubectl(["cp", "talker:/tmp/copied", to.to_str().unwrap()])
            .ok();
        assert_eq!(std::fs::read_to_string(to).unwrap(), "a file\n");
    }
}

#[test]
fn kubectl_forwards_ports_to_programs_on_either_loopback() {
    let (servers, _agent) = talking();
    let caller = Caller::new(&servers, servers.kubeconfig(2));
    let listen = "import socket\ns = socket.create_server(('::1', 8080), family=socket.AF_INET6)\n\
        while True:\n  c, _ = s.accept()\n  c.sendall(c.recv(100).upper())\n  c.close()";
    let serving = ["exec", "talker", "--", "python3", "-c", listen];
    let _serving = spawn(&mut caller.command(pontoon_tests::binary(), serving));
    let ask = "import socket, sys\nc = socket.create_connection(('127.0.0.1', int(sys.argv[1])))\nc.sendall(b'hello')\nprint(c.recv(100).decode())";
    for program in [client_program("kubectl"), pontoon_tests::binary()] {
        let mut command = caller.command(&program, ["port-forward", "talker", ":8080"]);
        let mut forwarding = spawn(&mut command);
        let mut told = std::io::BufReader::new(forwarding.0.stdout.take().unwrap());
        let mut line = String::new();
        told.read_line(&mut line).unwrap();
        let port = line
            .split(" -> ")
            .next()
            .and_then(|from| from.rsplit(':').next())
            .unwrap()
            .to_owned();
        let answer = || caller.run("python3", ["-c", ask, &port]).stdout;
        until_equals("the program in the pod answers", "HELLO\n", answer);
        drop(forwarding);
    }
}

#[test]
fn kubectl_reads_pages_of_pods_and_services_through_the_api() {
    let (servers, _agent) = talking();
    let caller = Caller::new(&servers, servers.kubeconfig(2));
    let serve = "import http.server\nclass Web(http.server.BaseHTTPRequestHandler):\n  \
        def do_GET(self):\n    self.send_response(200)\n    self.end_headers()\n    \
        self.wfile.write((self.path + ' ' + str(self.headers.get('authorization'))).encode())\n\
        http.server.HTTPServer(('', 8080), Web).serve_forever()";
    let serving = ["exec", "talker", "--", "python3", "-c", serve];
    let _serving = spawn(&mut caller.command(pontoon_tests::binary(), serving));
    servers.must("label pod talker app=web");
    servers.submit(service("web", 8080));
    for place in ["pods/talker:8080", "services/web", "services/web:80"] {
        let path = format!("/api/v1/namespaces/default/{place}/proxy/some/page?a=b");
        let said = until_succeeds(place, || caller.kubectl(["get", "--raw", &path]));
        assert_eq!(said, "/some/page?a=b None");
    }
}
