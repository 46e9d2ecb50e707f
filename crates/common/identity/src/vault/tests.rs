#![allow(clippy::unwrap_used)]
use super::*;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

struct Stage {
    directory: tempfile::TempDir,
}

impl Stage {
    fn new() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
        }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("keyring")
    }

    fn text(&self) -> String {
        fs::read_to_string(self.path()).unwrap()
    }

    fn key(&self, name: &str) -> KeySource {
        let path = self.directory.path().join(name);
        if !path.exists() {
            fs::write(&path, Secret::generate().unwrap().reveal()).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        }
        KeySource::File(path)
    }

    fn wrapped(&self, name: &str) -> Wrapping {
        Wrapping {
            key: Some(self.key(name)),
            old_key: None,
        }
    }

    fn create(&self, wrapping: &Wrapping) -> Vault {
        Vault::create(&self.path(), "c", wrapping, Keyring::generate().unwrap()).unwrap()
    }

    fn open_with(&self, key: &str) -> Result<Vault, VaultError> {
        self.open(&self.wrapped(key))
    }

    fn open(&self, wrapping: &Wrapping) -> Result<Vault, VaultError> {
        Vault::open(&self.path(), "c", wrapping)
    }
}

fn seal(vault: &Vault, plain: &[u8]) -> Vec<u8> {
    let mut sealed = Vec::new();
    vault.seal_onto(b"here", plain, &mut sealed);
    sealed
}

#[test]
fn what_was_sealed_before_a_rotation_and_a_restart_is_opened_after() {
    let stage = Stage::new();
    let vault = stage.create(&Wrapping::default());
    let first = vault.newest();
    let old = seal(&vault, b"old");
    assert_eq!(old.len(), 3 + OVERHEAD_BYTES);
    let second = vault.rotate(first).unwrap();
    assert_eq!(
        vault.rotate(first).unwrap(),
        second,
        "a call that is repeated makes no other key"
    );
    let new = seal(&vault, b"new");
    assert_eq!(
        (Vault::key_of(&old), Vault::key_of(&new)),
        (Some(first), Some(second))
    );
    drop(vault);
    let mode = fs::metadata(stage.path()).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let vault = stage.open(&Wrapping::default()).unwrap();
    assert_eq!(vault.open_sealed(b"here", &old).unwrap(), b"old");
    assert_eq!(vault.open_sealed(b"here", &new).unwrap(), b"new");
    assert_eq!(vault.open_sealed(b"there", &new), Err(Unsealed::Refused));
    assert!(vault.retire_before(second).unwrap());
    assert_eq!(
        vault.open_sealed(b"here", &old),
        Err(Unsealed::UnknownKey(first))
    );
    assert_eq!(
        stage.open(&Wrapping::default()).unwrap().keyring(),
        vault.keyring()
    );
}

#[test]
fn the_first_copy_of_a_keyring_stays_and_opens_what_its_original_has_forgotten() {
    let stage = Stage::new();
    let vault = stage.create(&stage.wrapped("key"));
    let old = seal(&vault, b"old");
    let copy = stage.directory.path().join("copy");
    Vault::copy(&stage.path(), &copy).unwrap();
    let second = vault.rotate(vault.newest()).unwrap();
    assert!(vault.retire_before(second).unwrap());
    Vault::copy(&stage.path(), &copy).unwrap();
    let kept = Vault::open(&copy, "c", &stage.wrapped("key")).unwrap();
    assert_eq!(kept.open_sealed(b"here", &old).unwrap(), b"old");
    let mode = fs::metadata(copy).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

#[test]
fn a_flipped_bit_anywhere_is_not_opened() {
    let vault = Vault::in_memory(Keyring::generate().unwrap()).unwrap();
    let sealed = seal(&vault, b"a secret");
    for bit in 0..sealed.len() * 8 {
        let mut turned = sealed.clone();
        turned[bit / 8] ^= 1 << (bit % 8);
        vault.open_sealed(b"here", &turned).unwrap_err();
    }
}

#[test]
fn a_wrapped_keyring_is_in_no_file_in_the_clear_and_opened_by_its_key_alone() {
    let stage = Stage::new();
    let keyring = stage.create(&stage.wrapped("key")).keyring();
    let secret = keyring.keys().next().unwrap().1.reveal();
    let before = stage.text();
    assert!(!before.contains(&secret));
    assert_eq!(stage.open_with("key").unwrap().keyring(), keyring);
    let error = stage.open_with("other").unwrap_err();
    assert!(matches!(error, VaultError::WrongKey { .. }));
    assert!(error.to_string().contains("encryption-key-file"), "{error}");
    let error = stage.open(&Wrapping::default()).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("none was given: set encryption-key-file"),
        "{error}"
    );
    assert_eq!(stage.text(), before, "nothing was changed");
}

#[test]
fn the_key_that_wraps_is_given_later_or_changed_between_two_starts() {
    let stage = Stage::new();
    let keyring = stage.create(&Wrapping::default()).keyring();
    let secret = keyring.keys().next().unwrap().1.reveal();
    assert!(stage.text().contains(&secret));
    stage.open_with("one").unwrap();
    assert!(!stage.text().contains(&secret), "it is wrapped at once");
    let change = Wrapping {
        key: Some(stage.key("two")),
        old_key: Some(stage.key("one")),
    };
    for _ in 0..2 {
        assert_eq!(stage.open(&change).unwrap().keyring(), keyring);
    }
    assert_eq!(stage.open_with("two").unwrap().keyring(), keyring);
    stage.open_with("one").unwrap_err();
    let wrong = Wrapping {
        key: Some(stage.key("three")),
        old_key: Some(stage.key("one")),
    };
    let error = stage.open(&wrong).unwrap_err().to_string();
    assert!(error.contains("give others"), "{error}");
}

#[test]
fn another_clusters_or_a_damaged_keyring_is_refused() {
    let stage = Stage::new();
    stage.create(&stage.wrapped("key"));
    let error = Vault::open(&stage.path(), "d", &stage.wrapped("key")).unwrap_err();
    assert!(matches!(error, VaultError::Foreign { .. }), "{error}");
    let text = stage.text();
    // Whoever writes another cluster's name into it does not get it opened.
    fs::write(stage.path(), text.replace("\"c\"", "\"d\"")).unwrap();
    Vault::open(&stage.path(), "d", &stage.wrapped("key")).unwrap_err();
    for damaged in [
        "",
        "{}",
        &text[..text.len() / 2],
        &text.replace("wrappedBy", "wrapedBy"),
    ] {
        fs::write(stage.path(), damaged).unwrap();
        let error = stage.open_with("key").unwrap_err().to_string();
        assert!(
            error.contains(&stage.path().display().to_string()),
            "{error}"
        );
    }
    fs::remove_file(stage.path()).unwrap();
    assert!(matches!(
        stage.open_with("key"),
        Err(VaultError::Missing(_))
    ));
}

#[test]
fn a_key_source_that_gives_nothing_names_its_setting() {
    let stage = Stage::new();
    stage.create(&Wrapping::default());
    let wrapping = Wrapping {
        key: Some(KeySource::Command("exit 1".into())),
        old_key: None,
    };
    let error = stage.open(&wrapping).unwrap_err().to_string();
    assert!(error.starts_with("encryption-key-command "), "{error}");
}
