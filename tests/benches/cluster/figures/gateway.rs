//! The gateway beside nginx and HAProxy. All three pass requests of h2load to one backend, keep
//! their connections to it, add the same headers, log nothing and have one worker for each core.

use crate::usage::proportional_megabytes;
use crate::{
    figures::Effort,
    report::{Figure, Report, Unit},
    samples::Samples,
    server::{self, Mode, Server},
};
use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, getpgid};
use pontoon_launcher::Error;
use serde_json::json;
use std::process::{Child, Command, Stdio};
use std::{fs, path::Path};

/// Endpoints may not be on 127.0.0.1, so the loopback interface gets this address too.
const BACKEND: &str = "192.0.2.1";
/// Each with what it adds to the ports 80 and 443.
const PROXIES: [(&str, u16); 3] = [("nginx", 1000), ("HAProxy", 2000), ("Pontoon", 0)];

/// Of nginx's rate.
const AIM: f64 = 1.1;

const NGINX: &str = "
upstream web { server 192.0.2.1:9000; keepalive 256; keepalive_requests 1000000000; }
server {
  listen 127.0.0.1:1080 reuseport; listen 127.0.0.1:1443 ssl reuseport;
  ssl_protocols TLSv1.3; ssl_certificate site.pem; ssl_certificate_key site.pem;
  location / {
    proxy_pass http://web; proxy_http_version 1.1;
    proxy_set_header Connection ''; proxy_set_header Host $http_host;
    proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Real-IP $remote_addr;
    proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Forwarded-Port $server_port;
    proxy_set_header X-Forwarded-Host $http_host;
  }
}";

const HAPROXY: &str = "
global
  maxconn 400
listen web
  mode http
  bind 127.0.0.1:2080
  bind 127.0.0.1:2443 ssl crt site.pem
  timeout connect 5s
  timeout client 60s
  timeout server 60s
  http-reuse always
  option forwardfor
  http-request set-header X-Real-IP %[src]
  http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
  http-request set-header X-Forwarded-Port %[dst_port]
  http-request set-header X-Forwarded-Host %[req.hdr(host)]
  server web 192.0.2.1:9000
";

/// A process group, killed when dropped.
struct Program(Child);

impl Program {
    fn start(directory: &Path, program: &str, arguments: &[&str]) -> Result<Self> {
        let path = Path::new("/usr/sbin").join(program);
        ensure!(path.exists(), missing(program));
        // The kernel shares the processor among sessions, and the gateway has one of its own.
        let mut command = Command::new("setsid");
        command.arg(path);
        command
            .args(arguments)
            .current_dir(directory)
            .stdin(Stdio::null());
        command.spawn().map(Self).with_context(|| missing(program))
    }

    fn nginx(directory: &Path, name: &str, workers: &str, http: &str) -> Result<Self> {
        let config = format!(
            "daemon off; pid {name}.pid; worker_processes {workers}; events {{ worker_connections 1024; }}
             http {{ access_log off; keepalive_requests 1000000000; {http} }}"
        );
        fs::write(directory.join(name), config)?;
        let prefix = directory.to_string_lossy();
        let arguments = ["-e", "stderr", "-p", &prefix, "-c", name];
        Self::start(directory, "nginx", &arguments)
    }

    fn group(&self) -> Pid {
        Pid::from_raw(self.0.id().cast_signed())
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = killpg(self.group(), Signal::SIGKILL);
        let _ = self.0.wait();
    }
}

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    crate::isolation::require_own_network()?;
    output(&format!("ip address replace {BACKEND} dev lo"), &[])?;
    let scratch = server::directory()?;
    let directory = scratch.path();
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let (chain, key) = (made.cert.pem(), made.signing_key.serialize_pem());
    fs::write(directory.join("site.pem"), format!("{chain}{key}"))?;
    fs::write(directory.join("haproxy"), HAPROXY)?;
    let page = format!(
        "server {{ listen {BACKEND}:9000; return 200 {}; }}",
        "x".repeat(1024)
    );
    let _backend = Program::nginx(directory, "backend", "1", &page)?;
    let nginx = Program::nginx(directory, "proxy", "auto", NGINX)?;
    let haproxy = Program::start(directory, "haproxy", &["-db", "-f", "haproxy"])?;
    // With IPv6, h2load would reach only this proxy by ::1.
    let ports = ["--gateway-ports=80=127.0.0.1:80,443=127.0.0.1:443"];
    let server = Server::start_in(&scratch, Mode::Dev, &ports).await?;
    let measured = async {
        declare(&server, &chain, &key).await?;
        compare("http", 80, effort, report)?;
        compare("https", 443, effort, report)?;
        memory(directory, [nginx.group(), haproxy.group()], report)
    }
    .await;
    measured.and(server.stop())
}

