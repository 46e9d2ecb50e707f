//! The compose files of the examples run as they are.

use crate::cli::Cli;
use crate::expect::{assert_has, until_holds};
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, Engines, Output, binary, root, shop_images};
use serde_json::{Value, json};
use std::{fs, path::Path};

fn apply(cluster: &Cluster, variable: &str, file: &Path) -> Output {
    let (program, file) = (binary().display().to_string(), file.display().to_string());
    cluster.call("env", [variable, &program, "apply", "-f", &file], "")
}

#[track_caller]
fn answers(expected: &str, ask: impl Fn() -> Output) {
    until_holds(expected, ask, |said| said.stdout.contains(expected));
}

#[test]
fn three_applications_run_from_their_compose_files() {
    let (images, cluster) = (shop_images(), Cluster::start());
    cluster.wait_for_node();
    for image in ["web.tar", "api.tar", "db.tar"] {
        let archive = images.join(image).display().to_string();
        let _ = cluster.pontoon(["image", "load", &archive]).ok();
    }
    let example = |name: &str| root().join(format!("examples/compose/{name}/compose.yaml"));
    let pontoon = |words: &str| cluster.pontoon(words.split(' '));
    let curl = |words: &str| cluster.call("curl", format!("-sSk -m 5 {words}").split(' '), "");
    let refusal = apply(&cluster, "DB_PASSWORD=", &example("orders")).failed();
    assert_has(&refusal, "compose.yaml:7: the variable DB_PASSWORD");
    let _ = pontoon("get namespace orders").failed();
    for name in ["orders", "pages", "hello"] {
        let _ = apply(&cluster, "DB_PASSWORD=a$(b)$$c", &example(name)).ok();
    }

    answers("Hello from hello", || {
        curl("--resolve hello.example.com:443:127.0.0.1 https://hello.example.com")
    });

    let page = |name: &str| {
        pontoon(&format!(
            "exec -n pages deploy/page-server -- wget -qO- page_server:8000/{name}"
        ))
    };
    answers("News", || page("title.txt"));
    answers("Welcome to nginx", || page("index.html"));
    let _ = apply(&cluster, "TITLE=Later", &example("pages")).ok();

    let address = pontoon("get service -n orders web-ports -o jsonpath={.spec.clusterIP}").ok();
    let orders = format!("{}:8080/orders", address.trim());
    answers("[]", || curl(&orders));
    assert_eq!(curl(&format!("-d tea {orders}")).ok(), r#"["tea"]"#);
    let _ = pontoon("delete pod -n orders -l compose.pontoon/service=db").ok();
    answers(r#"["tea"]"#, || curl(&orders));
    answers("Later", || page("title.txt"));

    // A server becomes a task, and the other services leave the file.
    let task = "name: orders\nservices: {web: {image: 'example.test/shop/web:1', restart: 'no', command: 'sh -c :'}}";
    let said = cluster.submit(task);
    let pruned = Vec::from_iter(said.lines().filter_map(|it| it.strip_suffix(" pruned")));
    assert_eq!(pruned, ["service/web-ports"]);
    cluster.until_prints(
        "why -n orders service/web",
        "every container ended without an error",
    );
    an_account_that_only_writes_restarts_nothing(&cluster);
    a_service_follows_the_network_namespace_of_another(&cluster);
    a_stopped_or_removed_dependency_blocks_no_replacement(&cluster);
}

fn a_stopped_or_removed_dependency_blocks_no_replacement(cluster: &Cluster) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "name: ordered
services:
  db: &any {image: 'example.test/shop/web:1', command: busybox sleep 600, stop_signal: SIGKILL}
  migrate: {<<: *any, command: 'sh -c :'}
  app:
    <<: *any
    depends_on: {db: {condition: service_started}, migrate: {condition: service_completed_successfully}}
";
    fs::write(&file, text).unwrap();
    let pontoon = |words: &str| cluster.pontoon(words.split(' '));
    let compose = |words: &str| pontoon(&format!("compose -f {} {words}", file.path().display()));
    for words in ["up -d", "rm -f migrate", "stop db"] {
        let _ = compose(words).ok();
    }
    let _ = pontoon("delete pods -n ordered --all").ok();
    answers("app", || compose("ps --status running --services"));
    answers("db", || compose("ps --status exited --services"));
}

fn a_service_follows_the_network_namespace_of_another(cluster: &Cluster) {
    let keys = "image: 'example.test/shop/web:1', command: busybox sleep 600, stop_signal: SIGKILL";
    let text = format!(
        "name: joined\nservices: {{vpn: {{{keys}}}, app: {{{keys}, network_mode: 'service:vpn'}}}}"
    );
    cluster.submit(text);
    let await_one_namespace = || {
        eventually("both have one network namespace", || {
            let [vpn, app] = ["vpn", "app"].map(|name| {
                cluster.ask(&format!(
                    "exec -n joined deploy/{name} -- busybox readlink /proc/self/ns/net"
                ))
            });
            (vpn.stdout.starts_with("net:") && vpn.stdout == app.stdout)
                .then_some(())
                .ok_or(format!("{vpn:?} {app:?}"))
        });
    };
    await_one_namespace();
    cluster.must("delete pod -n joined -l compose.pontoon/service=vpn");
    await_one_namespace();
}

fn an_account_that_only_writes_restarts_nothing(cluster: &Cluster) {
    let kubectl = |words: &str| cluster.kubectl(words.split(' ')).ok();
    kubectl("create serviceaccount ci");
    kubectl("create clusterrole ci --verb=create,patch --resource=*.*");
    kubectl("create clusterrolebinding ci --clusterrole=ci --serviceaccount=default:ci");
    let mut config: Value = kubectl("config view --raw --minify -o json")
        .parse()
        .unwrap();
    config["users"][0]["user"] = json!({"token": kubectl("create token ci").trim()});
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, config.to_string()).unwrap();
    let variable = format!("KUBECONFIG={}", file.path().display());
    let program = binary().display().to_string();
    for (password, action) in [("a", "created"), ("a", "unchanged"), ("b", "configured")] {
        let text = format!(
            "name: ci\nservices: {{a: {{image: i, pull_policy: never, scale: 0, environment: [PASS={password}]}}}}"
        );
        let words = [variable.as_str(), &program, "apply", "-f", "-"];
        let said = cluster.call("env", words, &text).ok();
        assert_has(&said, &format!("deployment.apps/a {action}"));
    }
}

