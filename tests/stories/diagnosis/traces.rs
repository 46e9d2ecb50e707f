//! Traces as a collector sees them. It asks for mTLS and a header.

use crate::cli::{Cli, Kubectl};
use crate::kube_client::block_on;
use crate::manifests::{documents, host, ingress, pod, service};
use crate::visitor::{send_request, with_status};
use nix::sys::signal::Signal;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::{Span, span::SpanKind, status::StatusCode};
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, PATIENCE, User};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Certificate, Identity, Server, ServerTlsConfig};

/// A collector that keeps what it gets. Each span also has the attributes of its resource.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<Span>>>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: tonic::Request<ExportTraceServiceRequest>,
    ) -> Result<tonic::Response<ExportTraceServiceResponse>, tonic::Status> {
        let token = request.metadata().get("authorization");
        if token.and_then(|it| it.to_str().ok()) != Some("Bearer hunter2") {
            return Err(tonic::Status::unauthenticated("no token"));
        }
        for batch in request.into_inner().resource_spans {
            let resource = batch.resource.unwrap_or_default();
            for mut span in batch.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                span.attributes.extend_from_slice(&resource.attributes);
                self.0.lock().unwrap().push(span);
            }
        }
        Ok(tonic::Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    /// Listens in the cluster's network for as long as the test's process lives, and points the
    /// cluster there.
    fn listen(&self, cluster: &mut Cluster) {
        let listener = cluster
            .namespace()
            .inside(|| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        cluster.add_arguments(&["--otlp-endpoint", &format!("https://{address}")]);
        cluster.set_variable(
            "OTEL_EXPORTER_OTLP_HEADERS",
            "authorization=Bearer%20hunter2",
        );
        cluster.set_variable("OTEL_BSP_SCHEDULE_DELAY", "50");
        let tls = mutual_tls(cluster);
        let service = TraceServiceServer::new(self.clone());
        std::thread::spawn(move || {
            block_on(async move {
                let listener = tokio::net::TcpListener::from_std(listener).unwrap();
                let incoming = TcpListenerStream::new(listener);
                let server = Server::builder()
                    .tls_config(tls)
                    .unwrap()
                    .add_service(service);
                server.serve_with_incoming(incoming).await.unwrap();
            });
        });
    }

    /// Waits for a span with this name and attribute.
    fn span(&self, name: &str, key: &str, value: &str) -> Span {
        eventually(&format!("a span {name} with {key}={value}"), || {
            let spans = self.0.lock().unwrap();
            let found = spans
                .iter()
                .find(|it| it.name == name && attribute(it, key) == value);
            let names: BTreeSet<_> = spans.iter().map(|it| &it.name).collect();
            found.cloned().ok_or_else(|| format!("{names:?}"))
        })
    }

    /// Waits for all that the write of a Deployment causes.
    fn expect_whole_trace(&self, request: &Span) {
        assert_eq!(request.kind(), SpanKind::Server);
        assert_eq!(attribute(request, "service.name"), "lab");
        assert_ne!(attribute(request, "user.name"), "");
        assert!(!has_failed(request));
        eventually(&format!("the whole trace of {}", request.name), || {
            let spans = self.0.lock().unwrap();
            let trace = spans.iter().filter(|it| it.trace_id == request.trace_id);
            let names: BTreeSet<_> = trace.map(|it| it.name.as_str()).collect();
            let is_whole = EXPECTED.iter().all(|name| names.contains(name));
            is_whole.then_some(()).ok_or_else(|| format!("{names:?}"))
        });
    }
}

/// Both sides show and trust one certificate.
fn mutual_tls(cluster: &mut Cluster) -> ServerTlsConfig {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let (certificate, key) = (made.cert.pem(), made.signing_key.serialize_pem());
    for (name, pem) in [
        ("CERTIFICATE", &certificate),
        ("CLIENT_CERTIFICATE", &certificate),
        ("CLIENT_KEY", &key),
    ] {
        let file = cluster.home().join(name);
        std::fs::write(&file, pem).unwrap();
        cluster.set_variable(
            &format!("OTEL_EXPORTER_OTLP_{name}"),
            file.to_str().unwrap(),
        );
    }
    ServerTlsConfig::new()
        .identity(Identity::from_pem(&certificate, key))
        .client_ca_root(Certificate::from_pem(certificate))
}

fn has_failed(span: &Span) -> bool {
    span.status
        .as_ref()
        .is_some_and(|it| it.code() == StatusCode::Error)
}

fn attribute(span: &Span, key: &str) -> String {
    let found = span.attributes.iter().find(|found| found.key == key);
    let value = found.and_then(|found| found.value.as_ref()?.value.as_ref());
    match value {
        Some(Value::StringValue(text)) => text.clone(),
        Some(Value::IntValue(number)) => number.to_string(),
        _ => String::new(),
    }
}

const DEPLOYMENT: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: traced}
spec:
  selector: {matchLabels: {app: traced}}
  template:
    metadata: {labels: {app: traced}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: host
        command: [python3, -c]
        args:
        - |
          import http.server, socketserver
          class Echo(http.server.BaseHTTPRequestHandler):
              def do_GET(self):
                  self.send_response(200)
                  self.send_header("seen", f"{self.headers['traceparent']} {self.headers['tracestate']}")
                  self.send_header("content-length", "0")
                  self.end_headers()
          socketserver.ThreadingTCPServer(("", 8080), Echo).serve_forever()
"#;

/// What one write of a deployment causes, down to the runtime.
const EXPECTED: [&str; 6] = [
    "StartContainer",
    "apply",
    "place",
    "propose",
    "reconcile deployment-controller",
    "reconcile replicaset-controller",
];

const STATUS: &str = "http.response.status_code";

/// The trace of the gateway's client.
const TRACE: &str = "0123456789abcdef0123456789abcdef";

/// Asks the gateway, in a sampled trace and with secrets, until it answers with `status`.
fn visit(cluster: &Cluster, status: &str) -> String {
    let request = format!(
        "GET /shop/7?key=hunter2 HTTP/1.1\r\nHost: traced.test\r\nConnection: close\r\n\
         Cookie: a=hunter2\r\ntraceparent: 00-{TRACE}-0101010101010101-01\r\ntracestate: a=b\r\n\r\n"
    );
    eventually(&format!("the gateway answers {status}"), || {
        let answer = send_request(cluster.namespace(), "127.0.0.1", &request, PATIENCE)?;
        with_status(answer, status)
    })
}

/// The Service has no pods yet.
fn failures_have_an_error_status(cluster: &Cluster, collector: &Collector) {
    let spec = json!({"restartPolicy": "Never", "containers": [host(&["/missing/hunter2"])]});
    Kubectl(cluster).submit(pod("broken", spec));
    let proxy = "/api/v1/namespaces/default/services/traced:80/proxy/a";
    let _ = cluster
        .kubectl(["get", "--raw", &format!("{proxy}?key=hunter2")])
        .failed();
    let _ = cluster.kubectl(["get", "secret", "missing"]).failed();
    visit(cluster, "503");
    for span in [
        collector.span("GET", "url.path", proxy),
        collector.span("GET /shop", STATUS, "503"),
        collector.span("StartContainer", "k8s.pod.name", "broken"),
    ] {
        assert!(has_failed(&span), "{span:?}");
        assert_ne!(attribute(&span, "error.type"), "");
    }
    let name = "GET /api/v1/namespaces/{namespace}/secrets/{name}";
    assert!(!has_failed(&collector.span(name, STATUS, "404")));
}

fn one_trace_follows_a_write_through_either_front(cluster: &Cluster, collector: &Collector) {
    let _ = cluster.apply(DEPLOYMENT);
    let name = "POST /apis/apps/v1/namespaces/{namespace}/deployments";
    collector.expect_whole_trace(&collector.span(name, STATUS, "201"));

    cluster.submit(DEPLOYMENT.replace("traced}", "traced-too}"));
    let name = "pontoon.v1.Objects/Apply";
    collector.expect_whole_trace(&collector.span(name, "rpc.response.status_code", "OK"));
}

fn the_gateway_passes_the_context_on(cluster: &Cluster, collector: &Collector) {
    let answer = visit(cluster, "200");
    let server = collector.span("GET /shop", STATUS, "200");
    assert_eq!(server.kind(), SpanKind::Server);
    assert_eq!(server.parent_span_id, [1_u8; 8]);
    assert_eq!(attribute(&server, "service.name"), "lab-gateway");
    // A try ends before its request, so its span has arrived.
    let spans = collector.0.lock().unwrap();
    let client = spans
        .iter()
        .rfind(|it| it.parent_span_id == server.span_id)
        .unwrap();
    assert_eq!(client.kind(), SpanKind::Client);
    let id = u64::from_be_bytes(client.span_id.as_slice().try_into().unwrap());
    assert!(
        answer.contains(&format!("00-{TRACE}-{id:016x}-01 a=b")),
        "{answer}"
    );
}

#[test]
fn a_collector_gets_whole_traces_with_errors_and_none_with_always_off() {
    let collector = Collector::default();
    let mut cluster = Cluster::new(User::Root, &[]);
    collector.listen(&mut cluster);
    cluster.set_variable("OTEL_SERVICE_NAME", "unsampled");
    cluster.set_variable("OTEL_TRACES_SAMPLER", "always_off");
    cluster.run();
    let shop = ingress("traced", "traced.test").set("/spec/rules/0/http/paths/0/path", "/shop");
    cluster.apply(&documents(&[service("traced", 8080), shop]));
    visit(&cluster, "503");
    // A process sends its waiting spans before it ends.
    assert_eq!(cluster.stop(Signal::SIGTERM), 0);

    cluster.set_variable("OTEL_SERVICE_NAME", "lab");
    cluster.set_variable("OTEL_TRACES_SAMPLER", "parentbased_always_on");
    cluster.run();
    cluster.wait_for_node();
    failures_have_an_error_status(&cluster, &collector);
    one_trace_follows_a_write_through_either_front(&cluster, &collector);
    the_gateway_passes_the_context_on(&cluster, &collector);

    let spans = collector.0.lock().unwrap().clone();
    for span in spans {
        // Only the full pass and a timer run this controller, and it has nothing to delete.
        assert_ne!(span.name, "reconcile finished-pods");
        assert!(
            attribute(&span, "service.name").starts_with("lab"),
            "{span:?}"
        );
        assert!(!format!("{span:?}").contains("hunter2"), "{span:?}");
    }
}
