//! What clients notice of servers that die, hang or are restarted: nothing.

use crate::background::Stop;
use crate::expect::until_equals;
use crate::manifests::{deployment, documents};
use crate::membership::{kubeconfig_names, voters};
use nix::sys::signal::Signal;
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, Caller, Output, ProxyProcess, Servers};
use serde_json::json;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// A client that counts in an object, one write after the other: a write that is lost, refused or done twice makes the next one's
/// test fail.
pub(crate) struct Counting<'a> {
    caller: Caller,
    pub(crate) object: &'a str,
    /// Programs run so far.
    done: AtomicUsize,
    pub(crate) stop: AtomicBool,
    pub(crate) errors: Mutex<Vec<String>>,
}

impl<'a> Counting<'a> {
    pub(crate) fn new(caller: Caller, object: &'a str) -> Self {
        let made = caller.kubectl(["create", "configmap", object, "--from-literal=n=0"]);
        assert_eq!(made.code, 0, "{}", made.stderr);
        Self {
            caller,
            object,
            done: AtomicUsize::new(0),
            stop: AtomicBool::new(false),
            errors: Mutex::default(),
        }
    }

    fn took(&self, answer: &Output) {
        if answer.code != 0 || !answer.stderr.is_empty() {
            self.errors.lock().unwrap().push(format!(
                "{}: {} {}",
                answer.command, answer.stdout, answer.stderr
            ));
        }
        self.done.fetch_add(1, Ordering::SeqCst);
    }

    /// The command line that counts on from `n`.
    fn patch(&self, n: usize) -> String {
        let (object, next) = (self.object, n + 1);
        let test = json!({"op": "test", "path": "/data/n", "value": n.to_string()});
        let replace = json!({"op": "replace", "path": "/data/n", "value": next.to_string()});
        format!("patch configmap {object} --type=json -p [{test},{replace}]")
    }

    /// Runs `turn` until told to stop or something fails; gives how far it counted.
    pub(crate) fn run(&self, turn: impl Fn(&Self, usize)) -> usize {
        let mut n = 0;
        while !self.stop.load(Ordering::SeqCst) && self.errors.lock().unwrap().is_empty() {
            turn(self, n);
            n += 1;
        }
        n
    }

    fn kubectl(&self, arguments: &[&str]) {
        self.took(&self.caller.kubectl(arguments));
    }

    pub(crate) fn count_with_kubectl(&self, n: usize) {
        self.took(&self.caller.kubectl(self.patch(n).split(' ')));
        match n % 3 {
            0 => {
                let read = ["get", "configmap", self.object, "-o", "jsonpath={.data.n}"];
                let read = self.caller.kubectl(read);
                self.took(&read);
                if read.stdout != (n + 1).to_string() {
                    let told = format!("{n} was counted to {:?}", read.stdout);
                    self.errors.lock().unwrap().push(told);
                }
            }
            1 => {
                let name = format!("{}-{n}", self.object);
                self.kubectl(&["create", "configmap", &name, "--from-literal=a=b"]);
                self.kubectl(&["delete", "configmap", &name]);
            }
            _ => {
                let replicas = format!("--replicas={}", n % 4);
                self.kubectl(&["scale", "deployment", "web", &replicas]);
            }
        }
    }

    pub(crate) fn count_with_pontoon(&self, n: usize) {
        self.took(&self.caller.pontoon(self.patch(n).split(' ')));
        let read = ["get", "configmap", self.object, "-o", "name"];
        self.took(&self.caller.pontoon(read));
    }

    /// Waits until it has done some more.
    #[track_caller]
    pub(crate) fn goes_on(&self) {
        let before = self.done.load(Ordering::SeqCst);
        eventually("clients go on", || {
            let errors = self.errors.lock().unwrap().clone();
            let done = self.done.load(Ordering::SeqCst);
            if done >= before + 4 || !errors.is_empty() {
                Ok(())
            } else {
                Err(format!("{done} programs were run"))
            }
        });
        assert_eq!(*self.errors.lock().unwrap(), Vec::<String>::new());
    }
}

/// Writes a Deployment to a file, and applies it with kubectl.
fn apply_web(servers: &Servers, caller: &Caller) {
    let path = servers.directory().join("web.yaml");
    let spec = json!({"containers": [{"name": "main", "image": "nginx"}]});
    let web = deployment("web", spec).set("/spec/replicas", 1);
    std::fs::write(&path, documents(&[web])).unwrap();
    let _ = caller.kubectl(["apply", "-f", path.to_str().unwrap()]).ok();
}