#[test]
fn a_built_image_runs_as_the_named_user_and_follows_its_files() {
    let (engines, cluster) = (Engines::start(&root()), Cluster::start());
    cluster.wait_for_node();
    let project = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(project.path().join(name), text).unwrap();
    fs::copy("/bin/busybox", project.path().join("busybox")).unwrap();
    write(
        "Dockerfile",
        "FROM scratch\nSTOPSIGNAL SIGKILL\nCOPY busybox passwd /etc/\n",
    );
    write(
        "compose.yaml",
        "\u{feff}name: built\r\nservices:\r\n  app: {build: ., user: app, command: /etc/busybox sleep 600}\r\n",
    );
    let docker = format!("DOCKER_HOST=unix://{}", engines.socket("docker"));
    let up = || apply(&cluster, &docker, &project.path().join("compose.yaml")).ok();
    for id in ["1234", "4321"] {
        write("passwd", &format!("app:x:{id}:{id}::/:/bin/sh\n"));
        up();
        cluster.until_prints(
            "exec -n built deploy/app -- /etc/busybox id",
            &format!("uid={id}"),
        );
    }
    let exec = |flags: &str, program: &str| {
        let line = format!("exec -n built deploy/app {flags} -- /etc/busybox {program}");
        cluster.pontoon(line.split(' '))
    };
    answers("uid=0", || exec("--user 0", "id"));
    answers("uid=4321(app) gid=7", || exec("--user app:7", "id"));
    answers("/etc", || exec("--workdir /etc", "pwd"));
    answers("ASKED=yes", || exec("--env ASKED=yes", "env"));
    assert!(exec("--user stranger", "id").failed().contains("stranger"));
    let again = up();
    assert!(again.contains("deployment.apps/app unchanged"), "{again}");

    write(
        "compose.yaml",
        "name: built\nservices: {app: {build: ., image: example.test/app}}",
    );
    let stopped = format!("DOCKER_HOST=unix://{}/none", project.path().display());
    let refusal = apply(&cluster, &stopped, &project.path().join("compose.yaml")).failed();
    assert!(refusal.contains("app runs a built image"), "{refusal}");
}

