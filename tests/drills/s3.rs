//! All machines are lost, and PostgreSQL comes back from a real S3 server. `make test-s3` runs it.
#![allow(clippy::unwrap_used)]

#[path = "../stories/backups/site.rs"]
#[allow(dead_code, reason = "the stories of backups use the rest")]
mod site;

use pontoon_fixtures::eventually;
use pontoon_launcher::Daemon;
use pontoon_tests::Postgres;
use site::Site;
use std::fs;

const ADDRESS: &str = "127.0.0.1:9000";

/// It has the bucket `bucket`, in the network of the servers.
fn start_s3_server(site: &Site) -> Daemon {
    fs::create_dir_all(site.path("s3/bucket")).unwrap();
    let rclone = std::env::var("PONTOON_RCLONE").expect("run `make test-s3`");
    let network = site.servers.namespace();
    let mut command = network.command(rclone);
    command.args(["serve", "s3", &site.path("s3"), "--addr", ADDRESS]);
    command.args(["--auth-key", "pontoon,secret", "--config="]);
    let server = Daemon::spawn(&mut command, site.path("s3.log")).unwrap();
    eventually("the S3 server listens", || {
        let connect = || std::net::TcpStream::connect(ADDRESS).map(drop);
        network.inside(connect).map_err(|error| error.to_string())
    });
    server
}

#[test]
fn postgres_comes_back_on_new_machines_with_every_row_of_the_last_backup() {
    let mut site = Site::new();
    let _s3 = start_s3_server(&site);
    site.join("old");
    let db = Postgres::start(&site.servers, 1, "shop");
    let writer = db.writer(&site.servers, 1);
    let (keys, passphrase) = (site.path("keys"), site.path("passphrase"));
    fs::write(&passphrase, "correct horse\n").unwrap();
    let access = format!(
        "--endpoint http://{ADDRESS} --credentials-file {keys} --passphrase-file {passphrase}"
    );
    let set = format!("backup target s3://bucket/prod {access}");
    let write_keys = |secret: &str| {
        let text = format!("AWS_ACCESS_KEY_ID=pontoon\nAWS_SECRET_ACCESS_KEY={secret}\n");
        fs::write(&keys, text).unwrap();
    };
    write_keys("wrong");
    assert!(
        site.ask(&set)
            .failed()
            .contains("cannot use s3://bucket/prod")
    );
    write_keys("secret");
    site.run(&set);
    site.until("backup list", "1 copied");
    writer.await_more(100);
    let acknowledged = writer.acknowledged();
    let made = site.run("backup now --wait");
    assert!(made.contains("Volumes: 1 copied."), "{made}");
    writer.await_more(20);
    site.servers.kill(1);
    site.lose(0);
    drop(writer);

    let into = site.servers.data_dir(2);
    let restore = format!(
        "cluster restore --from s3://bucket/prod --data-dir {} --forget-nodes {access}",
        into.display()
    );
    let _ = site.servers.pontoon(2, restore.split(' ')).ok();
    site.servers.start(2, &[]);
    site.join("new");
    Postgres::load_image(&site.servers, 2);
    site.run("restore");
    assert_eq!(db.missing(&site.servers, 2, &acknowledged), [0; 0]);
    println!(
        "{} rows were acknowledged before the backup",
        acknowledged.len()
    );
    site.run("backup target --take-over");
    site.run("backup now --wait");
    site.run("backup check");
}
