//! An image that no registry has comes back with its cluster.

use super::site::Site;
use super::{has, set_target};
use pontoon_tests::root;
use std::fs;
use std::process::Command;

const WEB: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: 'example.test/hello:1', imagePullPolicy: Never}]
";

#[test]
fn a_loaded_image_comes_back_after_all_machines_are_lost() {
    let mut site = Site::new();
    site.join("n1");
    let [archive, manifest, target, passphrase, dumped] =
        ["hello.tar", "web.yaml", "target", "passphrase", "dumped"].map(|it| site.path(it));
    let image = Command::new(root().join("examples/hello/build.sh")).output();
    fs::write(&archive, image.unwrap().stdout).unwrap();
    fs::write(&manifest, WEB).unwrap();
    site.run(&format!("image load {archive}"));
    site.run(&format!("apply -f {manifest}"));
    set_target(&site);
    has(&site.run("backup now --wait"), "Volumes: 0 copied.");
    let listed = site.run("backup list latest -o json");
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(listed["images"][0]["name"], "example.test/hello:1");

    let repository = listed["images"][0]["repository"].as_str().unwrap();
    let restore = format!(
        "--no-cache --no-lock -r {target}/{repository} -p {passphrase} restore latest -t {dumped}"
    );
    let _ = site.servers.call(1, "restic", restore.split(' '), "").ok();
    site.run(&format!("image load {dumped}/image.tar"));

    site.servers.kill(1);
    site.lose(0);
    let data = site.servers.data_dir(1);
    fs::rename(&data, site.path("lost")).unwrap();
    let restore = format!(
        "cluster restore --from {target} --passphrase-file {passphrase} --data-dir {} --forget-nodes --yes",
        data.display()
    );
    let _ = site.servers.pontoon(1, restore.split(' ')).ok();
    site.servers.start(1, &[]);
    site.join("n2");
    site.until("exec deploy/web -- ls /www", "index.html");
}
