//! `why` names causes that no status shows, with a real gateway, DNS server and kernel.

use pontoon_tests::{Cluster, PATIENCE, User, eventually};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

/// `front` answers 500, and fails at four things. Each loop has its own pace.
const SHOP: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: front, labels: {app: front}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: host
    env: [{name: CART, value: 'cart:80'}, {name: WRONG_PORT, value: 'cart:81'}, {name: TYPO, value: 'crat:80'}]
    command:
    - python3
    - -c
    - |
      import contextlib, http.server, os, socket, ssl, threading, time, urllib.request as web
      def connect(variable): socket.create_connection(os.environ[variable].split(':'), 0.5)
      def read(path):
          account = '/var/run/secrets/kubernetes.io/serviceaccount/'
          headers = {'Authorization': 'Bearer ' + open(account + 'token').read()}
          web.urlopen(web.Request('https://kubernetes.default.svc' + path, headers=headers),
                      context=ssl.create_default_context(cafile=account + 'ca.crt'))
      def repeat(call, argument):
          while True:
              with contextlib.suppress(OSError): call(argument)
              time.sleep(0.5)
      for task in (connect, 'CART'), (connect, 'WRONG_PORT'), (connect, 'TYPO'), (read, '/api/v1/nodes'):
          threading.Thread(target=repeat, args=task).start()
      class Shop(http.server.BaseHTTPRequestHandler):
          def do_GET(self): self.send_error(500)
          def log_message(self, *_): print('ERROR checkout failed', flush=True)
      http.server.HTTPServer(('', 8080), Shop).serve_forever()
---
apiVersion: v1
kind: Pod
metadata: {name: cart, labels: {app: cart}}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: main, image: host, command: [busybox, httpd, -f, -p, '8080']}]
---
{apiVersion: v1, kind: Service, metadata: {name: front}, spec: {selector: {app: front}, ports: [{port: 80, targetPort: 8080}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: cart}, spec: {selector: {app: cart}, ports: [{port: 80, targetPort: 8080}]}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: backend-only}
spec: {podSelector: {matchLabels: {app: cart}}, ingress: [{from: [{podSelector: {matchLabels: {tier: backend}}}]}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: site}
spec: {rules: [{host: shop.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: front, port: {number: 80}}}}]}}]}
"#;

fn visit(cluster: &Cluster) -> std::io::Result<usize> {
    let mut stream = cluster
        .namespace()
        .inside(|| TcpStream::connect("127.0.0.1:80"))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(b"GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n\r\n")?;
    stream.read_to_end(&mut Vec::new())
}

#[test]
fn why_follows_a_failing_site_to_what_its_pod_fails_at() {
    let cluster = Cluster::start_as(User::Root);
    cluster.apply(SHOP);
    for part in [
        "Ingress default/site fails its visitors",
        "ERROR checkout failed",
        "Service cart has a similar name",
        "variable TYPO",
        "NetworkPolicy default/backend-only",
        "Service cart has no port 81/TCP",
        "variable WRONG_PORT",
        "may not list nodes",
    ] {
        eventually(part, || {
            visit(&cluster).map_err(|error| error.to_string())?;
            let told = cluster.pontoon(["why", "-n", "default"]).stdout;
            told.contains(part).then_some(()).ok_or(told)
        });
    }
}
