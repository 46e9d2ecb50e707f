//! `why` names causes that no status shows, with a real gateway, DNS server and kernel.

use crate::manifests::{app_pod, documents, host, ingress, pod_spec, service};
use crate::visitor::front_page;
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, User};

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
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: backend-only}
spec: {podSelector: {matchLabels: {app: cart}}, ingress: [{from: [{podSelector: {matchLabels: {tier: backend}}}]}]}
"#;

#[test]
fn why_follows_a_failing_site_to_what_its_pod_fails_at() {
    let cluster = Cluster::start_as(User::Root);
    let cart = host(&["busybox", "httpd", "-f", "-p", "8080"]);
    let others = documents(&[
        app_pod("cart", pod_spec(0, cart)),
        service("front", 8080),
        service("cart", 8080),
        ingress("front", "shop.test").set("/metadata/name", "site"),
    ]);
    cluster.apply(&format!("{SHOP}{others}"));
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
            front_page(&cluster, "shop.test")?;
            let told = cluster.pontoon(["why", "-n", "default"]).stdout;
            told.contains(part).then_some(()).ok_or(told)
        });
    }
}
