//! Each `Next:` of `why` that writes is run as printed, and leaves a visitor no worse off.
//!
//! To add a scenario, write a function that causes the fault and calls [`Shop::follow`]. List it in
//! a story below and in [`inventory`].

mod inventory;
mod shop;

use crate::backups::flip_bits;
use crate::backups::site::Site;
use crate::cli::Cli;
use shop::{Before, SERVE, Shop};
use std::time::Duration;
use std::{fs, thread};

/// `why` assumes that a container has read the changes of its first two whole seconds.
const START_SLACK: Duration = Duration::from_secs(3);

const SETTINGS: &str = "---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  STATUS: '200'
  PROGRAM: |
    import http.server, os, socketserver
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self): self.send_error(int(os.environ['STATUS']))
    socketserver.ThreadingTCPServer(('', 8080), Handler).serve_forever()
";

fn shop_with_wrong_setting<'a>(site: &'a Site, name: &'a str) -> Shop<'a> {
    let changes = [
        ("# MORE", SETTINGS),
        ("envFrom: []", "envFrom: [{configMapRef: {name: web}}]"),
        (SERVE, r#"python3 -c "$PROGRAM""#),
    ];
    let shop = Shop::open_with(site, name, &changes);
    site.run(&format!(
        r#"patch configmap web -n {name} -p {{"data":{{"STATUS":"500"}}}}"#
    ));
    site.run(&format!("rollout restart deployment/web -n {name}"));
    shop
}

fn wrong_setting(site: &Site) {
    let shop = shop_with_wrong_setting(site, "setting");
    shop.follow("why -n setting", "undo, rollout restart", Before::Down);
}

fn unread_setting(site: &Site) {
    let shop = shop_with_wrong_setting(site, "unread");
    site.run("rollout status deployment/web -n unread --timeout=120s");
    thread::sleep(START_SLACK);
    site.run(r#"patch configmap web -n unread -p {"data":{"STATUS":"200"}}"#);
    shop.follow("why -n unread", "rollout restart", Before::Down);
}

fn typos(site: &Site) {
    let shop = Shop::open(site, "edit");
    shop.apply(&[("command: [sh,", "command: [typosh,")]);
    shop.follow("why -n edit", "edit deployment/web", Before::Served);
    shop.apply(&[("targetPort: 8080", "targetPort: typo8080")]);
    shop.follow("why service/web -n edit", "edit service/web", Before::Down);
}

fn wrong_target_port(site: &Site) {
    let shop = Shop::open(site, "port");
    shop.apply(&[("targetPort: 8080", "targetPort: 80")]);
    shop.follow("why service/web -n port", "patch", Before::Down);
}

fn deleted_service(site: &Site) {
    let shop = Shop::open(site, "deleted");
    site.run("delete service web -n deleted");
    shop.follow("why -n deleted", "undo", Before::Down);
}

fn stuck_rollout(site: &Site) {
    let shop = Shop::open(site, "stuck");
    shop.apply(&[
        (SERVE, "sleep infinity"),
        ("DeadlineSeconds: 600", "DeadlineSeconds: 2"),
    ]);
    shop.follow(
        "why deployment/web -n stuck",
        "rollout undo",
        Before::Served,
    );
}

fn automatic_rollback(site: &Site) {
    let automatic = (
        "annotations: {}",
        "annotations: {rollout.pontoon/auto-rollback: 'true', rollout.pontoon/healthy-for: 1s}",
    );
    let shop = Shop::open_with(site, "rollback", &[automatic]);
    shop.apply(&[automatic, (SERVE, "false")]);
    shop.follow("why -n rollback", "ack deployment/web", Before::Served);
}

fn failed_backup(site: &Site) {
    let shop = Shop::open_with_backup(site, "data");
    shop.exec("touch /data/locked");
    let _ = site.ask("backup now --wait").failed();
    shop.exec("rm /data/locked");
    shop.follow("why pvc/data -n data", "backup now", Before::Served);
    damaged_backup(site, &shop);
}

fn damaged_backup(site: &Site, shop: &Shop<'_>) {
    let repository = site.path("target/volumes/data/data");
    flip_bits(&repository);
    let _ = site.ask("backup check").failed();
    flip_bits(&repository);
    shop.follow("why pvc/data -n data", "backup check", Before::Served);
}

fn failed_rehearsal(site: &Site) {
    let shop = Shop::open_with_backup(site, "data");
    site.run("backup rehearse data --allow-host-image --every 1d -- test -e /data/orders");
    let _ = site.ask("backup rehearse data").failed();
    shop.exec("touch /data/orders");
    site.run("backup now --wait");
    shop.follow("why", "backup rehearse data", Before::Served);

    let other = Shop::open(site, "other");
    site.run("delete namespace data");
    site.run("create namespace data");
    other.follow("why", "backup rehearse data --every", Before::Served);
    site.run("delete namespace data");
    other.follow("why", "backup rehearse data --unschedule", Before::Served);
}

fn lost_node(site: &mut Site) {
    site.join("n2");
    site.run("cordon n1");
    let files = site
        .servers
        .directory()
        .canonicalize()
        .unwrap()
        .join("files");
    fs::create_dir(&files).unwrap();
    let volume = format!("hostPath: {{path: {}}}", files.display());
    let included = ("{pre.hook", "{backup.pontoon/host-paths: /data, pre.hook");
    Shop::open_with(
        site,
        "files",
        &[("emptyDir: {}", volume.as_str()), included],
    );
    Shop::open_with_backup(site, "data");
    site.run("uncordon n1");
    site.lose(1);
    // The machines of a test share one file system.
    fs::remove_dir_all(files).unwrap();
    // These save the wait for the node's and the pod's timeouts.
    site.run("delete node n2");
    site.run("delete pod -l app=web -n data --force --grace-period=0 --wait=false");
    site.run("delete pod -l app=web -n files --force --grace-period=0 --wait=false");
    Shop::at(site, "data").follow("why -n data", "restore node/n2", Before::Down);
    Shop::at(site, "files").follow("why", "restore hostpath/", Before::Down);
}

fn restored_cluster(site: &mut Site) {
    site.run("backup now --wait");
    site.servers.kill(1);
    let (data, target, secret) = (
        site.servers.data_dir(1),
        site.path("target"),
        site.path("secret"),
    );
    fs::rename(&data, site.path("lost")).unwrap();
    let restore = format!(
        "cluster restore --from {target} --passphrase-file {secret} --data-dir {}",
        data.display()
    );
    site.servers.must(&restore);
    site.servers.start(1, &[]);
    site.until(
        "exec deployment/web -n data -- echo agent-is-back",
        "agent-is-back",
    );
    Shop::at(site, "data").follow("why", "backup target --take-over", Before::Served);
}

#[test]
fn commands_for_a_namespace_do_no_harm() {
    let site = &Site::with_node();
    let scenarios: [fn(&Site); 8] = [
        wrong_setting,
        unread_setting,
        typos,
        wrong_target_port,
        deleted_service,
        stuck_rollout,
        automatic_rollback,
        failed_backup,
    ];
    thread::scope(|scope| {
        for scenario in scenarios {
            scope.spawn(move || scenario(site));
        }
    });
}

/// Rehearsals need backups that no other scenario breaks.
#[test]
fn commands_for_rehearsals_do_no_harm() {
    failed_rehearsal(&Site::with_node());
}

#[test]
fn commands_after_the_loss_of_a_machine_do_no_harm() {
    let mut site = Site::with_node();
    lost_node(&mut site);
    restored_cluster(&mut site);
}
