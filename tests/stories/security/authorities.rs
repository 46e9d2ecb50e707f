//! A server fell into wrong hands: the authorities are replaced under a running pod and a writer.

use crate::background::Stop;
use crate::cli::{Cli, Kubectl};
use crate::kube_client::block_on;
use crate::membership::join_node;
use pontoon_client::{Client, Transport};
use pontoon_fixtures::eventually;
use pontoon_identity::{Authorities, Kubeconfig, Member, Presented, Roots, tls};
use pontoon_tests::{Replacing, Servers};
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

/// The `ca.crt` and the token in the pod, and those in the Secret.
fn credentials(servers: &Servers) -> [[String; 2]; 2] {
    let files = ["ca.crt", "token"];
    // Words are split at spaces, and a template takes a tab too.
    let template = |file| format!("go-template={{{{index\t.data\t\"{file}\"|base64decode}}}}");
    [
        files.map(|file| Kubectl(servers).until_ok(&format!("exec web -- cat {ACCOUNT}/{file}"))),
        files.map(|file| {
            Kubectl(servers).until_ok(&format!("get secret lasting -o {}", template(file)))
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
    Kubectl(servers).ask(&words).code == 0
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
        let asked = async {
            Client::new(&Transport::new(&config).unwrap())
                .status()
                .await
        };
        // That port has no such call, and says so only to a member.
        block_on(asked).unwrap_err().reason() == Some("MethodNotAllowed")
    })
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
            servers.refuses(closed, "authorities are replaced");
        }
        servers.must("cluster transfer");
        servers.must("cluster replace-authorities --leave-behind");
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
    let mut stays = join_node(&servers, "stays", &["--runtime", "process"]);
    let mut off = join_node(&servers, "off", &["--runtime", "hollow"]);
    servers.submit(OBJECTS);
    let before = credentials(&servers);
    assert!(
        before
            .iter()
            .all(|[authority, token]| signs_in(&servers, authority, token))
    );
    let pod = "get pod web -o jsonpath={.status.containerStatuses[0].state.running.startedAt}";
    let (started, unused) = (Kubectl(&servers).until_ok(pod), servers.token(1, "agent"));
    let cluster = fs::read_to_string(servers.data_dir(1).join("server/cluster-id")).unwrap();
    let stolen =
        Authorities::open(&servers.data_dir(3).join("server/pki"), &World::real()).unwrap();
    servers.must("cluster remove 3");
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
    let get_nodes = |file: &Path| format!("get nodes --kubeconfig={}", file.display());
    servers.must(&get_nodes(&own));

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
    servers.refuses(&get_nodes(&forged), "refuses the certificate");
    let tokens = servers.must("cluster token list");
    assert!(
        !tokens.contains(unused.split('.').nth(2).unwrap()),
        "{tokens}"
    );

    // One node has all that it needs on its disk, and the other returns as the command said.
    stays.kill();
    stays.run(&servers, &[]);
    assert_eq!(Kubectl(&servers).until_ok(pod), started);
    fs::remove_file(off.data_dir().join("enrolment.json")).unwrap();
    let token = servers.must("cluster token create --role agent --node off");
    let token = token.trim();
    off.run(
        &servers,
        &["--server", &url, "--token", token, "--runtime", "hollow"],
    );
}
