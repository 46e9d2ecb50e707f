//! A web site in its own namespace, with its visitor and its operator.

use crate::backups::site::Site;
use crate::manifests::{documents, pvc};
use crate::visitor::{front_page_request, send_request, with_status};
use pontoon_fixtures::eventually;
use pontoon_tests::binary;
use std::time::Duration;
use std::{fs, thread};

pub const SERVE: &str = "busybox httpd -f -p 8080 -h /data";

/// Requests in a row that show the state of a site.
const VISITS: usize = 10;
const VISIT_PERIOD: Duration = Duration::from_millis(100);
const VISIT_TIMEOUT: Duration = Duration::from_secs(10);

const MANIFEST: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, annotations: {}}
spec:
  progressDeadlineSeconds: 600
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
      annotations: {pre.hook.backup.velero.io/command: '["test", "!", "-e", "/data/locked"]'}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, emptyDir: {}}]
      containers:
      - name: web
        image: host
        envFrom: []
        command: [sh, -c, 'exec SERVE']
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}
        volumeMounts: [{name: data, mountPath: /data}]
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {rules: [{host: NAME.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
# MORE
"#;

pub struct Shop<'a> {
    site: &'a Site,
    name: &'a str,
}

/// What the fault does to the visitor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Before {
    Served,
    Down,
}

impl<'a> Shop<'a> {
    pub fn at(site: &'a Site, name: &'a str) -> Self {
        Self { site, name }
    }

    pub fn open(site: &'a Site, name: &'a str) -> Self {
        Self::open_with(site, name, &[])
    }

    /// The page is written once, so a command that loses the volume's data fails the visitor.
    pub fn open_with(site: &'a Site, name: &'a str, changes: &[(&str, &str)]) -> Self {
        let shop = Self::at(site, name);
        site.run(&format!("create namespace {name}"));
        shop.apply(changes);
        site.run(&format!(
            "rollout status deployment/web -n {name} --timeout=120s"
        ));
        shop.exec("dd if=/dev/zero of=/data/index.html count=1");
        shop.await_service();
        shop
    }

    pub fn open_with_backup(site: &'a Site, name: &'a str) -> Self {
        let volume = ("emptyDir: {}", "persistentVolumeClaim: {claimName: data}");
        let pvc = documents(&[pvc("data")]);
        let shop = Self::open_with(site, name, &[volume, ("# MORE", &pvc)]);
        let (target, secret) = (site.path("target"), site.path("secret"));
        fs::write(&secret, "correct horse battery").unwrap();
        site.run(&format!(
            "backup target {target} --passphrase-file {secret}"
        ));
        site.run("backup now --wait");
        shop
    }

    /// Applies the manifest with these replacements.
    pub fn apply(&self, changes: &[(&str, &str)]) {
        let mut manifest = MANIFEST.replace("NAME", self.name).replace("SERVE", SERVE);
        for &(old, new) in changes {
            assert!(manifest.contains(old), "{old}");
            manifest = manifest.replace(old, new);
        }
        let words = ["apply", "-n", self.name, "-f", "-"];
        let _ = self.site.servers.call(1, binary(), words, &manifest).ok();
    }

    pub fn exec(&self, words: &str) {
        self.site
            .run(&format!("exec deployment/web -n {} -- {words}", self.name));
    }

    /// Runs the commands with these verbs that `why` offers, and waits until the offer is gone. A
    /// visitor who was served loses no request meanwhile. One who was not is served afterwards.
    pub fn follow(&self, why: &str, verbs: &str, before: Before) {
        let command = eventually(&format!("`{why}` offers `{verbs}`"), || {
            let visit = self.visit();
            if visit.is_ok() != (before == Before::Served) {
                return Err(format!("the visitor got {visit:?}"));
            }
            self.offer(why, verbs)
        });
        thread::scope(|scope| {
            let operator = scope.spawn(|| {
                self.run_at_terminal(&command);
                eventually(&format!("`{command}` has helped"), || {
                    match self.offer(why, verbs) {
                        Ok(again) => Err(again),
                        Err(_) => Ok(()),
                    }
                });
            });
            while !operator.is_finished() {
                let visit = self.visit();
                assert!(
                    visit.is_ok() || before == Before::Down,
                    "during `{command}`: {visit:?}"
                );
                thread::sleep(VISIT_PERIOD);
            }
        });
        match before {
            Before::Served => assert_eq!(self.visits(), Ok(()), "after `{command}`"),
            Before::Down => self.await_service(),
        }
    }

    /// The command, or else the whole answer.
    fn offer(&self, why: &str, verbs: &str) -> Result<String, String> {
        let answer = self.site.run(why);
        let lines = answer
            .lines()
            .map(|it| it.trim_start().trim_start_matches("Next: "));
        let commands: Option<Vec<&str>> = verbs
            .split(", ")
            .map(|verb| {
                lines
                    .clone()
                    .find(|it| it.starts_with(&format!("pontoon {verb}")))
            })
            .collect();
        commands
            .map(|it| it.join(" && "))
            .ok_or_else(|| answer.clone())
    }

    /// Answers yes if the command asks, chooses the first node, and deletes each `typo` in an editor.
    fn run_at_terminal(&self, command: &str) {
        let command = command.replace("--node NODE", "--node n1");
        let others = std::env::var("PATH").unwrap();
        let path = format!("PATH={}:{others}", binary().parent().unwrap().display());
        let words = [
            path.as_str(),
            "SHELL=/bin/sh",
            "KUBE_EDITOR=sed -i s/typo//g",
            "timeout",
            "180",
            "script",
            "-qec",
            command.as_str(),
            "/dev/null",
        ];
        let _ = self.site.servers.call(1, "env", words, "y\n").ok();
    }

    fn await_service(&self) {
        eventually(&format!("{}.test serves", self.name), || self.visits());
    }

    fn visits(&self) -> Result<(), String> {
        (0..VISITS).try_for_each(|_| self.visit())
    }

    /// Through the gateway of the first node.
    fn visit(&self) -> Result<(), String> {
        let request = front_page_request(&format!("{}.test", self.name));
        let network = self.site.servers.namespace();
        let answer = send_request(network, "192.168.79.1", &request, VISIT_TIMEOUT)?;
        with_status(answer, "200").map(drop)
    }
}