#[test]
fn up_follows_dockers_tag_only_when_that_has_moved_since() {
    let (engines, cluster) = (Engines::start(&root()), Cluster::start());
    cluster.wait_for_node();
    let project = tempfile::tempdir().unwrap();
    let directory = project.path().to_str().unwrap();
    let write = |name: &str, text: &str| fs::write(project.path().join(name), text).unwrap();
    fs::copy("/bin/busybox", project.path().join("busybox")).unwrap();
    let build = |tag: &str, version: &str| {
        let text = format!("FROM scratch\nSTOPSIGNAL SIGKILL\nCOPY busybox /\nENV V={version}\n");
        write("Dockerfile", &text);
        engines.docker(&format!("build -q -t {tag} {directory}"))
    };
    let docker = format!("DOCKER_HOST=unix://{}", engines.socket("docker"));
    let program = binary().display().to_string();
    let compose = |words: &str| {
        let start = ["-C", directory, &docker, &program, "compose"];
        cluster.call("env", start.into_iter().chain(words.split(' ')), "")
    };
    let runs = |name: &str, keys: &str, version: &str| {
        let app = format!("{{{keys}, command: /busybox sleep 600}}");
        write(
            "compose.yaml",
            &format!("name: {name}\nservices: {{app: {app}}}"),
        );
        let up = compose("up -d");
        assert_eq!(up.code, 0, "{up:?}");
        assert_has(
            &compose("exec app /busybox env").ok(),
            &format!("V={version}"),
        );
        up.stderr
    };
    let load = |tag: &str| {
        let archive = format!("{directory}/image.tar");
        engines.docker(&format!("save -o {archive} {tag}"));
        let _ = cluster.pontoon(["image", "load", &archive]).ok();
    };

    // A take-over loads Docker's image under its name.
    build("example.test/moved:1", "first");
    load("example.test/moved:1");
    runs("moved", "image: 'example.test/moved:1'", "first");
    build("example.test/moved:1", "second");
    runs("moved", "image: 'example.test/moved:1'", "second");

    // Nothing tells whether an image from elsewhere is older than Docker's.
    let foreign = build("example.test/other:1", "loaded");
    load("example.test/other:1");
    engines.docker(&format!("rmi {}", foreign.trim()));
    build("example.test/other:1", "local");
    let warning = runs("other", "image: 'example.test/other:1'", "loaded");
    assert_has(&warning, "pontoon image rm example.test/other:1");
    cluster.must("image rm example.test/other:1");
    runs("other", "image: 'example.test/other:1'", "local");

    // The take-over of 0.3.0 ran a build of its own, and left the tag on Docker's.
    build("compose.invalid/old/app", "running");
    build("example.test/old:1", "left");
    runs("old", "build: .", "running");
    runs("old", "build: ., image: 'example.test/old:1'", "running");
}

