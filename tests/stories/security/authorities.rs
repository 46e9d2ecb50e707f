//! A server fell into wrong hands: the authorities are replaced under a running pod and a writer.

use pontoon_client::{Client, Transport};
use pontoon_identity::{Authorities, Kubeconfig, Member, Presented, Roots, tls};
use pontoon_tests::{AgentProcess, Output, Replacing, Servers, binary, client_program, eventually};
use pontoon_world::World;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

const OBJECTS: &str = "
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers: [{name: main, image: host, command: [sleep, '1000']}]
  nodeName: stays
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata: {name: lasting, annotations: {kubernetes.io/service-account.name: default}}
";

fn run(servers: &Servers, words: &str) -> Output {
    servers.pontoon(1, words.split(' '))
}

fn with(servers: &Servers, kubeconfig: &Path, words: &str) -> Output {
    run(
        servers,
        &format!("{words} --kubeconfig={}", kubeconfig.display()),
    )
}

fn printed(servers: &Servers, words: &str) -> String {
    eventually(words, || match servers.kubectl(1, words.split(' ')) {
        Output {
            code: 0, stdout, ..
        } => Ok(stdout),
        Output { stderr, .. } => Err(stderr),
    })
}

/// The `ca.crt` and the token in the pod, and those in the Secret.
fn credentials(servers: &Servers) -> [[String; 2]; 2] {
    let files = ["ca.crt", "token"];
    // Words are split at spaces, and a template takes a tab too.
    let template = |file| format!("go-template={{{{index\t.data\t\"{file}\"|base64decode}}}}");
    [
        files.map(|file| printed(servers, &format!("exec web -- cat {ACCOUNT}/{file}"))),
        files.map(|file| {
            printed(
                servers,
                &format!("get secret lasting -o {}", template(file)),
            )
        }),
    ]
}

/// Whether server 2 is trusted by this `ca.crt` and takes this token.
fn signs_in(servers: &Servers, authority: &str, token: &str) -> bool {
    let file = servers.directory().join("ca.crt");
    fs::write(&file, authority).unwrap();
    let words = format!(
        "--kubeconfig=/dev/null --certificate-authority={} -s {} --token={token} auth whoami",
        file.display(),
        Servers::url(2)
    );
    servers
        .call(1, client_program("kubectl"), words.split(' '), "")
        .code
        == 0
}

/// Whether the peers' port of server 1 talks to somebody who shows a certificate of `signer` in the
/// name of member 2.
fn passes_for_a_member(servers: &Servers, signer: &Authorities, cluster: &str) -> bool {
    let world = World::real();
    let present = Authorities::open(&servers.data_dir(1).join("server/pki"), &world).unwrap();
    let member = |id| Member {
        cluster: cluster.to_owned(),
        id,
    };
    let shown = Presented::new(&signer.peers.member(&member(2), world.now()).unwrap()).unwrap();
    let roots = Roots::new([present.peers.certificate()]).unwrap();
    let config = pontoon_client::transport::Config {
        servers: vec!["https://127.0.1.1:6444".into()],
        server_name: Some(member(1).server_name()),
        tls: tls::client(&roots, Some(shown), tls::GRPC_PROTOCOLS, &world).unwrap(),
        user_agent: "test".into(),
    };
    servers.namespace().inside(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let asked = async {
            Client::new(&Transport::new(&config).unwrap())
                .status()
                .await
        };
        // That port has no such call, and says so only to a member.
        runtime.unwrap().block_on(asked).unwrap_err().reason() == Some("MethodNotAllowed")
    })
}

