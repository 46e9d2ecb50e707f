//! An image that no registry has comes back with its cluster.

use super::set_target;
use super::site::Site;
use crate::cli::Cli;
use crate::expect::assert_has;
use crate::manifests::{deployment, pod_spec};
use crate::registry::{hello_archive, hello_container};
use std::fs;

#[test]
fn a_loaded_image_comes_back_after_all_machines_are_lost() {
    let mut site = Site::with_node();
    let [target, passphrase, dumped] = ["target", "passphrase", "dumped"].map(|it| site.path(it));
    site.run(&format!("image load {}", hello_archive(&site.servers)));
    site.servers
        .submit(deployment("web", pod_spec(1, hello_container())));
    set_target(&site);
    assert_has(&site.run("backup now --wait"), "Volumes: 0 copied.");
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
    site.servers.must(&restore);
    site.servers.start(1, &[]);
    site.join("n2");
    site.until("exec deploy/web -- ls /www", "index.html");
}