#[test]
fn kubectl_behind_the_proxy_notices_no_server_that_is_killed_or_hangs() {
    let mut servers = Servers::of(3);
    voters(&servers, 1, 3);
    let token = servers.token(1, "agent");
    let urls = [1, 2, 3].map(Servers::url).join(",");
    let _agent = AgentProcess::start(
        &servers,
        "a",
        &["--server", &urls, "--token", &token, "--runtime", "hollow"],
    );
    let mut proxy = ProxyProcess::start(&servers, 1);
    let caller = proxy.caller();
    apply_web(&servers, &caller);
    let counting = Counting::new(caller.clone(), "counter");
    let follow = |name: &str, more: &[&str]| {
        let arguments = ["get", "configmap", "counter", "-w"].into_iter();
        caller.follow(
            arguments.chain(more.iter().copied()),
            &servers.directory().join(name),
        )
    };
    let mut objects = follow("objects.txt", &["-o", "jsonpath={.data.n}{\"\\n\"}"]);
    let mut rows = follow("rows.txt", &["--no-headers"]);
    let lines = || [objects.said().len(), rows.said().len()];
    until_equals("both watches have begun", [1_usize, 1], lines);
    let counted = std::thread::scope(|scope| {
        let _stop = Stop(&counting.stop);
        let counter = scope.spawn(|| counting.run(Counting::count_with_kubectl));
        for number in 1..=3 {
            counting.goes_on();
            servers.kill(number);
            counting.goes_on();
            servers.start(number, &[]);
            voters(&servers, number, 3);
            servers.signal(number, Signal::SIGSTOP);
            counting.goes_on();
            servers.signal(number, Signal::SIGCONT);
            voters(&servers, number, 3);
        }
        counting.goes_on();
        counting.stop.store(true, Ordering::SeqCst);
        counter.join().unwrap()
    });
    assert_eq!(*counting.errors.lock().unwrap(), Vec::<String>::new());
    let numbers: Vec<String> = (0..=counted).map(|n| n.to_string()).collect();
    until_equals(
        "the watch of objects has seen every change once",
        &numbers[..],
        || objects.said(),
    );
    eventually("the watch of rows has seen every change once", || {
        let said = rows.said();
        let all = said.len() == numbers.len() && said.iter().all(|row| row.starts_with("counter "));
        all.then_some(()).ok_or(format!("{said:?} of {counted}"))
    });
    assert!(
        objects.runs() && rows.runs(),
        "a watch ends when its user says so"
    );
    assert_eq!(proxy.stop(), 0);
}

#[test]
fn servers_are_restarted_one_after_the_other_and_no_request_fails() {
    let mut servers = Servers::of(3);
    voters(&servers, 1, 3);
    kubeconfig_names(&servers, 1, &[1, 2, 3].map(Servers::url));
    let proxy = ProxyProcess::start(&servers, 1);
    let caller = proxy.caller();
    apply_web(&servers, &caller);
    let plainly = |servers: &Servers, number| Caller::new(servers, servers.kubeconfig(number));
    let behind = Counting::new(caller, "behind-the-proxy");
    let direct = Counting::new(plainly(&servers, 1), "through-the-cli");
    std::thread::scope(|scope| {
        let _stop = (Stop(&behind.stop), Stop(&direct.stop));
        scope.spawn(|| behind.run(Counting::count_with_kubectl));
        scope.spawn(|| direct.run(Counting::count_with_pontoon));
        for number in 1..=3 {
            let object = format!("beside-{number}");
            let beside = Counting::new(plainly(&servers, number % 3 + 1), &object);
            std::thread::scope(|inner| {
                let _stop = Stop(&beside.stop);
                inner.spawn(|| beside.run(Counting::count_with_kubectl));
                beside.goes_on();
                assert_eq!(servers.stop(number), 0);
                beside.goes_on();
                behind.goes_on();
                direct.goes_on();
                servers.start(number, &[]);
                voters(&servers, number, 3);
            });
            assert_eq!(*beside.errors.lock().unwrap(), Vec::<String>::new());
        }
        behind.goes_on();
        direct.goes_on();
    });
    for counting in [&behind, &direct] {
        assert_eq!(*counting.errors.lock().unwrap(), Vec::<String>::new());
    }
}

#[test]
fn the_proxy_lets_nobody_in_without_its_own_kubeconfig() {
    use std::os::unix::fs::PermissionsExt as _;
    let servers = Servers::of(1);
    let proxy = ProxyProcess::start(&servers, 1);
    let path = servers.directory().join("proxy/kubeconfig");
    let mode = std::fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let read = proxy.caller().kubectl(["get", "namespaces", "-o", "name"]);
    assert_eq!(read.code, 0);
    // The CLI passes too, whose calls are gRPC.
    let read = proxy
        .caller()
        .pontoon(["get", "namespace", "default", "-o", "name"]);
    assert_eq!(read.ok().trim(), "namespace/default");
    // An administrator of the cluster is nobody here, and neither is who shows nothing.
    let theirs = std::fs::read_to_string(servers.kubeconfig(1)).unwrap();
    let ours = std::fs::read_to_string(&path).unwrap();
    let line = |text: &str, name: &str| {
        let mut lines = text.lines().filter(|line| line.trim().starts_with(name));
        lines.next().unwrap().trim().to_owned()
    };
    let (mut stranger, mut nobody) = (ours.clone(), ours.clone());
    for name in ["client-certificate-data:", "client-key-data:"] {
        stranger = stranger.replace(&line(&ours, name), &line(&theirs, name));
        nobody = nobody.replace(&line(&ours, name), "");
    }
    for text in [stranger, nobody] {
        let other = servers.directory().join("other.kubeconfig");
        std::fs::write(&other, text).unwrap();
        let refused = Caller::new(&servers, other).kubectl(["get", "namespaces"]);
        assert_ne!(refused.code, 0, "{}", refused.stdout);
    }
    let itself = proxy.caller().pontoon(["proxy"]);
    assert!(itself.stderr.contains("own address"), "{}", itself.stderr);
}