/// Ends the writer, also when the story fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Replaces the authorities through a change of the leader, while kubectl writes at both servers.
/// Gives what the command printed.
fn replace_under_writes(servers: &Servers, own: &Path) -> String {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let turns = [1, 2].into_iter().cycle().enumerate();
            let turns = turns.take_while(|_| !stop.load(Ordering::Relaxed));
            let write = |(nth, via)| {
                servers
                    .kubectl(via, ["create", "configmap", &format!("m{nth}")])
                    .ok()
            };
            turns.map(write).count()
        });
        let stop = Stop(&stop);
        let replacing = Replacing::start(servers, own, 0);
        replacing.says("waiting for node off\n");
        for closed in [
            "cluster token create --role server",
            "cluster backup -o /dev/null",
        ] {
            let said = run(servers, closed).failed();
            assert!(said.contains("authorities are replaced"), "{said}");
        }
        let _ = run(servers, "cluster transfer").ok();
        let _ = run(servers, "cluster replace-authorities --leave-behind").ok();
        let said = replacing.ends();
        drop(stop);
        assert!(writer.join().unwrap() > 2);
        said
    })
}

#[test]
fn nothing_that_a_removed_server_held_gives_access_once_the_authorities_are_replaced() {
    let mut servers = Servers::of(3);
    let url = Servers::url(1);
    let join = |servers: &Servers, name: &str, runtime: &str| {
        let flags = [
            "--server",
            &url,
            "--token",
            &servers.token(1, "agent"),
            "--runtime",
            runtime,
        ];
        AgentProcess::start(servers, name, &flags)
    };
    let (mut stays, mut off) = (
        join(&servers, "stays", "process"),
        join(&servers, "off", "hollow"),
    );
    let _ = servers
        .call(1, binary(), ["apply", "-f", "-"], OBJECTS)
        .ok();
    let before = credentials(&servers);
    assert!(
        before
            .iter()
            .all(|[authority, token]| signs_in(&servers, authority, token))
    );
    let pod = "get pod web -o jsonpath={.status.containerStatuses[0].state.running.startedAt}";
    let (started, unused) = (printed(&servers, pod), servers.token(1, "agent"));
    let cluster = fs::read_to_string(servers.data_dir(1).join("server/cluster-id")).unwrap();
    let stolen =
        Authorities::open(&servers.data_dir(3).join("server/pki"), &World::real()).unwrap();
    let _ = run(&servers, "cluster remove 3").ok();
    servers.kill(3);
    assert!(passes_for_a_member(&servers, &stolen, cluster.trim()));
    off.kill();

    let own = servers.directory().join("own.kubeconfig");
    fs::copy(servers.kubeconfig(1), &own).unwrap();
    let said = replace_under_writes(&servers, &own);
    println!("{said}");
    assert!(
        said.contains("- node off: ") && !said.contains("- node stays"),
        "{said}"
    );
    let _ = with(&servers, &own, "get nodes").ok();

    let authority =
        fs::read_to_string(servers.data_dir(2).join("server/pki/cluster-ca.crt")).unwrap();
    let after = eventually("the pod trusts only the new authority", || {
        let after = credentials(&servers);
        let is_new = after.iter().all(|[trusted, _]| *trusted == authority);
        is_new.then(|| after.clone()).ok_or(format!("{after:?}"))
    });
    assert!(
        after
            .iter()
            .all(|[_, token]| signs_in(&servers, &authority, token))
    );
    assert!(
        !before
            .iter()
            .any(|[_, token]| signs_in(&servers, &authority, token))
    );
    assert!(!passes_for_a_member(&servers, &stolen, cluster.trim()));
    let forged = servers.directory().join("forged.kubeconfig");
    let administrator = stolen.cluster.administrator(World::real().now()).unwrap();
    Kubeconfig::write(&forged, &url, &[], &authority, "test", &administrator).unwrap();
    let said = with(&servers, &forged, "get nodes").failed();
    assert!(said.contains("refuses the certificate"), "{said}");
    let tokens = run(&servers, "cluster token list").ok();
    assert!(
        !tokens.contains(unused.split('.').nth(2).unwrap()),
        "{tokens}"
    );

    // One node has all that it needs on its disk, and the other returns as the command said.
    stays.kill();
    stays.run(&servers, &[]);
    assert_eq!(printed(&servers, pod), started);
    fs::remove_file(off.data_dir().join("enrolment.json")).unwrap();
    let token = run(&servers, "cluster token create --role agent --node off").ok();
    off.run(
        &servers,
        &[
            "--server",
            &url,
            "--token",
            token.trim(),
            "--runtime",
            "hollow",
        ],
    );
}
