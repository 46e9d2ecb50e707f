//! Targets that lose the files which are written once.

use super::mishaps::{backed_up, checked};
use super::stage::Stage;
use crate::records::{self, ONLY, Setting};
use pontoon_repository::internal::{Access, ensure_access};
use pontoon_repository::{Error, FileKind, Repository};

const REPOSITORIES: [&str; 2] = ["cluster", "volumes/shop/a"];

fn assert_passphrase_opens(stage: &Stage) {
    for name in REPOSITORIES {
        let store = stage.target().store(name).unwrap();
        assert_eq!(store.list(FileKind::Key).unwrap().len(), 1, "{name}");
        let repository = Repository::open(store, "words").unwrap();
        repository.check(100, &Default::default()).unwrap();
    }
}

#[tokio::test]
async fn a_backup_replaces_a_lost_key_file_and_config() {
    let stage = backed_up().await;
    for name in REPOSITORIES {
        stage.lose(name, FileKind::Key);
        stage.lose(name, FileKind::Config);
    }
    assert_eq!(stage.back_up().await.copied, 1);
    assert!(stage.status().await.problems.is_empty());
    assert_passphrase_opens(&stage);
}

#[tokio::test]
async fn a_check_replaces_a_damaged_key_file() {
    let stage = backed_up().await;
    for name in REPOSITORIES {
        for file in std::fs::read_dir(format!("{}/{name}/keys", stage.location())).unwrap() {
            std::fs::write(file.unwrap().path(), "rot").unwrap();
        }
    }
    stage.prune().await;
    assert_eq!(checked(&stage).await, "");
    assert_passphrase_opens(&stage);
}

#[tokio::test]
async fn a_changed_passphrase_fails_the_backup_and_is_not_undone() {
    let stage = backed_up().await;
    let store = stage.target().store("cluster").unwrap();
    let access = Access {
        master_key: records::get::<Setting>(&stage.view(), ONLY)
            .unwrap()
            .master_key,
        passphrase: "other words".into(),
        proof: String::new(),
        joins_other_keys: false,
    };
    stage.lose("cluster", FileKind::Key);
    ensure_access(&store, &access).unwrap();
    stage.back_up().await;
    let problems = stage.status().await.problems;
    assert!(
        problems[0].summary.contains("no longer opens"),
        "{problems:?}"
    );

    stage.lose("volumes/shop/a", FileKind::Config);
    let foreign = stage.target().store("volumes/shop/a").unwrap();
    assert!(matches!(
        ensure_access(&foreign, &access),
        Err(Error::NoRepository(_))
    ));
}