async fn declare(server: &Server, chain: &str, key: &str) -> Result<()> {
    let paths = json!([{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}}]);
    let objects = [
        (
            "api/v1",
            "secrets",
            json!({"kind": "Secret", "type": "kubernetes.io/tls", "stringData": {"tls.crt": chain, "tls.key": key}}),
        ),
        (
            "api/v1",
            "services",
            json!({"kind": "Service", "spec": {"ports": [{"port": 80}]}}),
        ),
        (
            "apis/discovery.k8s.io/v1",
            "endpointslices",
            json!({
                "kind": "EndpointSlice", "metadata": {"labels": {"kubernetes.io/service-name": "web"}},
                "addressType": "IPv4", "ports": [{"port": 9000}], "endpoints": [{"addresses": [BACKEND]}],
            }),
        ),
        (
            "apis/networking.k8s.io/v1",
            "ingresses",
            json!({
                "kind": "Ingress", "metadata": {"annotations": {"nginx.ingress.kubernetes.io/ssl-redirect": "false"}},
                "spec": {
                    "tls": [{"hosts": ["localhost"], "secretName": "web"}],
                    "rules": [{"host": "localhost", "http": {"paths": paths}}],
                },
            }),
        ),
    ];
    let mut rest = server.rest().await?;
    for (api, resource, mut object) in objects {
        object["apiVersion"] = json!(api.split_once('/').map(|(_, version)| version));
        object["metadata"]["name"] = json!("web");
        let path = format!("/{api}/namespaces/default/{resource}");
        rest.create(&path, &object).await?;
    }
    Ok(())
}

/// The proxies take turns, so that a change of the machine's speed meets all of them.
fn compare(scheme: &str, port: u16, effort: Effort, report: &mut Report) -> Result<()> {
    let urls = PROXIES.map(|(_, offset)| format!("{scheme}://localhost:{}/", port + offset));
    for url in &urls {
        let curl = "curl -4fksS --noproxy * --retry 5 --retry-all-errors";
        let page = output(curl, &[url])?;
        ensure!(page.len() == 1024, "{url} does not lead to the backend");
    }
    let mut samples = PROXIES.map(|_| (Samples::default(), Samples::default()));
    for _ in 0..effort.repetitions {
        for (url, (rates, tails)) in urls.iter().zip(&mut samples) {
            let (rate, tail) = load(url, effort)?;
            rates.add(rate);
            tails.add(tail);
        }
    }
    let nginx = samples[0].0.median();
    for ((name, _), (rates, tails)) in PROXIES.into_iter().zip(samples) {
        let what = format!("{name}, {scheme}: requests for 1 KiB, 64 connections");
        let figure = Figure::rates(what, rates);
        report.add(&match name {
            "Pontoon" => figure.aim(nginx * AIM).against("nginx", nginx),
            _ => figure,
        });
        report.add(&Figure::times(format!("{name}, {scheme}: p99"), tails));
    }
    Ok(())
}

/// Requests per second, and the 99th percentile in milliseconds.
fn load(url: &str, effort: Effort) -> Result<(f64, f64)> {
    let log = tempfile::NamedTempFile::new()?;
    let period = effort.period * 3 / 4;
    let (duration, file) = (
        format!("--duration={}ms", period.as_millis()),
        format!("--log-file={}", log.path().display()),
    );
    // The handshakes fall into the warm-up.
    let h2load = "h2load --h1 -c64 --warm-up-time=1500ms --tls13-ciphers=TLS_AES_128_GCM_SHA256";
    let said = output(h2load, &[&duration, &file, url])?;
    let mut times = Samples::default();
    for line in fs::read_to_string(log.path())?.lines() {
        let (_, micros) = line.rsplit_once('\t').context("h2load logs no times")?;
        times.add(micros.parse::<f64>()? / 1e3);
    }
    ensure!(
        said.contains(" 0 failed, 0 errored") && !times.is_empty(),
        "requests failed: {said}"
    );
    Ok((
        times.count() as f64 / period.as_secs_f64(),
        times.percentile(99.0),
    ))
}

/// The proportional set size, which counts the pages that nginx's workers share once.
fn memory(directory: &Path, [nginx, haproxy]: [Pid; 2], report: &mut Report) -> Result<()> {
    let processes = pontoon_tests::processes_of(directory, None);
    let gateway = processes
        .iter()
        .find(|process| process.command.contains("__gateway"));
    let gateway = Pid::from_raw(gateway.context("no gateway runs")?.pid);
    for ((name, _), group) in PROXIES.into_iter().zip([nginx, haproxy, gateway]) {
        let pids = processes.iter().map(|process| process.pid);
        let members = pids.filter(|pid| getpgid(Some(Pid::from_raw(*pid))) == Ok(group));
        let sizes = members.map(|pid| proportional_megabytes(pid.cast_unsigned()));
        let size = sizes.sum::<Result<_>>()?;
        let name = format!("{name}: memory after the load (PSS)");
        report.add(&Figure::one(name, Unit::Megabytes, size));
    }
    Ok(())
}

/// Runs a line of words without spaces, with more arguments.
fn output(line: &str, more: &[&str]) -> Result<String> {
    let (program, words) = line.split_once(' ').unwrap_or((line, ""));
    let mut command = Command::new(program);
    match pontoon_launcher::run(command.args(words.split(' ')).args(more)) {
        Err(error @ Error::Start { .. }) => Err(error).context(missing(program)),
        output => Ok(output?),
    }
}

fn missing(program: &str) -> String {
    format!("{program} does not start: run deploy/packages.sh --bench")
}