#[test]
fn dockers_commands_keep_an_images_volume_until_it_is_given_up() {
    let (engines, cluster) = (Engines::start(&root()), Cluster::start());
    cluster.wait_for_node();
    let project = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(project.path().join(name), text).unwrap();
    fs::copy("/bin/busybox", project.path().join("busybox")).unwrap();
    write(
        "Dockerfile",
        "FROM scratch\nSTOPSIGNAL SIGKILL\nCOPY busybox start /bin/\nVOLUME /data\n",
    );
    write(
        "start",
        "echo -n $MARK >>/data/starts; echo \"<$(busybox cat /data/starts)>\"; busybox sleep 600",
    );
    write(
        "compose.yaml",
        "name: day\nservices: {app: {build: ., command: busybox sh /bin/start, environment: [MARK], stop_grace_period: 1s}}",
    );
    write(".env", "MARK=a");
    let docker = format!("DOCKER_HOST=unix://{}", engines.socket("docker"));
    let (program, directory) = (
        binary().display().to_string(),
        project.path().to_str().unwrap(),
    );
    let compose = |words: &str| {
        let start = ["-C", directory, &docker, &program, "compose"];
        cluster.call("env", start.into_iter().chain(words.split(' ')), "")
    };
    let done = |words: &str| compose(words).ok();
    let starts = |words: &str, marks: &str| {
        done(words);
        answers(marks, || compose("logs app"));
    };
    starts("up -d", "<a>");
    assert_eq!(done("ps --services"), "app\n");
    assert_eq!(done("exec -u 1234 app busybox id -u"), "1234\n");

    // A further build would fail.
    write("Dockerfile", "");
    let run = compose("run --rm app busybox ls /bin/start /data/starts");
    assert_eq!(
        (run.code, run.stdout.as_str()),
        (1, "/bin/start\n"),
        "{run:?}"
    );
    assert!(run.stderr.contains("ls: /data/starts"), "{run:?}");
    starts("restart", "<aa>");
    done("exec app busybox touch /kept");
    done("stop");
    assert_eq!(done("ps --status exited --services"), "app\n");
    assert_eq!(done("ps --services"), "");
    starts("start", "<aaa>");
    done("exec app busybox ls /kept");
    done("stop");
    starts("up -d", "<aaaa>");
    done("exec app busybox ls /kept");
    done("stop");
    starts("up -d --force-recreate", "<aaaaa>");
    assert_eq!(compose("exec app busybox ls /kept").code, 1);
    done("exec app busybox ln -s busybox /bin/sh");
    done("exec -d app busybox sleep 599");
    answers("sleep 599", || compose("exec app busybox ps"));
    assert_eq!(done("logs --until 1h"), "");
    write(".env", "MARK=b");
    done("stop");
    starts("up -d", "<aaaaab>");
    done("down");
    starts("up -d", "<aaaaabb>");
    done("down -v");
    assert_eq!(cluster.must("get pods,pvc -n day -o name"), "");

    // An image that the cluster can get is not built.
    let (image, archive) = ("example.test/day:1", format!("{directory}/day.tar"));
    let _ = engines.docker(&format!("tag compose.invalid/day/app {image}"));
    let _ = engines.docker(&format!("save -o {archive} {image}"));
    let _ = engines.docker(&format!("rmi {image} compose.invalid/day/app"));
    let _ = cluster.pontoon(["image", "load", &archive]).ok();
    write(
        "compose.override.yaml",
        &format!("services: {{app: {{image: '{image}'}}}}"),
    );
    starts("up -d", "<b>");
    write(
        "pair.yaml",
        &format!(
            "name: pair\nservices:\n  short: {{image: '{image}', entrypoint: [busybox, 'true']}}\n  long: {{image: '{image}', entrypoint: [busybox, sleep, '599']}}"
        ),
    );
    let up = compose("-f pair.yaml up -t 1 --exit-code-from long");
    assert_eq!(up.code, 137, "{up:?}");
    let pull = compose("pull");
    assert!(
        pull.stderr.contains(&format!("Pulling {image}")),
        "{pull:?}"
    );
    let pull = compose("pull --ignore-buildable");
    assert!(pull.stderr.contains("app is skipped"), "{pull:?}");

    write(
        "Dockerfile",
        "FROM scratch\nSTOPSIGNAL SIGKILL\nCOPY Dockerfile /\n",
    );
    done("build");
    assert_ne!(engines.docker(&format!("images -q {image}")).trim(), "");
}
